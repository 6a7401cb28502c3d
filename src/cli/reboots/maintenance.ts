// cluster maintenance set|show|unset: manages the window in which the machines install their updates.
import type { Command } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { parseDuration, span } from '#model/core/duration.ts';
import { exitCodes } from '#model/core/errors.ts';
import type { MaintenanceStatus } from '#ops/reboots/maintenance.ts';
import { visible } from '#platform/terminal.ts';
import type { Context } from '#cli/core/context.ts';
import { printText, printWarnings } from '#cli/output/result.ts';

export function addMaintenanceCommands(cluster: Command): void {
  const group = cluster.command('maintenance');
  group
    .command('set <schedule>')
    .option('--time-zone <zone>', 'time zone of the schedule, such as Europe/Berlin; UTC for a new window')
    .option('--duration <duration>', 'for how long a machine may begin its update; 4h for a new window', (text) =>
      parseDuration(text, '--duration'),
    )
    .run(async (context, schedule, { duration: durationMs, timeZone }) =>
      printStatus(context, await context.ops.setMaintenanceWindow({ schedule, timeZone, durationMs })),
    );
  group.command('show').run(async (context) => printStatus(context, await context.ops.showMaintenanceWindow()));
  group
    .command('unset')
    .run(async (context) =>
      printText(context, await context.ops.unsetMaintenanceWindow(), ({ changed }) =>
        changed ? 'removed the maintenance window\n' : 'no maintenance window is set\n',
      ),
    );
}

function printStatus(context: Context, status: MaintenanceStatus): number {
  printText(context, status, describe);
  printWarnings(context, status);
  return exitCodes.done;
}

function describe({
  last,
  next_at: nextAt = 'never: the schedule is invalid',
  nodes,
  window,
}: MaintenanceStatus): string {
  if (!window)
    return `no maintenance window is set. To set one: ${commandLine('setMaintenanceWindow', { schedule: 'SCHEDULE' })}\n`;

  const lines = [
    `Window:    ${window.cron} in ${window.time_zone}, for ${span(1000 * window.duration_s)}`,
    `Machines:  ${nodes.length > 0 ? `${nodes.join(', ')}; apps that can't move are down during a reboot` : 'none'}`,
    `Next:      ${nextAt}`,
  ];
  if (last) lines.push(`Last:      ${last.opened_at}, ${last.result}`);
  return lines.map((line) => `${visible(line)}\n`).join('');
}

// backup schedule: shows and sets when a stack is backed up, and whether it is restored automatically.
import type { Command } from '@commander-js/extra-typings';
import { span } from '#model/core/duration.ts';
import { exitCodes } from '#model/core/errors.ts';
import type { BackupSchedule } from '#ops/stacks/backup-schedule.ts';
import { visible } from '#platform/terminal.ts';
import { deploymentFlags } from '#cli/core/command.ts';
import { allowFlag } from '#cli/output/host-access.ts';
import { printText, progressContext } from '#cli/output/result.ts';
import { deploy } from '#cli/stacks/deployment.ts';
import { deployFlags } from '#cli/stacks/redeploy.ts';

/** Adds the command below `backup`. */
export function addScheduleCommand(group: Command): void {
  deploymentFlags(group.command('schedule <stack> [schedule]').addOption(allowFlag()))
    .option('--recover', 'restore the app on another machine if its own is lost; by default with a backup each minute')
    .option('--no-recover', 'remove the recover that this command has set')
    .option('--max-age <duration>', 'the most data that recover may lose; by default two intervals, and at least 5m')
    .run(async (context, stack, schedule, { maxAge, recover, ...flags }) => {
      if (schedule === undefined && recover === undefined && maxAge === undefined)
        return printText(context, await context.ops.readBackupSchedule({ stack }), describe);

      const input = { stack, schedule, recover, noRecover: recover === false, maxAge };
      const waitFlags = deployFlags(flags);
      const code = await deploy(
        context,
        stack,
        (consent) => context.ops.setBackupSchedule({ ...input, ...consent }),
        waitFlags,
      );
      // Until the deployment has ended, the services do not have the change.
      if (code === exitCodes.done && waitFlags.timeoutMs !== undefined)
        progressContext(context).terminal.out(describe(await context.ops.readBackupSchedule({ stack })));
      return code;
    });
}

function describe({ overrides, recover, schedule, target }: BackupSchedule): string {
  const ages = Map.groupBy(recover, ({ max_age_s: maxAgeS }) => maxAgeS);
  const recovers = [...ages].map(([maxAgeS, services]) => {
    const names = services.map(({ service }) => service).join(', ');
    const origin = maxAgeS === overrides.max_age_s ? '' : ' (set in the files)';
    return `${names}, from a backup up to ${span(1000 * maxAgeS)} old${origin}`;
  });

  const withoutRecover = overrides.max_age_s === undefined ? 'off' : 'on, but no service has data';
  const origin = overrides.schedule === undefined ? ' (default)' : '';
  const destination = target === undefined ? 'but no backup runs until its target is added' : `to ${target}`;
  const times = schedule ? `${schedule.cron} in ${schedule.time_zone}${origin}, ${destination}` : 'none';
  return `Schedule:  ${visible(times)}\nRecover:   ${recovers.join('; ') || withoutRecover}\n`;
}

// node reboot: drains, reboots and uncordons machines, one after another.
import type { Command } from '@commander-js/extra-typings';
import { count } from '#model/core/count.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import { readMachineId } from '#platform/system/machine-id.ts';
import { type Action, durationFlag } from '#cli/command.ts';
import type { Context } from '#cli/context.ts';
import { confirm } from '#cli/host-access.ts';
import { printResult, printWarnings } from '#cli/output/result.ts';
import { visible } from '#cli/output/table.ts';
import { showWait } from '#cli/output/wait.ts';

interface RebootFlags {
  all: boolean;
  ifRequired: boolean;
  dryRun: boolean;
  yes: boolean;
  wait: number;
}

export function addRebootCommand(parent: Command, action: Action): void {
  parent
    .command('reboot')
    .description('drain, reboot and uncordon machines, one after another; data stays on its machine')
    .argument('[nodes...]')
    .option('--all', 'all nodes', false)
    .option('--if-required', 'only those with a pending reboot', false)
    .option('--dry-run', 'show the order and what is down meanwhile, and change nothing', false)
    .option('--yes', 'accept what is down meanwhile, without a question', false)
    .addOption(durationFlag('--wait <timeout>', 'how long to wait for each machine', '30m'))
    .action(action((context, names, flags) => reboot(context, names, flags)));
}

async function reboot(context: Context, names: string[], { all, dryRun, ifRequired, wait, yes }: RebootFlags): Promise<number> {
  const { ops, terminal } = context;
  if (all === names.length > 0) throw new PhotonError('invalid_argument', 'which nodes?', { expected: 'either names of nodes, or --all' });
  const plan = await ops.previewReboot({ ...(!all && { nodes: names }), ifRequired, machine: await readMachineId() });
  const { steps, warnings } = plan;
  printResult(context, plan, ({ notes }) => {
    const order = `${count(steps.length, 'machine')}, in this order: ${steps.map(({ node_id: id }) => id).join(', ')}`;
    for (const line of [...notes, steps.length === 0 ? 'nothing to reboot' : order]) terminal.out(`${visible(line)}\n`);
  });
  printWarnings(context, plan);
  if (dryRun || steps.length === 0) return exitCodes.done;
  if (warnings.length > 0 && !yes && !(await confirm(terminal, 'Reboot anyway?')))
    throw new PhotonError('invalid_argument', 'the reboot was not confirmed; nothing was changed', { next: 'To accept this, add --yes' });
  const code = await showWait(context, ops.rebootNodes({ steps, timeoutMs: wait }), wait);
  if (code !== exitCodes.done)
    terminal.err('No further machine reboots. If one is still off, check its console. To continue, run this command again.\n');
  return code;
}

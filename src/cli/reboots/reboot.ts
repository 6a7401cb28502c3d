// node reboot: drains, reboots and uncordons machines, one after another.
import { type Command, Option } from '@commander-js/extra-typings';
import { count } from '#model/core/count.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import { readMachineId } from '#platform/system/machine-id.ts';
import { durationFlag, yesFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { confirm } from '#cli/output/host-access.ts';
import { printResult, printText, printWarnings } from '#cli/output/result.ts';
import { visible } from '#platform/terminal.ts';
import { showWait } from '#cli/output/wait.ts';
import type { RollingReboot } from '#model/core/generated.ts';
import type { RebootInput } from '#ops/reboots/reboot.ts';

interface RebootFlags {
  all: boolean;
  ifRequired: boolean;
  dryRun: boolean;
  follow?: true;
  cancel?: true;
  yes: boolean;
  wait: number;
}

const ofNewRun = ['all', 'ifRequired', 'dryRun', 'wait'];

export function addRebootCommand(parent: Command): void {
  parent
    .command('reboot')
    .argument('[nodes...]')
    .option('--all', 'all nodes', false)
    .option('--if-required', 'only those with a pending reboot', false)
    .option('--dry-run', 'show the order and what is down meanwhile, and change nothing', false)
    .addOption(yesFlag('accept the downtime of services without asking'))
    .addOption(durationFlag('--wait <timeout>', 'how long to wait for each machine', '30m'))
    .addOption(new Option('--follow', 'show the last run until it has ended, and start none').conflicts([...ofNewRun, 'cancel']))
    .addOption(new Option('--cancel', 'cancel the run, or acknowledge its failure').conflicts(ofNewRun))
    .run((context, names, flags) => {
      if (!flags.follow && !flags.cancel) return reboot(context, names, flags);
      if (names.length > 0) throw new PhotonError('invalid_argument', 'this option is about the whole run', { expected: 'no node' });
      return flags.cancel ? cancel(context) : followLast(context);
    });
}

async function followLast(context: Context): Promise<number> {
  const [listed] = await context.ops.listRecords({ kind: 'reboot' });
  if (!listed?.valid) throw new PhotonError('not_found', 'there is no run to follow', { next: 'To start one, name nodes or add --all' });
  const { steps, timeout_s: timeoutS } = listed.record as unknown as RollingReboot;
  return showRun(context, { steps, timeoutMs: 1000 * timeoutS });
}

async function cancel(context: Context): Promise<number> {
  printText(context, await context.ops.cancelReboot(), ({ changed }) =>
    changed ? 'cancelled: no further machine reboots\n' : 'there is nothing to cancel\n',
  );
  return exitCodes.done;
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
  await ops.startReboot({ steps, timeoutMs: wait });
  return showRun(context, { steps, timeoutMs: wait });
}

async function showRun(context: Context, input: RebootInput): Promise<number> {
  const { ops, terminal } = context;
  const code = await showWait(context, ops.waitRebooted(input), input.timeoutMs);
  if (code === exitCodes.interrupted) terminal.err('To follow it: photoncloud-ctl node reboot --follow. To cancel it, use --cancel\n');
  else if (code !== exitCodes.done)
    terminal.err('No further machine reboots. If one is still off, check its console. To continue, name the same nodes again.\n');
  return code;
}

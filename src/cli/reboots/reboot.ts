// node reboot and node update-os: drain, reboot or update, and uncordon machines, one after another.
import { type Command, Option } from '@commander-js/extra-typings';
import { count } from '#model/core/count.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import { readMachineId } from '#platform/system/machine-id.ts';
import { timeoutFlag, yesFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { confirm } from '#cli/output/host-access.ts';
import { printResult, printText, printWarnings } from '#cli/output/result.ts';
import { visible } from '#platform/terminal.ts';
import { showWait } from '#cli/output/wait.ts';
import type { RollingReboot } from '#model/core/generated.ts';
import type { RebootInput } from '#ops/reboots/reboot.ts';

interface RebootFlags {
  all: boolean;
  ifRequired?: boolean;
  dryRun: boolean;
  follow?: true;
  cancel?: true;
  yes: boolean;
  wait: number;
}

/** The words in which the two commands differ. */
const verbs = {
  reboot: {
    noun: 'reboot',
    question: 'Reboot anyway?',
    stop: 'further machine reboots',
    follow: 'photoncloud-ctl node reboot --follow',
  },
  'update-os': {
    noun: 'update',
    question: 'Update anyway?',
    stop: 'further machine is updated',
    follow: 'photoncloud-ctl node update-os --follow',
  },
};
type Verb = keyof typeof verbs;

const ofNewRun = ['all', 'ifRequired', 'dryRun', 'wait'];

function addRunCommand(
  parent: Command,
  verb: Verb,
  own: { all: string; dryRun: string; wait: string; options?: Option[] },
): void {
  const command = parent.command(verb).argument('[nodes...]').option('--all', own.all, false);
  for (const option of own.options ?? []) command.addOption(option);
  command
    .option('--dry-run', own.dryRun, false)
    .addOption(yesFlag('accept the downtime of services without asking'))
    .addOption(timeoutFlag('how long to wait for each machine', own.wait))
    .addOption(
      new Option('--follow', 'show the last run until it has ended, and start none').conflicts([...ofNewRun, 'cancel']),
    )
    .addOption(new Option('--cancel', 'cancel the run, or acknowledge its failure').conflicts(ofNewRun))
    .run((context, names, flags) => run(context, verb, names, flags));
}

export function addRebootCommand(parent: Command): void {
  addRunCommand(parent, 'reboot', {
    all: 'all nodes',
    dryRun: 'show the order and what is down meanwhile, and change nothing',
    wait: '30m',
    options: [new Option('--if-required', 'only those with a pending reboot').default(false)],
  });
}

export function addUpdateOsCommand(parent: Command): void {
  addRunCommand(parent, 'update-os', {
    all: 'all nodes that name an updater',
    dryRun: 'show the order and what is down during a reboot, and change nothing',
    wait: '1h',
  });
}

function run(context: Context, verb: Verb, names: string[], flags: RebootFlags): Promise<number> {
  if (!flags.follow && !flags.cancel) return start(context, verb, names, flags);
  if (names.length > 0)
    throw new PhotonError('invalid_argument', 'this option is about the whole run', { expected: 'no node' });
  return flags.cancel ? cancel(context, verb) : followLast(context, verb);
}

async function followLast(context: Context, verb: Verb): Promise<number> {
  const [listed] = await context.ops.listRecords({ kind: 'reboot' });
  if (!listed?.valid)
    throw new PhotonError('not_found', 'there is no run to follow', { next: 'To start one, name nodes or add --all' });
  const { steps, timeout_s: timeoutS } = listed.record as unknown as RollingReboot;
  // Both commands share the record, and the success of a reboot is none of an update.
  const own = steps[0]?.update === undefined ? 'reboot' : 'update-os';
  if (own !== verb)
    throw new PhotonError('not_found', `the last run is one of node ${own}`, {
      next: `To follow it: ${verbs[own].follow}`,
    });
  return showRun(context, verb, { steps, timeoutMs: 1000 * timeoutS });
}

async function cancel(context: Context, verb: Verb): Promise<number> {
  printText(context, await context.ops.cancelReboot(), ({ changed }) =>
    changed ? `cancelled: no ${verbs[verb].stop}\n` : 'there is nothing to cancel\n',
  );
  return exitCodes.done;
}

async function start(context: Context, verb: Verb, names: string[], flags: RebootFlags): Promise<number> {
  const { all, dryRun, ifRequired, wait, yes } = flags;
  const { noun, question } = verbs[verb];
  const { ops, terminal } = context;
  if (all === names.length > 0)
    throw new PhotonError('invalid_argument', 'which nodes?', { expected: 'either names of nodes, or --all' });
  const plan = await ops.previewReboot({
    ...(!all && { nodes: names }),
    ifRequired,
    updateOs: verb === 'update-os',
    machine: await readMachineId(),
  });
  const { steps, warnings } = plan;
  printResult(context, plan, ({ notes }) => {
    const order = `${count(steps.length, 'machine')}, in this order: ${steps.map(({ node_id: id }) => id).join(', ')}`;
    for (const line of [...notes, steps.length === 0 ? `nothing to ${noun}` : order])
      terminal.out(`${visible(line)}\n`);
  });
  printWarnings(context, plan);
  if (dryRun || steps.length === 0) return exitCodes.done;
  if (warnings.length > 0 && !yes && !(await confirm(terminal, question)))
    throw new PhotonError('invalid_argument', `the ${noun} was not confirmed; nothing was changed`, {
      next: 'To accept this, add --yes',
    });
  await ops.startReboot({ steps, timeoutMs: wait });
  return showRun(context, verb, { steps, timeoutMs: wait });
}

async function showRun(context: Context, verb: Verb, input: RebootInput): Promise<number> {
  const { ops, terminal } = context;
  const code = await showWait(context, ops.waitRebooted(input), input.timeoutMs);
  if (code === exitCodes.interrupted) terminal.err(`To follow it: ${verbs[verb].follow}. To cancel it, use --cancel\n`);
  else if (code !== exitCodes.done)
    terminal.err(
      `No ${verbs[verb].stop}. If one is still off, check its console. To continue, name the same nodes again.\n`,
    );
  return code;
}

// node reboot and node update-os: drain, reboot or update, and uncordon machines, one after another.
import { type Command, Option } from '@commander-js/extra-typings';
import { count } from '#model/core/count.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import { rebootId } from '#plan/activities/reboot.ts';
import { readMachineId } from '#platform/system/machine-id.ts';
import { timeoutFlag, yesFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { confirm } from '#cli/output/host-access.ts';
import { printResult, printWarnings } from '#cli/output/result.ts';
import { visible } from '#platform/terminal.ts';
import { showActivity } from '#cli/activities/show.ts';

interface RebootFlags {
  all: boolean;
  ifRequired?: boolean;
  dryRun: boolean;
  yes: boolean;
  wait: number;
}

/** The words in which the two commands differ. */
const verbs = {
  reboot: { noun: 'reboot', question: 'Reboot anyway?' },
  'update-os': { noun: 'update', question: 'Update anyway?' },
};
type Verb = keyof typeof verbs;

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
    .run((context, names, flags) => start(context, verb, names, flags));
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

/** Prints the order of a rolling reboot or update, asks for confirmation, and then starts and follows it. */
async function start(context: Context, verb: Verb, names: string[], flags: RebootFlags): Promise<number> {
  const { all, dryRun, ifRequired, wait, yes } = flags;
  const { noun, question } = verbs[verb];
  const { ops, terminal } = context;
  const hasNames = names.length > 0;
  if (all === hasNames)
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
  // A controller of release 2.0.0 does not return the activity.
  await ops.startReboot({ steps, timeoutMs: wait });
  return showActivity(context, rebootId({ steps }), wait);
}

// Command line definitions of `control-plane`. All load on demand, as they need the etcd client.
import type { Command } from '@commander-js/extra-typings';
import type { InstallHost } from '#install/context.ts';
import { count } from '#model/core/count.ts';
import { exitCodes } from '#model/core/errors.ts';
import type { ControlPlane } from '#install/control-plane/change.ts';
import { yesFlag } from '#cli/core/command.ts';
import type { DirectContext } from '#cli/core/context.ts';
import { printResult } from '#cli/output/result.ts';
import { describeSinglePoints } from '#cli/output/single-points.ts';
import { renderTable } from '#cli/output/table.ts';

export function addControlPlaneCommands(cluster: Command, host: InstallHost, stdin: () => Promise<Uint8Array>): void {
  const parent = cluster.command('control-plane');
  const load = () => import('#install/control-plane/change.ts');
  const { env } = host;
  const overSsh = (name: string) =>
    parent.command(name).option('--ssh-user <user>', 'user for machines that `node add` has not added');
  overSsh('add')
    .argument('<machine...>', 'address, node id or SSH destination')
    .option('--etcd <file>', 'program to copy to the new machines (default: their installed etcd)')
    .option('--no-ingress', 'do not give these machines the role ingress')
    .addOption(yesFlag('install missing packages without asking'))
    .runDirect(async (context, machines, options) =>
      showChange(context, (await load()).addMembers({ ...context, env }, machines, options)),
    );
  overSsh('delete')
    .argument('<machine>', 'address, node id or SSH destination')
    .runDirect(async (context, machine, options) =>
      showChange(context, (await load()).removeMachine({ ...context, env }, machine, options)),
    );
  overSsh('sync').runDirect(async (context, options) =>
    showChange(context, (await load()).addMembers({ ...context, env }, [], options)),
  );
  parent
    .command('list')
    .runDirect(async (context) => printMembers(context, await (await load()).readControlPlane(context)));
  parent
    .command('step', { hidden: true })
    .description('run one step on this machine as root, for the other commands')
    .runDirect(async (context) =>
      (await import('#install/control-plane/steps.ts')).serveStep(context, host, await stdin()),
    );
}

/** Prints the members after a change, or how to continue an interrupted one. Returns the exit code. */
export async function showChange(context: DirectContext, change: Promise<ControlPlane | undefined>): Promise<number> {
  try {
    return printMembers(context, await change);
  } catch (thrown) {
    if (!context.signal.aborted) throw thrown;
    context.terminal.err('interrupted. To continue, run the same command again\n');
    return exitCodes.interrupted;
  }
}

/**
 * Prints the members of the control plane, and which losses it survives. Returns a failure without a quorum, or if
 * `plane` is undefined: a check has then failed, and printed why.
 */
function printMembers(context: DirectContext, plane: ControlPlane | undefined): number {
  if (!plane) return exitCodes.failed;
  const { terminal } = context;
  const { members, single_points: singlePoints, tolerated_losses: toleratedLosses } = plane;
  printResult(context, plane, () => {
    const cells = members.map((member) => [
      member.ip,
      member.node_id ?? '-',
      `${member.store} ${member.version ?? ''}`.trim(),
      member.state,
      member.controller,
    ]);
    terminal.out(renderTable(['ADDRESS', 'NODE', 'STORE', 'STATE', 'CONTROLLER'], cells, terminal.colour));
    const survives =
      toleratedLosses > 0 ? `The store survives the loss of ${count(toleratedLosses, 'machine')}.\n` : '';
    terminal.out(
      `\n${singlePoints ? survives + describeSinglePoints(singlePoints) : 'The store has no quorum: apps continue, changes wait.\n'}`,
    );
  });
  return toleratedLosses < 0 ? exitCodes.failed : exitCodes.done;
}

// Command line definition of `node replace`, which loads on demand.
import type { Command } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { count } from '#model/core/count.ts';
import { exitCodes } from '#model/core/errors.ts';
import type { Replaced } from '#install/control-plane/replace.ts';
import { collect, idArgument, yesFlag } from '#cli/core/command.ts';
import type { Environment } from '#cli/core/options.ts';
import { warnIfUnenforced } from '#cli/output/enforcement.ts';
import { printText } from '#cli/output/result.ts';

export function addReplaceCommand(node: Command, env: Environment): void {
  node
    .command('replace')
    .addArgument(idArgument('node', '<node>'))
    .argument('[host]', 'SSH destination of the new machine; without it, the dead one is only removed')
    .option('--etcd <file>', 'program to copy to a new member (default: that of this member, or its installed etcd)')
    .option('--release <file>', 'package for a machine of another architecture', collect)
    .option('--ssh-user <user>', 'user for machines that `node add` has not added')
    .addOption(yesFlag('install missing packages without asking'))
    .runDirect(async (context, name, host, options) => {
      const { replaceNode } = await import('#install/control-plane/replace.ts');
      const result = await replaceNode({ ...context, env }, name, host, options);

      printText(context, result, () => describeReplaced(result, host));
      for (const warning of listWarnings(result, host)) context.terminal.err(`${warning}\n`);
      return result.deleted ? warnIfUnenforced(context, [result.deleted]) : exitCodes.done;
    });
}

function describeReplaced(result: Replaced, host: string | undefined): string {
  const { deleted, lost_data: lostData, node_id: id, was_member: wasMember } = result;
  const lines = [`the dead machine is removed from ${wasMember ? 'the control plane and ' : ''}the cluster`];
  if (deleted) lines.push(`${count(deleted.revoked, 'certificate')} revoked`);
  if (host !== undefined) lines.push(`node/${id} is active on ${host}${wasMember ? ', and in the control plane' : ''}`);
  if (lostData.length > 0)
    lines.push(
      `the data of ${lostData.join(', ')} was on the dead machine. To recover it, see: ${commandLine('listProblems')}`,
    );
  return `${lines.join('\n')}\n`;
}

/** Returns what the operator must still take care of. */
function listWarnings(result: Replaced, host: string | undefined): string[] {
  const guide = 'docs/guides/add-machines.md';
  const warnings = [`keep the old machine off, or it starts its apps again: ${guide}#if-the-old-machine-returns`];
  if (host !== undefined && result.store === 'etcd')
    warnings.push(
      `etcd checks no revocation, and accepts the old key of node/${result.node_id} again. If others may get the old disk: ${guide}#if-the-old-disk-was-stolen`,
    );
  if (result.was_member && result.tolerated_losses <= 0)
    warnings.push('the store stops if one more member fails. Add or repair one: docs/guides/control-plane.md');
  return warnings;
}

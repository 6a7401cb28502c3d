// What a user needs after a restore: where the other state of the data is, and how to read it.
import { commandLine } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { outdatedSuffix } from '#model/volumes/slot-volumes.ts';
import type { PreviousData } from '#ops/volumes/read.ts';
import type { Context } from '#cli/core/context.ts';
import { visible } from '#platform/terminal.ts';
import { printsData } from './result.ts';

/** Prints the copies that restores and moves of a service have left, and the nodes that may have more. */
export async function printPreviousData(context: Context, service: string): Promise<void> {
  if (printsData(context)) return;
  const { err, out } = context.terminal;
  const later = `To see it later: ${commandLine('listVolumes')}`;
  const { copies, unanswered } = await context.ops.listPreviousData({ service }).catch((thrown: unknown) => {
    if (!(thrown instanceof PhotonError)) throw thrown;
    // The restore is done, so the command must not fail.
    err(`could not list the previous data: ${visible(thrown.message)}. ${later}\n`);
    return { copies: [], unanswered: [] };
  });
  if (copies.length > 0) out(`Previous data is kept in:\n${describeCopies(copies)}`);
  if (copies.some(({ volume }) => !volume.startsWith('/')))
    out(
      `To read it, copy it into a new volume: ${commandLine('copyVolume', { name: 'VOLUME', as: 'NEW-NAME', node: 'NODE' })}\n`,
    );
  for (const { node_id: node, problem } of unanswered)
    err(`could not ask ${node} for previous data: ${visible(problem)}. ${later}\n`);
}

/** Returns a line for each copy. It marks those whose volume has a later copy: they lack the last writes. */
function describeCopies(copies: PreviousData['copies']): string {
  const sourceOf = (volume: string): string => volume.replace(outdatedSuffix, '');
  const lines = copies.map(({ node_id: node, volume }) => {
    const hasLater = copies.some((other) => sourceOf(other.volume) === sourceOf(volume) && other.volume > volume);
    const isEarlier = outdatedSuffix.test(volume) && hasLater;
    return `  ${visible(volume)} on ${node}${isEarlier ? ' (an earlier copy)' : ''}\n`;
  });
  return lines.join('');
}

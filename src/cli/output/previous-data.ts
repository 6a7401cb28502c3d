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

type Copy = PreviousData['copies'][number];

function describeCopies(copies: readonly Copy[]): string {
  const lines = copies.map((copy) => {
    const note = copies.some((other) => isLater(other, copy)) ? ' (an earlier copy)' : '';
    return `  ${visible(copy.volume)} on ${copy.node_id}${note}\n`;
  });
  return lines.join('');
}

/** Checks whether a copy has later writes to the same volume of one node. The copy with the plain name has the last. */
function isLater({ node_id: node, volume }: Copy, other: Copy): boolean {
  const source = other.volume.replace(outdatedSuffix, '');
  if (node !== other.node_id || other.volume === source) return false;
  return volume === source || (volume.replace(outdatedSuffix, '') === source && volume > other.volume);
}

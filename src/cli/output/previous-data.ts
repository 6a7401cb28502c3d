// What a user needs after a restore: where the other state of the data is, and how to read it.
import { PhotonError } from '#model/core/errors.ts';
import { outdatedSuffix } from '#model/volumes/slot-volumes.ts';
import { follow } from '#ops/core/stream.ts';
import { isLeftBehind } from '#plan/explain/usage/volume-rows.ts';
import type { Context } from '#cli/core/context.ts';
import { visible } from '#platform/terminal.ts';
import { printsData } from './result.ts';

/** Returns the lines that say how to get files or rows out of a volume that no service mounts. */
export function readingAdvice(volume: string, node: string): string {
  return `To find its files, run on ${node}: sudo docker volume inspect ${visible(volume)}
To copy files or rows from it, see: photoncloud-ctl backup restore --help\n`;
}

/** Prints the copies that restores and moves of a service have left. Only the agents know their names. */
export async function printPreviousData(context: Context, service: string): Promise<void> {
  if (printsData(context)) return;
  const rows = await follow(context.ops.listVolumes(), () => undefined).catch((thrown: unknown) => {
    if (!(thrown instanceof PhotonError)) throw thrown;
    // The restore is done, so the command must not fail.
    context.terminal.err(`could not list the previous data: ${visible(thrown.message)}\n`);
    return [];
  });
  const own = new Set(rows.flatMap((row) => (row.data_of.some((slot) => slot.startsWith(`${service}/`)) ? row.volume : [])));
  const kept = rows.filter((row) => isLeftBehind(row) && own.has(row.volume.replace(outdatedSuffix, '')));
  const last = kept.findLast(({ volume }) => !volume.startsWith('/'));
  if (kept.length > 0)
    context.terminal.out(`Previous data is kept in:\n${kept.map((row) => `  ${visible(row.volume)} on ${row.node_id}\n`).join('')}`);
  if (last) context.terminal.out(readingAdvice(last.volume, last.node_id));
}

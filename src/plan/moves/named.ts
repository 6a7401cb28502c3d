// Finds the volume records and the moves that a user means by a name. Pure.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Move, Volume } from '#model/core/generated.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { overlaps } from '#plan/volumes/holds.ts';
import { concerns, hasEnded, movesOf, slotName } from '#plan/volumes/move-record.ts';

/**
 * Returns the volume records that a user means by a name: those with a volume of this name or an overlapping path, or
 * else that of `SERVICE/SLOT`, or those of a service. Throws `not_found` if there is none.
 */
export function recordsNamed({ volumes }: ClusterTables, name: string): Volume[] {
  const all = [...volumes.values()].flatMap((row) => [...row.values()].map(({ record }) => record));
  const named = all.filter(({ sources }) => sources.some((source) => overlaps(source, name)));
  const found =
    named.length > 0 ? named : all.filter(({ service, slot }) => name === service || name === `${service}/${slot}`);
  if (found.length > 0) return found;
  throw new PhotonError('not_found', `no service has data in a volume ${name}`, {
    next: advise`List the volumes: ${commandFor('listVolumes')}`,
  });
}

/**
 * Returns the move `SERVICE/MOVE_ID`, or the moves of the data that `recordsNamed` finds; the oldest first. Throws
 * `not_found` if there is no such data.
 */
export function movesNamed(tables: ClusterTables, name: string): Move[] {
  const moves = movesOf(tables).map(({ record }) => record);
  const exact = moves.find((move) => `${move.service}/${move.move_id}` === name);
  if (exact) return [exact];

  // The slot of a restore may have no volume record.
  const restores = moves.filter((move) => move.restore && !hasEnded(move) && slotName(move) === name);
  const slots =
    restores.length > 0
      ? restores
      : recordsNamed(tables, name).map(({ service, slot }) => ({ service, slot: Number(slot) }));
  return moves.filter((move) => slots.some((slot) => concerns(move, slot)));
}

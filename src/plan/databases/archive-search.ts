// Lets a restore of lost data take the newest state of a server, once a node has searched its archives of WAL. Pure.
// Guarantees: if an archive can't be searched or replayed, the restore fails. Only a user chooses an older dump.
import type { Move } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { hasFailedFor, pointAfterDump, searchingMoves, unsearchedArchivesOf } from '#plan/backups/archives.ts';
import { hasInvalidStack, withoutInstance } from '#plan/backups/slot-data.ts';
import { planAction, replace } from '#plan/core/cluster/context.ts';
import { fromArchive } from '#plan/moves/restore-request.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { type ArchivedSlot, archivedSlotOf, hasInvalidTarget, hasVersionOf, whyNoArchive } from './archive.ts';
import { serverOf } from './records.ts';

const notSearched = 'could not search its archive of WAL';

/**
 * Continues or fails each restore that has waited for a node to search its server's WAL archives, once that has ended.
 */
export function endSearches(context: PlanContext): void {
  for (const entry of searchingMoves(context.snapshot.tables)) {
    const { key, record: move } = entry;
    const next = afterSearch(context, move);
    if (next && !context.actions.some((action) => action.key === key))
      planAction(context, 'move_advance', key, next.problem ?? 'its archives are searched', [replace(entry, next)]);
  }
}

/**
 * Returns the next record of a restore that waits for the search of its server's WAL archives, or undefined while the
 * search continues. The restore then replays the WAL if that is newer than the last dump, and otherwise keeps the dump.
 * It fails if an archive cannot be searched, or if the newer WAL cannot be replayed.
 */
function afterSearch(context: PlanContext, searching: Move): Move | undefined {
  const { nowMs, tables } = context.snapshot;
  const { awaits_search: _awaited, ...restore } = searching.restore ?? { parts: [] };
  const move = { ...searching, restore };
  const failing = (problem: string): Move => ({
    ...move,
    phase: 'failed',
    problem: problem.slice(0, 1000),
    ended_at: timestamp(nowMs),
  });

  const server = serverOf(tables.services.get(move.service)?.record);
  const slot =
    server && archivedSlotOf(tables, server, tables.volumes.get(move.service)?.get(String(move.slot))?.record);
  if (!slot || whyNoArchive(slot.server, tables) !== undefined) return move;

  const unsearched = unsearchedArchivesOf(tables, move.service);
  if (!unsearched.every((archive) => hasFailedFor(archive, move))) {
    const obstacle = whyNotSearched(context, slot);
    return obstacle === undefined ? undefined : failing(`${notSearched}: ${obstacle}`);
  }
  // A drill can't create a repository, so it fails to search that of a slot which has never archived.
  const failedArchive = unsearched.find(({ bases }) => bases.length > 0 || !tables.meta?.record.restore?.is_drill);
  if (failedArchive) return failing(`${notSearched}: ${failedArchive.base?.problem}`);

  const point = pointAfterDump(tables, move.service);
  if (!point) return move;
  const walIsNewer = `its archived WAL is newer than its last dump, and ends at ${point.at}`;
  if (!hasVersionOf(point.base, slot.server.image)) return failing(`${walIsNewer}, but is from ${point.base.image}`);
  const replaying = fromArchive(tables, move);
  return replaying.restore?.archive ? replaying : failing(`${walIsNewer}, but lacks its other volumes`);
}

/** Returns why no node can search a slot's archive until an operator acts; undefined if waiting may be enough. */
function whyNotSearched(context: PlanContext, slot: ArchivedSlot): string | undefined {
  if (hasInvalidTarget(context.snapshot.tables)) return 'the record of a backup target is invalid';
  if (hasInvalidStack(context.snapshot.tables, slot.service)) return 'the record of its stack is invalid';
  const approach = withoutInstance(context, slot, 'verify');
  return 'problem' in approach && !approach.isPassing ? approach.problem : undefined;
}

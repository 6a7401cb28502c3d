// Lets a restore of lost data take the newest state of a server, once a node has searched its archives of WAL. Pure.
// Guarantees: if an archive can't be searched, the restore fails. It never takes an older dump for that reason.
import type { Move } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { hasFailedFor, pointAfterDump, searchingMoves, unsearchedArchivesOf } from '#plan/backups/archives.ts';
import { hasInvalidStack, withoutInstance } from '#plan/backups/slot-data.ts';
import { planAction, replace } from '#plan/core/cluster/context.ts';
import { fromArchive } from '#plan/moves/restore-request.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { type ArchivedSlot, archivedSlotOf, hasInvalidTarget, hasVersionOf, whyNoArchive } from './archive.ts';
import { serverOf } from './records.ts';

/** Continues or fails each restore whose search has ended. */
export function endSearches(context: PlanContext): void {
  for (const entry of searchingMoves(context.snapshot.tables)) {
    const { key, record: move } = entry;
    const next = afterSearch(context, move);
    if (next && !context.actions.some((action) => action.key === key))
      planAction(context, 'move_advance', key, next.problem ?? 'its archives are searched', [replace(entry, next)]);
  }
}

/** Returns the move that takes the newest state, or has failed; undefined while the search continues. */
function afterSearch(context: PlanContext, searching: Move): Move | undefined {
  const { nowMs, tables } = context.snapshot;
  const { awaits_search: _awaited, ...restore } = searching.restore ?? { parts: [] };
  const move = { ...searching, restore };
  const failing = (why: string): Move => {
    const problem = `could not search its archive of WAL: ${why}`.slice(0, 1000);
    return { ...move, phase: 'failed', problem, ended_at: timestamp(nowMs) };
  };
  const server = serverOf(tables.services.get(move.service)?.record);
  const slot =
    server && archivedSlotOf(tables, server, tables.volumes.get(move.service)?.get(String(move.slot))?.record);
  if (!slot || whyNoArchive(slot.server, tables) !== undefined) return move;

  const unsearched = unsearchedArchivesOf(tables, move.service);
  if (!unsearched.every((archive) => hasFailedFor(archive, move))) {
    const obstacle = whyNotSearched(context, slot);
    return obstacle === undefined ? undefined : failing(obstacle);
  }
  // A drill can't create a repository, so it fails to search that of a slot which has never archived.
  const unknown = unsearched.find(({ bases }) => bases.length > 0 || !tables.meta?.record.restore?.is_drill);
  if (unknown) return failing(unknown.base?.problem ?? '');

  const point = pointAfterDump(tables, move.service);
  return point && hasVersionOf(point.base, slot.server.image) ? fromArchive(tables, move) : move;
}

/** Returns why no node will search until an operator acts. */
function whyNotSearched(context: PlanContext, slot: ArchivedSlot): string | undefined {
  if (hasInvalidTarget(context.snapshot.tables)) return 'the record of a backup target is invalid';
  if (hasInvalidStack(context, slot.service)) return 'the record of its stack is invalid';
  const approach = withoutInstance(context, slot, 'verify');
  return 'problem' in approach && !approach.isPassing ? approach.problem : undefined;
}

// Keeps the moves of one stack's restore in step (ADR 67). Pure.
// Guarantees: no move stops anything until all have copied, or switches until the whole stack has stopped and its
// databases are replaced. Until data is replaced, one failure ends all. The stack starts only with all its data,
// or else after a retry, a later restore or an operator's decision.
import type { Move } from '#model/core/generated.ts';
import { statusOfStep } from '#model/volumes/orders.ts';
import { runningDeploymentOf } from '#plan/backups/stack-runs.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { runningUsers, servicesHeldWith } from '#plan/volumes/holds.ts';
import { hasMixedData, isOutdatedRetry } from '#plan/volumes/mixed-data.ts';
import { hasEnded, isBeforeSwitch, movesOf, movesWith, ordersOf, slotName } from '#plan/volumes/move-record.ts';

const databasesOf = (moves: readonly Move[]) => moves.flatMap(({ restore }) => restore?.databases ?? []);

function areOrdersDone(tables: ClusterTables, move: Move): boolean {
  return ordersOf(tables, move).every(
    ({ record }) => record.task !== 'restore' || statusOfStep(record)?.state === 'done',
  );
}

/** Checks whether the restore of a stack has begun to replace data. It can then no longer be cancelled. */
export function isPastReturn(tables: ClusterTables, move: Move): boolean {
  const moves = movesWith(tables, move);
  return moves.some(({ switched_at: at }) => at) || databasesOf(moves).some(({ request_id: id }) => id);
}

/** Returns why a move ends with another one of its stack's restore, or undefined. After a switch, the others continue. */
export function whyAbandoned(tables: ClusterTables, move: Move): string | undefined {
  const moves = movesWith(tables, move);
  if (moves.some(({ switched_at: at }) => at)) return undefined;
  if (isOutdatedRetry(tables, move)) return withReplaced('another restore has begun, or the data has changed', moves);

  const failed = moves.find(({ phase }) => phase === 'failed');
  if (failed?.restore?.databases) return failed.problem;

  const isMixAccepted = move.restore?.retry !== undefined && !hasMixedData(tables, move.restore.stack);
  const isUndesired = isMixAccepted || moves.some(({ desired }) => desired === 'cancelled');
  const isCancelled = isUndesired && !isPastReturn(tables, move);
  const otherCause = moves.find(hasEnded)?.problem ?? (isCancelled ? 'an operator cancelled it' : undefined);
  const cause = failed ? `the restore of ${slotName(failed)} has failed: ${failed.problem}` : otherCause;
  return cause && withReplaced(cause, moves);
}

/** Returns why the databases of a move were not replaced, or undefined. */
export function whyDatabasesFailed(move: Move): string | undefined {
  const failed = databasesOf([move]).find(({ problem }) => problem !== undefined);
  return failed?.problem && withReplaced(failed.problem, [move]);
}

/** Adds to the cause of a failure which databases are replaced nevertheless. */
function withReplaced(cause: string, moves: readonly Move[]): string {
  const notes = databasesOf(moves).flatMap(({ kept_as: keptAs, name, request_id: id, problem, server }) => {
    if (keptAs !== undefined)
      return `The database ${name} is restored already; ${server} has the previous one as ${keptAs}`;
    return id === undefined || problem !== undefined ? [] : `${server} still replaces the database ${name}`;
  });
  return [cause.slice(0, 1000), ...notes.filter((note) => !cause.includes(note))].join('. ').slice(0, 2000);
}

/** Checks whether all moves of a stack's restore have their data ready beside that in use, and await no fence. */
export function haveAllCopied(tables: ClusterTables, move: Move): boolean {
  return movesWith(tables, move).every(
    (other) => (other.phase ?? 'pending') !== 'pending' && !other.restore?.awaits_fence && areOrdersDone(tables, other),
  );
}

/** Returns the instances and tasks that keep the restore of a stack from replacing data. Those of lost nodes do not. */
export function runningInStack({ nodes, snapshot: { tables } }: PlanContext, move: Move): string[] {
  const waiting = movesWith(tables, move).filter(isBeforeSwitch);
  const assignments = servicesHeldWith(tables, move).flatMap((name) => [
    ...(tables.assignments.get(name)?.values() ?? []),
  ]);
  const running = assignments.flatMap(({ record: { instance_id: id, managed, node_id: node, service } }) => {
    const isGone = tables.instances.get(service)?.get(id)?.record.state === 'gone';
    return managed && !isGone && nodes.get(node).health === 'alive' ? id : [];
  });
  const consumers = waiting.flatMap(({ from, slots = [], volumes = [] }) =>
    runningUsers(tables, { node: from, slots, volumes }),
  );
  return [...new Set([...running, ...consumers])].sort();
}

/** Checks whether all moves of a stack's restore hold it, and nothing of it runs. */
export function hasStackStopped(context: PlanContext, move: Move): boolean {
  const moves = movesWith(context.snapshot.tables, move);
  const isReady = (other: Move): boolean =>
    other.stopped_at !== undefined && (!isBeforeSwitch(other) || context.nodes.get(other.to).health === 'alive');
  return moves.every(isReady) && runningInStack(context, move).length === 0;
}

/** Checks whether a move may switch, as far as the other moves of its stack's restore are concerned. */
export function maySwitchTogether(context: PlanContext, move: Move): boolean {
  const databases = databasesOf(movesWith(context.snapshot.tables, move));
  return hasStackStopped(context, move) && databases.every(({ kept_as: keptAs }) => keptAs !== undefined);
}

/** Checks whether a restored stack may start: all its data is in place, and `held_deployment` is replaced. */
export function mayStartTogether(tables: ClusterTables, move: Move): boolean {
  const held = move.restore?.held_deployment;
  const stack = move.restore?.stack;
  if (held !== undefined && stack !== undefined && runningDeploymentOf(tables, stack).deployment === held) return false;
  return movesWith(tables, move).every(
    (other) => hasEnded(other) || (other.phase === 'starting' && areOrdersDone(tables, other)),
  );
}

/**
 * Checks whether a later restore of its stack has put all data in place that this move has left mixed. A recovery
 * restores no databases on servers, so it completes only another recovery.
 */
export function isCompletedLater(tables: ClusterTables, move: Move): boolean {
  const all = movesOf(tables).map(({ record }) => record);
  const later = all.slice(all.indexOf(move)).filter(({ restore }) => restore?.stack === move.restore?.stack);
  const hasSwitched = ({ phase }: Move): boolean => phase === 'starting' || phase === 'done';
  return later.some(
    (other) =>
      (other.trigger === 'operator' || move.trigger === 'recover') && movesWith(tables, other).every(hasSwitched),
  );
}

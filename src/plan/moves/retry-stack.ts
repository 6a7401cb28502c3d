// Finishes the restore of a stack that has failed after it may have replaced a part of the data (ADR 67). Pure.
// Guarantees: a retry restores the same backups with the same rights, and only what is not in place yet. Only the newest
// restore of a stack is retried, and only while the stack is stopped on mixed data.
import { sha256Hex } from '#model/core/digest.ts';
import type { Move } from '#model/core/generated.ts';
import { withoutUndefined } from '#model/core/json.ts';
import { pastMs } from '#model/core/time.ts';
import { pauseMs, restoreBackoff } from '#plan/core/backoff.ts';
import { planAction, remove } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { explainMixedData, isRetried, lastAttemptOf, nextRetryOf } from '#plan/volumes/mixed-data.ts';
import { concerns, hasEnded, holdsMixedData, movesOf, newMove } from '#plan/volumes/move-record.ts';
import type { Restore } from './restore-request.ts';

type Database = NonNullable<Restore['databases']>[number];

/** Starts the retries that are due. Must run once `context.moves.underWay` is complete. */
export function retryStackRestores(context: PlanContext): void {
  const { nowMs, tables } = context.snapshot;
  const holding = movesOf(tables).filter(({ record }) => holdsMixedData(tables, record));
  for (const [stack, [holder]] of Map.groupBy(holding, ({ record }) => record.restore?.stack ?? '')) {
    const attempt = lastAttemptOf(tables, stack);
    if (!holder || !isRetried(tables, attempt) || !attempt.every(hasEnded)) continue;
    const unfinished = attempt.filter(({ phase }) => phase !== 'done');
    if (unfinished.length === 0 || !unfinished.every((move) => mayStart(context, move))) continue;

    const failures = nextRetryOf(attempt);
    const endedMs = Math.max(...attempt.map(({ ended_at: at }) => pastMs(at, nowMs)));
    const retryAt = endedMs + pauseMs(restoreBackoff, failures, 1);
    if (nowMs < retryAt) context.blocked.push({ key: holder.key, ...explainMixedData(tables, holder.record), retryAt });
    else startRetry(context, stack, attempt, failures);
  }
}

/** Checks whether the retry of a move could start now. A service that was created after the move only has the same name. */
function mayStart({ key, moves, nodes, snapshot: { tables } }: PlanContext, move: Move): boolean {
  const requestedAt = tables.moves.get(key('move', move.service, move.move_id))?.createRevision ?? 0;
  const isSameService = (tables.services.get(move.service)?.createRevision ?? Infinity) < requestedAt;
  const hasRival = moves.underWay.some(
    (other) => other.restore?.stack === move.restore?.stack || concerns(other, move),
  );
  return isSameService && !hasRival && nodes.get(move.to).health === 'alive';
}

/** Plans the transaction that creates a move for each unfinished one of an attempt. */
function startRetry(context: PlanContext, stack: string, attempt: readonly Move[], number: number): void {
  const { nonce, nowMs, tables } = context.snapshot;
  const { retry: previous, together: previousId = '' } = attempt[0]?.restore ?? {};
  const together = sha256Hex(`${nonce} ${previousId}`).slice(0, 12);
  const retry = { of: previous?.of ?? previousId, number };

  const unfinished = attempt.filter(({ phase }) => phase !== 'done');
  const writes = unfinished.map((move) => {
    const { from, service, slot, slots, to, trigger, volumes } = move;
    const restore = { ...requestedIn(move), together, retry };
    const request = withoutUndefined<Omit<Move, 'created_at' | 'move_id'>>({
      service,
      slot,
      from,
      to,
      trigger,
      slots,
      volumes,
      restore,
    });
    const record = newMove(request, `${nonce} ${move.move_id}`, nowMs);
    return { key: context.key('move', service, record.move_id), record, expect: 0 };
  });

  // The records of a retry without a switch say nothing that the next one lacks, and would pile up.
  const entries = movesOf(tables).filter(({ record }) => attempt.includes(record));
  const isNeedless = previous !== undefined && attempt.every(({ switched_at: at }) => at === undefined);
  const reason = `the restore of ${stack} has left mixed data, and is retried`;
  const removals = isNeedless ? entries.map(remove) : [];
  const guards = isNeedless ? [] : entries.map(({ key, modRevision }) => ({ key, modRevision }));
  planAction(context, 'move_start', writes[0]?.key ?? '', reason, [...writes, ...removals], guards);
}

/** Returns the field `restore` of a move without its progress. A database that is replaced stays so. */
function requestedIn({ restore }: Move): Restore {
  const { databases, holds: _holds, snapshot: _snapshot, ...requested } = restore ?? { parts: [] };
  const withoutAttempt = ({ at, kept_as: keptAs, name, server, snapshot }: Database): Database =>
    withoutUndefined<Database>({ server, name, snapshot, at, kept_as: keptAs });
  return databases ? { ...requested, databases: databases.map(withoutAttempt) } : requested;
}

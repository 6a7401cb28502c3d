// Finishes the restore of a stack that has failed after it may have replaced a part of the data (ADR 67). Pure.
// Guarantees: a retry restores the same backups with the same rights, and only what is not in place yet. Only the newest
// restore of a stack is retried, only while the stack is stopped on mixed data, and not over data that has changed since.
// A retry that cannot succeed is not repeated.
import { sha256Hex } from '#model/core/digest.ts';
import type { Move } from '#model/core/generated.ts';
import { withoutUndefined } from '#model/core/json.ts';
import { sqlNameOf } from '#model/databases/requests.ts';
import type { Entry } from '#model/store/entry.ts';
import { usedSourcesOf } from '#plan/backups/slot-data.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { pastMs } from '#model/core/time.ts';
import { pauseMs, restoreBackoff } from '#plan/core/backoff.ts';
import { planAction, remove, replace, writtenKeys } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import {
  explainMixedData,
  isRetried,
  lacksBackup,
  lastAttemptOf,
  newestRestoreOf,
  nextRetryOf,
} from '#plan/volumes/mixed-data.ts';
import {
  concerns,
  hasEnded,
  holdsMixedData,
  movesOf,
  movesWith,
  newMove,
  usesOldCopy,
  replacesVolumes,
} from '#plan/volumes/move-record.ts';
import type { Restore, RestorePart } from './restore-request.ts';
import { hasForeignDatabase } from './restore-stack.ts';

type Database = NonNullable<Restore['databases']>[number];

/** Starts the retries that are due. Must run once `context.moves.underWay` is complete. */
export function retryStackRestores(context: PlanContext): void {
  const { nowMs, tables } = context.snapshot;
  const holding = movesOf(tables).filter(({ record }) => holdsMixedData(tables, record));
  for (const [stack, [holder]] of Map.groupBy(holding, ({ record }) => record.restore?.stack ?? '')) {
    const attempt = lastAttemptOf(tables, stack);
    const newest = newestRestoreOf(tables, stack);
    const requested = movesOf(tables).find(({ record }) => record === newest);
    if (!holder || !requested || !isRetried(tables, attempt)) continue;

    const unfinished = attempt.filter(({ phase }) => phase !== 'done');
    if (unfinished.length === 0) continue;
    const isOutdated = (move: Move): boolean =>
      hasSourceReturned(tables, move) || isUnfit(tables, move, requested) || isFutile(context, move);
    if (isRestoredOtherwise(tables, stack, requested) || unfinished.some(isOutdated)) {
      markOutdated(context, requested);
      continue;
    }
    if (!attempt.every(hasEnded) || !unfinished.every((move) => mayStart(context, move))) continue;

    const failures = nextRetryOf(attempt);
    const endedMs = Math.max(...attempt.map(({ ended_at: at }) => pastMs(at, nowMs)));
    const retryAt = endedMs + pauseMs(restoreBackoff, failures, 1);
    if (nowMs < retryAt) context.blocked.push({ key: holder.key, ...explainMixedData(tables, holder.record), retryAt });
    else startRetry(context, stack, attempt, failures);
  }
}

/** Checks whether a server or a database of a stack's restore has got other data since its request. */
function isRestoredOtherwise(tables: ClusterTables, stack: string, { createRevision, record }: Entry<Move>): boolean {
  const moves = movesWith(tables, record);
  const databases = moves.flatMap(({ restore }) => restore?.databases ?? []);
  const ownServices = moves.flatMap(({ restore }) => restore?.parts ?? []).map(({ service }) => service);
  const services = new Set([...ownServices, ...databases.map(({ server }) => server)]);

  const replacesData = (move: Move): boolean =>
    move.restore ? replacesVolumes(move.restore) && move.restore.stack !== stack : usesOldCopy(move);
  const later = movesOf(tables).filter((entry) => entry.createRevision > createRevision);
  if (later.some(({ record: move }) => services.has(move.service) && replacesData(move))) return true;

  return services.values().some((service) => {
    const change = tables.databaseChanges.get(service);
    const { database, snapshot } = change?.record.restore ?? {};
    // The changes of the stack's restore name a snapshot.
    if (!change || change.modRevision < createRevision || database === undefined || snapshot !== undefined)
      return false;
    return ownServices.includes(service) || databases.some(({ name }) => sqlNameOf({ stack, name }) === database);
  });
}

/**
 * Checks whether a move no longer fits its services: one was created after the request, and only has the same name, or
 * it uses other volumes, or it has got a database of another stack.
 */
function isUnfit(tables: ClusterTables, { restore, service: name }: Move, requested: Entry<Move>): boolean {
  const { parts = [], stack = '' } = restore ?? {};
  const usesOtherVolumes = ({ revision, service, slot, sources }: RestorePart): boolean => {
    const current = tables.services.get(service)?.record;
    const volume = tables.volumes.get(service)?.get(String(slot))?.record;
    // With `revision`, the stack rolls back to the volumes of the backup.
    if (!current || !volume || revision !== undefined) return false;
    return usedSourcesOf({ ...volume, sources }, current).length < sources.length;
  };

  const isNewService = (tables.services.get(name)?.createRevision ?? 0) > requested.createRevision;
  return (
    isNewService || parts.some((part) => usesOtherVolumes(part) || hasForeignDatabase(tables, stack, part.service))
  );
}

/** Checks whether no retry of a move can succeed: its node, a service or a backup is deleted, or its data has moved. */
function isFutile(context: PlanContext, move: Move): boolean {
  const { tables } = context.snapshot;
  const { parts = [] } = move.restore ?? {};
  // A retry loads no database again.
  const databases = move.restore?.databases?.filter(({ kept_as: keptAs }) => keptAs === undefined) ?? [];
  const isDeleted = (kind: 'node' | 'service', id: string): boolean =>
    !tables[`${kind}s`].has(id) && !tables.invalid.has(context.key(kind, id));
  const hasMoved = ({ service, slot }: RestorePart): boolean => {
    const node = tables.volumes.get(service)?.get(String(slot))?.record.node_id;
    return node !== undefined && node !== move.from;
  };

  // A move that has not ended may still succeed, and its own switch moves the data.
  if (!hasEnded(move)) return false;
  const services = [move.service, ...parts.map(({ service }) => service), ...databases.map(({ server }) => server)];
  return (
    isDeleted('node', move.to) ||
    services.some((name) => isDeleted('service', name)) ||
    parts.some(hasMoved) ||
    lacksBackup(tables, { ...move, restore: { ...move.restore, parts, databases } })
  );
}

/** Checks whether a machine that was confirmed to be off has returned, with newer data. */
function hasSourceReturned({ liveness }: ClusterTables, { from = '', restore }: Move): boolean {
  return restore?.is_source_off === true && liveness.has(from);
}

/** Ends the retries of a restore. The records that show the cause may be deleted, or replaced. */
function markOutdated(context: PlanContext, entry: Entry<Move>): void {
  const { key, record: move } = entry;
  if (writtenKeys(context).has(key)) return;

  const restore = { parts: [], ...move.restore, is_outdated: true };
  planAction(context, 'move_advance', key, 'it is outdated, so it is not retried', [
    replace(entry, { ...move, restore }),
  ]);
}

/** Checks whether the retry of a move could start now. */
function mayStart({ moves, nodes, snapshot: { tables } }: PlanContext, move: Move): boolean {
  const hasRival = moves.underWay.some(
    (other) => other.restore?.stack === move.restore?.stack || concerns(other, move),
  );
  return tables.services.has(move.service) && !hasRival && nodes.get(move.to).health === 'alive';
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

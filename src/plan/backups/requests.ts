// Plans the requests for an immediate backup or verification, and records their results. Pure.
// Guarantees: a request is answered only by an attempt that started after it, and ends when each of its slots has a
// result.
import { commandLine } from '#model/core/advice.ts';
import type { BackupRequest, Volume } from '#model/core/generated.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { planAction, remove, replace, writtenKeys } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import type { RecordWrite } from '#plan/core/cluster/actions.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { archiveSuffix } from './archives.ts';
import { trustedNowMs } from '#plan/core/cluster/timers.ts';

type Slot = Pick<Volume, 'service' | 'slot'>;

export interface RequestResult {
  snapshot?: string | undefined;
  problem?: string;
  warning?: string | undefined;
}

/** How many ended requests of a service stay, and how long once the service is deleted. */
const retention = { requests: 10, withoutServiceMs: 3_600_000 };

/**
 * Returns the backup request with this id. If there is none, it plans its creation and returns undefined. A request
 * with `ended_at` has succeeded unless one of its results has a problem.
 */
export function requestBackup(
  context: PlanContext,
  service: string,
  id: string,
  reason: string,
): BackupRequest | undefined {
  const { nowMs, tables } = context.snapshot;
  const found = tables.backupRequests.get(service)?.get(id)?.record;
  const key = context.key('backup-request', service, id);
  const record: BackupRequest = { service, request_id: id, task: 'backup', created_at: timestamp(nowMs) };
  if (!found)
    planAction(context, 'backup_request', key, reason, [
      { key, record, expect: tables.invalid.get(key)?.modRevision ?? 0 },
    ]);
  return found;
}

const byCreation = (a: BackupRequest, b: BackupRequest): number =>
  `${a.created_at} ${a.request_id}` < `${b.created_at} ${b.request_id}` ? -1 : 1;

/**
 * Checks whether a request is open, applies to this slot, and has no result for it yet. A request without a slot
 * applies to all slots. The slot name of a WAL archive (`0-wal`) takes part only in verifications. A request with `server`
 * applies to no slot: `forwardVerifications` ends it.
 */
function lacksResult(
  { ended_at: endedAt, results = [], slot: requestedSlot, server, task }: BackupRequest,
  slot: string,
): boolean {
  if (server !== undefined) return false;
  if (slot.endsWith(archiveSuffix) && task !== 'verify') return false;
  return endedAt === undefined && (requestedSlot ?? slot) === slot && !results.some((result) => result.slot === slot);
}

/** Returns the requests that still lack this slot's result, oldest first. */
export function openRequests({ backupRequests }: ClusterTables, { service, slot }: Slot): BackupRequest[] {
  const all = [...(backupRequests.get(service)?.values() ?? [])].map(({ record }) => record);
  return all.filter((request) => lacksResult(request, slot)).sort(byCreation);
}

/**
 * Returns the writes that add a slot's result to the requests `ids`, except those that no longer need it. Returns
 * undefined if this plan already writes one of them: the caller must then wait for a later plan.
 */
export function resultWrites(
  context: PlanContext,
  { service, slot }: Slot,
  ids: readonly string[],
  { problem, snapshot, warning }: RequestResult,
): RecordWrite[] | undefined {
  const result = {
    slot,
    ...(snapshot !== undefined && { snapshot }),
    ...(problem !== undefined && { problem }),
    ...(warning !== undefined && { warning }),
  };
  const writes = ids.flatMap((id) => {
    const entry = context.snapshot.tables.backupRequests.get(service)?.get(id);
    if (!entry || !lacksResult(entry.record, slot)) return [];
    return replace(entry, { ...entry.record, results: [...(entry.record.results ?? []).slice(-999), result] });
  });
  if (writes.length === 0) return writes;
  const written = writtenKeys(context);
  return writes.some(({ key }) => written.has(key)) ? undefined : writes;
}

/**
 * Ends the backup requests that have a result for each of their slots, and deletes old ones. A request that applies to
 * no slot ends with a problem. `slots`: all slots of the cluster that have data to back up or verify.
 */
export function endRequests(context: PlanContext, slots: readonly Slot[]): void {
  const { nowMs, tables } = context.snapshot;
  if (tables.backupRequests.size === 0) return;
  const written = writtenKeys(context);
  const slotsByService = Map.groupBy(slots, ({ service }) => service);
  for (const service of [...tables.backupRequests.keys()].sort()) {
    if (context.invalid.services.has(service)) continue;
    const newestFirst = [...(tables.backupRequests.get(service)?.values() ?? [])].sort(
      (a, b) => b.createRevision - a.createRevision || byCreation(b.record, a.record),
    );
    let endedCount = 0;
    for (const entry of newestFirst) {
      const { key, record } = entry;
      if (record.ended_at !== undefined) {
        endedCount += 1;
        const ageMs = trustedNowMs(context.snapshot) - (parseTimestamp(record.ended_at) ?? 0);
        const isStale = !tables.services.has(service) && ageMs > retention.withoutServiceMs;
        if (endedCount > retention.requests || isStale)
          planAction(context, 'backup_request', key, 'it is old', [remove(entry)]);
        continue;
      }

      const awaitsResult = slotsByService.get(service)?.some(({ slot }) => lacksResult(record, slot));
      if (!awaitsResult && record.server === undefined && !written.has(key)) {
        const problem = `it has no data in a volume that is backed up. To add a bind mount: ${commandLine('includeInBackups', { name: 'PATH' })}`;
        const results = record.results ?? [{ problem }];
        planAction(context, 'backup_request', key, 'it has ended', [
          replace(entry, { ...record, results, ended_at: timestamp(nowMs) }),
        ]);
      }
    }
  }
}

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

type Slot = Pick<Volume, 'service' | 'slot'>;

export interface RequestResult {
  snapshot?: string | undefined;
  problem?: string;
  warning?: string | undefined;
}

const kept = { requests: 10, withoutServiceMs: 3_600_000 };

/**
 * Returns the request with this id, or plans it if there is none. With `ended_at`, it has succeeded unless a result has
 * a problem.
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

const isOlder = (a: BackupRequest, b: BackupRequest): number =>
  `${a.created_at} ${a.request_id}` < `${b.created_at} ${b.request_id}` ? -1 : 1;

function lacksResult({ ended_at: endedAt, results = [], slot: only, task }: BackupRequest, slot: string): boolean {
  if (slot.endsWith(archiveSuffix) && task !== 'verify') return false;
  return endedAt === undefined && (only ?? slot) === slot && !results.some((result) => result.slot === slot);
}

/** Returns the requests that still lack this slot's result, oldest first. */
export function openRequests({ backupRequests }: ClusterTables, { service, slot }: Slot): BackupRequest[] {
  const all = [...(backupRequests.get(service)?.values() ?? [])].map(({ record }) => record);
  return all.filter((request) => lacksResult(request, slot)).sort(isOlder);
}

/**
 * Returns the writes that add a slot's result to requests; undefined if another slot writes one of them in this plan.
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

/** Ends the requests that have all results, and deletes old ones. `slots`: all that have data. */
export function endRequests(context: PlanContext, slots: readonly Slot[]): void {
  const { nowMs, tables } = context.snapshot;
  if (tables.backupRequests.size === 0) return;
  const written = writtenKeys(context);
  const slotsByService = Map.groupBy(slots, ({ service }) => service);
  for (const service of [...tables.backupRequests.keys()].sort()) {
    if (context.invalid.services.has(service)) continue;
    const entries = [...(tables.backupRequests.get(service)?.values() ?? [])].sort((a, b) =>
      isOlder(b.record, a.record),
    );
    let ended = 0;
    for (const entry of entries) {
      const { key, record } = entry;
      if (record.ended_at !== undefined) {
        const isStale =
          !tables.services.has(service) && nowMs - (parseTimestamp(record.ended_at) ?? 0) > kept.withoutServiceMs;
        if (++ended > kept.requests || isStale)
          planAction(context, 'backup_request', key, 'it is old', [remove(entry)]);
      } else if (!slotsByService.get(service)?.some(({ slot }) => lacksResult(record, slot)) && !written.has(key)) {
        const problem = `it has no data in a volume that is backed up. To add a bind mount: ${commandLine('includeInBackups', { name: 'PATH' })}`;
        const results = record.results ?? [{ problem }];
        planAction(context, 'backup_request', key, 'it has ended', [
          replace(entry, { ...record, results, ended_at: timestamp(nowMs) }),
        ]);
      }
    }
  }
}

// Requests for a backup or a verification now. Pure.
import type { BackupRequest } from '#model/generated.ts';
import { timestamp } from '#model/time.ts';
import { planAction, type PlanContext } from '#plan/cluster/context.ts';

/** The request with this id; if there is none, it plans one. With `ended_at`, it has succeeded unless a result has a problem. */
export function requestBackup(context: PlanContext, service: string, id: string, reason: string): BackupRequest | undefined {
  const { nowMs, tables } = context.snapshot;
  const found = tables.backupRequests.get(service)?.get(id)?.record;
  const key = context.key('backup-request', service, id);
  const record: BackupRequest = { service, request_id: id, task: 'backup', created_at: timestamp(nowMs) };
  if (!found) planAction(context, 'backup_request', key, reason, [{ key, record, expect: tables.invalid.get(key)?.modRevision ?? 0 }]);
  return found;
}

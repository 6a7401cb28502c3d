// Verifies the part of a stack's backup that is on a shared server, for a deployer who cannot see that server. Pure.
// Guarantees: only a backup that a run of the requester's stack has saved is verified, and after the server's own work.
// The result says nothing about the databases of others.
import { commandLine } from '#model/core/advice.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { BackupRequest } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import type { Entry } from '#model/store/entry.ts';
import { planAction, replace } from '#plan/core/cluster/context.ts';
import { entriesOf } from '#plan/core/cluster/snapshot.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { openRequests } from './requests.ts';

type Result = NonNullable<BackupRequest['results']>[number];

/** Repeats each open request with `server` as one of that server, and ends it with the result of that. */
export function forwardVerifications(context: PlanContext): void {
  const { nowMs, tables } = context.snapshot;
  const open = entriesOf(tables.backupRequests).filter(({ record }) => record.server && !record.ended_at);
  const busyServers = new Set<string>();
  for (const entry of open.sort((a, b) => a.createRevision - b.createRevision)) {
    const result = advance(context, entry, busyServers);
    if (result)
      planAction(context, 'backup_request', entry.key, 'it has ended', [
        replace(entry, { ...entry.record, results: [result], ended_at: timestamp(nowMs) }),
      ]);
  }
}

/** Returns the result of a request; undefined while it waits. `busyServers`: those that get a request in this plan. */
function advance(context: PlanContext, entry: Entry<BackupRequest>, busyServers: Set<string>): Result | undefined {
  const { nowMs, tables } = context.snapshot;
  const { server = '', service, slot = '', snapshot, task } = entry.record;
  const stack = tables.services.get(service)?.record.stack;
  const backup = tables.backups.get(server)?.get(slot)?.record;
  const saved = backup?.snapshots.find(({ found_at: foundAt, id }) => id === snapshot && foundAt === undefined);
  if (!backup || !saved || task !== 'verify' || stack === undefined || !saved.run?.startsWith(`${stack}/`))
    return { problem: 'the server has no such backup of this stack' };

  const id = `part-${sha256Hex(`${entry.key} ${entry.createRevision}`).slice(0, 16)}`;
  const forwarded = tables.backupRequests.get(server)?.get(id)?.record;
  if (forwarded) return forwarded.ended_at === undefined ? undefined : resultOf(forwarded, saved.id);

  // Requests come before scheduled backups, so a series of them must leave gaps.
  const now = timestamp(nowMs);
  const isBackupNext =
    backup.due_at !== undefined && backup.due_at <= now && !backup.obstacle && !backup.backup?.failures;
  if (isBackupNext || busyServers.has(server) || openRequests(tables, backup).length > 0) return undefined;

  busyServers.add(server);
  const key = context.key('backup-request', server, id);
  const record: BackupRequest = { service: server, request_id: id, task, slot, snapshot: saved.id, created_at: now };
  planAction(context, 'backup_request', key, `it is a part of ${saved.run}`, [
    { key, record, expect: tables.invalid.get(key)?.modRevision ?? 0 },
  ]);
  return undefined;
}

/** Returns the result of a server's request without its texts, which may name the databases of others. */
function resultOf({ request_id: id, results = [], service }: BackupRequest, snapshot: string): Result {
  const [result] = results;
  const hint = `the cause may concern other stacks. An operator can read it at ${service}/${id}: ${commandLine('listActivities', { kind: 'backup-request' })}`;
  if (!result || result.problem !== undefined) return { problem: hint };
  return result.warning === undefined ? { snapshot } : { snapshot, warning: hint };
}

// Decides when a controller writes a backup, which ones it keeps, and what the operator must know about them. Pure.
// Guarantees: only files with names of this module are removed, and never the newest one.
import { targetSecret } from '#model/backups/backups.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { Controller } from '#model/core/generated.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import { secretKey } from '#model/secrets/secrets.ts';
import { dayMs, isAhead, parseTimestamp, timestamp } from '#model/core/time.ts';
import { isRemote } from '#plan/backups/repository.ts';
import { secondWriterDays } from '#plan/backups/second-writer.ts';
import { type ClusterTables, entriesOf } from '#plan/core/cluster/snapshot.ts';
import { copiesOf, databaseSuffix, isIdentified } from '#plan/volumes/copy-ids.ts';

/** A backup that is due may wait for the next check, or for a controller that restarts. */
const oldMs = dayMs + 2 * 3_600_000;

/** What a restore needs. If it changes, the next backup does not wait for its day. */
export interface BackupBasis {
  /** The public half of the recovery key. */
  recipient: string;
  caIds: readonly string[];
  /** Of the master keys that the secrets need. */
  keyIds: readonly string[];
  nodeIds: readonly string[];
  /** Fingerprints of revoked certificates. */
  certificates: readonly string[];
  /** From `restoredContent`. */
  content: readonly string[];
}

export interface Backup {
  name: string;
  atMs: number;
}

const digestOf = ({ caIds, certificates, content, keyIds, nodeIds, recipient }: BackupBasis): string =>
  sha256Hex(
    [recipient, ...[caIds, keyIds, nodeIds, certificates, content].map((ids) => ids.toSorted().join())].join(' '),
  ).slice(0, 8);

/**
 * Returns fingerprints of the records from which a restore starts the services and finds their data. They change with
 * those records, but not with heartbeats or status, so a difference means that a new backup is due.
 */
export function restoredContent(tables: ClusterTables): string[] {
  const {
    backups,
    backupTargets,
    grants,
    meta,
    nodes,
    peers,
    policies,
    quotas,
    ranges,
    revisions,
    secrets,
    services,
    volumes,
  } = tables;
  const tablesByRevision = [
    backupTargets,
    grants,
    policies,
    quotas,
    secrets,
    services,
    tables.stacks,
    ...revisions.values(),
    ...volumes.values(),
  ];
  const backupEntries = [...backups.values()].flatMap((row) => [...row.values()]);
  return [
    String(meta?.modRevision),
    ...peers.keys(),
    ...ranges.keys(),
    ...tablesByRevision.flatMap((table) => [...table.values()].map(({ key, modRevision }) => `${key} ${modRevision}`)),
    ...[...nodes.values()].map(({ key, record: { ip, labels, roles } }) => JSON.stringify([key, ip, labels, roles])),
    ...backupEntries.map(({ key, record }) => `${key} ${record.snapshots[0]?.id}`),
    // A restore searches this repository for the WAL that is newer than the backup.
    ...entriesOf(tables.archives).map(({ key, record }) => `${key} ${record.repository}`),
  ];
}

/**
 * Returns a key for each place that holds data: each node, each volume record with its node, and each identified copy
 * of a volume there. A backup that names a place which no longer exists would misdirect a restore.
 */
export function dataPlaces({ nodes, volumes }: ClusterTables): Set<string> {
  const places = entriesOf(volumes).flatMap(({ key, record }) =>
    // '' gives the key of the record itself.
    ['', ...[...copiesOf(record).values()].filter(isIdentified)].map(
      (id) => `${key} ${record.node_id} ${id.replace(databaseSuffix, '')}`,
    ),
  );
  return new Set([...nodes.keys(), ...places]);
}

/** The target for the backups of the cluster. `version` changes with its location and its keys. */
export interface ClusterTarget {
  name: string;
  version: string;
}

/**
 * Returns the backup target for the cluster's own backups: the `configured` one, else the oldest remote one, as a local
 * directory would be lost with the machine. Returns undefined if there is none.
 */
export function clusterTargetOf(
  { backupTargets, secrets }: ClusterTables,
  configured?: string,
): ClusterTarget | undefined {
  const remote = [...backupTargets.values()].map(({ record }) => record).filter(isRemote);
  const [oldest] = remote.sort((a, b) => (`${a.created_at} ${a.name}` < `${b.created_at} ${b.name}` ? -1 : 1));
  const name = configured ?? oldest?.name;
  if (name === undefined) return undefined;
  return {
    name,
    version: `${backupTargets.get(name)?.modRevision} ${secrets.get(secretKey(targetSecret(name)))?.modRevision}`,
  };
}

/**
 * Returns the file name of a backup, with the cluster and the time. A controller's own backup passes `basis`, whose
 * digest becomes part of the name, so that a later change of it can be noticed.
 */
export function backupName(clusterId: string, nowMs: number, basis?: BackupBasis): string {
  return `${clusterId}-${timestamp(nowMs).slice(0, 19).replaceAll(':', '')}Z${basis ? `-${digestOf(basis)}` : ''}.age`;
}

/**
 * Returns the controller's own backups among these files, newest first. Skips those from the future, which would delay
 * the next.
 */
export function backupsIn(names: readonly string[], clusterId: string, nowMs: number): Backup[] {
  const pattern = new RegExp(String.raw`^${clusterId}-([\d-]{10}T\d\d)(\d\d)(\d\d)Z-[0-9a-f]{8}\.age$`);
  const found = names.flatMap((name) => {
    const parts = pattern.exec(name)?.slice(1);
    const atMs = parts && parseTimestamp(`${parts.join(':')}Z`);
    return atMs === undefined || atMs > nowMs ? [] : [{ name, atMs }];
  });
  return found.sort((a, b) => b.atMs - a.atMs);
}

/**
 * Checks whether the newest backup is missing, a day old, or from before a change of what a restore needs (`basis`).
 * The backups must be sorted newest first, as by `backupsIn`.
 */
export function isBackupDue([newest]: readonly Backup[], basis: BackupBasis, nowMs: number): boolean {
  return !newest || nowMs - newest.atMs >= dayMs || !newest.name.endsWith(`-${digestOf(basis)}.age`);
}

/**
 * Returns the backups to delete: all but the newest of each of the last `keep` days (UTC) that have one, so a busy day
 * removes no older day. `backups` must be sorted newest first. One that is later than `trustedMs` may be from a wrong
 * clock, so it stays, and displaces no other.
 */
export function surplusBackups(backups: readonly Backup[], keep: number, trustedMs: number): Backup[] {
  const counted = backups.filter(({ atMs }) => !isAhead(atMs, trustedMs));
  const days = Map.groupBy(counted, ({ atMs }) => Math.floor(atMs / dayMs));
  return [...days.values()].flatMap((sameDay, dayIndex) => sameDay.slice(dayIndex < keep ? 1 : 0));
}

/**
 * Returns the backups that a controller deletes at a target. `saved`: the names of those that it has saved itself. Any
 * other one may be of a copy of the cluster, which has the same tag: it displaces none, and stays much longer.
 */
export function surplusAtTarget(
  backups: readonly Backup[],
  { keep, saved }: { keep: number; saved: readonly string[] },
  trustedMs: number,
): Backup[] {
  const { others = [], own = [] } = Object.groupBy(backups, ({ name }) => (saved.includes(name) ? 'own' : 'others'));
  const oldestMs = trustedMs - Math.max(keep, secondWriterDays) * dayMs;
  return [...surplusBackups(own, keep, trustedMs), ...others.filter(({ atMs }) => atMs < oldestMs)];
}

/** Checks whether controllers write backups, and none of these has left its machine. */
export function isOnlyLocal(controllers: readonly Controller[]): boolean {
  const backups = controllers.flatMap(({ backup }) => backup ?? []);
  return backups.length > 0 && !backups.some(({ copied }) => copied);
}

/**
 * Returns the problems with the cluster backups of these controllers: a failed or overdue one, and different recovery
 * keys.
 */
export function backupProblems(controllers: readonly Controller[], nowMs: number): Reason[] {
  const problems = controllers.flatMap(({ backup, controller_id: id, name: controller = id }): Reason[] => {
    if (backup?.failed)
      return [reasonOf('backup_failed', { controller, step: backup.failed, problem: backup.problem })];
    const at = backup?.at;
    return at !== undefined && nowMs - (parseTimestamp(at) ?? 0) > oldMs
      ? [reasonOf('backup_old', { controller, at })]
      : [];
  });
  const recipients = new Set(controllers.flatMap(({ backup }) => backup?.recipient ?? []));
  return recipients.size > 1 ? [...problems, reasonOf('recovery_keys_differ')] : problems;
}

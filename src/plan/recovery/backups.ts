// Decides when a controller writes a backup, which ones it keeps, and what the operator must know about them. Pure.
// Guarantees: only files with names of this module are removed, and never the newest one.
import { sha256Hex } from '#model/digest.ts';
import type { Controller } from '#model/generated.ts';
import { type Reason, reasonOf } from '#model/reasons.ts';
import { parseTimestamp, timestamp } from '#model/time.ts';

const dayMs = 86_400_000;
/** A backup that is due may wait for the next check, or for a controller that restarts. */
const oldMs = dayMs + 2 * 3_600_000;

/** What a restore cannot learn from the nodes. If it changes, the next backup does not wait for its day. */
export interface BackupBasis {
  /** The public half of the recovery key. */
  recipient: string;
  caIds: readonly string[];
  /** Of the master keys that the secrets need. */
  keyIds: readonly string[];
  nodeIds: readonly string[];
  /** Fingerprints of revoked certificates. */
  certificates: readonly string[];
  /** Of the targets for the backups of volumes, with the versions of their keys. */
  targets?: readonly string[];
}

export interface Backup {
  name: string;
  atMs: number;
}

const digestOf = ({ caIds, certificates, keyIds, nodeIds, recipient, targets = [] }: BackupBasis): string =>
  sha256Hex([recipient, ...[caIds, keyIds, nodeIds, [...certificates, ...targets]].map((ids) => ids.toSorted().join())].join(' ')).slice(
    0,
    8,
  );

/** The name of a backup's file. With a basis, it is that of a controller's own backup. */
export function backupName(clusterId: string, nowMs: number, basis?: BackupBasis): string {
  return `${clusterId}-${timestamp(nowMs).slice(0, 19).replaceAll(':', '')}Z${basis ? `-${digestOf(basis)}` : ''}.age`;
}

/** The controller's own backups among these files, newest first. One from the future must not delay the next. */
export function backupsIn(names: readonly string[], clusterId: string, nowMs: number): Backup[] {
  const pattern = new RegExp(String.raw`^${clusterId}-([\d-]{10}T\d\d)(\d\d)(\d\d)Z-[0-9a-f]{8}\.age$`);
  const found = names.flatMap((name) => {
    const parts = pattern.exec(name)?.slice(1);
    const atMs = parts && parseTimestamp(`${parts.join(':')}Z`);
    return atMs === undefined || atMs > nowMs ? [] : [{ name, atMs }];
  });
  return found.sort((a, b) => b.atMs - a.atMs);
}

/** `backups`: from `backupsIn`. */
export function isBackupDue([newest]: readonly Backup[], basis: BackupBasis, nowMs: number): boolean {
  return !newest || nowMs - newest.atMs >= dayMs || !newest.name.endsWith(`-${digestOf(basis)}.age`);
}

/** All but the last backup of each of the last `keep` days that have one. So many changes on one day remove no older day. */
export function surplusBackups(backups: readonly Backup[], keep: number): Backup[] {
  const days = Map.groupBy(backups, ({ atMs }) => Math.floor(atMs / dayMs));
  return [...days.values()].flatMap((ofDay, at) => ofDay.slice(at < keep ? 1 : 0));
}

/** The problems with the backups of these controllers. */
export function backupProblems(controllers: readonly Controller[], nowMs: number): Reason[] {
  const problems = controllers.flatMap(({ backup, controller_id: id, name: controller = id }): Reason[] => {
    if (backup?.failed) return [reasonOf('backup_failed', { controller, step: backup.failed })];
    const at = backup?.at;
    return at !== undefined && nowMs - (parseTimestamp(at) ?? 0) > oldMs ? [reasonOf('backup_old', { controller, at })] : [];
  });
  const recipients = new Set(controllers.flatMap(({ backup }) => backup?.recipient ?? []));
  return recipients.size > 1 ? [...problems, reasonOf('recovery_keys_differ')] : problems;
}

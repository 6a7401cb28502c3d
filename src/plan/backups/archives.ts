// Reads the archives of a PostgreSQL server: the times that they restore, and their problems (ADR 34). Pure.
// Guarantees: a window has only times for which one slot has a base backup and all WAL since, at a target that exists.
import type { Archive, BackupTarget, Move, VolumeOrder } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';
import { dayMs, parseTimestamp } from '#model/core/time.ts';
import type { Entry } from '#model/store/entry.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import type { ExplainedReason } from '#plan/core/explained-reason.ts';
import { hasEnded, movesOf } from '#plan/volumes/move-record.ts';
import { damageFindings, isDamaged, placeOf } from './damage.ts';
import { repositoryOf } from './repository.ts';
import { secondWriterFindings } from './second-writer.ts';
import type { SettingsTables } from './settings.ts';

export type Base = Archive['bases'][number];
export type ArchiveWork = NonNullable<VolumeOrder['archive']>;
type Targets = Pick<SettingsTables, 'backupTargets'>;

/** Follows a slot in the path of its repository, and in the result of a verification. */
export const archiveSuffix = '-wal';

/** A restart of the server, or of a controller, takes less. */
const stalledMs = 300_000;

export const msOf = (time: string | undefined): number => parseTimestamp(time ?? '') ?? 0;

/** Returns the archives of a service, by slot, without those that another stack has left under its name. */
export function archivesOf(
  { archives, services }: Pick<ClusterTables, 'archives' | 'services'>,
  name: string,
): Archive[] {
  const all = [...(archives.get(name)?.values() ?? [])].map(({ record }) => record);
  return all
    .filter(({ stack }) => stack === services.get(name)?.record.stack)
    .sort((a, b) => Number(a.slot) - Number(b.slot));
}

/** Returns the slot under which an archive answers requests for a verification, if it has anything to verify. */
export function verifiedSlotOf({
  active_since: since,
  bases,
  service,
  slot,
}: Archive): Pick<Archive, 'service' | 'slot'> | undefined {
  return since !== undefined && bases.some(({ wal }) => wal.length > 0)
    ? { service, slot: slot + archiveSuffix }
    : undefined;
}

/** Returns the base backups of an archive with their WAL, without what a repair has found damaged. */
export function intactBasesOf(archive: Archive): Base[] {
  if (!archive.damaged?.length) return archive.bases;
  return archive.bases
    .filter((base) => !isDamaged(archive, base))
    .map((base) => ({ ...base, wal: base.wal.filter(({ id }) => !isDamaged(archive, { id, target: base.target })) }));
}

/** Times that can be restored, with both ends. */
export interface RestoreWindow {
  from: string;
  until: string;
}

/** Returns the windows of a server, the oldest first. Each gap begins another one. */
export function windowsOf(archives: readonly Archive[], { backupTargets }: Targets): RestoreWindow[] {
  const windows: RestoreWindow[] = [];
  for (const { at, has_failed: hasFailed, target, verified_until: verified, wal } of archives
    .flatMap(intactBasesOf)
    .sort((a, b) => msOf(a.at) - msOf(b.at))) {
    const last = windows.at(-1);
    const until = hasFailed ? verified : wal[0]?.until;
    if (until === undefined || !backupTargets.has(target)) continue;
    if (!last || msOf(at) > msOf(last.until)) windows.push({ from: at, until });
    else if (msOf(until) > msOf(last.until)) last.until = until;
  }
  return windows;
}

export const describeWindow = ({ from, until }: RestoreWindow): string => `from ${from} to ${until}`;

/** What restores the time `at`. */
export interface Point {
  archive: Archive;
  base: Base;
  wal: string;
  target: BackupTarget;
  at: string;
}

export const outsideWindow = 'the archive does not have that time';

/**
 * Returns the backups for a time, if possible with a base backup that has not failed its replay. The WAL is the
 * earliest that reaches the time, so that a later intruder on the node has not written it.
 */
export function pointOf(archives: readonly Archive[], { backupTargets }: Targets, at: string): Point | undefined {
  const points = archives.flatMap((archive) =>
    intactBasesOf(archive).flatMap((base) => {
      const wal = base.wal.findLast(({ until }) => msOf(until) >= msOf(at));
      const target = backupTargets.get(base.target)?.record;
      return wal && target && msOf(base.at) <= msOf(at) ? { archive, base, wal: wal.id, target, at } : [];
    }),
  );
  return points.find(({ base }) => !base.has_failed) ?? points[0];
}

/** Returns the last point of a server's archives, if it is later than the newest dump of its slot 0. */
export function pointAfterDump(tables: ClusterTables, service: string): Point | undefined {
  const archives = archivesOf(tables, service);
  const until = windowsOf(archives, tables).at(-1)?.until;
  const { saved_at: begunAt, snapshots: [dump] = [] } = tables.backups.get(service)?.get('0')?.record ?? {};
  // A dump has the data of its beginning, however long it has taken.
  const dumpedMs = Math.min(msOf(dump?.at), msOf(begunAt ?? dump?.at));
  return until !== undefined && msOf(until) > dumpedMs ? pointOf(archives, tables, until) : undefined;
}

/** Returns the archives of a service that no node has searched since the store was restored. */
export function unsearchedArchivesOf(tables: ClusterTables, service: string): Archive[] {
  return archivesOf(tables, service).filter(({ epoch }) => epoch !== (tables.meta?.record.epoch ?? 0));
}

/** Returns the restores that wait for the search of their server's archives. */
export function searchingMoves(tables: ClusterTables): Entry<Move>[] {
  return movesOf(tables).filter(
    ({ record }) => record.restore?.awaits_search && record.desired !== 'cancelled' && !hasEnded(record),
  );
}

/** Checks whether the search of an archive has failed since a restore was requested. */
export function hasFailedFor({ base }: Archive, { created_at: requestedAt }: Move): boolean {
  return base?.problem !== undefined && msOf(base.at) >= msOf(requestedAt);
}

/** Returns the fields of an order that replays to a point. */
export function replayOf<W extends object>({ archive, at, base, target, wal }: Point, work: W) {
  return { repository: repositoryOf(placeOf(archive, base), target), snapshot: base.id, at, archive: { ...work, wal } };
}

/** Returns since when an archive should have got WAL, if that is too long ago. The first base backup may take hours. */
function stalledSince({ active_since: since, base, bases, obstacle }: Archive, nowMs: number): string | undefined {
  if (since === undefined || (!base && bases.length === 0 && obstacle === undefined)) return undefined;
  const until = bases.flatMap(({ wal }) => wal)[0]?.until ?? bases[0]?.at;
  const last = msOf(until) > msOf(since) ? until : since;
  return nowMs - msOf(last) > stalledMs ? last : undefined;
}

const failedWork = { base: 'save a base backup', verify: 'replay the WAL', prune: 'delete the old WAL' };

/**
 * Returns the problems of an archive. A slot whose instance is down has none while another one of `all` archives its
 * server.
 */
export function archiveFindings(archive: Archive, all: readonly Archive[], nowMs: number): ExplainedReason[] {
  const { active_since: activeSince, bases, gap, obstacle, pruning_since: pruningSince, service, wal } = archive;
  if (activeSince === undefined) return damageFindings(archive);
  const slot = `${service}/${archive.slot}`;
  const found = (['base', 'verify', 'prune'] as const).flatMap((task): ExplainedReason[] => {
    const { at, problem } = archive[task] ?? {};
    return problem === undefined
      ? []
      : [{ ...explain('archive_failed', { slot, work: failedWork[task], problem }), since: at }];
  });
  found.push(...damageFindings(archive), ...secondWriterFindings(archive, nowMs));
  if (gap?.problem !== undefined && nowMs - msOf(gap.at) < dayMs)
    found.push({ ...explain('archive_gap', { slot, problem: gap.problem }), since: gap.at });
  const since = stalledSince(archive, nowMs);
  const isCovered = all.some(
    (archive) => archive.service === service && verifiedSlotOf(archive) && stalledSince(archive, nowMs) === undefined,
  );
  const own = bases.some(({ segment }) => segment !== undefined) ? wal?.problem : 'it waits for a base backup';
  if (since === undefined || (isCovered && (obstacle !== undefined || wal?.problem === undefined))) return found;
  const problem = obstacle ?? (pruningSince === undefined ? own : 'old WAL is being deleted');
  return [...found, { ...explain('archive_stalled', { slot, since, problem }), since }];
}

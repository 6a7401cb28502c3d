// Reads the archives of a PostgreSQL server: the times that they restore, and their problems (ADR 34). Pure.
// Guarantees: a window has only times for which one slot has a base backup and all WAL since, at a target that exists.
import type { Archive, BackupTarget, Move, VolumeOrder } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';
import { dayMs, isAhead, parseTimestamp, pastMs } from '#model/core/time.ts';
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
/** A record keeps one snapshot of WAL for each hour, so a longer pause is an outage, or a jump of the clock. */
const maxWalPauseMs = 90 * 60_000;

/** Parses a timestamp to milliseconds since 1970. Returns 0 if it is absent or invalid. */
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

/**
 * Returns the slot name, such as `0-wal`, under which an archive reports the results of requested verifications.
 * Returns undefined if there is nothing to verify: archiving is off, or no base backup has WAL.
 */
export function verifiedSlotOf({
  active_since: activeSince,
  bases,
  service,
  slot,
}: Archive): Pick<Archive, 'service' | 'slot'> | undefined {
  return activeSince !== undefined && bases.some(({ wal }) => wal.length > 0)
    ? { service, slot: slot + archiveSuffix }
    : undefined;
}

/**
 * Returns the base backups of an archive without the WAL that is dated after the last upload. A clock that was ahead
 * has dated that, and it lacks the later transactions.
 */
function withoutMisdatedWal({ bases }: Archive): Base[] {
  const lastMs = msOf(bases.find(({ wal }) => wal.length > 0)?.wal[0]?.until);
  const isMisdated = ({ until }: Base['wal'][number]): boolean => isAhead(msOf(until), lastMs);
  return bases.map((base) =>
    base.wal[0] && isMisdated(base.wal[0]) ? { ...base, wal: base.wal.filter((wal) => !isMisdated(wal)) } : base,
  );
}

/** Returns the index of the WAL snapshot that ends a long pause around a time; -1 if there is no such pause. */
function pauseAround({ at, wal }: Base, timeMs: number): number {
  const index = wal.findLastIndex(({ until }) => msOf(until) >= timeMs);
  const startMs = msOf(wal[index + 1]?.until ?? at);
  const isPause = index >= 0 && startMs <= timeMs && msOf(wal[index]?.until) - startMs > maxWalPauseMs;
  return isPause ? index : -1;
}

/**
 * Returns the index of the first WAL snapshot of a base backup after a jump ahead; -1 if `successor` shows no such
 * jump. It shows one if it has got its first WAL during a pause of that WAL: in an outage, both would lack it.
 */
function jumpShownBy(successor: Base, base: Base): number {
  const firstWal = successor.wal.at(-1);
  if (!firstWal || !isAhead(msOf(base.wal[0]?.until), msOf(firstWal.until))) return -1;

  const index = pauseAround(base, msOf(successor.at));
  return isAhead(msOf(base.wal[index]?.until), msOf(firstWal.until)) ? index : -1;
}

/** Returns base backups without the WAL that follows a jump ahead, even after its date has come. */
function withoutWalAfterJump(bases: readonly Base[]): Base[] {
  return bases.map((base, position) => {
    const jumps = bases.slice(0, position).map((successor) => jumpShownBy(successor, base));
    return { ...base, wal: base.wal.slice(Math.max(-1, ...jumps) + 1) };
  });
}

/**
 * Corrects the time of each base backup that is dated before all of its predecessors, which follow it in the list. A
 * clock that was behind has dated it before data that it already has, so it counts from the end of the previous WAL.
 */
function withoutBackdating(bases: readonly Base[]): Base[] {
  const corrected: Base[] = [];
  for (const base of bases.toReversed()) {
    const predecessors = corrected.filter(({ at, wal }) => msOf(wal[0]?.until) >= msOf(at));
    // A single one may as well be from a clock that was ahead.
    const isBackdated = predecessors.length > 1 && predecessors.every(({ at }) => msOf(at) > msOf(base.at));
    const previousEnd = predecessors.at(-1)?.wal[0]?.until;
    corrected.push(
      isBackdated && previousEnd && !hasRunThrough(bases, base, predecessors) ? { ...base, at: previousEnd } : base,
    );
  }
  return corrected.toReversed();
}

/**
 * Checks whether a base backup or a later one has WAL from the time of its predecessors. Then those were dated ahead: a
 * clock that was behind jumps over that time.
 */
function hasRunThrough(bases: readonly Base[], base: Base, predecessors: readonly Base[]): boolean {
  const isInTheirTime = ({ until }: Base['wal'][number]): boolean =>
    predecessors.some(({ at, wal }) => msOf(at) <= msOf(until) && msOf(until) <= msOf(wal[0]?.until));
  return bases.slice(0, bases.indexOf(base) + 1).some(({ wal }) => wal.some(isInTheirTime));
}

/** Returns the base backups of an archive with their WAL, without what is misdated or a repair has found damaged. */
export function intactBasesOf(archive: Archive): Base[] {
  const bases = withoutBackdating(withoutWalAfterJump(withoutMisdatedWal(archive)));
  if (!archive.damaged?.length) return bases;
  return bases
    .filter((base) => !isDamaged(archive, base))
    .map((base) => ({ ...base, wal: base.wal.filter(({ id }) => !isDamaged(archive, { id, target: base.target })) }));
}

/** Times that can be restored, with both ends. */
export interface RestoreWindow {
  from: string;
  until: string;
}

/**
 * Returns the time ranges to which a server can be restored, oldest first. Each base backup covers the time from its
 * creation to its newest WAL, and overlapping ranges are merged. A base backup whose last replay has failed counts only
 * as far as it was verified, and one at a deleted target does not count.
 */
export function windowsOf(archives: readonly Archive[], { backupTargets }: Targets): RestoreWindow[] {
  const windows: RestoreWindow[] = [];
  const oldestFirst = archives.flatMap(intactBasesOf).sort((a, b) => msOf(a.at) - msOf(b.at));
  for (const { at, has_failed: hasFailed, target, verified_until: verifiedUntil, wal } of oldestFirst) {
    const until = hasFailed ? verifiedUntil : wal[0]?.until;
    if (until === undefined || msOf(until) < msOf(at) || !backupTargets.has(target)) continue;

    const lastWindow = windows.at(-1);
    if (!lastWindow || msOf(at) > msOf(lastWindow.until)) windows.push({ from: at, until });
    else if (msOf(until) > msOf(lastWindow.until)) lastWindow.until = until;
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
 * Returns the base backup and the WAL snapshot that restore a server to the time `at`, or undefined if no archive
 * covers it. Prefers a base backup whose replay has not failed, and then one whose WAL has no pause at that time. Of
 * its WAL snapshots (listed newest first), it takes the oldest that reaches the time, so that a later intruder on the
 * node has not written it.
 */
export function pointOf(archives: readonly Archive[], { backupTargets }: Targets, at: string): Point | undefined {
  const points = archives.flatMap((archive) =>
    // By their times: a clock that was behind has dated a newer one before data that it already has.
    intactBasesOf(archive)
      .toSorted((a, b) => msOf(b.at) - msOf(a.at))
      .flatMap((base) => {
        const wal = base.wal.findLast(({ until }) => msOf(until) >= msOf(at));
        const target = backupTargets.get(base.target)?.record;
        return wal && target && msOf(base.at) <= msOf(at) ? { archive, base, wal: wal.id, target, at } : [];
      }),
  );
  const sound = points.filter(({ base }) => !base.has_failed);
  // A clock that was behind has jumped over the time, so its base backup has later data.
  const unpaused = sound.find(({ archive, base }) => archive === sound[0]?.archive && pauseAround(base, msOf(at)) < 0);
  return unpaused ?? sound[0] ?? points[0];
}

/**
 * Returns the latest point in time that a server's WAL archives can restore, if it is newer than the newest dump of the
 * server's slot 0. Otherwise returns undefined.
 */
export function pointAfterDump(tables: ClusterTables, service: string): Point | undefined {
  const archives = archivesOf(tables, service);
  const until = windowsOf(archives, tables).at(-1)?.until;
  const { saved_at: dumpStartedAt, snapshots: [dump] = [] } = tables.backups.get(service)?.get('0')?.record ?? {};
  // A dump has the data of its beginning, however long it has taken.
  const dumpedMs = Math.min(msOf(dump?.at), msOf(dumpStartedAt ?? dump?.at));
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

/**
 * Checks whether the search of an archive's repository has failed since a restore was requested. A failed search is
 * recorded in `base`, like a failed base backup.
 */
export function hasFailedFor({ base }: Archive, { created_at: requestedAt }: Move): boolean {
  return base?.problem !== undefined && msOf(base.at) >= msOf(requestedAt);
}

/**
 * Returns the fields of an agent's order that restores a base backup and replays its WAL to a point in time. `work`:
 * the other fields of the order's `archive`.
 */
export function replayOf<W extends object>({ archive, at, base, target, wal }: Point, work: W) {
  return { repository: repositoryOf(placeOf(archive, base), target), snapshot: base.id, at, archive: { ...work, wal } };
}

/**
 * Returns the time since which an archive has received no WAL, if that is more than five minutes ago. Returns undefined
 * otherwise, if archiving is off, or during the first base backup, which may take hours.
 */
function stalledSince(
  { active_since: activeSince, base: lastBaseAttempt, bases, obstacle }: Archive,
  nowMs: number,
): string | undefined {
  const awaitsFirstBase = !lastBaseAttempt && bases.length === 0 && obstacle === undefined;
  if (activeSince === undefined || awaitsFirstBase) return undefined;

  const archivedUntil = bases.flatMap(({ wal }) => wal)[0]?.until ?? bases[0]?.at;
  const idleSince = msOf(archivedUntil) > msOf(activeSince) ? archivedUntil : activeSince;
  return nowMs - msOf(idleSince) > stalledMs ? idleSince : undefined;
}

const failedWork = { base: 'save a base backup', verify: 'replay the WAL', prune: 'delete the old WAL' };

/**
 * Returns the problems of one slot's WAL archive: failed work, damage, a second writer, a gap in the last day, and a
 * stall. If archiving is off, only damage counts.
 *
 * While an archive of the same server in `all` is up to date, a stall is reported only if the upload of WAL itself
 * fails, not if the slot's instance is down.
 */
export function archiveFindings(archive: Archive, all: readonly Archive[], nowMs: number): ExplainedReason[] {
  const { active_since: activeSince, bases, gap, obstacle, pruning_since: pruningSince, service, wal } = archive;
  if (activeSince === undefined) return damageFindings(archive);
  const slot = `${service}/${archive.slot}`;

  const findings = (['base', 'verify', 'prune'] as const).flatMap((task): ExplainedReason[] => {
    const { at, problem } = archive[task] ?? {};
    return problem === undefined
      ? []
      : [{ ...explain('archive_failed', { slot, work: failedWork[task], problem }), since: at }];
  });
  findings.push(...damageFindings(archive), ...secondWriterFindings(archive, nowMs));
  if (gap?.problem !== undefined && nowMs - pastMs(gap.at, nowMs) < dayMs)
    findings.push({ ...explain('archive_gap', { slot, problem: gap.problem }), since: gap.at });

  const since = stalledSince(archive, nowMs);
  if (since === undefined) return findings;

  const isServerArchived = all.some(
    (other) => other.service === service && verifiedSlotOf(other) && stalledSince(other, nowMs) === undefined,
  );
  const isUploadFailing = obstacle === undefined && wal?.problem !== undefined;
  if (isServerArchived && !isUploadFailing) return findings;

  const hasOpenBase = bases.some(({ segment }) => segment !== undefined);
  const walProblem = hasOpenBase ? wal?.problem : 'it waits for a base backup';
  const problem = obstacle ?? (pruningSince === undefined ? walProblem : 'old WAL is being deleted');
  return [...findings, { ...explain('archive_stalled', { slot, since, problem }), since }];
}

// Records the results of work on an archive, and decides which backups it keeps. Pure.
// Guarantees: no report of a node moves a time into the future, or displaces the WAL of an earlier hour. The last
// verified base backup stays.
import type { Archive, VolumeOrder } from '#model/core/generated.ts';
import { dayMs, isAhead, timestamp } from '#model/core/time.ts';
import type { OrderStatus } from '#model/volumes/orders.ts';
import { type ArchiveWork, type Base, msOf } from '#plan/backups/archives.ts';
import { isOwnAt } from '#plan/backups/inherited.ts';

/** The limit of the schema, for base backups and for the WAL of each. */
const maxListed = 200;
const hourMs = 3_600_000;

/** Checks whether a base backup still gets new WAL. A sealed one has no `segment`. */
export const isOpen = ({ segment }: Base): boolean => segment !== undefined;

/**
 * Returns the record of an archive in which the selected base backups get no more WAL. It drops those that have no WAL
 * at all, as they restore nothing.
 */
export function sealBaseBackups(record: Archive, isSelected: (base: Base) => boolean = () => true): Archive {
  const seal = ({ segment: _segment, ...base }: Base): Base[] => (base.wal.length > 0 ? [base] : []);
  return { ...record, bases: record.bases.flatMap((base) => (isSelected(base) ? seal(base) : base)) };
}

/**
 * Returns an archive's record after a restore of the cluster, with a new `repository`. The existing base backups get no
 * more WAL, and each notes its old repository.
 */
export function continuedIn(record: Archive, repository: string): Archive {
  const bases = sealBaseBackups(record).bases.map((base) => ({ repository: record.repository, ...base }));
  return { ...record, repository, bases };
}

/** Returns an archive's record with one more failure of this work. A search or a restore is counted under `base`. */
export function failed(record: Archive, work: ArchiveWork['work'], problem: string, nowMs: number): Archive {
  const task = work === 'find' || work === 'restore' ? 'base' : work;
  return {
    ...record,
    [task]: { at: timestamp(nowMs), problem: problem.slice(0, 1000), failures: (record[task]?.failures ?? 0) + 1 },
  };
}

/**
 * Returns a base backup with a new WAL snapshot at the head of its list; unchanged if that snapshot reaches no later
 * time. Of the earlier snapshots, only the oldest of each hour stays. A time in the future counts as now.
 */
function withWal(base: Base, { id, until }: Base['wal'][number], nowMs: number): Base {
  const untilMs = Math.min(msOf(until), nowMs);
  if (untilMs <= msOf(base.wal[0]?.until ?? base.at)) return base;

  const hourOf = (index: number): number => Math.floor(msOf(base.wal[index]?.until) / hourMs);
  const oldestPerHour = base.wal.filter((_snapshot, index) => hourOf(index) !== hourOf(index + 1));
  return { ...base, wal: [{ id, until: timestamp(untilMs) }, ...oldestPerHour].slice(0, maxListed) };
}

/**
 * Returns an archive's record without the base backups at `target` that are not needed to restore the last `days`. Days
 * count only if they have WAL, so an outage deletes nothing, and only up to `trustedMs`, so a wrong clock does not.
 * Those that still get WAL stay, and so does the newest
 * verified one. If the list is still too long, backups that are not the first of their day are dropped, oldest first.
 */
export function retained(record: Archive, target: string, days: number, trustedMs: number): Archive {
  const atTarget = record.bases.filter((base) => isOwnAt(base, target));
  const walTimesMs = atTarget.flatMap(({ wal }) => wal.map(({ until }) => msOf(until)));
  const daysWithWal = new Set(walTimesMs.flatMap((ms) => (isAhead(ms, trustedMs) ? [] : Math.floor(ms / dayMs))));
  const cutoffMs = ([...daysWithWal].sort((a, b) => b - a)[days] ?? 0) * dayMs;
  const verified = atTarget.find((base) => base.verified_until !== undefined);
  const needed = record.bases.filter(
    (base) => !atTarget.includes(base) || isOpen(base) || base === verified || msOf(base.wal[0]?.until) >= cutoffMs,
  );

  // The list is newest first, so the next element is the previous backup.
  const dayOf = (index: number): number => Math.floor(msOf(needed[index]?.at) / dayMs);
  const droppable = needed.filter(
    (base, index) => !isOpen(base) && base !== verified && dayOf(index) === dayOf(index + 1),
  );
  const surplus = droppable.toReversed().slice(0, Math.max(0, needed.length - maxListed));
  return { ...record, bases: needed.filter((base) => !surplus.includes(base)).slice(0, maxListed) };
}

interface PruneFindings {
  /** Recorded snapshots that the repository lacks. */
  missing: readonly string[];
  hasSecondWriter: boolean | undefined;
}

/**
 * Returns an archive's record after old snapshots were deleted. Recorded snapshots that the repository has lost
 * (`missing`) are removed, and reported as a gap.
 */
export function pruned(record: Archive, { hasSecondWriter, missing }: PruneFindings, nowMs: number): Archive {
  const bases = record.bases
    .map((base) => ({ ...base, wal: base.wal.filter(({ id }) => !missing.includes(id)) }))
    .filter((base) => !missing.includes(base.id) && (base.wal.length > 0 || isOpen(base)));
  const at = timestamp(nowMs);
  const problem = `the target has lost ${missing.length} of its snapshots`;
  return {
    ...record,
    bases,
    prune: { at },
    ...(hasSecondWriter && { second_writer_at: at }),
    ...(missing.length > 0 && { gap: { at, problem } }),
  };
}

/** An order that its agent has carried out. */
interface Done {
  order: VolumeOrder;
  work: ArchiveWork;
  status: OrderStatus;
  nowMs: number;
  epoch: number;
  /** The archives of all slots of the server. */
  all: readonly Archive[];
}

function newBase({ app, repository }: VolumeOrder, id: string, atMs: number): Base {
  const appVersion = { image: app?.run.image ?? '', ...(app?.revision !== undefined && { revision: app.revision }) };
  return { id, target: repository?.target ?? '', ...appVersion, at: timestamp(atMs), wal: [] };
}

/**
 * Returns an archive's record with the base backups and WAL that a node has found in the repository, and that a
 * restored store lacks. The node can forge them, so a found base backup counts only for the time after all recorded
 * WAL. `epoch` notes that the search is done.
 */
function afterFind({ base: _failure, ...record }: Archive, { all, epoch, nowMs, order, status }: Done): Archive {
  const found = status.archive?.found ?? [];
  // A new slot has recorded nothing itself.
  const recorded = record.epoch === undefined ? all.flatMap(({ bases }) => bases) : record.bases;
  const recordedUntilMs = Math.max(0, ...recorded.map(({ at, wal }) => msOf(wal[0]?.until ?? at)));
  const added = found
    .filter(({ id }) => !record.bases.some((base) => base.id === id))
    .map(({ at, id, wal }) => withWal(newBase(order, id, Math.max(msOf(at), recordedUntilMs)), wal, nowMs))
    .filter(({ wal }) => wal.length > 0)
    .sort((a, b) => msOf(b.at) - msOf(a.at));

  const extended = record.bases.map((base) => {
    const wal = isOpen(base) && found.find(({ id }) => id === base.id)?.wal;
    return wal ? withWal(base, wal, nowMs) : base;
  });
  return { ...record, epoch, bases: [...added, ...extended] };
}

/**
 * Returns an archive's record with a new base backup, or with a failure if the agent has reported none. A prune becomes
 * due. Without `work.after`, the order continues no earlier one, so it begins a new chain of WAL uploads.
 *
 * Earlier failures keep counting until the backup has WAL. Otherwise, WAL that never arrives would cause one base
 * backup after another.
 */
function afterBase({ prune: _due, ...record }: Archive, { nowMs, order, status, work }: Done): Archive {
  const id = status.snapshot?.id;
  const segment = status.archive?.segment;
  if (id === undefined || segment === undefined || record.bases.some((base) => base.id === id))
    return failed(record, 'base', 'the agent reported no new backup', nowMs);

  const bases = [{ ...newBase(order, id, nowMs), segment }, ...record.bases];
  if (work.after !== undefined) return { ...record, bases };
  const { wal: _previous, ...rest } = record;
  return { ...rest, bases, last_order: order.order_id };
}

/**
 * Returns an archive's record after an upload of WAL, which extends the open base backups that the order names. Once
 * the newest of them has its first WAL, it counts as successful, and the older ones are sealed: they get no more WAL.
 *
 * If the order saved nothing, all base backups are sealed. The agent's problem, if any, is then recorded as a gap, or
 * as a failed base backup if no open one had WAL.
 */
function afterWal({ is_large: _wasLarge, ...before }: Archive, { nowMs, order, status, work }: Done): Archive {
  const record = { ...before, wal: { at: work.since } };
  const id = status.snapshot?.id;
  const { is_large: isLarge, until } = status.archive ?? {};
  if (id === undefined || until === undefined) {
    const { problem } = status;
    const { last_order: _last, ...sealed } = sealBaseBackups(record);
    if (problem === undefined) return sealed;
    const hadWal = record.bases.some((base) => isOpen(base) && base.wal.length > 0);
    return hadWal ? { ...sealed, gap: { at: timestamp(nowMs), problem } } : failed(sealed, 'base', problem, nowMs);
  }

  const bases = record.bases.map((base) =>
    isOpen(base) && work.bases?.includes(base.id) ? withWal(base, { id, until }, nowMs) : base,
  );
  const current = bases.find((base) => isOpen(base) && base.wal.length > 0);
  const isFirstWal =
    current !== undefined && record.bases.some((base) => base.id === current.id && base.wal.length === 0);
  const next = { ...record, bases, last_order: order.order_id };
  // `is_large` is ignored here, because the WAL on the node shrinks only with the next upload.
  if (isFirstWal)
    return sealBaseBackups(
      { ...next, base: { at: current.at } },
      (base) => base !== current && msOf(base.at) <= msOf(current.at),
    );
  return { ...next, ...(isLarge && { is_large: true }) };
}

/**
 * Returns an archive's record after an order has succeeded: a search, a base backup, an upload of WAL, a prune, or else
 * a verification.
 */
export function recordAfter(record: Archive, done: Done): Archive {
  const { nowMs, order, status, work } = done;
  if (work.work === 'find') return afterFind(record, done);
  if (work.work === 'base') return afterBase(record, done);
  if (work.work === 'wal') return afterWal(record, done);
  if (work.work === 'prune') {
    const missing = status.archive?.missing?.filter((id) => work.keep?.includes(id)) ?? [];
    return pruned(record, { missing, hasSecondWriter: status.archive?.has_second_writer }, nowMs);
  }

  const asVerified = ({ has_failed: _failed, ...base }: Base): Base => ({
    ...base,
    ...(order.at && { verified_until: order.at }),
  });
  const bases = record.bases.map((base) => (base.id === order.snapshot ? asVerified(base) : base));
  return { ...record, bases, verify: { at: work.since } };
}

// Records the results of work on an archive, and decides which backups it keeps. Pure.
// Guarantees: no report of a node moves a time into the future, or displaces the WAL of an earlier hour. The last
// verified base backup stays.
import type { Archive, VolumeOrder } from '#model/core/generated.ts';
import { dayMs, timestamp } from '#model/core/time.ts';
import type { OrderStatus } from '#model/volumes/orders.ts';
import { type ArchiveWork, type Base, msOf } from '#plan/backups/archives.ts';
import { isOwnAt } from '#plan/backups/inherited.ts';

/** The limit of the schema, for base backups and for the WAL of each. */
const maxListed = 200;
const hourMs = 3_600_000;

export const isOpen = ({ segment }: Base): boolean => segment !== undefined;

/**
 * Returns the record of an archive in which the selected base backups get no more WAL. It drops those that have no WAL
 * at all, as they restore nothing.
 */
export function sealBaseBackups(record: Archive, isSelected: (base: Base) => boolean = () => true): Archive {
  const seal = ({ segment: _segment, ...base }: Base): Base[] => (base.wal.length > 0 ? [base] : []);
  return { ...record, bases: record.bases.flatMap((base) => (isSelected(base) ? seal(base) : base)) };
}

/** Returns the record of an archive in a restored cluster, which continues with a base backup in this repository. */
export function continuedIn(record: Archive, repository: string): Archive {
  const bases = sealBaseBackups(record).bases.map((base) => ({ repository: record.repository, ...base }));
  return { ...record, repository, bases };
}

/** Returns the record after a failure. */
export function failed(record: Archive, work: ArchiveWork['work'], problem: string, nowMs: number): Archive {
  const task = work === 'find' || work === 'restore' ? 'base' : work;
  return {
    ...record,
    [task]: { at: timestamp(nowMs), problem: problem.slice(0, 1000), failures: (record[task]?.failures ?? 0) + 1 },
  };
}

/** Returns a base backup with a newer snapshot of its WAL. Of the earlier ones, the first of each hour stays. */
function withWal(base: Base, { id, until }: Base['wal'][number], nowMs: number): Base {
  const untilMs = Math.min(msOf(until), nowMs);
  if (untilMs <= msOf(base.wal[0]?.until ?? base.at)) return base;
  const hourOf = (at: number): number => Math.floor(msOf(base.wal[at]?.until) / hourMs);
  const firsts = base.wal.filter((_one, at) => hourOf(at) !== hourOf(at + 1));
  return { ...base, wal: [{ id, until: timestamp(untilMs) }, ...firsts].slice(0, maxListed) };
}

/**
 * Returns the record without the base backups at a target that the last `days` do not need. Days count only if they
 * have WAL, so an outage deletes nothing. If there are too many, the first of each day stays.
 */
export function retained(record: Archive, target: string, days: number): Archive {
  const own = record.bases.filter((base) => isOwnAt(base, target));
  const saved = new Set(own.flatMap(({ wal }) => wal.map(({ until }) => Math.floor(msOf(until) / dayMs))));
  const firstMs = ([...saved].sort((a, b) => b - a)[days] ?? 0) * dayMs;
  const verified = own.find((snapshot) => snapshot.verified_until !== undefined);
  const needed = record.bases.filter(
    (base) => !own.includes(base) || isOpen(base) || base === verified || msOf(base.wal[0]?.until) >= firstMs,
  );
  const dayOf = (at: number): number => Math.floor(msOf(needed[at]?.at) / dayMs);
  const later = needed.filter(
    (snapshot, at) => !isOpen(snapshot) && snapshot !== verified && dayOf(at) === dayOf(at + 1),
  );
  const surplus = later.toReversed().slice(0, Math.max(0, needed.length - maxListed));
  return { ...record, bases: needed.filter((snapshot) => !surplus.includes(snapshot)).slice(0, maxListed) };
}

interface PruneFindings {
  /** Recorded snapshots that the repository lacks. */
  missing: readonly string[];
  hasSecondWriter: boolean | undefined;
}

/** Returns the record after old snapshots were deleted. */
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
  const made = { image: app?.run.image ?? '', ...(app?.revision !== undefined && { revision: app.revision }) };
  return { id, target: repository?.target ?? '', ...made, at: timestamp(atMs), wal: [] };
}

/** Adds what a restored store lacks. The node can forge it, so it counts only for the time after all recorded WAL. */
function afterFind({ base: _failure, ...record }: Archive, { all, epoch, nowMs, order, status }: Done): Archive {
  const found = status.archive?.found ?? [];
  // A new slot has recorded nothing itself.
  const recorded = record.epoch === undefined ? all.flatMap(({ bases }) => bases) : record.bases;
  const knownMs = Math.max(0, ...recorded.map(({ at, wal }) => msOf(wal[0]?.until ?? at)));
  const added = found
    .filter(({ id }) => !record.bases.some((base) => base.id === id))
    .map(({ at, id, wal }) => withWal(newBase(order, id, Math.max(msOf(at), knownMs)), wal, nowMs))
    .filter(({ wal }) => wal.length > 0)
    .sort((a, b) => msOf(b.at) - msOf(a.at));
  const known = record.bases.map((base) => {
    const wal = isOpen(base) && found.find(({ id }) => id === base.id)?.wal;
    return wal ? withWal(base, wal, nowMs) : base;
  });
  return { ...record, epoch, bases: [...added, ...known] };
}

// Its failures count until it has WAL, so that a spool that never continues does not cause one base backup after
// another.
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
 * Returns an archive after an order has saved WAL. If it saved none, the open base backups are sealed, and a gap may be
 * recorded.
 */
function afterWal({ is_large: _wasLarge, ...before }: Archive, { nowMs, order, status, work }: Done): Archive {
  const record = { ...before, wal: { at: work.since } };
  const id = status.snapshot?.id;
  const { is_large: isLarge, until } = status.archive ?? {};
  if (id === undefined || until === undefined) {
    const { problem } = status;
    const { last_order: _last, ...ended } = sealBaseBackups(record);
    if (problem === undefined) return ended;
    const hasWal = record.bases.some((base) => isOpen(base) && base.wal.length > 0);
    return hasWal ? { ...ended, gap: { at: timestamp(nowMs), problem } } : failed(ended, 'base', problem, nowMs);
  }
  const bases = record.bases.map((base) =>
    isOpen(base) && work.bases?.includes(base.id) ? withWal(base, { id, until }, nowMs) : base,
  );
  const current = bases.find((base) => isOpen(base) && base.wal.length > 0);
  const isFirst = current !== undefined && record.bases.some((base) => base.id === current.id && base.wal.length === 0);
  const next = { ...record, bases, last_order: order.order_id };
  // The spool shrinks only in the next round.
  if (isFirst)
    return sealBaseBackups(
      { ...next, base: { at: current.at } },
      (snapshot) => snapshot !== current && msOf(snapshot.at) <= msOf(current.at),
    );
  return { ...next, ...(isLarge && { is_large: true }) };
}

/** Returns the record after an order has succeeded. */
export function recordAfter(record: Archive, done: Done): Archive {
  const { nowMs, order, status, work } = done;
  if (work.work === 'find') return afterFind(record, done);
  if (work.work === 'base') return afterBase(record, done);
  if (work.work === 'wal') return afterWal(record, done);
  if (work.work === 'prune') {
    const missing = status.archive?.missing?.filter((id) => work.keep?.includes(id)) ?? [];
    return pruned(record, { missing, hasSecondWriter: status.archive?.has_second_writer }, nowMs);
  }
  const passed = ({ has_failed: _failed, ...base }: Base): Base => ({
    ...base,
    ...(order.at && { verified_until: order.at }),
  });
  const bases = record.bases.map((base) => (base.id === order.snapshot ? passed(base) : base));
  return { ...record, bases, verify: { at: work.since } };
}

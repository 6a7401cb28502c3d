// Decides in which order and with which epoch records are copied to another store, or restored after data loss. Pure.
// Guarantees: programs trust the restored cluster automatically, but only when it is complete; older records stay older
// than newer ones.
import { clusterIn, parseKey } from '#model/core/keys.ts';
import type { Kind } from '#model/core/kinds.ts';
import { parseJsonObject } from '#model/core/json.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';

/**
 * Kinds whose order of creation matters: the older service keeps a contested route, and a run that is older than its
 * job ends.
 */
const aged: Partial<Record<Kind, number>> = { service: 1, 'job-run': 2 };

/** Returns the kind of the record under a key of any cluster. */
export function kindOfKey(key: string): Kind | undefined {
  const clusterId = clusterIn(key);
  return clusterId === undefined ? undefined : parseKey(clusterId, key)?.kind;
}

/**
 * Checks whether a record is written after all others, in the order of `compareLateRecords`: its age matters, or
 * programs do not trust a cluster without it.
 */
export function isWrittenLast(kind: Kind | undefined): boolean {
  return kind !== undefined && (kind === 'cluster' || aged[kind] !== undefined);
}

/** What `compareLateRecords` needs to order a record. */
export interface LateRecord {
  kind: Kind | undefined;
  /** Revision at which it was created; undefined if a user added it. */
  created?: number;
}

/** Orders the records that are written last: the oldest first, and the cluster's own record at the end. */
export function compareLateRecords(a: LateRecord, b: LateRecord): number {
  const rank = ({ kind }: LateRecord): number => (kind && aged[kind]) ?? 0;
  const age = ({ created }: LateRecord): number => created ?? Number.MAX_SAFE_INTEGER;
  return Number(a.kind === 'cluster') - Number(b.kind === 'cluster') || age(a) - age(b) || rank(a) - rank(b);
}

/**
 * Sets the epoch of a cluster above every value that its programs may remember. An increment by one is not enough: if
 * the same backup is restored twice, programs have already seen that epoch. So the epoch is derived from the time.
 */
export function withRaisedEpoch(text: string, nowMs: number): string {
  const record = parseJsonObject(text);
  if (!record) return text;
  return JSON.stringify({ ...record, epoch: raisedEpoch(record['epoch'], nowMs) });
}

/** Returns the next epoch: the previous one plus 1, or the time in seconds if that is higher. */
export function raisedEpoch(epoch: unknown, nowMs: number): number {
  return Math.max((Number.isSafeInteger(epoch) ? Number(epoch) : 0) + 1, Math.floor(nowMs / 1000));
}

const justMs = 600_000;

/** Checks whether a cluster has been moved to its store only recently. */
export function wasJustMoved(epoch: number, nowMs: number): boolean {
  return Math.abs(nowMs - epoch * 1000) < justMs;
}

/**
 * Checks whether the audit chain in the store is at least as long as the new one. If so, the new one must not replace
 * it, as the chain would look as if it had been set back.
 */
export function isChainAhead(existing: string | undefined, coming: string): boolean {
  const seqOf = (text: string): number => unlessThrown(() => Number(parseJsonObject(text)?.['seq'] ?? 0)) ?? 0;
  return existing !== undefined && seqOf(existing) >= seqOf(coming);
}

// Detects nodes with a wrong clock. Leases, not clocks, show which nodes are alive; but a wrong clock makes recorded
// times wrong, and peers refuse its certificates.
import { explain } from '#model/explain/reasons.ts';
import type { Node } from '#model/core/generated.ts';
import { parseTimestamp, toleratedMs } from '#model/core/time.ts';
import type { ClusterSnapshot } from '#plan/core/cluster/snapshot.ts';
import type { ReportedCondition } from '#plan/core/cluster/status.ts';
import { trustedNowMs } from '#plan/core/cluster/timers.ts';

/** Two measurements of the same clock differ by less than this. */
const steadyMs = 30_000;

/**
 * Heartbeats that arrive within this time of each other, as after an outage of the store, may have been delayed
 * together.
 */
const apartMs = 10_000;

/** What heartbeats show about a node's clock. */
export interface ClockSeen {
  /** How far the clock is ahead, ms; 0 if the difference is small, undefined if it is unknown. */
  offMs: number | undefined;
  /** A heartbeat that may have been delayed, and its monotonic time of arrival. */
  late?: { offMs: number; atMs: number };
}

/**
 * Returns the estimate of a node's clock error after a heartbeat that arrives now. A similar error keeps the previous
 * estimate. An old heartbeat proves that a clock is behind only if one that arrived at least `apartMs` earlier was as
 * old: a single one may have waited for the store.
 */
export function clockSeen(
  before: ClockSeen,
  heartbeat: string,
  { nowMs, monotonicMs }: { nowMs: number; monotonicMs: number },
): ClockSeen {
  const offMs = (parseTimestamp(heartbeat) ?? nowMs) - nowMs;
  if (Math.abs(offMs) < toleratedMs) return { offMs: 0 };
  const isSimilar = (other: number | undefined): boolean => other !== undefined && Math.abs(other - offMs) < steadyMs;
  if (isSimilar(before.offMs)) return { offMs: before.offMs };
  // No delay can explain a heartbeat from the future.
  if (offMs > 0) return { offMs };
  if (!before.late || !isSimilar(before.late.offMs)) return { ...before, late: { offMs, atMs: monotonicMs } };
  return monotonicMs - before.late.atMs < apartMs ? before : { offMs };
}

/** A living agent sends a heartbeat at least every hour. */
const silentMs = 2 * 3_600_000;

/**
 * Returns the trusted time, at most `silentMs` after the last heartbeat of a living node: a wrong clock must not cause
 * irreversible changes.
 */
export function confirmedNowMs(snapshot: ClusterSnapshot): number {
  const { tables } = snapshot;
  const nowMs = trustedNowMs(snapshot);
  let lastHeartbeatMs = Number.NEGATIVE_INFINITY;
  for (const [id, { record }] of tables.nodes)
    if (tables.liveness.has(id))
      lastHeartbeatMs = Math.max(lastHeartbeatMs, parseTimestamp(record.last_heartbeat ?? '') ?? lastHeartbeatMs);
  return lastHeartbeatMs === Number.NEGATIVE_INFINITY ? nowMs : Math.min(nowMs, lastHeartbeatMs + silentMs);
}

/**
 * Returns the condition `clock_off` if a node's clock is wrong. If the difference is unknown, the existing condition
 * stays.
 */
export function clockCondition({ conditions = [] }: Node, offMs: number | undefined): ReportedCondition | undefined {
  if (offMs === undefined) return conditions.find(({ type }) => type === 'clock_off');
  if (offMs === 0) return undefined;
  const seconds = Math.round(Math.abs(offMs) / 1000);
  return { type: 'clock_off', ...explain(offMs > 0 ? 'ahead' : 'behind', { seconds }) };
}

// Stops instances during a long outage of the store, if their service asks for it (`stop_after_s`): drained, stopped,
// and started again if the store is reachable and still has their assignments. A shutdown of the machine stops all
// instances in the same way. Pure.
// Guarantees: an outage affects no other service. Nothing stops before this run of the agent has tried for a while to
// reach the store. A stopped instance stays stopped until the store is reachable.
import type { Assignment } from '#model/core/generated.ts';
import { driverOf } from '#model/core/drivers.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import type { Outage } from '#plan/core/node/local-instance.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';

/** Time that a new agent gets to reach the store. */
const patienceMs = 10_000;

/**
 * Decides what an outage of the store does to an instance with `stop_after_s`. `none`: there is no outage, or it is
 * still shorter than that. `stop`: it has lasted long enough. `stay`: it has, but this run of the agent has only just
 * begun to try the store.
 */
export function outageOf(
  { isFromLastBoot, storeOutage, trustLevel }: Pick<NodeSnapshot, 'isFromLastBoot' | 'storeOutage' | 'trustLevel'>,
  assignment: Assignment,
): Outage {
  const limitMs = stopAfterMsOf(assignment);
  if (limitMs === undefined || trustLevel !== 'frozen') return 'none';
  // The machine may have been off for any time.
  if (isFromLastBoot) return 'stop';
  if (storeOutage.forMs < limitMs) return 'none';
  return storeOutage.triedForMs >= Math.min(patienceMs, limitMs) ? 'stop' : 'stay';
}

/** Returns the milliseconds until the result of `outageOf` may change; undefined if time alone does not change it. */
export function outageDueInMs(
  { storeOutage, trustLevel }: Pick<NodeSnapshot, 'storeOutage' | 'trustLevel'>,
  assignment: Assignment,
): number | undefined {
  const limitMs = stopAfterMsOf(assignment);
  if (limitMs === undefined || trustLevel !== 'frozen') return undefined;
  const leftMs = Math.max(limitMs - storeOutage.forMs, Math.min(patienceMs, limitMs) - storeOutage.triedForMs);
  return leftMs > 0 ? leftMs : undefined;
}

export const shutdownCause = 'the machine shuts down';
const stopAttempts = 3;

/** Checks whether stopping what this key runs has failed so often that a shutdown no longer waits for it. */
export function hasFailedToStop({ waits }: Pick<NodeSnapshot, 'waits'>, key: string): boolean {
  return (waits.get(`${key}/end`)?.failures ?? 0) >= stopAttempts;
}

/** Returns the reason `frozen`: why the agent creates, stops and removes nothing. */
export function frozenReason({ distrustReason }: Pick<NodeSnapshot, 'distrustReason'>): Reason {
  return reasonOf('frozen', { problem: distrustReason ?? 'it has not read the store yet' });
}

function stopAfterMsOf(assignment: Assignment): number | undefined {
  // This includes leaving instances: their replacements already run elsewhere.
  const { stop_after_s: limitS } = assignment;
  return limitS !== undefined && driverOf(assignment) !== undefined ? 1000 * limitS : undefined;
}

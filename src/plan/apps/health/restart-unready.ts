// Restarts instances that are not ready for too long (`health.restart_after_s`), or whose joined namespaces are lost.
// One with a new database or a lost pool is stopped in the same way, and then waits. Pure.
// Guarantees: the time counts from when the instance was last ready, or from the end of its start period if it never
// was. Stopped or leaving instances are not restarted. A restart counts as a crash, so pauses between restarts grow.
import { type LocalInstance, whyRejoin } from '#plan/core/node/local-instance.ts';
import type { NodeSnapshot, ProbeState, Restart } from '#plan/core/node/snapshot.ts';
import { healthOf } from '#model/apps/defaults.ts';
import { driverOf } from '#model/core/drivers.ts';
import { reasonOf } from '#model/explain/reasons.ts';
import { whyStoppedForDatabase } from '#plan/volumes/new-database.ts';
import { runKey } from './readiness-and-crashes.ts';

/** Returns when to restart the instance if it is still not ready, in monotonic ms; undefined if no restart is due. */
export function livenessDueMs({
  assignment,
  unit,
  memory,
}: Pick<LocalInstance, 'assignment' | 'unit' | 'memory'>): number | undefined {
  const { probe } = memory;
  const health = healthOf({ health: assignment.health, protocol: assignment.protocol ?? 'tcp' });
  const run = unit.known && unit.value?.state === 'running' ? runKey(unit.value) : undefined;
  if (
    health.restart_after_s === undefined ||
    driverOf(assignment) === undefined ||
    !probe ||
    probe.ready ||
    probe.unit !== run
  )
    return undefined;
  return unreadyFromMs(probe, health.start_period_s) + 1000 * health.restart_after_s;
}

function unreadyFromMs(probe: ProbeState, startPeriodS: number): number {
  return probe.unreadySinceMs ?? probe.sinceMs + 1000 * startPeriodS;
}

/**
 * Returns the restart that is due, or has begun and is not complete; undefined if there is none. It is due if the app
 * was not ready for `restart_after_s`, has lost its pool or the namespaces that it joins, or must stop because of its
 * database. `busy`: an action on the instance is running.
 */
export function restartAfter(
  work: Pick<LocalInstance, 'assignment' | 'joining' | 'unit' | 'memory'>,
  { lostPools = [], monotonicMs }: Pick<NodeSnapshot, 'lostPools' | 'monotonicMs'>,
  busy: boolean,
): Restart | undefined {
  const { memory, unit: observed, assignment } = work;
  const unit = observed.known ? observed.value : undefined;
  const { restarting } = memory;
  if (!unit) return observed.known ? undefined : restarting;
  const begun = restarting?.unit === runKey(unit) ? restarting : undefined;
  const lost = lostPools.find((candidate) => candidate.unit === runKey(unit));
  const poolReason = lost && reasonOf('pool_lost', { pool: lost.pool });
  const stopReason =
    unit.state === 'running' ? (poolReason ?? whyRejoin(work) ?? whyStoppedForDatabase(work)) : undefined;
  if (stopReason) return begun ?? { unit: runKey(unit), reason: stopReason };
  const dueMs = livenessDueMs(work);
  if (dueMs !== undefined && dueMs <= monotonicMs) {
    const details = { after_s: assignment.health.restart_after_s ?? 0, problem: memory.probe?.reason };
    return begun ?? { unit: runKey(unit), reason: reasonOf('restarting', details) };
  }
  // The app may become ready while the agent stops it.
  return begun && (busy || unit.state !== 'running') ? begun : undefined;
}

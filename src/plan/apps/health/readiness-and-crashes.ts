// Derives readiness from probe results, and restart pauses from crashes. Pure.
// Guarantees: until a unit is ready for the first time, failures within its start period do not count. Then
// `unhealthy_after` failures in a row make an instance unready, and `healthy_after` passes in a row make it ready. Each
// crash counts once.
import type { Resources } from '#model/core/generated.ts';
import type { ResolvedHealth } from '#model/apps/defaults.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import type { Unit } from '#plan/core/unit.ts';
import { afterFailure, crashBackoff } from '#plan/core/backoff.ts';
import type { InstanceMemory, ProbeState } from '#plan/core/node/snapshot.ts';

/** Returns the state before the first probe of a unit that has run for `ageMs`. */
export function firstProbeState(unit: string, ready: boolean, nowMs: number, ageMs = 0): ProbeState {
  return { unit, ready, passes: 0, failures: 0, probes: 0, sinceMs: nowMs, upSinceMs: nowMs - ageMs };
}

function isInStartPeriod(state: ProbeState, health: ResolvedHealth, nowMs: number): boolean {
  const wasReady = state.ready || state.unreadySinceMs !== undefined;
  return !wasReady && nowMs - state.upSinceMs < health.start_period_s * 1000;
}

/** Returns the state after one more probe: readiness changes only after enough equal results in a row. */
export function afterProbe(
  state: ProbeState,
  result: { ok: true } | { ok: false; reason: string; timeoutMs?: number },
  health: ResolvedHealth,
  nowMs: number,
): ProbeState {
  const { reason: _previous, timeoutMs: _timeout, ...withoutLastFailure } = state;
  const probes = state.probes + 1;
  if (result.ok) {
    const passes = state.passes + 1;
    const ready = state.ready || passes >= health.healthy_after;
    const { unreadySinceMs: _since, ...asReady } = withoutLastFailure;
    return { ...(ready ? asReady : withoutLastFailure), probes, passes, failures: 0, ready };
  }
  const failures = isInStartPeriod(state, health, nowMs) ? 0 : state.failures + 1;
  const ready = state.ready && failures < health.unhealthy_after;
  const becameUnready = state.ready && !ready ? { unreadySinceMs: nowMs } : {};
  return {
    ...withoutLastFailure,
    ...becameUnready,
    probes,
    passes: 0,
    failures,
    ready,
    reason: result.reason,
    ...(result.timeoutMs !== undefined && { timeoutMs: result.timeoutMs }),
  };
}

/**
 * Returns the pause until the next probe. During the start period, by default it grows from 25 ms to a tenth of the
 * interval.
 */
export function probePauseMs(state: ProbeState, health: ResolvedHealth, nowMs: number): number {
  const intervalMs = health.interval_s * 1000;
  if (!isInStartPeriod(state, health, nowMs)) return intervalMs;
  if (health.start_interval_s !== undefined) return 1000 * health.start_interval_s;
  return Math.min(intervalMs / 10, 25 * 2 ** Math.min(state.probes, 20));
}

/**
 * Changes a pause by at most a tenth, so that it ends with those of other probes: together they take much less
 * processor time.
 */
export function sharedPauseMs(pauseMs: number, nowMs: number): number {
  const stepMs = pauseMs / 5;
  return Math.round((nowMs + pauseMs) / stepMs) * stepMs - nowMs;
}

/** 128 + SIGKILL. */
const killedCode = 137;

/**
 * Checks whether the unit was killed for lack of memory. An app that exits with a code of its own has survived the kill
 * of a child.
 */
export function isOutOfMemory({ exitCode = killedCode, oomKills = 0, state }: Unit): boolean {
  return state === 'exited' && oomKills > 0 && exitCode === killedCode;
}

/** Returns why a unit exited. `resources`: those of its assignment. */
export function exitReason(unit: Unit, resources?: Resources): Reason {
  if (unit.error) return reasonOf('start_failed', { problem: unit.error });
  if (isOutOfMemory(unit)) return reasonOf('out_of_memory', { limit: resources?.memory_bytes });
  return reasonOf('exited', { exit_code: unit.exitCode });
}

/** Identifies one run of a unit: each start creates a new key. */
export function runKey(unit: Pick<Unit, 'id' | 'startedAt'>): string {
  return `${unit.id}@${unit.startedAt ?? 0}`;
}

/** Adds the crash of an exited unit; the same run counts only once. */
export function afterCrash(
  before: InstanceMemory['crash'],
  unit: Unit,
  nowMs: number,
  jitter: number,
  reason: Reason,
): NonNullable<InstanceMemory['crash']> {
  const seen = runKey(unit);
  if (before?.unit === seen) return before;
  return { ...afterFailure(crashBackoff, before, nowMs, jitter), unit: seen, reason };
}

// Health checks that Docker runs in a container: the command of a service, or the HEALTHCHECK of its image. Pure.
// Guarantees: Docker counts passes and failures, so the result survives restarts of the agent. While Docker does not
// respond, and after its restart beside running containers, the last result stays.
import { healthOf } from '#model/apps/defaults.ts';
import type { Assignment } from '#model/core/generated.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import type { ProbeState } from '#plan/core/node/snapshot.ts';
import type { CheckFailure, UnitCheck } from '#plan/core/unit.ts';
import { firstProbeState, runKey } from './readiness-and-crashes.ts';
import { lastOutputLine } from './last-output.ts';

/** Each check starts a process in the container, which takes the engine about 100 ms of processor time. */
const minStartIntervalS = 1;
/** A started app waits at most this long for its first check. It is Docker's default for `start_interval`. */
export const maxStartIntervalS = 5;

/** Returns the check that Docker runs in a new container; undefined if the agent probes the app from outside. */
export function containerCheckOf({
  health,
  protocol = 'tcp',
}: Pick<Assignment, 'health' | 'protocol'>): UnitCheck | undefined {
  const { type, command, interval_s, timeout_s, unhealthy_after, start_period_s, start_interval_s } = healthOf({
    health,
    protocol,
  });
  if (type !== 'command' && type !== 'image') return undefined;
  const startIntervalS =
    start_interval_s ?? Math.min(interval_s, maxStartIntervalS, Math.max(minStartIntervalS, interval_s / 10));
  const times = { intervalMs: 1000 * interval_s, timeoutMs: 1000 * timeout_s, startPeriodMs: 1000 * start_period_s };
  return { ...(command && { command }), ...times, startIntervalMs: 1000 * startIntervalS, retries: unhealthy_after };
}

/**
 * Returns the health of an app: from Docker's check if its container has one, and else `probed`, the result of the
 * agent's own probes. While Docker does not respond, or reports `starting` for a run that was ready, the last result
 * stays.
 */
export function probeStateOf(
  { assignment, unit: observed, memory }: Pick<LocalInstance, 'assignment' | 'unit' | 'memory'>,
  probed: ProbeState | undefined,
  nowMs: number,
): ProbeState | undefined {
  const check = containerCheckOf(assignment);
  if (!check) return probed;
  if (!observed.known) return probed ?? memory.probe;
  const unit = observed.value;
  if (!unit?.health) return probed;
  const { state, failures, failure } = unit.health;
  const runId = runKey(unit);
  const before = memory.probe?.unit === runId ? memory.probe : firstProbeState(runId, false, nowMs);
  const ready =
    state === 'healthy' || (state === 'starting' && (before.ready || (probed?.unit === runId && probed.ready)));
  const common = { unit: runId, ready, probes: before.probes, sinceMs: before.sinceMs, upSinceMs: before.upSinceMs };
  if (ready) return { ...common, passes: 1, failures: 0 };
  const unreadySinceMs = before.ready ? nowMs : before.unreadySinceMs;
  return {
    ...common,
    passes: 0,
    // The container may have another limit than the record.
    failures: state === 'unhealthy' ? Math.max(failures, check.retries) : Math.min(failures, check.retries - 1),
    ...(unreadySinceMs !== undefined && { unreadySinceMs }),
    ...(failure && { reason: checkProblem(failure) }),
    ...(failure?.timeoutMs !== undefined && { timeoutMs: failure.timeoutMs }),
  };
}

/** Describes why a health check by command failed. */
export function checkProblem({ exitCode, output }: CheckFailure): string {
  const what = exitCode === undefined ? 'the health check failed' : `the health check exited with code ${exitCode}`;
  return `${what}: ${lastOutputLine(output) || 'it printed nothing'}`;
}

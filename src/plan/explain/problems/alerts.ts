// Decides when a channel gets an alert, and about which problems.
// Guarantees: pure. A problem gets one alert, another if it becomes critical, and one when it is over. Alerts are at
// least the channel's delay apart. The size of the state is bounded. One node takes only a few of its places, and
// services never all. An alert lacks the last output of apps and jobs: it leaves the cluster, and they print secrets.
import { withoutOutput } from '#model/secrets/app-output.ts';
import { commandLine } from '#model/core/advice.ts';
import type { AlertChannel, AlertState, Stack } from '#model/core/generated.ts';
import type { ReasonCode } from '#model/explain/reasons.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { recordOfSubject } from '#plan/explain/findings/finding.ts';
import { absences } from '#plan/explain/findings/nodes.ts';
import { plainText } from './alert-texts.ts';
import type { ClusterProblem } from './problem.ts';

export type Alert = NonNullable<AlertState['pending']>;
type Firing = Alert['firing'][number];

/**
 * What the leader has observed for one channel, by its monotonic clock. A new leader starts again, so the delays do
 * too.
 */
export interface AlertMemory {
  startMs: number;
  /** When it created its last alert. */
  alertMs?: number;
  /** By key. A problem stays here until it has been absent for the delay, so one that flaps counts as one. */
  seen: ReadonlyMap<string, { firstMs: number; lastMs: number; criticalMs: number | undefined }>;
}

export interface AlertInput {
  channel: AlertChannel;
  state: AlertState;
  memory: AlertMemory;
  /** The most severe first. */
  problems: readonly ClusterProblem[];
  nowMs: number;
  monotonicMs: number;
  /** For a new alert. */
  id: string;
}

/** The default time from the beginning of a problem to its alert. */
export const defaultDelayS = 60;

/** The time between two checks of the leader for due alerts and heartbeats. */
export const alertCheckEveryMs = 5000;

/** The first three are limits of the schema. */
const alertLimits = { open: 2000, listed: 20, text: 300, ofNode: 8, withServices: 1500 };

/** They can last for days, and must not hide a failure of the service's instances. */
const lasting: ReadonlySet<string> = new Set<ReasonCode>([
  'rollout_failed',
  'rollout_rolled_back',
  'update_failed',
  'update_returned',
  'update_skipped',
  'call_denied',
  'call_unrouted',
  'invalid_record',
]);

/**
 * Returns the key of a problem's incident. Several reasons share one, because a crashing app has another reason at each
 * step.
 */
export function incidentKeyOf({ reason, subject }: ClusterProblem): string {
  if (subject.startsWith('service/') && !lasting.has(reason)) return recordOfSubject(subject);
  if (subject.startsWith('node/') && absences.has(reason)) return `${subject} lost`;
  // A node can write any number of invalid reports.
  return reason === 'invalid_record' && !/^(service|node)\//.test(subject)
    ? reason
    : `${recordOfSubject(subject)} ${reason}`;
}

/** Leaves out the problems of clones: they exist to be broken. */
export function withoutClones(problems: readonly ClusterProblem[], stacks: readonly Stack[]): ClusterProblem[] {
  const clones = new Set(stacks.flatMap(({ clone, stack }) => (clone ? stack : [])));
  return problems.filter(({ stack = '' }) => !clones.has(stack));
}

/**
 * Groups problems into incidents, and returns the most severe problem of each, by key. Leaves out notices, the problems
 * of the channel itself, and those of a node beyond its limit.
 */
function incidentsOf({ channel, nowMs, problems }: AlertInput): Map<string, Firing> {
  const found = new Map<string, Firing>();
  const counts = new Map<string, number>();
  for (const problem of problems) {
    const { advice, message, reason, severity, since = timestamp(nowMs), stack, subject } = problem;
    const key = plainText(incidentKeyOf(problem), 200);
    const count = counts.get(subject) ?? 0;
    if (severity === 'notice' || found.has(key) || subject === `alert-channel/${channel.name}`) continue;
    if (subject.startsWith('node/') && count >= alertLimits.ofNode) continue;
    counts.set(subject, count + 1);
    const texts = {
      message: plainText(withoutOutput(message), alertLimits.text),
      advice: plainText(advice, alertLimits.text),
    };
    found.set(key, {
      key,
      subject: plainText(subject, 100),
      ...(stack && { stack }),
      severity,
      since,
      reason: plainText(reason, 63),
      ...texts,
    });
  }
  return found;
}

/**
 * Plans a channel's next alert, and returns the new memory and state. The state is the same object unless it has a new
 * pending alert. An alert is due once an incident has lasted, been critical, or been absent for the channel's delay.
 * There is none while one is pending, or within the delay after the last one.
 */
export function planAlert(input: AlertInput): Pick<AlertInput, 'memory' | 'state'> {
  const { channel, id, monotonicMs: now, nowMs, state } = input;
  const delayMs = 1000 * channel.delay_s;
  const incidents = incidentsOf(input);
  const seen = new Map(
    [...input.memory.seen].filter(([key, { lastMs }]) => incidents.has(key) || now - lastMs < delayMs),
  );
  for (const [key, { severity }] of incidents) {
    const { firstMs = now, criticalMs = now } = seen.get(key) ?? {};
    seen.set(key, { firstMs, lastMs: now, criticalMs: severity === 'critical' ? criticalMs : undefined });
  }
  const memory = { ...input.memory, seen };
  if (state.pending || now - (memory.alertMs ?? Number.NEGATIVE_INFINITY) < delayMs) return { memory, state };

  const open = new Map(state.open.map((problem) => [problem.key, problem]));
  // A new leader must have observed for a whole delay before it can call an incident resolved.
  const resolved = now - memory.startMs < delayMs ? [] : state.open.filter(({ key }) => !seen.has(key));
  for (const { key } of resolved) open.delete(key);
  // Returns the incidents that have been new, or newly critical, for this long, as far as the state has room for them.
  const unreportedFor = (minDurationMs: number): Firing[] => {
    let { size: openCount } = open;
    return [...incidents.values()].filter(({ key, subject }) => {
      const reported = open.get(key);
      const sinceMs =
        reported?.severity === 'critical' ? undefined : seen.get(key)?.[reported ? 'criticalMs' : 'firstMs'];
      if (sinceMs === undefined || now - sinceMs < minDurationMs) return false;
      if (!reported && openCount >= (subject.startsWith('service/') ? alertLimits.withServices : alertLimits.open))
        return false;
      if (!reported) openCount++;
      return true;
    });
  };
  if (resolved.length + unreportedFor(delayMs).length === 0) return { memory, state };
  // What follows from a problem begins a little later, and belongs in the same alert.
  const firing = unreportedFor(delayMs / 2).map((problem) => {
    // A problem that has returned, such as a crash, knows only its latest beginning.
    const beganMs = Math.round(nowMs - now + (seen.get(problem.key)?.firstMs ?? now));
    return beganMs < (parseTimestamp(problem.since) ?? 0) ? { ...problem, since: timestamp(beganMs) } : problem;
  });

  for (const { key, reason, severity, subject } of firing) open.set(key, { key, subject, severity, reason });
  const pending = {
    id,
    at: timestamp(nowMs),
    firing: firing.slice(0, alertLimits.listed),
    firing_count: firing.length,
    resolved: resolved.slice(0, alertLimits.listed),
    resolved_count: resolved.length,
  };
  return { memory: { ...memory, alertMs: now }, state: { ...state, open: [...open.values()], pending } };
}

/** Returns the alert to send now: a requested test, which lists nothing, or else the pending alert. */
export function nextAlert(
  { test_id: id }: AlertChannel,
  state: AlertState,
  isRetryDue: boolean,
  nowMs: number,
): Alert | undefined {
  if (id === undefined || id === state.test_id) return isRetryDue ? state.pending : undefined;
  return testAlert(id, nowMs);
}

/** Returns the message that tests a channel. */
export function testAlert(id: string, nowMs: number): Alert {
  return { id, at: timestamp(nowMs), firing: [], firing_count: 0, resolved: [], resolved_count: 0 };
}

/**
 * Returns an alert without its texts, as a fallback after many failed attempts. A deployer or a node can choose words
 * that a spam filter refuses, and the pending alert holds back all later ones.
 */
export function withoutTexts(alert: Alert, failures: number): Alert | undefined {
  if (failures < 6 || alert.firing.length === 0) return undefined;
  const texts = { message: 'the receiver did not accept its text', advice: `run ${commandLine('listProblems')}` };
  return { ...alert, firing: alert.firing.map((problem) => ({ ...problem, ...texts })) };
}

/**
 * Returns a channel's state after an attempt to send an alert. `problem`: why the attempt failed. The pending alert
 * stays unless it was the one that was sent successfully. Any other alert is a test.
 */
export function afterAttempt(
  { failure, pending, ...state }: AlertState,
  { id }: Alert,
  problem: string | undefined,
  nowMs: number,
): AlertState {
  const isTest = id !== pending?.id;
  return {
    ...state,
    ...(isTest && { test_id: id }),
    ...(pending && (isTest || problem !== undefined) && { pending }),
    ...failureAfter(failure, problem, nowMs),
  };
}

function failureAfter(
  previous: AlertState['failure'],
  problem: string | undefined,
  nowMs: number,
): Pick<AlertState, 'failure'> {
  if (problem === undefined) return {};
  return { failure: { since: previous?.since ?? timestamp(nowMs), problem: plainText(problem, alertLimits.text) } };
}

/**
 * Checks whether a heartbeat is due: for a test, as a retry, or because the next check would be too late.
 * `elapsedMs`: since the last attempt.
 */
export function isHeartbeatDue(channel: AlertChannel, state: AlertState, elapsedMs: number, failures: number): boolean {
  if (channel.test_id !== undefined && channel.test_id !== state.test_id) return true;
  if (failures > 0 && elapsedMs >= retryPauseMs(failures)) return true;
  return elapsedMs + alertCheckEveryMs >= 1000 * channel.delay_s;
}

/** Returns a channel's state after an attempt to send a heartbeat. It changes only with the result, or for a test. */
export function afterHeartbeat(
  { name, test_id: test }: AlertChannel,
  { failure }: AlertState,
  problem: string | undefined,
  nowMs: number,
): AlertState {
  return { name, open: [], ...(test !== undefined && { test_id: test }), ...failureAfter(failure, problem, nowMs) };
}

/** Returns the pause after this many failed attempts. */
export function retryPauseMs(failures: number): number {
  return failures === 0 ? 0 : Math.min(300_000, 5000 * 2 ** (failures - 1));
}

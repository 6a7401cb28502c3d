// The verify probe on a node: one request for the route of a new instance that has no health check. The controller asks
// for it in the assignment (`replicas/verify.ts`). Pure.
// Guarantees: the probe never makes a ready instance unready, and a pass is final, even after a restart of the app or
// the agent.
import type { Assignment, ServiceInstance } from '#model/core/generated.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import type { VerifyState } from '#plan/core/node/snapshot.ts';
import { appEndpoint, extraEndpoint } from '#plan/network/addresses/container-addresses.ts';
import type { ProbeTarget } from './probing.ts';

export type VerifyProbe = NonNullable<Assignment['verify']>;

/** The first request of a PHP app may compile it, and fill its caches. */
const timeoutMs = 30_000;

/** Returns the request of an instance's verify probe; undefined if it has none, or no address yet. */
export function verifyTargetOf(work: LocalInstance): ProbeTarget | undefined {
  const { extra_ports: extraPorts = [], verify } = work.assignment;
  const app = appEndpoint(work);
  if (!verify || !app) return undefined;

  const extra = extraPorts.find(({ port }) => port === verify.port);
  // At the address of any other app, further ports are those of the machine.
  const port = app.container === 'own' ? (verify.port ?? app.port) : app.port;
  const endpoint = extra ? extraEndpoint(app, extra) : { ...app, port };
  return { type: 'http', ...endpoint, path: verify.path, headers: verify.headers, maxStatus: 499, timeoutMs };
}

/**
 * Returns the state of a verify probe after one more request: `passed`, `failing`, or `failed` once it has been failing
 * for `fails_after_s`. A port that is still closed does not count as failing if the app must pass the probe.
 */
export function afterVerify(
  { failingSinceMs }: VerifyState,
  answer: { ok: true } | { ok: false; reason: string; status?: number; timeoutMs?: number },
  { fails_after_s: failsAfterS, ready_after: readyAfter }: VerifyProbe,
  nowMs: number,
): VerifyState {
  if (answer.ok) return { result: 'passed' };

  const problem = answer.reason;
  // An app that must pass may take until the rollout's deadline to open its port.
  const isPortClosed = answer.status === undefined && answer.timeoutMs === undefined;
  if (isPortClosed && readyAfter === 'pass' && failingSinceMs === undefined) return { problem };
  if (failsAfterS === undefined) return { result: 'failing', problem };

  const sinceMs = failingSinceMs ?? nowMs;
  return { result: nowMs - sinceMs >= 1000 * failsAfterS ? 'failed' : 'failing', problem, failingSinceMs: sinceMs };
}

/** Returns the pause after a number of failed requests. */
export function verifyPauseMs({ result }: VerifyState, failures: number): number {
  return result === 'failed' ? 2000 : Math.min(500, 25 * 2 ** failures);
}

/** Returns the result to report; undefined if there is none yet, or if the controller no longer asks for it. */
export function verifyResultOf(
  { assignment, unit }: Pick<LocalInstance, 'assignment' | 'unit'>,
  state: VerifyState | undefined,
  record: Pick<ServiceInstance, 'verify'>,
): ServiceInstance['verify'] {
  if (!assignment.verify) return undefined;
  return record.verify === 'passed' || hasOwnCheck(unit) ? 'passed' : state?.result;
}

/** Checks whether a container has a health check, which then decides instead. Only its node knows that of an image. */
export function hasOwnCheck(unit: LocalInstance['unit']): boolean {
  return unit.known && unit.value?.health !== undefined;
}

/** Checks whether only the verify probe keeps a healthy instance from being ready. */
export function isAwaitingVerify(
  work: Pick<LocalInstance, 'assignment' | 'unit'>,
  state: VerifyState | undefined,
  record: Pick<ServiceInstance, 'state' | 'verify'>,
): boolean {
  const readyAfter = work.assignment.verify?.ready_after;
  if (readyAfter === undefined || record.state === 'ready') return false;

  const result = verifyResultOf(work, state, record);
  return result !== 'passed' && (readyAfter === 'pass' || result !== 'failed');
}

/** Returns why an instance still waits for its verify probe; undefined until a request has failed. */
export function whyUnverified(
  { assignment: { verify } }: Pick<LocalInstance, 'assignment'>,
  { problem, result }: VerifyState = {},
): Reason | undefined {
  if (problem === undefined) return undefined;
  if (result !== 'failed' || verify?.fails_after_s === undefined) return reasonOf('verify_pending', { problem });
  const host = verify.headers['host'] ?? 'its route';
  return reasonOf('verify_failed', { problem, host, after_s: verify.fails_after_s });
}

// `pre_stop`: calls an app over HTTP after its drain, before the agent stops it. Pure.
// Guarantees: one call per run of a unit, and only if the unit is running. After any answer or a timeout, the agent
// stops the app.
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import { appEndpoint } from '#plan/network/addresses/container-addresses.ts';
import { listens, type LocalInstance } from '#plan/core/node/local-instance.ts';
import type { Unit } from '#plan/core/unit.ts';
import { runKey } from './readiness-and-crashes.ts';
import type { HookTarget, NodeSnapshot } from '#plan/core/node/snapshot.ts';

export type HookStep =
  { action: 'call'; unit: string; target: HookTarget } | { action: 'wait' } | { action: 'nothing' };

const defaultTimeoutS = 10;

/** Decides whether the agent calls `pre_stop`, waits for that call, or may stop the unit. */
export function hookStep(
  { hooks }: Pick<NodeSnapshot, 'hooks'>,
  work: Pick<LocalInstance, 'name' | 'assignment' | 'unit' | 'memory'>,
  unit: Unit,
): HookStep {
  const { pre_stop: hook } = work.assignment;
  const app = appEndpoint(work);
  // An app without ports has a port number too, at which another program may listen.
  if (!hook || !app || !listens(work.assignment) || unit.state !== 'running') return { action: 'nothing' };
  const call = hooks.get(work.name);
  const run = runKey(unit);
  if (call?.unit === run) return { action: call.over ? 'nothing' : 'wait' };
  const timeoutMs = 1000 * (hook.timeout_s ?? defaultTimeoutS);
  return { action: 'call', unit: run, target: { addr: app.addr, port: app.port, path: hook.path, timeoutMs } };
}

/** Returns why the `pre_stop` call of an instance failed; undefined if it did not. */
export function hookProblem({ hooks }: Pick<NodeSnapshot, 'hooks'>, name: string): Reason | undefined {
  const problem = hooks.get(name)?.problem;
  return problem === undefined ? undefined : reasonOf('pre_stop_failed', { problem });
}

// A shutdown of the machine: keepalived and Caddy stop first, then each app before those that it depends on, then the
// sidecars. Pure.
// Guarantees: removes nothing, so that everything starts again after the boot. It ends also without the store or an
// engine.
import { isDrained, type LocalInstance, type Steps } from '#plan/core/node/local-instance.ts';
import { hasFailedToStop, shutdownCause } from './outage.ts';
import {
  instanceKey,
  type NodeAction,
  type NodeSnapshot,
  type Observed,
  type ProcessView,
} from '#plan/core/node/snapshot.ts';
import { keepalivedKey } from '#plan/ingress/node/keepalived.ts';

function haveAppsEnded(snapshot: NodeSnapshot, work: readonly LocalInstance[]): boolean {
  return work.every((instance) => {
    const key = instanceKey(instance.name);
    // Its app may still run, and systemd ends it.
    if (!instance.unit.known) return isDrained(instance, snapshot.monotonicMs);
    const unit = instance.unit.value;
    return !unit || hasFailedToStop(snapshot, key) || (unit.state !== 'running' && !snapshot.busy.has(key));
  });
}

/**
 * Plans the stops of a shutdown. `ingress`: keepalived first, then Caddy. `sidecars`: undefined until those and all
 * apps have stopped, because they still need the sidecars.
 */
export function planShutdown(
  snapshot: NodeSnapshot,
  work: readonly LocalInstance[],
): { ingress: Steps; sidecars: Steps | undefined } {
  const { caddy, keepalived, mesh } = snapshot;
  const shutdownFields = { reason: shutdownCause, isForShutdown: true } as const;
  const stepsOf = (actions: NodeAction[]): Steps => ({
    actions: actions.filter(({ key }) => !hasFailedToStop(snapshot, key)),
    blocked: [],
  });
  const isRunning = (process: Observed<ProcessView> | undefined): boolean =>
    process?.known === true && process.value.state === 'running';
  const sidecars = [...(mesh.processes.known ? mesh.processes.value : [])].filter(
    ([, { state }]) => state === 'running',
  );
  const sidecarStops = sidecars.map(
    ([process]): NodeAction => ({ kind: 'stop_sidecar', key: `process/${process}`, process, ...shutdownFields }),
  );
  const keepalivedSteps = stepsOf(
    isRunning(keepalived?.process) ? [{ kind: 'stop_keepalived', key: keepalivedKey, ...shutdownFields }] : [],
  );
  const ingress =
    keepalivedSteps.actions.length > 0
      ? keepalivedSteps
      : stepsOf(isRunning(caddy.process) ? [{ kind: 'stop_caddy', key: 'caddy', ...shutdownFields }] : []);
  return {
    ingress,
    sidecars: ingress.actions.length === 0 && haveAppsEnded(snapshot, work) ? stepsOf(sidecarStops) : undefined,
  };
}

/** Checks whether the machine shuts down, and nothing is left to stop. */
export function isShutDown(snapshot: NodeSnapshot, work: readonly LocalInstance[]): boolean {
  return snapshot.isShuttingDown === true && planShutdown(snapshot, work).sidecars?.actions.length === 0;
}

// Finds the apps that have not run since the boot, and decides the order in which they start. Pure.
// Guarantees: an app that ended with its machine has not crashed. It starts after the sidecar and after its
// dependencies, but waits for a dependency five minutes at most, and not for one on another node while the store is
// unreachable.
import { dependenciesOf, desiredOf } from '#model/apps/defaults.ts';
import { driverOf } from '#model/core/drivers.ts';
import type { Assignment, ServiceInstance } from '#model/core/generated.ts';
import { explainReason, type Reason, reasonOf } from '#model/explain/reasons.ts';
import { mayAnswer } from '#plan/core/observed-instance.ts';
import { isLeaving, type LocalInstance, type Steps } from '#plan/core/node/local-instance.ts';
import { isReadyHere } from './report.ts';
import { type DependencyView, instanceKey, type NodeSnapshot } from '#plan/core/node/snapshot.ts';

/** Services may wait for each other, and before the boot the app also ran without its dependency. */
const maxDependencyWaitMs = 300_000;

/** Returns the services whose records decide whether an instance starts. */
export function awaitedServices(work: readonly LocalInstance[]): string[] {
  return [
    ...new Set(work.flatMap((instance) => (awaitsStartAfterBoot(instance) ? dependenciesOf(instance.assignment) : []))),
  ].sort();
}

function awaitsStartAfterBoot(work: LocalInstance): boolean {
  return work.isResting === true && work.memory.endedWith === undefined && !isLeaving(work);
}

/**
 * Returns the address of an instance on another node; undefined if it has no port, or is not ready: another program may
 * have its port.
 */
export function calledAddressOf(record: ServiceInstance): { addr: string; port: number } | undefined {
  return record.has_no_port || record.state !== 'ready'
    ? undefined
    : { addr: record.ip, port: record.mesh_port ?? record.port };
}

/** Returns `steps` without the start of an instance that must wait for a dependency. */
export function inBootOrder(
  snapshot: NodeSnapshot,
  all: readonly LocalInstance[],
  work: LocalInstance,
  steps: Steps,
): Steps {
  const wait =
    awaitsStartAfterBoot(work) && steps.actions.some(({ kind }) => kind === 'start_unit')
      ? dependencyWait(snapshot, all, work)
      : undefined;
  if (!wait) return steps;
  const actions = steps.actions.filter(({ kind }) => kind !== 'start_unit');
  return { actions, blocked: [{ key: instanceKey(work.name), ...explainReason(wait) }] };
}

/** Returns the reason why an instance waits for its dependencies, unless they are met or it has waited long enough. */
function dependencyWait(
  snapshot: NodeSnapshot,
  all: readonly LocalInstance[],
  { assignment, memory }: LocalInstance,
): Reason | undefined {
  if (snapshot.monotonicMs - (memory.restingSinceMs ?? snapshot.monotonicMs) >= maxDependencyWaitMs) return undefined;
  const services = dependenciesOf(assignment).filter((service) => !isMet(snapshot, all, assignment, service));
  const problems = services.map(
    (name) => `${name}: ${assignment.after?.includes(name) ? 'it is not ready' : 'it has not started'}`,
  );
  return services.length === 0 ? undefined : reasonOf('waiting_for_dependency', { services, problems });
}

/**
 * Checks whether a dependency lets an app start after a boot: it has no instances, or one is ready or has completed.
 * Unless the dependency is in `after`, an instance that has started is enough.
 */
function isMet(
  snapshot: NodeSnapshot,
  all: readonly LocalInstance[],
  { after = [] }: Assignment,
  service: string,
): boolean {
  const views = snapshot.trustLevel === 'trusted' ? snapshot.dependencies?.get(service) : [];
  // The agent has not read the records of this dependency yet.
  if (!views) return false;
  const needsReady = after.includes(service);
  // A job has done its work before the boot.
  const localInstances = all.filter(
    (instance) =>
      instance.assignment.service === service &&
      !instance.assignment.job &&
      !isLeaving(instance) &&
      instance.outage === 'none',
  );
  const remoteInstances = views.filter(
    ({ record }) => record.node_id !== snapshot.nodeId && !record.job && desiredOf(record) === 'running',
  );
  const isMetLocally = (instance: LocalInstance): boolean => {
    if (instance.memory.endedWith === 0) return true;
    if (!needsReady && driverOf(instance.assignment))
      return instance.unit.known && instance.unit.value?.startedAt !== undefined && !instance.isResting;
    // The sidecar calls it only if its record allows that.
    const record = views.find((view) => view.record.instance_id === instance.assignment.instance_id)?.record;
    return isReadyHere(snapshot, instance) && (!record || record.state === 'ready' || mayAnswer(record));
  };
  const isMetRemotely = ({ isReachable, record }: DependencyView): boolean => {
    if (record.state === 'completed') return true;
    const hasStarted =
      record.started === true &&
      !['node_lost', 'rebooting', 'waiting_for_dependency'].includes(record.reason_code ?? '');
    return isReachable && (record.state === 'ready' || (!needsReady && hasStarted));
  };
  return (
    localInstances.length + remoteInstances.length === 0 ||
    localInstances.some(isMetLocally) ||
    remoteInstances.some(isMetRemotely)
  );
}

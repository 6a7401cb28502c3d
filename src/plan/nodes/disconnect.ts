// Decides how long the controller waits to replace the instances of a lost node, if their service asks for more than
// the cluster's grace period; and whether they have stopped there.
// Guarantees: counts from when this leader saw the loss. A new leader counts from the loss that is recorded on the
// node, so that the wait does not restart; only this case depends on wall clocks. Services without a longer wait are
// not delayed.
import { calledProtocolOf, hasEveryPort } from '#model/network/ports.ts';
import { dataVolumes, writesSharedStorage } from '#model/volumes/mounts.ts';
import { drainSecondsOf, hasSoleWriter, replicasOf } from '#model/apps/defaults.ts';
import { abilitiesOf, appAbilitiesOf } from '#model/core/drivers.ts';
import { oldestFormat } from '#model/store/format.ts';
import { resolveRun, runOf } from '#model/apps/run.ts';
import type { Assignment, ClusterMeta, Service, ServiceInstance } from '#model/core/generated.ts';
import { lostAtMs } from './node-health.ts';
import type { CoreContext } from '#plan/core/cluster/context.ts';
import type { NodeView } from '#plan/core/cluster/node-view.ts';
import { timeoutStartMs } from '#plan/core/cluster/timers.ts';

/** Returns until when (wall clock, ms) instances on a failed node are kept; undefined if they may be replaced now. */
export function heldUntilMs(service: Service | undefined, node: NodeView, context: CoreContext): number | undefined {
  const afterS = service?.disconnect?.replace_after_s;
  if (afterS === undefined || node.health !== 'failed' || !node.entry) return undefined;
  const untilMs = lostSinceOf(node, context) + 1000 * afterS;
  return untilMs > context.snapshot.nowMs ? untilMs : undefined;
}

/** Returns when an absent node was lost (wall clock, ms). */
export function lostSinceOf(node: NodeView, context: CoreContext): number {
  const { snapshot } = context;
  const lost = (node.entry?.record.conditions ?? []).find(({ type }) => type === 'node_lost');
  return lostAtMs(node, snapshot) ?? timeoutStartMs(context, lost?.since) ?? snapshot.nowMs;
}

/** An agent may need this long to notice that the store is silent. */
const noticeS = 30;

/** Returns the seconds from the loss of a node until its agent, if it still works, has stopped an instance. */
export function stoppedAfterS({
  drain_s: drainS,
  pre_stop: preStop,
  run,
  stop_after_s: stopS = Infinity,
}: Assignment): number {
  const preStopS = preStop ? (preStop.timeout_s ?? 10) : 0;
  return (
    Math.max(stopS, noticeS) + (drainS ?? drainSecondsOf({})) + preStopS + (run ? resolveRun(run).stop_timeout_s : 0)
  );
}

/** An agent of an older format would not renew the fences, and an upgrade may still roll back to it. */
const firstFormatWithFences = 4;

export function supportsFences(meta: ClusterMeta | undefined): boolean {
  return (meta?.format ?? oldestFormat) >= firstFormatWithFences;
}

/** Checks whether an agent gives an instance a fence, if its machine can have one. */
export function mayHaveFence(assignment: Assignment): boolean {
  return assignment.stop_after_s !== undefined && appAbilitiesOf(assignment)?.isContainer === true;
}

/** A machine may kill an instance a little after its deadline. */
const fenceMarginS = 5;

/** Returns the seconds that the fence of an assigned instance has reported; undefined if it has no fence. */
function fenceSecondsOf({ snapshot }: CoreContext, { instance_id: id, service }: Assignment): number | undefined {
  return snapshot.tables.instances.get(service)?.get(id)?.record.fence_s;
}

/** Checks whether their machine kills all these instances by itself if its agent loses the store, dies or hangs. */
export function haveFences(context: CoreContext, assignments: readonly Assignment[]): boolean {
  return assignments.every(
    (assignment) => assignment.stop_after_s !== undefined && fenceSecondsOf(context, assignment) !== undefined,
  );
}

/** Checks whether these instances of an absent node have fences, which must have killed them by now (ADR 70). */
export function isFenced(context: CoreContext, node: string, assignments: readonly Assignment[]): boolean {
  return haveFences(context, assignments) && isPastStop(context, node, assignments);
}

/**
 * Checks whether a node has been absent for so long that its instances have stopped, if they have fences or its agent
 * still works, and their services no longer wait for it. It counts on this leader's clock since it saw the node absent.
 */
export function isPastStop(context: CoreContext, node: string, assignments: readonly Assignment[]): boolean {
  const { services } = context.snapshot.tables;
  const isHeld = ({ service }: Assignment): boolean =>
    heldUntilMs(services.get(service)?.record, context.nodes.get(node), context) !== undefined;
  return assignments.every((assignment) => stopsInMs(context, assignment) <= 0 && !isHeld(assignment));
}

/** Returns the time until an instance on an absent node must have stopped; Infinity if nothing stops it. */
export function stopsInMs(context: CoreContext, assignment: Assignment): number {
  const { memory, monotonicMs } = context.snapshot;
  const fenceS = fenceSecondsOf(context, assignment);
  // The agent may have missed the last change of the assignment, or not have reported it.
  const waitS = Math.max(stoppedAfterS(assignment), fenceS ?? 0) + (fenceS === undefined ? 0 : fenceMarginS);
  return (memory.absentSinceMs.get(assignment.node_id) ?? Infinity) + 1000 * waitS - monotonicMs;
}

/** Checks whether an instance writes to shared storage, and has asked that no successor runs beside it. */
export function isExclusiveWriter(assignment: Assignment | undefined): boolean {
  return assignment?.stop_after_s !== undefined && writesSharedStorage(assignment.run);
}

/** Checks whether a container on a failed node may still write to shared storage, and so must not be replaced. */
export function awaitsFence(context: CoreContext, instance: ServiceInstance, assignment: Assignment): boolean {
  const { meta, services } = context.snapshot.tables;
  const node = context.nodes.get(instance.node_id);
  if (node.health !== 'failed' || !node.entry || !supportsFences(meta?.record)) return false;

  const service = services.get(instance.service)?.record;
  const isWriter = appAbilitiesOf(assignment)?.isContainer && !assignment.job && writesSharedStorage(assignment.run);
  // Only a restore moves such data, and it has its own checks.
  const hasLocalData = dataVolumes(assignment.run).length > 0 || (instance.written_volumes ?? []).length > 0;
  if (!service || !isWriter || hasLocalData) return false;

  if (haveFences(context, [assignment])) return !isFenced(context, node.id, [assignment]);

  // With only `replace_after_s`, a service accepts a second writer beside a lost one.
  const writesAlone = hasSoleWriter(service) && service.disconnect?.replace_after_s === undefined;
  return replicasOf(service) > 0 && (isExclusiveWriter(assignment) || writesAlone);
}

/**
 * Warns if two copies of an instance may run at once although the agent stops the old one: the stop must end before a
 * replacement may start. The time until the store notices the loss is not counted: it is the margin for late clocks and
 * calls.
 */
export function duplicateInstancesWarning(service: Service, nodeGraceS: number): string | undefined {
  const { replace_after_s: replaceS, stop_after_s: stopS } = service.disconnect ?? {};
  const run = runOf(service);
  // Data binds an instance to its node, so no timer replaces it. `recover` waits for the stop itself.
  if (stopS === undefined || !run || service.recover || dataVolumes(run).length > 0) return undefined;
  // Its replacement waits for the fence.
  if (writesSharedStorage(run) && abilitiesOf(run).isContainer) return undefined;
  const replacementStartsS = Math.max(replaceS ?? 0, nodeGraceS);
  const preStopS = service.pre_stop ? (service.pre_stop.timeout_s ?? 10) : 0;
  const drainS = calledProtocolOf(service) === undefined && !hasEveryPort(service) ? 0 : drainSecondsOf(service);
  const stopEndsS = stopS + drainS + preStopS + run.stop_timeout_s;
  if (stopEndsS <= replacementStartsS) return undefined;
  const parts = [`stop_after_s ${stopS}`, `drain_s ${drainS}`, ...(preStopS > 0 ? [`pre_stop ${preStopS}`] : [])];
  return `two copies of an instance may run at once: on a node without a connection to the store, it may run for ${stopEndsS} s (${parts.join(' + ')} + stop_timeout_s ${run.stop_timeout_s}), but its replacement starts after ${replacementStartsS} s. Raise disconnect.replace_after_s to ${stopEndsS} or more`;
}

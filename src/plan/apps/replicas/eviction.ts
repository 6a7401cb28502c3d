// Decides whether an instance leaves a node that can't do its work. Pure.
// Guarantees: an instance leaves only after the fault has lasted, and for a node without a fault. One that works leaves
// only if its successor can start first. One that may have data, or must never run twice, stays while its engine can't
// answer for it.
import { hasSoleWriter } from '#model/apps/defaults.ts';
import { driverOfRun } from '#model/core/drivers.ts';
import type { Node } from '#model/core/generated.ts';
import { faultsOf, isUnfit, lacksEngine } from '#plan/nodes/unfit.ts';
import { hasReason, type InstanceView } from '#plan/apps/instances/instance-views.ts';
import { hasWritableVolumes } from '#plan/volumes/placement.ts';
import { isBound, type ManagedService, requestFor } from './managed-service.ts';
import { sharesData } from './start.ts';
import { timeoutStartMs } from '#plan/core/cluster/timers.ts';

/** Reasons of an instance that its node causes, and not its app. */
const nodeReasons = ['certificate_pending', 'network_pending', 'sidecar_pending', 'sidecar_down', 'disk_full'];

/** Returns when the instance must leave (wall clock, ms), and the fault of its node; undefined if it stays. */
export function evictionOf(
  managed: ManagedService,
  view: InstanceView,
  node: Node,
): { atMs: number; problem: string } | undefined {
  if (!isUnfit(node)) return undefined;
  const { assignment, record } = view;
  const { run = {} } = assignment?.record ?? {};
  const isHindered =
    !view.mayServe && (record.container_id === undefined || nodeReasons.some((code) => hasReason(record, code)));
  // A fault with `empties` evicts every instance. Any other evicts only an instance that it keeps from working.
  const fault = faultsOf(node, driverOfRun(run)).find(({ empties }) => empties || isHindered);
  const hasEnded = record.state === 'completed' || hasReason(record, 'not_restarted');
  // A joiner follows the container that it joins.
  if (!fault || hasEnded || run.join || mustStay(managed, view, node) || !hasFitNode(managed, view)) return undefined;
  const sinceMs = Math.max(
    ...[fault.condition.since, record.registered_at].map((time) => timeoutStartMs(managed.context, time) ?? 0),
  );
  return { atMs: sinceMs + 1000 * managed.context.timings.unfit_after_s, problem: fault.text };
}

/**
 * Checks whether an instance must stay on a node with a problem: it is bound there, or a successor must not run beside
 * it.
 */
function mustStay(managed: ManagedService, view: InstanceView, node: Node): boolean {
  const { service, update } = managed;
  const { assignment, mayServe, record } = view;
  const { run = {} } = assignment?.record ?? {};
  const runsAlone =
    update.max_surge === 0 ||
    service.update?.order === 'stop-first' ||
    service.disconnect !== undefined ||
    hasSoleWriter(service) ||
    sharesData(managed, view);
  if (mayServe) return runsAlone || isBound(managed, view);
  if (!record.started || !lacksEngine(node, driverOfRun(run)) || isBound(managed, view)) return false;
  return hasWritableVolumes(record, run) || (runsAlone && !hasReason(record, 'engine_lost'));
}

/** Checks whether a node without a fault has room for the instance, or runs its successor. */
function hasFitNode(managed: ManagedService, { entry, record: { slot } }: InstanceView): boolean {
  const { context, decision, parts } = managed;
  if (slot === undefined || decision.unreadable !== undefined) return false;
  const isFit = (id: string): boolean => !isUnfit(context.nodes.get(id).entry?.record ?? {});
  const isSuccessor = (other: InstanceView): boolean =>
    other.record.slot === slot && other.entry.createRevision > entry.createRevision && !other.isEnding;
  // Its successor may use the only free place.
  if (parts.instances.some((other) => isSuccessor(other) && isFit(other.node.id))) return true;
  return [...managed.placer().refusals(requestFor(managed, slot))].some(
    ([id, refusal]) => refusal === undefined && isFit(id),
  );
}

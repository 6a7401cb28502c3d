// The node on which each slot of a service runs or ran last, and whether the slot is bound to it.
// Guarantees: the status keeps the node of a slot without an instance, so it survives an update that waits, a stop, and
// a new controller. A slot is bound only after an app has started there, and until its node is drained, lost, or
// excluded by its placement.
import { machineUseOf } from '#model/apps/machine-use.ts';
import type { Service, ServiceStatus } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { machinePortsOf } from '#model/network/publish.ts';
import type { InstanceView, ServiceParts } from '#plan/apps/instances/instance-views.ts';
import type { Recording } from '#plan/apps/rollouts/revisions.ts';
import { excludes } from '#plan/placement/constraints.ts';
import type { PlanContext } from '#plan/placement/context.ts';

type Stored = NonNullable<ServiceStatus['last_nodes']>;

interface LastNode {
  node: string;
  isBound: boolean;
  /** The slot has no instance, or only ones that end. */
  isVacant: boolean;
  left?: Stored[number]['left'];
}

/** By slot. */
export type LastNodes = ReadonlyMap<number, LastNode>;

/** The only node on which a slot may run. `use`: as `machineUseOf` returns it. */
export interface Binding {
  node: string;
  use: string;
}

type Observed = Pick<Recording, 'context' | 'decision'> & { service: Service; lastNodes: LastNodes };

/** As many as a status can have. */
const maxStored = 1000;

const occupies = ({ gone, isEnding }: InstanceView): boolean => !isEnding && !gone;

/** Returns the node of each slot, from its instances and from the status of the service. */
export function lastNodesOf(
  context: PlanContext,
  service: Service,
  { instances }: ServiceParts,
  replicas: number,
): LastNodes {
  const stored = context.snapshot.tables.statuses.get(service.name)?.record.last_nodes ?? [];
  const found = new Map<number, LastNode>();
  for (const { bound = false, left, node_id: node, slot } of stored)
    found.set(slot, { node, isBound: bound, isVacant: true, left });
  const oldestFirst = instances.toSorted((a, b) => a.entry.createRevision - b.entry.createRevision);
  for (const [slot, views] of Map.groupBy(oldestFirst, ({ record }) => record.slot)) {
    if (slot === undefined) continue;
    const before = found.get(slot);
    // A successor counts only after its predecessor has ended: the move may still be cancelled.
    const view = views.find((view) => occupies(view) && !view.failedWithNode) ?? (before ? undefined : views.at(-1));
    const last = view ? nodeOfInstance(context, service, view, before) : before;
    if (last) found.set(slot, { ...last, isVacant: !views.some((view) => occupies(view) || view.record.held) });
  }
  return replicas === 0 ? found : renumbered(found, replicas);
}

/**
 * Returns the node that a slot remembers for its instance, whether the slot is bound to it, and which node it has left.
 * A slot is bound once an app that uses the machine itself, such as its ports, has started there.
 */
function nodeOfInstance(
  context: PlanContext,
  service: Service,
  view: InstanceView,
  before: LastNode | undefined,
): Omit<LastNode, 'isVacant'> {
  const { assignment, node, ready, record } = view;
  const use = machineUseOf((assignment?.record ?? service).run);
  if (use === undefined) return { node: node.id, isBound: false };
  const hasStarted = ready || record.started === true;
  if (!before || before.node === node.id)
    return { node: node.id, isBound: hasStarted || before?.isBound === true, left: before?.left };
  const problem = whyReleased(context, service, before.node);
  const departure = {
    from: before.node,
    at: timestamp(context.snapshot.nowMs),
    use,
    ...(problem !== undefined && { problem }),
  };
  return { node: node.id, isBound: hasStarted, left: before.isBound ? departure : undefined };
}

/**
 * Gives the vacant slots the numbers that the next instances get, which are the lowest free ones, and drops the
 * surplus.
 */
function renumbered(found: LastNodes, replicas: number): LastNodes {
  const kept = new Map([...found].filter(([, { isVacant }]) => !isVacant));
  if (kept.size === found.size) return found;
  const freeNumbers = new Set<number>();
  for (let slot = 0; kept.size + freeNumbers.size < replicas; slot++) if (!kept.has(slot)) freeNumbers.add(slot);
  const toRenumber = [...found].filter(([slot]) => !kept.has(slot) && !freeNumbers.has(slot)).sort(([a], [b]) => a - b);
  for (const slot of freeNumbers) {
    const last = found.get(slot) ?? toRenumber.shift()?.[1];
    if (last) kept.set(slot, last);
  }
  return kept;
}

/** Returns the entries for the status: only those that the next plan can't derive from the instances. */
export function storedNodesOf(lastNodes: LastNodes): Stored {
  return [...lastNodes]
    .filter(([, { isBound, isVacant, left }]) => isBound || isVacant || left)
    .sort(([a], [b]) => a - b)
    .slice(0, maxStored)
    .map(([slot, { isBound, left, node }]) => ({
      slot,
      node_id: node,
      ...(isBound && { bound: true }),
      ...(left && { left }),
    }));
}

/** Returns the node to which the next instance of a slot is bound; undefined if it may run elsewhere. */
export function bindingOf({ context, decision, lastNodes, service }: Observed, slot: number): Binding | undefined {
  const { run } = decision.target.spec;
  const last = lastNodes.get(slot);
  const use = machineUseOf(run);
  // A joiner runs where its target does.
  if (!last?.isBound || use === undefined || run.join || whyReleased(context, service, last.node) !== undefined)
    return undefined;
  const isTaken = (other: LastNode): boolean => !other.isVacant && other.node === last.node;
  // Another replica has moved there, and has the port.
  if (last.isVacant && machinePortsOf(run).length > 0 && [...lastNodes.values()].some(isTaken)) return undefined;
  return { node: last.node, use };
}

/**
 * Returns why slots are no longer bound to a node: it is deleted, excluded, lost or drained. Returns undefined if they
 * stay bound. That includes the drain for a reboot, because the node and its address return.
 */
function whyReleased({ invalid, nodes }: PlanContext, { placement = {} }: Service, id: string): string | undefined {
  const { entry, health, intent } = nodes.get(id);
  if (!entry) return invalid.nodes.has(id) ? undefined : 'that node was deleted';
  if (excludes(placement, entry.record)) return 'its placement excludes that node';
  const { reboot } = entry.record;
  const rebootPhase = reboot?.intent === 'draining' ? undefined : reboot?.phase;
  if (health === 'failed' && rebootPhase !== 'ordered') return 'that node was lost';
  return intent === 'draining' &&
    (rebootPhase === undefined || rebootPhase === 'checking' || rebootPhase === 'returned')
    ? 'that node was drained'
    : undefined;
}

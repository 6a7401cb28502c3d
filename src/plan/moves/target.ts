// Finds the nodes that can take a group: they pass placement for all its services together, and use no other copy of
// its volumes. Pure.
import { runOfSlot, shareableVolumes } from '#model/volumes/mounts.ts';
import type { Move, Service, ServiceRevision } from '#model/core/generated.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { whyNotPlaceable } from '#plan/nodes/node-health.ts';
import { lackText } from '#plan/placement/explain.ts';
import { refusedBy } from '#plan/placement/filters.ts';
import { markArriving, type NodeUse } from '#plan/placement/node-usage.ts';
import { Placer } from '#plan/placement/placer.ts';
import { type PlacementRequest, placementRequestOf } from '#plan/placement/request.ts';
import { revisionSpecOf } from '#plan/apps/rollouts/spec.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { overlaps } from '#plan/volumes/holds.ts';
import { type Disks, desiredDisks } from '#plan/volumes/pools.ts';
import type { Group } from './group.ts';
import { sendersFor } from '#plan/images/sources.ts';

/**
 * Returns the revision that the next instance of a service runs: the one in its status, or the previous one if its
 * rollout is neither progressing nor complete. An automatic image update of a service with data never falls back like
 * that. Without a record of that revision, it returns only the service's current spec.
 */
export function nextRevisionOf(
  tables: ClusterTables,
  service: Service,
):
  | (Pick<ServiceRevision, 'built_image' | 'image_architectures' | 'image_digest' | 'spec'> & { revision?: string })
  | undefined {
  const { revision, rollout } = tables.statuses.get(service.name)?.record ?? {};
  const neverRollsBack = tables.revisions.get(service.name)?.get(revision ?? '')?.record.followed?.has_data;
  // The first rollout of a clone is paused until it has its data.
  const isFirst = rollout?.state === 'paused' && rollout.from_revision === undefined;
  const fallsBack = rollout && !['progressing', 'complete'].includes(rollout.state) && !neverRollsBack && !isFirst;
  const revisionId = fallsBack ? rollout.from_revision : revision;
  const recorded = tables.revisions.get(service.name)?.get(revisionId ?? '')?.record;
  const spec = revisionSpecOf(service);
  return spec && (recorded ?? { spec });
}

/**
 * Returns the placement requests with which a group of slots moves to another node. `all` has one for each slot and
 * job: each must be allowed there. `running` has those with an instance: only they need room. `together` is one request
 * with the sum of their resources, and the disks of all the data.
 */
function needsOf(context: PlanContext, group: Group) {
  const {
    disks: claims,
    snapshot: { tables },
  } = context;
  const requestFor = (name: string, slot: number): PlacementRequest[] => {
    const service = tables.services.get(name)?.record;
    const next = service && nextRevisionOf(tables, service);
    if (!next) return [];
    // The others of the group arrive with it.
    const affinities = context
      .affinitiesOf(service)
      .filter((other) => !group.slots.some((slot) => slot.service === other.service));
    const architectures = next.image_architectures;
    const senders = sendersFor(tables, name, next.spec.run.image);
    return [placementRequestOf(service, next.spec, { slot, claims, affinities, architectures, senders })];
  };

  const all = [
    ...group.slots.flatMap(({ service, slot }) => requestFor(service, slot)),
    ...group.jobs.flatMap(({ name }) => requestFor(name, 0)),
  ];
  const running = all.filter((request) =>
    group.assignments.some(({ service, slot }) => service === request.service && slot === request.slot),
  );

  const sum = (name: 'cpu_millicores' | 'memory_bytes') => {
    const total = running.reduce((before, { resources }) => before + (resources[name] ?? 0), 0);
    return total > 0 && { [name]: total };
  };
  const disks: Disks = Object.assign({}, ...group.records.map(({ record }) => desiredDisks(tables, record)));
  // Data of deleted services needs a node too.
  const bare = placementRequestOf(
    { name: all[0]?.service ?? '' } as Service,
    { run: {}, ports: {}, protocol: 'tcp' },
    { slot: 0, claims },
  );
  return {
    all,
    running,
    together: { ...bare, resources: { ...sum('cpu_millicores'), ...sum('memory_bytes') }, disks },
  };
}

type Needs = ReturnType<typeof needsOf>;

/** Returns what a node lacks to take all instances of a move, or undefined if it can take them. */
function lackOn(context: PlanContext, use: NodeUse, { all, running, together }: Needs): string | undefined {
  // Marked (outdated) copies must not exclude the node, because the target of a move sets them aside.
  const unmarked = { ...use, node: { ...use.node, marked_volumes: [] } };
  for (const request of all.length > 0 ? all : [together]) {
    const filter = refusedBy('service', use, request, 0);
    if (filter) return lackText(context, filter, use, request);
  }

  for (const [index, request] of [...running, together].entries()) {
    // Those on the node, and those of the group that arrive before this one.
    const instancesOfService =
      (use.byService.get(request.service) ?? 0) +
      running.slice(0, index).filter(({ service }) => service === request.service).length;
    const filter = refusedBy('instance', unmarked, request, instancesOfService);
    if (filter) return lackText(context, filter, use, request);
  }
  return undefined;
}

/**
 * Returns the other nodes that use their own copy of one of a group's volumes, or are about to get one by a move in
 * `others`. Each maps to the name of such a volume. The volumes in `ignored` do not count.
 */
function rivalsOf(
  tables: ClusterTables,
  { node, volumes }: Group,
  others: readonly Move[],
  ignored: readonly string[],
): Map<string, string> {
  const rivals = new Map<string, string>();
  const add = (id: string, sources: readonly string[]): void => {
    const common = volumes.find((volume) =>
      sources.some((source) => overlaps(source, volume) && !ignored.includes(source)),
    );
    // The lowest name wins, so that the result does not depend on the order of the records.
    if (common !== undefined && id !== node && common < (rivals.get(id) ?? '~')) rivals.set(id, common);
  };
  for (const row of tables.volumes.values()) for (const { record } of row.values()) add(record.node_id, record.sources);
  for (const row of tables.assignments.values())
    for (const { record } of row.values()) add(record.node_id, shareableVolumes(runOfSlot(record.run, record.slot)));
  for (const move of others) add(move.to, move.volumes ?? []);
  return rivals;
}

/**
 * Returns a function that says why a node can't take the group. `others`: the other moves that are under way.
 * `ignored`: volumes that the node may use.
 */
export function targetCheck(
  context: PlanContext,
  group: Group,
  others: readonly Move[],
  ignored: readonly string[] = [],
): (node: string) => string | undefined {
  const needs = needsOf(context, group);
  const rivals = rivalsOf(context.snapshot.tables, group, others, ignored);
  return (id) => {
    const use = context.fleet().use(id);
    if (!use) return `${id} ${whyNotPlaceable(context.nodes.get(id))}`;
    if (use.view.machine === context.nodes.get(group.node).machine) return `${id} is the machine that has the data`;
    if (rivals.has(id)) return `${id} uses a volume ${rivals.get(id)} of its own`;
    return (
      lackOn(context, use, needs) ?? (use.node.api_port === undefined ? `the agent of ${id} has no API` : undefined)
    );
  };
}

/** Returns the node that placement prefers among nodes that can take the group. */
export function bestTarget(context: PlanContext, group: Group, nodes: readonly string[]): string | undefined {
  const { all, together } = needsOf(context, group);
  const { driver = together.driver, placement = {} } = all[0] ?? {};
  const request = { ...together, driver, placement };
  const fleet = context.fleet();
  const placed = new Placer({ ...fleet, uses: nodes.flatMap((id) => fleet.use(id) ?? []) }, request).place(request);
  return placed.ok ? placed.use.view.id : nodes[0];
}

/**
 * Reserves the room for a group on its target, and the names of its volumes there, against other instances of this
 * plan.
 */
export function reserve(context: PlanContext, group: Group, node: string): void {
  const { running, together } = needsOf(context, group);
  for (const { resources, service } of running) context.fleet().count(node, service, resources, 1);
  context.disks.add(node, together.disks);
  const use = context.fleet().use(node);
  if (use) markArriving(use, group.volumes);
}

// What a rebalance may move, and which nodes suit it. A unit is one slot, or all slots that move with some data.
// Guarantees: a unit without data moves while its service answers all calls. The placer alone decides whether a node
// fits, and whether it suits a service better.
import { replicasOf, updateSettingsOf } from '#model/apps/defaults.ts';
import { machineUseOf } from '#model/apps/machine-use.ts';
import { claimedPortsOf } from '#model/network/ports.ts';
import { serviceKindOf } from '#model/jobs/defaults.ts';
import type { Move, Service, ServiceRevision } from '#model/core/generated.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import type { NodeUse } from '#plan/placement/node-usage.ts';
import { Placer } from '#plan/placement/placer.ts';
import { type PlacementRequest, placementRequestOf } from '#plan/placement/request.ts';
import { isMet, ownAffinities, scoreOf } from '#plan/placement/constraints.ts';
import { type InstanceView, servicePartsOf } from '#plan/apps/instances/instance-views.ts';
import { type Group, obstacleOf } from '#plan/moves/group.ts';
import { activeMoveOf } from '#plan/volumes/move-record.ts';
import { nextRevisionOf, targetCheck } from '#plan/moves/target.ts';
import { dataHomeOf, hasWritableVolumes, mayWrite, tiesOf } from '#plan/volumes/placement.ts';

/** A service that has one ready instance of its revision in each slot, and no other. */
export interface Settled {
  service: Service;
  spec: ServiceRevision['spec'];
  views: ReadonlyMap<number, InstanceView>;
  /** The node of each slot, after the steps that are planned so far. */
  nodes: Map<number, string>;
}

interface Member {
  of: Settled;
  request: PlacementRequest;
}

export interface Unit {
  node: string;
  members: Member[];
  /** Set if data moves. */
  group?: Group;
}

/** Checks whether the controller chooses the nodes of a service's instances, and keeps them running. */
export function hasReplicas(service: Service): boolean {
  return (
    service.run !== undefined &&
    serviceKindOf(service) !== 'job' &&
    service.mode !== 'global' &&
    replicasOf(service) > 0
  );
}

/**
 * Returns a service with its instances if it is settled: its rollout is complete, it has exactly one ready instance for
 * each replica, and none of its data is moving. Otherwise returns the reason as a string.
 */
export function settledService(context: PlanContext, name: string): Settled | string {
  const { tables } = context.snapshot;
  const entry = tables.services.get(name);
  const spec = entry && nextRevisionOf(tables, entry.record)?.spec;
  if (!entry || !spec || !hasReplicas(entry.record)) return `${name} has no replicas`;
  const { observed_mod_revision: seen = 0, rollout } = tables.statuses.get(name)?.record ?? {};
  if (seen < entry.modRevision || rollout?.state !== 'complete') return `the rollout of ${name} is not complete`;

  const { broken, instances, orphans } = servicePartsOf(context, name, 0);
  const serving = instances.filter(
    (view) => view.ready && !view.isEnding && !view.staysAsIs && view.node.health === 'alive',
  );
  const views = new Map(serving.flatMap((view) => (view.record.slot === undefined ? [] : [[view.record.slot, view]])));
  if (views.size !== replicasOf(entry.record) || views.size !== instances.length + broken.length + orphans.length)
    return `not all instances of ${name} are ready`;
  if ([...views.keys()].some((slot) => activeMoveOf(tables, { service: name, slot })))
    return `data of ${name} is moving`;
  return { service: entry.record, spec, views, nodes: new Map([...views].map(([slot, view]) => [slot, view.node.id])) };
}

/** Returns the unit that moves one slot, without its data. */
export function slotUnitOf(context: PlanContext, settled: Settled, slot: number): Unit {
  const architectures = nextRevisionOf(context.snapshot.tables, settled.service)?.image_architectures;
  const request = placementRequestOf(settled.service, settled.spec, {
    slot,
    claims: context.disks,
    affinities: context.affinitiesOf(settled.service),
    architectures,
  });
  return { node: settled.nodes.get(slot) ?? '', members: [{ of: settled, request }] };
}

/** Returns why an instance can't move, even with its data; undefined if it can. */
function whyFixed({ spec }: Settled, { record }: InstanceView): string | undefined {
  if (record.pinned) return 'it was placed by hand';
  if (record.state === 'completed') return 'it has completed';
  if (claimedPortsOf(spec).length > 0) return 'clients reach it at a port of its machine';
  const use = machineUseOf(spec.run);
  return use === undefined ? undefined : `it ${use}`;
}

/**
 * Returns why a rebalance cannot move an instance on its own, without data and without downtime; undefined if it can.
 */
export function whyStays(context: PlanContext, settled: Settled, view: InstanceView): string | undefined {
  const { service, spec } = settled;
  const fixed = whyFixed(settled, view);
  if (fixed !== undefined) return fixed;
  if (tiesOf(context, view.assignment?.record).length > 0) return 'it has data, which moves only with --with-data';
  // The volumes of its image are unknown until its agent has reported a container.
  const mayHaveData =
    view.record.container_id === undefined ? mayWrite(spec.run) : hasWritableVolumes(view.record, spec.run);
  const subject = { service: service.name, slot: view.record.slot ?? 0, run: spec.run };
  if (mayHaveData || dataHomeOf(context, subject, { node: view.node.id, run: spec.run }))
    return 'its volumes may get data on its node';
  if (context.joinedWith(service.name).length > 0) return 'it runs together with another service (run.join)';

  const { max_surge: maxSurge, max_unavailable: maxUnavailable, order } = updateSettingsOf(service);
  const stopsFirst = order === 'stop-first' || maxSurge === 0;
  const mustStayAvailable = settled.views.size < 2 || maxUnavailable < 1;
  return stopsFirst && mustStayAvailable ? 'it would stop before its successor starts' : undefined;
}

/** The instances that move together, or why they cannot. */
export type PlannedMove = { move: Unit } | { blockedBy: string };

/** Plans how the slots of a group move together with their data, or returns why they must stay. */
export function planGroupMove(
  context: PlanContext,
  group: Group,
  options: Move['options'],
  find: (service: string) => Settled | string,
): PlannedMove {
  const obstacle = obstacleOf(context.snapshot.tables, group, options?.with_paths);
  if (obstacle) return { blockedBy: `${obstacle.problem}; ${obstacle.advice}` };

  const members: Member[] = [];
  for (const { service, slot } of group.slots) {
    if (!group.assignments.some((assignment) => assignment.service === service && assignment.slot === slot)) continue;
    const settled = find(service);
    if (typeof settled === 'string') return { blockedBy: settled };
    const view = settled.views.get(slot);
    const fixed = view && whyFixed(settled, view);
    if (fixed !== undefined) return { blockedBy: fixed };

    for (const { request } of slotUnitOf(context, settled, slot).members) {
      // An affinity within the group needs no check, as both services arrive together.
      const affinities = request.affinities.filter(
        (other) => !group.slots.some((slot) => slot.service === other.service),
      );
      members.push({ of: settled, request: { ...request, affinities } });
    }
  }
  return { move: { node: group.node, members, group } };
}

/** What a search for targets reads. */
export interface Survey {
  context: PlanContext;
  /** The moves of data that are under way or planned. */
  moves: Move[];
  /** Valid until a unit moves. */
  placers: Map<Settled, Placer>;
}

/**
 * Returns the nodes to which a unit (a slot, or all slots that share data) may move, best first. Each suits the unit's
 * services at least as well as its present node; with `better`, it suits one of them better. The move must not harm the
 * affinities or preferences of other services, on either node.
 */
export function targetNodesOf(survey: Survey, unit: Unit, degree: 'better' | 'as-good'): NodeUse[] {
  const { context } = survey;
  const found = alternativesOf(survey, unit, degree);
  const source = context.fleet().use(unit.node);
  if (found.length === 0 || !source || harmsNeighbours(context, unit, source, -1)) return [];
  return found.filter((use) => !harmsNeighbours(context, unit, use, 1));
}

/**
 * Checks whether another service on a node loses an affinity, or gets a lower placement score, if a unit arrives there
 * (`sign` 1) or leaves (-1). A service of a stack counts only if the unit has a service of the same stack.
 */
function harmsNeighbours(
  { snapshot }: PlanContext,
  { members }: Unit,
  { byService, node }: NodeUse,
  sign: 1 | -1,
): boolean {
  const { services } = snapshot.tables;
  const movedCount = (name: string): number => members.filter(({ request }) => request.service === name).length;
  const after = { has: (name: string) => (byService.get(name) ?? 0) + sign * movedCount(name) > 0 };
  return [...byService.keys()].some((name) => {
    const { placement, stack } = services.get(name)?.record ?? {};
    if (!placement || movedCount(name) > 0) return false;
    // A stack's deployer has no say about the services of others.
    if (stack !== undefined && !members.some(({ request }) => services.get(request.service)?.record.stack === stack))
      return false;
    const isBroken = ownAffinities({ placement }).some(
      (affinity) => isMet(affinity, byService) && !isMet(affinity, after),
    );
    return isBroken || scoreOf(placement, node, after) < scoreOf(placement, node, byService);
  });
}

/**
 * Returns the nodes that suit a unit better than its own, or as well, by `degree`. For a unit with data, a node must be
 * at least as good for each member, with `better` also better for one, and able to take the data.
 */
function alternativesOf({ context, moves, placers }: Survey, unit: Unit, degree: 'better' | 'as-good'): NodeUse[] {
  const { group, members, node } = unit;
  const [first] = members;
  if (!first) return [];
  const fleet = context.fleet();
  if (!group) {
    const placer = placers.get(first.of) ?? new Placer(fleet, first.request, first.of.nodes);
    placers.set(first.of, placer);
    const leaving = 1;
    return placer.alternativesTo(node, leaving, first.request, degree);
  }

  // Marked (outdated) copies must not exclude a node, because the target of a move sets them aside.
  const unmarked = { ...fleet, uses: fleet.uses.map((use) => ({ ...use, node: { ...use.node, marked_volumes: [] } })) };
  const searches = members.map(({ of, request }) => {
    const placer = new Placer(unmarked, request, of.nodes);
    const leaving = members.filter((member) => member.of === of).length;
    const accepted = placer.alternativesTo(node, leaving, request, 'as-good');
    return {
      accepted: new Set(accepted),
      found: degree === 'better' ? placer.alternativesTo(node, leaving, request, degree) : accepted,
    };
  });
  const found = [...new Set(searches.flatMap((search) => search.found))].filter((use) =>
    searches.every(({ accepted }) => accepted.has(use)),
  );
  const whyUnsuitable = found.length > 0 ? targetCheck(context, group, moves) : undefined;
  return found.filter(({ view }) => whyUnsuitable?.(view.id) === undefined);
}

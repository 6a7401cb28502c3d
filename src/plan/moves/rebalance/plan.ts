// Chooses the steps of a rebalance. Pure.
// Guarantees: each step takes a unit to a node that the placer prefers for one of its services, or to an equally good
// node that then has fewer instances than the previous one had. No unit returns to a node, so the search ends. In their
// order, all steps have room.
import type { Move } from '#model/core/generated.ts';
import { createContext, type PlanContext } from '#plan/placement/context.ts';
import type { NodeUse } from '#plan/placement/node-usage.ts';
import type { ClusterSnapshot } from '#plan/core/cluster/snapshot.ts';
import { type Group, groupsOn } from '#plan/moves/group.ts';
import { isBeforeSwitch, movesOf, newMove, slotName } from '#plan/volumes/move-record.ts';
import type { RebalanceStep } from '#plan/volumes/rebalance-step.ts';
import {
  planGroupMove,
  hasReplicas,
  type Settled,
  settledService,
  type Survey,
  targetNodesOf,
  type Unit,
  slotUnitOf,
  whyStays,
} from './units.ts';

export interface RebalanceRequest {
  /** Absent: all. */
  services?: readonly string[] | undefined;
  withData?: boolean | undefined;
  options?: Move['options'];
}

/** What a rebalance moves, and what it leaves. */
export interface RebalancePlan {
  steps: RebalanceStep[];
  /** Services that are not settled, or that stay although another node would be better. */
  stays: { service: string; problem: string }[];
}

/** Of one record. */
const maxSteps = 2000;

interface Search extends Survey {
  steps: RebalanceStep[];
  /** The nodes that each unit has left. */
  left: Map<Unit, string[]>;
}

/**
 * Plans the steps that spread instances more evenly, and lists the services that must stay, with the reason. It
 * simulates moves of units (a slot, or all slots that share data) until none is an improvement: first to nodes that
 * placement prefers, then to equally good nodes with fewer instances.
 */
export function planRebalance(snapshot: ClusterSnapshot, request: RebalanceRequest): RebalancePlan {
  const context = createContext(snapshot);
  const moves = movesOf(snapshot.tables).flatMap(({ record }) => (isBeforeSwitch(record) ? record : []));
  const search: Search = { context, steps: [], moves, placers: new Map(), left: new Map() };
  const { fixed, stays, units } = collectUnits(context, request);

  // Tasks end by themselves, so they are no reason to move a service.
  for (const row of snapshot.tables.assignments.values())
    for (const { record } of row.values())
      if (record.job && record.app) context.fleet().count(record.node_id, record.service, {}, -1);

  const unpacked = units.filter((unit) => !isPacked(unit));
  let stepCount: number;
  do {
    stepCount = search.steps.length;
    spread(search, units);
    if (stepCount === search.steps.length) level(search, unpacked);
  } while (search.steps.length > stepCount);

  // A unit that stays is reported only if another node would be better for it.
  const packed = units
    .filter(isPacked)
    .map((unit) => ({ unit, problem: 'it requests resources, so placement fills one node first' }));
  for (const { problem, unit } of [...fixed, ...packed]) {
    const service = unit.members[0]?.request.service ?? '';
    if (!stays.has(service) && (betterNode(search, unit) ?? emptierNode(search, unit))) stays.set(service, problem);
  }
  const listed = [...stays].map(([service, problem]) => ({ service, problem }));
  return { steps: search.steps, stays: listed.sort((a, b) => (a.service < b.service ? -1 : 1)) };
}

/**
 * Sorts the slots of the requested services for a rebalance. `units` may move: single slots first, then (only
 * `withData`) groups that move with their data. `fixed` must stay, each with the reason. `stays` has the services that
 * are not settled (rolled out, with all instances ready), with the reason.
 */
function collectUnits(context: PlanContext, { options, services, withData }: RebalanceRequest) {
  const { tables } = context.snapshot;
  const settledByName = new Map<string, Settled | string>();
  const find = (name: string): Settled | string => {
    const settled = settledByName.get(name) ?? settledService(context, name);
    settledByName.set(name, settled);
    return settled;
  };

  const groups = new Map<string, Group>();
  for (const { id } of withData ? context.nodes.known : [])
    for (const group of groupsOn(tables, id))
      for (const slot of group.slots) groups.set(`${id} ${slotName(slot)}`, group);

  const units = [] as Unit[];
  const dataUnits = new Map<Group, Unit>();
  const fixed = [] as { unit: Unit; problem: string }[];
  const stays = new Map<string, string>();
  const all = [...tables.services.values()].flatMap(({ record }) => (hasReplicas(record) ? record.name : []));
  for (const name of [...new Set(services ?? all)].sort()) {
    const settled = find(name);
    if (typeof settled === 'string') {
      stays.set(name, settled);
      continue;
    }
    for (const [slot, view] of [...settled.views].sort(([a], [b]) => b - a)) {
      const unit = slotUnitOf(context, settled, slot);
      const problem = whyStays(context, settled, view);
      const group = groups.get(`${unit.node} ${slotName({ service: name, slot })}`);
      const groupMove = group && planGroupMove(context, group, options, find);
      if (group && groupMove && 'move' in groupMove) dataUnits.set(group, groupMove.move);
      else if (problem === undefined) units.push(unit);
      else fixed.push({ unit, problem: groupMove && 'blockedBy' in groupMove ? groupMove.blockedBy : problem });
    }
  }
  return { units: [...units, ...dataUnits.values()], fixed, stays };
}

/**
 * Checks whether a unit requests resources. The placer packs such instances onto nodes, so that large ones find room.
 */
function isPacked({ members }: Unit): boolean {
  return members.some(
    ({ request: { resources } }) => resources.cpu_millicores !== undefined || resources.memory_bytes !== undefined,
  );
}

/**
 * Adds steps that move units to nodes which placement prefers, for one service or data group after another, until none
 * has a better node. It first moves from the node with the most instances of the service, then from the fullest node.
 */
function spread(search: Search, units: readonly Unit[]): void {
  const fleet = search.context.fleet();
  const byService = Map.groupBy(units, ({ group, members }) => (group ? group : members[0]?.request.service));
  for (const serviceUnits of byService.values()) {
    const replicasOnNode = ({ members, node }: Unit): number =>
      fleet.use(node)?.byService.get(members[0]?.request.service ?? '') ?? 0;
    // One unit of each node, if possible one that has not moved yet.
    const candidates = (): Unit[] =>
      [...Map.groupBy(serviceUnits, ({ node }) => node).values()]
        .flatMap((onNode) => onNode.find((unit) => !search.left.has(unit)) ?? onNode.slice(0, 1))
        .sort((a, b) => replicasOnNode(b) - replicasOnNode(a) || loadOf(search, b) - loadOf(search, a));

    // Each move changes the order, so the candidates are listed again after the first that moves.
    let hasMoved = true;
    while (hasMoved) hasMoved = candidates().some((unit) => addStep(search, unit, betterNode(search, unit)));
  }
}

/** Adds steps that even out the numbers of instances: from the fullest nodes down, units move to emptier nodes. */
function level(search: Search, units: readonly Unit[]): void {
  const maxLoad = units.reduce((max, unit) => Math.max(max, loadOf(search, unit)), 0);
  for (let load = maxLoad; load > 1; load--)
    for (const unit of units) if (loadOf(search, unit) === load) addStep(search, unit, emptierNode(search, unit));
}

/** Returns the number of instances on a unit's node. */
function loadOf({ context }: Search, { node }: Unit): number {
  return context.fleet().use(node)?.instances ?? 0;
}

function betterNode(search: Search, unit: Unit): string | undefined {
  return targetNodesOf(search, unit, 'better').find((use) => mayGoTo(search, unit, use))?.view.id;
}

/**
 * Returns a node that suits a unit as well as its own, and that has fewer instances even with the unit than its own has
 * now.
 */
function emptierNode(search: Search, unit: Unit): string | undefined {
  const maxInstances = loadOf(search, unit) - unit.members.length;
  const isEmptier = (use: NodeUse): boolean => use.instances < maxInstances && mayGoTo(search, unit, use);
  return search.context.fleet().uses.some(isEmptier)
    ? targetNodesOf(search, unit, 'as-good').find(isEmptier)?.view.id
    : undefined;
}

/**
 * Checks whether a unit may go to a node: never back to one that it left, as preferences may conflict, and with data
 * only once.
 */
function mayGoTo({ left }: Search, unit: Unit, { view }: NodeUse): boolean {
  return unit.group ? !left.has(unit) : !left.get(unit)?.includes(view.id);
}

/**
 * Adds the step that moves a unit to the node `to`, and updates the simulated usage of both nodes. Returns false, and
 * does nothing, if `to` is undefined or the plan has its maximum of steps.
 */
function addStep({ context, left, moves, placers, steps }: Search, unit: Unit, to: string | undefined): boolean {
  const { group, members, node: from } = unit;
  const first = group?.slots[0] ?? members[0]?.request;
  if (to === undefined || !first || steps.length === maxSteps) return false;

  const step = { service: first.service, slot: first.slot, from, to };
  steps.push({ ...step, ...(group && { data_of: group.slots.map(slotName) }) });
  if (group)
    moves.push(newMove({ ...step, trigger: 'operator', volumes: [...group.volumes] }, '', context.snapshot.nowMs));

  placers.clear();
  for (const { of, request } of members) {
    context.fleet().count(from, request.service, request.resources, -1);
    context.fleet().count(to, request.service, request.resources, 1);
    of.nodes.set(request.slot, to);
    context.disks.add(to, request.disks);
  }
  left.set(unit, [...(left.get(unit) ?? []), from]);
  unit.node = to;
  return true;
}

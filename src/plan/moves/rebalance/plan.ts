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

/** Plans the steps that spread instances more evenly, and lists the services that must stay, with the reason. */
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
  for (let before = -1; before < search.steps.length; ) {
    before = search.steps.length;
    spread(search, units);
    if (before === search.steps.length) level(search, unpacked);
  }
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
 * Sorts slots into `units` that may move (those without data first) and `fixed` ones. `stays`: the services that are
 * not settled.
 */
function collectUnits(context: PlanContext, { options, services, withData }: RebalanceRequest) {
  const { tables } = context.snapshot;
  const settled = new Map<string, Settled | string>();
  const find = (name: string): Settled | string =>
    settled.get(name) ?? settled.set(name, settledService(context, name)).get(name) ?? '';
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
 * Moves units to nodes that suit their services better, first from the nodes with the most instances of the service.
 */
function spread(search: Search, units: readonly Unit[]): void {
  const fleet = search.context.fleet();
  const byService = Map.groupBy(units, ({ group, members }) => (group ? group : members[0]?.request.service));
  for (const own of byService.values()) {
    const crowd = ({ members, node }: Unit): number =>
      fleet.use(node)?.byService.get(members[0]?.request.service ?? '') ?? 0;
    const sources = (): Unit[] =>
      [...Map.groupBy(own, ({ node }) => node).values()]
        .flatMap((same) => same.find((unit) => !search.left.has(unit)) ?? same.slice(0, 1))
        .sort((a, b) => crowd(b) - crowd(a) || loadOf(search, b) - loadOf(search, a));
    while (sources().some((unit) => move(search, unit, betterNode(search, unit))));
  }
}

/** Evens out the numbers of instances, from the fullest nodes down. */
function level(search: Search, units: readonly Unit[]): void {
  for (let load = units.reduce((max, unit) => Math.max(max, loadOf(search, unit)), 0); load > 1; load--)
    for (const unit of units) if (loadOf(search, unit) === load) move(search, unit, emptierNode(search, unit));
}

function loadOf({ context }: Search, { node }: Unit): number {
  return context.fleet().use(node)?.instances ?? 0;
}

function betterNode(search: Search, unit: Unit): string | undefined {
  return targetNodesOf(search, unit, 'better').find((use) => isNew(search, unit, use))?.view.id;
}

function emptierNode(search: Search, unit: Unit): string | undefined {
  const maxInstances = loadOf(search, unit) - unit.members.length;
  const isEmptier = (use: NodeUse): boolean => use.instances < maxInstances && isNew(search, unit, use);
  return search.context.fleet().uses.some(isEmptier)
    ? targetNodesOf(search, unit, 'as-good').find(isEmptier)?.view.id
    : undefined;
}

/**
 * Checks whether a unit may go to a node: never back to one that it left, as preferences may conflict, and with data
 * only once.
 */
function isNew({ left }: Search, unit: Unit, { view }: NodeUse): boolean {
  return unit.group ? !left.has(unit) : !left.get(unit)?.includes(view.id);
}

/** Adds a step, and counts the unit on its new node. Returns whether it did. */
function move({ context, left, moves, placers, steps }: Search, unit: Unit, to: string | undefined): boolean {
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

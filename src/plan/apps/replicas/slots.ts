// The slots of a managed service: which ones it keeps, and the state of each.
// Guarantees: pure. If there are more slots than replicas, slots that are not ready end first, then those on the nodes
// with the most instances, then the highest numbers. If instances have data, their nodes do not matter. A slot with a
// broken record stays, as its content is unknown.
import { dataVolumes } from '#model/volumes/mounts.ts';
import type { Entry, InvalidRecord } from '#model/store/entry.ts';
import type { Assignment } from '#model/core/generated.ts';
import type { BlockedSlot } from '#plan/core/cluster/status.ts';
import { type Classified, classifyInstance } from './classify.ts';
import type { InstanceView } from '#plan/apps/instances/instance-views.ts';
import type { ManagedService } from './managed-service.ts';

/** An instance in a slot. */
export interface Occupant extends Pick<Classified, 'cause' | 'state'> {
  view: InstanceView;
}

/**
 * surplus: there are more slots than replicas. filled: an instance is as desired; others in the slot end. unknown: a
 * record is broken, or was deleted by hand. unreported: its instance was restored, and its agent has not reported it
 * yet. needsSuccessor: a successor replaces its instances. empty: it has no instance.
 */
export type SlotState = 'surplus' | 'filled' | 'unknown' | 'unreported' | 'needsSuccessor' | 'empty';

/** One of the numbered replicas of a service, with the instances in it. */
export interface Slot {
  number: number;
  state: SlotState;
  /** Instances that are not ending. */
  occupants: readonly Occupant[];
  /** The instance that fills it. */
  filler?: InstanceView;
}

/** The result of `classifySlots`. */
export interface Classification {
  /** In the order of the actions on them. */
  slots: Slot[];
  blocked: BlockedSlot[];
}

/**
 * Chooses the slots to keep, with their states. `orphans`: assignments whose instance record was deleted by hand; they
 * may still run.
 */
export function classifySlots(managed: ManagedService, orphans: readonly Entry<Assignment>[]): Classification {
  const { parts, replicas } = managed;
  const candidates = new Map<number, Candidate>();
  const blocked: BlockedSlot[] = [];
  for (const view of parts.instances) {
    // A lower slot without an instance must not take the place of a held one: it has other data.
    if (view.record.held && view.record.slot !== undefined) getOrAddCandidate(candidates, view.record.slot);
    if (view.record.slot === undefined || (view.isEnding && !view.staysAsIs) || view.gone) continue;
    const { blocked: reason, cause, state } = classifyInstance(managed, view);
    if (reason) blocked.push(reason);
    const slot = getOrAddCandidate(candidates, view.record.slot);
    slot.occupants.push({ view, state, cause });
    slot.isUnknown ||= view.staysAsIs;
  }
  for (const { record } of orphans)
    if (record.slot !== undefined && record.desired === 'running')
      getOrAddCandidate(candidates, record.slot).isUnknown = true;
  const brokenSlots = parts.broken.map((record) => slotOfBroken(parts.name, record));
  for (const number of brokenSlots) if (number !== undefined) getOrAddCandidate(candidates, number).isUnknown = true;
  if (managed.slotNodes) return { slots: slotsOnNodes(candidates, managed.slotNodes), blocked };
  // A broken record whose slot is unknown still takes the place of one replica.
  const slotsToKeep = Math.max(0, replicas - brokenSlots.filter((number) => number === undefined).length);
  return { slots: chooseSlots(candidates, slotsToKeep, managed.beside), blocked };
}

interface Candidate {
  number: number;
  occupants: Occupant[];
  /** It has a broken record, or its instance runs without a record because an operator deleted it. */
  isUnknown: boolean;
}

function getOrAddCandidate(found: Map<number, Candidate>, number: number): Candidate {
  let slot = found.get(number);
  if (!slot) {
    slot = { number, occupants: [], isUnknown: false };
    found.set(number, slot);
  }
  return slot;
}

/**
 * Chooses which of the occupied slots stay within `room`, and fills the rest with empty slots. The others are surplus.
 */
function chooseSlots(found: ReadonlyMap<number, Candidate>, room: number, beside: readonly InstanceView[]): Slot[] {
  const all = [...found.values()];
  // The order matters only if some slots must end.
  const ordered = all.length > room ? spreadOverNodes(all.sort(byWorth)) : all;
  const surplus = ordered.slice(room).reverse();
  const kept = ordered.slice(0, room).sort((a, b) => a.number - b.number);
  // A canary shares its slot with the instance that it replaces after the promotion.
  const shared = [...new Set(beside.flatMap(({ record }) => record.slot ?? []))].filter((number) => !found.has(number));
  const free = new Set(shared.sort((a, b) => a - b).slice(0, room - kept.length));
  for (let number = 0; kept.length + free.size < room; number++) if (!found.has(number)) free.add(number);
  const empty = [...free].map((number): Slot => ({ number, state: 'empty', occupants: [] }));
  return [
    ...surplus.map(({ number, occupants }): Slot => ({ number, state: 'surplus', occupants })),
    ...kept.map(stateOf),
    ...empty,
  ];
}

/**
 * Returns a global service's slots. An instance with data on a failed node stays, so that no second one starts if the
 * node returns.
 */
function slotsOnNodes(found: ReadonlyMap<number, Candidate>, slotNodes: ReadonlyMap<number, string>): Slot[] {
  const stays = ({ state, view }: Occupant): boolean => view.failedWithNode && state === 'current';
  const surplus = [...found.values()]
    .filter(({ number }) => !slotNodes.has(number))
    .map(
      ({ number, occupants }): Slot => ({
        number,
        state: 'surplus',
        occupants: occupants.filter((occupant) => !stays(occupant)),
      }),
    );
  const numbers = [...slotNodes.keys()].sort((a, b) => a - b);
  const empty = numbers
    .filter((number) => !found.has(number))
    .map((number): Slot => ({ number, state: 'empty', occupants: [] }));
  // A node without an instance comes first: a rollout must not use up the starts.
  return [...surplus, ...empty, ...numbers.flatMap((number) => found.get(number) ?? []).map(stateOf)];
}

function stateOf({ isUnknown, number, occupants }: Candidate): Slot {
  const filler = fillerOf(occupants);
  if (filler) return { number, state: 'filled', occupants, filler };
  if (isUnknown) return { number, state: 'unknown', occupants };
  return { number, state: occupants.some(({ view }) => view.unreported) ? 'unreported' : 'needsSuccessor', occupants };
}

/**
 * Orders slots by which to keep first: unknown, placed by hand, ready, perhaps ready, on a living node; then the lowest
 * number.
 */
function byWorth(a: Candidate, b: Candidate): number {
  return worth(b) - worth(a) || a.number - b.number;
}

/** Orders equal slots so that the kept ones stay spread: first one on each node, then a second one on each. */
function spreadOverNodes(ordered: Candidate[]): Candidate[] {
  const views = ordered.flatMap(({ occupants }) => occupants.map(({ view }) => view));
  if (views.some(({ assignment }) => dataVolumes(assignment?.record.run).length > 0)) return ordered;
  const counts = new Map<string | undefined, number>();
  const turns = new Map<Candidate, number>();
  for (const slot of ordered) {
    const node = slot.occupants.at(-1)?.view.node.id;
    const turn = counts.get(node) ?? 0;
    counts.set(node, turn + 1);
    turns.set(slot, turn);
  }
  return ordered.sort(
    (a, b) => worth(b) - worth(a) || (turns.get(a) ?? 0) - (turns.get(b) ?? 0) || a.number - b.number,
  );
}

/** Scores how much a slot is worth keeping. Each property outweighs all that follow it. */
function worth(slot: Candidate): number {
  if (slot.isUnknown) return 16;
  const hasOccupant = (test: (view: InstanceView) => boolean): boolean => slot.occupants.some(({ view }) => test(view));
  return (
    (hasOccupant((view) => view.record.pinned === true) ? 8 : 0) +
    (hasOccupant((view) => view.ready) ? 4 : 0) +
    (hasOccupant((view) => view.mayServe) ? 2 : 0) +
    (hasOccupant((view) => !view.failedWithNode) ? 1 : 0)
  );
}

/** Returns the slot of an instance with a broken record, if the controller generated its id. */
function slotOfBroken(service: string, broken: InvalidRecord): number | undefined {
  const found = /^(.*)-(\d{1,9})-[0-9a-f]{6}$/.exec(broken.ids['instance_id'] ?? '');
  return found && (found[1] === service || service.startsWith(found[1] ?? '')) ? Number(found[2]) : undefined;
}

/**
 * Returns the current instance that fills a slot: one that stays as it is, else a ready one, else one placed by hand,
 * else the oldest. Never a draining one, which counts as current while its assignment is broken.
 */
function fillerOf(occupants: readonly Occupant[]): InstanceView | undefined {
  const current = occupants.filter(({ state, view }) => state === 'current' && !view.isEnding).map(({ view }) => view);
  return current.sort(
    (a, b) => Number(b.staysAsIs) - Number(a.staysAsIs) || Number(b.ready) - Number(a.ready) || byOrigin(a, b),
  )[0];
}

/**
 * Returns the instance that serves a slot until its successor does: an available one, else a ready one, else one that
 * may serve.
 */
export function servingInstanceOf(living: readonly Occupant[]): InstanceView | undefined {
  return living
    .map(({ view }) => view)
    .sort(
      (a, b) =>
        Number(b.available) - Number(a.available) ||
        Number(b.ready) - Number(a.ready) ||
        Number(b.mayServe) - Number(a.mayServe) ||
        byOrigin(a, b),
    )[0];
}

/** Orders instances: those placed by hand first, then the oldest. */
function byOrigin(a: InstanceView, b: InstanceView): number {
  return (
    Number(b.record.pinned ?? false) - Number(a.record.pinned ?? false) ||
    a.entry.createRevision - b.entry.createRevision ||
    (a.id < b.id ? -1 : 1)
  );
}

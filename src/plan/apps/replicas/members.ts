// The members of a service with a replicated volume: which one may start empty, in which order they stop, and when one
// is rebuilt (ADR 33).
// Guarantees: only the seed starts without a copy while no primary is ready, and no other slot then has a copy or a
// member. A slot abandons its copy only while another one is the ready primary, and one slot at a time. A record names
// the copy of the ready primary; any other member without a record ends. A ready member stops only while all others are
// ready. Members with different volumes never run together.
import type { Volume } from '#model/core/generated.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import type { Entry } from '#model/store/entry.ts';
import { replicatedVolumeOf, volumeOfSlot } from '#model/volumes/mounts.ts';
import { statusOfStep } from '#model/volumes/orders.ts';
import { exists, type InstanceView } from '#plan/apps/instances/instance-views.ts';
import { deletionOf } from '#plan/apps/services/ending.ts';
import { agentAbsentGuard, planAction, replace } from '#plan/core/cluster/context.ts';
import type { NodeView } from '#plan/core/cluster/node-view.ts';
import { subsetOf } from '#plan/core/observed-instance.ts';
import { heldUntilMs } from '#plan/nodes/disconnect.ts';
import { missingCopies, withoutCopies } from '#plan/volumes/copies.ts';
import { hasHeldInstance } from '#plan/volumes/holds.ts';
import { concerns } from '#plan/volumes/move-record.ts';
import { volumeWrites } from '#plan/volumes/placement.ts';
import { abandonWrites, asideOrderOf, asideWrites, replicaCopiesOf } from '#plan/volumes/replicated.ts';
import type { ManagedService } from './managed-service.ts';
import { whyNotPlaceable } from '#plan/nodes/node-health.ts';

const replicatedSourceOf = ({ decision }: ManagedService): string | undefined =>
  replicatedVolumeOf(decision.target.spec.run)?.source;

const copiesOf = ({ context, decision, service }: ManagedService): Entry<Volume>[] =>
  replicaCopiesOf(context.snapshot.tables, { name: service.name, run: decision.target.spec.run });

/** Checks whether an instance has a replicated volume. */
export const isMember = ({ assignment }: InstanceView): boolean =>
  replicatedVolumeOf(assignment?.record.run) !== undefined;

/** Checks whether an instance has other data than the next ones, as a single server has before its first replica. */
function hasOtherData(managed: ManagedService, { assignment }: InstanceView): boolean {
  return assignment !== undefined && replicatedVolumeOf(assignment.record.run)?.source !== replicatedSourceOf(managed);
}

const isPrimary = (view: InstanceView): boolean =>
  isMember(view) && subsetOf(view.record) === view.assignment?.record.subsets?.[0]?.name;

/** Returns the members that are known to be the primary, or to follow one. */
const readyMembersOf = (managed: ManagedService): InstanceView[] =>
  managed.running.filter((view) => view.ready && view.node.health === 'alive' && !hasOtherData(managed, view));

/** Checks whether a member runs on a copy that no record names. An unreadable record may name it. */
function isReleased({ context, service }: ManagedService, view: InstanceView): boolean {
  const { invalid, volumes } = context.snapshot.tables;
  const slot = String(view.record.slot);
  const isRecorded = volumes.get(service.name)?.get(slot)?.record.node_id === view.node.id;
  return isMember(view) && !isRecorded && !invalid.has(context.key('volume', service.name, slot));
}

/** Checks whether a node has the order to set the copy of a slot aside. */
function isSetAside(managed: ManagedService, slot: number | undefined, node: string): boolean {
  const copy = { service: managed.service.name, node, source: volumeOfSlot(replicatedSourceOf(managed) ?? '', slot) };
  return asideOrderOf(managed.context.snapshot.tables, copy) !== undefined;
}

/** Returns why a member can't continue, whatever its revision. */
export function whyMemberEnds(managed: ManagedService, view: InstanceView): string | undefined {
  if (isReleased(managed, view)) return 'its slot is released';
  const mustSeed = isMember(view) && !view.assignment?.record.is_seed && isSeed(managed, view.record.slot ?? -1);
  return mustSeed ? 'no other slot has a copy of its data' : undefined;
}

/** Checks whether an empty member in this slot would find a primary to clone. */
function hasPrimary(managed: ManagedService, slot: number | undefined): boolean {
  return readyMembersOf(managed).some(
    (view) => view.record.slot !== slot && isPrimary(view) && whyMemberEnds(managed, view) === undefined,
  );
}

/**
 * Checks whether a slot is the seed, from which the other members clone the data: it has the only copy, or is slot 0
 * while none has one, and no other slot has an instance. False if a record is unreadable, as it may be a copy.
 */
export function isSeed(managed: ManagedService, slot: number): boolean {
  const { context, parts, service } = managed;
  const isBroken = [...context.snapshot.tables.invalid.values()].some(({ ids }) => ids['service'] === service.name);
  if (replicatedSourceOf(managed) === undefined || isBroken || parts.orphans.length > 0) return false;
  const slots = copiesOf(managed).map(({ record }) => Number(record.slot));
  const isAlone = slots.length === 0 ? slot === 0 : slots.every((candidate) => candidate === slot);
  return isAlone && !parts.instances.some((view) => view.record.slot !== slot && exists(view));
}

/** Returns what the next member of a slot waits for, on any node. */
export function memberWait(managed: ManagedService, slot: number): Explained | undefined {
  const { parts, service } = managed;
  if (!replicatedVolumeOf(service.run)) return undefined;
  const foreign = parts.instances.find((view) => exists(view) && hasOtherData(managed, view));
  if (foreign) return explain('member_waits', { problem: `the end of ${foreign.id}` });
  // The revision of a single server runs until its successor has an image.
  if (replicatedSourceOf(managed) === undefined)
    return slot === 0 ? undefined : explain('member_waits', { problem: 'the new revision' });
  const copies = copiesOf(managed).map(({ record }) => Number(record.slot));
  // After a restore, it would join the members that still stop.
  // This slot has the only copy.
  if (copies.join() === String(slot) && !isSeed(managed, slot) && !hasPrimary(managed, slot))
    return explain('member_waits', { problem: 'the end of the other members' });
  if (copies.includes(slot) || isSeed(managed, slot) || hasPrimary(managed, slot)) return undefined;
  return explain('member_waits', { problem: 'a primary to clone' });
}

/** Returns why a slot has no member while the node with its copy is failed or drained. */
export function whyMemberAbsent(managed: ManagedService, slot: number, id: string): Explained | undefined {
  const node = managed.context.nodes.get(id);
  if (replicatedSourceOf(managed) === undefined || (node.health !== 'failed' && node.intent !== 'draining'))
    return undefined;
  // The primary may run without its agent.
  if (readyMembersOf(managed).length > 0) return explain('member_absent', { node: id, problem: whyNotPlaceable(node) });
  return node.health === 'failed'
    ? explain('member_lost', { node: id, volume: `${managed.service.name}/${slot}` })
    : undefined;
}

/**
 * Returns what an empty member waits for on a node that has a previous copy of its slot, and orders the node to set
 * that aside.
 */
export function oldCopyWait(managed: ManagedService, slot: number, node: string): Explained | undefined {
  const { context, service } = managed;
  const { tables } = context.snapshot;
  const name = replicatedSourceOf(managed);
  if (name === undefined) return undefined;
  const copy = { service: service.name, node, source: volumeOfSlot(name, slot) };
  const order = asideOrderOf(tables, copy);
  const hasUnrecordedCopy =
    tables.nodes.get(node)?.record.volumes?.includes(copy.source) && !context.disks.isRecorded(node, copy.source);
  if (order ? statusOfStep(order)?.state === 'done' : !hasUnrecordedCopy || isSeed(managed, slot)) return undefined;
  const writes = asideWrites(context, copy);
  if (writes[0])
    planAction(
      context,
      'member_rebuild',
      context.key('volume', service.name, String(slot)),
      `slot ${slot} starts empty on node ${node}`,
      writes,
    );
  const failure = order && statusOfStep(order)?.problem;
  return explain('member_waits', {
    problem: `node ${node} to set its previous copy aside${failure ? `: ${failure}` : ''}`,
  });
}

/**
 * Decides whether a member of a replicated service stops `now` or `later`; undefined leaves that to the budget.
 * Standbys stop before the primary, so that it switches over once. If all stop, members without a volume record are the
 * first, and slot 0 is the last: it then has every write, for an upgrade or a backup.
 */
export function turnToStop(
  managed: ManagedService,
  view: InstanceView,
  hasStoppedOne: boolean,
): 'now' | 'later' | undefined {
  const { context, decision, parts, replicas, service } = managed;
  if (view.failedWithNode || (!isMember(view) && replicatedSourceOf(managed) === undefined)) return undefined;
  const others = parts.instances.filter(
    (instance) => instance !== view && !instance.stranded && instance.node.health === 'alive',
  );
  // A lower rank stops first.
  const rankOf = (member: InstanceView): number => {
    if (isReleased(managed, member)) return isPrimary(member) ? -1 : -2;
    if (replicas === 0 && member.record.slot === 0) return 2;
    return isPrimary(member) ? 1 : 0;
  };
  const stopEarlier = others.filter((candidate) => exists(candidate) && rankOf(candidate) < rankOf(view));
  if (replicas === 0) return stopEarlier.length > 0 ? 'later' : 'now';
  const ready = readyMembersOf(managed);
  // It would delay the seed, or serve data that a restore has replaced.
  if (isReleased(managed, view) && (ready.length === 0 || isSetAside(managed, view.record.slot, view.node.id)))
    return 'now';
  const isOutdated = (view: InstanceView): boolean =>
    isReleased(managed, view) || decision.isOutdated(view.record.revision, view.mayServe);
  if (hasOtherData(managed, view) || (view.node.intent !== 'draining' && isSeed(managed, view.record.slot ?? -1)))
    return 'now';
  if (view.ready && (ready.length < replicas || (isOutdated(view) && stopEarlier.some(isOutdated)))) return 'later';
  // A member that is not ready may still have a vote. So it waits from the stop of another one until the successor has
  // started.
  const isReplaced = (view: InstanceView): boolean =>
    view.isEnding || (view.record.state === 'starting' && !isOutdated(view));
  const awaitsAside = ({ health, id }: NodeView): boolean =>
    health === 'alive' && Array.from({ length: replicas }).some((_, slot) => isSetAside(managed, slot, id));
  const isOtherMemberChanging =
    hasStoppedOne ||
    others.some(isReplaced) ||
    hasHeldInstance(context, service.name) ||
    context.nodes.known.some(awaitsAside);
  return isOtherMemberChanging && (ready.length > 0 || view.record.started) ? 'later' : undefined;
}

/**
 * Plans at most one correction of a replicated service's records, and returns whether it has. It removes `is_seed` once
 * another slot has a copy, or writes the volume record again for a primary whose slot was released.
 */
export function recordPrimary(managed: ManagedService): boolean {
  const { context } = managed;
  for (const view of managed.running) {
    const { assignment, node, record } = view;
    if (!assignment || !isMember(view)) continue;
    const { is_seed: wasSeed, ...withoutSeed } = assignment.record;
    // If it is alone again later, only a new instance begins the data again.
    if (wasSeed && copiesOf(managed).some((copy) => Number(copy.record.slot) !== record.slot)) {
      planAction(context, 'assignment_write', assignment.key, 'it is no longer the only member', [
        replace(assignment, withoutSeed),
      ]);
      return true;
    }
    // Its machine has returned after the release. A seed would lack the writes that it accepts now.
    const isOnlyPrimary =
      readyMembersOf(managed).includes(view) && isPrimary(view) && !hasPrimary(managed, record.slot);
    if (
      isOnlyPrimary &&
      managed.replicas > 0 &&
      isReleased(managed, view) &&
      !isSetAside(managed, record.slot, node.id)
    ) {
      const reason = `${view.id} is the primary, so its slot is not released`;
      planAction(context, 'assignment_write', assignment.key, reason, volumeWrites(context, withoutSeed));
      return true;
    }
  }
  return false;
}

/**
 * Lets one slot of a replicated service abandon its copy and clone the primary again, if that copy is missing, or its
 * node is failed or drained. `hasSpare`: whether a node has room for the slot. Returns whether it planned that.
 */
export function rebuildMember(managed: ManagedService, hasSpare: (slot: number) => boolean): boolean {
  const { context, decision, parts, replicas, service } = managed;
  if (replicatedSourceOf(managed) === undefined) return false;
  const records = [...(context.snapshot.tables.volumes.get(service.name)?.values() ?? [])].sort((a, b) =>
    a.key < b.key ? -1 : 1,
  );
  for (const entry of records) {
    const slot = Number(entry.record.slot);
    const node = context.nodes.get(entry.record.node_id);
    if (
      !hasPrimary(managed, slot) ||
      context.moves.underWay.some((move) => concerns(move, { service: service.name, slot }))
    )
      continue;
    const slotInstances = parts.instances.filter(({ record }) => record.slot === slot);
    const missing = slotInstances
      .flatMap(({ record }) => missingCopies(record))
      .filter((source) => entry.record.copies?.[source] !== undefined);
    if (missing.length > 0) {
      const reason = `node ${node.id} lacks the copy; the member starts empty`;
      planAction(context, 'member_rebuild', entry.key, reason, [replace(entry, withoutCopies(entry.record, missing))]);
      return true;
    }
    const isFailed = node.health === 'failed' && heldUntilMs(service, node, context) === undefined;
    const isDrained = node.health === 'alive' && node.intent === 'draining' && slotInstances.length === 0;
    const isVacant = slotInstances.every((view) => view.failedWithNode && !view.staysAsIs && !view.record.pinned);
    if (!(isFailed || isDrained) || !isVacant || node.entry?.record.leave_data || slot >= replicas) continue;
    // The spare is meant for the slot that has abandoned its copy before.
    if (records.length < replicas || !hasSpare(slot)) continue;
    const writes = [...slotInstances.flatMap(deletionOf), ...abandonWrites(context, decision.target.spec, entry)];
    const reason = `node ${node.id} is ${isFailed ? 'failed' : 'drained'}; the member starts empty on another node`;
    planAction(context, 'member_rebuild', entry.key, reason, writes, isFailed ? agentAbsentGuard(context, node) : []);
    return true;
  }
  return false;
}

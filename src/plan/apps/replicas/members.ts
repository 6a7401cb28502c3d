// The members of a service with a replicated volume: which one may start empty, in which order they stop, and when one is rebuilt (ADR 33).
// Guarantees: only the seed starts without a copy while no primary is ready. A slot abandons its copy only while another one is the ready
// primary, and one slot at a time. Members with different volumes never run together.
import type { Volume } from '#model/core/generated.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import type { Entry } from '#model/store/entry.ts';
import { replicatedVolumeOf, volumeOfSlot } from '#model/volumes/mounts.ts';
import { statusOfStep } from '#model/volumes/orders.ts';
import { exists, type InstanceView } from '#plan/apps/instances/instance-views.ts';
import { deletionOf } from '#plan/apps/services/ending.ts';
import { agentAbsentGuard, planAction, replace } from '#plan/core/cluster/context.ts';
import { subsetOf } from '#plan/core/observed-instance.ts';
import { heldUntilMs } from '#plan/nodes/disconnect.ts';
import { missingCopies, withoutCopies } from '#plan/volumes/copies.ts';
import { concerns } from '#plan/volumes/move-record.ts';
import { abandonWrites, asideOrderOf, asideWrites, replicaCopiesOf } from '#plan/volumes/replicated.ts';
import type { ManagedService } from './managed-service.ts';
import { whyNotPlaceable } from '#plan/nodes/node-health.ts';

const sourceOf = ({ decision }: ManagedService): string | undefined => replicatedVolumeOf(decision.target.spec.run)?.source;

const copiesOf = ({ context, decision, service }: ManagedService): Entry<Volume>[] =>
  replicaCopiesOf(context.snapshot.tables, { name: service.name, run: decision.target.spec.run });

/** Checks whether an instance has a replicated volume. */
export const isMember = ({ assignment }: InstanceView): boolean => replicatedVolumeOf(assignment?.record.run) !== undefined;

/** Checks whether an instance has other data than the next ones, as a single server has before its first replica. */
function isForeign(managed: ManagedService, { assignment }: InstanceView): boolean {
  return assignment !== undefined && replicatedVolumeOf(assignment.record.run)?.source !== sourceOf(managed);
}

const isPrimary = (view: InstanceView): boolean => isMember(view) && subsetOf(view.record) === view.assignment?.record.subsets?.[0]?.name;

/** Checks whether an empty member in this slot would find a primary to clone. */
function hasPrimary(managed: ManagedService, slot: number | undefined): boolean {
  const isLive = (view: InstanceView): boolean => view.ready && view.node.health === 'alive' && !isForeign(managed, view);
  return managed.running.some((view) => view.record.slot !== slot && isLive(view) && isPrimary(view));
}

/** Checks whether a slot begins the data: it has the only copy, or is slot 0 while none has one. An unreadable record may be a copy. */
export function isSeed(managed: ManagedService, slot: number): boolean {
  const { context, parts, service } = managed;
  const isBroken = [...context.snapshot.tables.invalid.values()].some(({ ids }) => ids['service'] === service.name);
  if (sourceOf(managed) === undefined || isBroken || parts.orphans.length > 0) return false;
  const slots = copiesOf(managed).map(({ record }) => Number(record.slot));
  const isAlone = slots.length === 0 ? slot === 0 : slots.every((one) => one === slot);
  return isAlone && !parts.instances.some((view) => view.record.slot !== slot && exists(view));
}

/** Returns what the next member of a slot waits for, on any node. */
export function memberWait(managed: ManagedService, slot: number): Explained | undefined {
  const { parts, service } = managed;
  if (!replicatedVolumeOf(service.run)) return undefined;
  const foreign = parts.instances.find((view) => exists(view) && isForeign(managed, view));
  if (foreign) return explain('member_waits', { problem: `the end of ${foreign.id}` });
  // The revision of a single server runs until its successor has an image.
  if (sourceOf(managed) === undefined) return slot === 0 ? undefined : explain('member_waits', { problem: 'the new revision' });
  const copies = copiesOf(managed).map(({ record }) => Number(record.slot));
  // After a restore, it would join the members that still stop.
  if (copies.join() === String(slot) && !isSeed(managed, slot) && !hasPrimary(managed, slot))
    return explain('member_waits', { problem: 'the end of the other members' });
  if (copies.includes(slot) || isSeed(managed, slot) || hasPrimary(managed, slot)) return undefined;
  return explain('member_waits', { problem: 'a primary to clone' });
}

/** Returns why a slot has no member while the node with its copy is failed or drained. */
export function whyMemberAbsent(managed: ManagedService, slot: number, id: string): Explained | undefined {
  const node = managed.context.nodes.get(id);
  if (sourceOf(managed) === undefined || (node.health !== 'failed' && node.intent !== 'draining')) return undefined;
  if (hasPrimary(managed, slot)) return explain('member_absent', { node: id, problem: whyNotPlaceable(node) });
  return node.health === 'failed' ? explain('member_lost', { node: id, volume: `${managed.service.name}/${slot}` }) : undefined;
}

/** Returns what an empty member waits for on a node that has a previous copy of its slot, and orders the node to set that aside. */
export function oldCopyWait(managed: ManagedService, slot: number, node: string): Explained | undefined {
  const { context, service } = managed;
  const { tables } = context.snapshot;
  const name = sourceOf(managed);
  if (name === undefined) return undefined;
  const copy = { service: service.name, node, source: volumeOfSlot(name, slot) };
  const order = asideOrderOf(tables, copy);
  const isLeft = tables.nodes.get(node)?.record.volumes?.includes(copy.source) && !context.disks.isRecorded(node, copy.source);
  if (order ? statusOfStep(order)?.state === 'done' : !isLeft || isSeed(managed, slot)) return undefined;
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
  return explain('member_waits', { problem: `node ${node} to set its previous copy aside${failure ? `: ${failure}` : ''}` });
}

/**
 * Decides whether a member stops `now`, `later`, or within the budget. Standbys stop before the primary, so that it switches over once. If
 * all stop, slot 0 is the last: it then has every write, for an upgrade or a backup.
 */
export function turnToStop(managed: ManagedService, view: InstanceView, hasStoppedOne: boolean): 'now' | 'later' | undefined {
  const { decision, parts, replicas } = managed;
  if (view.failedWithNode || (!isMember(view) && sourceOf(managed) === undefined)) return undefined;
  const others = parts.instances.filter((one) => one !== view && exists(one) && one.node.health === 'alive');
  const rankOf = (one: InstanceView): number => (replicas === 0 && one.record.slot === 0 ? 2 : Number(isPrimary(one)));
  const earlier = others.filter((one) => rankOf(one) < rankOf(view));
  if (replicas === 0) return earlier.length > 0 ? 'later' : 'now';
  const isOutdated = ({ mayServe, record }: InstanceView): boolean => decision.isOutdated(record.revision, mayServe);
  if (isForeign(managed, view) || (view.node.intent !== 'draining' && isSeed(managed, view.record.slot ?? -1))) return 'now';
  if (view.ready && isOutdated(view) && earlier.some(isOutdated)) return 'later';
  // A member that is not ready still has a vote.
  const isBusy = hasStoppedOne || others.some((one) => one.isEnding || (one.record.state === 'starting' && !isOutdated(one)));
  return isBusy && (view.ready || view.record.started) ? 'later' : undefined;
}

/** Lets a slot abandon a copy that is missing, or whose node is gone or drained. Returns whether one does. */
export function rebuildMember(managed: ManagedService, hasSpare: (slot: number) => boolean): boolean {
  const { context, decision, parts, replicas, service } = managed;
  if (sourceOf(managed) === undefined) return false;
  const records = [...(context.snapshot.tables.volumes.get(service.name)?.values() ?? [])].sort((a, b) => (a.key < b.key ? -1 : 1));
  for (const entry of records) {
    const [slot, node] = [Number(entry.record.slot), context.nodes.get(entry.record.node_id)];
    if (!hasPrimary(managed, slot) || context.moves.underWay.some((move) => concerns(move, { service: service.name, slot }))) continue;
    const own = parts.instances.filter(({ record }) => record.slot === slot);
    const missing = own.flatMap(({ record }) => missingCopies(record)).filter((source) => entry.record.copies?.[source] !== undefined);
    if (missing.length > 0) {
      const reason = `node ${node.id} lacks the copy; the member starts empty`;
      planAction(context, 'member_rebuild', entry.key, reason, [replace(entry, withoutCopies(entry.record, missing))]);
      return true;
    }
    const isGone = node.health === 'failed' && heldUntilMs(service, node, context.snapshot) === undefined;
    const isDrained = node.health === 'alive' && node.intent === 'draining' && own.length === 0;
    const isVacant = own.every((view) => view.failedWithNode && !view.staysAsIs && !view.record.pinned);
    if (!(isGone || isDrained) || !isVacant || node.entry?.record.leave_data || slot >= replicas) continue;
    // The spare is meant for the slot that has abandoned its copy before.
    if (records.length < replicas || !hasSpare(slot)) continue;
    const writes = [...own.flatMap(deletionOf), ...abandonWrites(context, decision.target.spec, entry)];
    const reason = `node ${node.id} is ${isGone ? 'failed' : 'drained'}; the member starts empty on another node`;
    planAction(context, 'member_rebuild', entry.key, reason, writes, isGone ? agentAbsentGuard(context, node) : []);
    return true;
  }
  return false;
}

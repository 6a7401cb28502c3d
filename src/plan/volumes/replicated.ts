// Volumes whose data the instances replicate themselves (ADR 33): which slots have a copy, and how a slot abandons its
// copy. Pure.
// Guarantees: no copy is deleted. A slot that abandons its copy never starts on it again.
import { sha256Hex } from '#model/core/digest.ts';
import type { Service, ServiceStatus, Volume, VolumeOrder } from '#model/core/generated.ts';
import type { Entry } from '#model/store/entry.ts';
import { replicatedVolumeOf, volumeOfSlot } from '#model/volumes/mounts.ts';
import type { RecordWrite } from '#plan/core/cluster/actions.ts';
import { type CoreContext, remove } from '#plan/core/cluster/context.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';

/**
 * Checks whether the instances of a service replicate its data. A single server runs until its successor has an image.
 */
export function isReplicated({ assignments, services }: ClusterTables, service: string): boolean {
  const records = [services.get(service), ...(assignments.get(service)?.values() ?? [])];
  return records.every((entry) => replicatedVolumeOf(entry?.record.run) !== undefined);
}

/**
 * Checks whether a service is ready, with a primary if it needs one, and all of its missing instances wait for a node.
 * A restore can't do more.
 */
export function lacksOnlyNodes({ blocked, conditions, desired, ready, unlisted }: ServiceStatus): boolean {
  const homeless = new Set(
    blocked.flatMap(({ reason, slot }) => (reason === 'no_node' || reason === 'member_absent' ? (slot ?? []) : [])),
  );
  const waiting = homeless.size + (unlisted?.['no_node'] ?? 0);
  return (
    ready > 0 && waiting > 0 && ready + waiting >= desired && !conditions.some(({ type }) => type === 'subset_empty')
  );
}

/** Returns the records of the slots that have a copy of a service's replicated volume. */
export function replicaCopiesOf(
  { volumes }: Pick<ClusterTables, 'volumes'>,
  { name, run }: Pick<Service, 'name' | 'run'>,
): Entry<Volume>[] {
  const volume = replicatedVolumeOf(run);
  if (!volume) return [];
  const has = ({ record }: Entry<Volume>): boolean =>
    record.sources.includes(volumeOfSlot(volume.source, Number(record.slot)));
  return [...(volumes.get(name)?.values() ?? [])].filter(has).sort((a, b) => (a.key < b.key ? -1 : 1));
}

/** The name of a slot's copy on a node. */
export interface SlotCopy {
  service: string;
  node: string;
  source: string;
}

/** Returns the open order that sets a copy aside. */
export function asideOrderOf({ orders }: ClusterTables, { node, source }: SlotCopy): VolumeOrder | undefined {
  const all = [...(orders.get(node)?.values() ?? [])].map(({ record }) => record);
  return all.find(
    ({ step, task, volumes }) => task === 'outdate' && step === 'commit' && volumes[0]?.source === source,
  );
}

/** Returns the order that gives a copy another name, as an outdated volume. It is closed like the orders of a move. */
export function asideWrites(context: CoreContext, copy: SlotCopy): RecordWrite[] {
  const { node, service, source } = copy;
  if (asideOrderOf(context.snapshot.tables, copy)) return [];
  const id = `aside-${sha256Hex(`${context.snapshot.nonce} ${source}`).slice(0, 12)}`;
  const owner = `move/${service}/${id}`;
  const record: VolumeOrder = {
    node_id: node,
    order_id: id,
    owner,
    task: 'outdate',
    step: 'commit',
    volumes: [{ source, service }],
  };
  return [{ key: context.key('volume-order', node, id), record, expect: 0 }];
}

/** Returns the writes after which a slot has no copy, and no node. */
export function abandonWrites(
  context: CoreContext,
  { run }: Pick<Service, 'run'>,
  entry: Entry<Volume>,
): RecordWrite[] {
  const { node_id: node, service, slot } = entry.record;
  const source = volumeOfSlot(replicatedVolumeOf(run)?.source ?? '', Number(slot));
  return [
    remove(entry),
    ...(entry.record.sources.includes(source) ? asideWrites(context, { service, node, source }) : []),
  ];
}

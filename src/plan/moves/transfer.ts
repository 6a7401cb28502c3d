// The orders of a move between two nodes. Pure.
import type { Move, VolumeOrder } from '#model/core/generated.ts';
import { type OrderVolume, statusOfStep } from '#model/volumes/orders.ts';
import { normalizePath } from '#model/core/path.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { usesCopy } from '#plan/volumes/mounts.ts';
import { desiredDisks } from '#plan/volumes/pools.ts';
import { expectedOn } from '#plan/volumes/copies.ts';
import type { Group } from './group.ts';
import { ordersOf, ownerOf } from '#plan/volumes/move-record.ts';
import { nextRevisionOf } from './target.ts';
import { imageToRun } from '#plan/images/reference.ts';

/**
 * Returns the orders that a move between two nodes needs in its phase: the sender's, and then the receiver's. The
 * latter is created once the sender has measured the data. An existing order keeps its status, and gets the current
 * address of its peer. The phase is over when all are done.
 */
export function transferOrders(tables: ClusterTables, move: Move, group: Group): VolumeOrder[] {
  const existing = ordersOf(tables, move).map(({ record }) => record);
  const [send, receive] = ['send', 'receive'].map((task) => existing.find((order) => order.task === task));
  const commonFields = (node: string, peer: string) => {
    const { api_port: port, ip } = tables.nodes.get(peer)?.record ?? {};
    const address = ip !== undefined && port !== undefined && { peer: { node_id: peer, ip, api_port: port } };
    return { node_id: node, order_id: move.move_id, owner: ownerOf(move), ...address };
  };

  const copyStep = move.phase === 'finishing' ? 'final' : 'copy';
  const limit = move.options?.max_bytes_per_s;
  const sender: VolumeOrder = {
    ...(send ?? {
      task: 'send',
      volumes: volumesToSend(tables, group),
    }),
    ...commonFields(group.node, move.to),
    step: move.phase === 'preparing' ? 'prepare' : copyStep,
    ...(limit !== undefined && { max_bytes_per_s: limit }),
  };
  if (receive) return [sender, { ...receive, ...commonFields(move.to, group.node) }];

  const measured = send && statusOfStep(send);
  if (measured?.state !== 'done') return [sender];
  const needs = {
    volumes: volumesOf(tables, group),
    needed_bytes: measured.total_bytes ?? 0,
    images: imagesOf(tables, group),
  };
  return [sender, { ...commonFields(move.to, group.node), task: 'receive', step: 'prepare', ...needs }];
}

/**
 * Returns the volumes of the sender's order. Only those that something still mounts have `copy`, which makes the agent
 * check that they exist: users prune the volumes of earlier revisions.
 */
function volumesToSend(tables: ClusterTables, group: Group): OrderVolume[] {
  const desired = group.slots.map(({ service, slot }) => ({ ...tables.services.get(service)?.record, slot }));
  const consumers = [...group.assignments, ...group.jobs, ...desired];
  return expectedOn(tables, group.node, volumesOf(tables, group)).map(({ copy, pool: _pool, ...volume }) =>
    copy !== undefined && consumers.some((consumer) => usesCopy(consumer, volume.source))
      ? { ...volume, copy }
      : volume,
  );
}

/** Returns the volumes of a group, each with a service that has written it, and its pool on another node. */
export function volumesOf(tables: ClusterTables, { records, volumes }: Group): OrderVolume[] {
  return volumes.flatMap((source) => {
    const isSame = (other: string): boolean => (other.startsWith('/') ? normalizePath(other) : other) === source;
    const owners = records.map(({ record }) => record).filter(({ sources }) => sources.some(isSame));
    const owner = owners.find(({ service }) => tables.services.has(service)) ?? owners[0];
    const pool = owners
      .map((record) => desiredDisks(tables, record)?.[source]?.pool)
      .find((name) => name !== undefined);
    return owner ? { source, service: owner.service, ...(pool !== undefined && { pool }) } : [];
  });
}

/**
 * Returns the images that the target of a move pulls first: the next one of each service with an instance in the group.
 */
function imagesOf(tables: ClusterTables, { assignments }: Group): NonNullable<VolumeOrder['images']> {
  return [...new Set(assignments.map(({ service }) => service))].slice(0, 64).flatMap((name) => {
    const service = tables.services.get(name)?.record;
    const next = service && nextRevisionOf(tables, service);
    const image = next?.spec.run.image;
    const digest = imageToRun(next);
    return image === undefined ? [] : { service: name, image, ...(digest !== undefined && { image_digest: digest }) };
  });
}

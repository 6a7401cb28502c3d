// Decides from which nodes another one gets an image that no registry has: a pushed or a built one. Pure.
// Guarantees: a node gets only an image that one of its assignments or orders names, and a built one only for the stack
// that has built it.
import type { Node, ServiceRevision, VolumeOrder } from '#model/core/generated.ts';
import { imagesOfOrder } from '#model/volumes/orders.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { isImageId } from './reference.ts';

export type ImageSource = NonNullable<VolumeOrder['peer']>;

/** Checks whether other nodes can call the agent of a node. */
export function canSend(node: Node): boolean {
  return node.api_port !== undefined && node.joined_from === undefined;
}

/**
 * Returns the live nodes that have an image and can send it now. Only an image id has senders: others come from a
 * registry.
 */
export function sendersOf(tables: ClusterTables, image = ''): Node[] {
  const nodes = isImageId(image) ? [...tables.nodes.values()].map(({ record }) => record) : [];
  const senders = nodes.filter(
    (node) => node.images?.includes(image) && tables.liveness.has(node.node_id) && canSend(node),
  );
  // A takeover keeps the id of the engine. With containerd's image store, no receiver could check the content against
  // it.
  const isTakenOver = (): boolean =>
    [...tables.takeovers.values()].some(({ record }) =>
      record.containers.some((container) => container.image === image),
    );
  return senders.length > 0 && isTakenOver() ? [] : senders;
}

/**
 * Checks whether a stack can run the built image of a revision. A service may have moved to another stack since the
 * build.
 */
export function hasBuildFor(
  tables: ClusterTables,
  { built_for: owner, built_image: image }: ServiceRevision,
  stack?: string,
): boolean {
  return (owner === undefined || owner === stack) && sendersOf(tables, image).length > 0;
}

/** Checks whether a service names the image that another stack has built. */
function isForeign({ revisions, services }: ClusterTables, image: string, service: string): boolean {
  const builds = (name: string) =>
    [...(revisions.get(name)?.values() ?? [])].filter(({ record }) => record.built_image === image);
  if (builds(service).length > 0) return false;
  const stack = services.get(service)?.record.stack;
  return [...revisions.keys()]
    .flatMap(builds)
    .some(({ record }) => record.built_for !== undefined && record.built_for !== stack);
}

/**
 * Returns the nodes that placement may count on to send a service's image. None while instances still run another
 * image: no instance must stop for an image that may not arrive.
 */
export function sendersFor(tables: ClusterTables, service: string, image: string | undefined): Node[] {
  const senders = sendersOf(tables, image);
  const assignments = senders.length === 0 ? [] : [...(tables.assignments.get(service)?.values() ?? [])];
  return assignments.some(({ record }) => record.desired === 'running' && record.run?.image !== image) ? [] : senders;
}

/**
 * Returns the other agents that may send an image to a node. None unless an assignment or an order of that node names
 * the image, for a service whose stack may use it.
 */
export function imageSourcesFor(tables: ClusterTables, image: string, receiver: string): ImageSource[] {
  const assigned = [...tables.assignments.values()].flatMap((row) =>
    [...row.values()].filter(({ record }) => record.node_id === receiver),
  );
  const named = [
    ...assigned.map(({ record }) => ({ ...record, image: record.run?.image })),
    ...[...(tables.orders.get(receiver)?.values() ?? [])].flatMap(({ record }) => imagesOfOrder(record)),
  ];
  const isNeeded = named.some(
    (assignment) =>
      (assignment.image_digest ?? assignment.image) === image && !isForeign(tables, image, assignment.service),
  );
  const senders = isNeeded ? sendersOf(tables, image) : [];
  return senders.flatMap(({ api_port = 0, ip, node_id }) => (node_id === receiver ? [] : { node_id, ip, api_port }));
}

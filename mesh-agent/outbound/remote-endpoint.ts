// Looks up the instance on another node to which a connection leads.
import type { Discovery, Endpoint } from '#mesh-agent/discovery/discovery.ts';
import type { Route } from './route-table.ts';

/** Where and how a connection is opened. */
export type Way = Pick<Route, 'address' | 'transport'>;

/** A called service, and the way to one of its instances. */
export interface Destination {
  target: string;
  way: Way;
}

export interface RemoteEndpointOptions {
  discovery: Pick<Discovery, 'watched'>;
  /** Undefined without an agent, which would report the result. */
  nodeId: string | undefined;
}

export const keyOfWay = ({ address: { host, port } }: Way): string => `${host} ${port}`;

/** Returns the endpoint; undefined if it is on this node, or if the store shows why connections may fail. */
export function remoteEndpointOf(
  { discovery, nodeId }: RemoteEndpointOptions,
  { target, way: { address } }: Destination,
): Endpoint | undefined {
  const endpoint = discovery
    .watched(target)
    ?.endpoints.find(({ ip, meshPort, port }) => ip === address.host && [meshPort, port].includes(address.port));
  if (!endpoint || endpoint.isLeaving || endpoint.isUnready) return undefined;
  return nodeId === undefined || endpoint.nodeId === nodeId ? undefined : endpoint;
}

// The routes that the controller settles, from the records of services or from a published table. Pure.
import type { CalledPort } from '#model/core/address.ts';
import { type RouteOptions, routeOptionsOf, type TableRoute } from '#model/ingress/route-options.ts';

/** A route that a service requests. */
export interface Claim extends CalledPort {
  host: string;
  path: string;
  createdRevision: number;
  isGrpc: boolean;
  options: RouteOptions;
  stack: string | undefined;
  /** The service of `forward_auth`, if the route may ask it. */
  auth?: CalledPort;
  /** It comes from a table, and the record of its service does not apply to it. */
  isKept?: true;
  /** It keeps its host and path, but serves no request. */
  isClosed?: boolean;
}

/** Returns the claim that keeps a published route as it is. */
export function keptClaimOf(route: TableRoute): Claim {
  const { created_revision: createdRevision, grpc: isGrpc = false, host, path, port, service, stack } = route;
  const called = { service, ...(port !== undefined && { port }) };
  const kept = { isKept: true, isClosed: route.closed === true } as const;
  return { host, path, ...called, createdRevision, isGrpc, options: routeOptionsOf(route), stack, ...kept };
}

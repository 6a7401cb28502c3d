// TCP and UDP routes: which service has which port, and which of them an ingress node gets.
// Guarantees: a port stays with its service until that drops the route, also while its record is invalid; a free port
// goes to the oldest service. No route gets a port that an instance has on the machine, or one that needs a grant which
// does not cover its instances.
import type { Entry } from '#model/store/entry.ts';
import type { Assignment, Service, StreamRoute } from '#model/core/generated.ts';
import { explain, type Explained } from '#model/explain/reasons.ts';
import { describeShare, shareOf, splitByShare } from '#model/placement/shares.ts';
import { maxStreams, placeOfStream, type Stream, streamName, streamsOf } from '#model/ingress/routes.ts';
import { reservedService } from '#model/network/rules.ts';
import { runGap, workloadWithRoute } from '#plan/grants/grants.ts';
import { accessBeyond, streamAccessOf } from '#plan/grants/host-access.ts';
import { stackOfService } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { portUser } from '#plan/placement/explain.ts';
import { machinePortOf, portKeyOf } from '#plan/placement/ports.ts';
import type { ReportedCondition } from '#plan/core/cluster/status.ts';
import { exposesFurtherPort } from './further-ports.ts';

/** A route that a service requests, with its place in the service's record. */
interface StreamClaim {
  stream: Stream;
  key: string;
  at: number;
}

/** Conditions by service. */
export type Reported = Map<string, ReportedCondition[]>;

/** Returns the TCP and UDP routes of these services, those of the oldest service first. */
export function streamClaims(services: Iterable<Entry<Service>>): StreamClaim[] {
  return [...services]
    .filter(({ record }) => record.routes !== undefined)
    .sort((a, b) => a.createRevision - b.createRevision || (a.key < b.key ? -1 : 1))
    .flatMap(({ key, record }) => streamsOf(record).map((stream) => ({ ...stream, key })));
}

/**
 * Gives each TCP or UDP port to one claim: to the service that had it last (`holderOf`), or else to the first claim.
 * Returns those, and a conflict for each other claim.
 */
export function settleStreams(
  claims: readonly StreamClaim[],
  holderOf: (name: string) => string | undefined,
): { granted: StreamClaim[]; conflicts: (StreamClaim & { conflict: Explained })[] } {
  const isHeld = ({ stream }: StreamClaim): boolean => holderOf(streamName(stream)) === stream.service;
  const granted = new Map<string, StreamClaim>();
  const conflicts = [...claims.filter(isHeld), ...claims.filter((claim) => !isHeld(claim))].flatMap((claim) => {
    const { stream } = claim;
    const holder = granted.get(streamName(stream))?.stream.service;
    if (holder !== undefined)
      return [
        {
          ...claim,
          conflict: explain('route_conflict', { ...placeOfStream(stream), service: stream.service, holder }),
        },
      ];
    granted.set(streamName(stream), claim);
    return [];
  });
  return { granted: [...granted.values()], conflicts };
}

/** The routes of an ingress node, in a stable order. `before`: its present assignment. */
export type StreamsOfNode = (node: string, before: Assignment | undefined) => StreamRoute[];

/**
 * Decides which TCP and UDP routes ingress nodes get. Adds a condition to each service that does not get one of its
 * routes. Returns a function that gives the routes of one node, and reserves their ports on its machine.
 */
export function planStreams(context: PlanContext, reported: Reported): StreamsOfNode {
  const published = lastPublished(context);
  const keptOfInvalidServices = [...published.values()].filter(({ service }) => context.invalid.services.has(service));
  const claims = [
    ...keptOfInvalidServices.map(({ generation: _generation, ...stream }) => ({
      stream,
      key: context.key('service', stream.service),
      at: 0,
    })),
    ...streamClaims(context.snapshot.tables.services.values()),
  ].filter(({ stream }) => {
    if (isGranted(context, stream, published.get(streamName(stream))) && !exposesFurtherPort(context, stream))
      return true;
    reportClosed(reported, stream, {
      cause: 'grant',
      problem: 'it needs a grant that covers each instance of the service',
    });
    return false;
  });
  // First, because a claim beyond a share must not win a port against another stack.
  const within = withinShares(context, claims, published, reported);
  const { conflicts, granted } = settleStreams(within, (name) => published.get(name)?.service);
  for (const { at, conflict, key, stream } of conflicts)
    report(reported, stream, { type: 'route_conflict', ...conflict, key, path: `$.routes[${at}]` });
  for (const { stream } of granted.splice(maxStreams))
    reportClosed(reported, stream, {
      cause: 'limit',
      problem: `the cluster has ${maxStreams} TCP and UDP routes already`,
    });
  // The generation rises whenever a port goes to another service.
  const routes = granted.map(({ stream }) => {
    const { generation = 0, service } = published.get(streamName(stream)) ?? {};
    return { ...stream, generation: service === stream.service ? generation : generation + 1 };
  });
  routes.sort((a, b) => a.listen - b.listen || (a.protocol < b.protocol ? -1 : 1));
  return (node, before) => {
    const held = new Set(before?.mesh.streams?.map(streamName));
    return routes.filter((route) => held.has(streamName(route)) || takePort(context, node, route, reported));
  };
}

/** Returns the claims that fit the shares of their stacks, and reports the others. */
function withinShares(
  context: PlanContext,
  claims: readonly StreamClaim[],
  published: ReadonlyMap<string, StreamRoute>,
  reported: Reported,
): StreamClaim[] {
  const { quotas } = context.snapshot.tables;
  const describe = ({ stream }: StreamClaim) => ({
    stack: stackOfService(context, stream.service),
    isInUse: published.get(streamName(stream))?.service === stream.service,
  });
  const shareOfStack = (stack: string | undefined): number => shareOf('port_routes', maxStreams, stack, quotas);
  const { beyond, within } = splitByShare(claims, describe, shareOfStack);
  for (const claim of beyond) {
    const { stack } = describe(claim);
    const problem = `it would exceed ${describeShare({ pool: 'port_routes', share: shareOfStack(stack), stack })}`;
    reportClosed(reported, claim.stream, { cause: 'share', problem });
  }
  return within;
}

/** Returns the assignment of an ingress node with these routes. */
export function withStreams(assignment: Assignment | undefined, streams: StreamRoute[]): Assignment | undefined {
  if (!assignment) return undefined;
  const { streams: _previous, ...mesh } = assignment.mesh;
  return { ...assignment, mesh: { ...mesh, ...(streams.length > 0 && { streams }) } };
}

/** Returns the latest published route for each `streamName`. The assignment of a lost node may be old. */
function lastPublished({ snapshot: { memory, tables } }: PlanContext): Map<string, StreamRoute> {
  const assignments = [...(tables.assignments.get(reservedService)?.values() ?? [])].map(({ record }) => record);
  const all = [...assignments, ...memory.recall.assignments.values()].flatMap(({ mesh }) => mesh.streams ?? []);
  const rank = ({ port = 0, service }: StreamRoute): string => `${service} ${port}`;
  all.sort((a, b) => a.generation - b.generation || Number(rank(a) > rank(b)) - Number(rank(a) < rank(b)));
  return new Map(all.map((route) => [streamName(route), route]));
}

/**
 * Checks whether a route needs no grant, or has one that covers it and each running instance of its service: a deployer
 * could start a confined instance, then return to the granted record. While the grant is unreadable, only a published
 * route stays.
 */
function isGranted(context: PlanContext, stream: Stream, published: StreamRoute | undefined): boolean {
  const access = streamAccessOf(stream);
  if (access.length === 0) return true;
  const { assignments, grants, invalid } = context.snapshot.tables;
  if (invalid.has(context.key('grant', stream.service))) return published?.service === stream.service;
  const grant = grants.get(stream.service)?.record;
  const isCovered = ({ record }: Entry<Assignment>): boolean =>
    record.desired !== 'running' || !runGap(grant, workloadWithRoute(record, context.reserved, access));
  return (
    accessBeyond(grant?.access ?? [], access).length === 0 &&
    [...(assignments.get(stream.service)?.values() ?? [])].every(isCovered)
  );
}

/** Takes a route's port on a node; returns false and reports it if an instance has the port on the node's machine. */
function takePort(context: PlanContext, node: string, route: StreamRoute, reported: Reported): boolean {
  const use = context.fleet().use(node);
  const port = machinePortOf(route);
  if (!use) return false;
  const isFree = use.ports.isFree(port.addr, portKeyOf(port));
  if (isFree) use.ports.take(port.addr, portKeyOf(port));
  else {
    const problem = `the port is in use by ${portUser(context, use, port)?.text ?? 'an instance'}`;
    reportClosed(reported, route, { cause: 'instance', node, problem });
  }
  return isFree;
}

function reportClosed(
  reported: Reported,
  stream: Stream,
  why: { cause: string; problem: string; node?: string },
): void {
  const { listen, protocol, service } = stream;
  report(reported, stream, { type: 'route_closed', ...explain('route_closed', { listen, protocol, service, ...why }) });
}

function report(reported: Reported, { service }: Stream, condition: ReportedCondition): void {
  reported.set(service, [...(reported.get(service) ?? []), condition]);
}

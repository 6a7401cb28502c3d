// The current routes to a service: its endpoints, each with the transport that policies require.
// Guarantees: a table is computed once and valid until discovery, subsets, policies or settings change.
import { parseCalledName } from '#model/core/address.ts';
import type { Environment } from '#model/core/generated.ts';
import {
  type Dial,
  dialOf,
  type ModeSettings,
  type Resolution,
  resolvePolicy,
  type Transport,
} from '#plan/network/policies/mtls-policy.ts';
import { asksForTls } from '#plan/network/policies/local-calls.ts';
import type { Address } from '#mesh-agent/config/config.ts';
import type { NamedPort } from '#mesh-agent/io/called-port.ts';
import { isInSubset, type Membership } from '#mesh-agent/io/server-names.ts';
import type { Discovery, Endpoint, Target } from '#mesh-agent/discovery/discovery.ts';
import type { SiteGroups } from './balancer.ts';
import { localPortKey } from './shortcut.ts';

/** An endpoint, and how to connect to it. */
export interface Route {
  /** Names the endpoint. */
  key: string;
  instanceId: string;
  address: Address;
  transport: Transport;
  /** Otherwise the address is that of the app itself. */
  hasSidecar: boolean;
  /** The port of the app, if the mesh port leads to several. */
  namedPort: NamedPort | undefined;
  /** Whether a connection in plaintext begins with a preamble: to name the port, or because the app may speak first. */
  hasPreamble: boolean;
  /** On the caller's own node. */
  isLocal: boolean;
  /** Names the mesh port, if the caller may take a shortcut to one of its own process. */
  localPort?: string;
}

export interface RoutingTable {
  target: Target;
  routes: readonly Route[];
  /** For a subset: the keys of the endpoints that may keep their connections. */
  members: ReadonlySet<string> | undefined;
  /** Undefined unless some of the routes lead to the caller's site, and some do not. */
  bySite: SiteGroups<Route> | undefined;
  /** Why policies allow none of the existing endpoints. */
  refused: string | undefined;
}

export interface RoutingOptions {
  service: string;
  environment: Environment;
  discovery: Discovery;
  settings: () => ModeSettings;
  /** Addresses of the caller's own node. */
  ownHosts: () => ReadonlySet<string>;
  nodeId: string | undefined;
}

/** Returns what an instance has reported; undefined until its first response is due. */
type MembershipOf = (service: string, instanceId: string) => Membership | undefined;

export class Routing {
  readonly #options: RoutingOptions;
  readonly #tables = new Map<string, RoutingTable>();
  readonly #membershipOf: MembershipOf;

  constructor(options: RoutingOptions, membershipOf: MembershipOf) {
    this.#options = options;
    this.#membershipOf = membershipOf;
  }

  /**
   * Returns the routes to `service`, which includes the port if that is an extra one; undefined if it is not watched.
   */
  table(service: string): RoutingTable | undefined {
    const found = this.#tables.get(service);
    if (found) return found;
    const target = this.#options.discovery.watched(service);
    if (!target) return undefined;
    const table = this.#tableOf(service, target);
    this.#tables.set(service, table);
    return table;
  }

  /** Returns how a new connection to an endpoint of this kind would be secured now. */
  dial(service: string, target: Target, hasMeshPort: boolean): Dial {
    return dialOf(this.resolution(service, target), { meshMode: target.meshMode, hasMeshPort });
  }

  changed(): void {
    this.#tables.clear();
  }

  /** Builds the routes to the endpoints of a service that the policy allows. If none is left, `refused` says why. */
  #tableOf(service: string, target: Target): RoutingTable {
    const resolution = this.resolution(service, target);
    const ownHosts = this.#options.ownHosts();
    const routes: Route[] = [];
    let refused: string | undefined;
    const name = parseCalledName(service).service;
    const { called: endpointsToCall, members } = this.#membersOf(name, target);
    for (const endpoint of endpointsToCall) {
      const dial = dialOf(resolution, { meshMode: target.meshMode, hasMeshPort: endpoint.meshPort !== undefined });
      if ('refused' in dial) refused ??= dial.refused;
      else routes.push(routeTo(target, endpoint, dial, ownHosts));
    }
    // Unless a policy asks for TLS, a call may skip the network if this same process serves the instance.
    if (target.record !== 'unknown' && !asksForTls(resolution, target.record))
      for (const route of routes.filter(({ hasPreamble, hasSidecar }) => hasSidecar && !hasPreamble))
        route.localPort = localPortKey(name, route.instanceId, route.address.host, route.address.port);
    return {
      target,
      routes,
      members,
      bySite: this.#groupBySite(target, routes),
      refused: routes.length === 0 ? refused : undefined,
    };
  }

  /**
   * Returns the endpoints that get new calls (`called`). If the target is a subset, these are the instances in it, and
   * leaving ones only if there is no other. `members` then has the keys of those that may keep their connections, which
   * includes instances that have not reported their subset yet.
   */
  #membersOf(
    service: string,
    { endpoints, subset }: Target,
  ): { called: readonly Endpoint[]; members?: ReadonlySet<string> } {
    if (subset === undefined) return { called: endpoints };
    const { inside = [], unknown = [] } = Object.groupBy(endpoints, ({ instanceId }) => {
      const membership = this.#membershipOf(service, instanceId);
      return membership === undefined ? 'unknown' : isInSubset(membership, subset) ? 'inside' : 'outside';
    });
    const staying = inside.filter(({ isLeaving }) => !isLeaving);
    return {
      called: staying.length > 0 ? staying : inside,
      members: new Set([...inside, ...unknown].map(keyOfEndpoint)),
    };
  }

  /**
   * Groups routes into canaries, replicas, and replicas at the caller's site. Returns undefined if sites make no
   * difference.
   */
  #groupBySite({ canary, endpoints, sites }: Target, routes: readonly Route[]): SiteGroups<Route> | undefined {
    const { discovery, nodeId = '', service } = this.#options;
    const ownSite = sites && discovery.watched(service)?.sites?.get(nodeId);
    if (ownSite === undefined) return undefined;
    const keysOf = (matches: (endpoint: Endpoint) => boolean): Set<string> =>
      new Set(endpoints.filter(matches).map(keyOfEndpoint));
    const keysAtOwnSite = keysOf((endpoint) => sites?.get(endpoint.nodeId) === ownSite);
    if (keysAtOwnSite.size === 0 || keysAtOwnSite.size === endpoints.length) return undefined;
    const canaryKeys = keysOf(({ revision }) => canary !== undefined && revision === canary);
    const { canaries = [], replicas = [] } = Object.groupBy(routes, ({ key }) =>
      canaryKeys.has(key) ? 'canaries' : 'replicas',
    );
    return { canaries, replicas, near: replicas.filter(({ key }) => keysAtOwnSite.has(key)) };
  }

  /** Returns how calls to a service are secured from this side. */
  resolution(service: string, target: Target): Resolution {
    const { environment, discovery, service: source, settings } = this.#options;
    return resolvePolicy({
      environment,
      policies: discovery.policies(),
      meshAccess: discovery.meshAccess(),
      source,
      target: parseCalledName(service).service,
      targetService: target.record,
      settings: settings(),
    });
  }
}

export function keyOfEndpoint({ instanceId, ip, port, meshPort }: Endpoint): string {
  return `${instanceId}@${ip}:${meshPort ?? port}`;
}

/** Returns the route to an endpoint: to its sidecar or directly to its app, with the chosen transport. */
function routeTo(
  { protocol }: Target,
  endpoint: Endpoint,
  { transport, at }: Exclude<Dial, { refused: string }>,
  ownHosts: ReadonlySet<string>,
): Route {
  const port = at === 'mesh' ? (endpoint.meshPort ?? endpoint.port) : endpoint.port;
  return {
    key: keyOfEndpoint(endpoint),
    instanceId: endpoint.instanceId,
    address: { host: endpoint.ip, port },
    transport,
    hasSidecar: at === 'mesh',
    namedPort: endpoint.namedPort,
    hasPreamble: at === 'mesh' && (protocol === 'tcp' || endpoint.namedPort !== undefined),
    isLocal: ownHosts.has(endpoint.ip),
  };
}

// Decides the rules of a node's firewall: who reaches which bridge and port, and the way of connections to virtual
// addresses. Pure.
// Guarantees: the bridge of a service is internal while any of its instances here is, because a container can take the
// address of its neighbour.
import { calledName, parseCalledName } from '#model/core/address.ts';
import { caddyAddressesOf } from '#model/ingress/routes.ts';
import { claimedPortsOf } from '#model/network/ports.ts';
import { isOnTrial } from '#model/network/trial.ts';
import type {
  BridgeRule,
  ExtraPort,
  FirewallRules,
  HostService,
  NamedCaller,
  PortRule,
} from '#plan/core/node/firewall-rules.ts';
import type { FirewallSnapshot } from '#plan/core/node/network-view.ts';
import { type NodePort, portTableOf } from '#plan/network/ports/port-table.ts';
import { moduleUsersOf, ownUsersOf } from '#plan/network/ports/port-users.ts';
import {
  buildsService,
  cloneBuildsService,
  needsMesh,
  networkOf,
  portOf,
} from '#plan/network/addresses/service-addresses.ts';
import { meshProcessOf, type NodeSnapshot } from '#plan/core/node/snapshot.ts';
import type { UnitNetwork } from '#plan/core/unit.ts';
import { reachesMetadata } from './cloud-metadata.ts';
import { cgroupNameOf, tableOf } from './table-names.ts';
import { isolatedServices } from './local-targets.ts';

/**
 * Returns the CIDR of the services' virtual addresses if this machine may use them. Returns undefined if the firewall
 * is unreadable, another network here overlaps them, or the node was deleted.
 */
export function rangeOf({ isNodeDeleted, range, view }: FirewallSnapshot): string | undefined {
  return view.known && view.value.conflict === undefined && !isNodeDeleted ? range : undefined;
}

/**
 * Returns the engine's networks, or the last known ones while it does not respond. Returns undefined if this run of the
 * agent has never seen them.
 */
export function networksOf({ networks, firewall }: NodeSnapshot): readonly UnitNetwork[] | undefined {
  return networks.known ? networks.value : firewall?.lastNetworks;
}

/**
 * Returns the desired rules of the node's firewall, except `localCalls` and `closedApps`, which the caller adds.
 * Returns undefined if the engine's networks are unknown.
 */
export function desiredRulesOf(observed: NodeSnapshot, firewall: FirewallSnapshot): FirewallRules | undefined {
  const networks = networksOf(observed);
  if (!networks) return undefined;
  const snapshot: NodeSnapshot = { ...observed, networks: { known: true, value: networks } };
  const { addresses, agentUid, exactAddresses = [], processUids, sidecarUid, view } = firewall;
  const { hasPodman = false, uplinkBridges = [] } = view.known ? view.value : {};
  const range = rangeOf(firewall);
  const portTable = portTableOf(snapshot);
  const callers = [...ownUsersOf(snapshot)].flatMap(([uid, service]) => {
    const caller = callerOf(snapshot, service);
    return caller ? [{ ...caller, uid }] : [];
  });
  return {
    agentUid,
    sidecarUid,
    processUids,
    range,
    bridges: bridgeRulesOf(snapshot, networks),
    routedRange: routedRangeOf(firewall, networks),
    ports: portRulesOf(portTable),
    callers: callers.sort((a, b) => a.uid - b.uid),
    moduleUids: moduleUsersOf(snapshot),
    extraPorts: range === undefined ? [] : extraPortsOf(addresses),
    exactAddresses: exactAddresses.toSorted(),
    hostServices: hostServicesOf(snapshot, firewall, portTable),
    // For processes without a service: only a sidecar that the whole node shares can respond to them.
    namesPort: snapshot.mesh.isolation === 'node' ? namesPortOf(snapshot, '') : undefined,
    uplinkBridges: uplinkBridges.toSorted(),
    hasPodman,
  };
}

/**
 * Returns the range that other nodes accept as this node's containers, with the machine's other networks inside it as
 * exceptions. Returns undefined unless WireGuard routes containers between this node and others.
 */
function routedRangeOf({ ranges }: FirewallSnapshot, networks: readonly UnitNetwork[]): FirewallRules['routedRange'] {
  if (!ranges?.hasWireguard || ranges.own === undefined || ranges.others.length === 0) return undefined;
  const bridgeSubnets = new Set(networks.map(({ subnet }) => subnet));
  return { range: ranges.own, except: [...new Set(ranges.inOwn).difference(bridgeSubnets)].sort() };
}

/**
 * Returns the firewall rule for one port of the node: which user may listen there and, if the port is private, which
 * user may connect. Returns undefined if the port is refused or shared, or if a rule would restrict nothing.
 */
function portRuleOf(
  { access, address, owner, port, state }: NodePort,
  caddyPort: number | undefined,
): PortRule | undefined {
  // The rules for containers on the host network go by their cgroup: see `hostServicesOf`.
  if (state === 'refused' || access === 'shared' || owner.program === 'host_container') return undefined;
  const listener = owner.program === 'sidecar' ? 'sidecar' : 'app';
  const isPrivate = access === 'private';
  // Only while the process runs: it started because its ports were free, so no program of the machine loses its port.
  const listenerUid = state === 'running' ? owner.uid : undefined;
  // A service gets no access to Caddy's port by claiming it for itself.
  const callerUid = isPrivate && (port !== caddyPort || owner.program === 'caddy') ? owner.uid : undefined;
  const isCallerUnknown = isPrivate && port !== caddyPort && owner.isUserUnknown === true;
  const hasEffect = listener === 'sidecar' || isPrivate || listenerUid !== undefined;
  return hasEffect
    ? { address, port, listener, listenerUid, isPrivate, callerUid, ...(isCallerUnknown && { isCallerUnknown }) }
    : undefined;
}

/** Returns the firewall rules for all ports of the node, without duplicates and in a stable order. */
function portRulesOf(table: readonly NodePort[]): PortRule[] {
  const caddyPort = table.find(({ owner }) => owner.program === 'caddy')?.port;
  const rules = table.flatMap((row) => portRuleOf(row, caddyPort) ?? []);
  return valuesSortedByKey(new Map(rules.map((rule) => [Object.values(rule).join(), rule])));
}

function valuesSortedByKey<T>(entries: Iterable<readonly [string, T]>): T[] {
  return [...entries].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, value]) => value);
}

/** Returns the firewall's settings for each bridge, sorted by name. */
function bridgeRulesOf(snapshot: NodeSnapshot, networks: readonly UnitNetwork[]): BridgeRule[] {
  const assignments = [...snapshot.assignments, ...snapshot.leaving];
  const internalServices = new Set(assignments.flatMap(({ run, service }) => (run?.internal ? [service] : [])));
  const isolated = isolatedServices(assignments);
  const rules = networks.flatMap(({ bridge, gateway, ipv6, service, subnet }): BridgeRule[] => {
    if (bridge === undefined) return [];
    const namesPort = namesPortOf(snapshot, service);
    // The sidecar listens only on the service's first bridge, which has no IPv6.
    const sidecar = ipv6 && networkOf(snapshot, service)?.gateway;
    const isInternal = internalServices.has(service);
    const hasMetadata = reachesMetadata(snapshot, service);
    const buildRules = buildRulesOf(snapshot, service);
    const isolation = isolated.includes(service) && { isIsolated: true };
    return [
      { bridge, subnet, gateway, ipv6, sidecar, namesPort, isInternal, hasMetadata, ...buildRules, ...isolation },
    ];
  });
  return rules.sort((a, b) => (a.bridge < b.bridge ? -1 : 1));
}

/** Returns the limits of a bridge for builds; none for any other bridge. */
function buildRulesOf(snapshot: NodeSnapshot, service: string): Pick<BridgeRule, 'onlyPorts' | 'onlyWebAnd'> {
  if (service === buildsService) return { onlyPorts: portsForBuilds(snapshot) };
  if (service !== cloneBuildsService) return {};

  const { cloneDestinations = [] } = snapshot;
  return { onlyWebAnd: cloneDestinations.map((text) => ({ address: text.replace(/:\d+$/, ''), port: portOf(text) })) };
}

/**
 * Returns the ports of the machine that a build reaches: DNS, and those at which a registry or a mirror in the cluster
 * may listen.
 */
function portsForBuilds({ assignments, caddy, ownPorts }: NodeSnapshot): number[] {
  const routePorts = caddy.table && caddy.mode !== 'off' ? caddyAddressesOf(caddy.table, caddy).map(portOf) : [];
  const appPorts = assignments.flatMap((assignment) => [
    ...claimedPortsOf(assignment),
    ...(assignment.mesh.streams ?? []).map(({ listen }) => listen),
  ]);
  const ports = [53, ...routePorts.filter(Number.isInteger), ...appPorts.filter((port) => !ownPorts?.has(port))];
  return [...new Set(ports)].sort((a, b) => a - b);
}

/**
 * Returns the port at which the sidecar of a service accepts its DNS queries and calls by name; undefined if names are
 * off, or that sidecar has no port. A temporary service of a `doctor` trial uses any sidecar's port.
 */
function namesPortOf({ mesh, nowMs, firewall }: NodeSnapshot, service: string): number | undefined {
  if (!firewall || rangeOf(firewall) === undefined) return undefined;
  const { namesPorts } = firewall;
  return (
    namesPorts.get(meshProcessOf(mesh.isolation, service)) ??
    (isOnTrial(service, nowMs) ? [...namesPorts.values()][0] : undefined)
  );
}

/**
 * Returns a service's virtual address, by which the sidecar identifies it as a caller, and the sidecar's port for calls
 * by name. Returns undefined if either is missing.
 */
function callerOf(snapshot: NodeSnapshot, service: string): NamedCaller | undefined {
  const address = snapshot.firewall?.addresses.get(service);
  const namesPort = namesPortOf(snapshot, service);
  return address === undefined || namesPort === undefined ? undefined : { address, namesPort };
}

/**
 * Returns the rules for containers on the host network, one per cgroup, sorted by its name: the firewall recognizes
 * their service by the cgroup. A cgroup without an assignment still gets a rule, without ports or a caller's identity,
 * because its container may still run.
 */
function hostServicesOf(
  snapshot: NodeSnapshot,
  { cgroups }: FirewallSnapshot,
  table: readonly NodePort[],
): HostService[] {
  const onHost = [...snapshot.assignments, ...snapshot.leaving].filter(
    (assignment) => assignment.run?.network === 'host' && needsMesh(snapshot, assignment),
  );
  const byCgroup = Map.groupBy(onHost, ({ service }) =>
    cgroupNameOf(tableOf(snapshot.clusterId, snapshot.nodeId), service),
  );
  const services = [...(cgroups?.known ? cgroups.value : [])].map(([name, cgroup]) => {
    const assignments = byCgroup.get(name) ?? [];
    const rows = table.filter(
      ({ owner: { assignment }, state }) => assignment && assignments.includes(assignment) && state !== 'refused',
    );
    const portsOf = (program: NodePort['owner']['program']) =>
      rows.flatMap(({ address, owner, port }) => (owner.program === program ? [{ address, port }] : []));
    const caller = assignments[0] && callerOf(snapshot, assignments[0].service);
    return [name, { cgroup, appPorts: portsOf('host_container'), sidecarPorts: portsOf('sidecar'), caller }] as const;
  });
  return valuesSortedByKey(services);
}

/**
 * Returns one rule for each extra port among the virtual `addresses`, which are keyed by names such as `back` and
 * `back:9443`. The rule leads from that port at the service's `address` `to` the port's own virtual address. A port
 * whose service has no address is left out.
 */
function extraPortsOf(addresses: ReadonlyMap<string, string>): ExtraPort[] {
  const ports = [...addresses].flatMap(([name, to]) => {
    const { port, udp: isUdp = false, ...host } = parseCalledName(name);
    const address = addresses.get(calledName(host));
    return port === undefined || address === undefined ? [] : [[name, { address, port, to, isUdp }] as const];
  });
  return valuesSortedByKey(ports);
}

// Plans which calls between containers stay in the kernel, on this node and over WireGuard, and which open ones end.
// Pure.
// Guarantees: if anything about a target is unknown, new calls to its name go to the sidecar. An open call continues
// while the policies allow it, even if its target drains or gets instances elsewhere. No call reaches a port for HTTP
// or gRPC past the sidecars.
import { calledName } from '#model/core/address.ts';
import { driversThat } from '#model/core/drivers.ts';
import { hostAccessOf } from '#plan/grants/host-access.ts';
import { isInRange } from '#model/network/wireguard.ts';
import type { RefusedCall } from '#plan/network/policies/seen-calls.ts';
import { drainAtLeastMs, type LocalInstance } from '#plan/core/node/local-instance.ts';
import { type NodeAction, type NodeSnapshot, writtenRulesOf } from '#plan/core/node/snapshot.ts';
import { type AddressPair, type LocalConnection, networkAt } from './local-connections.ts';
import type { UnitNetwork } from '#plan/core/unit.ts';
import type {
  BridgeCalls,
  Destination,
  LocalRoute,
  FirewallRules,
  LocalCallRules,
} from '#plan/core/node/firewall-rules.ts';
import type { ContainerPorts, FirewallSnapshot } from '#plan/core/node/network-view.ts';
import {
  type Container,
  containerPortsOf,
  containersElsewhere,
  containersHere,
  namedContainers,
  type ServiceHere,
} from './containers.ts';
import { withFixedAddresses } from './fixed-addresses.ts';

/**
 * Plans at most one change of Docker's own firewall chains: to restore them if another program has removed them, or
 * else to add the rule that passes calls between Docker's bridges, as soon as the first bridge exists.
 */
export function planDockerRule({ engines, firewall, policy, trustLevel }: NodeSnapshot): NodeAction[] {
  // Only Docker knows whether it uses these chains.
  if (driversThat(({ isContainer }) => isContainer).some((driver) => engines[driver]?.known === false)) return [];
  if (!firewall?.view.known || firewall.isNodeDeleted) return [];

  const { forwarding, isDockerFlushed } = firewall.view.value;
  if (isDockerFlushed)
    return [{ kind: 'restore_docker_chains', key: 'local-calls', reason: 'another program removed them' }];

  if (forwarding !== 'closed' || !firewall.lastNetworks?.length) return [];
  if (trustLevel === 'waiting' || policy.local_calls === false) return [];
  return [{ kind: 'allow_local_calls', key: 'local-calls', reason: 'Docker drops packets between its bridges' }];
}

/**
 * Returns the firewall's rules for local calls, which the kernel forwards between containers without a sidecar, from
 * and to `networks`; undefined if there are no networks. `work` has the node's instances. `hasNames` says whether the
 * virtual addresses of services belong to this machine; without them, only the containers' own addresses can be called.
 */
export function localCallRulesOf(
  snapshot: NodeSnapshot,
  firewall: FirewallSnapshot,
  { hasNames, networks, work }: { hasNames: boolean; networks: readonly UnitNetwork[]; work: readonly LocalInstance[] },
): LocalCallRules | undefined {
  if (networks.length === 0) return undefined;
  const otherRanges = (firewall.ranges?.others ?? []).map(({ range }) => range);
  const rules: LocalCallRules = { bridges: {}, otherRanges, routes: [], redirects: [], fixedSources: [] };
  const layout = layoutOf(snapshot, firewall, networks);
  const workByService = Map.groupBy(work, ({ assignment }) => assignment.service);

  const callersByService = snapshot.policy.local_calls === false ? undefined : firewall.local?.callers;
  for (const [service, callers] of callersByService ?? []) {
    const here: ServiceHere = { work: workByService.get(service) ?? [], networks: layout.networksOf(service) };
    if (callers.length === 0 || here.work.some(({ assignment }) => assignment.mesh.needs_sidecars)) continue;

    const target = calledServiceOf(layout, service, here, callers);
    allowDirectCalls(rules, layout, target);
    if (hasNames) addCallsByName(rules, { firewall, layout, snapshot }, target);
  }
  if (!hasNames) return rules;

  const sourcesOf = (service: string): string[] => [
    ...layout.networksOf(service).map(({ subnet }) => subnet),
    ...addressesOf(layout.remoteContainersOf(service)),
  ];
  return withFixedAddresses(rules, firewall, { bridgesOf: layout.bridgesOf, sourcesOf });
}

/** Where the containers of services are: on which bridges of this node, and at which addresses of other nodes. */
interface Layout {
  networksOf: (service: string) => UnitNetwork[];
  bridgesOf: (service: string) => string[];
  remoteContainersOf: (service: string) => readonly Container[];
  /** Checks whether a bridge is in this node's address range, which other nodes reach over WireGuard. */
  isRouted: (bridge: string) => boolean;
}

/**
 * Returns lookups of where each service's containers are, on this node and on others. A service that an operator has
 * excluded from certificates here (`barred`) counts as having no network.
 */
function layoutOf({ mesh }: NodeSnapshot, firewall: FirewallSnapshot, networks: readonly UnitNetwork[]): Layout {
  // An operator who revokes the identity of a service for good also ends its calls.
  const usable = networks.filter(({ service }) => !mesh.barred.has(service));
  const byService = Map.groupBy(usable, ({ service }) => service);
  const ownRange = firewall.ranges?.own;
  const routed = new Set(
    usable.filter(({ gateway }) => ownRange && isInRange(ownRange, gateway)).map(({ bridge }) => bridge),
  );
  const services = [...(firewall.local?.services.keys() ?? [])];
  const remote = new Map(services.map((service) => [service, containersElsewhere(firewall, service)]));

  return {
    networksOf: (service) => byService.get(service) ?? [],
    bridgesOf: (service) => (byService.get(service) ?? []).flatMap(({ bridge }) => bridge ?? []),
    remoteContainersOf: (service) => remote.get(service) ?? [],
    isRouted: (bridge) => routed.has(bridge),
  };
}

function addressesOf(containers: readonly Container[]): string[] {
  return containers.map(({ address }) => address);
}

/** A service that other services may call without a sidecar. */
interface CalledService {
  service: string;
  here: ServiceHere;
  /** Its containers on other nodes whose ports are known. */
  remote: Container[];
  /** The ports that each of its containers declares. */
  declared: ContainerPorts[];
  /** Its ports for HTTP and gRPC, whose calls still pass the sidecars. */
  sidecarPorts: number[];
  /** The services that may call it, and their bridges on this node. */
  callers: readonly string[];
  callerBridges: string[];
}

/** Gathers what the rules need to know about one called service: its containers, their ports, and its callers. */
function calledServiceOf(
  layout: Layout,
  service: string,
  here: ServiceHere,
  callers: readonly string[],
): CalledService {
  const remote = layout.remoteContainersOf(service).filter(({ ports }) => ports);
  const declared = [...here.work.map(containerPortsOf), ...remote.flatMap(({ ports }) => ports ?? [])];
  const callerBridges = callers.flatMap(layout.bridgesOf).sort();
  return { service, here, remote, declared, sidecarPorts: httpAndGrpcPortsOf(declared), callers, callerBridges };
}

/** Adds the rules that let the callers of a service reach the addresses of its containers. */
function allowDirectCalls(rules: LocalCallRules, layout: Layout, target: CalledService): void {
  const { callerBridges, callers, declared, here, remote, service, sidecarPorts } = target;
  const callsOf = (bridge: string): BridgeCalls => {
    const calls = rules.bridges[bridge] ?? { callers: [], remoteCallers: [], remoteTargets: [], sidecarPorts: [] };
    rules.bridges[bridge] = calls;
    return calls;
  };
  const onlyPorts = here.work.some(isLimitedToDeclaredPorts) ? portsOf(declared).map(({ port }) => port) : undefined;

  // Calls to its containers on this node.
  for (const bridge of layout.bridgesOf(service)) {
    const remoteCallers = layout.isRouted(bridge) ? addressesOf(callers.flatMap(layout.remoteContainersOf)) : [];
    const localCallers = callerBridges.filter((caller) => caller !== bridge);
    Object.assign(callsOf(bridge), { callers: localCallers, remoteCallers, sidecarPorts, onlyPorts });
  }

  // Calls to its containers on other nodes.
  for (const bridge of callerBridges.filter(layout.isRouted))
    callsOf(bridge).remoteTargets.push(...addressesOf(remote));
}

/**
 * Adds the rules that translate addresses for a service. A route leads from its virtual address to its containers. A
 * redirect leads from a container's port for HTTP or gRPC to the sidecar.
 */
function addCallsByName(
  rules: LocalCallRules,
  { firewall, layout, snapshot }: { firewall: FirewallSnapshot; layout: Layout; snapshot: NodeSnapshot },
  { callerBridges, declared, here, remote, service, sidecarPorts }: CalledService,
): void {
  const { addresses, view } = firewall;
  const address = addresses.get(service);
  // A bridge cannot forward a translated call to itself.
  const callers = callerBridges.filter((bridge) => !layout.bridgesOf(service).includes(bridge));
  if (address === undefined || callers.length === 0) return;

  const containerAddresses = addressesOf([...containersHere(snapshot, here), ...remote]);
  const ports = sidecarPorts.map((port) => ({ port, to: addresses.get(calledName({ service, port })) ?? address }));
  if (containerAddresses.length > 0 && ports.length > 0)
    rules.redirects.push({ addresses: containerAddresses, callers, ports });

  if (!view.known || view.value.forwarding !== 'open') return;
  const targets = namedContainers(snapshot, firewall, service, here);
  if (!targets) return;

  const hasRemoteTarget = targets.some(({ node }) => node !== snapshot.nodeId);
  const routedCallers = hasRemoteTarget ? callers.filter(layout.isRouted) : callers;
  const opensEveryPort = targets.every((container) => container.ports?.isEveryPort);
  const routing = opensEveryPort ? routeEveryPort(targets, sidecarPorts) : routeDeclaredPorts(targets, declared);
  const hasDestination = routing.isEveryPort || destinationsOf(routing).length > 0;
  if (routedCallers.length > 0 && hasDestination) rules.routes.push({ address, callers: routedCallers, ...routing });
}

const destinationsOf = ({ others, ports }: PortRouting): Destination[] => [...others, ...ports.flatMap(({ to }) => to)];

/**
 * Checks whether the rules pass calls to the bridge `target`. `caller` is another bridge, or the address of a container
 * on another node.
 */
function allowsCall(rules: FirewallRules | undefined, caller: string, target = ''): boolean {
  const { callers = [], remoteCallers = [] } = rules?.localCalls?.bridges[target] ?? {};
  return callers.includes(caller) || remoteCallers.includes(caller);
}

/** Checks whether `rules` refuse a call to this node that `previous` allowed. */
export function endsCalls(previous: FirewallRules, rules: FirewallRules): boolean {
  return Object.entries(previous.localCalls?.bridges ?? {}).some(([target, { callers, remoteCallers }]) =>
    [...callers, ...remoteCallers].some((caller) => !allowsCall(rules, caller, target)),
  );
}

type PortRouting = Pick<LocalRoute, 'isEveryPort' | 'others' | 'ports'>;

/**
 * Checks whether only the declared ports of a container may be called: it has access to its host, and the operator's
 * grant for that covers no other ports. A deployer can write a network policy, and must not open others with it.
 */
function isLimitedToDeclaredPorts({ assignment: { mesh, run } }: LocalInstance): boolean {
  return mesh.every_port !== true && run !== undefined && hostAccessOf(run).length > 0;
}

/** Lists the main and the extra ports of these containers, with duplicates. A main port is TCP by default. */
function portsOf(declared: readonly ContainerPorts[]): ContainerPorts['extra'] {
  return declared.flatMap(({ extra, port, protocol = 'tcp' }) => [
    ...(port === undefined ? [] : [{ port, protocol }]),
    ...extra,
  ]);
}

/**
 * Returns the ports that any revision declares as HTTP or gRPC. They stay with the sidecars, which set the caller's
 * identity.
 */
function httpAndGrpcPortsOf(declared: readonly ContainerPorts[]): number[] {
  const ports = portsOf(declared).filter(({ protocol }) => protocol === 'http' || protocol === 'grpc');
  return [...new Set(ports.map(({ port }) => port))].sort((a, b) => a - b);
}

/**
 * Returns the destinations for a service of a stack: each port leads to the same port of a container, except
 * `sidecarPorts`.
 */
function routeEveryPort(containers: readonly Container[], sidecarPorts: readonly number[]): PortRouting {
  return {
    ports: sidecarPorts.map((port) => ({ port, to: [] })),
    others: containers.map(({ address }) => ({ address })),
    isEveryPort: true,
  };
}

/**
 * Returns the destinations for a service outside of stacks: an extra port leads to the same port of the containers that
 * declare it, and any other port to their main port. A port that any container declares as other than plain TCP gets no
 * destinations, which leaves its calls to the sidecar.
 */
function routeDeclaredPorts(containers: readonly Container[], declared: readonly ContainerPorts[]): PortRouting {
  const declarationsByExtraPort = Map.groupBy(
    declared.flatMap(({ extra }) => extra),
    ({ port }) => port,
  );
  const containersWithPort = (port: number): Destination[] =>
    containers
      .filter(({ ports }) => ports?.extra.some((other) => other.port === port))
      .map(({ address }) => ({ address }));
  const ports = [...declarationsByExtraPort]
    .sort(([a], [b]) => a - b)
    .map(([port, declarations]) => {
      const isTcp = declarations.every(({ protocol }) => protocol === 'tcp');
      return { port, to: isTcp ? containersWithPort(port) : [] };
    });

  const isMainPortTcp = declared.every(({ protocol }) => protocol === 'tcp');
  const others = containers.flatMap(({ address, ports: { port } = {} }) =>
    isMainPortTcp && port !== undefined ? [{ address, port }] : [],
  );
  return { ports, others, isEveryPort: false };
}

/** Checks whether the kernel may forward calls to a draining instance, which its sidecar does not count. */
export function mayHaveLocalCalls({ firewall }: NodeSnapshot, { memory }: Pick<LocalInstance, 'memory'>): boolean {
  return memory.address !== undefined && firewall?.view.known === true && firewall.view.value.forwarding !== undefined;
}

/**
 * Counts the open TCP connections that the kernel forwards to a draining instance. Returns at least 1 while new ones
 * may still arrive: this node's rules are unknown or still route to it, or other nodes may call it and its drain is
 * younger than `drainAtLeastMs`, as they do not confirm their rules. `connections` were read after the snapshot, at
 * `monotonicMs`.
 */
export function localInbound(
  snapshot: NodeSnapshot,
  { memory: { address = '', drainingSinceMs = Infinity } }: Pick<LocalInstance, 'memory'>,
  connections: readonly LocalConnection[],
  monotonicMs: number,
): number {
  const openCount = connections.filter(({ protocol, target }) => protocol === 'tcp' && target === address).length;
  const rules = writtenRulesOf(snapshot);
  const { bridge = '' } = networkAt(snapshot.firewall?.lastNetworks ?? [], address) ?? {};
  const isCalledHere = !rules || rules.localCalls?.routes.flatMap(destinationsOf).some((to) => to.address === address);
  const isCalledElsewhere =
    rules?.localCalls?.bridges[bridge]?.remoteCallers.length && monotonicMs - drainingSinceMs < drainAtLeastMs;
  return isCalledHere || isCalledElsewhere ? Math.max(1, openCount) : openCount;
}

/**
 * Finds the open TCP connections to this node's containers that `rules` no longer allow. Returns the callers'
 * `ADDRESS:PORT`, by the pid of the called app, so that the agent can close them: the rules alone may leave both ends
 * waiting.
 */
export function refusedConnections(
  { networks, rules, work }: { networks: readonly UnitNetwork[]; rules: FirewallRules; work: readonly LocalInstance[] },
  connections: readonly LocalConnection[],
): Map<number, string[]> {
  const pidByAddress = new Map(
    work.map(({ memory, unit }) => [memory.address, unit.known ? unit.value?.pid : undefined]),
  );
  const refused = new Map<number, string[]>();
  for (const { caller, peer, protocol, target } of connections) {
    // The rules know a caller on this node by its bridge, and one on another node by its address.
    const source = networkAt(networks, caller)?.bridge ?? caller;
    const targetBridge = networkAt(networks, target)?.bridge;
    const pid = pidByAddress.get(target);
    if (protocol !== 'tcp' || pid === undefined || allowsCall(rules, source, targetBridge)) continue;

    const peers = refused.get(pid) ?? [];
    peers.push(peer);
    refused.set(pid, peers);
  }
  return refused;
}

/**
 * Filters calls that the firewall has refused down to those that `rules` still refuse, and returns each as its calling
 * service and the called address. Calls that do not come from a bridge of this node are dropped.
 */
export function stillRefused(
  rules: FirewallRules | undefined,
  networks: readonly UnitNetwork[],
  calls: readonly AddressPair[],
): RefusedCall[] {
  return calls.flatMap(({ caller, target }) => {
    const { bridge, service: source } = networkAt(networks, caller) ?? {};
    if (bridge === undefined || source === undefined) return [];

    const isAllowedHere = allowsCall(rules, bridge, networkAt(networks, target)?.bridge);
    const isAllowedElsewhere = rules?.localCalls?.bridges[bridge]?.remoteTargets.includes(target);
    return isAllowedHere || isAllowedElsewhere ? [] : [{ source, address: target }];
  });
}

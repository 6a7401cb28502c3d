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
 * Plans to restore Docker's chains, and to let its rules pass calls between bridges, before the first container starts.
 */
export function planDockerRule({ engines, firewall, policy, trustLevel }: NodeSnapshot): NodeAction[] {
  // Only Docker knows whether it uses these chains.
  if (driversThat(({ isContainer }) => isContainer).some((driver) => engines[driver]?.known === false)) return [];
  if (firewall?.view.known && firewall.view.value.isDockerFlushed && !firewall.isNodeDeleted)
    return [{ kind: 'restore_docker_chains', key: 'local-calls', reason: 'another program removed them' }];
  const isClosed = firewall?.view.known && firewall.view.value.forwarding === 'closed' && !firewall.isNodeDeleted;
  if (!isClosed || trustLevel === 'waiting' || policy.local_calls === false || !firewall.lastNetworks?.length)
    return [];
  return [{ kind: 'allow_local_calls', key: 'local-calls', reason: 'Docker drops packets between its bridges' }];
}

/**
 * Returns the rules for calls from and to `networks`. `hasNames`: whether the virtual addresses belong to this machine.
 */
export function localCallRulesOf(
  snapshot: NodeSnapshot,
  firewall: FirewallSnapshot,
  { hasNames, networks, work }: { hasNames: boolean; networks: readonly UnitNetwork[]; work: readonly LocalInstance[] },
): LocalCallRules | undefined {
  if (networks.length === 0) return undefined;
  const { addresses, local, ranges, view } = firewall;
  const otherRanges = (ranges?.others ?? []).map(({ range }) => range);
  const rules: LocalCallRules = { bridges: {}, otherRanges, routes: [], redirects: [], fixedSources: [] };
  const byService = Map.groupBy(work, ({ assignment }) => assignment.service);
  // An operator who revokes the identity of a service for good also ends its calls.
  const usable = networks.filter(({ service }) => !snapshot.mesh.barred.has(service));
  const own = Map.groupBy(usable, ({ service }) => service);
  const bridgesOf = (service: string): string[] => (own.get(service) ?? []).flatMap(({ bridge }) => bridge ?? []);
  const routed = new Set(
    usable.flatMap(({ bridge, gateway }) => (ranges?.own && isInRange(ranges.own, gateway) ? [bridge] : [])),
  );
  const elsewhere = new Map(
    [...(local?.services.keys() ?? [])].map((service) => [service, containersElsewhere(firewall, service)]),
  );
  const addressesOf = (containers: readonly Container[] = []): string[] => containers.map(({ address }) => address);
  const callsOf = (bridge: string): BridgeCalls =>
    (rules.bridges[bridge] ??= { callers: [], remoteCallers: [], remoteTargets: [], sidecarPorts: [] });
  for (const [service, sources] of (snapshot.policy.local_calls === false ? undefined : local?.callers) ?? []) {
    const here: ServiceHere = { work: byService.get(service) ?? [], networks: own.get(service) ?? [] };
    if (sources.length === 0 || here.work.some(({ assignment }) => assignment.mesh.needs_sidecars)) continue;
    const remote = (elsewhere.get(service) ?? []).filter(({ ports }) => ports);
    const declared = [...here.work.map(containerPortsOf), ...remote.flatMap(({ ports }) => ports ?? [])];
    const sidecarPorts = portsByRequest(declared);
    const callers = sources.flatMap(bridgesOf).sort();
    const onlyPorts = here.work.some(hasGrantedPorts) ? portsOf(declared).map(({ port }) => port) : undefined;
    for (const bridge of bridgesOf(service)) {
      const remoteCallers = routed.has(bridge) ? sources.flatMap((source) => addressesOf(elsewhere.get(source))) : [];
      Object.assign(callsOf(bridge), {
        callers: callers.filter((other) => other !== bridge),
        remoteCallers,
        sidecarPorts,
        onlyPorts,
      });
    }
    for (const bridge of callers) if (routed.has(bridge)) callsOf(bridge).remoteTargets.push(...addressesOf(remote));
    // A bridge cannot forward a translated call to itself.
    const others = callers.filter((bridge) => !bridgesOf(service).includes(bridge));
    const address = addresses.get(service);
    if (!hasNames || address === undefined || others.length === 0) continue;
    const all = addressesOf([...containersHere(snapshot, here), ...remote]);
    const ports = sidecarPorts.map((port) => ({ port, to: addresses.get(calledName({ service, port })) ?? address }));
    if (all.length > 0 && ports.length > 0) rules.redirects.push({ addresses: all, callers: others, ports });
    const named =
      view.known && view.value.forwarding === 'open' ? namedContainers(snapshot, firewall, service, here) : undefined;
    const from = named?.some(({ node }) => node !== snapshot.nodeId)
      ? others.filter((bridge) => routed.has(bridge))
      : others;
    const ways =
      named &&
      (named.every(({ ports }) => ports?.isEveryPort) ? everyPort(named, sidecarPorts) : mappedPorts(named, declared));
    if (ways && from.length > 0 && (ways.isEveryPort || destinationsOf(ways).length > 0))
      rules.routes.push({ address, callers: from, ...ways });
  }
  const sourcesOf = (service: string): string[] => [
    ...(own.get(service) ?? []).map(({ subnet }) => subnet),
    ...addressesOf(elsewhere.get(service)),
  ];
  return hasNames ? withFixedAddresses(rules, firewall, { bridgesOf, sourcesOf }) : rules;
}

const destinationsOf = ({ others, ports }: Ways): Destination[] => [...others, ...ports.flatMap(({ to }) => to)];

/**
 * Checks whether the rules pass calls to a bridge. `caller`: another bridge, or the address of a container on another
 * node.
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

type Ways = Pick<LocalRoute, 'isEveryPort' | 'others' | 'ports'>;

/**
 * Checks whether a grant covers only the declared ports of a container. A deployer can write a policy, and must not
 * open others with it.
 */
function hasGrantedPorts({ assignment: { mesh, run } }: LocalInstance): boolean {
  return mesh.every_port !== true && run !== undefined && hostAccessOf(run).length > 0;
}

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
function portsByRequest(declared: readonly ContainerPorts[]): number[] {
  const ports = portsOf(declared).filter(({ protocol }) => protocol === 'http' || protocol === 'grpc');
  return [...new Set(ports.map(({ port }) => port))].sort((a, b) => a - b);
}

/** Returns the ways in a stack. */
function everyPort(containers: readonly Container[], sidecarPorts: readonly number[]): Ways {
  return {
    ports: sidecarPorts.map((port) => ({ port, to: [] })),
    others: containers.map(({ address }) => ({ address })),
    isEveryPort: true,
  };
}

/** Returns the ways outside of stacks: an extra port leads to itself, any other port to the main one. */
function mappedPorts(containers: readonly Container[], declared: readonly ContainerPorts[]): Ways {
  const extra = Map.groupBy(
    declared.flatMap((port) => port.extra),
    ({ port }) => port,
  );
  const at = (port: number): Destination[] =>
    containers
      .filter(({ ports }) => ports?.extra.some((other) => other.port === port))
      .map(({ address }) => ({ address }));
  const ports = [...extra]
    .sort(([a], [b]) => a - b)
    .map(([port, all]) => ({ port, to: all.every(({ protocol }) => protocol === 'tcp') ? at(port) : [] }));
  const isTcp = declared.every(({ protocol }) => protocol === 'tcp');
  const others = containers.flatMap(({ address, ports: { port } = {} }) =>
    isTcp && port !== undefined ? [{ address, port }] : [],
  );
  return { ports, others, isEveryPort: false };
}

/** Checks whether the kernel may forward calls to a draining instance, which its sidecar does not count. */
export function mayHaveLocalCalls({ firewall }: NodeSnapshot, { memory }: Pick<LocalInstance, 'memory'>): boolean {
  return memory.address !== undefined && firewall?.view.known === true && firewall.view.value.forwarding !== undefined;
}

/**
 * Counts a draining instance's open TCP connections, and at least one while its name may lead new ones to it. Other
 * nodes do not confirm their rules, so they get `drainAtLeastMs`. `connections`: read after the snapshot, at
 * `monotonicMs`.
 */
export function localInbound(
  snapshot: NodeSnapshot,
  { memory: { address = '', drainingSinceMs = Infinity } }: Pick<LocalInstance, 'memory'>,
  connections: readonly LocalConnection[],
  monotonicMs: number,
): number {
  const open = connections.filter(({ protocol, target }) => protocol === 'tcp' && target === address).length;
  const rules = writtenRulesOf(snapshot);
  const { bridge = '' } = networkAt(snapshot.firewall?.lastNetworks ?? [], address) ?? {};
  const isCalledHere = !rules || rules.localCalls?.routes.flatMap(destinationsOf).some((to) => to.address === address);
  const isCalledElsewhere =
    rules?.localCalls?.bridges[bridge]?.remoteCallers.length && monotonicMs - drainingSinceMs < drainAtLeastMs;
  return isCalledHere || isCalledElsewhere ? Math.max(1, open) : open;
}

/**
 * Returns the peers of the connections that `rules` refuse, by the pid of the app. The rules alone may leave both ends
 * waiting.
 */
export function refusedConnections(
  { networks, rules, work }: { networks: readonly UnitNetwork[]; rules: FirewallRules; work: readonly LocalInstance[] },
  connections: readonly LocalConnection[],
): Map<number, string[]> {
  const pids = new Map(work.map(({ memory, unit }) => [memory.address, unit.known ? unit.value?.pid : undefined]));
  const refused = new Map<number, string[]>();
  for (const { caller, peer, protocol, target } of connections) {
    const [from = caller, to] = [caller, target].map((address) => networkAt(networks, address)?.bridge);
    const pid = pids.get(target);
    if (protocol !== 'tcp' || pid === undefined || allowsCall(rules, from, to)) continue;
    refused.set(pid, refused.get(pid) ?? []);
    refused.get(pid)?.push(peer);
  }
  return refused;
}

/** Returns those of the refused calls of this node's containers that the rules still refuse. */
export function stillRefused(
  rules: FirewallRules | undefined,
  networks: readonly UnitNetwork[],
  calls: readonly AddressPair[],
): RefusedCall[] {
  return calls.flatMap(({ caller, target }) => {
    const { bridge, service: source } = networkAt(networks, caller) ?? {};
    if (bridge === undefined || source === undefined || allowsCall(rules, bridge, networkAt(networks, target)?.bridge))
      return [];
    return rules?.localCalls?.bridges[bridge]?.remoteTargets.includes(target) ? [] : [{ source, address: target }];
  });
}

// Plans which calls between containers of this node stay in the kernel, and which open ones end. Pure.
// Guarantees: if anything about a target is unknown, new calls go to the sidecar. An open call continues while the policies allow it, also
// if its target drains or gets instances elsewhere.
import { driversThat, appAbilitiesOf } from '#model/core/drivers.ts';
import type { Assignment } from '#model/core/generated.ts';
import { isEnding, type LocalInstance } from '#plan/core/node/local-instance.ts';
import { needsMesh } from '#plan/network/addresses/service-addresses.ts';
import { type NodeAction, type NodeSnapshot, writtenRulesOf } from '#plan/core/node/snapshot.ts';
import { type LocalConnection, networkAt } from './local-connections.ts';
import type { UnitNetwork } from '#plan/core/unit.ts';
import type { Destination, LocalRoute, FirewallRules, LocalCallRules } from '#plan/core/node/firewall-rules.ts';
import type { PacketFilterSnapshot } from '#plan/core/node/network-view.ts';

/** Plans to restore Docker's chains, and to let its rules pass calls between bridges, before the first container starts. */
export function planDockerRule({ engines, packetFilter, policy, trustLevel }: NodeSnapshot): NodeAction[] {
  // Only Docker knows whether it uses these chains.
  if (driversThat(({ isContainer }) => isContainer).some((driver) => engines[driver]?.known === false)) return [];
  if (packetFilter?.view.known && packetFilter.view.value.isDockerFlushed && !packetFilter.isNodeDeleted)
    return [{ kind: 'restore_docker_chains', key: 'local-calls', reason: 'another program removed them' }];
  const isClosed = packetFilter?.view.known && packetFilter.view.value.forwarding === 'closed' && !packetFilter.isNodeDeleted;
  if (!isClosed || trustLevel === 'waiting' || policy.local_calls === false || !packetFilter.lastNetworks?.length) return [];
  return [{ kind: 'allow_local_calls', key: 'local-calls', reason: 'Docker drops packets between its bridges' }];
}

/** Returns the rules for calls between `networks`. `hasNames`: whether the virtual addresses belong to this machine. */
export function localCallRulesOf(
  snapshot: NodeSnapshot,
  packetFilter: PacketFilterSnapshot,
  { hasNames, networks, work }: { hasNames: boolean; networks: readonly UnitNetwork[]; work: readonly LocalInstance[] },
): LocalCallRules | undefined {
  if (networks.length === 0) return undefined;
  const { addresses, local, view } = packetFilter;
  const [allowed, routes] = [{} as Record<string, string[]>, [] as LocalRoute[]];
  if (!local || snapshot.policy.local_calls === false) return { callers: allowed, routes, isProven: false };
  const byService = Map.groupBy(work, ({ assignment }) => assignment.service);
  const own = Map.groupBy(networks, ({ service }) => service);
  // An operator who revokes the identity of a service for good also ends its calls.
  const bridgesOf = (service: string): string[] =>
    snapshot.mesh.barred.has(service) ? [] : (own.get(service) ?? []).flatMap(({ bridge }) => bridge ?? []);
  const mayForward = hasNames && view.known && view.value.forwarding === 'open';
  for (const [service, sources] of local.callers) {
    const instances = byService.get(service) ?? [];
    const [callers, bridges] = [sources.flatMap(bridgesOf).sort(), bridgesOf(service)];
    if (callers.length === 0 || bridges.length === 0 || instances.some(({ assignment }) => assignment.mesh.needs_sidecars)) continue;
    for (const bridge of bridges) allowed[bridge] = callers;
    const address = addresses.get(service);
    const ready = readyContainers(snapshot, local.ready.get(service) ?? [], instances, own.get(service) ?? []);
    if (!mayForward || address === undefined || ready.length === 0) continue;
    const inStack = ready.filter(({ assignment }) => assignment.mesh.every_port).length;
    if (inStack > 0 && inStack < ready.length) continue;
    const ways = inStack > 0 ? everyPort(ready, instances) : mappedPorts(ready, instances);
    if (destinationsOf(ways).length > 0) routes.push({ address, callers, ...ways });
  }
  return { callers: allowed, routes, isProven: routes.length > 0 && packetFilter.localPath === 'kernel' };
}

const destinationsOf = ({ others, ports }: Ways): Destination[] => [...others, ...ports.flatMap(({ to }) => to)];

/** Checks whether the rules pass the packets of calls from one bridge to another. */
function allowsCall(rules: FirewallRules | undefined, caller = '', target = ''): boolean {
  return rules?.localCalls?.callers[target]?.includes(caller) === true;
}

/** Checks whether `rules` refuse a call that `previous` allowed. */
export function endsCalls(previous: FirewallRules, rules: FirewallRules): boolean {
  const before = Object.entries(previous.localCalls?.callers ?? {});
  return before.some(([target, callers]) => callers.some((caller) => !allowsCall(rules, caller, target)));
}

/** A test packet from a running container of `source` to the virtual address of `target`. */
export interface LocalProbe {
  source: string;
  target: string;
  pid: number;
  address: string;
}

/** Returns a test packet that the current table forwards; undefined if there is none. The next `turn` has other services, if possible. */
export function localProbeOf(snapshot: NodeSnapshot, work: readonly LocalInstance[], turn: number): LocalProbe | undefined {
  const { addresses, lastNetworks = [], local, view } = snapshot.packetFilter ?? {};
  const rules = view?.known && view.value.table === 'current' ? writtenRulesOf(snapshot) : undefined;
  const probed = new Set(rules?.localCalls?.routes.map(({ address }) => address));
  if (!local || probed.size === 0) return undefined;
  const bridges = Map.groupBy(lastNetworks, ({ service }) => service);
  const running = work.flatMap(({ assignment: { service }, memory: { address }, unit }) => {
    const pid = unit.known && unit.value?.state === 'running' ? unit.value.pid : undefined;
    const bridge = address === undefined ? undefined : networkAt(lastNetworks, address)?.bridge;
    return pid === undefined || bridge === undefined ? [] : [{ service, pid, bridge }];
  });
  const targets = [...local.callers.keys()];
  for (const target of rotated(targets, turn)) {
    const address = addresses?.get(target);
    if (address === undefined || !probed.has(address)) continue;
    const mayCall = (from: string): boolean => (bridges.get(target) ?? []).some(({ bridge }) => allowsCall(rules, from, bridge));
    const caller = rotated(running, turn).find(({ bridge }) => mayCall(bridge));
    if (caller) return { source: caller.service, target, pid: caller.pid, address };
  }
  return undefined;
}

const rotated = <T>(all: readonly T[], by: number): T[] => [...all.slice(by % all.length), ...all.slice(0, by % all.length)];

interface Container {
  address: string;
  assignment: Assignment;
}

/** Returns the ready containers, without those whose end the store does not show yet. Empty if one of them is not a container on these bridges. */
function readyContainers(
  snapshot: NodeSnapshot,
  ids: readonly string[],
  instances: readonly LocalInstance[],
  networks: readonly UnitNetwork[],
): Container[] {
  const containers: Container[] = [];
  for (const id of ids) {
    const work = instances.find(({ assignment }) => assignment.instance_id === id);
    if (!work || !needsMesh(snapshot, work.assignment) || !appAbilitiesOf(work.assignment)?.hasOwnNetwork) return [];
    // While Docker restarts, its containers keep running.
    if (isEnding(work) || (work.unit.known && work.unit.value?.state !== 'running')) continue;
    const { address } = work.memory;
    if (address === undefined || !networkAt(networks, address)) return [];
    containers.push({ address, assignment: work.assignment });
  }
  return containers;
}

type Ways = Pick<LocalRoute, 'hasUdp' | 'others' | 'ports'>;

const isByRequest = (protocol: string | undefined): boolean => protocol === 'http' || protocol === 'grpc';

/** Returns the ways in a stack. A port that any revision declares as HTTP or gRPC stays with the sidecars, which set the caller's identity. */
function everyPort(ready: readonly Container[], instances: readonly LocalInstance[]): Ways {
  const declared = instances.flatMap(({ assignment: { app, extra_ports: extra = [], protocol } }) => [
    ...(app ? [{ port: app.container_port, protocol }] : []),
    ...extra,
  ]);
  const byRequest = new Set(declared.filter(({ protocol }) => isByRequest(protocol)).map(({ port }) => port));
  const ports = [...byRequest].sort((a, b) => a - b).map((port) => ({ port, to: [] }));
  return { ports, others: ready.map(({ address }) => ({ address })), hasUdp: true };
}

/** Returns the ways outside of stacks: an extra port leads to itself, any other port to the main one. */
function mappedPorts(ready: readonly Container[], instances: readonly LocalInstance[]): Ways {
  const extraOf = ({ assignment }: Pick<Container, 'assignment'>) => assignment.extra_ports ?? [];
  const extra = Map.groupBy(instances.flatMap(extraOf), ({ port }) => port);
  const at = (port: number): Destination[] =>
    ready.filter((one) => extraOf(one).some((other) => other.port === port)).map(({ address }) => ({ address }));
  const ports = [...extra]
    .sort(([a], [b]) => a - b)
    .map(([port, all]) => ({ port, to: all.every(({ protocol }) => protocol === 'tcp') ? at(port) : [] }));
  const isTcp = instances.every(({ assignment }) => assignment.protocol === 'tcp');
  const others = ready.flatMap(({ address, assignment: { app } }) => (isTcp && app ? [{ address, port: app.container_port }] : []));
  return { ports, others, hasUdp: false };
}

/** Checks whether the kernel may forward calls to a draining instance, which its sidecar does not count. */
export function mayHaveLocalCalls({ packetFilter }: NodeSnapshot, { memory }: Pick<LocalInstance, 'memory'>): boolean {
  return memory.address !== undefined && packetFilter?.view.known === true && packetFilter.view.value.forwarding !== undefined;
}

/** Counts an instance's open TCP connections, and at least one while the rules may lead new ones to it. `connections`: read after the snapshot. */
export function localInbound(
  snapshot: NodeSnapshot,
  { memory: { address = '' } }: Pick<LocalInstance, 'memory'>,
  connections: readonly LocalConnection[],
): number {
  const open = connections.filter(({ protocol, target }) => protocol === 'tcp' && target === address).length;
  const rules = writtenRulesOf(snapshot);
  const routes = rules?.localCalls?.isProven ? rules.localCalls.routes : [];
  return !rules || routes.flatMap(destinationsOf).some((to) => to.address === address) ? Math.max(1, open) : open;
}

/** Returns the peers of the connections that `rules` refuse, by the pid of the app. The rules alone may leave both ends waiting. */
export function refusedConnections(
  { networks, rules, work }: { networks: readonly UnitNetwork[]; rules: FirewallRules; work: readonly LocalInstance[] },
  connections: readonly LocalConnection[],
): Map<number, string[]> {
  const pids = new Map(work.map(({ memory, unit }) => [memory.address, unit.known ? unit.value?.pid : undefined]));
  const refused = new Map<number, string[]>();
  for (const { caller, peer, protocol, target } of connections) {
    const [from, to] = [caller, target].map((address) => networkAt(networks, address)?.bridge);
    const pid = pids.get(target);
    if (protocol !== 'tcp' || pid === undefined || allowsCall(rules, from, to)) continue;
    refused.set(pid, refused.get(pid) ?? []);
    refused.get(pid)?.push(peer);
  }
  return refused;
}

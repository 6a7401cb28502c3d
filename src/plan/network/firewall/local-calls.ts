// Plans which calls between containers of this node stay in the kernel, and which open ones end. Pure.
// Guarantees: if anything about a target is unknown, new calls go to the sidecar. An open call continues while the policies allow it, also
// if its target drains or gets instances elsewhere.
import { driversThat } from '#model/core/drivers.ts';
import { appAbilitiesOf } from '#model/core/drivers.ts';
import type { Assignment } from '#model/core/generated.ts';
import { isEnding, type LocalInstance, localInstancesOf } from '#plan/apps/instances/local-instances.ts';
import { needsMesh } from '#plan/network/addresses/service-addresses.ts';
import type { NodeAction, NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { type LocalConnection, networkAt } from './local-connections.ts';
import type { UnitNetwork } from '#plan/core/unit.ts';
import { type Destination, leadsTo, type LocalRoute, localText, pairOf, pairsIn, probedIn } from './local-rules.ts';
import type { PacketFilterSnapshot } from '#plan/core/node/network-view.ts';

/** Keeps Docker's chains, and lets its rules pass these calls, before the first container starts. */
export function planDockerRule({ engines, packetFilter, policy, trustLevel }: NodeSnapshot): NodeAction[] {
  // Only Docker knows whether it uses these chains.
  if (driversThat(({ isContainer }) => isContainer).some((driver) => engines[driver]?.known === false)) return [];
  if (packetFilter?.view.known && packetFilter.view.value.isDockerFlushed && !packetFilter.isNodeDeleted)
    return [{ kind: 'restore_docker_chains', key: 'local-calls', reason: 'another program removed them' }];
  const isClosed = packetFilter?.view.known && packetFilter.view.value.forwarding === 'closed' && !packetFilter.isNodeDeleted;
  if (!isClosed || trustLevel === 'waiting' || policy.local_calls === false || !packetFilter.lastNetworks?.length) return [];
  return [{ kind: 'allow_local_calls', key: 'local-calls', reason: 'Docker drops packets between its bridges' }];
}

/** The rules for calls between `networks`. `hasNames`: whether the virtual addresses belong to this machine. */
export function localCallsText(
  snapshot: NodeSnapshot,
  packetFilter: PacketFilterSnapshot,
  { hasNames, networks, table }: { hasNames: boolean; networks: readonly UnitNetwork[]; table: string },
): string {
  if (networks.length === 0) return '';
  const { addresses, local, view } = packetFilter;
  const [pairs, routes] = [[] as string[], [] as LocalRoute[]];
  if (!local || snapshot.policy.local_calls === false) return localText(table, pairs, routes, false);
  const work = Map.groupBy(localInstancesOf(snapshot), ({ assignment }) => assignment.service);
  const own = Map.groupBy(networks, ({ service }) => service);
  // An operator who revokes the identity of a service for good also ends its calls.
  const bridgesOf = (service: string): string[] =>
    snapshot.mesh.barred.has(service) ? [] : (own.get(service) ?? []).flatMap(({ bridge }) => bridge ?? []);
  const mayForward = hasNames && view.known && view.value.forwarding === 'open';
  for (const [service, sources] of local.callers) {
    const instances = work.get(service) ?? [];
    const [callers, bridges] = [sources.flatMap(bridgesOf), bridgesOf(service)];
    if (callers.length === 0 || bridges.length === 0 || instances.some(({ assignment }) => assignment.mesh.needs_sidecars)) continue;
    pairs.push(...callers.flatMap((caller) => bridges.map((bridge) => pairOf(caller, bridge))));
    const address = addresses.get(service);
    const ready = readyContainers(snapshot, local.ready.get(service) ?? [], instances, own.get(service) ?? []);
    if (!mayForward || address === undefined || ready.length === 0) continue;
    const inStack = ready.filter(({ assignment }) => assignment.mesh.every_port).length;
    if (inStack > 0 && inStack < ready.length) continue;
    const ways = inStack > 0 ? everyPort(ready, instances) : mappedPorts(ready, instances);
    if ([ways.others, ...ways.ports.values()].some((to) => to.length > 0)) routes.push({ address, callers, ...ways });
  }
  return localText(table, pairs, routes, packetFilter.localPath === 'kernel');
}

/** A test packet from a running container of `source` to the virtual address of `target`. */
export interface LocalProbe {
  source: string;
  target: string;
  pid: number;
  address: string;
}

/** Returns a test packet that the current table forwards; undefined if there is none. The next `turn` has other services, if possible. */
export function localProbeOf(snapshot: NodeSnapshot, turn: number): LocalProbe | undefined {
  const { addresses, lastNetworks = [], local, view } = snapshot.packetFilter ?? {};
  const rules = view?.known && view.value.table === 'current' ? (view.value.written?.rules ?? '') : '';
  const probed = probedIn(rules);
  if (!local || probed.size === 0) return undefined;
  const pairs = pairsIn(rules);
  const bridges = Map.groupBy(lastNetworks, ({ service }) => service);
  const running = localInstancesOf(snapshot).flatMap(({ assignment: { service }, memory: { address }, unit }) => {
    const pid = unit.known && unit.value?.state === 'running' ? unit.value.pid : undefined;
    const bridge = address === undefined ? undefined : networkAt(lastNetworks, address)?.bridge;
    return pid === undefined || bridge === undefined ? [] : [{ service, pid, bridge }];
  });
  const targets = [...local.callers.keys()];
  for (const target of rotated(targets, turn)) {
    const address = addresses?.get(target);
    if (address === undefined || !probed.has(address)) continue;
    const mayCall = (from: string): boolean => (bridges.get(target) ?? []).some(({ bridge = '' }) => pairs.has(pairOf(from, bridge)));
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

/** Without those whose end the store does not show yet. Empty if one of them is not a container on these bridges. */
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

/** In a stack. A port that any revision declares as HTTP or gRPC stays with the sidecars, which set the caller's identity. */
function everyPort(ready: readonly Container[], instances: readonly LocalInstance[]): Ways {
  const declared = instances.flatMap(({ assignment: { app, extra_ports: extra = [], protocol } }) => [
    ...(app ? [{ port: app.container_port, protocol }] : []),
    ...extra,
  ]);
  const ports = new Map(declared.filter(({ protocol }) => isByRequest(protocol)).map(({ port }) => [port, []]));
  return { ports, others: ready.map(({ address }) => ({ address })), hasUdp: true };
}

/** Outside of stacks: an extra port leads to itself, any other port to the main one. */
function mappedPorts(ready: readonly Container[], instances: readonly LocalInstance[]): Ways {
  const extraOf = ({ assignment }: Pick<Container, 'assignment'>) => assignment.extra_ports ?? [];
  const extra = Map.groupBy(instances.flatMap(extraOf), ({ port }) => port);
  const at = (port: number): Destination[] =>
    ready.filter((one) => extraOf(one).some((other) => other.port === port)).map(({ address }) => ({ address }));
  const ports = new Map([...extra].map(([port, all]) => [port, all.every(({ protocol }) => protocol === 'tcp') ? at(port) : []]));
  const isTcp = instances.every(({ assignment }) => assignment.protocol === 'tcp');
  const others = ready.flatMap(({ address, assignment: { app } }) => (isTcp && app ? [{ address, port: app.container_port }] : []));
  return { ports, others, hasUdp: false };
}

/** Whether the kernel may forward calls to a draining instance, which its sidecar does not count. */
export function mayHaveLocalCalls({ packetFilter }: NodeSnapshot, { memory }: Pick<LocalInstance, 'memory'>): boolean {
  return memory.address !== undefined && packetFilter?.view.known === true && packetFilter.view.value.forwarding !== undefined;
}

/** Its open TCP connections, and at least one while the rules may lead new ones to it. `connections`: read after the snapshot. */
export function localInbound(
  { packetFilter }: NodeSnapshot,
  { memory: { address = '' } }: Pick<LocalInstance, 'memory'>,
  connections: readonly LocalConnection[],
): number {
  const open = connections.filter(({ protocol, target }) => protocol === 'tcp' && target === address).length;
  const rules = packetFilter?.view.known ? packetFilter.view.value.written?.rules : undefined;
  return rules === undefined || leadsTo(rules, address) ? Math.max(1, open) : open;
}

/** The connections that `rules` refuse, as the app sees its peers, by the pid of its container. The rules alone may leave both ends waiting. */
export function refusedConnections(
  { networks, rules, work }: { networks: readonly UnitNetwork[]; rules: string; work: readonly LocalInstance[] },
  connections: readonly LocalConnection[],
): Map<number, string[]> {
  const pairs = pairsIn(rules);
  const pids = new Map(work.map(({ memory, unit }) => [memory.address, unit.known ? unit.value?.pid : undefined]));
  const refused = new Map<number, string[]>();
  for (const { caller, peer, protocol, target } of connections) {
    const [from = '', to = ''] = [caller, target].map((address) => networkAt(networks, address)?.bridge);
    const pid = pids.get(target);
    if (protocol !== 'tcp' || pid === undefined || pairs.has(pairOf(from, to))) continue;
    refused.set(pid, refused.get(pid) ?? []);
    refused.get(pid)?.push(peer);
  }
  return refused;
}

// Plans the packet filter of a node: who reaches which bridge and port, and the way of connections to virtual addresses. Pure.
// Guarantees: what is unknown keeps its rules. Without a trusted store the rules stay as they are, and are restored if another program
// removes them. They are removed only after the node was, and when nothing of it runs any more. A private port has its rules before a
// sidecar opens it, and until the sidecar has closed it. The rules of local calls follow the containers that run.
import { parseCalledName } from '#model/core/address.ts';
import { hostPortsOf } from '#model/network/ports.ts';
import { appAbilitiesOf, driverOf } from '#model/core/drivers.ts';
import { knownUnits } from '#plan/core/node/engines.ts';
import type { Assignment } from '#model/core/generated.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import { dnsAddressOf } from '#model/network/service-range.ts';
import { isOnTrial } from '#model/network/trial.ts';
import { shortened } from '#model/apps/unit-names.ts';
import { reservedService } from '#model/network/rules.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { Steps } from '#plan/apps/instances/local-instances.ts';
import { userOf } from '#plan/grants/process-users.ts';
import type { UnitNetwork } from '#plan/core/unit.ts';
import { containerNetworkOf, hostPort, needsMesh, networkOf, ownPortOf } from '#plan/network/addresses/service-addresses.ts';
import {
  downAfterExits,
  instanceKey,
  instanceName,
  meshKey,
  meshProcessOf,
  type NodeAction,
  type NodeSnapshot,
} from '#plan/core/node/snapshot.ts';
import { cgroupNameOf, type HostService } from './host-network.ts';
import { hostsAfter } from './hosts-file.ts';
import { internalRule } from './internal.ts';
import { localCallsText, planDockerRule } from './local-calls.ts';
import { localHeading } from './local-rules.ts';
import { metadataRule, reachesMetadata } from './metadata.ts';
import {
  type FixedPort,
  type LocalCaller,
  type NamedPort,
  type PrivatePort,
  closedSidecarPortsIn,
  type SidecarPort,
  tableText,
} from './rules.ts';
import type { FilterView, PacketFilterSnapshot } from '#plan/core/node/network-view.ts';
import { addressesInUse, appPortsOf, isConfigured, localPortsOf } from '#plan/network/sidecars/new-ports.ts';

export const packetFilterKey = 'packet-filter';
const hostsKey = 'hosts-file';

/** Start of the tables of all agents. */
export const tablePrefix = 'photoncloud_';

/** Name of an agent's table. Ids have no `_`, so several agents on one machine never share one. */
export function tableOf(clusterId: string, nodeId: string): string {
  return shortened(`${tablePrefix}${clusterId}_${nodeId}`, 120);
}

/** The virtual addresses that belong to this machine; undefined if another network here uses them. */
function rangeOf({ isNodeDeleted, range, view }: PacketFilterSnapshot): string | undefined {
  return view.known && view.value.conflict === undefined && !isNodeDeleted ? range : undefined;
}

/** The DNS server and the virtual addresses, while containers can use them. */
export function namesOf({ packetFilter, waits }: Pick<NodeSnapshot, 'packetFilter' | 'waits'>): NodeSnapshot['names'] {
  const range = packetFilter && rangeOf(packetFilter);
  if (!packetFilter?.view.known || range === undefined) return undefined;
  const isRefused = waits.has(packetFilterKey) && packetFilter.view.value.written?.range !== range;
  return isRefused ? undefined : { dns: dnsAddressOf(range), range };
}

/**
 * Whether earlier rules may still lead to the sidecars, although names are off now: containers that were created before have no other DNS
 * server. `packetFilter`: undefined if the agent must leave it alone.
 */
export function mayHaveNames(packetFilter: PacketFilterSnapshot | undefined): boolean {
  const view = packetFilter?.view;
  return !view?.known || (view.value.table !== 'absent' && view.value.conflict === undefined);
}

/** Whether containers must not be created yet: if the kernel refuses the rules, they need other DNS servers. */
export function areNamesUnproven({ names, packetFilter }: NodeSnapshot): boolean {
  return names !== undefined && packetFilter?.view.known === true && packetFilter.view.value.table === 'absent';
}

/** The packet filter, if the agent can change it. Otherwise the node has a condition, and nothing waits for rules. */
function workingFilter({ packetFilter, waits }: NodeSnapshot): FilterView | undefined {
  return packetFilter?.view.known && !packetFilter.isNodeDeleted && !waits.has(packetFilterKey) ? packetFilter.view.value : undefined;
}

/** Whether a new container must not start yet, because its bridge has no rules: it would have neither names nor protection. */
export function isFilterPending(snapshot: NodeSnapshot, { bridge }: UnitNetwork): boolean {
  const filter = workingFilter(snapshot);
  return filter !== undefined && bridge !== undefined && !filter.written?.rules.includes(`"${bridge}"`);
}

/** Whether no sidecar may start yet, because the machine has no rules: all users would reach the ports of its saved configuration. */
export function isTablePending(snapshot: NodeSnapshot): boolean {
  return workingFilter(snapshot)?.table === 'absent';
}

/** Whether the sidecar must not get new local ports of a service yet, because all users of the machine would reach them. */
export function arePortsPending(snapshot: NodeSnapshot, service: string): boolean {
  const filter = workingFilter(snapshot);
  if (!filter || snapshot.trustLevel !== 'trusted' || !networksOf(snapshot)) return false;
  const added = localCallers(snapshot)
    .flatMap((one) => (one.service === service ? sidecarPortsOf(snapshot, one) : []))
    .map(addressOf)
    .filter((address) => !isConfigured(snapshot, service, address));
  if (added.length === 0) return false;
  const closed = new Set(closedSidecarPortsIn(filter.written?.rules ?? '').map(addressOf));
  return added.some((address) => !closed.has(address));
}

const addressOf = ({ address, port }: SidecarPort): string => hostPort(address, port);

/** Whether a container on the machine's network must not start yet, because no rule has its cgroup: it would count as its user. */
export function isHostFilterPending({ clusterId, nodeId, packetFilter, waits }: NodeSnapshot, { run, service }: Assignment): boolean {
  if (run?.network !== 'host' || !packetFilter?.view.known || !packetFilter.cgroups?.known || waits.has(packetFilterKey)) return false;
  return !packetFilter.view.value.written?.rules.includes(cgroupNameOf(tableOf(clusterId, nodeId), service));
}

/**
 * Whether a new container must not start yet, because the sidecar of its service does not answer DNS queries. If that sidecar fails, the
 * node has a condition, and the container starts without names.
 */
export function isSidecarPending(snapshot: NodeSnapshot, service: string): boolean {
  // The sidecar of a whole node already runs, and learns of a service while its container is created.
  return snapshot.names !== undefined && snapshot.mesh.isolation !== 'node' && isSidecarStarting(snapshot, service);
}

/** Whether the sidecar does not serve a service yet, and has not failed. */
export function isSidecarStarting({ mesh, waits }: NodeSnapshot, service: string): boolean {
  if (mesh.served.has(service) || !mesh.processes.known) return false;
  const process = meshProcessOf(mesh.isolation, service);
  const isDown = (mesh.processes.value.get(process)?.failures ?? 0) >= downAfterExits;
  return !isDown && !waits.has(`process/${process}`) && !waits.has(meshKey(service));
}

/** Why a container with `run.internal` must not start: without its rule, it would reach other networks. */
export function internalGate(snapshot: NodeSnapshot, assignment: Assignment): Reason | undefined {
  if (!assignment.run?.internal) return undefined;
  const { packetFilter, waits } = snapshot;
  if (!packetFilter) return reasonOf('internal_open', { problem: 'mesh.packet_filter is false' });
  if (!packetFilter.view.known) return reasonOf('internal_open', { problem: packetFilter.view.reason });
  const network = containerNetworkOf(snapshot, assignment);
  if (network && network.bridge === undefined) return reasonOf('internal_open', { problem: "the agent does not see Docker's bridges" });
  const { table, written } = packetFilter.view.value;
  if (table !== 'absent' && network?.bridge !== undefined && written?.rules.includes(internalRule(network.bridge))) return undefined;
  const failed = waits.get(packetFilterKey);
  return failed ? reasonOf('internal_open', { problem: failed.message }) : reasonOf('network_pending', { service: assignment.service });
}

/** Why a container must not start: its bridge is still open to the metadata service for other instances, or not yet for this one. */
export function metadataGate(snapshot: NodeSnapshot, assignment: Assignment): Reason | undefined {
  const { run, service } = assignment;
  const [view, bridge] = [snapshot.packetFilter?.view, containerNetworkOf(snapshot, assignment)?.bridge];
  if (!view?.known || bridge === undefined) return undefined;
  const isOpen = view.value.written?.rules.includes(metadataRule(bridge)) === true;
  const willOpen = (): boolean => snapshot.trustLevel === 'trusted' && !!workingFilter(snapshot) && reachesMetadata(snapshot, service);
  return (run?.cloud_metadata ? !isOpen && willOpen() : isOpen) ? reasonOf('network_pending', { service }) : undefined;
}

/** Whether an agent that should be able to load its rules can't. An agent without root never could. */
export function isFilterBroken({ packetFilter, waits }: NodeSnapshot): boolean {
  return packetFilter?.agentUid === 0 && (!packetFilter.view.known || waits.has(packetFilterKey));
}

/** What is open on this node, or does not work. */
export function filterProblem({
  packetFilter,
  waits,
}: Pick<NodeSnapshot, 'packetFilter' | 'waits'>): Reason<'isolation_off' | 'names_off'> | undefined {
  if (!packetFilter) return undefined;
  const { range, view } = packetFilter;
  if (!view.known) return reasonOf('isolation_off', { problem: view.reason });
  const failed = waits.get(packetFilterKey);
  if (failed) return reasonOf('isolation_off', { problem: failed.message });
  if (packetFilter.cgroups?.known === false) return reasonOf('isolation_off', { problem: packetFilter.cgroups.reason });
  return view.value.conflict === undefined ? undefined : reasonOf('names_off', { range, network: view.value.conflict });
}

/** Writes the table and the hosts file if they differ from the desired ones; removes them from a deleted node. */
export function planPacketFilter(snapshot: NodeSnapshot): Steps {
  const { packetFilter, trustLevel } = snapshot;
  const actions = planDockerRule(snapshot);
  if (packetFilter?.isNodeDeleted) actions.push(...stepsOfRemoval(snapshot, packetFilter));
  else if (packetFilter && trustLevel !== 'waiting') actions.push(...stepsOfRules(snapshot, packetFilter));
  const hosts = packetFilter && (trustLevel === 'trusted' || packetFilter.isNodeDeleted) ? hostsText(snapshot, packetFilter) : undefined;
  if (hosts !== undefined && hosts !== packetFilter?.hosts.text)
    actions.push({ kind: 'write_hosts', key: hostsKey, content: hosts, reason: 'addresses of services have changed' });
  return { actions, blocked: [] };
}

function stepsOfRules(snapshot: NodeSnapshot, packetFilter: PacketFilterSnapshot): NodeAction[] {
  if (!packetFilter.view.known) return [];
  const { isLocal, table, written } = packetFilter.view.value;
  const [previous = ''] = written?.rules.split(localHeading) ?? [];
  // Rules from the saved desired state are better than none.
  const mayChange = snapshot.trustLevel === 'trusted' || snapshot.isFromLastBoot || (table === 'absent' && previous === '');
  const others = (mayChange ? rulesOf(snapshot, packetFilter) : undefined) ?? previous;
  // The table may have the other rules of a previous agent.
  const isPartial = others === '';
  const range = isPartial ? undefined : rangeOf(packetFilter);
  const name = tableOf(snapshot.clusterId, snapshot.nodeId);
  // Only the other rules make a bridge prove its service.
  const networks = (networksOf(snapshot) ?? []).filter(({ bridge }) => others.includes(`"${bridge}"`));
  const local = localCallsText(snapshot, packetFilter, { table: name, networks, hasNames: range !== undefined });
  const rules = others + local;
  const isIntact = table === 'current' || (others === '' && table === 'changed');
  if ((isPartial && rules === others) || (isIntact && rules === written?.rules && (range === undefined || isLocal))) return [];
  const reason =
    written === undefined
      ? 'the agent has started'
      : rules === written.rules
        ? 'another program changed them'
        : 'services here have changed';
  return [{ kind: 'write_packet_filter', key: packetFilterKey, rules, ...(range !== undefined && { range }), reason }];
}

function stepsOfRemoval(snapshot: NodeSnapshot, { range, view }: PacketFilterSnapshot): NodeAction[] {
  if (!view.known || view.value.table === 'absent' || !isIdle(snapshot)) return [];
  return [{ kind: 'remove_packet_filter', key: packetFilterKey, range, reason: 'the node was removed from the cluster' }];
}

function isIdle({ engines }: NodeSnapshot): boolean {
  return Object.values(engines).every((engine) => !engine || (engine.known && engine.value.every(({ state }) => state !== 'running')));
}

/** While the engine does not answer, its last bridges stay. Undefined if only the table of a previous agent knows them. */
function networksOf({ networks, packetFilter }: NodeSnapshot): readonly UnitNetwork[] | undefined {
  return networks.known ? networks.value : packetFilter?.lastNetworks;
}

/** Undefined if the bridges are unknown. */
function rulesOf(observed: NodeSnapshot, packetFilter: PacketFilterSnapshot): string | undefined {
  const networks = networksOf(observed);
  if (!networks) return undefined;
  const snapshot: NodeSnapshot = { ...observed, networks: { known: true, value: [...networks] } };
  const { clusterId, nodeId } = snapshot;
  const range = rangeOf(packetFilter);
  const portOfService = (service: string): number | undefined =>
    packetFilter.namesPorts.get(meshProcessOf(snapshot.mesh.isolation, service)) ??
    (isOnTrial(service, snapshot.nowMs) ? [...packetFilter.namesPorts.values()][0] : undefined);
  const internal = new Set([...snapshot.assignments, ...snapshot.leaving].flatMap(({ run, service }) => (run?.internal ? [service] : [])));
  const bridges = networks.flatMap(({ bridge, gateway, ipv6, service, subnet }) => {
    if (bridge === undefined) return [];
    const namesPort = range === undefined ? undefined : portOfService(service);
    const sidecar = ipv6 && networkOf(snapshot, service)?.gateway;
    const isInternal = internal.has(service);
    return [
      {
        bridge,
        gateway,
        subnet,
        isInternal,
        hasMetadata: reachesMetadata(snapshot, service),
        ...(ipv6 && { ipv6 }),
        ...(sidecar && { sidecar }),
        ...(namesPort !== undefined && { namesPort }),
      },
    ];
  });
  const users = ownUsers(snapshot);
  const others = range !== undefined && snapshot.mesh.isolation === 'node' ? portOfService('') : undefined;
  const closing = closingPortsOf(snapshot, packetFilter);
  const privatePorts = [...privatePortsOf(snapshot, packetFilter, users), ...closing.map((port) => ({ ...port, isApp: false }))];
  return tableText({
    table: tableOf(clusterId, nodeId),
    agentUid: packetFilter.agentUid,
    ...(packetFilter.sidecarUid !== undefined && { sidecarUid: packetFilter.sidecarUid }),
    ...(range !== undefined && { range }),
    bridges,
    privatePorts,
    sidecarPorts: [...withSidecar(snapshot).flatMap((one) => exclusivePortsOf(snapshot, one)), ...closing],
    fixedPorts: [...snapshot.assignments, ...snapshot.leaving].flatMap((one) => fixedPortsOf(snapshot, one, users)),
    extraPorts: range === undefined ? [] : extraPortsOf(packetFilter.addresses),
    exactAddresses: packetFilter.exactAddresses ?? [],
    callers: range === undefined ? [] : callersOf(packetFilter.addresses, users, portOfService),
    hostServices: hostServicesOf(snapshot, packetFilter, range === undefined ? () => undefined : portOfService),
    ...(others !== undefined && { namesPort: others }),
    uplinkBridges: (packetFilter.view.known && packetFilter.view.value.uplinkBridges) || [],
    hasPodman: packetFilter.view.known && packetFilter.view.value.hasPodman === true,
  });
}

function withSidecar(snapshot: NodeSnapshot): Assignment[] {
  return [...snapshot.assignments, ...snapshot.leaving].filter((one) => needsMesh(snapshot, one));
}

/** Apps that the agent runs in the machine's network, and that have a sidecar. */
function processes(snapshot: NodeSnapshot): Assignment[] {
  return withSidecar(snapshot).filter((one) => appAbilitiesOf(one)?.hasOwnNetwork === false);
}

/** Assignments whose sidecar ports are for one user of the machine: that of their process, or Caddy's. */
function localCallers(snapshot: NodeSnapshot): Assignment[] {
  return [...processes(snapshot), ...withSidecar(snapshot).filter(({ service }) => service === reservedService)];
}

/** Uid of an app's process; undefined if this machine does not know its user. A process keeps its user until it is replaced. */
function uidOf(snapshot: NodeSnapshot, assignment: Assignment): number | undefined {
  const { packetFilter } = snapshot;
  const { instance_id: id, run, service } = assignment;
  const units = run?.user === undefined ? knownUnits(snapshot, driverOf(assignment)) : [];
  const unit = units.find(({ labels, state }) => labels.instance === id && labels.service === service && state !== 'created');
  const user = unit ? undefined : userOf(snapshot.processUsers, assignment);
  return user === undefined ? (unit?.uid ?? packetFilter?.agentUid) : packetFilter?.users.get(user);
}

/** Services of processes by uid, except those that share it with another service, the agent or the sidecars. */
function ownUsers(snapshot: NodeSnapshot): Map<number, string> {
  const services = new Map<number, Set<string>>();
  for (const one of [...snapshot.assignments, ...snapshot.leaving]) {
    const uid = appAbilitiesOf(one)?.usesMachineUsers ? uidOf(snapshot, one) : undefined;
    if (uid !== undefined) services.set(uid, (services.get(uid) ?? new Set()).add(one.service));
  }
  const { agentUid, sidecarUid } = snapshot.packetFilter ?? {};
  const alone = [...services].filter(([uid, names]) => names.size === 1 && ![0, agentUid, sidecarUid].includes(uid));
  return new Map(alone.flatMap(([uid, names]) => [...names].map((service) => [uid, service])));
}

function privatePortsOf(snapshot: NodeSnapshot, { caddy }: PacketFilterSnapshot, users: ReadonlyMap<number, string>): PrivatePort[] {
  const ofSidecars = localCallers(snapshot).flatMap((one) => {
    // A container on the machine's network is known by its cgroup.
    const ofProcess = appAbilitiesOf(one)?.usesMachineUsers ? uidOf(snapshot, one) : undefined;
    const uid = one.service === reservedService ? caddy.uid : ofProcess;
    return exclusivePortsOf(snapshot, one).map((port): PrivatePort => ({ ...port, isApp: false, ...(uid !== undefined && { uid }) }));
  });
  const ofApps = processes(snapshot).flatMap((one) => {
    const uid = uidOf(snapshot, one);
    const own = uid !== undefined && users.has(uid) ? { uid } : {};
    const inUse = addressesInUse(snapshot, instanceKey(instanceName(one)));
    // An operator who chose the port wants to reach it.
    const ports = appPortsOf(one, false).filter((port) => !inUse.includes(addressOf(port)));
    return ports.map((port): PrivatePort => ({ ...port, isApp: true, ...own }));
  });
  const admin = snapshot.assignments.some(({ service }) => service === reservedService) ? adminPortsOf(caddy) : [];
  // A service gets no access to Caddy's port by claiming it for itself.
  const unprivileged = ({ uid, ...port }: PrivatePort): PrivatePort =>
    uid === undefined || port.port === admin[0]?.port ? port : { ...port, uid };
  return [...[...ofApps, ...ofSidecars].map(unprivileged), ...admin];
}

/** The admin API of an external Caddy asks for no password, and can add a route to any port of the sidecar. */
function adminPortsOf({ admin = '', uid }: PacketFilterSnapshot['caddy']): PrivatePort[] {
  const [, host, port = '80'] = /^https?:\/\/(localhost|[0-9.]+|\[[0-9a-f:]+\])(?::([0-9]+))?$/i.exec(admin) ?? [];
  if (host === undefined) return [];
  const addresses = host.toLowerCase() === 'localhost' ? ['127.0.0.1', '::1'] : [host.replace(/^\[|\]$/g, '')];
  return addresses.map((address) => ({ address, port: Number(port), isApp: true, ...(uid !== undefined && { uid }) }));
}

/** Only while the process runs: it started because the ports were free, so no program of the machine loses its port. */
function fixedPortsOf(snapshot: NodeSnapshot, assignment: Assignment, users: ReadonlyMap<number, string>): FixedPort[] {
  // Also allocated ones: a program of root that listens there later would get the app's probe and hook.
  const ports = [...appPortsOf(assignment, true), ...appPortsOf(assignment, false)];
  const uid = ports.length > 0 && appAbilitiesOf(assignment)?.usesMachineUsers ? uidOf(snapshot, assignment) : undefined;
  if (uid === undefined || !users.has(uid)) return [];
  const isRunning = knownUnits(snapshot, driverOf(assignment)).some(
    ({ labels, state }) => labels.instance === assignment.instance_id && labels.service === assignment.service && state === 'running',
  );
  return isRunning ? ports.map((port) => ({ ...port, uid })) : [];
}

function isSidecarBehind({ files, served }: NodeSnapshot['mesh']): boolean {
  return [...served].some(([service, { configDigest }]) => configDigest !== sha256Hex(files.get(service) ?? ''));
}

/** The ports of `closedSidecarPortsIn` for the last rules at which a sidecar may still listen. */
function closingPortsOf(snapshot: NodeSnapshot, { view }: PacketFilterSnapshot): SidecarPort[] {
  const { mesh } = snapshot;
  const ports = closedSidecarPortsIn((view.known && view.value.written?.rules) || '');
  if (ports.length === 0) return [];
  const isBehind = isSidecarBehind(mesh);
  const files = [...mesh.files.values()].join();
  const foreign = new Set(withSidecar(snapshot).flatMap((one) => foreignBindsOf(snapshot, one).map(addressOf)));
  const mayListen = (address: string): boolean => !foreign.has(address) && (isBehind || files.includes(`"${address}"`));
  return ports.filter((port) => mayListen(addressOf(port)));
}

/** Returns the ports of its sidecar that no other program may use. */
function exclusivePortsOf(snapshot: NodeSnapshot, assignment: Assignment): SidecarPort[] {
  const foreign = foreignBindsOf(snapshot, assignment);
  return sidecarPortsOf(snapshot, assignment).filter(({ port }) => !foreign.some((one) => one.port === port));
}

/** The `upstreams` of a container at which a program of the machine may listen: the container has no bridge, or the port is taken. */
function foreignBindsOf(snapshot: NodeSnapshot, assignment: Assignment): SidecarPort[] {
  const { mesh, run, service } = assignment;
  const taken = run?.network === 'host' ? snapshot.mesh.served.get(service)?.taken : undefined;
  const lacksBridge = appAbilitiesOf(assignment)?.hasOwnNetwork === true && networkOf(snapshot, service) === undefined;
  const binds = new Set(mesh.upstreams?.map(({ bind }) => bind));
  return sidecarPortsOf(snapshot, assignment).filter((one) => binds.has(one.port) && (lacksBridge || taken?.includes(addressOf(one))));
}

/** The local ports that its sidecar may open. */
function sidecarPortsOf(snapshot: NodeSnapshot, assignment: Assignment): SidecarPort[] {
  const inUse = addressesInUse(snapshot, meshKey(assignment.service));
  // The rules for a port of the sidecar would silence the cluster's program there.
  const isRefused = (port: number): boolean => ownPortOf(snapshot, assignment) !== undefined && snapshot.ownPorts?.has(port) === true;
  return localPortsOf(snapshot, assignment).filter((one) => !isRefused(one.port) && !inUse.includes(addressOf(one)));
}

/** A cgroup without an assignment stays a stranger: its container may still run. */
function hostServicesOf(
  snapshot: NodeSnapshot,
  { addresses, cgroups }: PacketFilterSnapshot,
  portOfService: (service: string) => number | undefined,
): HostService[] {
  const table = tableOf(snapshot.clusterId, snapshot.nodeId);
  const onHost = withSidecar(snapshot).filter(({ run }) => run?.network === 'host');
  const byCgroup = Map.groupBy(onHost, ({ service }) => cgroupNameOf(table, service));
  return [...(cgroups?.known ? cgroups.value : [])]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, cgroup]) => {
      const own = byCgroup.get(name) ?? [];
      const service = own[0]?.service;
      const [address, namesPort] = service === undefined ? [] : [addresses.get(service), portOfService(service)];
      return {
        cgroup,
        appPorts: own.flatMap((one) => hostPortsOf(one).map((port) => ({ address: one.app?.addr ?? snapshot.appAddr, port }))),
        sidecarPorts: own.flatMap((one) => sidecarPortsOf(snapshot, one)),
        ...(address !== undefined && namesPort !== undefined && { caller: { address, namesPort } }),
      };
    });
}

/** Without an address of the service itself, no name leads to it. */
function extraPortsOf(addresses: ReadonlyMap<string, string>): NamedPort[] {
  return [...addresses].flatMap(([name, to]) => {
    const { port, service, udp: isUdp = false } = parseCalledName(name);
    const address = addresses.get(service);
    return port === undefined || address === undefined ? [] : [{ address, port, to, isUdp }];
  });
}

function callersOf(
  addresses: ReadonlyMap<string, string>,
  users: ReadonlyMap<number, string>,
  portOfService: (service: string) => number | undefined,
): LocalCaller[] {
  return [...users].flatMap(([uid, service]) => {
    const [address, namesPort] = [addresses.get(service), portOfService(service)];
    return address === undefined || namesPort === undefined ? [] : [{ uid, address, namesPort }];
  });
}

function hostsText({ clusterId, nodeId }: NodeSnapshot, packetFilter: PacketFilterSnapshot): string {
  const { addresses, hosts } = packetFilter;
  const named = hosts.hasNames && rangeOf(packetFilter) !== undefined ? [...addresses] : [];
  const services = named.filter(([name]) => parseCalledName(name).port === undefined).sort(([a], [b]) => (a < b ? -1 : 1));
  const lines = services.map(([service, address]) => `${address} ${service}.mesh ${service}.${clusterId}.mesh`);
  return hostsAfter(hosts.text, tableOf(clusterId, nodeId), lines);
}

// Writes the rules for confined processes, which share the machine's network. Pure.
// Guarantees: on this machine they reach only DNS, virtual addresses, their own service and the ports that their sidecar opens for them.
// They get connections only at their own ports and from their own service, and datagrams only as answers. The rules depend on
// neither the store nor a container engine, and the script changes only their chains.
import type { Assignment } from '#model/generated.ts';
import { sha256Hex } from '#model/digest.ts';
import { knownUnits } from '#plan/node/engines.ts';
import { driversThat } from '#model/drivers.ts';
import { isConfined } from '#plan/node/process-users.ts';
import type { NodeSnapshot } from '#plan/node/snapshot.ts';
import { askerRules, misledAnswerRule, ownAnswerRule, queryRules, zoneRules } from './dns-answers.ts';
import { cgroupPrefixOf, inCgroup } from './host-network.ts';
import { metadataRefusals } from './metadata.ts';
import { toLocalBridge } from './rules.ts';
import type { Cgroup, PacketFilterSnapshot } from './view.ts';
import { hostPort, localAddress, needsMesh } from '#plan/node/service-addresses.ts';
import { isConfigured, takenAddresses } from '#plan/node/new-ports.ts';
import { listens } from '#plan/node/job.ts';

/** The first line of the script. */
export const confinedHeading = '# confined processes\n';
/** Ends the names of the cgroups of confined processes. */
export const confinedEnding = '.confined';
/** Bit of the connection mark: a confined process has opened the connection to this machine. */
const confinedMark = '0x01000000';
/** Bit of the packet mark: only the service that has sent the packet may get it. The lowest 24 bits number the services. */
const ownMark = 0x1000_0000;
const opens = 'tcp flags & (syn | ack) == syn';

/** Name of the cgroup of a service's confined processes, directly below the root. */
export function confinedCgroupOf(table: string, service: string): string {
  return `${cgroupPrefixOf(table)}${sha256Hex(service).slice(0, 32)}${confinedEnding}`;
}

/** The slice of systemd for the units of that service. Its name lacks the table's prefix: version 1.0.0 would take it for containers. */
export function sliceOf(confinedCgroup: string): string {
  return confinedCgroup.replace('_', '_units_').replace(confinedEnding, '.slice');
}

/** The table with a copy of the rules for slices. Version 1.0.0 replaces the main `table` without them, and its adopted units keep this one. */
export function unitTableOf(table: string): string {
  return table.replace('_', '-units_');
}

/** The confined processes of one service. */
interface ConfinedService {
  /** That of its detached processes and shells, then its slice. */
  cgroups: Cgroup[];
  uids: number[];
  appPorts: number[];
}

/** A script for `nft -f`; empty if no process is confined. */
export function confinedText(snapshot: NodeSnapshot, packetFilter: PacketFilterSnapshot, table: string): string {
  const { agentUid, cgroups, sidecarUid = agentUid, users } = packetFilter;
  const { assignments, confinedUids, leaving, ownPorts, processUsers } = snapshot;
  if (!confinedUids) return '';
  const isChosen = (uid: number | undefined): uid is number => uid !== undefined && uid >= confinedUids.from && uid <= confinedUids.to;
  const units = driversThat(({ usesMachineUsers }) => usesMachineUsers).flatMap((driver) => knownUnits(snapshot, driver));
  // A unit keeps its user, also if the agent has lost its state and chooses another one.
  const uidsOf = ({ instance_id: id, service }: Assignment): number[] =>
    [
      users.get(processUsers?.get(service) ?? ''),
      units.find(({ labels }) => labels.instance === id && labels.service === service)?.uid,
    ].filter(isChosen);
  const confined = [...assignments, ...leaving].filter((one) => isConfined(snapshot, one));
  // The units include those whose records are invalid or unknown.
  const owners = [
    ...confined.flatMap((one) => uidsOf(one).map((uid) => ({ service: one.service, uid }))),
    ...units.flatMap(({ labels: { service }, uid }) => (isChosen(uid) ? [{ service, uid }] : [])),
  ];
  if (owners.length === 0) return '';
  const services = [...new Set(owners.map(({ service }) => service))].sort().flatMap((service): ConfinedService[] => {
    const cgroup = cgroups?.known ? cgroups.value.get(confinedCgroupOf(table, service)) : undefined;
    const appPorts = confined.flatMap((one) => (one.service === service ? appPortsOf(one) : [])).filter((port) => !ownPorts?.has(port));
    const uids = owners.flatMap((one) => (one.service === service ? [one.uid] : []));
    return cgroup ? [{ cgroups: [cgroup, ...(cgroup.slice ? [cgroup.slice] : [])], appPorts, uids }] : [];
  });
  const ports = confined.flatMap((one) => sidecarCallsOf(snapshot, one, uidsOf(one)));
  const accepts = `ct mark & ${confinedMark} != 0 tcp flags & (syn | ack) == syn | ack`;
  const output = [
    // A service chooses some of its ports, and another program may listen there.
    `${accepts} meta skuid { ${confinedUids.from}-${confinedUids.to} } accept`,
    `${accepts} meta skuid ${sidecarUid} accept`,
    `${accepts} drop`,
    ...sendRules(packetFilter, services, ports).map((rule) => `meta skuid ${setOf(owners.map(({ uid }) => uid))} ${rule}`),
  ];
  const slices = services.flatMap((one) => (one.cgroups.length > 1 ? [{ ...one, cgroups: one.cgroups.slice(1) }] : []));
  // The main table decides on marked packets: only its numbers of services are current.
  const ofSlices = receiveRules(packetFilter, slices, [`iifname "lo" meta mark & ${ownMark} != 0 accept`]);
  const lines = [
    ...receiverLines(table, services, receiveRules(packetFilter, services, ownCallRules(services))),
    ...chainLines(table, 'output', 'filter hook output priority 0', output),
    // With any chain of this type, the kernel gives another source port to a query whose port is in use in another zone.
    ...chainLines(table, 'sources', 'nat hook postrouting priority srcnat', []),
    ...(slices.length > 0 ? receiverLines(unitTableOf(table), slices, ofSlices) : []),
  ];
  return `${confinedHeading}${lines.join('\n')}\n`;
}

function chainLines(table: string, name: string, hook: string, rules: readonly string[]): string[] {
  const chain = `inet ${table} confined_${name}`;
  return [`add chain ${chain} { type ${hook}; }`, `flush chain ${chain}`, ...rules.map((rule) => `add rule ${chain} ${rule}`)];
}

/** A table with the chains that know the services by their cgroups. */
function receiverLines(table: string, services: readonly ConfinedService[], input: readonly string[]): string[] {
  const askers = services.flatMap((one) => one.cgroups);
  return [
    `add table inet ${table}`,
    // After `local_queries`: the first zone of a packet counts.
    ...chainLines(table, 'zones', 'filter hook output priority -299', zoneRules(askers)),
    ...chainLines(table, 'queries', 'filter hook output priority mangle', queryRules(askers)),
    ...chainLines(table, 'askers', 'filter hook input priority -3', askerRules(askers)),
    ...chainLines(table, 'input', 'filter hook input priority 0', input),
  ];
}

/** For the packets of confined processes. `ports`: conditions for their connections to sidecars. */
function sendRules({ range, view }: PacketFilterSnapshot, services: readonly ConfinedService[], ports: readonly string[]): string[] {
  const { firstClientPort = 0, uplinkBridges } = view.known ? view.value : {};
  const remember = `ct mark set ct mark | ${confinedMark}`;
  return [
    'ct state invalid drop',
    // IPv6 lets any user send from any address, and the answer goes there.
    'meta nfproto ipv6 fib saddr type != local reject',
    // A datagram that was refused on its arrival still counts as a connection.
    'meta l4proto tcp ct direction reply accept',
    ...metadataRefusals,
    // Listeners of this machine get these too.
    'fib daddr type { broadcast, multicast } reject',
    // Containers there publish their ports on loopback only, or not at all. A new bridge is closed at once, whatever its name.
    `${toLocalBridge(uplinkBridges)} reject`,
    // A port that Docker publishes, also for a socket that has chosen another interface.
    'oifname != "lo" ct status dnat ct direction original reject',
    // After a translation of the address, this is still the interface of the original one.
    'oifname != "lo" accept',
    // If a socket that shares its port closes after the check of an answer, the other program gets it. Servers have lower ports.
    `udp sport < ${firstClientPort} reject`,
    'meta l4proto udp ct original proto-dst != 53 reject',
    'meta l4proto { tcp, udp } th dport 53 accept',
    // Docker translates virtual addresses too, at ports that it publishes on all addresses.
    `ct status dnat ct original ip daddr ${range} fib daddr type local accept`,
    // A port that Docker publishes: its packets never reach the input chain.
    'ct status dnat reject',
    ...[...new Set(ports)].sort().map((port) => `${port} ${remember} accept`),
    // Only the input chain knows the receiver. Not for UDP: if that socket closes meanwhile, a program at the same port gets the datagram.
    ...services.map(
      ({ uids }, at) => `${opens} ${remember} meta skuid ${setOf(uids)} meta mark set meta mark & 0xff000000 | ${ownMark + at} accept`,
    ),
    `tcp flags & syn == 0 ct mark & ${confinedMark} != 0 accept`,
    'meta l4proto tcp reject with tcp reset',
    'reject',
  ];
}

const refuse = (packets: string): string[] => [`meta l4proto tcp ${packets} reject with tcp reset`, `meta l4proto udp ${packets} reject`];

/** For the packets that only the service of their sender may get. */
function ownCallRules(services: readonly ConfinedService[]): string[] {
  return [
    // The kernel keeps the cgroup's id, not its path: with the id in the text, a new cgroup of the same name gets new rules.
    ...services.flatMap(({ cgroups }, at) =>
      cgroups.map(
        (cgroup) =>
          `iifname "lo" meta mark & ${ownMark + 0xff_ffff} == ${ownMark + at} ${inCgroup(cgroup)} accept comment "cgroup ${cgroup.id}"`,
      ),
    ),
    ...refuse(`iifname "lo" meta mark & ${ownMark} != 0`),
  ];
}

/** For all packets that arrive. The user of a listener is unknown there, and one with a full queue answers without its user. */
function receiveRules({ view }: PacketFilterSnapshot, services: readonly ConfinedService[], ownCalls: readonly string[]): string[] {
  const { firstClientPort = 0 } = view.known ? view.value : {};
  return [
    'meta l4proto != { tcp, udp } accept',
    'tcp flags & (syn | ack) != syn accept',
    ...ownCalls,
    misledAnswerRule,
    ownAnswerRule,
    // A resolver on all addresses may answer from another one than was asked. Clients discard that, and it has no mark.
    'iifname "lo" udp sport 53 udp dport != 53 ct state new drop',
    // A process can make any datagram look like an answer, by first sending one to each port of its sender.
    `udp dport >= ${firstClientPort} ct direction reply iifname != "lo" accept`,
    ...services.flatMap(({ appPorts, cgroups }) =>
      cgroups.flatMap((cgroup) => [
        ...(appPorts.length === 0 ? [] : [`tcp dport ${setOf(appPorts)} ${inCgroup(cgroup)} accept`]),
        ...refuse(inCgroup(cgroup)),
      ]),
    ),
  ];
}

function appPortsOf(assignment: Assignment): number[] {
  const { app, extra_ports: extra = [] } = assignment;
  return [...(app && listens(assignment) ? [app.port] : []), ...extra.map(({ app_port: port }) => port)];
}

/** Only at the sidecar's address, and not where it has found another listener: that may have the same user. */
function sidecarCallsOf(snapshot: NodeSnapshot, assignment: Assignment, uids: readonly number[]): string[] {
  const { mesh, service } = assignment;
  const address = needsMesh(snapshot, assignment) ? localAddress(snapshot, service) : undefined;
  if (address === undefined || uids.length === 0) return [];
  const taken = takenAddresses(snapshot, service);
  // Of a port that is not in its file, the sidecar reports nothing.
  const isAsked = (port: number): boolean => isConfigured(snapshot, service, hostPort(address, port));
  const binds = (mesh.upstreams ?? []).map(({ bind }) => bind).filter((port) => isAsked(port) && !snapshot.ownPorts?.has(port));
  const ports = [...(mesh.control === undefined ? [] : [mesh.control]), ...binds].filter(
    (port) => !taken.includes(hostPort(address, port)),
  );
  // A listener at a wildcard has its port at every address.
  const to = ['0.0.0.0', '::'].includes(address) ? '' : ` ${address.includes(':') ? 'ip6' : 'ip'} daddr ${address}`;
  return ports.length === 0 ? [] : [`meta skuid ${setOf(uids)}${to} tcp dport ${setOf(ports)}`];
}

function setOf(elements: readonly (string | number)[]): string {
  return `{ ${[...new Set(elements.map(String))].sort().join(', ')} }`;
}

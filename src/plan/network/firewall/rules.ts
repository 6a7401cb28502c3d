// Writes the table of an agent for `nft -f`. Pure.
// Guarantees: the text replaces the whole table in one transaction and names no other one. It only refuses valid packets that concern
// this agent's bridges and ports: rules of other programs, and of other agents on the machine, decide as before. The same facts give the same
// text.
// Addresses of the callers are rewritten before the sidecar sees them, so that no user can choose one.
import { numberOfAddress } from '#model/core/address.ts';
import { dnsAddressOf, dnsQueryRate, dnsQueueOf } from '#model/network/service-range.ts';
import { hostInputRules, hostMarkRules, hostOutputRules, type HostService, hostSourceRules, inCgroup } from './host-network.ts';
import { internalRules } from './internal.ts';
import { metadataRules } from './metadata.ts';

/** The bridge of a service. */
export interface FilteredBridge {
  bridge: string;
  /** CIDR. */
  subnet: string;
  gateway: string;
  ipv6?: { subnet: string; gateway: string };
  /** The address of its sidecar, if that is the gateway of another bridge. */
  sidecar?: string;
  /** Where its sidecar accepts connections to virtual addresses, and DNS queries. */
  namesPort?: number;
  /** Whether its containers reach no other network. */
  isInternal?: boolean;
  /** Whether they reach a cloud's metadata service. */
  hasMetadata?: boolean;
}

/** A port where a sidecar accepts calls of apps. */
export interface SidecarPort {
  address: string;
  port: number;
}

/** A port on loopback that only some users may reach. */
export interface PrivatePort extends SidecarPort {
  /** Its user besides the agent's. */
  uid?: number;
  /** Whether it is an app's. Some apps listen on all addresses, although `HOST` names one. */
  isApp: boolean;
}

/** A port that a running process has chosen itself. Any user may connect, but only its own user may accept. */
export interface FixedPort extends SidecarPort {
  uid: number;
}

/** An extra port at the virtual address of a service. The sidecar sees only an address: each such port has its own. */
export interface NamedPort extends SidecarPort {
  to: string;
  isUdp?: boolean;
}

/** A service of processes with a user of its own. */
export interface LocalCaller {
  uid: number;
  /** The service's virtual address, by which the sidecar knows it. */
  address: string;
  namesPort: number;
}

/** The input of `tableText`. */
export interface FilterFacts {
  table: string;
  agentUid: number;
  /** Absent if the sidecars run as the agent's user. */
  sidecarUid?: number;
  /** Virtual addresses; absent if names are off. */
  range?: string;
  bridges: readonly FilteredBridge[];
  privatePorts: readonly PrivatePort[];
  sidecarPorts: readonly SidecarPort[];
  fixedPorts: readonly FixedPort[];
  callers: readonly LocalCaller[];
  extraPorts: readonly NamedPort[];
  /** Virtual addresses that refuse the ports which `extraPorts` does not have. */
  exactAddresses?: readonly string[];
  /** Services with containers on the machine's network. */
  hostServices?: readonly HostService[];
  /** Port of the sidecar that answers processes without a service. */
  namesPort?: number;
  /** Bridges that lead to other machines. */
  uplinkBridges?: readonly string[];
  /** Whether Podman runs the containers. */
  hasPodman?: boolean;
}

/**
 * Rules for names come before those of Docker, which would take connections to its published ports. Those by cgroup come first, then those by user.
 * The way out comes after Docker's and the operator's own translations.
 */
const natPriority = { byCgroup: -104, byUser: -103, others: -102, rest: -101, source: 99, wayOut: 110 };
/** Users that reach everything: root, the agent and the sidecars. */
export const trustedUsers = 'trusted_users';
/** Bit of the packet mark for local packets that may reach no private app. */
const strangerMark = '0x08000000';

/** New TCP connections of one caller to the DNS server, in a second. */
const dnsConnectionRate = 100;

/** A script that replaces the whole table in one transaction. */
export function tableText(facts: FilterFacts): string {
  const { table } = facts;
  const body = [...setsOf(facts), ...isolationChains(facts), ...(facts.range === undefined ? [] : nameChains(facts, facts.range))];
  return `add table inet ${table}\ndelete table inet ${table}\ntable inet ${table} {\n${body.join('\n')}\n}\n`;
}

/** Returns the ports of sidecars that a result of `tableText` closes to other users. */
export function closedSidecarPortsIn(rules: string): SidecarPort[] {
  return portsOf(elementsOf(rules, 'private_ports').intersection(elementsOf(rules, 'sidecar_ports')));
}

function elementsOf(rules: string, name: string): Set<string> {
  const lists = [...rules.matchAll(new RegExp(`^  set ${name}6? .* elements = \\{ (.*) \\};`, 'gm'))];
  return new Set(lists.flatMap(([, list = '']) => list.split(', ')));
}

function portsOf(elements: Set<string>): SidecarPort[] {
  return [...elements].map((element) => {
    const [address = '', port] = element.split(' . ');
    return { address, port: Number(port) };
  });
}

function set(name: string, type: string, elements: readonly string[], flags = ''): string {
  const unique = [...new Set(elements)].sort();
  const content = unique.length === 0 ? '' : ` elements = { ${unique.join(', ')} };`;
  return `  set ${name} { type ${type};${flags}${content} }`;
}

function chain(name: string, hook: string, rules: readonly string[]): string {
  return [`  chain ${name} {`, `    type ${hook}; policy accept;`, ...rules.map((rule) => `    ${rule}`), '  }'].join('\n');
}

const quoted = (name: string): string => `"${name}"`;

function namesPortsOf({ bridges, callers, hostServices = [], namesPort }: FilterFacts): number[] {
  const ports = [...bridges, ...callers, ...hostServices.flatMap(({ caller }) => caller ?? []), { namesPort }]
    .map((one) => one.namesPort)
    .filter((port) => port !== undefined);
  return [...new Set(ports)].sort((a, b) => a - b);
}

function byFamily<T extends SidecarPort>(ports: readonly T[]): [four: T[], six: T[]] {
  return [ports.filter(({ address }) => !address.includes(':')), ports.filter(({ address }) => address.includes(':'))];
}

function bridgeSets(bridges: readonly FilteredBridge[]): string[] {
  const withIpv6 = bridges.flatMap(({ bridge, ipv6 }) => (ipv6 ? [{ bridge, ipv6 }] : []));
  return [
    set(
      'bridges',
      'ifname',
      bridges.map(({ bridge }) => quoted(bridge)),
    ),
    set(
      'same_bridge',
      'ifname . ifname',
      bridges.map(({ bridge }) => `${quoted(bridge)} . ${quoted(bridge)}`),
    ),
    set(
      'sources',
      'ifname . ipv4_addr',
      bridges.map(({ bridge, subnet }) => `${quoted(bridge)} . ${subnet}`),
      ' flags interval;',
    ),
    set(
      'gateways',
      'ipv4_addr',
      bridges.map(({ gateway }) => gateway),
    ),
    set(
      'own_gateway',
      'ifname . ipv4_addr',
      bridges.flatMap(({ bridge, gateway, sidecar = gateway }) => [gateway, sidecar].map((address) => `${quoted(bridge)} . ${address}`)),
    ),
    set(
      'sources6',
      'ifname . ipv6_addr',
      withIpv6.map(({ bridge, ipv6 }) => `${quoted(bridge)} . ${ipv6.subnet}`),
      ' flags interval;',
    ),
    set(
      'gateways6',
      'ipv6_addr',
      withIpv6.map(({ ipv6 }) => ipv6.gateway),
    ),
    set(
      'own_gateway6',
      'ifname . ipv6_addr',
      withIpv6.map(({ bridge, ipv6 }) => `${quoted(bridge)} . ${ipv6.gateway}`),
    ),
  ];
}

const at = ({ address, port }: SidecarPort): string => `${address} . ${port}`;

function fixedSets(ports: readonly FixedPort[]): string[] {
  const [four, six] = byFamily(ports);
  const users = ports.map(({ port, uid }) => `${uid} . ${port}`);
  return [
    set('fixed_ports', 'ipv4_addr . inet_service', four.map(at)),
    set('fixed_ports6', 'ipv6_addr . inet_service', six.map(at)),
    set('fixed_users', 'uid . inet_service', users),
  ];
}

function setsOf(facts: FilterFacts): string[] {
  const { agentUid, bridges, privatePorts, sidecarUid = agentUid } = facts;
  const [four, six] = byFamily(privatePorts);
  const [sidecars, sidecars6] = byFamily(facts.sidecarPorts);
  const apps = privatePorts.filter(({ address, isApp }) => isApp || address === '0.0.0.0' || address === '::');
  const [owned, owned6] = byFamily(apps.filter(({ uid }) => uid !== undefined));
  const owners = (ports: readonly PrivatePort[]): string[] =>
    ports.flatMap((one) => (one.uid === undefined ? [] : [`${one.uid} . ${at(one)}`]));
  return [
    set(trustedUsers, 'uid', ['0', String(agentUid), String(sidecarUid)]),
    ...bridgeSets(bridges),
    set(
      'app_ports',
      'inet_service',
      apps.map(({ port }) => String(port)),
    ),
    set(
      'app_users',
      'uid . inet_service',
      [...owned, ...owned6].map(({ port, uid }) => `${uid} . ${port}`),
    ),
    set('sidecar_ports', 'ipv4_addr . inet_service', sidecars.map(at)),
    set('sidecar_ports6', 'ipv6_addr . inet_service', sidecars6.map(at)),
    set('names_ports', 'inet_service', namesPortsOf(facts).map(String)),
    set('private_ports', 'ipv4_addr . inet_service', four.map(at)),
    set('private_ports6', 'ipv6_addr . inet_service', six.map(at)),
    set('owned_apps', 'ipv4_addr . inet_service', owned.map(at)),
    set('owned_apps6', 'ipv6_addr . inet_service', owned6.map(at)),
    ...fixedSets(facts.fixedPorts),
    set('port_users', 'uid . ipv4_addr . inet_service', owners(four)),
    set('port_users6', 'uid . ipv6_addr . inet_service', owners(six)),
    set('exact_addresses', 'ipv4_addr', facts.exactAddresses ?? []),
    ...portMaps(facts.extraPorts).map(extraPortsMap),
  ];
}

/** One map for each protocol that has ports. */
function portMaps(ports: readonly NamedPort[]): { name: string; protocol: string; ports: NamedPort[] }[] {
  const tcp = { name: 'extra_ports', protocol: 'tcp', ports: ports.filter(({ isUdp }) => !isUdp) };
  const udp = { name: 'udp_ports', protocol: 'udp', ports: ports.filter(({ isUdp }) => isUdp) };
  return [tcp, udp].filter((one) => one.ports.length > 0);
}

function extraPortsMap({ name, ports }: { name: string; ports: readonly NamedPort[] }): string {
  const elements = ports.map(({ address, port, to }) => `${address} . ${port} : ${to}`).sort();
  return `  map ${name} { type ipv4_addr . inet_service : ipv4_addr; elements = { ${elements.join(', ')} }; }`;
}

/**
 * Limits for each caller in `from`. Each query takes an entry of the machine's table of connections, and the sidecar's
 * time. A set with a rate per caller would always list as changed.
 */
function queryLimits(from: readonly string[], dns: string): string[] {
  const excess = (perSecond: number, burst: number): string => `limit rate over ${perSecond}/second burst ${burst} packets drop`;
  return from
    .toSorted()
    .flatMap((caller) => [
      `${caller} ip daddr ${dns} meta l4proto udp ${excess(dnsQueryRate.perSecond, dnsQueryRate.burst)}`,
      `${caller} ip daddr ${dns} tcp flags & (syn | ack) == syn ${excess(dnsConnectionRate, dnsConnectionRate)}`,
    ]);
}

/**
 * All users without a service share one limit. Local callers have the same source address and reuse each other's ports: without a zone of
 * its own, a query would follow the tracked connection of an earlier caller, into that caller's queue.
 */
function localQueryRules({ callers, hostServices = [] }: FilterFacts, dns: string): string[] {
  const known = [
    ...hostServices.flatMap(({ caller, cgroup }) => (caller ? [{ from: inCgroup(cgroup), address: caller.address }] : [])),
    ...callers.toSorted((a, b) => a.uid - b.uid).map(({ address, uid }) => ({ from: `meta skuid ${uid}`, address })),
  ];
  const zoneOf = (address: string): number => (numberOfAddress(address) % 65_535) + 1;
  return [
    'meta nfproto ipv6 accept',
    `ip daddr != ${dns} accept`,
    ...known.flatMap(({ address, from }) => [
      ...queryLimits([from], dns),
      `${from} ct original zone set ${zoneOf(address)}`,
      `${from} accept`,
    ]),
    ...queryLimits(['oifname "lo"'], dns),
  ];
}

/**
 * Any user can listen at the port of a sidecar or an app that is not running, or at a virtual address. These rules drop that user's answers,
 * so that no caller sends it anything.
 */
function impostorRules(range: string | undefined): string[] {
  const accepts = 'tcp flags & (syn | ack) == syn | ack';
  const isImpostor = `meta skuid != @${trustedUsers} drop`;
  const from = (set: string): string[] => [`${accepts} ip saddr . tcp sport @${set}`, `${accepts} ip6 saddr . tcp sport @${set}6`];
  // A listener with a full queue answers with a SYN cookie. That has no user, and so matches no condition on users.
  const onlyTrusted = (answers: string): string[] => [`${answers} meta skuid @${trustedUsers} accept`, `${answers} drop`];
  return [
    // Also of root: otherwise the sidecar would publish a program of the machine that took the port after the app had started.
    // Cookies for other machines pass, so that an app keeps its clients during a SYN flood.
    ...from('fixed_ports').map((answers) => `${answers} meta skuid . tcp sport != @fixed_users drop`),
    ...from('sidecar_ports').flatMap(onlyTrusted),
    ...from('owned_apps').flatMap((answers) => [`${answers} meta skuid . tcp sport @app_users accept`, ...onlyTrusted(answers)]),
    ...(range === undefined
      ? []
      : [
          ...onlyTrusted(`${accepts} ip saddr ${range} tcp sport != @names_ports`),
          `ct direction reply ip saddr ${range} meta l4proto udp ${isImpostor}`,
          `ct direction reply udp sport @names_ports ${isImpostor}`,
          // Cookies pass: services share this port, and a SYN flood of one would end the calls of all.
          `${accepts} meta nfproto ipv4 tcp sport @names_ports ${isImpostor}`,
        ]),
  ];
}

const strangers = 'strangers';
/** A socket that is bound to the interface of a container sends past its bridge. */
const toInterface = 'oifname "veth*" fib daddr type { broadcast, multicast }';

/** What the output chain refuses to a user without a service, but for any user. */
function strangersChain(): string {
  const rules = [
    'oifname @bridges ct status dnat accept',
    'oifname @bridges reject',
    `${toInterface} reject`,
    'ip daddr @gateways reject',
    'ip6 daddr @gateways6 reject',
    'ip daddr . tcp dport @private_ports reject with tcp reset',
    'ip6 daddr . tcp dport @private_ports6 reject with tcp reset',
    `oifname "lo" tcp dport @app_ports meta mark set meta mark | ${strangerMark}`,
  ];
  return [`  chain ${strangers} {`, ...rules.map((rule) => `    ${rule}`), '  }'].join('\n');
}

/** The ports at which `impostorRules` trusts some users. */
function guardedPorts(range: string | undefined): string[] {
  const sets = ['sidecar_ports', 'owned_apps'];
  const ofNames = range === undefined ? [] : [`ip daddr ${range}`, 'meta l4proto { tcp, udp } th dport @names_ports'];
  return [...sets.flatMap((name) => [`ip daddr . tcp dport @${name}`, `ip6 daddr . tcp dport @${name}6`]), ...ofNames];
}

/** Before the kernel joins fragments: the result has the Ethernet header of the first one, and the interface of the last one. */
const framesChain = (): string =>
  chain('frames', 'filter hook prerouting priority -450', [
    // A bridge does not forward such a frame: it arrives on the container's own interface, which no other rule knows.
    'ether daddr & ff:ff:ff:ff:ff:f0 == 01:80:c2:00:00:00 drop',
    // A container can't take the address of another service.
    'iifname @bridges meta nfproto ipv4 iifname . ip saddr != @sources drop',
    // IPv6 neighbours find each other with link-local addresses, or without one.
    'ip6 saddr != { ::, fe80::/10 } iifname @bridges iifname . ip6 saddr != @sources6 drop',
  ]);

function sourcesChain(bridges: readonly FilteredBridge[], range: string | undefined): string {
  return chain('sources', 'filter hook prerouting priority raw', [
    // Some versions of Docker let containers send to the loopback addresses of the machine.
    'ip daddr 127.0.0.0/8 iifname @bridges drop',
    // Most packets end here. A rule for the data of TCP over IPv4 belongs above.
    'meta nfproto ipv4 tcp flags & syn == 0 accept',
    // A fragment inside of joined fragments would hide its protocol from the next rules.
    'iifname @bridges exthdr frag exists drop',
    // An answer to :: goes to loopback. Docker's proxy of a published UDP port would carry it there for the container.
    'iifname @bridges ip6 saddr :: meta l4proto != ipv6-icmp drop',
    // The same from a neighbour, which the container may help. No valid datagram has these sources.
    'iifname != "lo" ip6 saddr { ::, ::ffff:0:0/96 } meta l4proto udp drop',
    // The kernel accepts a broadcast from 0.0.0.0, and answers it on loopback too. Only clients of DHCP need that.
    'iifname != "lo" ip saddr 0.0.0.0 udp sport . udp dport != { 68 . 67 } drop',
    // A container can publish the port of DHCP servers. A real server never answers to loopback.
    'iifname "lo" ip daddr 127.0.0.0/8 udp sport 67 udp dport 68 drop',
    // A container can't become the router of the machine.
    'iifname @bridges icmpv6 type { nd-router-advert, nd-redirect } drop',
    ...(range === undefined
      ? []
      : queryLimits(
          bridges.map(({ bridge }) => `iifname ${quoted(bridge)}`),
          dnsAddressOf(range),
        )),
  ]);
}

/** The condition for packets to a bridge that has only containers and virtual machines of this machine. */
function toLocalBridge(uplinks: readonly string[] = []): string {
  return `meta oifkind "bridge"${uplinks.length === 0 ? '' : ` oifname != { ${uplinks.map(quoted).sort().join(', ')} }`}`;
}

function isolationChains(facts: FilterFacts): string[] {
  const { agentUid, bridges, hostServices = [], range, sidecarUid = agentUid } = facts;
  const open = 'ct state established,related accept';
  const internal = bridges.flatMap(({ bridge, isInternal }) => (isInternal ? [bridge] : []));
  const metadata = metadataRules(bridges.flatMap(({ bridge, hasMetadata }) => (hasMetadata ? [bridge] : [])));
  return [
    ...(internal.length === 0 ? [] : [chain('internal', 'filter hook forward priority -2', internalRules(internal, range))]),
    ...['forward', 'input'].map((hook) => chain(`metadata_${hook}`, `filter hook ${hook} priority -3`, metadata)),
    framesChain(),
    sourcesChain(bridges, range),
    chain('input', 'filter hook input priority -1', [
      open,
      ...(range === undefined
        ? []
        : [
            `meta nfproto ipv4 tcp dport @names_ports ct original ip daddr != ${range} drop`,
            // Each caller has its own queue for DNS queries, and can't send to that of another one.
            'udp dport @names_ports ct status ! dnat drop',
            `iifname @bridges ip daddr ${range} udp dport != @names_ports reject`,
          ]),
      `iifname "lo" meta mark & ${strangerMark} != 0 tcp dport @app_ports socket wildcard 1 reject with tcp reset`,
      'iifname "lo" accept',
      ...(range === undefined ? [] : [`iifname != @bridges ip daddr ${range} meta l4proto { tcp, udp } th dport @names_ports drop`]),
      'ip daddr @gateways iifname . ip daddr != @own_gateway drop',
      'ip6 daddr @gateways6 iifname . ip6 daddr != @own_gateway6 drop',
      'ip daddr . tcp dport @private_ports drop',
      'ip6 daddr . tcp dport @private_ports6 drop',
      'tcp dport @app_ports socket wildcard 1 drop',
    ]),
    ...(hostServices.length === 0
      ? []
      : [
          strangersChain(),
          chain('host_input', 'filter hook input priority -2', [open, ...hostInputRules(hostServices, guardedPorts(range))]),
        ]),
    chain('forward', 'filter hook forward priority -1', [
      open,
      'iifname . oifname @same_bridge accept',
      // Ports that Docker publishes, except on loopback: before Docker 28, neighbours reach those too.
      'oifname @bridges ct status dnat ct original ip daddr != 127.0.0.0/8 accept',
      'oifname @bridges meta nfproto ipv6 ct status dnat accept',
      'oifname @bridges drop',
      // Before version 27, Docker separates its networks only for IPv4.
      `meta nfproto ipv6 iifname @bridges ct status ! dnat ${toLocalBridge(facts.uplinkBridges)} reject`,
      // `nft flush ruleset` removes Docker's rules until it restarts. These and the next chain do their work for our bridges.
      ...['docker0', 'br-*', ...(facts.hasPodman ? ['podman*', 'cni-podman*'] : [])].map(
        (name) => `iifname @bridges ct status ! dnat oifname "${name}" ${toLocalBridge(facts.uplinkBridges)} drop`,
      ),
    ]),
    chain('way_out', `nat hook postrouting priority ${natPriority.wayOut}`, ['iifname @bridges oifname != @bridges masquerade']),
    chain('output', 'filter hook output priority -1', [
      ...impostorRules(range),
      open,
      ...hostOutputRules(hostServices, sidecarUid, strangers),
      `meta skuid @${trustedUsers} accept`,
      'oifname @bridges ct status dnat accept',
      // Packets of the kernel itself have no user, and match none of these.
      `oifname @bridges meta skuid != @${trustedUsers} reject`,
      `${toInterface} meta skuid != @${trustedUsers} reject`,
      `ip daddr @gateways meta skuid != @${trustedUsers} reject`,
      `ip6 daddr @gateways6 meta skuid != @${trustedUsers} reject`,
      'ip daddr . tcp dport @private_ports meta skuid . ip daddr . tcp dport != @port_users reject with tcp reset',
      'ip6 daddr . tcp dport @private_ports6 meta skuid . ip6 daddr . tcp dport != @port_users6 reject with tcp reset',
      // Only the input chain knows whether an app listens on all addresses, but not the user.
      `oifname "lo" tcp dport @app_ports meta skuid . tcp dport != @app_users meta mark set meta mark | ${strangerMark}`,
    ]),
  ];
}

function nameChains(facts: FilterFacts, range: string): string[] {
  const { bridges, callers, extraPorts, hostServices = [], namesPort } = facts;
  const dns = dnsAddressOf(range);
  // DNS queries go to the caller's own sockets in the sidecar, so that its flood fills no queue of others.
  const ofBridge = { udp: 'redirect to ', tcp: 'redirect to ' };
  const ofService = (address: string) => ({ udp: `dnat ip to ${address}`, tcp: `dnat ip to ${dnsQueueOf(address)}` });
  const towards = (port: number, from = '', queues = { udp: 'dnat to ', tcp: 'dnat to ' }): string[] => [
    `${from}ip daddr ${dns} udp dport 53 ${queues.udp}:${port}`,
    `${from}ip daddr ${dns} meta l4proto tcp ${queues.tcp}:${port}`,
    ...portMaps(extraPorts).map(({ name, protocol }) => `${from}dnat ip to ip daddr . ${protocol} dport map @${name}:${port}`),
    // No program can listen at port 0, so the kernel refuses the connection.
    `${from}ip daddr @exact_addresses meta l4proto tcp dnat to :0`,
    `${from}ip daddr ${range} meta l4proto tcp dnat to :${port}`,
  ];
  const ports = namesPortsOf(facts);
  const ofContainers = ports.flatMap((port) => {
    const names = bridges.filter((one) => one.namesPort === port).map(({ bridge }) => quoted(bridge));
    return names.length === 0 ? [] : towards(port, `iifname { ${names.sort().join(', ')} } `, ofBridge);
  });
  const known = [...callers].sort((a, b) => a.uid - b.uid);
  const sources = known.map(({ uid, address }) => `${uid} : ${address}`).join(', ');
  const accepted = `oifname "lo" meta nfproto ipv4 ct original ip daddr ${range} meta l4proto { tcp, udp } th dport @names_ports`;
  return [
    chain('local_queries', 'filter hook output priority raw', localQueryRules(facts, dns)),
    chain('names', `nat hook prerouting priority ${natPriority.byUser}`, ofContainers),
    chain(
      'names_of_services',
      `nat hook output priority ${natPriority.byUser}`,
      known.flatMap((one) => towards(one.namesPort, `meta skuid ${one.uid} `, ofService(one.address))),
    ),
    chain('names_of_hosts', `nat hook output priority ${natPriority.byCgroup}`, [
      ...hostMarkRules(hostServices, range),
      ...hostServices.flatMap(({ caller, cgroup }) =>
        caller ? towards(caller.namesPort, `${inCgroup(cgroup)} `, ofService(caller.address)) : [],
      ),
    ]),
    chain('names_of_others', `nat hook output priority ${natPriority.others}`, namesPort === undefined ? [] : towards(namesPort)),
    // Docker would pass the rest to a container that publishes the port on all addresses. The first translation of a connection counts.
    chain('unnamed', `nat hook prerouting priority ${natPriority.rest}`, [`ip daddr ${range} dnat ip to ip daddr`]),
    chain('unnamed_here', `nat hook output priority ${natPriority.rest}`, [
      `ip daddr ${range} meta l4proto { tcp, udp } th dport != @names_ports reject`,
    ]),
    chain('callers', `nat hook postrouting priority ${natPriority.source}`, [
      ...hostSourceRules(hostServices, accepted),
      ...(known.length === 0 ? [] : [`${accepted} snat ip to meta skuid map { ${sources} }`]),
      `${accepted} snat ip to 127.0.0.1`,
    ]),
  ];
}

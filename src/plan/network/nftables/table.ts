// Renders the table of an agent for `nft -f`. Pure.
// Guarantees: the script replaces the whole table in one transaction and names no other one. It only refuses valid
// packets that concern this agent's bridges and ports: rules of other programs, and of other agents on the machine,
// decide as before.
// Addresses of the callers are rewritten before the sidecar sees them, so that no user can choose one.
import { numberOfAddress } from '#model/core/address.ts';
import { dnsAddressOf, dnsQueryRate, dnsQueueOf } from '#model/network/service-range.ts';
import { cloneBuildChains } from './clone-builds.ts';
import { closedChains } from './closed-apps.ts';
import {
  hostInputRules,
  hostMarkRules,
  hostOutputRules,
  hostSourceRules,
  inCgroup,
  strangerAddress,
} from './host-network.ts';
import type { BridgeRule, ExtraPort, FirewallRules, PortRule } from '#plan/core/node/firewall-rules.ts';
import { wireguardInterface } from '#model/network/wireguard.ts';
import { closedAddresses, openPorts } from '#plan/network/firewall/cloud-metadata.ts';
import { localCallsScript, marked, unmarked } from './local-calls.ts';
import { bothFamilies, chain, list, quoted, replacement, set } from './syntax.ts';

/**
 * Rules for names come before those of Docker, which would take connections to its published ports. Those by cgroup
 * come first, then those by user. The way out comes after Docker's and the operator's own translations.
 */
const natPriority = { byCgroup: -104, byUser: -103, others: -102, rest: -101, source: 99, wayOut: 110 };
/** The kernel applies all translations of a hook before a filter with this priority. */
const afterNatPriority = 200;
/** Users that reach everything: root, the agent and the sidecars. */
export const trustedUsers = 'trusted_users';
/** Its one rule begins with the virtual addresses. */
export const rangeChain = 'unnamed';
/** Bit of the packet mark for local packets that may reach no private app. */
const strangerMark = '0x08000000';
/** Bit of the packet mark for packets to a published port whose source is not behind the interface they came from. */
const misroutedMark = '0x02000000';

const opening = 'tcp flags & (syn | ack) == syn';
const reset = 'reject with tcp reset';

/** New TCP connections of one caller to the DNS server, in a second. */
const dnsConnectionRate = 100;

/** One condition for each family. */
export const toMetadata = [
  `ip daddr { ${closedAddresses.ipv4.join(', ')} }`,
  `ip6 daddr { ${closedAddresses.ipv6.join(', ')} }`,
];

/** Renders the script that replaces the table with these rules. */
export function tableScript(table: string, rules: FirewallRules): string {
  const { localCalls, range } = rules;
  const body = [...setsOf(rules), ...isolationChains(rules), ...(range === undefined ? [] : nameChains(rules, range))];
  return replacement(table, body) + (localCalls ? localCallsScript(table, localCalls, rules.bridges) : '');
}

/** Returns all ports at which sidecars accept DNS queries and calls to virtual addresses, sorted, each once. */
function namesPortsOf({ bridges, callers, hostServices = [], namesPort }: FirewallRules): number[] {
  const all = [...bridges, ...callers, ...hostServices.flatMap(({ caller }) => caller ?? []), { namesPort }];
  return [...new Set(all.flatMap((rule) => rule.namesPort ?? []))].sort((a, b) => a - b);
}

/** Returns the nftables sets of the bridges, their subnets and their gateways. */
function bridgeSets(bridges: readonly BridgeRule[]): string[] {
  const perBridge = (element: (name: string, rule: BridgeRule) => string | string[]): string[] =>
    bridges.flatMap((rule) => element(quoted(rule.bridge), rule));
  const interval = ' flags interval;';
  const sets: Parameters<typeof set>[] = [
    ['bridges', 'ifname', perBridge((name) => name)],
    ['same_bridge', 'ifname . ifname', perBridge((name) => `${name} . ${name}`)],
    ['sources', 'ifname . ipv4_addr', perBridge((name, { subnet }) => `${name} . ${subnet}`), interval],
    ['subnets', 'ipv4_addr', perBridge((_name, { subnet }) => subnet), interval],
    ['gateways', 'ipv4_addr', perBridge((_name, { gateway }) => gateway)],
    [
      'own_gateway',
      'ifname . ipv4_addr',
      perBridge((name, { gateway, sidecar = gateway }) => [`${name} . ${gateway}`, `${name} . ${sidecar}`]),
    ],
    [
      'sources6',
      'ifname . ipv6_addr',
      perBridge((name, { ipv6 }) => (ipv6 ? `${name} . ${ipv6.subnet}` : [])),
      interval,
    ],
    ['subnets6', 'ipv6_addr', perBridge((_name, { ipv6 }) => ipv6?.subnet ?? []), interval],
    ['gateways6', 'ipv6_addr', perBridge((_name, { ipv6 }) => ipv6?.gateway ?? [])],
    ['own_gateway6', 'ifname . ipv6_addr', perBridge((name, { ipv6 }) => (ipv6 ? `${name} . ${ipv6.gateway}` : []))],
  ];
  return sets.map((definition) => set(...definition));
}

/**
 * Renders two sets of `ADDRESS . PORT` for these ports: `NAME` for IPv4 and `NAME6` for IPv6. With `uidOf`, each
 * element begins with that user.
 */
function addressSets(
  name: string,
  ports: readonly PortRule[],
  uidOf?: (rule: PortRule) => number | undefined,
): string[] {
  const element = (rule: PortRule): string => `${uidOf ? `${uidOf(rule)} . ` : ''}${rule.address} . ${rule.port}`;
  const ipv4Elements = ports.filter(({ address }) => !address.includes(':')).map(element);
  const ipv6Elements = ports.filter(({ address }) => address.includes(':')).map(element);
  const user = uidOf ? 'uid . ' : '';
  return [
    set(name, `${user}ipv4_addr . inet_service`, ipv4Elements),
    set(`${name}6`, `${user}ipv6_addr . inet_service`, ipv6Elements),
  ];
}

/**
 * Renders the sets and maps that the chains look up: the trusted users, the bridges, the ports of apps and sidecars
 * with the users that may connect or listen there, and the extra ports of virtual addresses.
 */
function setsOf(rules: FirewallRules): string[] {
  const { agentUid, ports, sidecarUid = agentUid } = rules;
  const sidecarPorts = ports.filter(({ listener }) => listener === 'sidecar');
  const privatePorts = ports.filter(({ isPrivate }) => isPrivate);
  // A listener at a wildcard has its port at every address, like some apps.
  const apps = privatePorts.filter(
    ({ address, listener }) => listener === 'app' || address === '0.0.0.0' || address === '::',
  );
  const hasCaller = ({ callerUid }: PortRule): boolean => callerUid !== undefined;
  const withListener = ports.filter(({ listenerUid }) => listenerUid !== undefined);
  const appPorts = apps.map(({ port }) => String(port));
  const appUsers = apps.filter(hasCaller).map(({ callerUid, port }) => `${callerUid} . ${port}`);
  const listeners = withListener.map(({ listenerUid, port }) => `${listenerUid} . ${port}`);
  return [
    set(trustedUsers, 'uid', ['0', String(agentUid), String(sidecarUid)]),
    ...bridgeSets(rules.bridges),
    set('app_ports', 'inet_service', appPorts),
    set('app_users', 'uid . inet_service', appUsers),
    ...addressSets('sidecar_ports', sidecarPorts),
    set('names_ports', 'inet_service', namesPortsOf(rules).map(String)),
    ...addressSets('private_ports', privatePorts),
    ...addressSets(
      'registered_ports',
      ports.filter(({ isCallerUnknown }) => isCallerUnknown),
    ),
    ...addressSets('owned_apps', apps.filter(hasCaller)),
    ...addressSets('fixed_ports', withListener),
    set('fixed_users', 'uid . inet_service', listeners),
    ...addressSets('port_users', privatePorts.filter(hasCaller), ({ callerUid }) => callerUid),
    set('exact_addresses', 'ipv4_addr', rules.exactAddresses ?? []),
    ...portMaps(rules.extraPorts).map(extraPortsMap),
  ];
}

/** Groups the extra ports of services into a named nftables map for TCP and one for UDP; omits an empty one. */
function portMaps(ports: readonly ExtraPort[]): { name: string; protocol: string; ports: ExtraPort[] }[] {
  const tcp = { name: 'extra_ports', protocol: 'tcp', ports: ports.filter(({ isUdp }) => !isUdp) };
  const udp = { name: 'udp_ports', protocol: 'udp', ports: ports.filter(({ isUdp }) => isUdp) };
  return [tcp, udp].filter((map) => map.ports.length > 0);
}

/** Renders the map from a service's virtual address and an extra port to that port's own virtual address. */
function extraPortsMap({ name, ports }: { name: string; ports: readonly ExtraPort[] }): string {
  const elements = ports.map(({ address, port, to }) => `${address} . ${port} : ${to}`);
  return `  map ${name} { type ipv4_addr . inet_service : ipv4_addr; elements = ${list(elements)}; }`;
}

/**
 * Renders the rate limits for the UDP queries and the TCP connections of one caller to the DNS server `dns`. `caller`
 * matches its packets. Each query takes an entry of the machine's conntrack table, and the sidecar's time. Each caller
 * has its own rules, because a set with a rate per caller would always be listed as changed.
 */
function queryLimits(caller: string, dns: string): string[] {
  const excess = (perSecond: number, burst: number): string =>
    `limit rate over ${perSecond}/second burst ${burst} packets drop`;
  return [
    `${caller} ip daddr ${dns} meta l4proto udp ${excess(dnsQueryRate.perSecond, dnsQueryRate.burst)}`,
    `${caller} ip daddr ${dns} ${opening} ${excess(dnsConnectionRate, dnsConnectionRate)}`,
  ];
}

/** A sender on the host network. `from`: the condition for its packets. `address`: its source at the sidecar. */
interface LocalSender {
  from: string;
  address: string;
}

/**
 * Renders output rules that give each of the `senders` on the host network its own DNS rate limit, and its own
 * conntrack zone for DNS queries and UDP to virtual addresses. All users without a service share one limit and the
 * default zone. Local senders have the same source address and reuse each other's ports: without its own zone, a packet
 * would follow the tracked connection of an earlier sender, and arrive as that sender.
 */
function localQueryRules(senders: readonly LocalSender[], range: string): string[] {
  const dns = dnsAddressOf(range);
  const zoneOf = (address: string): number => (numberOfAddress(address) % 65_535) + 1;
  return [
    'meta nfproto ipv6 accept',
    `ip daddr != ${range} accept`,
    `ip daddr != ${dns} meta l4proto != udp accept`,
    ...senders.flatMap(({ address, from }) => [
      ...queryLimits(from, dns),
      `${from} ct original zone set ${zoneOf(address)}`,
      `${from} accept`,
    ]),
    ...queryLimits('oifname "lo"', dns),
  ];
}

/**
 * Renders the rules that reset a local connection to a virtual address if conntrack takes its SYN for a part of another
 * sender's earlier connection, as after the reuse of a port: it would arrive with that sender's identity. Conntrack
 * zones can't separate TCP, because the last packets of a closed socket have no user.
 */
function reusedPortRules(senders: readonly LocalSender[], range: string): string[] {
  const tracked = `${opening} ct status confirmed ct original ip daddr ${range} tcp dport @names_ports`;
  return [
    ...senders.flatMap(({ address, from }) => [
      `${tracked} ${from} ct reply ip daddr ${address} accept`,
      `${tracked} ${from} ${reset}`,
    ]),
    `${tracked} ct reply ip daddr != ${strangerAddress} ${reset}`,
  ];
}

/**
 * Renders output rules that drop the replies (SYN-ACK, or UDP) of a listener that runs as the wrong user, so that no
 * caller sends it anything. Any user can listen at the port of a sidecar or an app that is not running, or at a virtual
 * address. `range` has the virtual addresses; it is undefined if names are off.
 */
function impostorRules(range: string | undefined): string[] {
  const synAck = 'tcp flags & (syn | ack) == syn | ack';
  const dropUntrusted = `meta skuid != @${trustedUsers} drop`;
  const synAcksFrom = (setName: string): string[] =>
    bothFamilies((ip, suffix) => `${synAck} ${ip} saddr . tcp sport @${setName}${suffix}`);
  // A listener with a full queue answers with a SYN cookie. That has no user, and so matches no condition on users.
  const onlyTrusted = (match: string): string[] => [`${match} meta skuid @${trustedUsers} accept`, `${match} drop`];
  return [
    // Also of root: otherwise the sidecar would publish a program of the machine that took the port after the app had
    // started.
    ...synAcksFrom('fixed_ports').map((match) => `${match} meta skuid . tcp sport != @fixed_users drop`),
    ...synAcksFrom('sidecar_ports').flatMap(onlyTrusted),
    ...synAcksFrom('owned_apps').flatMap((match) => [
      `${match} meta skuid . tcp sport @app_users accept`,
      ...onlyTrusted(match),
    ]),
    ...(range === undefined
      ? []
      : [
          ...onlyTrusted(`${synAck} ip saddr ${range} tcp sport != @names_ports`),
          `ct direction reply ip saddr ${range} meta l4proto udp ${dropUntrusted}`,
          `ct direction reply udp sport @names_ports ${dropUntrusted}`,
          // Cookies pass: services share this port, and a SYN flood of one would end the calls of all.
          `${synAck} meta nfproto ipv4 tcp sport @names_ports ${dropUntrusted}`,
        ]),
    // Only cookies are left to drop. Those for other machines pass, so that an app keeps its clients during a SYN
    // flood.
    ...synAcksFrom('fixed_ports').flatMap((match) => [
      `${match} meta skuid . tcp sport @fixed_users accept`,
      `oifname "lo" ${match} drop`,
    ]),
  ];
}

/**
 * Renders output rules that let WebAssembly modules connect only to the private ports of their own service. wasmer can't
 * do that: it accepts a connection only from an address to which the module may also connect.
 */
function moduleRules({ moduleUids = [] }: FirewallRules): string[] {
  if (moduleUids.length === 0) return [];
  const ofModule = `meta skuid { ${moduleUids.join(', ')} }`;
  return [
    ...bothFamilies((ip, suffix) => `${ofModule} meta skuid . ${ip} daddr . tcp dport @port_users${suffix} accept`),
    `${ofModule} reject`,
  ];
}

/** Renders the conditions for TCP packets to the ports of `addressSets`. */
const toSet = (name: string): string[] => bothFamilies((ip, suffix) => `${ip} daddr . tcp dport @${name}${suffix}`);
const strangers = 'strangers';
/** A socket that is bound to the interface of a container sends past its bridge. */
const toInterface = 'oifname "veth*" fib daddr type { broadcast, multicast }';

/**
 * Renders the chain for callers without a service: they reach neither the bridges, except through published ports, nor
 * their gateways, nor private ports. It refuses what the output chain refuses to such a caller, but ignores the user,
 * so it also applies to root in a container on the host network.
 */
function strangersChain(): string {
  return chain(strangers, undefined, [
    'oifname @bridges ct status dnat accept',
    'oifname @bridges reject',
    `${toInterface} reject`,
    ...bothFamilies((ip, suffix) => `${ip} daddr @gateways${suffix} reject`),
    ...toSet('private_ports').map((to) => `${to} ${reset}`),
    `oifname "lo" tcp dport @app_ports meta mark set meta mark | ${strangerMark}`,
  ]);
}

/** Renders the conditions for the ports at which `impostorRules` trusts some users. */
function guardedPorts(range: string | undefined): string[] {
  const nameMatches =
    range === undefined ? [] : [`ip daddr ${range}`, 'meta l4proto { tcp, udp } th dport @names_ports'];
  return [...toSet('sidecar_ports'), ...toSet('owned_apps'), ...nameMatches];
}

/**
 * Renders the chain that drops packets with a forged source address. It runs before the kernel joins fragments, because
 * the joined packet has the Ethernet header of the first one, and the interface of the last one.
 */
function framesChain({ range, routedRange }: FirewallRules): string {
  const fromOutside = 'iifname != @bridges iifname != "lo" drop';
  const except = routedRange?.except.map((network) => ` ip saddr != ${network}`).join('');
  return chain('frames', 'filter hook prerouting priority -450', [
    // A bridge does not forward such a frame: it arrives on the container's own interface, which no other rule knows.
    'ether daddr & ff:ff:ff:ff:ff:f0 == 01:80:c2:00:00:00 drop',
    // A container can't take the address of another service.
    'iifname @bridges meta nfproto ipv4 iifname . ip saddr != @sources drop',
    // IPv6 neighbours find each other with link-local addresses, or without one.
    'ip6 saddr != { ::, fe80::/10 } iifname @bridges iifname . ip6 saddr != @sources6 drop',
    // With a container's address, a packet of a neighbour would count as part of that container's connection.
    ...bothFamilies((ip, suffix) => `${ip} saddr @subnets${suffix} ${fromOutside}`),
    ...(routedRange ? [`ip saddr ${routedRange.range}${except} ${fromOutside}`] : []),
    // The same holds for the virtual address of a process, if the machine has `accept_local`.
    ...(range === undefined ? [] : [`ip saddr ${range} iifname != "lo" fib daddr type local drop`]),
  ]);
}

/**
 * Renders the chains that keep a neighbour from arriving as the gateway of a bridge, as the sidecar does: Docker
 * masquerades each packet whose source is in one of its networks. Other packets may still take asymmetric routes.
 */
function masqueradeChains(): string[] {
  const isMisrouted = 'fib saddr . iif oif missing';
  return [
    chain(
      'misrouted',
      `filter hook prerouting priority ${afterNatPriority}`,
      bothFamilies(
        (ip, suffix) =>
          `ct status dnat ${ip} daddr @subnets${suffix} iifname != @bridges ${isMisrouted} meta mark set meta mark | ${misroutedMark}`,
      ),
    ),
    chain(
      'masqueraded',
      `filter hook postrouting priority ${afterNatPriority}`,
      bothFamilies((ip, suffix) => `meta mark & ${misroutedMark} != 0 ${ip} saddr @gateways${suffix} drop`),
    ),
  ];
}

/**
 * Renders the chain that accepts an ICMP error only from a party of its connection. The kernel relates an error to any
 * connection that it quotes, and the other chains accept it then.
 */
function errorsChain(): string {
  const tunnel = quoted(wireguardInterface);
  return chain('errors', 'filter hook prerouting priority mangle', [
    'ct state != related accept',
    'meta l4proto != { icmp, ipv6-icmp } accept',
    ...['original', 'reply'].flatMap((direction) =>
      bothFamilies((ip, suffix) => `iifname . ct ${direction} ${ip} saddr @sources${suffix} accept`),
    ),
    'iifname @bridges drop',
    `iifname ${tunnel} ct original ip saddr @subnets ct reply ip saddr @subnets drop`,
    // Other networks know a container only by an address of the machine.
    ...bothFamilies((ip, suffix) => `${ip} daddr @subnets${suffix} iifname != { "lo", ${tunnel} } drop`),
  ]);
}

/**
 * Renders the chains that keep neighbours from what trusts a bridge: the table of the WireGuard mesh, and the rule of
 * ufw that admits containers to the virtual addresses and to their subnets. The chain `input` guards the gateways.
 */
function uplinkChains({ range, uplinkBridges = [] }: FirewallRules): string[] {
  if (uplinkBridges.length === 0) return [];

  const fromUplink = `iifname ${list(uplinkBridges.map(quoted))}`;
  const toVirtual = range === undefined ? [] : [`${fromUplink} ip daddr ${range} drop`];
  const toBroadcast = `${fromUplink} ip daddr @subnets fib daddr type broadcast drop`;
  return [
    chain('uplinks', 'filter hook forward priority -5', [`${fromUplink} oifname ${quoted(wireguardInterface)} drop`]),
    chain('uplinks_input', 'filter hook input priority -5', [...toVirtual, toBroadcast]),
  ];
}

/** Returns the chain that drops forged and dangerous packets before connection tracking, and limits DNS queries. */
function sourcesChain(bridges: readonly BridgeRule[], range: string | undefined): string {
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
    // With the address of its node as the source, a container's VRRP would take the floating address from all nodes.
    'iifname @bridges meta l4proto 112 drop',
    // A container can't become the router of the machine.
    'iifname @bridges icmpv6 type { nd-router-advert, nd-redirect } drop',
    ...(range === undefined
      ? []
      : bridges.flatMap(({ bridge }) => queryLimits(`iifname ${quoted(bridge)}`, dnsAddressOf(range)))),
  ]);
}

/**
 * Renders the match for packets to any bridge except `uplinks`, which lead to other machines. Such a bridge has only
 * containers and virtual machines of this machine.
 */
function toLocalBridge(uplinks: readonly string[] = []): string {
  return `meta oifkind "bridge"${uplinks.length === 0 ? '' : ` oifname != ${list(uplinks.map(quoted))}`}`;
}

/**
 * Renders the chain that keeps the containers of internal bridges from all other networks; none if there is no such
 * bridge. Replies pass, and so do calls to other services, which the policies decide.
 */
function internalChains({ bridges, localCalls }: FirewallRules): string[] {
  const internal = bridges.flatMap(({ bridge, isInternal }) => (isInternal ? [quoted(bridge)] : []));
  const rules = [
    // Not `related`: an ICMP error could carry data.
    'ct state established accept',
    ...(localCalls ? [`${marked} accept`] : []),
    ...internal.map((name) => `iifname ${name} oifname != ${name} reject`),
  ];
  return internal.length === 0 ? [] : [chain('internal', 'filter hook forward priority -2', rules)];
}

/** Renders the chains that keep containers from a cloud's metadata service. */
function metadataChains({ bridges }: FirewallRules): string[] {
  const toClosedPort = `meta l4proto { tcp, udp } th dport != { ${openPorts.join(', ')} }`;
  const rules = [
    'iifname != @bridges accept',
    ...bridges.flatMap(({ bridge, hasMetadata }) =>
      hasMetadata ? [`iifname ${quoted(bridge)} accept comment "metadata"`] : [],
    ),
    // A rule of the machine may have translated the address, as for a proxy of that service.
    ...toMetadata.map((to) => `${toClosedPort} ct direction original ct original ${to} reject`),
  ];
  return ['forward', 'input'].map((hook) => chain(`metadata_${hook}`, `filter hook ${hook} priority -3`, rules));
}

/** Returns the chains that isolate containers and processes from each other and from the machine. */
function isolationChains(rules: FirewallRules): string[] {
  const { agentUid, bridges, hostServices = [], processUids, range, sidecarUid = agentUid } = rules;
  // A SYN is always checked: any user can take the port of a closed socket, whose connection the kernel still tracks.
  const acceptTracked = ['ct state established tcp flags & (syn | ack) != syn accept', 'ct state related accept'];
  const acceptTrackedInput = [...acceptTracked, 'ct state established meta l4proto != tcp accept'];
  return [
    ...closedChains(rules),
    ...internalChains(rules),
    ...metadataChains(rules),
    ...cloneBuildChains(bridges),
    framesChain(rules),
    ...masqueradeChains(),
    errorsChain(),
    ...uplinkChains(rules),
    sourcesChain(bridges, range),
    chain('input', 'filter hook input priority -1', [
      ...acceptTrackedInput,
      // Translated connections are those to names and to the DNS server.
      ...bridges.flatMap(({ bridge, isIsolated }) =>
        isIsolated ? `iifname ${quoted(bridge)} ct status ! dnat meta l4proto != { icmp, ipv6-icmp } reject` : [],
      ),
      ...bridges.flatMap(({ bridge, onlyPorts }) =>
        onlyPorts
          ? `iifname ${quoted(bridge)} ct status ! dnat meta l4proto { tcp, udp } th dport != { ${onlyPorts.join(', ')} } reject`
          : [],
      ),
      ...(range === undefined
        ? []
        : [
            `meta nfproto ipv4 tcp dport @names_ports ct original ip daddr != ${range} ip daddr != ${range} drop`,
            // Each caller has its own queue for DNS queries, and can't send to that of another one.
            'udp dport @names_ports ct status ! dnat drop',
            `iifname @bridges ip daddr ${range} udp dport != @names_ports reject`,
          ]),
      `iifname "lo" meta mark & ${strangerMark} != 0 tcp dport @app_ports socket wildcard 1 ${reset}`,
      'iifname "lo" accept',
      ...(range === undefined
        ? []
        : [`iifname != @bridges ip daddr ${range} meta l4proto { tcp, udp } th dport @names_ports drop`]),
      ...bothFamilies(
        (ip, suffix) => `${ip} daddr @gateways${suffix} iifname . ${ip} daddr != @own_gateway${suffix} drop`,
      ),
      ...toSet('private_ports').map((to) => `${to} drop`),
      'tcp dport @app_ports socket wildcard 1 drop',
    ]),
    ...(hostServices.length === 0
      ? []
      : [
          strangersChain(),
          chain('host_input', 'filter hook input priority -2', [
            ...acceptTrackedInput,
            ...hostInputRules(hostServices, guardedPorts(range)),
          ]),
        ]),
    chain('forward', 'filter hook forward priority -1', [
      // No rule below admits such a connection, so it has begun while the table was missing.
      `ct state established ct direction original oifname @bridges iifname != @bridges ct status ! dnat ${unmarked} drop`,
      'ct state established,related accept',
      'iifname . oifname @same_bridge accept',
      ...(rules.localCalls ? [`${marked} accept`] : []),
      // Ports that Docker publishes, except on loopback: before Docker 28, neighbours reach those too.
      'oifname @bridges ct status dnat ct original ip daddr != 127.0.0.0/8 accept',
      'oifname @bridges meta nfproto ipv6 ct status dnat accept',
      'oifname @bridges drop',
      // Before version 27, Docker separates its networks only for IPv4.
      `meta nfproto ipv6 iifname @bridges ct status ! dnat ${toLocalBridge(rules.uplinkBridges)} reject`,
      // `nft flush ruleset` removes Docker's rules until it restarts. These and the next chain do their work for our
      // bridges.
      ...['docker0', 'br-*', ...(rules.hasPodman ? ['podman*', 'cni-podman*'] : [])].map(
        (name) => `iifname @bridges ct status ! dnat oifname "${name}" ${toLocalBridge(rules.uplinkBridges)} drop`,
      ),
    ]),
    chain('way_out', `nat hook postrouting priority ${natPriority.wayOut}`, [
      'iifname @bridges oifname != @bridges masquerade',
    ]),
    chain('output', 'filter hook output priority -1', [
      ...impostorRules(range),
      ...acceptTracked,
      // Like a SYN, each datagram of a local caller is checked.
      'ct direction reply meta l4proto != tcp accept',
      ...hostOutputRules(hostServices, sidecarUid, strangers),
      `meta skuid @${trustedUsers} accept`,
      ...moduleRules(rules),
      'oifname @bridges ct status dnat accept',
      // Packets of the kernel itself have no user, and match none of these.
      `oifname @bridges meta skuid != @${trustedUsers} reject`,
      `${toInterface} meta skuid != @${trustedUsers} reject`,
      ...bothFamilies((ip, suffix) => `${ip} daddr @gateways${suffix} meta skuid != @${trustedUsers} reject`),
      ...toSet('registered_ports').map((to) => `${to} meta skuid != ${processUids.from}-${processUids.to} accept`),
      ...bothFamilies((ip, suffix) => {
        const destination = `${ip} daddr . tcp dport`;
        return `${destination} @private_ports${suffix} meta skuid . ${destination} != @port_users${suffix} ${reset}`;
      }),
      // Only the input chain knows whether an app listens on all addresses, but not the user.
      `oifname "lo" tcp dport @app_ports meta skuid . tcp dport != @app_users meta mark set meta mark | ${strangerMark}`,
    ]),
  ];
}

/**
 * Renders the NAT chains that redirect DNS queries and calls to virtual addresses (`range`) to the caller's sidecar. A
 * caller is recognized by its bridge, its cgroup or its user. Callers on the host network also get their service's
 * virtual address as the source, by which the sidecar identifies them.
 */
function nameChains(rules: FirewallRules, range: string): string[] {
  const { bridges, callers, extraPorts, hostServices = [], namesPort } = rules;
  const dns = dnsAddressOf(range);
  // DNS queries go to the caller's own sockets in the sidecar, so that its flood fills no queue of others.
  const bridgeActions = { udp: 'redirect to ', tcp: 'redirect to ' };
  const redirectToSidecar = (port: number, from = '', dnsActions = { udp: 'dnat to ', tcp: 'dnat to ' }): string[] => [
    `${from}ip daddr ${dns} udp dport 53 ${dnsActions.udp}:${port}`,
    `${from}ip daddr ${dns} meta l4proto tcp ${dnsActions.tcp}:${port}`,
    ...portMaps(extraPorts).map(
      ({ name, protocol }) => `${from}dnat ip to ip daddr . ${protocol} dport map @${name}:${port}`,
    ),
    // No program can listen at port 0, so the kernel refuses the connection.
    `${from}ip daddr @exact_addresses meta l4proto tcp dnat to :0`,
    `${from}ip daddr ${range} meta l4proto tcp dnat to :${port}`,
  ];
  const byCgroup = hostServices.flatMap(({ caller, cgroup }) =>
    caller ? [{ ...caller, from: inCgroup(cgroup) }] : [],
  );
  const byUser = callers.map((caller) => ({ ...caller, from: `meta skuid ${caller.uid}` }));
  const senders = [
    ...hostServices.map(({ caller, cgroup }) => ({
      from: inCgroup(cgroup),
      address: caller?.address ?? strangerAddress,
    })),
    ...byUser,
  ];
  const serviceRules = ({ address, from, namesPort: port }: (typeof byCgroup)[number]): string[] =>
    redirectToSidecar(port, `${from} `, { udp: `dnat ip to ${address}`, tcp: `dnat ip to ${dnsQueueOf(address)}` });
  const containerRules = namesPortsOf(rules).flatMap((port) => {
    const names = bridges.filter((bridge) => bridge.namesPort === port).map(({ bridge }) => quoted(bridge));
    return names.length === 0 ? [] : redirectToSidecar(port, `iifname ${list(names)} `, bridgeActions);
  });
  const addressByUid = callers.map(({ uid, address }) => `${uid} : ${address}`).join(', ');
  const toSidecar = `oifname "lo" meta nfproto ipv4 ct original ip daddr ${range} meta l4proto { tcp, udp } th dport @names_ports`;
  return [
    chain('local_queries', 'filter hook output priority raw', localQueryRules(senders, range)),
    chain('reused_ports', 'filter hook output priority -2', reusedPortRules(senders, range)),
    chain('names', `nat hook prerouting priority ${natPriority.byUser}`, containerRules),
    chain('names_of_services', `nat hook output priority ${natPriority.byUser}`, byUser.flatMap(serviceRules)),
    chain('names_of_hosts', `nat hook output priority ${natPriority.byCgroup}`, [
      ...hostMarkRules(hostServices, range),
      ...byCgroup.flatMap(serviceRules),
    ]),
    chain(
      'names_of_others',
      `nat hook output priority ${natPriority.others}`,
      namesPort === undefined ? [] : redirectToSidecar(namesPort),
    ),
    // Docker would pass the rest to a container that publishes the port on all addresses. The first translation of a
    // connection counts.
    chain(rangeChain, `nat hook prerouting priority ${natPriority.rest}`, [`ip daddr ${range} dnat ip to ip daddr`]),
    chain('unnamed_here', `nat hook output priority ${natPriority.rest}`, [
      `ip daddr ${range} meta l4proto { tcp, udp } th dport != @names_ports reject`,
    ]),
    chain('callers', `nat hook postrouting priority ${natPriority.source}`, [
      ...hostSourceRules(hostServices, toSidecar),
      ...(callers.length === 0 ? [] : [`${toSidecar} snat ip to meta skuid map { ${addressByUid} }`]),
      `${toSidecar} snat ip to ${strangerAddress}`,
    ]),
  ];
}

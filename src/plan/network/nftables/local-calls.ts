// Renders the rules that forward calls between containers, on one machine and over WireGuard (ADR 15, ADR 30). Pure.
// Guarantees: every packet of such a call is checked against the allowed pairs, so a call ends with its permission. The
// state of a call is in the kernel's table of connections, and survives a replacement of these rules.
import { sha256Hex } from '#model/core/digest.ts';
import { wireguardInterface } from '#model/network/wireguard.ts';
import type {
  BridgeCalls,
  BridgeRule,
  Destination,
  LocalCallRules,
  LocalRoute,
  Redirect,
} from '#plan/core/node/firewall-rules.ts';
import { localMark } from '#plan/network/firewall/local-connections.ts';
import { chain, list, quoted, set } from './syntax.ts';

/**
 * The sets in which the kernel notes both addresses of each new call that it has passed, and of each that it has
 * refused.
 */
export const notedSets = { passed: 'local_seen', refused: 'local_refused' } as const;
/** The set in which the kernel notes the source port of each test packet whose answer has passed all rules. */
export const answeredSet = 'local_answered';
/** No program can listen at this port: the kernel answers for the container, and its app notices nothing. */
export const probePort = 0;

/** The condition for packets of these calls. The chain `local_check` has decided on them. */
export const marked = `ct mark & ${localMark} != 0`;
export const unmarked = `ct mark & ${localMark} == 0`;
const setMark = `ct mark set ct mark | ${localMark}`;
const wireguard = quoted(wireguardInterface);
/** Renders the match for packets from a route's callers to its address. */
const matchRoute = ({ address, callers }: LocalRoute): string =>
  `ip daddr ${address} iifname ${list(callers.map(quoted))}`;
/** Renders a set that rules fill from passing packets, and whose elements expire. */
const dynamicSet = (name: string, key: string, size: number, timeout: string): string =>
  `  set ${name} { type ${key}; size ${size}; flags dynamic,timeout; timeout ${timeout}; }`;

/**
 * Renders a script that adds the sets and chains for local calls to the agent's table. Local calls go from container to
 * container in the kernel, without a sidecar. The chains mark and check such calls, keep their source address, record
 * them for the agent, and translate virtual addresses to containers.
 */
export function localCallsScript(table: string, rules: LocalCallRules, bridges: readonly BridgeRule[]): string {
  const { fixedSources, redirects, routes } = rules;
  const bridgePairs = (elementsOf: (calls: BridgeCalls) => readonly (number | string)[]): string[] =>
    Object.entries(rules.bridges).flatMap(([bridge, calls]) =>
      elementsOf(calls).map((element) => `${quoted(bridge)} . ${element}`),
    );
  const everyPortRoutes = routes.filter(({ isEveryPort }) => isEveryPort);
  const body = [
    set(
      'local_pairs',
      'ifname . ifname',
      bridgePairs(({ callers }) => callers.map(quoted)),
    ),
    set(
      'remote_callers',
      'ifname . ipv4_addr',
      bridgePairs(({ remoteCallers }) => remoteCallers),
    ),
    set(
      'remote_targets',
      'ifname . ipv4_addr',
      bridgePairs(({ remoteTargets }) => remoteTargets),
    ),
    set(
      'request_ports',
      'ifname . inet_service',
      bridgePairs(({ sidecarPorts }) => sidecarPorts),
    ),
    dynamicSet(notedSets.passed, 'ipv4_addr . ipv4_addr', 65_535, '10m'),
    // An app that scans addresses fills it, and the agent lists it before each write.
    dynamicSet(notedSets.refused, 'ipv4_addr . ipv4_addr', 1024, '10m'),
    dynamicSet(answeredSet, 'inet_service', 65_535, '1m'),
    // Docker 28 drops packets to a container's address in its table `raw`, before there is a connection to mark.
    chain('local_packets', 'filter hook prerouting priority -310', [
      'ip daddr != @subnets accept',
      ...['@bridges', wireguard].map((name) => `iifname ${name} meta mark set meta mark | ${localMark} accept`),
    ]),
    ...forwardChains(rules),
    // A late packet is not translated. The machine would answer it with a reset, which ends the whole call.
    chain('local_input', 'filter hook input priority -2', ['iifname @bridges ct state invalid meta l4proto tcp drop']),
    // The first translation of a connection counts, also one that changes nothing. Docker's would hide the caller.
    chain('local_sources', 'nat hook postrouting priority 98', [
      `${unmarked} accept`,
      'iifname != @bridges oifname != @bridges accept',
      `th dport != ${probePort} update @${notedSets.passed} { ip saddr . ip daddr }`,
      ...fixedSources.map(
        ({ address, sources, targets }) =>
          `ip saddr ${list(sources)} oifname ${list(targets.map(quoted))} snat ip to ${address}`,
      ),
      'snat ip to ip saddr',
    ]),
    // To the caller, a firewall's reject looks like the container's answer. But it comes from no bridge.
    chain('local_answers', 'filter hook postrouting priority 300', [
      `tcp sport ${probePort} ${marked} ct direction reply goto local_answer`,
    ]),
    chain('local_answer', undefined, [
      `iifname != @bridges oifname ${wireguard} drop`,
      ...['@bridges', wireguard].map((name) => `iifname ${name} oifname @bridges update @${answeredSet} { tcp dport }`),
    ]),
    ...(everyPortRoutes.length === 0
      ? []
      : [chain('local_flows', 'filter hook prerouting priority raw', zoneRules(everyPortRoutes))]),
    // Both before the chain that leads all calls to the sidecar.
    chain('local_names', 'nat hook prerouting priority -105', [
      'iifname != @bridges accept',
      ...routes.flatMap(routeRules),
    ]),
    chain(
      'redirects',
      'nat hook prerouting priority -104',
      redirects.flatMap((redirect) => redirectRules(redirect, bridges)),
    ),
  ];
  return `table inet ${table} {\n${body.join('\n')}\n}\n`;
}

/** Renders the chains that mark a call to a container's address, and that check each packet of a marked call. */
function forwardChains({ bridges, fixedSources, otherRanges }: LocalCallRules): string[] {
  const portLimitRules = Object.entries(bridges).flatMap(([bridge, { onlyPorts }]) => {
    const to = `oifname ${quoted(bridge)}`;
    const open = onlyPorts && list([probePort, ...onlyPorts].map(String));
    return open ? [`${to} meta l4proto != tcp reject`, `${to} tcp dport != ${open} reject with tcp reset`] : [];
  });
  const callMatches = [
    'iifname @bridges oifname @bridges',
    ...(otherRanges.length === 0
      ? []
      : [`iifname @bridges ip daddr ${list(otherRanges)}`, `iifname ${wireguard} oifname @bridges`]),
  ];
  const wireguardRules = [
    `oifname ${wireguard} tcp flags & syn == syn tcp option maxseg size set rt mtu`,
    `ct direction original oifname ${wireguard} iifname . ip daddr @remote_targets accept`,
    `ct direction reply iifname ${wireguard} oifname . ip saddr @remote_targets accept`,
    `ct direction original iifname ${wireguard} oifname . ip saddr @remote_callers accept`,
    `ct direction reply oifname ${wireguard} iifname . ip daddr @remote_callers accept`,
    // Errors come from the other machine itself.
    `iifname ${wireguard} meta l4proto icmp ct state related accept`,
  ];
  return [
    // Before the chains that accept all open connections, and that isolate internal bridges.
    chain('local_forward', 'filter hook forward priority -4', [
      // A call gets its fixed source only later, so such a packet is from another network, to a published port.
      ...fixedSources.map(
        ({ address, targets }) => `ip saddr ${address} iifname != @bridges oifname ${list(targets.map(quoted))} drop`,
      ),
      `${marked} goto local_check`,
      // Not all open connections: one may have begun while another program had removed this table.
      'ct direction reply accept',
      'ct state != { new, established } accept',
      'meta nfproto ipv6 accept',
      // Ports that Docker publishes.
      'ct status dnat accept',
      'iifname . oifname @same_bridge accept',
      ...callMatches.map((call) => `${call} goto local_first`),
    ]),
    chain('local_first', undefined, ['jump local_ports', `${setMark} goto local_check`]),
    chain('local_ports', undefined, ['oifname . tcp dport @request_ports reject with tcp reset', ...portLimitRules]),
    chain('local_check', undefined, [
      'ct state new jump local_ports',
      'ct direction original oifname . iifname @local_pairs accept',
      'ct direction reply iifname . oifname @local_pairs accept',
      ...(otherRanges.length === 0 ? [] : wireguardRules),
      // The tables of all agents on a machine share the mark.
      'iifname != @bridges oifname != @bridges accept',
      'tcp flags & rst != 0 accept',
      // The other node has allowed it, so this one is about to learn of a new caller. The caller repeats its packet.
      `ct state new iifname ${wireguard} drop`,
      `ct state new th dport != ${probePort} update @${notedSets.refused} { ip saddr . ip daddr }`,
      'meta l4proto tcp reject with tcp reset',
      'reject',
    ]),
  ];
}

/**
 * Renders rules that put the UDP flows of each route into a conntrack zone, whose number is a hash of the route's
 * containers. When those change, flows are tracked and translated again; otherwise an active flow would keep its old
 * destination.
 */
function zoneRules(routes: readonly LocalRoute[]): string[] {
  const zoneOf = ({ others }: LocalRoute): number =>
    (Number.parseInt(sha256Hex(JSON.stringify(others)).slice(0, 8), 16) % 65_535) + 1;
  return [
    'meta l4proto != udp accept',
    ...routes.map((route) => `${matchRoute(route)} ct original zone set ${zoneOf(route)}`),
  ];
}

/**
 * Renders the DNAT rules that spread the calls to a service's address evenly over its containers. A listed port without
 * destinations is left untranslated here, so that the sidecar gets the call.
 */
function routeRules(route: LocalRoute): string[] {
  const balance = (match: string, destinations: readonly Destination[]): string[] =>
    destinations.map(({ address, port }, at) => {
      // Each rule takes its share of what the previous ones have left.
      const share = at < destinations.length - 1 ? ` numgen inc mod ${destinations.length - at} == 0` : '';
      const destination = port === undefined ? address : `${address}:${port}`;
      return `${matchRoute(route)} ${match}${share} ${setMark} dnat ip to ${destination}`;
    });
  const { isEveryPort, others, ports } = route;
  return [
    ...ports.flatMap(({ port, to }) =>
      to.length === 0 ? [`${matchRoute(route)} tcp dport ${port} accept`] : balance(`tcp dport ${port}`, to),
    ),
    ...balance(`meta l4proto ${isEveryPort ? '{ tcp, udp }' : 'tcp'}`, others),
    // No program can listen at port 0, so the machine refuses the connection.
    ...(isEveryPort && others.length === 0
      ? [`${matchRoute(route)} meta l4proto tcp dnat ip to ${route.address}:0`]
      : []),
  ];
}

/**
 * Renders the DNAT rules that redirect calls from the `callers` bridges to their sidecar: each of `ports` leads to its
 * virtual address, at the sidecar's `namesPort`. With `refusedAt`, all other calls go to that address, at port 0, which
 * refuses them.
 */
function redirectRules({ addresses, callers, ports, refusedAt }: Redirect, bridges: readonly BridgeRule[]): string[] {
  const calling = bridges.filter(({ bridge }) => callers.includes(bridge));
  return [...Map.groupBy(calling, ({ namesPort }) => namesPort)].flatMap(([namesPort, group]) => {
    const match = `ip daddr ${list(addresses)} iifname ${list(group.map(({ bridge }) => quoted(bridge)))}`;
    const redirectedPorts = namesPort === undefined ? [] : ports;
    return [
      ...[...Map.groupBy(redirectedPorts, ({ isUdp }) => (isUdp ? 'udp' : 'tcp'))].map(
        ([protocol, all]) =>
          `${match} dnat ip to ${protocol} dport map ${list(all.map(({ port, to }) => `${port} : ${to}`))}:${namesPort}`,
      ),
      ...(refusedAt === undefined
        ? []
        : [`${match} meta l4proto { tcp, udp } dnat ip to ${refusedAt}:0`, `${match} dnat ip to ${refusedAt}`]),
    ];
  });
}

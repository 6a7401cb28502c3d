// Renders the rules that forward calls between the bridges of one machine (ADR 15). Pure.
// Guarantees: every packet of such a call is checked against the allowed pairs of bridges, so a call ends with its permission. The state of
// a call is in the kernel's table of connections, and survives a replacement of these rules.
import { sha256Hex } from '#model/core/digest.ts';
import type { Destination, LocalCallRules, LocalRoute } from '#plan/core/node/firewall-rules.ts';
import { localMark } from '#plan/network/firewall/local-connections.ts';
import { chain, list, quoted, set } from './syntax.ts';

/** The set in which the kernel notes the bridge and the virtual address of each new call. */
export const seenSet = 'local_seen';
/** The set in which the kernel notes the source port of each test packet whose answer has passed all rules. */
export const answeredSet = 'local_answered';
/** No program can listen at this port: the kernel answers for the container, and its app notices nothing. */
export const probePort = 0;

const marked = `ct mark & ${localMark} != 0`;
const from = ({ address, callers }: LocalRoute): string => `ip daddr ${address} iifname ${list(callers.map(quoted))}`;

/** Renders a script that adds these rules to the table. */
export function localCallsScript(table: string, { callers, isProven, routes }: LocalCallRules): string {
  const pairs = Object.entries(callers).flatMap(([target, bridges]) => bridges.map((caller) => `${quoted(caller)} . ${quoted(target)}`));
  const body = [
    set('local_pairs', 'ifname . ifname', pairs),
    // Before the chain that accepts all open connections.
    chain('local_forward', 'filter hook forward priority -2', [
      `ct mark & ${localMark} == 0 accept`,
      'ct direction original iifname . oifname @local_pairs accept',
      'ct direction reply oifname . iifname @local_pairs accept',
      // The tables of all agents on a machine share the mark.
      'iifname != @bridges oifname != @bridges accept',
      'tcp flags & rst != 0 accept',
      'meta l4proto tcp reject with tcp reset',
      'reject',
    ]),
    // A late packet is not translated. The machine would answer it with a reset, which ends the whole call.
    chain('local_input', 'filter hook input priority -2', ['iifname @bridges ct state invalid meta l4proto tcp drop']),
    ...(routes.length === 0 ? [] : probeChains(routes)),
    ...(isProven ? routeChains(routes) : []),
  ];
  return `table inet ${table} {\n${body.join('\n')}\n}\n`;
}

/** Renders the chains that give a test packet the mark, the translations and the checks of a call. */
function probeChains(routes: readonly LocalRoute[]): string[] {
  const targets = routes.flatMap(({ address, others, ports }) =>
    [...others, ...ports.flatMap(({ to }) => to)].slice(0, 1).map((to) => `${address} : ${to.address}`),
  );
  const probes = `iifname @bridges tcp dport ${probePort} ip daddr ${list(routes.map(({ address }) => address))}`;
  return [
    `  set ${answeredSet} { type inet_service; size 65535; flags dynamic,timeout; timeout 1m; }`,
    chain('local_probes', 'nat hook prerouting priority -106', [
      `${probes} ct mark set ct mark | ${localMark} dnat ip to ip daddr map ${list(targets)}`,
    ]),
    // The app sees its gateway, as for calls of the sidecar. Docker 28 would drop an answer to a container on another bridge.
    chain('local_sources', 'nat hook postrouting priority 98', [`${marked} oifname @bridges masquerade`]),
    // To the caller, a firewall's reject looks like the container's answer. But it comes from no bridge.
    chain('local_answers', 'filter hook postrouting priority 300', [
      `tcp sport ${probePort} ${marked} ct direction reply iifname @bridges update @${answeredSet} { tcp dport }`,
    ]),
  ];
}

function routeChains(routes: readonly LocalRoute[]): string[] {
  const withUdp = routes.filter(({ hasUdp }) => hasUdp);
  return [
    `  set ${seenSet} { type ifname . ipv4_addr; size 65535; flags dynamic,timeout; timeout 10m; }`,
    ...(withUdp.length === 0 ? [] : [chain('local_flows', 'filter hook prerouting priority raw', zoneRules(withUdp))]),
    // Before the chain that leads all calls to the sidecar.
    chain('local_names', 'nat hook prerouting priority -105', ['iifname != @bridges accept', ...routes.flatMap(routeRules)]),
  ];
}

/** Renders rules that move UDP flows to a new zone when their containers change. Otherwise an active flow keeps its destination. */
function zoneRules(routes: readonly LocalRoute[]): string[] {
  const zoneOf = ({ others }: LocalRoute): number => (Number.parseInt(sha256Hex(JSON.stringify(others)).slice(0, 8), 16) % 65_535) + 1;
  return ['meta l4proto != udp accept', ...routes.map((route) => `${from(route)} ct original zone set ${zoneOf(route)}`)];
}

function routeRules(route: LocalRoute): string[] {
  const towards = (match: string, destinations: readonly Destination[]): string[] => [
    ...(destinations.length === 0 ? [] : [`${from(route)} ${match} update @${seenSet} { iifname . ip daddr }`]),
    ...destinations.map(({ address, port }, at) => {
      // Each rule takes its share of what the previous ones have left.
      const share = at < destinations.length - 1 ? ` numgen inc mod ${destinations.length - at} == 0` : '';
      return `${from(route)} ${match}${share} ct mark set ct mark | ${localMark} dnat ip to ${address}${port === undefined ? '' : `:${port}`}`;
    }),
  ];
  return [
    ...route.ports.flatMap(({ port, to }) =>
      to.length === 0 ? [`ip daddr ${route.address} tcp dport ${port} accept`] : towards(`tcp dport ${port}`, to),
    ),
    ...towards(`meta l4proto ${route.hasUdp ? '{ tcp, udp }' : 'tcp'}`, route.others),
  ];
}

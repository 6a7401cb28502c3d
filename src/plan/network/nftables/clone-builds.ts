// Renders the rules that confine the builds of clones, whose files nothing has reviewed (ADR 69). Pure.
// Guarantees: they allow by list. Whatever address a build uses, it reaches neither its machine nor a port that a
// container publishes there, except for DNS and what the operator has listed.
import type { BridgeRule } from '#plan/core/node/firewall-rules.ts';
import { chain, list, quoted } from './syntax.ts';

/** No server of the internet has these addresses. */
const privateRanges = [
  '0.0.0.0/8',
  '10.0.0.0/8',
  '100.64.0.0/10',
  '169.254.0.0/16',
  '172.16.0.0/12',
  '192.168.0.0/16',
  '198.18.0.0/15',
  '224.0.0.0/3',
];

/** Renders the chains for the bridge with `onlyWebAnd`; none if there is no such bridge. */
export function cloneBuildChains(bridges: readonly BridgeRule[]): string[] {
  const { bridge, onlyWebAnd: destinations = [] } = bridges.find(({ onlyWebAnd }) => onlyWebAnd) ?? {};
  if (bridge === undefined) return [];

  // Docker has translated the destination of a published port by now.
  const allowed = [
    `iifname != ${quoted(bridge)} accept`,
    'meta l4proto { tcp, udp } ct original proto-dst 53 accept',
    ...destinations.map(
      ({ address, port }) => `meta l4proto tcp ct original ip daddr ${address} ct original proto-dst ${port} accept`,
    ),
  ];
  const toWeb = `ct status ! dnat ip daddr != ${list(privateRanges)} tcp dport { 80, 443 } accept`;
  return [
    chain('clone_builds_input', 'filter hook input priority -3', [...allowed, 'reject']),
    chain('clone_builds_forward', 'filter hook forward priority -3', [...allowed, toWeb, 'reject']),
  ];
}

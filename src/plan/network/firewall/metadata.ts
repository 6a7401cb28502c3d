// Keeps apps from a cloud's metadata service, which gives the machine's credentials to every caller. Pure.
// Guarantees: DNS and NTP, which clouds serve at the same addresses, stay open. The bridge of a service is open only while all its instances
// here ask for that, because a container can take the address of its neighbour.
import { metadataAddresses } from '#model/core/address.ts';
import { knownUnits, networkDriverOf } from '#plan/core/node/engines.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';

/** One condition for each family. Clouds use many link-local addresses, also for the machine's disks; with IPv6, neighbours need them. */
export const toMetadata = [
  `ip daddr { ${['169.254.0.0/16', ...metadataAddresses.ipv4].join(', ')} }`,
  `ip6 daddr { ${['fe80::a9fe:a9fe', ...metadataAddresses.ipv6].join(', ')} }`,
];

/** Refuses the packets to these addresses. A rule of the machine may have translated the address, as for a proxy of that service. */
const metadataRefusals = toMetadata.map(
  (to) => `meta l4proto { tcp, udp } th dport != { 53, 123 } ct direction original ct original ${to} reject`,
);

/** The rule that opens a bridge. */
export function metadataRule(bridge: string): string {
  return `iifname "${bridge}" accept comment "metadata"`;
}

/** For chains in the hooks `forward` and `input`. `open`: the bridges that reach the service. */
export function metadataRules(open: readonly string[]): string[] {
  return ['iifname != @bridges accept', ...open.toSorted().map(metadataRule), ...metadataRefusals];
}

/** Whether the bridge of a service is to be open. */
export function reachesMetadata(snapshot: NodeSnapshot, service: string): boolean {
  const own = [...snapshot.assignments, ...snapshot.leaving].filter((one) => one.service === service);
  if (own.length === 0 || !own.every(({ run }) => run?.cloud_metadata)) return false;
  // The record of a running container may be invalid or lost.
  return knownUnits(snapshot, networkDriverOf(snapshot)).every(
    ({ labels, state }) => labels.service !== service || state !== 'running' || own.some(({ instance_id: id }) => id === labels.instance),
  );
}

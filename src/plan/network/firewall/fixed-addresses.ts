// Plans the translation of `fixed_addresses`: such an address leads to its service, and is the source of that service's
// calls. Pure.
// Guarantees: only containers of the same stack on the same network notice a fixed address, so a stack can take no
// address from others.
import { parseCalledName } from '#model/core/address.ts';
import type { ServiceAddress } from '#model/core/generated.ts';
import { joinedNetworksOf } from '#model/network/defaults.ts';
import type { LocalCallRules } from '#plan/core/node/firewall-rules.ts';
import type { FixedAddress, FirewallSnapshot } from '#plan/core/node/network-view.ts';

/**
 * Lists the fixed IP addresses that services have on the networks of their stacks, sorted by service. Each comes with
 * its `members`: the services of the same stack on that network. Records of extra ports, and released ones, are
 * ignored.
 */
export function fixedAddressesIn(records: readonly ServiceAddress[]): FixedAddress[] {
  const inUse = records.filter(({ port, released_at: released }) => port === undefined && released === undefined);
  const found = inUse.flatMap(({ fixed_addresses: fixed = {}, service, stack }) =>
    Object.entries(fixed).map(([network, address]) => {
      const members = inUse.filter((record) => record.stack === stack && joinedNetworksOf(record).includes(network));
      return { address, service, members: members.map((member) => member.service).sort() };
    }),
  );
  return found.sort((a, b) => (`${a.service} ${a.address}` < `${b.service} ${b.address}` ? -1 : 1));
}

/**
 * Returns the rules with the translations for services that have a fixed IP address. For the members of its network,
 * that address acts like the service's virtual address, and the service's own calls appear to come from it. `sourcesOf`
 * returns the subnets of a service on this node, and the addresses of its containers on others.
 */
export function withFixedAddresses(
  rules: LocalCallRules,
  { addresses, fixedAddresses = [] }: FirewallSnapshot,
  { bridgesOf, sourcesOf }: Record<'bridgesOf' | 'sourcesOf', (service: string) => string[]>,
): LocalCallRules {
  const routes = [...rules.routes];
  const redirects = [...rules.redirects];
  const fixedSources = [...rules.fixedSources];
  for (const { address, members, service } of fixedAddresses) {
    const memberBridges = members.flatMap(bridgesOf);
    const virtualAddress = addresses.get(service);
    const sources = sourcesOf(service);
    if (memberBridges.length === 0 || virtualAddress === undefined) continue;

    // Calls that the kernel forwards to containers: a copy of the route of the virtual address.
    const route = rules.routes.find((candidate) => candidate.address === virtualAddress);
    const callers = route?.callers.filter((bridge) => memberBridges.includes(bridge)) ?? [];
    if (route && callers.length > 0) routes.push({ ...route, address, callers });

    // Calls that the sidecar handles: each port leads to its own virtual address.
    const ports = [...addresses].flatMap(([name, to]) => {
      const { part, port, service: called, udp: isUdp = false } = parseCalledName(name);
      return called === service && part === undefined && port !== undefined ? [{ port, to, isUdp }] : [];
    });
    redirects.push({
      addresses: [address],
      callers: memberBridges,
      ports: ports.sort((a, b) => (a.to < b.to ? -1 : 1)),
      refusedAt: virtualAddress,
    });

    if (sources.length > 0) fixedSources.push({ address, sources, targets: memberBridges });
  }
  return { ...rules, routes, redirects, fixedSources };
}

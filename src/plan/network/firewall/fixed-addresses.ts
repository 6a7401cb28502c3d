// Plans the translation of `fixed_addresses`: such an address leads to its service, and is the source of that service's
// calls. Pure.
// Guarantees: only containers of the same stack on the same network notice a fixed address, so a stack can take no
// address from others.
import { parseCalledName } from '#model/core/address.ts';
import type { ServiceAddress } from '#model/core/generated.ts';
import { joinedNetworksOf } from '#model/network/defaults.ts';
import type { LocalCallRules } from '#plan/core/node/firewall-rules.ts';
import type { FixedAddress, FirewallSnapshot } from '#plan/core/node/network-view.ts';

/** Returns the fixed addresses of all services. */
export function fixedAddressesIn(records: readonly ServiceAddress[]): FixedAddress[] {
  const inUse = records.filter(({ port, released_at: released }) => port === undefined && released === undefined);
  const found = inUse.flatMap(({ fixed_addresses: fixed = {}, service, stack }) =>
    Object.entries(fixed).map(([network, address]) => {
      const members = inUse.filter((address) => address.stack === stack && joinedNetworksOf(address).includes(network));
      return { address, service, members: members.map((member) => member.service).sort() };
    }),
  );
  return found.sort((a, b) => (`${a.service} ${a.address}` < `${b.service} ${b.address}` ? -1 : 1));
}

/**
 * Adds the fixed addresses to the rules. `sourcesOf`: the subnets of a service on this node, and its addresses on
 * others.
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
    const bridges = members.flatMap(bridgesOf);
    const virtual = addresses.get(service);
    const sources = sourcesOf(service);
    if (bridges.length === 0 || virtual === undefined) continue;
    const route = rules.routes.find((route) => route.address === virtual);
    const callers = route?.callers.filter((bridge) => bridges.includes(bridge)) ?? [];
    if (route && callers.length > 0) routes.push({ ...route, address, callers });
    const ports = [...addresses].flatMap(([name, to]) => {
      const { part, port, service: called, udp: isUdp = false } = parseCalledName(name);
      return called === service && part === undefined && port !== undefined ? [{ port, to, isUdp }] : [];
    });
    redirects.push({
      addresses: [address],
      callers: bridges,
      ports: ports.sort((a, b) => (a.to < b.to ? -1 : 1)),
      refusedAt: virtual,
    });
    if (sources.length > 0) fixedSources.push({ address, sources, targets: bridges });
  }
  return { ...rules, routes, redirects, fixedSources };
}

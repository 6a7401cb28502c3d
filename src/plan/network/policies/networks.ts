// Finds the networks that services have joined, for decisions about access. Pure.
// Guarantees: a released address joins no network, and a further address of a service never adds one.
import type { Service, ServiceAddress } from '#model/core/generated.ts';
import { joinedNetworksOf } from '#model/network/defaults.ts';

/** Returns the networks of a service; none for an unknown one. */
export type NetworksOf = (service: string) => readonly string[];

/** The networks of each service that has any, by its name. */
export type JoinedNetworks = ReadonlyMap<string, readonly string[]>;

/**
 * Returns the networks of each service according to the records of virtual addresses, which sidecars and agents read in
 * place of services. Only the address in use of a service's plain name counts. If it has two, only the networks in both
 * count.
 */
export function networksInAddresses(addresses: Iterable<ServiceAddress>): JoinedNetworks {
  const found = new Map<string, readonly string[]>();
  for (const address of addresses) {
    if (address.port !== undefined || address.part !== undefined || address.released_at !== undefined) continue;
    // With two addresses, one is outdated, such as the last valid version of an unreadable record.
    const joined = joinedNetworksOf(address);
    const other = found.get(address.service);
    found.set(address.service, other?.filter((network) => joined.includes(network)) ?? joined);
  }
  return new Map([...found].filter(([, networks]) => networks.length > 0));
}

/** Returns the networks that the services in stacks ask for. Skips `undefined`, an absent or invalid record. */
export function networksInServices(services: Iterable<Service | undefined>): JoinedNetworks {
  return new Map(
    [...services].flatMap((service) =>
      service?.stack === undefined ? [] : [[service.name, joinedNetworksOf(service)]],
    ),
  );
}

/** Returns `networksOf` for a query about access. */
export function networkLookup(networks: JoinedNetworks): NetworksOf {
  return (service) => networks.get(service) ?? [];
}

/** Checks whether all services have the same networks in both. */
export function isSameNetworks(a: JoinedNetworks, b: JoinedNetworks): boolean {
  return a.size === b.size && [...a].every(([service, networks]) => b.get(service)?.join() === networks.join());
}

/** Returns the first network of the target that the source has joined too; undefined if they share none. */
export function commonNetwork(networksOf: NetworksOf, source: string, target: string): string | undefined {
  const joined = networksOf(source);
  return networksOf(target).find((network) => joined.includes(network));
}

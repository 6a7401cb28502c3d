// Finds the services behind the names that Docker Compose gives containers: `shop-api-2`, and `api.shop_default`.
// Guarantees: a name with a network leads only to a service on that network, and only for a caller on it.
import type { ServiceAddress } from '#model/core/generated.ts';
import { joinedNetworksOf } from '#model/network/defaults.ts';

export interface ComposeName {
  service: string;
  /** Set if the name means one replica. */
  slot?: number;
}

/** Returns a host name as it is compared: in lower case, with hyphens for underscores, and without a final dot. */
export function normalizeHost(host: string): string {
  return host.toLowerCase().replaceAll('_', '-').replace(/\.$/, '');
}

/**
 * Returns pairs of a name and its service: first the services' names without the prefix `STACK-`, then their aliases.
 */
export function shortNamesOf(services: readonly ServiceAddress[]): (readonly [name: string, service: string])[] {
  const short = services.map(({ service, stack }) => [service.slice(`${stack}-`.length), service] as const);
  return [
    ...short,
    ...services.flatMap(({ aliases = [], service }) => aliases.map((alias) => [alias, service] as const)),
  ];
}

/**
 * Checks whether a name may exist in the public DNS: it has a dot, and its last label has only letters or is
 * internationalized (`xn--`), like every top-level domain.
 */
export function mayBePublic(host: string): boolean {
  return /\.([a-z]+|xn--[^.]*)\.?$/i.test(host);
}

export class ComposeNames {
  readonly #services: ReadonlyMap<string, ServiceAddress>;
  /** By stack and network. Filled on demand. */
  readonly #networks = new Map<string, ReadonlyMap<string, string>>();

  constructor(addresses: readonly ServiceAddress[]) {
    this.#services = new Map(
      addresses.filter(({ stack }) => stack !== undefined).map((address) => [address.service, address]),
    );
  }

  /**
   * Resolves a host name of Docker Compose for a calling service: `NAME.NETWORK`, on a network that the caller has
   * joined, or the name of a replica, such as `shop-api-2`. Returns undefined for any other name.
   */
  find(host: string, caller: string): ComposeName | undefined {
    const name = normalizeHost(host);
    const callerRecord = this.#services.get(caller) ?? { stack: undefined };
    if (callerRecord.stack === undefined) return this.#findReplica(name);

    const networks = joinedNetworksOf(callerRecord).filter((network) => name.endsWith(`.${normalizeHost(network)}`));
    for (const network of networks) {
      const withoutNetwork = name.slice(0, -normalizeHost(network).length - 1);
      const servicesOnNetwork = this.#namesOn(network, callerRecord.stack);
      const service = servicesOnNetwork.get(withoutNetwork);
      const replica = this.#findReplica(withoutNetwork);
      if (service !== undefined) return { service };
      if (replica && servicesOnNetwork.get(replica.service) === replica.service) return replica;
    }
    return this.#findReplica(name);
  }

  /**
   * Returns the service and slot of a name `STACK-SERVICE-NUMBER`; undefined if there is no such service. Numbers count
   * from 1 and slots from 0. The number 0, which the first replica has in its host name, also means slot 0.
   */
  #findReplica(name: string): ComposeName | undefined {
    const [, prefix = '', number] = /^([^.]+)-(0|[1-9]\d{0,5})$/.exec(name) ?? [];
    // The record of `immich-server` in the stack `immich` has the name of the stack only once.
    const service = [prefix, prefix.replace(/^(.+-)\1/, '$1')].find((candidate) => this.#services.has(candidate));
    return service === undefined ? undefined : { service, slot: Math.max(0, Number(number) - 1) };
  }

  /**
   * Returns the services on a network by each of their names. Those of the caller's stack win over those of other
   * stacks.
   */
  #namesOn(network: string, stack: string): ReadonlyMap<string, string> {
    const key = `${stack} ${network}`;
    const known = this.#networks.get(key);
    if (known) return known;
    const members = [...this.#services.values()].filter((service) => joinedNetworksOf(service).includes(network));
    const { own = [], others = [] } = Object.groupBy(members, (member) => (member.stack === stack ? 'own' : 'others'));
    const byPriority = [
      ...shortNamesOf(own),
      ...members.map(({ service }) => [service, service] as const),
      ...shortNamesOf(others),
    ];
    // Reversed, because a Map keeps the last value of a key.
    const names = new Map(byPriority.reverse());
    this.#networks.set(key, names);
    return names;
  }
}

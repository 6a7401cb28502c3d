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

/** Returns the short names of these services, then their aliases, each with its service. */
export function shortNamesOf(services: readonly ServiceAddress[]): (readonly [name: string, service: string])[] {
  const short = services.map(({ service, stack }) => [service.slice(`${stack}-`.length), service] as const);
  return [
    ...short,
    ...services.flatMap(({ aliases = [], service }) => aliases.map((alias) => [alias, service] as const)),
  ];
}

/**
 * Checks whether a name may exist in the public DNS. Its top-level domains have only letters, or are internationalized.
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

  /** Returns what a host name means to a calling service; undefined if it is not such a name. */
  find(host: string, caller: string): ComposeName | undefined {
    const name = normalizeHost(host);
    const own = this.#services.get(caller) ?? { stack: undefined };
    if (own.stack === undefined) return this.#container(name);
    for (const network of joinedNetworksOf(own).filter((network) => name.endsWith(`.${normalizeHost(network)}`))) {
      const first = name.slice(0, -normalizeHost(network).length - 1);
      const names = this.#namesOn(network, own.stack);
      const service = names.get(first);
      const container = this.#container(first);
      if (service !== undefined) return { service };
      if (container && names.get(container.service) === container.service) return container;
    }
    return this.#container(name);
  }

  /**
   * Returns the replica with the name `STACK-SERVICE-NUMBER`. The first one also has the number 0, in its host name.
   */
  #container(name: string): ComposeName | undefined {
    const [, first = '', number] = /^([^.]+)-(0|[1-9]\d{0,5})$/.exec(name) ?? [];
    // The record of `immich-server` in the stack `immich` has the name of the stack only once.
    const service = [first, first.replace(/^(.+-)\1/, '$1')].find((candidate) => this.#services.has(candidate));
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
    const all = [
      ...shortNamesOf(own),
      ...members.map(({ service }) => [service, service] as const),
      ...shortNamesOf(others),
    ];
    const names = new Map(all.reverse());
    this.#networks.set(key, names);
    return names;
  }
}

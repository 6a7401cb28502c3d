// Lists a service's claims, which another stack could need too: host names, machine ports, volumes, networks, and names
// on a network. Pure.
import { hostPortsOf } from '#model/network/ports.ts';
import { joinedNetworksOf } from '#model/network/defaults.ts';
import { slotSuffix } from '#model/volumes/mounts.ts';
import type { Service } from '#model/core/generated.ts';
import { machinePortsOf } from '#model/network/publish.ts';
import { streamName, streamsOf, wildcardOf } from '#model/ingress/routes.ts';
import { volumePrefixOf } from '#model/volumes/slot-volumes.ts';

export interface Claim {
  type: 'host name' | 'port' | 'volume' | 'network' | 'name';
  value: string;
  /** Of a name. */
  network?: string;
  /** Of a volume. */
  isReadOnly?: boolean;
}

/**
 * Returns the ports, volumes and networks that a service claims. Paths and external volumes are no claims: they need a
 * grant.
 */
export function claimsOf(service: Service): Claim[] {
  return [...portClaims(service), ...volumeClaims(service), ...networkClaims(service)];
}

/** Returns the host names and the ports of machines that a service claims. */
function portClaims(service: Service): Claim[] {
  const ports = [
    ...streamsOf(service).map(({ stream }) => stream),
    ...machinePortsOf(service.run).map(({ port, protocol }) => ({ listen: port, protocol })),
    ...hostPortsOf(service).map((listen) => ({ listen, protocol: 'tcp' as const })),
  ];
  return [
    ...(service.routes ?? []).flatMap(({ host }): Claim[] =>
      host === undefined ? [] : [{ type: 'host name', value: host }],
    ),
    ...ports.map((port): Claim => ({ type: 'port', value: streamName(port) })),
  ];
}

function volumeClaims({ run: { image_volumes: prefix, volumes = [] } = {} }: Service): Claim[] {
  const named = volumes.filter(({ external, source }) => !external && !source.startsWith('/'));
  return [
    ...named.map(({ read_only: isReadOnly = false, source }) => ({ ...volumeClaim(source), isReadOnly })),
    ...(prefix === undefined ? [] : [volumeClaim(`${prefix}.at.`)]),
  ];
}

/** Returns the claim on a volume. The volumes of all slots share one claim, and so do those with the same prefix. */
export function volumeClaim(source: string): Claim {
  const prefix = volumePrefixOf(source);
  return { type: 'volume', value: prefix === undefined ? source.replace(slotSuffix, '') : `${prefix}.at.*` };
}

function namesOf({ aliases = [], name, stack }: Service): string[] {
  return [name.slice(`${stack}-`.length), ...aliases];
}

function networkClaims(service: Service): Claim[] {
  return joinedNetworksOf(service).flatMap((network): Claim[] => [
    { type: 'network', value: network },
    ...namesOf(service).map((value): Claim => ({ type: 'name', value, network })),
  ]);
}

/**
 * Returns the stack that a volume or a network is named after, as Docker Compose does it. The name of a stack has no
 * underscore.
 */
export function stackInName(name: string): string | undefined {
  return /^([a-z0-9-]+)_/.exec(name)?.[1];
}

/**
 * Returns the keys under which `Claimants` indexes a service. A name on networks has one key for all of them, because
 * there can be many.
 */
function keysOf(service: Service): string[] {
  const claims = [...portClaims(service), ...volumeClaims(service)];
  return [
    ...claims.map(({ type, value }) => `${type} ${value}`),
    ...claims.flatMap(({ isReadOnly, type, value }) => (type === 'volume' && !isReadOnly ? `writable ${value}` : [])),
    ...claims.flatMap(({ type, value }) => (type === 'host name' ? `below ${wildcardOf(value)}` : [])),
    ...joinedNetworksOf(service).map((network) => `network ${network}`),
    ...namesOf(service).map((name) => `name ${name}`),
  ];
}

/** Finds services by their claims, without reading the others: a stack can have millions of claims. */
export class Claimants {
  readonly #byKey = new Map<string, Set<Service>>();

  add(service: Service): void {
    for (const key of keysOf(service)) this.#byKey.set(key, (this.#byKey.get(key) ?? new Set<Service>()).add(service));
  }

  delete(service: Service): void {
    for (const key of keysOf(service)) {
      const services = this.#byKey.get(key);
      services?.delete(service);
      if (services?.size === 0) this.#byKey.delete(key);
    }
  }

  /** Checks whether a selected service already has everything that the claim would give. */
  hasHolder(claim: Claim, isSelected: (service: Service) => boolean): boolean {
    const { isReadOnly, type, value } = claim;
    return this.#has(type === 'volume' && !isReadOnly ? `writable ${value}` : `${type} ${value}`, claim, isSelected);
  }

  /**
   * Checks whether a selected service has the same claim, or a host name that overlaps with it: the wildcard that
   * covers the name, or a name below the claimed wildcard.
   */
  hasRival(claim: Claim, isSelected: (service: Service) => boolean): boolean {
    const { type, value } = claim;
    const overlapping = type === 'host name' ? [`host name ${wildcardOf(value)}`, `below ${value}`] : [];
    return [`${type} ${value}`, ...overlapping].some((key) => this.#has(key, claim, isSelected));
  }

  #has(key: string, { network }: Claim, isSelected: (service: Service) => boolean): boolean {
    const isOnNetwork = (service: Service): boolean =>
      network === undefined || joinedNetworksOf(service).includes(network);
    for (const service of this.#byKey.get(key) ?? []) if (isSelected(service) && isOnNetwork(service)) return true;
    return false;
  }
}

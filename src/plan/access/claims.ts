// Lists a service's claims, which another stack could need too: host names, machine ports, volumes, networks, and names
// on a network. Pure.
import { hostPortsOf } from '#model/network/ports.ts';
import { joinedNetworksOf } from '#model/network/defaults.ts';
import { slotSuffix } from '#model/volumes/mounts.ts';
import type { Service } from '#model/core/generated.ts';
import { machinePortsOf } from '#model/network/publish.ts';
import { streamName, streamsOf, wildcardOf } from '#model/ingress/routes.ts';
import { volumePrefixOf } from '#model/volumes/slot-volumes.ts';
import { oncePer } from '#model/core/once-per.ts';

export interface Claim {
  type: 'host name' | 'port' | 'volume' | 'network' | 'name';
  value: string;
  /** Of a name. */
  network?: string;
  /** Of a volume. */
  isReadOnly?: boolean;
}

/** Paths and external volumes are no claims: they need a grant. */
export const claimsOf = oncePer((service: Service): readonly Claim[] => [
  ...portClaims(service),
  ...volumeClaims(service),
  ...networkClaims(service),
]);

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

function networkClaims(service: Service): Claim[] {
  const { aliases = [], name, stack } = service;
  const names = [name.slice(`${stack}-`.length), ...aliases];
  return joinedNetworksOf(service).flatMap((network): Claim[] => [
    { type: 'network', value: network },
    ...names.map((value): Claim => ({ type: 'name', value, network })),
  ]);
}

/**
 * Returns the stack that a volume or a network is named after, as Docker Compose does it. The name of a stack has no
 * underscore.
 */
export function stackInName(name: string): string | undefined {
  return /^([a-z0-9-]+)_/.exec(name)?.[1];
}

/** Checks whether the claim `held` already gives a stack everything that `asked` would. */
export function includesClaim(held: Claim, asked: Claim): boolean {
  return (
    held.type === asked.type &&
    held.value === asked.value &&
    held.network === asked.network &&
    (!held.isReadOnly || !!asked.isReadOnly)
  );
}

/** Checks whether two stacks with these claims would share something. */
export function isRival(a: Claim, b: Claim): boolean {
  if (a.type !== b.type || a.network !== b.network) return false;
  return (
    a.value === b.value ||
    (a.type === 'host name' && (wildcardOf(a.value) === b.value || wildcardOf(b.value) === a.value))
  );
}

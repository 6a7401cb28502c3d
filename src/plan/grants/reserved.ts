// What a grant reserves, because its service trusts it: its volumes, the namespaces that it has or joins, and the names
// that it calls. Pure.
// Guarantees: a volume is reserved even if it leads to a granted service only through other services. A grant for later
// revisions reserves only for its previous ones: every deployer has its access already.
import type { Grant, Run, Service } from '#model/core/generated.ts';
import { volumeAt, volumePrefixOf } from '#model/volumes/slot-volumes.ts';
import { parseAccess } from './host-access.ts';

/** Sorted, so that equal reservations are equal as JSON. */
export interface Reserved {
  /** Only a service with a grant may mount them. */
  volumes: readonly string[];
  /**
   * Services whose stack has no alias with a dot without a grant: it would answer their calls to a name outside of the
   * cluster.
   */
  callers: readonly string[];
  /**
   * Services whose namespaces a granted service joins: they need a grant too. Only a granted service may join them, or
   * `callers`.
   */
  joined: readonly string[];
  /**
   * The `name:` access of each service that has some. Callers keep its address, so it needs its grant also without the
   * alias.
   */
  names: readonly (readonly [service: string, access: readonly string[]])[];
}

export const nothingReserved: Reserved = { volumes: [], callers: [], joined: [], names: [] };

/** Checks whether an access is to what a grant reserves or to a port of the app, and not to the machine itself. */
export function isIndirect(access: string): boolean {
  return ['data', 'name', 'namespaces', 'port'].includes(parseAccess(access).kind);
}

type Holder = Pick<Grant, 'service' | 'access' | 'later_revisions' | 'previous' | 'upgrade'>;

/**
 * Returns the volumes, namespaces and names that these grants reserve, including those of the previous revisions that
 * they cover, and of an upgrade. It starts with the grants that have host access, and adds each grant that shares
 * something with those, until none is added.
 */
export function reservedBy(grants: readonly Holder[]): Reserved {
  if (grants.length === 0) return nothingReserved;
  const pendingClaims = new Set(grants.map(claimOf));
  const volumes = new Set<string>();
  const callers = new Set<string>();
  const joined = new Set<string>();
  const names: [string, string[]][] = [];
  // Two services can be in the same stack only if their names begin with the same word.
  const mayBeCalled = (service: string): boolean =>
    [...callers].some((caller) => caller.split('-')[0] === service.split('-')[0]);
  for (let previousSize = -1; previousSize !== pendingClaims.size;) {
    previousSize = pendingClaims.size;
    for (const claim of pendingClaims) {
      const isTrusted =
        claim.volumes.some((volume) => volumes.has(volume)) || (claim.names.length > 0 && mayBeCalled(claim.service));
      const isJoined = claim.namespaces.some(
        (namespace) => joined.has(namespace) || (namespace !== claim.service && callers.has(namespace)),
      );
      if (!claim.hasHostAccess && !isTrusted && !isJoined) continue;
      pendingClaims.delete(claim);
      if (claim.names.length > 0) names.push([claim.service, claim.names]);
      callers.add(claim.service);
      for (const volume of claim.volumes) volumes.add(volume);
      for (const namespace of claim.namespaces) if (namespace !== claim.service) joined.add(namespace);
    }
  }
  return {
    volumes: [...volumes].sort(),
    callers: [...callers].sort(),
    joined: [...joined].sort(),
    names: names.sort(([a], [b]) => (a < b ? -1 : 1)),
  };
}

/** Checks whether an access is to an alias. */
export function isName(access: string): boolean {
  return parseAccess(access).kind === 'name';
}

/** Returns what a grant would reserve. A grant for later revisions counts only with its previous terms. */
function claimOf({ access, later_revisions: isLater, previous = [], service, upgrade }: Holder) {
  const own = isLater ? [] : access;
  const all = [...own, ...previous.flatMap((terms) => terms.access), ...(upgrade?.access ?? [])];
  // An external volume that does not exist yet could be created by a confined service.
  const volumes = all
    .map(parseAccess)
    .flatMap(({ kind, value }) => (kind === 'data' || kind === 'volume' ? [reservedName(value)] : []));
  const namespaces = all.map(parseAccess).flatMap(({ kind, value }) => (kind === 'namespaces' ? [value] : []));
  return { service, volumes, namespaces, names: own.filter(isName), hasHostAccess: !all.every(isIndirect) };
}

/** Returns the volumes and namespaces that a run spec shares with other services, and so trusts, as access. */
export function sharedAccessOf(run: Run): string[] {
  return [
    ...clusterVolumesOf(run).map((volume) => `data:${volume}`),
    ...(run.join ? [`namespaces:${run.join.service}`] : []),
  ];
}

/** Checks whether an access is to a reserved volume, or to reserved namespaces. */
export function isReserved(access: string, { callers, joined, volumes }: Reserved): boolean {
  const { kind, value } = parseAccess(access);
  return kind === 'data'
    ? volumes.includes(value)
    : kind === 'namespaces' && (callers.includes(value) || joined.includes(value));
}

/**
 * Returns the name by which a grant reserves a volume. Only the agent knows the volumes of an image, so a pattern
 * covers them all.
 */
function reservedName(volume: string): string {
  const prefix = volumePrefixOf(volume);
  return prefix === undefined ? volume : `${prefix}.at.*`;
}

/** Returns the cluster's volumes that a run spec mounts, as a grant names them. */
export function clusterVolumesOf({ image_volumes: prefix, volumes = [] }: Run): string[] {
  const named = volumes.flatMap(({ driver_opts: share, external, source }) =>
    external || share || source.startsWith('/') ? [] : [source],
  );
  return [...new Set([...named, ...(prefix === undefined ? [] : [volumeAt(prefix, '/')])].map(reservedName))];
}

/**
 * Returns the aliases with a dot and the fixed addresses of a service as `name:ALIAS`, if they need a grant: they could
 * answer a call of a granted service (`callers`) to a host outside the cluster. Each caller whose name starts with the
 * stack's name counts, as a deployer can move it into that stack.
 */
export function nameAccessOf(
  service: Pick<Service, 'aliases' | 'fixed_addresses' | 'stack'>,
  { callers }: Reserved,
): string[] {
  const { aliases = [], fixed_addresses: fixed = {}, stack } = service;
  const externalNames = [...new Set([...aliases.filter((alias) => alias.includes('.')), ...Object.values(fixed)])];
  return externalNames.length > 0 && callers.some((caller) => caller.startsWith(`${stack}-`))
    ? externalNames.map((alias) => `name:${alias}`)
    : [];
}

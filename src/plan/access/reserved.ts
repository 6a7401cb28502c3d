// What a grant reserves, because its service trusts it: the cluster's volumes that it mounts, and the outside names that it calls. Pure.
// Guarantees: a volume is reserved also if it leads to a granted service only through other services. A grant for later revisions reserves
// nothing: every deployer has its access already.
import type { Grant, Run, Service } from '#model/generated.ts';
import { parseAccess } from './host-access.ts';

/** Sorted, so that equal reservations are equal as JSON. */
export interface Reserved {
  /** Only a service with a grant may mount them. */
  volumes: readonly string[];
  /** Services whose stack has no alias with a dot without a grant: it would answer their calls to a name outside of the cluster. */
  callers: readonly string[];
}

export const nothingReserved: Reserved = { volumes: [], callers: [] };

/** Whether an access is to something that a grant reserves, and not to the machine itself. */
export function isIndirect(access: string): boolean {
  return ['data', 'name'].includes(parseAccess(access).kind);
}

/** What these grants reserve, also for the previous revisions that they cover. */
export function reservedBy(grants: Iterable<Pick<Grant, 'service' | 'access' | 'later_revisions' | 'previous'>>): Reserved {
  const open = new Set([...grants].filter(({ later_revisions: isLater }) => !isLater).map(holderOf));
  const [volumes, callers] = [new Set<string>(), new Set<string>()];
  for (let before = -1; before !== open.size; ) {
    before = open.size;
    for (const holder of open) {
      if (!holder.hasHostAccess && !holder.volumes.some((one) => volumes.has(one))) continue;
      open.delete(holder);
      callers.add(holder.service);
      for (const one of holder.volumes) volumes.add(one);
    }
  }
  return { volumes: [...volumes].sort(), callers: [...callers].sort() };
}

function holderOf({ access, previous = [], service }: Pick<Grant, 'service' | 'access' | 'previous'>) {
  const all = [...access, ...previous.flatMap((one) => one.access)];
  // An external volume that does not exist yet could be created by a confined service.
  const volumes = all.map(parseAccess).flatMap(({ kind, value }) => (kind === 'data' || kind === 'volume' ? [value] : []));
  return { service, volumes, hasHostAccess: !all.every(isIndirect) };
}

/** The cluster's volumes that a run spec mounts, by name. */
export function clusterVolumesOf({ volumes = [] }: Run): string[] {
  return [...new Set(volumes.flatMap(({ external, source }) => (external || source.startsWith('/') ? [] : [source])))];
}

/** The aliases of a service that need a grant, as `name:ALIAS`. A deployer can move a service to each stack with which its name starts. */
export function nameAccessOf({ aliases = [], stack }: Pick<Service, 'aliases' | 'stack'>, { callers }: Reserved): string[] {
  const outside = aliases.filter((alias) => alias.includes('.'));
  return outside.length > 0 && callers.some((caller) => caller.startsWith(`${stack}-`)) ? outside.map((alias) => `name:${alias}`) : [];
}

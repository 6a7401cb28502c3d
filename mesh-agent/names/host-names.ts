// Finds the service that a host name means to a caller.
import { calledName } from '#model/core/address.ts';
import type { StackNames } from './address-table.ts';
import { normalizeHost } from './compose-names.ts';

const label = /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/;

/** What host names mean to a caller. */
export interface HostScope {
  clusterId: string;
  /** Those of its stack. */
  own: StackNames;
}

/**
 * Returns the service that a host name means: `NAME`, `NAME.mesh` or `NAME.CLUSTER.mesh`. A short name or alias of the
 * caller's stack wins; otherwise a single DNS label is taken as the service, which may not exist. Returns undefined for
 * any other name.
 */
export function serviceOfHost(host: string, { clusterId, own: stackNames }: HostScope): string | undefined {
  const name = normalizeHost(host);
  for (const suffix of [`.${clusterId}.mesh`, '.mesh', '']) {
    const service = name.endsWith(suffix) ? name.slice(0, name.length - suffix.length) : '';
    const inStack = stackNames.get(service);
    if (inStack !== undefined) return inStack;
    if (label.test(service)) return service;
  }
  return undefined;
}

/**
 * Returns the subset or slot of a host name such as `db.standby.mesh`, as `calledName` formats it; undefined for any
 * other form.
 */
export function partOfHost(host: string, stackNames: StackNames): string | undefined {
  const [, name = '', part] = /^([^.]+)\.([^.]+)\.mesh$/.exec(normalizeHost(host)) ?? [];
  return part === undefined ? undefined : calledName({ service: stackNames.get(name) ?? name, part });
}

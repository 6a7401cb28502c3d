// Finds the service that a host name means to a caller.
import type { StackNames } from './address-table.ts';
import { normalizeHost } from './compose-names.ts';

const label = /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/;

/** What host names mean to a caller. */
export interface HostScope {
  clusterId: string;
  /** Those of its stack. */
  own: StackNames;
}

/** Returns the service of a host name; undefined if it is not a name of this cluster. */
export function serviceOfHost(host: string, { clusterId, own }: HostScope): string | undefined {
  const name = normalizeHost(host);
  for (const suffix of [`.${clusterId}.mesh`, '.mesh', '']) {
    const service = name.endsWith(suffix) ? name.slice(0, name.length - suffix.length) : '';
    const inStack = own.get(service);
    if (inStack !== undefined) return inStack;
    if (label.test(service)) return service;
  }
  return undefined;
}

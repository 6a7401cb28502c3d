// The host names that apps get below the cluster's base domain.

/** Checks whether a host is `*.BASE`. No stack gets it, as it would own the names of all new apps. */
export function isBaseWildcard(host: string, baseDomain: string | undefined): boolean {
  return host === defaultHostOf('*', baseDomain);
}

/** Returns `NAME.BASE` for the name of a stack or a service; undefined without a base domain. */
export function defaultHostOf(name: string, baseDomain: string | undefined): string | undefined {
  return baseDomain === undefined ? undefined : `${name}.${baseDomain}`;
}

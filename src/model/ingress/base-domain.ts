// The host names that apps get below the cluster's base domain.

/** Returns `NAME.BASE` for the name of a stack or a service; undefined without a base domain. */
export function defaultHostOf(name: string, baseDomain: string | undefined): string | undefined {
  return baseDomain === undefined ? undefined : `${name}.${baseDomain}`;
}

// The names under which users see what a grant lists.

/** Returns a name for the access `data:PREFIX.at.*`; undefined for any other access. */
export function anonymousVolumesIn(access: string): string | undefined {
  const [, prefix] = /^data:([\w-]+)\.at\.\*$/.exec(access) ?? [];
  return prefix && `the anonymous volumes of ${prefix}`;
}

/** Lists access in one short line. */
export function listAccess(access: readonly string[]): string {
  return access.map((entry) => anonymousVolumesIn(entry) ?? entry).join(', ');
}

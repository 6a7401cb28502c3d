// Where the pools of `node pool create` are on a machine.

export const poolPaths = {
  /** Has the union of each pool, under its name. */
  unions: '/mnt/photoncloud',
  /** Has the mount point of each disk, under its UUID. Only root may enter it. */
  disks: '/mnt/photoncloud-disks',
  /** Has `NAME.json` for each pool. It is not among the settings, so a pool outlives `node uninstall --purge`. */
  records: '/etc/photoncloud-pools',
} as const;

export const unionPathOf = (pool: string): string => `${poolPaths.unions}/${pool}`;

/** Returns the pool whose union has this normalized path; undefined for any other path. */
export function poolOfPath(path: string): string | undefined {
  return path.startsWith(`${poolPaths.unions}/`) ? path.slice(poolPaths.unions.length + 1).split('/')[0] : undefined;
}

const unionNamePrefix = 'photoncloud-pool-';

/** Returns what the kernel's table of mounts shows as the device of a pool's union. */
export const unionNameOf = (pool: string): string => unionNamePrefix + pool;

/** Returns the pool whose union has this name; undefined for any other union. */
export function poolOfUnionName(name: string): string | undefined {
  return name.startsWith(unionNamePrefix) ? name.slice(unionNamePrefix.length) : undefined;
}

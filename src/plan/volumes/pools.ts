// The disks of a node on which volumes are created, and the space that volumes claim there. Pure.
// Guarantees: only a new volume needs room. A volume that exists stays in its pool, whatever its service asks for
// later. No database server begins to use a union of mergerfs, which would spread its files over several disks.
import { runOfSlot } from '#model/volumes/mounts.ts';
import { poolOfPath } from '#model/volumes/pool-paths.ts';
import type { Assignment, Node, Run, Service, Volume } from '#model/core/generated.ts';
import { normalizePath } from '#model/core/path.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { databaseVolumesOf } from './database-detection.ts';

/** The engine's own disk: the pool of a volume that names none. */
export const defaultPool = 'default';

/** Pool and size of volumes, by name. */
export type Disks = NonNullable<Volume['disks']>;
export type Pool = NonNullable<Node['pools']>[number];

/** Returns the pool and the size that each volume of a slot requests. */
export function disksOf(run: Pick<Run, 'volumes'> | undefined, slot?: number): Disks {
  const stated = (runOfSlot(run, slot)?.volumes ?? []).filter(
    ({ pool, size_bytes: size }) => pool !== undefined || size !== undefined,
  );
  return Object.fromEntries(
    stated.map(({ pool, size_bytes, source }) => [
      source,
      { ...(pool && { pool }), ...(size_bytes && { size_bytes }) },
    ]),
  );
}

/** `databaseOf`: the service whose database is in the volume. */
export type RequestedDisks = Record<string, Disks[string] & { databaseOf?: string }>;

/** Returns the disks that placement must find for a slot. A database's bind mount counts if it is in a pool. */
export function requestedDisks(service: Pick<Service, 'kind' | 'name'>, run: Run, slot: number): RequestedDisks {
  const disks: RequestedDisks = disksOf(run, slot);
  for (const volume of databaseVolumesOf({ ...service, run: runOfSlot(run, slot) ?? run })) {
    const { source } = volume;
    const pool = source.startsWith('/') ? poolOfPath(normalizePath(source)) : volume.pool;
    if (pool !== undefined) disks[source] = { ...disks[source], pool, databaseOf: service.name };
  }
  return disks;
}

/**
 * Returns the disks for a volume record after an assignment has started on its node: sizes follow the service, pools do
 * not.
 */
export function recordedDisks(
  existing: Volume | undefined,
  { run, slot }: Assignment,
  sources: readonly string[],
): Disks | undefined {
  const stated = new Map(Object.entries(disksOf(run, slot)));
  const mounted = new Set(runOfSlot(run, slot)?.volumes?.map(({ source }) => source));
  const before = new Map(Object.entries(existing?.disks ?? {}));
  return collect(sources, (source) => ({
    pool: (existing?.sources.includes(source) ? before : stated).get(source)?.pool,
    size: (mounted.has(source) ? stated : before).get(source)?.size_bytes,
  }));
}

/**
 * Returns the disks for a record's volumes on another node: those that its service requests now, or else those that
 * they had.
 */
export function desiredDisks({ services }: Pick<ClusterTables, 'services'>, record: Volume): Disks | undefined {
  const mounted = runOfSlot(services.get(record.service)?.record.run, Number(record.slot))?.volumes ?? [];
  const before = new Map(Object.entries(record.disks ?? {}));
  return collect(record.sources, (source) => {
    const { pool, size_bytes: size } = mounted.find((mount) => mount.source === source) ?? before.get(source) ?? {};
    return { pool, size };
  });
}

/** Returns the pool and the size of each source that has either, or undefined if none has. */
function collect(
  sources: readonly string[],
  diskOf: (source: string) => { pool?: string | undefined; size?: number | undefined },
) {
  const entries = sources.flatMap((source): [string, Disks[string]][] => {
    const { pool, size } = diskOf(source);
    return pool === undefined && size === undefined
      ? []
      : [[source, { ...(pool && { pool }), ...(size && { size_bytes: size }) }]];
  });
  return entries.length > 0 ? Object.fromEntries(entries) : undefined;
}

/** Why a node can't take new volumes: it lacks the pool, the mount of the pool, or room, or the pool is a union. */
interface PoolLack {
  code: 'pool_unknown' | 'pool_unmounted' | 'pool_full' | 'pool_union';
  pool: string;
  free?: number;
  needed?: number;
}

/**
 * The volumes on each node, including those that a plan adds. Reads the records only if a volume states a pool or a
 * size.
 */
export class DiskClaims {
  readonly #tables: Pick<ClusterTables, 'volumes'>;
  readonly #added = new Set<string>();
  #byNode: Map<string, Map<string, Disks[string]>> | undefined;

  constructor(tables: Pick<ClusterTables, 'volumes'>) {
    this.#tables = tables;
  }

  add(nodeId: string, disks: Disks): void {
    for (const [source, disk] of Object.entries(disks)) {
      if (this.#claimsOn(nodeId).has(source)) continue;
      this.#claimsOn(nodeId).set(source, disk);
      this.#added.add(`${nodeId} ${source}`);
    }
  }

  /** Checks whether a record names the volume on this node. */
  isRecorded(nodeId: string, source: string): boolean {
    return this.#claimsOn(nodeId).has(source) && !this.#added.has(`${nodeId} ${source}`);
  }

  /**
   * Returns the pool that is missing or too full for the volumes that a node does not have yet, or that is a union and
   * would get a database; undefined if the node can take all.
   */
  lackOn({ node_id: id, pools = [], volumes = [] }: Node, disks: RequestedDisks): PoolLack | undefined {
    for (const [source, { databaseOf, pool }] of Object.entries(disks)) {
      const union = pools.find(({ is_union: isUnion, name }) => isUnion && name === pool);
      if (union && databaseOf !== undefined && !this.#hasUsed(databaseOf, id, source))
        return { code: 'pool_union', pool: union.name };
    }

    const added = Object.entries(disks).flatMap(([source, disk]) =>
      this.#claimsOn(id).has(source) || volumes.includes(source) ? [] : disk,
    );
    for (const pool of new Set(added.map((disk) => disk.pool ?? defaultPool))) {
      const found = pools.find(({ name }) => name === pool);
      // An engine on another machine has no known disk.
      if (!found && pool === defaultPool) continue;
      if (found?.free_bytes === undefined || found.size_bytes === undefined)
        return { code: found ? 'pool_unmounted' : 'pool_unknown', pool };
      const free = Math.max(
        0,
        Math.min(found.free_bytes, found.size_bytes - claimedBytes([...this.#claimsOn(id).values()], pool)),
      );
      const needed = Math.max(claimedBytes(added, pool), minFreeBytes);
      if (needed > free) return { code: 'pool_full', pool, free, needed };
    }
    return undefined;
  }

  /** Checks whether this very service has data in the volume. Another one that shares it may have created it. */
  #hasUsed(service: string, nodeId: string, source: string): boolean {
    const records = [...(this.#tables.volumes.get(service)?.values() ?? [])];
    return records.some(({ record }) => record.node_id === nodeId && record.sources.includes(source));
  }

  /** Returns the pool and the size that each volume on a node claims. It indexes all nodes at the first call. */
  #claimsOn(nodeId: string): Map<string, Disks[string]> {
    if (!this.#byNode) {
      this.#byNode = new Map();
      for (const { record } of [...this.#tables.volumes.values()].flatMap((row) => [...row.values()])) {
        const claims = this.#claimsOn(record.node_id);
        const disks = new Map(Object.entries(record.disks ?? {}));
        // Of services that share a volume, one may state nothing.
        for (const source of record.sources) claims.set(source, { ...claims.get(source), ...disks.get(source) });
      }
    }
    const claims = this.#byNode.get(nodeId) ?? new Map<string, Disks[string]>();
    this.#byNode.set(nodeId, claims);
    return claims;
  }
}

function claimedBytes(disks: readonly Disks[string][], pool: string): number {
  return disks.reduce((sum, disk) => sum + ((disk.pool ?? defaultPool) === pool ? (disk.size_bytes ?? 0) : 0), 0);
}

/** A disk with less counts as full. */
const minFreeBytes = 64 * 1024 ** 2;
/** Each change of free space would be a write of the node's report and of its record. */
const noticedShare = 0.05;

/** Returns the pools to report: each as in the last report, unless it has changed noticeably. */
export function steadyPools(reported: readonly Pool[], measured: readonly Pool[]): Pool[] {
  return measured.map((now) => {
    const before = reported.find(({ name }) => name === now.name);
    if (before?.free_bytes === undefined || now.free_bytes === undefined) return now;
    if (before.is_union !== now.is_union) return now;
    const isNear = (a = 0, b = 0): boolean => Math.abs(a - b) <= Math.max(noticedShare * a, minFreeBytes / 4);
    return isNear(before.free_bytes, now.free_bytes) && isNear(before.size_bytes, now.size_bytes) ? before : now;
  });
}

// How much one stack may take of the pools that all stacks share.
import { type Advice, advise } from '#model/core/advice.ts';
import { bytesText } from '#model/core/bytes.ts';
import { editCommand } from '#model/core/commands.ts';
import type { Quota } from '#model/core/generated.ts';

const mib = 1024 ** 2;

/** By the field of a quota. `least`: the smallest default share, so that a small pool still fits an ordinary stack. */
const pools = {
  virtual_addresses: { least: 128, text: 'virtual addresses' },
  services_per_node: { least: 128, text: 'services on a node' },
  ports_per_node: { least: 256, text: 'ports on a node' },
  port_routes: { least: 64, text: 'TCP and UDP routes' },
  local_names: { least: 32, text: '.local names' },
  record_bytes: { least: 64 * mib, text: 'of records' },
  secret_bytes: { least: 64 * mib, text: 'of secrets' },
} as const satisfies Partial<Record<keyof Quota, object>>;

export type SharedPool = keyof typeof pools;

/** The quotas, by stack. */
export type Quotas = Pick<ReadonlyMap<string, { record: Quota }>, 'get'>;

/**
 * Returns how many entries of a shared pool, such as the virtual addresses, a stack may use: its quota, or else an
 * eighth of `size`, but no less than the pool's minimum. All services outside of stacks together get half.
 */
export function shareOf(pool: SharedPool, size: number, stack: string | undefined, quotas: Quotas): number {
  const byDefault = Math.max(pools[pool].least, Math.floor(size / (stack === undefined ? 2 : 8)));
  return (stack === undefined ? undefined : quotas.get(stack)?.record[pool]) ?? byDefault;
}

/** Returns a stack's share of the store. It does not grow with the store: controllers keep the records in memory. */
export function storeShareOf(pool: SharedPool & `${string}_bytes`, quota: Quota | undefined): number {
  return quota?.[pool] ?? pools[pool].least;
}

/**
 * Splits requests for a limited resource into those within the share of their stack, and those beyond it. Claims that
 * are in use are always within. So are those outside of stacks, because no quota could raise their share.
 */
export function splitByShare<T>(
  claims: readonly T[],
  describe: (claim: T) => { stack: string | undefined; isInUse: boolean },
  shareOfStack: (stack: string) => number,
): { within: T[]; beyond: T[] } {
  const beyond = new Set<T>();
  for (const [stack, stackClaims] of Map.groupBy(claims, (claim) => describe(claim).stack)) {
    if (stack === undefined) continue;
    const newClaims = stackClaims.filter((claim) => !describe(claim).isInUse);
    const room = Math.max(0, shareOfStack(stack) - (stackClaims.length - newClaims.length));
    for (const claim of newClaims.slice(room)) beyond.add(claim);
  }
  return { within: claims.filter((claim) => !beyond.has(claim)), beyond: [...beyond] };
}

/** The details of a reason about a share. `stack` is absent for the services outside of stacks. */
export interface Share {
  pool: string;
  share: number;
  stack?: string | undefined;
}

export function describeShare({ pool, share, stack }: Share): string {
  const text = Object.hasOwn(pools, pool) ? pools[pool as SharedPool].text : pool;
  const owner = stack === undefined ? 'the services outside of stacks' : `the stack ${stack}`;
  const amount = pool.endsWith('_bytes') ? bytesText(share) : share;
  return `the share of ${owner}, ${amount} ${text}`;
}

export function adviceOnShare({ pool, stack }: Omit<Share, 'share'>): string | Advice {
  return stack === undefined
    ? 'delete some of these services, or move them into stacks, each of which has its own share'
    : advise`use fewer in the stack, or ${adviceOnQuota(pool, stack)}`;
}

export function adviceOnQuota(pool: string, stack: string): Advice {
  return advise`ask an operator to raise ${pool} in its quota: ${editCommand('quota', stack)}. To create a quota, see docs/guides/resource-limits.md#give-a-stack-a-quota`;
}

// Keeps the instances of a stack within its quota. Pure.
// Guarantees: the instances of one slot count as their largest, so that a full stack can still be updated. With those
// that end, a stack has at most twice as much. A lower quota stops no instance.
import { isGlobal, replicasOf } from '#model/apps/defaults.ts';
import type { Quota, Resources, Service } from '#model/core/generated.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { keyOf } from '#model/core/keys.ts';

type Resource = (typeof resourceNames)[number];

/** An instance that is about to start. Without `slot`, it is a task of a job. */
interface Start {
  service: Pick<Service, 'name' | 'stack'>;
  slot?: number | undefined;
  resources: Resources | undefined;
}

/** What the instances of a stack reserve of one resource. */
class Allocation {
  /** The sum of the largest instance of each slot. */
  used = 0;
  withEnding = 0;
  readonly #slots = new Map<string, number>();

  /** Returns by how much an instance would raise `used`: only by what exceeds the largest instance of its slot. */
  growth(service: string, slot: number | undefined, amount: number): number {
    return Math.max(0, amount - (this.#slots.get(`${service}/${slot}`) ?? 0));
  }

  add(service: string, slot: number | undefined, amount: number): void {
    const growth = this.growth(service, slot, amount);
    if (slot !== undefined && growth > 0) this.#slots.set(`${service}/${slot}`, amount);
    this.used += growth;
    this.withEnding += amount;
  }
}

/** The allocation of stacks during one plan. Reads only the stacks that have a quota and start an instance. */
export class StackQuotas {
  readonly #tables: ClusterTables;
  readonly #allocations = new Map<string, Allocation>();

  constructor(tables: ClusterTables) {
    this.#tables = tables;
  }

  /** Returns why the instance must not start; undefined if it may. */
  wait({ resources, service: { name, stack }, slot }: Start): Explained | undefined {
    if (stack === undefined) return undefined;
    const { clusterId, invalid, quotas } = this.#tables;
    const broken = invalid.get(keyOf(clusterId, 'quota', this.#quotaNameOf(stack)));
    if (broken)
      return explain('invalid_record', { key: broken.key, problem: 'is invalid, so no instance of its stack starts' });
    for (const [resource, quota] of limitsOf(quotas.get(this.#quotaNameOf(stack))?.record)) {
      const amount = resources?.[resource];
      if (amount === undefined) return explain('quota_needs_resources', { stack, resource });
      const allocation = this.#allocationOf(stack, resource);
      const growth = allocation.growth(name, slot, amount);
      const desired = allocation.used + growth;
      if (growth > 0 && desired > quota) return explain('quota_exceeded', { stack, resource, quota, desired });
      if (allocation.withEnding + amount > 2 * Math.max(quota, desired))
        return explain('quota_in_use', { stack, resource });
    }
    return undefined;
  }

  /** Counts an instance that the plan starts. */
  add({ resources, service: { name, stack }, slot }: Start): void {
    if (stack === undefined) return;
    for (const [resource] of limitsOf(this.#tables.quotas.get(this.#quotaNameOf(stack))?.record))
      this.#allocationOf(stack, resource).add(name, slot, resources?.[resource] ?? 0);
  }

  /** Returns the stack whose quota limits this one. A rehearsal or a preview may use as much as its parent. */
  #quotaNameOf(stack: string): string {
    const { clone } = this.#tables.stacks.get(stack)?.record ?? {};
    return clone?.is_disposable ? clone.of : stack;
  }

  /** Returns how much of a resource the assignments of a stack use. The result is cached. */
  #allocationOf(stack: string, resource: Resource): Allocation {
    const known = this.#allocations.get(`${stack} ${resource}`);
    if (known) return known;
    const allocation = new Allocation();
    for (const [service, row] of this.#tables.assignments) {
      if (!service.startsWith(`${stack}-`)) continue;
      const isMember = this.#tables.services.get(service)?.record.stack === stack;
      for (const { record } of row.values())
        if (isMember || record.stack === stack)
          allocation.add(service, record.job ? undefined : record.slot, record.resources?.[resource] ?? 0);
    }
    this.#allocations.set(`${stack} ${resource}`, allocation);
    return allocation;
  }
}

function limitsOf(quota: Quota | undefined): [Resource, number][] {
  return resourceNames.flatMap((resource) => (quota?.[resource] === undefined ? [] : [[resource, quota[resource]]]));
}

/**
 * Returns the least that these services reserve: a global service counts once, and of the jobs, which may run in turn,
 * one task.
 */
function desiredBy(services: readonly Service[], resource: Resource): number {
  const amountOf = (service: Service): number => (service.run && service.resources?.[resource]) ?? 0;
  const { jobs = [], others = [] } = Object.groupBy(services, ({ kind }) => (kind === 'job' ? 'jobs' : 'others'));
  const permanent = others.reduce(
    (sum, service) => sum + amountOf(service) * (isGlobal(service) ? 1 : replicasOf(service)),
    0,
  );
  return Math.max(permanent, ...jobs.map(amountOf));
}

/**
 * Returns why changed services could never fit their stack's quota. A change that needs no more than before passes,
 * even above it.
 */
export function changeBeyondQuota(
  quota: Quota,
  before: readonly Service[],
  after: readonly Service[],
): Explained | undefined {
  const { stack } = quota;
  for (const [resource, limit] of limitsOf(quota)) {
    const isUnlimited = (service: Service): boolean =>
      service.run !== undefined && service.resources?.[resource] === undefined;
    const unlimitedBefore = new Set(before.filter(isUnlimited).map(({ name }) => name));
    const service = after.find((service) => isUnlimited(service) && !unlimitedBefore.has(service.name))?.name;
    if (service !== undefined) return explain('quota_needs_resources', { stack, resource, service });
    const desired = desiredBy(after, resource);
    if (desired > Math.max(limit, desiredBy(before, resource)))
      return explain('quota_exceeded', { stack, resource, quota: limit, desired });
  }
  return undefined;
}

export const resourceNames = ['cpu_millicores', 'memory_bytes'] as const satisfies (keyof Resources)[];

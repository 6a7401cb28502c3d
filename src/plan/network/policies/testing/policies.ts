// Random policies, and a second, minimal implementation of their order: filter, filter, sort, first.
import fc from '#model/testing/fast-check.ts';
import type { Environment, MTLSPolicy } from '#model/core/generated.ts';
import type { AccessQuery, AnonymousQuery } from '#plan/network/policies/access-policy.ts';
import type { Resolution } from '#plan/network/policies/mtls-policy.ts';

export const serviceNames = ['a', 'b', 't', 'u'] as const;
const name = fc.constantFrom(...serviceNames);
const orAny = fc.constantFrom('*', ...serviceNames);
const environment = fc.constantFrom<Environment[]>('dev', 'stg', 'prod', 'test');
const access = fc.constantFrom<('allow' | 'deny')[]>('allow', 'deny');
const times = ['2026-01-01T00:00:00Z', '2026-01-01T01:00:00+01:00', '2026-01-02T00:00:00.5Z', '2025-12-31T23:59:59Z'];
const networks = fc.dictionary(name, fc.subarray(['m', 'n']));
const policies = fc
  .uniqueArray(
    fc.record(
      {
        policy_id: fc.constantFrom('p0', 'p1', 'p2', 'p3', 'p4', 'p5', 'p6', 'p7'),
        environment,
        source_service: orAny,
        target_service: orAny,
        secured: fc.record({
          mtls_required: fc.boolean(),
          mode: fc.constantFrom<Resolution['mode'][]>('strict', 'permissive', 'disabled'),
        }),
        access,
        updated_at: fc.constantFrom(...times),
      },
      { requiredKeys: ['policy_id', 'environment', 'source_service', 'target_service'] },
    ),
    { selector: (policy) => policy.policy_id, maxLength: 8 },
  )
  .map((found) => found.map(({ secured, ...rest }) => ({ ...rest, ...secured })));

/** Queries about the access of `source` to `target`. */
export const accessQueries: fc.Arbitrary<AccessQuery & { source: string }> = fc.record({
  environment,
  policies,
  meshAccess: access,
  networksOf: networks.map((joined: Record<string, string[]>) => (service: string) => joined[service] ?? []),
  source: name,
  target: name,
});

/** Returns the policy with this field that decides for a pair. */
export function firstPolicy(query: AnonymousQuery, source: string, field: 'mode' | 'access'): MTLSPolicy | undefined {
  const mine = query.policies.filter(
    (policy) => policy.environment === query.environment && policy[field] !== undefined,
  );
  const pairs = [
    [source, query.target],
    ['*', query.target],
    [source, '*'],
    ['*', '*'],
  ];
  const groups = pairs.map(([from, to]) =>
    mine.filter((policy) => policy.source_service === from && policy.target_service === to),
  );
  const instant = (policy: MTLSPolicy): number => (policy.updated_at ? new Date(policy.updated_at).getTime() : -1);
  const group = groups.find((group) => group.length > 0) ?? [];
  return group.toSorted((x, y) => instant(y) - instant(x) || (x.policy_id < y.policy_id ? -1 : 1))[0];
}

/** Checks whether a service may call the target. */
export function mayCall(query: AccessQuery, source: string): boolean {
  const isPair = (policy: MTLSPolicy): boolean =>
    policy.environment === query.environment &&
    policy.source_service === source &&
    policy.target_service === query.target;
  const isNeighbour = query.networksOf(source).some((network) => query.networksOf(query.target).includes(network));
  if (isNeighbour && !query.policies.some((policy) => isPair(policy) && policy.access !== undefined)) return true;
  return (
    (firstPolicy(query, source, 'access')?.access ?? (query.policies.some(isPair) ? 'allow' : query.meshAccess)) ===
    'allow'
  );
}

/** Checks whether any caller may call the target, also one that no policy names. */
export function isOpen(query: AnonymousQuery): boolean {
  return [...serviceNames, 'unnamed'].every((source) => mayCall({ ...query, networksOf: () => [] }, source));
}

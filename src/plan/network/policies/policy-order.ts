// Chooses the policy that decides for a pair of services: for the mode among policies with a mode, for the access among
// those with `access`.
// Guarantees: the result does not depend on the order of the policies. Only the first decision for a target reads all
// of them: a deployer can write thousands, and a sidecar decides for each connection.
// Callers must: pass the same list while the policies stay the same, and never change it.
import type { Environment, MTLSPolicy } from '#model/core/generated.ts';
import { oncePer } from '#model/core/once-per.ts';
import { parseTimestamp } from '#model/core/time.ts';

/** Any service in a policy; a caller without an identity in a query. */
export const anyService = '*';

/** The policies for one target. */
export interface PolicyScope {
  environment: Environment;
  policies: readonly MTLSPolicy[];
  target: string;
}

/** The policy that decided. */
export interface DecidingPolicy {
  from: 'policy';
  policyId: string;
  source: string;
  target: string;
}

type Selection<P extends MTLSPolicy> = (policy: MTLSPolicy) => policy is P;

/** Memoizes `derive` by the list of policies (compared by identity), the environment and the target. */
export function oncePerTarget<V>(derive: (scope: PolicyScope) => V): (scope: PolicyScope) => V {
  const derivedFrom = oncePer((_policies: readonly MTLSPolicy[]) => new Map<string, V>());
  return ({ environment, policies, target }) => {
    const derived = derivedFrom(policies);
    const key = `${environment} ${target}`;
    if (!derived.has(key)) derived.set(key, derive({ environment, policies, target }));
    return derived.get(key) as V;
  };
}

/**
 * Returns, for a target, a function that takes a filter for policies and maps each source (or `*`) to its policy with
 * the highest precedence. Both steps are memoized, the second by the identity of the filter.
 */
const firstBySource = oncePerTarget(({ environment, policies, target }) => {
  const applicable = policies.filter(
    (policy) =>
      (policy.target_service === target || policy.target_service === anyService) && policy.environment === environment,
  );
  return oncePer((isSelected: (policy: MTLSPolicy) => boolean) => {
    const first = new Map<string, MTLSPolicy>();
    for (const policy of applicable.filter(isSelected)) {
      const other = first.get(policy.source_service);
      if (!other || precedes(policy, other)) first.set(policy.source_service, policy);
    }
    return first;
  });
});

/**
 * Returns the policy with the highest precedence for calls from `source` to the scope's target, among those that
 * `isSelected` accepts; undefined if none applies. A named target counts more than a named source.
 */
export function mostSpecific<P extends MTLSPolicy>(
  scope: PolicyScope,
  source: string,
  isSelected: Selection<P>,
): P | undefined {
  const first = firstBySource(scope)(isSelected);
  const named = first.get(source) as P | undefined;
  const general = first.get(anyService) as P | undefined;
  if (!named || !general) return named ?? general;
  return precedes(named, general) ? named : general;
}

/** Returns the services that the selected policies for the target list as callers. */
export function namedSources(scope: PolicyScope, isSelected: (policy: MTLSPolicy) => boolean): string[] {
  return [...firstBySource(scope)(isSelected).keys()].filter((source) => source !== anyService).sort();
}

/** Names a policy as the source of a decision. */
export function decidingPolicy({ policy_id, source_service, target_service }: MTLSPolicy): DecidingPolicy {
  return { from: 'policy', policyId: policy_id, source: source_service, target: target_service };
}

/** Formats a policy as `policy ID (SOURCE → TARGET)`. */
export function describePolicy({ policyId, source, target }: DecidingPolicy): string {
  return `policy ${policyId} (${source} → ${target})`;
}

/** Ranks a policy for a pair to which it applies: 0 exact, 1 `*` → target, 2 source → `*`, 3 `*` → `*`. */
function rankOf({ source_service: source, target_service: target }: MTLSPolicy): number {
  return (source === anyService ? 1 : 0) + (target === anyService ? 2 : 0);
}

/**
 * Checks whether a policy takes precedence over another: the more specific one does, then the newer one (those without
 * `updated_at` are oldest), then the lower `policy_id`.
 */
function precedes(policy: MTLSPolicy, other: MTLSPolicy): boolean {
  if (rankOf(policy) !== rankOf(other)) return rankOf(policy) < rankOf(other);
  const at = updatedAt(policy);
  const otherAt = updatedAt(other);
  return at === otherAt ? policy.policy_id < other.policy_id : at > otherAt;
}

function updatedAt(policy: MTLSPolicy): number {
  return policy.updated_at === undefined
    ? Number.NEGATIVE_INFINITY
    : (parseTimestamp(policy.updated_at) ?? Number.NEGATIVE_INFINITY);
}

// Chooses the policy that decides for a pair of services: for the mode among policies with a mode, for the access among
// those with `access`.
// Guarantees: the result does not depend on the order of the policies.
import type { Environment, MTLSPolicy } from '#model/core/generated.ts';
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

/** Returns the most specific of the selected policies that apply to calls from `source`. */
export function mostSpecific<P extends MTLSPolicy>(
  scope: PolicyScope,
  source: string,
  isSelected: Selection<P>,
): P | undefined {
  let best: { policy: P; rank: number; at: number } | undefined;
  for (const policy of scope.policies) {
    const rank = rankOf(policy, scope, source);
    if (rank === undefined || !isSelected(policy)) continue;
    const at = updatedAt(policy);
    if (!best || rank < best.rank || (rank === best.rank && isPreferred(policy, at, best))) best = { policy, rank, at };
  }
  return best?.policy;
}

/** Returns the services that the selected policies for the target list as callers. */
export function namedSources(scope: PolicyScope, isSelected: (policy: MTLSPolicy) => boolean): string[] {
  const names = new Set<string>();
  for (const policy of scope.policies) {
    const { environment, source_service: source, target_service: target } = policy;
    if (
      environment !== scope.environment ||
      source === anyService ||
      (target !== scope.target && target !== anyService)
    )
      continue;
    if (isSelected(policy)) names.add(source);
  }
  return [...names].sort();
}

/** Names a policy as the source of a decision. */
export function decidingPolicy({ policy_id, source_service, target_service }: MTLSPolicy): DecidingPolicy {
  return { from: 'policy', policyId: policy_id, source: source_service, target: target_service };
}

/** Formats a policy as `policy ID (SOURCE → TARGET)`. */
export function describePolicy({ policyId, source, target }: DecidingPolicy): string {
  return `policy ${policyId} (${source} → ${target})`;
}

/** Ranks a policy for a pair: 0 exact, 1 `*` → target, 2 source → `*`, 3 `*` → `*`; undefined if it does not apply. */
function rankOf(policy: MTLSPolicy, scope: PolicyScope, source: string): number | undefined {
  if (policy.environment !== scope.environment) return undefined;
  const anySource = policy.source_service === anyService;
  const anyTarget = policy.target_service === anyService;
  if (!anySource && policy.source_service !== source) return undefined;
  if (!anyTarget && policy.target_service !== scope.target) return undefined;
  return (anySource ? 1 : 0) + (anyTarget ? 2 : 0);
}

/**
 * Checks whether a policy precedes another of its rank: the newest first, those without updated_at last, then by
 * policy_id.
 */
function isPreferred(policy: MTLSPolicy, at: number, than: { policy: MTLSPolicy; at: number }): boolean {
  return at === than.at ? policy.policy_id < than.policy.policy_id : at > than.at;
}

function updatedAt(policy: MTLSPolicy): number {
  return policy.updated_at === undefined
    ? Number.NEGATIVE_INFINITY
    : (parseTimestamp(policy.updated_at) ?? Number.NEGATIVE_INFINITY);
}

// Decides whose shares a policy uses if it names no stack. Pure.
import type { MTLSPolicy, Service } from '#model/core/generated.ts';
import { shortened } from '#model/apps/unit-names.ts';

/** Returns the id of the policy that lets a service call a database server. */
export function policyIdOf(source: string, target: string): string {
  return shortened(`${source}-to-${target}`, 63);
}

/** Returns the name of a service whose stack pays. That service need not exist. `called`: the policy's target. */
export function payerOfPolicy(
  policy: Pick<MTLSPolicy, 'policy_id' | 'source_service' | 'target_service'>,
  called: Service | undefined,
): string {
  const { policy_id: id, source_service: source, target_service: target } = policy;
  if (id !== policyIdOf(source, target)) return id;

  // The stack of the target may name any source, so a source pays only if the target has no stack.
  const hasNoStack = called ? called.stack === undefined : !target.includes('-');
  return hasNoStack ? source : target;
}

// Decides whose shares a policy uses if it names no stack. Pure.
import type { MTLSPolicy, Service } from '#model/core/generated.ts';
import { shortened } from '#model/apps/unit-names.ts';

/** Returns the id of the policy that lets a service call a database server. */
export function policyIdOf(source: string, target: string): string {
  return shortened(`${source}-to-${target}`, 63);
}

/**
 * For a policy that names no stack, returns a service name whose stack the policy counts against in quotas. That
 * service need not exist. It is the policy's id, unless that has the generated form `SOURCE-to-TARGET`; then it is the
 * target, or the source if the target has no stack. `targetService` is the target's record; without it, a name with a
 * `-` is assumed to be in a stack.
 */
export function payerOfPolicy(
  policy: Pick<MTLSPolicy, 'policy_id' | 'source_service' | 'target_service'>,
  targetService: Service | undefined,
): string {
  const { policy_id: id, source_service: source, target_service: target } = policy;
  if (id !== policyIdOf(source, target)) return id;

  // The stack of the target may name any source, so a source pays only if the target has no stack.
  const hasNoStack = targetService ? targetService.stack === undefined : !target.includes('-');
  return hasNoStack ? source : target;
}

// The policies that let services on a common network call each other, within a stack and between stacks. Pure.
// Guarantees: a policy belongs to the stack of its caller, so the deployments of both stacks write the same record.
import { calledProtocolOf, hasEveryPort } from '#model/network/ports.ts';
import { joinedNetworksOf } from '#model/network/defaults.ts';
import type { Environment, MTLSPolicy, Service } from '#model/core/generated.ts';
import { shortened } from '#model/apps/unit-names.ts';

/** Checks whether any call can reach the service. */
export function isCalled(service: Service): boolean {
  return hasEveryPort(service) || calledProtocolOf(service) !== undefined;
}

export function policyIdOf(source: string, target: string): string {
  return shortened(`${source}-to-${target}`, 63);
}

/** Returns the policy that allows these calls; none if nothing can call the target. */
export function policiesAllowing(source: Service, target: Service, environment: Environment): MTLSPolicy[] {
  if (!isCalled(target)) return [];
  const names = { source_service: source.name, target_service: target.name };
  const owner = source.stack === undefined ? {} : { stack: source.stack };
  return [{ policy_id: policyIdOf(source.name, target.name), environment, ...names, access: 'allow', ...owner }];
}

/** Returns the policies in both directions between the services of a stack and those of other stacks. */
export function policiesBetween(own: readonly Service[], others: readonly Service[], environment: Environment): MTLSPolicy[] {
  return own.flatMap((one) => {
    const joined = new Set(joinedNetworksOf(one));
    const neighbours = others.filter((other) => joinedNetworksOf(other).some((network) => joined.has(network)));
    return neighbours.flatMap((other) => [...policiesAllowing(one, other, environment), ...policiesAllowing(other, one, environment)]);
  });
}

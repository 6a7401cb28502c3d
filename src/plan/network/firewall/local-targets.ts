// Derives from the store which services of this node may call each other in the kernel, and at which instances. Pure.
// Guarantees: while a record is unknown, the last decision stays. An unreadable record allows no new caller, and no instance.
import { appAbilitiesOf } from '#model/core/drivers.ts';
import type { Assignment, ServiceInstance } from '#model/core/generated.ts';
import type { ByTarget } from '#plan/core/node/network-view.ts';
import type { AccessQuery } from '#plan/network/policies/access-policy.ts';
import { mayCallLocally, readyOnOneNode } from '#plan/network/policies/local-calls.ts';
import { anyService } from '#plan/network/policies/policy-order.ts';

/** The policies and networks of the cluster. */
export interface CallRules extends Pick<AccessQuery, 'environment' | 'meshAccess' | 'networksOf' | 'policies'> {
  /** Set if a policy was never readable: it may deny any call. */
  hasUnknown: boolean;
}

/** Returns the services whose containers have a bridge and a sidecar, in order. */
export function bridgedServices(assignments: readonly Assignment[]): string[] {
  const bridged = assignments.filter((one) => one.mesh.mode === 'agent' && appAbilitiesOf(one)?.hasOwnNetwork);
  return [...new Set(bridged.map(({ service }) => service))].sort();
}

/** Returns, for each target, the callers that the policies allow without sidecars. */
export function callersAfter(previous: ByTarget, services: readonly string[], rules: CallRules): ByTarget {
  return new Map(
    services.map((target) => {
      const policies = rules.policies.filter(({ target_service: name }) => name === target || name === anyService);
      const candidates = rules.hasUnknown ? (previous.get(target) ?? []) : services;
      return [target, candidates.filter((source) => mayCallLocally({ ...rules, policies, target }, source))];
    }),
  );
}

/**
 * Returns the ids of a service's ready instances if all are on this node. `records`: undefined for each unreadable one. Without any record
 * the result is unknown, as the store may have been emptied.
 */
export function readyHere(nodeId: string, records: readonly (ServiceInstance | undefined)[]): string[] | undefined {
  if (records.length === 0) return undefined;
  const valid = records.filter((record) => record !== undefined);
  if (valid.length < records.length) return [];
  return readyOnOneNode(valid).flatMap(({ instance_id: id, node_id: node }) => (node === nodeId ? [id] : []));
}

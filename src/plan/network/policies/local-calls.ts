// Decides which calls may stay in the kernel, or within one sidecar. Pure.
// Guarantees: a call that the sidecars would refuse, or for which a policy or the target asks for TLS, never does.
import type { Service, ServiceInstance } from '#model/core/generated.ts';
import type { TargetSpec } from '#model/network/call-target.ts';
import { trafficSettingsOf } from '#model/network/defaults.ts';
import { decideAccess, type AccessQuery } from './access-policy.ts';
import { type PolicyTarget, type Resolution, resolvePolicy } from './mtls-policy.ts';

/** Checks whether a service asks for something that only sidecars do: subsets, mTLS, or its own limit of requests. */
export function needsSidecars(service: Pick<Service | TargetSpec, 'mtls_required' | 'subsets' | 'traffic'>): boolean {
  if (service.subsets) return true;
  return (
    service.mtls_required === true || trafficSettingsOf(service).max_requests !== trafficSettingsOf({}).max_requests
  );
}

/** Checks whether a call needs TLS even on one machine. A default, such as that of `prod`, does not ask for it. */
export function asksForTls({ mode, rule }: Resolution, target: PolicyTarget): boolean {
  if (typeof target === 'object' && (target.mtls_required || target.subsets)) return true;
  return mode === 'strict' && (rule.from === 'policy' || rule.from === 'config');
}

/**
 * Checks whether the policies let `source` call the target without sidecars: they allow the call, and do not ask for
 * TLS. As between sidecars, the caller has an identity only if the call would use mTLS.
 */
export function mayCallLocally(query: Omit<AccessQuery, 'targetService'>, source: string): boolean {
  const resolution = resolvePolicy({ ...query, source, targetService: undefined });
  if (asksForTls(resolution, undefined)) return false;
  // Otherwise the same call would be allowed or refused depending on the placement.
  return decideAccess(query, resolution.speaks === 'mtls' ? source : undefined).allowed;
}

/** Returns the ready instances of a service; empty unless all are on one node. */
export function readyOnOneNode(instances: readonly ServiceInstance[]): ServiceInstance[] {
  const ready = instances.filter(({ desired = 'running', state }) => desired === 'running' && state === 'ready');
  return ready.every(({ node_id: node }) => node === ready[0]?.node_id) ? ready : [];
}

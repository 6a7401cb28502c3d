// Decides which service may call which, for the callee's sidecar and photoncloud-ctl.
// Guarantees: a policy with `access` for exactly this pair decides, then a common network, then the most specific
// policy with `access`, in the same order as for the mode, then one that names both services, then the cluster's
// `mesh_access`. Routes of a service admit Caddy unless a policy denies it. A caller without an identity could be any
// service, so it is allowed only if every service is.
// The instances of a service with subsets call each other as on a common network.
// Users are allowed unless a policy denies it: their role could also change the policies.
import type { TargetSpec } from '#model/network/call-target.ts';
import type { ClusterMeta, MTLSPolicy } from '#model/core/generated.ts';
import { portForwardCaller, reservedService } from '#model/network/rules.ts';
import { commonNetwork, type NetworksOf } from './networks.ts';
import {
  anyService,
  type DecidingPolicy,
  decidingPolicy,
  describePolicy,
  mostSpecific,
  namedSources,
  oncePerTarget,
  type PolicyScope,
} from './policy-order.ts';

export type Access = NonNullable<ClusterMeta['mesh_access']>;

/** The input of `decideAnonymous`. */
export interface AnonymousQuery extends PolicyScope {
  /** The cluster's default. */
  meshAccess: Access;
  /** The target's record, if it is known. */
  targetService?: Pick<TargetSpec, 'has_routes' | 'subsets'> | 'unknown' | undefined;
}

/** The input of `decideAccess`. */
export interface AccessQuery extends AnonymousQuery {
  networksOf: NetworksOf;
}

/** The rule that decided. */
export type AccessRule =
  | DecidingPolicy
  | { from: 'network'; network: string }
  | { from: 'routes' | 'role' | 'peers' }
  | { from: 'mesh_access'; access: Access };

/** Whether a call is allowed, and the rule that decides it. */
export interface AccessDecision {
  allowed: boolean;
  rule: AccessRule;
}

type AccessPolicy = MTLSPolicy & { access: Access };

/** Returns the cluster's `mesh_access`, which is `allow` by default. */
export function meshAccessOf(meta: Pick<ClusterMeta, 'mesh_access'> | undefined): Access {
  return meta?.mesh_access ?? 'allow';
}

/**
 * Decides whether a caller may call the target, and returns the rule that decides. `source` is the service in the
 * caller's certificate; undefined if it has no identity. Services on a common network, and the instances of one service
 * with subsets, are allowed unless a policy for exactly this pair says otherwise. For all others, the policies and then
 * the cluster's default decide.
 */
export function decideAccess(query: AccessQuery, source: string | undefined): AccessDecision {
  if (source === undefined) return decideAnonymous(query);
  const network = commonNetwork(query.networksOf, source, query.target);
  const isOwnReplica =
    source === query.target && typeof query.targetService === 'object' && query.targetService.subsets !== undefined;
  if (network === undefined && !isOwnReplica) return decideByPolicies(query, source);

  // A `deny` with `*` closes a service to the rest of the cluster, and must not break its stack.
  const policy = mostSpecific(query, source, hasAccess);
  if (policy && namesBoth(policy)) return decisionOf(policy);
  return { allowed: true, rule: network === undefined ? { from: 'peers' } : { from: 'network', network } };
}

/**
 * Decides whether a caller without an identity may call the target. It could be any service, so it is allowed only if
 * the policies allow `*` and deny no named service. Networks do not count for it.
 */
export function decideAnonymous(query: AnonymousQuery): AccessDecision {
  const decision = decideByPolicies(query, anyService);
  const denial = decision.allowed ? denialOfAnyService(query) : undefined;
  return denial ? decisionOf(denial) : decision;
}

/** Returns the policy that denies the first of the named services; undefined if all may call the target. */
const denialOfAnyService = oncePerTarget((scope) =>
  namedSources(scope, hasAccess)
    .filter((source) => source !== portForwardCaller)
    .map((source) => mostSpecific(scope, source, hasAccess))
    .find((policy) => policy?.access === 'deny'),
);

/** Describes a rule to the operator. */
export function describeAccess(rule: AccessRule): string {
  switch (rule.from) {
    case 'policy':
      return describePolicy(rule);
    case 'network':
      return `the network ${rule.network}`;
    case 'routes':
      return 'the routes of the service';
    case 'peers':
      return 'the subsets of the service';
    case 'role':
      return 'the role operator';
    case 'mesh_access':
      return `mesh_access ${rule.access} of the cluster`;
  }
}

/**
 * Returns the access that a policy states. Without `access`, it allows the call if it names both services, and else
 * states none.
 */
export function statedAccessOf(policy: MTLSPolicy): Access | undefined {
  return policy.access ?? (namesBoth(policy) ? 'allow' : undefined);
}

/**
 * Decides whether a source may call the target, ignoring networks: by the most specific policy, or else by the
 * cluster's default `mesh_access`. Even if that is `deny`, the ingress may call a service with routes, and users may
 * forward ports.
 */
function decideByPolicies(query: AnonymousQuery, source: string): AccessDecision {
  // Even a wide `deny` wins over a policy that only implies its access.
  const policy = mostSpecific(query, source, hasAccess) ?? mostSpecific(query, source, statesAccess);
  if (policy) return decisionOf(policy);
  if (query.meshAccess === 'deny' && source === reservedService && hasRoutes(query))
    return { allowed: true, rule: { from: 'routes' } };
  if (query.meshAccess === 'deny' && source === portForwardCaller) return { allowed: true, rule: { from: 'role' } };
  return { allowed: query.meshAccess === 'allow', rule: { from: 'mesh_access', access: query.meshAccess } };
}

function decisionOf(policy: MTLSPolicy): AccessDecision {
  return { allowed: statedAccessOf(policy) === 'allow', rule: decidingPolicy(policy) };
}

function namesBoth({ source_service: source, target_service: target }: MTLSPolicy): boolean {
  return source !== anyService && target !== anyService;
}

function hasAccess(policy: MTLSPolicy): policy is AccessPolicy {
  return policy.access !== undefined;
}

function statesAccess(policy: MTLSPolicy): policy is MTLSPolicy {
  return statedAccessOf(policy) !== undefined;
}

function hasRoutes({ targetService }: AnonymousQuery): boolean {
  return typeof targetService === 'object' && targetService.has_routes === true;
}

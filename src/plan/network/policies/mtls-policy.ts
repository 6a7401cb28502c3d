// Resolves mTLS policies, for callers, callees and photoncloud-ctl.
// Guarantees: the result does not depend on the order of the policies; a target accepts every transport that a caller's
// sidecar chooses, if both read the same records and neither overrides its mode. Callers pass an unreadable Service as
// 'unknown', never as undefined.
import type { TargetSpec } from '#model/network/call-target.ts';
import type { Environment, MTLSPolicy } from '#model/core/generated.ts';
import { type AnonymousQuery, decideAnonymous } from './access-policy.ts';
import {
  anyService,
  type DecidingPolicy,
  decidingPolicy,
  describePolicy,
  mostSpecific,
  namedSources,
  oncePerTarget,
} from './policy-order.ts';

/** How a connection is secured: certificates of both sides, of the callee only, or no TLS. */
export type Transport = 'mtls' | 'tls' | 'plain';

/** `mode` in a sidecar's configuration; 'auto' means that the policy decides. */
export type MeshMode = 'auto' | Transport;

/** Settings of the querying sidecar that override or supplement the policies. */
export interface ModeSettings {
  /** MTLS_FORCE_DISABLED=true. */
  forceDisabled: boolean;
  /** `mode` of the configuration file. */
  config: MeshMode;
  /** `--default-mode`: applies if there is no policy and no flag of the service, before the environment's default. */
  fallback: MeshMode;
}

/** The target's record: undefined if there is none, 'unknown' if it can't be read. */
export type PolicyTarget =
  Pick<TargetSpec, 'mtls_required' | 'mesh_mode' | 'has_routes' | 'subsets'> | 'unknown' | undefined;

/** The input of `resolvePolicy`. */
export interface PolicyQuery extends AnonymousQuery {
  /** The calling service, or `*` for a caller without an identity. */
  source: string;
  targetService: PolicyTarget;
  settings?: ModeSettings;
}

/** The rule that decided. */
export type PolicyRule =
  | { from: 'forced' }
  | { from: 'config'; mode: Transport }
  | DecidingPolicy
  | { from: 'subsets' }
  | { from: 'service_flag' }
  | { from: 'service_unknown' }
  | { from: 'access' }
  | { from: 'default_mode'; mode: Transport }
  | { from: 'environment'; environment: Environment };

/** The fields of a policy that decide how calls are secured. */
type Secured = Required<Pick<MTLSPolicy, 'mode' | 'mtls_required'>>;
type ModePolicy = MTLSPolicy & Secured;

/** How a call is secured, and the rule that decides it. */
export interface Resolution {
  mode: Secured['mode'];
  mtlsRequired: boolean;
  /** The transport that the caller uses to an instance with a mesh port. */
  speaks: Transport;
  /** The transports that the callee accepts for this mode. */
  accepts: readonly Transport[];
  rule: PolicyRule;
}

type Security = Pick<Resolution, 'mode' | 'mtlsRequired'>;

const securityByTransport = {
  mtls: { mode: 'strict', mtlsRequired: true },
  tls: { mode: 'strict', mtlsRequired: false },
  plain: { mode: 'disabled', mtlsRequired: false },
} as const satisfies Record<Transport, Security>;

const requiredByEnvironment = { dev: false, test: false, stg: true, prod: true } as const satisfies Record<
  Environment,
  boolean
>;

/**
 * Decides how calls from `query.source` to the target are secured: mTLS, TLS or plaintext. The first of these applies:
 * the sidecar's own override; mTLS for a target with subsets; the most specific policy with a mode; mTLS for a target
 * that is unreadable, requires it, or denies anonymous callers; the default. With the source `*`, the result applies to
 * callers without an identity.
 */
export function resolvePolicy(query: PolicyQuery): Resolution {
  const { environment, targetService, settings } = query;
  if (settings?.forceDisabled) return resolutionOf(securityByTransport.plain, environment, { from: 'forced' });
  if (settings && settings.config !== 'auto')
    return resolutionOf(securityByTransport[settings.config], environment, { from: 'config', mode: settings.config });
  // The handshake names the subset, and identifies the peers.
  if (typeof targetService === 'object' && targetService.subsets)
    return resolutionOf(securityByTransport.mtls, environment, { from: 'subsets' });
  const policy = mostSpecific(query, query.source, hasMode);
  if (policy)
    return resolutionOf({ mode: policy.mode, mtlsRequired: policy.mtls_required }, environment, decidingPolicy(policy));
  if (targetService === 'unknown')
    return resolutionOf(securityByTransport.mtls, environment, { from: 'service_unknown' });
  if (targetService?.mtls_required)
    return resolutionOf(securityByTransport.mtls, environment, { from: 'service_flag' });

  const byDefault = defaultResolutionOf(environment, settings);
  // If anonymous callers are denied, only mTLS gives a caller the identity that it needs to be allowed.
  const needsIdentity =
    byDefault.speaks !== 'mtls' && targetService?.mesh_mode !== 'none' && !decideAnonymous(query).allowed;
  return needsIdentity ? resolutionOf(securityByTransport.mtls, environment, { from: 'access' }) : byDefault;
}

/** Returns the default resolution, which applies if neither a policy nor the target decides. */
function defaultResolutionOf(environment: Environment, settings: ModeSettings | undefined): Resolution {
  if (settings && settings.fallback !== 'auto')
    return resolutionOf(securityByTransport[settings.fallback], environment, {
      from: 'default_mode',
      mode: settings.fallback,
    });
  const transport = requiredByEnvironment[environment] ? 'mtls' : 'plain';
  return resolutionOf(securityByTransport[transport], environment, { from: 'environment', environment });
}

/** A caller as its handshake identified it. */
export type Caller = { transport: 'mtls'; source: string } | { transport: 'tls' | 'plain' };

/** Returns one of the target's named callers for each mode: callers with the same mode accept the same transports. */
const firstSourceOfEachMode = oncePerTarget((scope) => {
  const byMode = Map.groupBy(namedSources(scope, hasMode), (source) => {
    const policy = mostSpecific(scope, source, hasMode);
    return `${policy?.mode} ${policy?.mtls_required}`;
  });
  return [...byMode.values()].flatMap((sources) => sources.slice(0, 1));
});

/**
 * Decides whether the target accepts the transport of a caller, and returns the rule that decided. A caller with mTLS
 * is checked against the policy for its service. Any other could be any service, so it is admitted if the policy for
 * `*` or for any named source accepts its transport.
 */
export function admits(query: Omit<PolicyQuery, 'source'>, caller: Caller): { admitted: boolean; rule: PolicyRule } {
  const sources = caller.transport === 'mtls' ? [caller.source] : [anyService, ...firstSourceOfEachMode(query)];
  const resolutions = sources.map((source) => resolvePolicy({ ...query, source }));
  const accepting = resolutions.find(({ accepts }) => accepts.includes(caller.transport));
  // The last fallback is only for the type: the list starts with the resolution for the caller, or for `*`.
  const { rule } = accepting ?? resolutions[0] ?? resolvePolicy({ ...query, source: anyService });
  return { admitted: accepting !== undefined, rule };
}

/** A policy for one source that also admits callers without an identity, which the policy for `*` refuses. */
export interface AnonymousOpening {
  source: string;
  target: string;
  transports: Transport[];
  rule: PolicyRule;
}

/**
 * Finds the policies that open a target to anonymous callers, because a caller without a certificate can't be
 * distinguished from the allowed source. To close the target, the operator changes the policy for that source to strict
 * with mTLS required.
 */
export function anonymousOpenings(query: Omit<PolicyQuery, 'source'>): AnonymousOpening[] {
  const acceptedFromAny = resolvePolicy({ ...query, source: anyService }).accepts;
  return namedSources(query, hasMode).flatMap((source) => {
    const resolution = resolvePolicy({ ...query, source });
    const transports = resolution.accepts.filter(
      (transport) => transport !== 'mtls' && !acceptedFromAny.includes(transport),
    );
    return transports.length > 0 ? [{ source, target: query.target, transports, rule: resolution.rule }] : [];
  });
}

/** How to connect to one endpoint and to which of its ports, or why no connection is allowed. */
export type Dial = { transport: Transport; at: 'mesh' | 'app' } | { refused: string };

/**
 * Decides how a caller connects to one instance: at its sidecar's mesh port with the resolved transport, if it has that
 * port. Otherwise it connects to the app in plaintext, or is refused: if the policy is strict, or asks for mTLS from a
 * target that should have a sidecar (`meshMode` is `agent`).
 */
export function dialOf(resolution: Resolution, endpoint: { meshMode: 'agent' | 'none'; hasMeshPort: boolean }): Dial {
  // Even after a change to mesh_mode none: the app still listens on loopback, and another program may have its port at
  // the node's address.
  if (endpoint.hasMeshPort) return { transport: resolution.speaks, at: 'mesh' };
  const because = endpoint.meshMode === 'none' ? 'the target has mesh_mode none' : 'the instance has no mesh_port';
  const strict = resolution.mode === 'strict';
  if (strict) return { refused: `${because}, and ${describeRule(resolution.rule)} requires ${resolution.speaks}` };
  if (endpoint.meshMode === 'agent' && resolution.speaks === 'mtls') {
    return { refused: `${because}, and ${describeRule(resolution.rule)} requires mtls` };
  }
  return { transport: 'plain', at: 'app' };
}

/** Describes a rule to the operator. */
export function describeRule(rule: PolicyRule): string {
  switch (rule.from) {
    case 'forced':
      return 'MTLS_FORCE_DISABLED';
    case 'config':
      return `the configured mode ${rule.mode}`;
    case 'policy':
      return describePolicy(rule);
    case 'subsets':
      return "the target's subsets";
    case 'service_flag':
      return "the target's own mtls_required";
    case 'service_unknown':
      return 'the strict default for a target with an unreadable record';
    case 'access':
      return "the target's access policies, which need the caller's identity";
    case 'default_mode':
      return `the default mode ${rule.mode}`;
    case 'environment':
      return `the default of environment ${rule.environment}`;
  }
}

function hasMode(policy: MTLSPolicy): policy is ModePolicy {
  return policy.mode !== undefined && policy.mtls_required !== undefined;
}

function resolutionOf(security: Security, environment: Environment, rule: PolicyRule): Resolution {
  return {
    ...security,
    speaks: callerTransportOf(security),
    accepts: acceptedTransportsOf(security, environment),
    rule,
  };
}

function callerTransportOf({ mode, mtlsRequired }: Security): Transport {
  if (mode === 'disabled') return 'plain';
  return mtlsRequired ? 'mtls' : 'tls';
}

/** Returns the transports that a callee accepts. `permissive` accepts plaintext only in `dev` and `test`. */
function acceptedTransportsOf({ mode, mtlsRequired }: Security, environment: Environment): readonly Transport[] {
  switch (mode) {
    case 'strict':
      return mtlsRequired ? ['mtls'] : ['tls', 'mtls'];
    case 'permissive':
      return requiredByEnvironment[environment] ? ['mtls', 'tls'] : ['mtls', 'tls', 'plain'];
    case 'disabled':
      return ['plain', 'tls', 'mtls'];
  }
}

// Applies revocations and policies to an identified caller, when it connects and after each change.
// Guarantees: revocation is checked before policies. A caller that may not call the service gets the reason as the
// response to each request; over tcp it is disconnected. An open connection is reset if its caller loses its access, or
// its certificate is revoked.
import { describeAccess } from '#plan/network/policies/access-policy.ts';
import { type Caller, describeRule } from '#plan/network/policies/mtls-policy.ts';
import type { Connection, Peer } from './connection.ts';
import type { Denial } from './http.ts';
import type { PortContext } from './options.ts';
import { countRefusal, type Refusal, refuse } from './refusal.ts';

/**
 * Checks a caller against the revocations and the mTLS policy, and returns why it may not connect; undefined if it may.
 * Also stores the result of the access policy in `peer.deniedBy`: a caller that is only denied there may connect, so
 * that its requests can get the reason.
 */
export function authorize(context: PortContext, peer: Peer): Refusal | undefined {
  const { caller, fingerprint } = peer;
  if (fingerprint !== undefined && context.revoked().has(fingerprint)) {
    return { reason: 'revoked', message: `the certificate ${fingerprint} is revoked` };
  }
  const { admitted, rule, access } = context.check(caller);
  peer.deniedBy = access.allowed ? undefined : access.rule;
  if (admitted) return undefined;
  return {
    reason: `policy_refuses_${caller.transport}`,
    message: `${describeRule(rule)} does not allow ${nameOf(caller)} to connect with ${caller.transport}`,
  };
}

/**
 * Authorizes an open connection again after a change, and returns why it must end now, or undefined. A connection that
 * the access policy had denied before stays open, as each of its requests gets the reason.
 */
export function reauthorize(context: PortContext, peer: Peer): Refusal | undefined {
  const wasAllowed = !peer.deniedBy;
  const refusal = authorize(context, peer);
  if (refusal) return { reason: refusal.reason, message: `${refusal.message} (the connection was open)` };
  const denial = wasAllowed ? denialOf(context, peer) : undefined;
  return (
    denial && { reason: 'access_denied', message: `${denial.message} (the connection was open)`, rule: denial.rule }
  );
}

/** Returns why the caller may not call the service, as of its last check; undefined if it may. */
export function denialOf({ service }: PortContext, { caller, deniedBy }: Peer): Denial | undefined {
  if (!deniedBy) return undefined;
  const rule = describeAccess(deniedBy);
  return { rule, message: `${nameOf(caller)} may not call ${service}: ${rule}` };
}

/** Returns why the caller of one HTTP request is denied, and counts the denial; undefined if it is allowed. */
export function checkRequest(context: PortContext, connection: Connection | undefined): Denial | undefined {
  const peer = connection?.peer;
  const denial = peer && denialOf(context, peer);
  if (denial) countRefusal(context, connection, 'access_denied', denial.rule);
  return denial;
}

/** Writes a denied connection to the access log and resets it: plain TCP has no way to send the reason. */
export function denyTcp(context: PortContext, connection: Connection, { message, rule }: Denial): void {
  const { accessLog, called: target, clock } = context;
  const code = 'access_denied';
  if (accessLog.wants(undefined, code)) {
    const { peer, since, spiffeId: source } = connection;
    const noHttpFields = { method: undefined, path: undefined, status: undefined, traceparent: undefined };
    const call = {
      side: 'inbound',
      source,
      target,
      instance: context.instance().id,
      protocol: 'tcp',
      ...noHttpFields,
    } as const;
    accessLog.note({ ...call, transport: peer?.caller.transport, code, rule, durationMs: clock.now() - since });
  }
  refuse(context, connection, { reason: code, message, rule });
}

function nameOf(caller: Caller): string {
  return caller.transport === 'mtls' ? caller.source : 'a caller without an identity';
}

// Decides whether a machine may join as a node, from its token or approval, the records of the node and the request.
// Pure.
// Guarantees: a running node with a valid certificate keeps its id; a declared or previously joined node passes its id
// on only if an operator allows it; a machine whose node was deleted can't join with its old token; no request works
// twice.
import { addressKindOf, isLoopback } from '#model/core/address.ts';
import type { CertificateBinding, JoinToken, JoinUse, Labels, Node, WaitingMachine } from '#model/core/generated.ts';
import { dayMs, parseTimestamp, pastMs, timestamp } from '#model/core/time.ts';

export type TokenState = 'open' | 'used' | 'expired' | 'revoked';

/** Returns the state of a join token. Revocation counts first, then expiry, then uses. */
export function tokenState(token: JoinToken, nowMs: number): TokenState {
  if (token.revoked_at !== undefined) return 'revoked';
  if (nowMs >= (parseTimestamp(token.expires_at) ?? 0)) return 'expired';
  return (token.used ?? []).length >= (token.uses ?? 1) ? 'used' : 'open';
}

/** A token, or an operator's approval of one machine. */
export interface Admission {
  state: TokenState;
  /** The only node id that it admits; undefined: any. */
  nodeId: string | undefined;
  /** Whether the machine may take the id of a node that joined before and is not running. */
  replace: boolean;
  used: readonly JoinUse[];
  roles: readonly string[];
  labels: Labels;
}

/** Returns the node id, roles and labels with which a token admits a machine. */
export function admissionOfToken(token: JoinToken, nowMs: number): Admission {
  const { node_id: nodeId, replace = false, used = [], roles = [], labels = {} } = token;
  return { state: tokenState(token, nowMs), nodeId, replace, used, roles, labels };
}

/** How long an approval is valid. */
const approvalMs = dayMs;

/**
 * Returns the node id, roles and labels with which an operator has approved a machine; undefined without an approval.
 */
export function admissionOfMachine(machine: WaitingMachine, nowMs: number): Admission | undefined {
  const {
    decision,
    decided_at: decidedAt = '',
    node_id: nodeId,
    replace = false,
    used = [],
    roles = [],
    labels = {},
  } = machine;
  if (decision !== 'approved' || nodeId === undefined) return undefined;
  const expired = nowMs - pastMs(decidedAt, nowMs) >= approvalMs;
  return { state: expired ? 'expired' : used.length > 0 ? 'used' : 'open', nodeId, replace, used, roles, labels };
}

/** If a waiting machine is silent for this long, another key may take its entry. */
const silentLimitMs = 30 * 60_000;

/**
 * Checks whether a machine's entry is reserved for its key, as it waits or is approved. Later, a reinstalled machine
 * may use a new key.
 */
export function isEntryReserved(machine: WaitingMachine, nowMs: number): boolean {
  if (machine.decision === 'approved') return admissionOfMachine(machine, nowMs)?.state === 'open';
  return machine.decision === undefined && nowMs - pastMs(machine.announced_at, nowMs) < silentLimitMs;
}

/** Interval at which the entry of a waiting machine is updated, to show that it still waits. */
const announceIntervalMs = 5 * 60_000;

/** The decision about a machine that asks to join without a token. */
export type MachineVerdict =
  | { action: 'admit'; admission: Admission }
  /** `isKnown`: the machine is already listed; only the time is updated. */
  | { action: 'list'; isKnown: boolean }
  | { action: 'wait' }
  | { action: 'refuse'; reason: 'other_key_waits' | 'rejected' };

/**
 * Decides whether a machine that asks to join is listed, refused, admitted or kept waiting. `machine`: its record in
 * the store.
 */
export function checkMachine(machine: WaitingMachine | undefined, keySha256: string, nowMs: number): MachineVerdict {
  if (!machine) return { action: 'list', isKnown: false };
  if (machine.key_sha256 !== keySha256)
    return isEntryReserved(machine, nowMs)
      ? { action: 'refuse', reason: 'other_key_waits' }
      : { action: 'list', isKnown: false };
  if (machine.decision === 'rejected') return { action: 'refuse', reason: 'rejected' };
  const admission = admissionOfMachine(machine, nowMs);
  if (admission) return { action: 'admit', admission };
  const sinceAnnouncedMs = nowMs - pastMs(machine.announced_at, nowMs);
  return sinceAnnouncedMs < announceIntervalMs ? { action: 'wait' } : { action: 'list', isKnown: true };
}

/**
 * Checks whether a machine may state this address when it joins; the controller verifies it later. Loopback is for a
 * cluster on one machine: `isLocal` if the caller is on loopback, and the store or the controller's API has no other
 * address.
 */
export function mayStateAddress(ip: string, isLocal: boolean): boolean {
  return addressKindOf(ip) === 'unicast' || (isLocal && isLoopback(ip));
}

/** Returns the Node record of a machine that joins. Its address is not verified yet. */
export function nodeOfMachine(
  nodeId: string,
  {
    hostname,
    ip,
    remote_ip,
    machine_id,
    capacity,
  }: Pick<WaitingMachine, 'hostname' | 'ip' | 'remote_ip' | 'machine_id' | 'capacity'>,
  { roles, labels }: Pick<Admission, 'roles' | 'labels'>,
  state: 'pending' | 'provisioning',
): Node {
  return {
    node_id: nodeId,
    ip,
    ...(remote_ip !== undefined && !isLoopback(ip) && { joined_from: remote_ip }),
    hostname,
    machine_id,
    state,
    ...(roles.length > 0 && { roles: [...roles] }),
    ...(Object.keys(labels).length > 0 && { labels }),
    ...(capacity && { capacity }),
  };
}

/** How long expired tokens and decided machines stay visible. */
const keptMs = 7 * dayMs;

/** Checks whether a token expired long enough ago to be deleted. */
export function isOldToken(token: JoinToken, nowMs: number): boolean {
  return nowMs - (parseTimestamp(token.expires_at) ?? 0) >= keptMs;
}

/** Checks whether a machine has been silent for long enough to be deleted. */
export function isOldMachine(machine: WaitingMachine, nowMs: number): boolean {
  const lastActivityMs = Math.max(
    parseTimestamp(machine.announced_at) ?? 0,
    parseTimestamp(machine.decided_at ?? '') ?? 0,
  );
  return nowMs - lastActivityMs >= (machine.decision === undefined ? dayMs : keptMs);
}

/** A machine that asks to join, and the node id that it requests. */
export interface Candidate {
  nodeId: string;
  machineId: string;
  /** SHA-256 of its public key. */
  keySha256: string;
  /** SHA-256 of its certificate request. */
  requestSha256: string;
}

/** The state of the requested node according to the store. */
export interface ClaimedNode {
  /** A Node record exists, valid or not. */
  declared: boolean;
  /** Its agent has a lease. */
  alive: boolean;
  /** It has a certificate that is neither expired nor revoked. */
  certified: boolean;
  /** That certificate is newer than the machine's last join, so that the answer to the join was not lost. */
  renewed?: boolean;
}

/**
 * Checks whether a node has a certificate that may still be in use. An unreadable record counts as a valid certificate.
 */
export function isCertified(
  binding: CertificateBinding | 'broken' | undefined,
  isRevoked: boolean,
  nowMs: number,
): boolean {
  if (binding === undefined || binding === 'broken') return binding === 'broken';
  return !isRevoked && (parseTimestamp(binding.expires_at) ?? 0) > nowMs;
}

/** `node_*`: the machine may join with another id. For the other reasons it may not join at all. */
export type JoinRefusal =
  | 'token_revoked'
  | 'token_expired'
  | 'token_used'
  | 'request_replayed'
  | 'node_not_named'
  | 'node_alive'
  | 'node_joined_before'
  | 'node_declared';

export type JoinVerdict = { ok: true; used: JoinUse[] } | { ok: false; reason: JoinRefusal };

/** How long a machine may repeat its join with the same token, if the answer was lost. */
const repeatJoinMs = 10 * 60_000;
const maxRequests = 16;

/**
 * Decides whether a machine may join. A machine that did not get the response may repeat its join for a short time,
 * without using the token again. The verdict's `used` is the new list of joins for the token or approval.
 */
export function checkJoin(admission: Admission, candidate: Candidate, node: ClaimedNode, nowMs: number): JoinVerdict {
  const { used, state } = admission;
  const { nodeId, machineId, keySha256, requestSha256 } = candidate;
  if (used.some((use) => use.requests_sha256.includes(requestSha256))) return { ok: false, reason: 'request_replayed' };
  if (state === 'revoked') return { ok: false, reason: 'token_revoked' };
  // An operator deleted the node that this machine joined as.
  if (!node.declared && used.some((use) => use.node_id === nodeId && use.machine_id === machineId))
    return { ok: false, reason: 'token_used' };
  // A new request for the same key proves that the key's owner sends it, not a program that recorded the first request.
  const repeatableJoin = used.find(
    (use) =>
      node.declared &&
      node.certified &&
      !node.renewed &&
      use.node_id === nodeId &&
      use.machine_id === machineId &&
      use.key_sha256 === keySha256 &&
      use.requests_sha256.length < maxRequests &&
      nowMs - pastMs(use.at, nowMs) < repeatJoinMs,
  );
  if (repeatableJoin) {
    const repeatedJoin = { ...repeatableJoin, requests_sha256: [...repeatableJoin.requests_sha256, requestSha256] };
    return { ok: true, used: used.map((use) => (use === repeatableJoin ? repeatedJoin : use)) };
  }
  if (state !== 'open') return { ok: false, reason: `token_${state}` };
  const refusal = checkNodeId(admission, nodeId, node);
  if (refusal !== undefined) return { ok: false, reason: refusal };
  const use = {
    node_id: nodeId,
    machine_id: machineId,
    at: timestamp(nowMs),
    key_sha256: keySha256,
    requests_sha256: [requestSha256],
  };
  return { ok: true, used: [...used, use] };
}

/** Returns why a machine can't get a node id; undefined if it can. */
export function checkNodeId(
  { nodeId: admittedId, replace }: Pick<Admission, 'nodeId' | 'replace'>,
  nodeId: string,
  node: ClaimedNode,
): JoinRefusal | undefined {
  if (admittedId !== undefined && admittedId !== nodeId) return 'node_not_named';
  // After its certificate expired or was revoked, the agent keeps running but can't get a new certificate by itself.
  if (node.alive && (node.certified || !replace)) return 'node_alive';
  if (node.certified && !replace) return 'node_joined_before';
  return node.declared && admittedId === undefined ? 'node_declared' : undefined;
}

/** Derives a node id from a host name; undefined if no character is usable. */
export function nodeIdOf(hostname: string): string | undefined {
  const labels = hostname
    .toLowerCase()
    .split('.')
    .map((label) => label.replace(/[^a-z0-9-]+/g, '-').replace(/^-+|(?<!-)-+$/g, ''))
    .filter((label) => label !== '');
  while (labels.join('.').length > 63) labels.pop();
  return labels.length === 0 ? undefined : labels.join('.');
}

// Builds the records that revoke certificates, and decides from when they apply. Pure.
// Guarantees: revokes all certificates that are valid at that time, replaced ones too, and no expired ones.
import { sha256Hex } from '#model/core/digest.ts';
import type { CertificateBinding, IssuedCertificate, RevokedCertificate } from '#model/core/generated.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';

/** Certificate records of nodes, and of services on nodes. */
export interface IssuanceRecords {
  nodes: readonly CertificateBinding[];
  issued: readonly IssuedCertificate[];
}

/** An operator's or the controller's decision to revoke. */
export interface Revocation {
  reason: string;
  by: string;
  /** The certificates are refused from this time on. */
  atMs: number;
  /** Whether the owners get new certificates. */
  reissue: boolean;
}

/** Reason for revoking the certificates of a deleted node. */
export const nodeDeleted = 'node_deleted';

/** Reason for revoking a certificate that is still trusted, once its owner has had time to replace it. */
export const renewed = 'renewed';

/** Largest difference between clocks. The revocation of a renewed certificate applies this much earlier. */
const clockSkewMs = 90_000;

/**
 * Returns when peers begin to refuse a revoked certificate, in ms since 1970. Only a renewal waits for `revoked_at`.
 * Any other revocation applies at once: a time in the future would only show that a clock is wrong, or was.
 */
export function refusedFrom({ reason, revoked_at }: RevokedCertificate): number {
  const revokedMs = reason === renewed ? parseTimestamp(revoked_at) : undefined;
  return (revokedMs ?? Number.NEGATIVE_INFINITY) - clockSkewMs;
}

/** Checks whether a revocation is already in effect. */
export function isRefused(record: RevokedCertificate, nowMs: number): boolean {
  return refusedFrom(record) <= nowMs;
}

/**
 * Returns what takes the place of a fingerprint in the revocation of a user of the store. That record revokes each
 * certificate that was issued to the user before it, even one that the cluster has no record of.
 */
export function userFingerprint(user: string): string {
  return sha256Hex(`user/${user}`);
}

/** Checks whether the revocation of a user of the store covers a certificate that was issued at this time. */
export function isRevokedAfterIssue({ revoked_at }: RevokedCertificate, issuedAtMs: number): boolean {
  return (parseTimestamp(revoked_at) ?? Number.POSITIVE_INFINITY) >= issuedAtMs;
}

/**
 * Decides whether a holder may get a new certificate although one of its certificates is revoked. `record` is that
 * revocation, or 'broken' if it can't be read. `isShown`: the caller authenticates with the revoked certificate.
 * `ofService`: it requests a certificate for a service, not for its node. The result 'once' allows a single
 * replacement.
 */
export function checkReissue(
  record: RevokedCertificate | 'broken',
  { isShown, ofService }: { isShown: boolean; ofService: boolean },
  nowMs: number,
): 'allowed' | 'once' | 'denied' {
  if (record === 'broken') return isShown ? 'denied' : 'allowed';
  if (record.reissue === false) return 'denied';
  if (!isShown || !isRefused(record, nowMs)) return 'allowed';
  // With a revoked certificate a node may only get its own new certificate.
  return ofService ? 'denied' : 'once';
}

/** Returns the id of a certificate's node, which is the last part of its SPIFFE id. */
export function nodeOfBinding({ subject }: CertificateBinding): string {
  return subject.slice(subject.lastIndexOf('/') + 1);
}

/**
 * Returns a revocation record for each certificate of these holders, previous ones included, that is still valid at
 * `atMs`.
 */
export function revocationsOf(
  { nodes, issued }: IssuanceRecords,
  { reason, by, atMs, reissue }: Revocation,
): RevokedCertificate[] {
  const owners = [
    ...nodes.map((binding) => ({ certificate: binding, nodeId: nodeOfBinding(binding) })),
    ...issued.map((record) => ({ certificate: record, nodeId: record.node_id })),
  ];
  return owners.flatMap(({ certificate, nodeId }) =>
    [certificate, ...(certificate.previous ?? [])]
      .filter(({ expires_at }) => (parseTimestamp(expires_at) ?? Number.POSITIVE_INFINITY) > atMs)
      .map(({ fingerprint_sha256, expires_at }) => ({
        fingerprint_sha256,
        subject: certificate.subject,
        node_id: nodeId,
        reason,
        revoked_at: timestamp(atMs),
        until: expires_at,
        revoked_by: by,
        reissue,
      })),
  );
}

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

/**
 * Largest difference between clocks. Revocations apply this much earlier, so that a new one applies at once on every
 * node.
 */
const clockSkewMs = 90_000;

/** Returns the time at which peers begin to refuse a revoked certificate. */
export function refusedFrom({ revoked_at }: RevokedCertificate): number {
  return (parseTimestamp(revoked_at) ?? Number.NEGATIVE_INFINITY) - clockSkewMs;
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

/**
 * Decides whether a new certificate may be issued although this one is revoked. `isShown`: the caller authenticates
 * with the revoked certificate. 'once': allowed one time. 'broken': the revocation record can't be read.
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
 * that time.
 */
export function revocationsOf(
  { nodes, issued }: IssuanceRecords,
  { reason, by, atMs, reissue }: Revocation,
): RevokedCertificate[] {
  const owners = [
    ...nodes.map((binding) => ({ held: binding, nodeId: nodeOfBinding(binding) })),
    ...issued.map((record) => ({ held: record, nodeId: record.node_id })),
  ];
  return owners.flatMap(({ held, nodeId }) =>
    [held, ...(held.previous ?? [])]
      .filter(({ expires_at }) => (parseTimestamp(expires_at) ?? Number.POSITIVE_INFINITY) > atMs)
      .map(({ fingerprint_sha256, expires_at }) => ({
        fingerprint_sha256,
        subject: held.subject,
        node_id: nodeId,
        reason,
        revoked_at: timestamp(atMs),
        until: expires_at,
        revoked_by: by,
        reissue,
      })),
  );
}

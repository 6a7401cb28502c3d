// Decides which revoked certificates of this node are replaced, and when. Pure.
// Guarantees: a single revoked certificate is replaced at once. If many are revoked together, their owners spread their
// requests. A certificate revoked without reissue is not requested again.
import type { ClusterMeta, RevokedCertificate } from '#model/core/generated.ts';
import { parseTimestamp } from '#model/core/time.ts';
import type { CertificateView, IssuerView, RevokedView, SupersededView } from '#plan/core/node/snapshot.ts';

/** Per revoked certificate. Controllers sign faster than this. */
const waitPerCertificateMs = 5;
const maxWaitMs = 60_000;

/**
 * Returns a revocation with the time at which the agent replaces the certificate, in monotonic ms. The more
 * certificates were revoked at once (`together`), the longer the agent may wait, so that their owners do not all ask at
 * the same time. `seenMs` is when the agent learned of the revocation. `chance` is a random number in [0, 1) that must
 * stay the same for a certificate.
 */
export function revokedView(
  { reason, reissue }: RevokedCertificate,
  { seenMs, together, chance }: { seenMs: number; together: number; chance: number },
): RevokedView {
  const waitMs = chance * Math.min(maxWaitMs, (together - 1) * waitPerCertificateMs);
  return { reason, reissue: reissue !== false, replaceAtMs: seenMs + waitMs };
}

/**
 * Returns when to replace a certificate early, in monotonic ms: because it is revoked, or superseded (its CA no longer
 * signs, or a restored store does not know it). A revocation takes precedence. Returns undefined if it is neither, or
 * if it was revoked without reissue.
 */
export function replaceAtMs({ revoked, superseded }: CertificateView): number | undefined {
  if (!revoked) return superseded?.replaceAtMs;
  return revoked.reissue ? revoked.replaceAtMs : undefined;
}

/** Checks whether a revoked or superseded certificate must be replaced now. */
export function isReplaceDue(certificate: CertificateView, monotonicMs: number): boolean {
  return monotonicMs >= (replaceAtMs(certificate) ?? Number.POSITIVE_INFINITY);
}

/** Returns why the agent replaces a certificate early, as the reason of its action. */
export function whyReplaced({ revoked, superseded }: CertificateView): string {
  if (revoked) return `its certificate is revoked: ${revoked.reason}`;
  return superseded?.by === undefined
    ? 'the restored store does not know its certificate'
    : `the cluster has a new signing CA: ${superseded.by}`;
}

/** Why the agent replaces a certificate in each state, as the reason of its action. */
export const whyRenewed = {
  renew: 'its certificate is due for renewal',
  expired: 'its certificate has expired',
  not_yet_valid: 'its certificate is not valid yet, so a clock was wrong',
} as const;

/** The largest difference between the clocks of controllers. */
const skewMs = 60_000;

/**
 * Marks a certificate for immediate replacement if it was issued between the backup and the restore of the store;
 * otherwise returns undefined. The restored store has no record of such a certificate, so it could not be revoked, and
 * would not identify its agent.
 */
export function unrecordedView(
  restore: ClusterMeta['restore'],
  issuer: IssuerView | undefined,
): SupersededView | undefined {
  if (!restore || !issuer) return undefined;

  const isBeforeBackup = issuer.atMs < (parseTimestamp(restore.backup_at) ?? 0) - skewMs;
  // Certificates have whole seconds.
  const isBeforeRestore = issuer.atMs <= (parseTimestamp(restore.restored_at) ?? 0) - 1000;
  return !isBeforeBackup && isBeforeRestore ? { replaceAtMs: 0, isTrusted: true } : undefined;
}

// Decides which revoked certificates of this node are replaced, and when. Pure.
// Guarantees: a single revoked certificate is replaced at once. If many are revoked together, their owners spread their
// requests. A certificate revoked without reissue is not requested again.
import type { ClusterMeta, RevokedCertificate } from '#model/core/generated.ts';
import { parseTimestamp } from '#model/core/time.ts';
import type { CertificateView, IssuerView, RevokedView, SupersededView } from '#plan/core/node/snapshot.ts';

/** Per revoked certificate. Controllers sign faster than this. */
const spreadMs = 5;
const maxMs = 60_000;

/**
 * Returns a revocation with the time at which the agent replaces the certificate. `seenMs`: when the agent learned of
 * it. `together`: how many were revoked at once. `chance`, in [0, 1), must stay the same for a certificate.
 */
export function revokedView(
  { reason, reissue }: RevokedCertificate,
  { seenMs, together, chance }: { seenMs: number; together: number; chance: number },
): RevokedView {
  const waitMs = chance * Math.min(maxMs, (together - 1) * spreadMs);
  return { reason, reissue: reissue !== false, replaceAtMs: seenMs + waitMs };
}

/**
 * Returns when to replace a revoked or superseded certificate, in monotonic ms; undefined if it waits for its normal
 * renewal.
 */
export function replaceAtMs({ revoked, superseded }: CertificateView): number | undefined {
  return revoked ? (revoked.reissue ? revoked.replaceAtMs : undefined) : superseded?.replaceAtMs;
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

/** Between the clocks of controllers. */
const skewMs = 60_000;

/**
 * Marks a certificate that was issued after the backup: without a record, it could not be revoked, and would not
 * identify its agent.
 */
export function unrecordedView(
  restore: ClusterMeta['restore'],
  issuer: IssuerView | undefined,
): SupersededView | undefined {
  if (!restore || !issuer || issuer.atMs < (parseTimestamp(restore.backup_at) ?? 0) - skewMs) return undefined;
  // Certificates have whole seconds.
  return issuer.atMs <= (parseTimestamp(restore.restored_at) ?? 0) - 1000
    ? { replaceAtMs: 0, isTrusted: true }
    : undefined;
}

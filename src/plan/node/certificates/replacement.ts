// Decides which revoked certificates of this node are replaced, and when. Pure.
// Guarantees: a single revoked certificate is replaced at once. If many are revoked together, their owners spread their requests. A
// certificate revoked without reissue is not requested again.
import type { RevokedCertificate } from '#model/generated.ts';
import type { CertificateView, RevokedView } from '#plan/node/snapshot.ts';

/** Per revoked certificate. Controllers sign faster than this. */
const spreadMs = 5;
const longestMs = 60_000;

/**
 * `seenMs`: when the agent learned of it. `together`: how many were revoked at once. `chance`, in [0, 1), must stay the same for a
 * certificate.
 */
export function revokedView(
  { reason, reissue }: RevokedCertificate,
  { seenMs, together, chance }: { seenMs: number; together: number; chance: number },
): RevokedView {
  const waitMs = chance * Math.min(longestMs, (together - 1) * spreadMs);
  return { reason, reissue: reissue !== false, replaceAtMs: seenMs + waitMs };
}

/** When to replace the certificate before its normal renewal, monotonic ms; undefined: no early replacement. */
export function replaceAtMs({ revoked, superseded }: CertificateView): number | undefined {
  return revoked ? (revoked.reissue ? revoked.replaceAtMs : undefined) : superseded?.replaceAtMs;
}

/** Whether a revoked or superseded certificate must be replaced now. */
export function isReplaceDue(certificate: CertificateView, monotonicMs: number): boolean {
  return monotonicMs >= (replaceAtMs(certificate) ?? Number.POSITIVE_INFINITY);
}

/** The reason of the action that replaces a certificate. */
export function whyReplaced({ revoked, superseded }: CertificateView): string {
  return revoked ? `its certificate is revoked: ${revoked.reason}` : `the cluster has a new signing CA: ${superseded?.by ?? ''}`;
}

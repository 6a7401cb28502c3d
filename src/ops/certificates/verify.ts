// Checks a certificate as a peer in this cluster would.
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { CertificateAuthorities } from '#model/core/generated.ts';
import { fingerprintSha256, readCertificates } from '#pki/x509/certificate.ts';
import { askForTrustedRoots } from '#api/find-root.ts';
import { trustAnchors, verifyPeer } from '#pki/verify.ts';
import { isRefused } from '#plan/certificates/revocation.ts';
import { compute, type OpContext } from '#ops/core/context.ts';
import { readCertificateRecords } from './inventory.ts';
import { readRecords } from '#ops/store/read.ts';
import { timestamp } from '#model/core/time.ts';
import { stream, type WarningEvent } from '#ops/core/stream.ts';

/** A peer's verdict on a certificate. `reason` is a code, and `message` its sentence. */
export type CertificateVerdict = { fingerprint_sha256: string; spiffe_id?: string } & (
  | { accepted: true; expires_at: string }
  | { accepted: false; reason: string; message: string }
);

/**
 * Checks a certificate as a peer would. `certificate`: PEM, with its chain. `roots`: PEM; by default a controller sends
 * those of the cluster. Throws `certificate_invalid` for malformed PEM, and `not_found` or `api_unreachable` if no
 * controller can send the roots.
 * @role viewer
 */
export function verifyCertificate(
  context: OpContext,
  { certificate, roots }: { certificate: string; roots?: string | undefined },
): AsyncGenerator<WarningEvent, CertificateVerdict> {
  const { clock, clusterId } = context;
  return stream(context.signal, async (emit) => {
    const chain = await compute(context, () => readCertificates(certificate));
    const { authorities, revoked } = await readCertificateRecords(context, emit);
    const rootsPem = roots ?? (await clusterRoots(context, authorities));
    const now = clock.now();
    const refused = new Set(
      revoked.filter((record) => isRefused(record, now)).map(({ fingerprint_sha256 }) => fingerprint_sha256),
    );
    const verdict = await compute(context, () =>
      verifyPeer(chain, { anchors: trustAnchors(rootsPem), clusterId, now, revoked: refused }),
    );
    const { spiffeId } = verdict;
    const common = {
      fingerprint_sha256: fingerprintSha256(chain[0] ?? Buffer.alloc(0)),
      ...(spiffeId !== undefined && { spiffe_id: spiffeId }),
    };
    return verdict.ok
      ? { accepted: true, ...common, expires_at: timestamp(verdict.notAfter) }
      : { accepted: false, ...common, reason: verdict.reason, message: verdict.message };
  });
}

/** Asks a running controller for the trusted roots. */
async function clusterRoots(context: OpContext, authorities: CertificateAuthorities | undefined): Promise<string> {
  const controllers = await readRecords(context, 'controller');
  const next = 'Name the roots with --roots';
  if (controllers.length === 0)
    throw new PhotonError(
      'not_found',
      `no running controller of cluster ${context.clusterId} can send the trusted roots`,
      { next },
    );
  return askForTrustedRoots(controllers, authorities).catch((thrown: unknown) => {
    const { code, message, where } = asPhotonError(thrown);
    throw new PhotonError(code, message, { where, next });
  });
}

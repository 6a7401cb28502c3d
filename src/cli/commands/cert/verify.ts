// cert verify FILE: checks a certificate as a peer in this cluster would.
import { readFile } from 'node:fs/promises';
import { asPhotonError, exitCodes, PhotonError } from '#model/errors.ts';
import type { CertificateAuthorities, Controller } from '#model/generated.ts';
import { fingerprintSha256, readCertificates } from '#pki/x509/certificate.ts';
import { askForRoots } from '#api/find-root.ts';
import { trustAnchors, verifyPeer } from '#pki/verify.ts';
import { trustedRoots } from '#plan/security/ca-record.ts';
import { isRefused } from '#plan/security/revocation.ts';
import type { Context } from '#cli/context.ts';
import { readCertificateRecords } from './find-certificates.ts';
import { entryOf, listKind } from '#ops/records/read.ts';
import { renderData } from '#cli/output/result.ts';
import { paint, visible } from '#cli/output/table.ts';

/** `caFile`: the trusted roots, by default those of the cluster. Returns 1 if a peer would refuse the certificate. */
export async function verifyCertificate(context: Context, file: string, { caFile }: { caFile?: string }): Promise<number> {
  const { clock, clusterId, output, terminal } = context;
  const chain = readCertificates(await read(file));
  const { authorities, revoked } = await readCertificateRecords(context);
  const roots = caFile === undefined ? await clusterRoots(context, authorities) : await read(caFile);
  const now = clock.now();
  const refused = new Set(revoked.filter((record) => isRefused(record, now)).map(({ fingerprint_sha256 }) => fingerprint_sha256));
  const verdict = verifyPeer(chain, { anchors: trustAnchors(roots), clusterId, now, revoked: refused });
  const fingerprint = fingerprintSha256(chain[0] ?? Buffer.alloc(0));
  const { spiffeId } = verdict;
  if (output === 'json' || output === 'yaml') {
    const common = { file, accepted: verdict.ok, fingerprint_sha256: fingerprint, ...(spiffeId !== undefined && { spiffe_id: spiffeId }) };
    const more = verdict.ok
      ? { expires_at: new Date(verdict.notAfter).toISOString() }
      : { reason: verdict.reason, message: verdict.message };
    terminal.out(renderData(output, { ...common, ...more }));
  } else if (verdict.ok) {
    terminal.out(`${paint('accepted', 'good', terminal.colour)}: ${verdict.spiffeId}, until ${new Date(verdict.notAfter).toISOString()}\n`);
  } else terminal.out(`${paint('refused', 'bad', terminal.colour)}: ${verdict.reason}: ${visible(verdict.message)}\n`);
  return verdict.ok ? exitCodes.done : exitCodes.failed;
}

async function read(file: string): Promise<string> {
  try {
    return await readFile(file, 'utf8');
  } catch (thrown) {
    const cause = thrown as NodeJS.ErrnoException;
    throw new PhotonError('invalid_argument', `can't be read (${cause.code ?? cause.message})`, {
      where: file,
      expected: 'a PEM file',
      cause,
    });
  }
}

/** Fetches the roots from a controller, and accepts only those whose fingerprints are in the store. */
async function clusterRoots(context: Context, authorities: CertificateAuthorities | undefined): Promise<string> {
  const trusted = authorities ? trustedRoots(authorities).map(({ fingerprint_sha256 }) => fingerprint_sha256) : [];
  const controllers = (await listKind(context, 'controller')).flatMap(
    (found) => (entryOf(found)?.record as Controller | undefined)?.api ?? [],
  );
  const next = 'Name the roots with --ca-file';
  if (controllers.length === 0)
    throw new PhotonError('not_found', `no running controller of cluster ${context.clusterId} can send the trusted roots`, { next });
  return askForRoots(controllers, trusted).catch((thrown: unknown) => {
    const { code, message, where } = asPhotonError(thrown);
    throw new PhotonError(code, message, { ...(where !== undefined && { where }), next });
  });
}

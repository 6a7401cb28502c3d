// Finds root certificates by their fingerprints, before the caller trusts any.
// Guarantees: the caller sends nothing beyond the handshake until the server's chain contains a requested root;
// otherwise it fails with `certificate_invalid`.
import { advise, commandFor } from '#model/core/advice.ts';
import type { CertificateAuthorities, Controller } from '#model/core/generated.ts';
import { trustedRoots } from '#plan/certificates/ca-record.ts';
import { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { connect, type SecureContext, type TLSSocket } from 'node:tls';
import { trustedContext } from '#platform/net/machine-cas.ts';
import { systemClock } from '#platform/time/clock.ts';
import { timeoutError } from '#platform/time/deadline.ts';
import { PhotonError } from '#model/core/errors.ts';
import { callApi, unreachable } from './client.ts';
import { clusterOf } from '#pki/ca/authority.ts';
import { fingerprintSha256, readCertificates } from '#pki/x509/certificate.ts';
import { writePem } from '#pki/x509/pem.ts';
import { paths } from './protocol.ts';
import { presentedChain } from '#pki/verify.ts';

/** A root whose fingerprint matched, with what else the handshake showed. */
export interface FoundRoot {
  rootPem: string;
  /** The cluster that the root names. */
  clusterId: string | undefined;
  /** This machine's address on the route to the controller. */
  localAddress: string | undefined;
}

/** Finds a root with one of these fingerprints (lower-case hex), from the chain that a controller presents. */
export async function findRoot(api: string, fingerprints: readonly string[], timeoutMs = 10_000): Promise<FoundRoot> {
  const { chain, localAddress } = await handshake(api, timeoutMs);
  const fingerprintsShown = chain.map((certificate) => fingerprintSha256(certificate));
  const root = chain[fingerprintsShown.findIndex((fingerprint) => fingerprints.includes(fingerprint))];
  if (!root) {
    throw new PhotonError(
      'certificate_invalid',
      `the server presented the root CA sha256:${fingerprintsShown.at(-1) ?? 'none'}, so nothing was sent`,
      {
        where: api,
        expected: fingerprints.map((fingerprint) => `sha256:${fingerprint}`).join(' or '),
        next: advise`Compare both with: ${commandFor('getRecords', { kind: 'ca' })}. If yours is right, this address belongs to another server`,
      },
    );
  }
  return { rootPem: writePem(root, 'CERTIFICATE'), clusterId: clusterOf(new X509Certificate(root)), localAddress };
}

/**
 * Returns the root that a server presents, for a user to confirm. `isPublic`: this machine trusts the server's
 * certificate already.
 */
export async function presentedRoot(
  api: string,
  timeoutMs: number,
): Promise<{ rootPem: string; fingerprint: string; isPublic: boolean }> {
  const { chain, isPublic } = await handshake(api, timeoutMs, trustedContext());
  const root = chain.at(-1) ?? Buffer.alloc(0);
  return { rootPem: writePem(root, 'CERTIFICATE'), fingerprint: fingerprintSha256(root), isPublic };
}

/**
 * Fetches the roots with these fingerprints that reachable controllers have, in one PEM. Rejects if there is none.
 * Fingerprints are enough: a node that was offline during a CA rotation may trust no current controller.
 */
export async function askForRoots(
  apis: readonly string[],
  fingerprints: readonly string[],
  timeoutMs?: number,
): Promise<string> {
  const pemByFingerprint = new Map<string, string>();
  let lastError: unknown = new PhotonError('api_unreachable', 'no controller is known that could send the roots');
  for (const api of apis) {
    try {
      const { rootPem } = await findRoot(api, fingerprints, timeoutMs);
      const { fields } = await callApi(api, { method: 'GET', path: paths.ca, roots: rootPem, timeoutMs });
      const { bundle_pem: bundle } = fields;
      for (const root of readCertificates(rootPem + (typeof bundle === 'string' ? bundle : '')))
        if (fingerprints.includes(fingerprintSha256(root)))
          pemByFingerprint.set(fingerprintSha256(root), writePem(root, 'CERTIFICATE'));
    } catch (error) {
      lastError = error;
    }
    if (pemByFingerprint.size === fingerprints.length) break;
  }
  if (pemByFingerprint.size === 0) throw lastError;
  return [...pemByFingerprint.values()].join('');
}

interface Handshake {
  chain: Buffer[];
  localAddress: string | undefined;
  isPublic: boolean;
}

/** Makes a TLS handshake and sends nothing else. Rejects with `api_unreachable`. */
function handshake(api: string, timeoutMs: number, secureContext?: SecureContext): Promise<Handshake> {
  const { hostname, port } = new URL(api);
  const host = hostname.replace(/^\[|\]$/g, '');
  return new Promise<Handshake>((resolve, reject) => {
    const name = isIP(host) === 0 ? { servername: host } : {};
    // Accept any certificate here: the caller checks the fingerprints before it sends anything.
    const socket: TLSSocket = connect(
      { host, port: Number(port || 443), ...name, secureContext, rejectUnauthorized: false, minVersion: 'TLSv1.3' },
      () => {
        resolve({ chain: presentedChain(socket), localAddress: socket.localAddress, isPublic: socket.authorized });
        // Close cleanly, as the server would log an aborted connection.
        socket.end().resume();
      },
    );
    const cancelTimeout = systemClock.deadline(timeoutMs, () => socket.destroy(timeoutError(timeoutMs)));
    socket.on('error', reject);
    socket.on('close', () => {
      cancelTimeout();
      reject(new Error('the connection closed before the handshake was complete'));
    });
  }).catch((error: unknown) => Promise.reject(unreachable(api, error)));
}

/**
 * Fetches the roots from a controller, and accepts only those whose fingerprints are in the store's record. Throws as
 * `askForRoots` does.
 */
export function askForTrustedRoots(
  controllers: readonly Controller[],
  authorities: CertificateAuthorities | undefined,
): Promise<string> {
  const fingerprints = authorities ? trustedRoots(authorities).map(({ fingerprint_sha256 }) => fingerprint_sha256) : [];
  const apis = controllers.flatMap(({ api }) => api);
  return askForRoots(apis, fingerprints);
}

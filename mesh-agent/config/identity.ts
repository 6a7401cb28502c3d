// Loads a service's certificate and its trusted roots from files.
// Guarantees: key and certificate match, and the certificate belongs to this service and cluster and verifies against
// the bundle. TLS 1.3 only, without session resumption, which would skip the checks of the peer. An identity never
// changes: a new one is loaded and used for new handshakes.
import { constants, createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createSecureContext, type SecureContext, type SecureContextOptions } from 'node:tls';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { readCertificates, validityOfCertificate } from '#pki/x509/certificate.ts';
import { type PeerVerdict, trustAnchors, verifyPeer } from '#pki/verify.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { IdentityFiles } from './config.ts';

export interface Identity {
  spiffeId: string;
  /** Of the leaf certificate. */
  fingerprintSha256: string;
  /** Milliseconds since 1970. */
  notBefore: number;
  notAfter: number;
  anchors: readonly X509Certificate[];
  /** Certificate with chain, its key, and the roots. */
  pem: { ca: string; cert: string; key: string };
  /** Presents the certificate, as server and as client. */
  ownContext: SecureContext;
  /** Presents no certificate. */
  anonymousContext: SecureContext;
  /** Changes if any of the files changes. */
  version: string;
}

export interface IdentityOwner {
  clusterId: string;
  service: string;
  /** Milliseconds since 1970. */
  now: number;
}

/** Content of the files, not verified yet. */
export interface IdentityText {
  bundle: string;
  cert: string;
  key: string;
  /** Depends on file names and contents only. */
  digest: string;
}

/** Reads the files of an identity. Throws PhotonError `invalid_config`, naming the file. */
export function readIdentity(files: IdentityFiles): IdentityText {
  const bundle = read(files.bundle);
  const cert = read(files.cert);
  const key = read(files.key);
  const digest = sha256Hex(JSON.stringify([files, bundle, cert, key]));
  return { bundle, cert, key, digest };
}

/**
 * Checks and loads an identity. Throws PhotonError `certificate_invalid`, naming the file. The message does not depend
 * on the time.
 */
export function loadIdentity(
  files: IdentityFiles,
  { bundle, cert, key }: IdentityText,
  owner: IdentityOwner,
): Identity {
  const anchors = within(files.bundle, () => trustAnchors(bundle));
  const chain = within(files.cert, () => readCertificates(cert));
  const leaf = within(files.cert, () => new X509Certificate(chain[0] ?? Buffer.alloc(0)));
  const privateKey = within(files.key, () => createPrivateKey(key));
  if (!leaf.checkPrivateKey(privateKey)) {
    throw new PhotonError('certificate_invalid', 'does not match the certificate', {
      where: files.key,
      expected: `the key of ${files.cert}`,
    });
  }
  const verdict = verifyOwn(chain, anchors, owner, leaf.validFromDate.getTime());
  if (!verdict.ok) throw new PhotonError('certificate_invalid', verdict.message, { where: files.cert });
  const base: SecureContextOptions = {
    ca: bundle,
    minVersion: 'TLSv1.3',
    maxVersion: 'TLSv1.3',
    secureOptions: constants.SSL_OP_NO_TICKET,
  };
  let anonymous: SecureContext | undefined;
  return {
    spiffeId: verdict.spiffeId,
    fingerprintSha256: verdict.fingerprintSha256,
    ...validityOfCertificate(leaf),
    anchors,
    pem: { ca: bundle, cert, key },
    ownContext: within(files.cert, () => createSecureContext({ ...base, cert, key })),
    // Few services need it, and each takes native memory.
    get anonymousContext() {
      return (anonymous ??= createSecureContext(base));
    },
    version: `${verdict.fingerprintSha256}/${anchors.map((anchor) => anchor.fingerprint256).join()}`,
  };
}

/**
 * Verifies the own certificate as a peer would, either now or at its start (`startMs`). The files are read again only
 * after a change, so a wrong clock on this machine must not decide.
 */
function verifyOwn(
  chain: readonly Buffer[],
  anchors: readonly X509Certificate[],
  owner: IdentityOwner,
  startMs: number,
): PeerVerdict {
  const rules = {
    anchors,
    clusterId: owner.clusterId,
    expect: { kind: 'service', name: owner.service },
    revoked: new Set<string>(),
  } as const;
  const verdict = verifyPeer(chain, { ...rules, now: owner.now });
  return verdict.ok ? verdict : verifyPeer(chain, { ...rules, now: startMs });
}

/** Reads a file synchronously: for a small one, the thread pool takes several times the processor time. */
function read(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch (thrown) {
    const cause = thrown as NodeJS.ErrnoException;
    throw new PhotonError('invalid_config', `could not be read (${cause.code ?? cause.message})`, {
      where: path,
      cause,
    });
  }
}

function within<T>(where: string, run: () => T): T {
  try {
    return run();
  } catch (cause) {
    throw new PhotonError('certificate_invalid', asPhotonError(cause).message, { where, cause });
  }
}

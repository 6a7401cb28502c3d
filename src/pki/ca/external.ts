// Checks the certificate that an external PKI has issued for the cluster's CA, and makes a generation of it (ADR 43).
// Guarantees: the root of the generation is a self-signed certificate for the CA's own key, so the cluster trusts
// nothing else that the PKI issues. That root is valid for ten years, so the cluster continues to work when the PKI's
// certificates expire. Writes nothing.
import type { KeyObject, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { isIP } from 'node:net';
import { duplexPair } from 'node:stream';
import { connect, createSecureContext, TLSSocket } from 'node:tls';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { dayMs, timestamp } from '#model/core/time.ts';
import { readCertificate, readCertificates } from '#pki/x509/certificate.ts';
import { keyUsageBits, oids, permitsName, subtreesOf } from '#pki/x509/extensions.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { isIssuedBy, oneLine } from '#pki/verify.ts';
import { type Authorities, generationOf } from './authority.ts';
import { type Authority, issueAnchor, issueServerCertificate, wholeChainOf } from './issue.ts';

/**
 * With the API's own certificate and the cluster's root instead of the PKI's, this is the most that a client of the
 * cluster reads.
 */
const maxChain = 5;
/** The PKI needs time for the next answer, and a rotation takes time too. */
const minLifetimeDays = 60;

/** What the PKI's answer is checked against. */
export interface ExternalRequest {
  clusterId: string;
  key: KeyObject;
  /** Host names and addresses of the API. */
  names: readonly string[];
  /** Milliseconds since 1970. */
  now: number;
}

const refused = (message: string, ask: string): PhotonError =>
  new PhotonError('invalid_argument', message, {
    where: '--signed-ca',
    next: `Nothing was changed. Ask the PKI for ${ask}`,
  });

/**
 * Returns the generation for the PKI's certificates, which may have any order. Throws `invalid_argument`, with what to
 * ask the PKI for.
 */
export async function externalGeneration(
  certificates: readonly X509Certificate[],
  request: ExternalRequest,
): Promise<Authorities> {
  const { clusterId, key, names, now } = request;
  const chain = chainOf(certificates, key);
  for (const [below, certificate] of chain.entries()) checkAuthority(certificate, below, request);
  const generation = generationOf(issueAnchor(chain[0].raw, { clusterId, key, now }), chain.join(''), key);
  await tryHandshake(generation.issuing, names, now);
  return generation;
}

/**
 * Checks whether the name constraints of a CA and of its issuers allow a host name or an address. The cluster's own CAs
 * allow all.
 */
export function mayCertify(authority: Authority, name: string): boolean {
  return readCertificates(wholeChainOf(authority)).every((bytes) =>
    permitsName(readCertificate(bytes).nameConstraints, name),
  );
}

/**
 * Returns a warning if the PKI has left the cluster's CA without a list of permitted domains. The lists of its issuers do
 * not count, because they cover the whole company.
 */
export function constraintWarnings({ certPem }: Authority): string[] {
  // The authority's `certificate` is the anchor, which the cluster has signed itself.
  const [signed] = readCertificates(certPem);
  if (subtreesOf(signed && readCertificate(signed).nameConstraints, 'dns').permitted.length > 0) return [];
  return [
    'warning: this CA is not limited to a domain, so any user who may deploy can serve any host name with a certificate that your company trusts. To prevent that, ask the PKI for a name constraint, such as permitted;DNS:apps.example.org',
  ];
}

/** Returns the certificate of the key, then its issuers up to a root. */
function chainOf(certificates: readonly X509Certificate[], key: KeyObject): [X509Certificate, ...X509Certificate[]] {
  // A bundle may also have the previous certificate of a renewed CA.
  const latestFirst = certificates.toSorted((a, b) => b.validToDate.getTime() - a.validToDate.getTime());
  let last = latestFirst.find((certificate) => certificate.checkPrivateKey(key));
  if (!last)
    throw refused(
      'no certificate is for the key of the request',
      'a certificate for the request that --ca-csr writes on this machine',
    );
  const chain: [X509Certificate, ...X509Certificate[]] = [last];
  do {
    const current: X509Certificate = last;
    const issuers = latestFirst.filter(
      (certificate) => !chain.includes(certificate) && isIssuedBy(current, certificate),
    );
    last = issuers.find((issuer) => isIssuedBy(issuer, issuer)) ?? issuers[0];
    if (!last)
      throw refused(
        `the certificate of the issuer ${oneLine(current.issuer)} is missing`,
        'its whole chain with the root, and name those files too',
      );
    if (chain.push(last) > maxChain)
      throw refused(`the chain has more than ${maxChain} certificates`, 'a certificate from a CA nearer to its root');
  } while (!isIssuedBy(last, last));
  return chain;
}

/**
 * Throws if a certificate is unfit as a CA of the cluster. `below` is the number of CAs below it: 0 for the cluster's.
 */
function checkAuthority(certificate: X509Certificate, below: number, { names, now }: ExternalRequest): void {
  const fail = (problem: string, ask: string): never => {
    const whose = below === 0 ? 'the signed certificate' : `the issuer ${oneLine(certificate.subject)}`;
    throw refused(`${whose} ${problem}`, `${below === 0 ? 'a certificate' : 'a chain'} ${ask}`);
  };
  const readable = <T>(read: () => T): T => {
    try {
      return read();
    } catch (thrown) {
      return fail(
        `is unreadable: ${asPhotonError(thrown).message}`,
        'of X.509 version 3, with basicConstraints CA:TRUE',
      );
    }
  };
  const { basicConstraints, extendedKeyUsage, keyUsage, nameConstraints, notAfter, notBefore } = readable(() =>
    readCertificate(certificate.raw),
  );
  if (!basicConstraints?.authority) fail('is not a CA', 'with basicConstraints CA:TRUE, as for a subordinate CA');
  if (keyUsage?.has(keyUsageBits.keyCertSign) === false) fail('may not sign certificates', 'with keyUsage keyCertSign');
  if (extendedKeyUsage?.has(oids.serverAuth) === false)
    fail('is not for TLS servers', 'with extendedKeyUsage serverAuth, or without that extension');
  if ((basicConstraints?.pathLength ?? below) < below)
    fail(
      `has pathlen:${basicConstraints?.pathLength}, and this chain needs ${below}`,
      'that allows one more CA: its root may have to sign the request',
    );
  if (notBefore > now)
    fail(`is valid from ${timestamp(notBefore)}, and this clock shows ${timestamp(now)}`, 'that is valid now, or wait');
  if (notAfter < now + minLifetimeDays * dayMs)
    fail(
      `is valid only until ${timestamp(notAfter)}`,
      `that is valid for at least ${minLifetimeDays} more days, better for years`,
    );
  const forbidden = readable(() => names.filter((name) => !permitsName(nameConstraints, name))).join(', ');
  if (forbidden !== '')
    fail(`has name constraints that forbid ${forbidden}, where the API is reached`, `that permits ${forbidden}`);
}

/**
 * Lets OpenSSL verify a certificate for the API as a client would that trusts only the PKI's root. It also knows weak
 * keys and digests.
 */
async function tryHandshake(issuing: Authority, names: readonly string[], now: number): Promise<void> {
  const { privateKey: publicKey, privateKeyPem: key } = generateKey();
  const dns = names.filter((name) => isIP(name) === 0);
  const ips = names.filter((name) => isIP(name) !== 0);
  const cert = issueServerCertificate(issuing, { dns, ips, publicKey, now }).certPem + issuing.certPem;
  const [clientSide, serverSide] = duplexPair();
  try {
    const server = new TLSSocket(serverSide, { isServer: true, secureContext: createSecureContext({ cert, key }) });
    const client = connect({ socket: clientSide, ca: issuing.externalRootPem, checkServerIdentity: () => undefined });
    server.on('error', (error: Error) => client.destroy(error));
    await once(client, 'secureConnect');
  } catch (thrown) {
    throw refused(
      `TLS clients would refuse the certificates of this CA: ${(thrown as Error).message}`,
      'a chain with SHA-256 or better, RSA keys of 2048 bits or more, no unknown critical extension, and name constraints only for DNS names and addresses',
    );
  } finally {
    clientSide.destroy();
    serverSide.destroy();
  }
}

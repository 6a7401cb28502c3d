// Decides whether a peer's certificate is an identity of this cluster, and which one.
// Guarantees: checks in this order the chain, exactly one URI SAN, the SPIFFE id and its cluster, validity, and
// revocation; the first failure is the verdict's reason, and anything unreadable fails. Ids are compared as a whole,
// never by prefix. On a connection, the caller passes the TLS result (`tls`) and must have used exactly the anchors as
// `ca`: OpenSSL then checks the chain, as node hides the intermediates that a client sent. Otherwise the chain is
// checked here. Policy is the caller's task.
import { X509Certificate } from 'node:crypto';
import type { TLSSocket } from 'node:tls';
import { asPhotonError } from '#model/core/errors.ts';
import { type CertificateFacts, fingerprintSha256, readCertificate, readCertificates } from './x509/certificate.ts';
import { keyUsageBits, oids } from './x509/extensions.ts';
import { parseSpiffeId, type SpiffeIdentity, type SpiffeRefusal } from './spiffe.ts';

export type PeerRefusal =
  | 'no_certificate'
  | 'malformed_certificate'
  | 'untrusted_ca'
  | 'issuer_missing'
  | 'issuer_invalid'
  | 'tls_unauthorized'
  | 'wrong_algorithm'
  | 'leaf_is_ca'
  | 'wrong_key_usage'
  | 'wrong_extended_key_usage'
  | 'not_one_uri_san'
  | SpiffeRefusal
  | 'wrong_cluster'
  | 'wrong_kind'
  | 'wrong_name'
  | 'not_yet_valid'
  | 'expired'
  | 'revoked';

export type PeerVerdict =
  | { ok: true; identity: SpiffeIdentity; spiffeId: string; fingerprintSha256: string; notAfter: number }
  /** `spiffeId`: the identity in the certificate, if a trusted authority issued it. */
  | { ok: false; reason: PeerRefusal; message: string; spiffeId?: string };

/** What a peer's certificate must meet. */
export interface PeerRules {
  /** Created once from the bundle by `trustAnchors`; not used if `tls` is set. */
  anchors: readonly X509Certificate[];
  clusterId: string;
  /** The required identity; absent if any identity of the cluster is accepted, and policy decides later. */
  expect?: { kind: SpiffeIdentity['kind']; name: string };
  /** Milliseconds since 1970. */
  now: number;
  /** SHA-256 fingerprints, lower-case hex. */
  revoked: { has(fingerprint: string): boolean };
  /** The result of node:tls, if there is a connection. */
  tls?: TlsFacts;
}

/** The result of OpenSSL's check of the peer's chain. */
export interface TlsFacts {
  authorized: boolean;
  /** `authorizationError` of the socket: an OpenSSL code such as `CERT_HAS_EXPIRED`. */
  error?: string | undefined;
}

const maxChain = 6;

/** Returns the roots of a PEM bundle. Throws `certificate_invalid`. */
export function trustAnchors(bundlePem: string): X509Certificate[] {
  return readCertificates(bundlePem).map((bytes) => new X509Certificate(bytes));
}

/**
 * Returns the peer's certificate and, on a client's socket, its chain: in DER, empty if the peer presented none. For
 * `verifyPeer`.
 */
export function presentedChain(socket: TLSSocket): Buffer[] {
  const chain: Buffer[] = [];
  for (let at = socket.getPeerX509Certificate(); at && chain.length < maxChain; at = at.issuerCertificate)
    chain.push(at.raw);
  return chain;
}

/**
 * Returns only the peer's certificate in DER, if it presented one, which is enough for `verifyPeer` with `tls`. Use it
 * for each connection, as reading the chain leaks five kilobytes of native memory in Node 24.
 */
export function presentedLeaf(socket: TLSSocket): Buffer[] {
  // Node returns an empty object if there is no certificate.
  const { raw } = socket.getPeerCertificate() as { raw?: Buffer };
  return raw ? [raw] : [];
}

/** Verifies a chain as presented: leaf first, in DER. Never throws. */
export function verifyPeer(chain: readonly Uint8Array[], rules: PeerRules): PeerVerdict {
  const [leafDer, ...rest] = chain;
  if (!leafDer) return refuse('no_certificate', 'the peer presented no certificate');
  if (chain.length > maxChain)
    return refuse('malformed_certificate', `the peer presented ${chain.length} certificates`);
  const fingerprint = fingerprintSha256(leafDer);
  let facts: CertificateFacts;
  let problem: Refused | undefined;
  try {
    facts = factsOf(leafDer, fingerprint);
    problem = rules.tls
      ? checkTls(rules.tls, facts, rules.now)
      : checkChain(parseCertificate(leafDer), rest.map(parseCertificate), rules);
  } catch (error) {
    return refuse('malformed_certificate', asPhotonError(error).message);
  }
  return problem ?? checkLeaf(facts) ?? checkIdentity(facts, rules, fingerprint);
}

function parseCertificate(der: Uint8Array): X509Certificate {
  return new X509Certificate(der);
}

/** Facts of recent certificates: the same peers connect often, and parsing costs as much as a handshake. */
const cachedFacts = new Map<string, CertificateFacts>();
const maxCachedFacts = 1024;

function factsOf(der: Uint8Array, fingerprint: string): CertificateFacts {
  const found = cachedFacts.get(fingerprint);
  if (found) return found;
  const facts = readCertificate(der);
  if (cachedFacts.size >= maxCachedFacts) cachedFacts.clear();
  cachedFacts.set(fingerprint, facts);
  return facts;
}

type Refused = Extract<PeerVerdict, { ok: false }>;

function refuse(reason: PeerRefusal, message: string): Refused {
  return { ok: false, reason, message };
}

/**
 * Follows the issuers from the leaf to an anchor. Each must be a valid authority that allows this many levels below it.
 * Returns the refusal, or undefined if the chain is trusted.
 */
function checkChain(
  leaf: X509Certificate,
  presented: readonly X509Certificate[],
  rules: PeerRules,
): Refused | undefined {
  let current = leaf;
  for (let below = 0; below < maxChain; below++) {
    const anchor = rules.anchors.find((candidate) => isIssuedBy(current, candidate));
    const issuer =
      anchor ?? presented.find((candidate) => !candidate.raw.equals(current.raw) && isIssuedBy(current, candidate));
    if (!issuer) {
      // Not `isIssuedBy`, which also requires the right to sign: a self-signed leaf lacks it, and is untrusted too.
      const selfSigned = current.subject === current.issuer && current.verify(current.publicKey);
      return selfSigned
        ? refuse('untrusted_ca', `the chain ends at ${oneLine(current.subject)}, which is not in the trust bundle`)
        : refuse(
            'issuer_missing',
            `the issuer of the certificate is neither presented nor trusted: ${oneLine(current.issuer)}`,
          );
    }
    const problem = issuerProblem(issuer, below, rules.now);
    if (problem !== undefined) return refuse('issuer_invalid', `the issuer ${oneLine(issuer.subject)} ${problem}`);
    if (anchor) return undefined;
    current = issuer;
  }
  return refuse('issuer_missing', 'the chain is too long');
}

/** Checks the names, the key ids and the signature. */
export function isIssuedBy(certificate: X509Certificate, issuer: X509Certificate): boolean {
  return certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);
}

/**
 * Returns why a certificate is unfit as an issuer, or undefined. `below` is the number of authorities between it and
 * the leaf.
 */
function issuerProblem(issuer: X509Certificate, below: number, now: number): string | undefined {
  let facts: CertificateFacts;
  try {
    facts = readCertificate(issuer.raw);
  } catch (error) {
    return `is unreadable: ${asPhotonError(error).message}`;
  }
  if (!facts.basicConstraints?.authority) return 'is not an authority';
  if (facts.basicConstraints.pathLength !== undefined && facts.basicConstraints.pathLength < below)
    return 'does not allow another authority below it';
  if (!facts.keyUsage?.has(keyUsageBits.keyCertSign)) return 'does not allow signing certificates';
  if (facts.signatureAlgorithm !== oids.ecdsaWithSha256) return 'is not signed with ECDSA and SHA-256';
  for (const id of facts.critical) if (!knownExtensions.has(id)) return `has the unknown critical extension ${id}`;
  if (now < facts.notBefore) return 'is not valid yet';
  if (now > facts.notAfter) return 'has expired';
  return undefined;
}

const tlsReasons: Readonly<Record<string, PeerRefusal>> = {
  DEPTH_ZERO_SELF_SIGNED_CERT: 'untrusted_ca',
  SELF_SIGNED_CERT_IN_CHAIN: 'untrusted_ca',
  UNABLE_TO_GET_ISSUER_CERT: 'issuer_missing',
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: 'issuer_missing',
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: 'issuer_missing',
  INVALID_CA: 'issuer_invalid',
  PATH_LENGTH_EXCEEDED: 'issuer_invalid',
  CERT_HAS_EXPIRED: 'issuer_invalid',
  CERT_NOT_YET_VALID: 'issuer_invalid',
};

/**
 * Returns why TLS does not trust the peer; undefined if it does. An unauthorized peer is refused, whatever the reason.
 */
function checkTls(tls: TlsFacts, facts: CertificateFacts, now: number): Refused | undefined {
  if (tls.authorized) return undefined;
  const error = tls.error ?? 'no reason given';
  const reason = tlsReasons[error];
  // Node reports few of OpenSSL's reasons, and never which certificate is meant: report problems of the peer's own
  // certificate first.
  const leafProblem =
    reason === undefined
      ? checkLeaf(facts)
      : reason === 'issuer_invalid'
        ? timeProblem(facts, now, 'the peer')
        : undefined;
  return leafProblem ?? refuse(reason ?? 'tls_unauthorized', `TLS does not trust the certificate: ${oneLine(error)}`);
}

function timeProblem({ notBefore, notAfter }: CertificateFacts, now: number, whose: string): Refused | undefined {
  const from = new Date(notBefore).toISOString();
  if (now < notBefore)
    return refuse(
      'not_yet_valid',
      `the certificate of ${whose} is valid from ${from}, but the clock shows ${new Date(now).toISOString()}`,
    );
  return now > notAfter
    ? refuse('expired', `the certificate of ${whose} expired at ${new Date(notAfter).toISOString()}`)
    : undefined;
}

/**
 * Returns why a certificate is unfit for a peer, or undefined. For example, it must not sign certificates (SPIFFE
 * X509-SVID §4).
 */
function checkLeaf(facts: CertificateFacts): Refused | undefined {
  if (facts.keyAlgorithm !== oids.p256 || facts.signatureAlgorithm !== oids.ecdsaWithSha256)
    return refuse('wrong_algorithm', 'the certificate needs a P-256 key and a signature with ECDSA and SHA-256');
  if (facts.basicConstraints?.authority)
    return refuse('leaf_is_ca', 'the certificate belongs to an authority, not to a peer');
  const usage = facts.keyUsage;
  if (!usage?.has(keyUsageBits.digitalSignature))
    return refuse('wrong_key_usage', 'the certificate does not allow signatures');
  if (usage.has(keyUsageBits.keyCertSign) || usage.has(keyUsageBits.crlSign))
    return refuse(
      'wrong_key_usage',
      'the certificate allows signing certificates or revocation lists, which no peer may do',
    );
  const purposes = facts.extendedKeyUsage;
  if (!purposes?.has(oids.serverAuth) || !purposes.has(oids.clientAuth))
    return refuse('wrong_extended_key_usage', 'the certificate must allow use by both servers and clients');
  for (const id of facts.critical)
    if (!knownExtensions.has(id))
      return refuse('malformed_certificate', `the certificate has the unknown critical extension ${id}`);
  return undefined;
}

const knownExtensions: ReadonlySet<string> = new Set([
  oids.basicConstraints,
  oids.keyUsage,
  oids.extendedKeyUsage,
  oids.subjectAltName,
]);

/**
 * Returns the identity in a peer's certificate, or a refusal if it is not the expected one, not valid now, or revoked.
 */
function checkIdentity(facts: CertificateFacts, rules: PeerRules, fingerprint: string): PeerVerdict {
  const { uris } = facts.names;
  const [uri] = uris;
  if (uri === undefined || uris.length !== 1)
    return refuse('not_one_uri_san', `the certificate has ${uris.length} URI names, expected exactly one`);
  const parsed = parseSpiffeId(uri);
  if (!parsed.ok) return refuse(parsed.reason, parsed.message);
  const { identity } = parsed;
  const refuseNamed = (reason: PeerRefusal, message: string): Refused => ({
    ...refuse(reason, message),
    spiffeId: uri,
  });
  if (identity.clusterId !== rules.clusterId)
    return refuseNamed('wrong_cluster', `${uri} belongs to the cluster ${identity.clusterId}, not ${rules.clusterId}`);
  if (rules.expect && identity.kind !== rules.expect.kind)
    return refuseNamed(
      'wrong_kind',
      `${uri} is a ${identity.kind}, expected the ${rules.expect.kind} ${rules.expect.name}`,
    );
  if (rules.expect && identity.name !== rules.expect.name)
    return refuseNamed('wrong_name', `${uri} is not the ${rules.expect.kind} ${rules.expect.name}`);
  const time = timeProblem(facts, rules.now, uri);
  if (time) return { ...time, spiffeId: uri };
  if (rules.revoked.has(fingerprint))
    return refuseNamed('revoked', `the certificate ${fingerprint} of ${uri} is revoked`);
  return { ok: true, identity, spiffeId: uri, fingerprintSha256: fingerprint, notAfter: facts.notAfter };
}

/** Returns the subject or the issuer of a certificate, as node prints it, for a message. */
export function oneLine(name: string): string {
  return name.replaceAll('\n', ', ').slice(0, 200);
}

// Test certificates, valid and invalid, made by OpenSSL, each with the result that every check must return.
// Callers must: provide CAs of the cluster `demo`: a root, and an issuing CA below it.
import type { PeerRefusal } from '#pki/verify.ts';
import type { OpensslWorkshop, Pair } from './openssl.ts';

export interface Vector {
  name: string;
  verdict: PeerRefusal | 'accepted';
  /** Result of a TLS connection, if it differs: OpenSSL checks the chain, and Node.js does not pass on its reason. */
  overTls?: 'tls_unauthorized';
  /** A leaf of the issuing CA, sent together with that CA; or the whole chain, the leaf first. */
  show: Leaf | ((makers: Makers) => Pair[]);
}

/** OpenSSL, and the CAs that issue the test certificates. */
export interface Makers {
  openssl: OpensslWorkshop;
  root: Pair;
  issuing: Pair;
}

export type Leaf = Parameters<OpensslWorkshop['certificate']>[1];

/** The id of the valid certificates. */
export const id = 'spiffe://photoncloud/demo/service/iam';

const ca = 'basicConstraints = critical,CA:false';
const usage = 'keyUsage = critical,digitalSignature';
const purposes = 'extendedKeyUsage = serverAuth,clientAuth';
const san = (...names: string[]): string => `subjectAltName = ${names.join(',')}`;

/** Extensions of an SVID with these names. */
export const svid = (...names: string[]): string[] => [ca, usage, purposes, san(...names)];
export const caExtensions = [
  'basicConstraints = critical,CA:true',
  'keyUsage = critical,keyCertSign,cRLSign',
  'subjectKeyIdentifier = hash',
];

/** A leaf of the issuing CA, or of `issuer`. */
export function leafOf(
  { openssl, issuing }: Makers,
  leaf: Leaf = { extensions: svid(`URI:${id}`) },
  issuer = issuing,
): Pair {
  return openssl.certificate(issuer, { subject: '/CN=leaf', ...leaf });
}

/** The chain that the peer sends. */
export function shown(makers: Makers, { show }: Vector): Pair[] {
  return typeof show === 'function' ? show(makers) : [leafOf(makers, show), makers.issuing];
}

const named = (name: string, verdict: Vector['verdict'], ...names: string[]): Vector => ({
  name,
  verdict,
  show: { extensions: svid(...names) },
});
const extended = (name: string, verdict: Vector['verdict'], ...extensions: string[]): Vector => ({
  name,
  verdict,
  show: { extensions },
});

/** A valid leaf below a CA with these properties, which the root has signed. */
function below(authority: Leaf): (makers: Makers) => Pair[] {
  return (makers) => {
    const between = makers.openssl.certificate(makers.root, { subject: '/CN=between', ...authority });
    return [leafOf(makers, undefined, between), between];
  };
}

function belowPathLengthZero(makers: Makers): Pair[] {
  const { openssl, root } = makers;
  const none = ['basicConstraints = critical,CA:true,pathlen:0', ...caExtensions.slice(1)];
  const upper = openssl.certificate(root, { subject: '/CN=upper', extensions: none });
  const lower = openssl.certificate(upper, { subject: '/CN=lower', extensions: caExtensions });
  return [leafOf(makers, undefined, lower), lower, upper];
}

/** A chain with another root. */
function foreign(subject: string): (makers: Makers) => Pair[] {
  return (makers) => {
    const other = makers.openssl.certificate(undefined, { subject, extensions: caExtensions });
    const issuing = makers.openssl.certificate(other, { subject: '/CN=issuing', extensions: caExtensions });
    return [leafOf(makers, undefined, issuing), issuing, other];
  };
}

const good = svid(`URI:${id}`);

const names: Vector[] = [
  named(
    'other names beside the one URI (X509-SVID allows them)',
    'accepted',
    `URI:${id}`,
    'DNS:iam.example',
    'IP:10.0.0.1',
  ),
  named('two URI names', 'not_one_uri_san', `URI:${id}`, 'URI:spiffe://photoncloud/demo/service/billing'),
  named('the same URI name twice', 'not_one_uri_san', `URI:${id}`, `URI:${id}`),
  named('DNS names only', 'not_one_uri_san', 'DNS:iam', 'DNS:photoncloud'),
  extended(
    'a DNS name that looks like an id',
    'not_one_uri_san',
    ca,
    usage,
    purposes,
    'subjectAltName = @names',
    '[names]',
    `DNS.1 = iam, URI:${id}`,
  ),
  extended('no names', 'not_one_uri_san', ca, usage, purposes),
  named('an e-mail address that looks like an id', 'not_one_uri_san', `email:${id}`),
  named('a web address', 'not_a_spiffe_id', 'URI:https://photoncloud/demo/service/iam'),
  named('another trust domain', 'wrong_trust_domain', 'URI:spiffe://elsewhere/demo/service/iam'),
  named(
    'a trust domain that ours is a prefix of',
    'wrong_trust_domain',
    'URI:spiffe://photoncloud.example/demo/service/iam',
  ),
  named('another cluster', 'wrong_cluster', 'URI:spiffe://photoncloud/other/service/iam'),
  named('a cluster that ours is a prefix of', 'wrong_cluster', 'URI:spiffe://photoncloud/demo2/service/iam'),
  named('another service', 'wrong_name', 'URI:spiffe://photoncloud/demo/service/billing'),
  named('a prefix of the id', 'wrong_name', 'URI:spiffe://photoncloud/demo/service/ia'),
  named('an id that ours is a prefix of', 'wrong_name', 'URI:spiffe://photoncloud/demo/service/iam2'),
  named('a node of that name', 'wrong_kind', 'URI:spiffe://photoncloud/demo/node/iam'),
  named('a longer path', 'malformed_spiffe_id', 'URI:spiffe://photoncloud/demo/service/iam/x'),
  named('an empty segment', 'malformed_spiffe_id', 'URI:spiffe://photoncloud/demo//service/iam'),
  named('an empty name', 'malformed_spiffe_id', 'URI:spiffe://photoncloud/demo/service/'),
  named('percent-encoding', 'malformed_spiffe_id', 'URI:spiffe://photoncloud/demo/service/%69am'),
  named('upper case', 'malformed_spiffe_id', 'URI:spiffe://photoncloud/demo/service/IAM'),
  named('..', 'malformed_spiffe_id', 'URI:spiffe://photoncloud/demo/service/../service/iam'),
  named('a query', 'malformed_spiffe_id', 'URI:spiffe://photoncloud/demo/service/iam?x'),
  extended(
    'a zero byte in the name',
    'malformed_certificate',
    ca,
    usage,
    purposes,
    'subjectAltName = DER:30:12:86:10:73:70:69:66:66:65:3a:2f:2f:70:00:68:6f:74:6f:6e',
  ),
];

const uses: Vector[] = [
  extended(
    'keyCertSign on a leaf',
    'wrong_key_usage',
    ca,
    'keyUsage = critical,digitalSignature,keyCertSign',
    purposes,
    san(`URI:${id}`),
  ),
  extended(
    'cRLSign on a leaf',
    'wrong_key_usage',
    ca,
    'keyUsage = critical,digitalSignature,cRLSign',
    purposes,
    san(`URI:${id}`),
  ),
  extended(
    'no digitalSignature',
    'wrong_key_usage',
    ca,
    'keyUsage = critical,keyAgreement',
    purposes,
    san(`URI:${id}`),
  ),
  extended('no key usage', 'wrong_key_usage', ca, purposes, san(`URI:${id}`)),
  extended('no extended key usage', 'wrong_extended_key_usage', ca, usage, san(`URI:${id}`)),
  extended(
    'for servers only',
    'wrong_extended_key_usage',
    ca,
    usage,
    'extendedKeyUsage = serverAuth',
    san(`URI:${id}`),
  ),
  extended(
    'for clients only',
    'wrong_extended_key_usage',
    ca,
    usage,
    'extendedKeyUsage = clientAuth',
    san(`URI:${id}`),
  ),
  extended('an authority as a peer', 'leaf_is_ca', ...caExtensions, purposes, san(`URI:${id}`)),
  extended('an unknown critical extension', 'malformed_certificate', ...good, '1.2.3.4 = critical,DER:05:00'),
  extended('an unknown extension that is not critical', 'accepted', ...good, '1.2.3.4 = DER:05:00'),
  {
    name: 'expired',
    verdict: 'expired',
    show: { extensions: good, startDate: '20200101000000Z', endDate: '20210101000000Z' },
  },
  { name: 'not yet valid', verdict: 'not_yet_valid', show: { extensions: good, startDate: '20980101000000Z' } },
  { name: 'an RSA key', verdict: 'wrong_algorithm', show: { extensions: good, key: 'rsa' } },
  { name: 'a key of another curve', verdict: 'wrong_algorithm', show: { extensions: good, key: 'secp384r1' } },
  { name: 'signed with SHA-1', verdict: 'wrong_algorithm', show: { extensions: good, digest: 'sha1' } },
  { name: 'signed with SHA-512', verdict: 'wrong_algorithm', show: { extensions: good, digest: 'sha512' } },
];

const chains: Vector[] = [
  { name: 'a root shown too', verdict: 'accepted', show: (makers) => [leafOf(makers), makers.issuing, makers.root] },
  {
    name: 'issued by the root itself',
    verdict: 'accepted',
    show: (makers) => [leafOf(makers, undefined, makers.root)],
  },
  { name: 'the intermediate missing', verdict: 'issuer_missing', show: (makers) => [leafOf(makers)] },
  { name: 'an unknown CA', verdict: 'untrusted_ca', show: foreign('/CN=elsewhere') },
  { name: 'an unknown CA of the same name', verdict: 'untrusted_ca', show: foreign('/CN=root') },
  {
    name: 'self-signed',
    verdict: 'untrusted_ca',
    show: ({ openssl }) => [openssl.certificate(undefined, { extensions: good })],
  },
  {
    name: 'an issuer that has expired',
    verdict: 'issuer_invalid',
    show: below({ extensions: caExtensions, startDate: '20200101000000Z', endDate: '20210101000000Z' }),
  },
  {
    name: 'an issuer that is not valid yet',
    verdict: 'issuer_invalid',
    show: below({ extensions: caExtensions, startDate: '20980101000000Z' }),
  },
  {
    name: 'an issuer that is a leaf',
    verdict: 'issuer_missing',
    overTls: 'tls_unauthorized',
    show: below({ extensions: svid('URI:spiffe://photoncloud/demo/service/billing') }),
  },
  {
    name: 'an issuer with a critical extension that is unknown',
    verdict: 'issuer_invalid',
    overTls: 'tls_unauthorized',
    show: below({ extensions: [...caExtensions, '1.2.3.4 = critical,DER:05:00'] }),
  },
  {
    name: 'an issuer that was signed with SHA-1',
    verdict: 'issuer_invalid',
    overTls: 'tls_unauthorized',
    show: below({ extensions: caExtensions, digest: 'sha1' }),
  },
  {
    name: 'an issuer whose name constraints leave ours out',
    verdict: 'issuer_invalid',
    overTls: 'tls_unauthorized',
    show: below({ extensions: [...caExtensions, 'nameConstraints = critical,permitted;URI:elsewhere'] }),
  },
  {
    name: 'an issuer whose name constraints are not marked critical',
    verdict: 'issuer_invalid',
    overTls: 'tls_unauthorized',
    show: below({ extensions: [...caExtensions, 'nameConstraints = excluded;URI:photoncloud'] }),
  },
  { name: 'an authority below one that allows none', verdict: 'issuer_invalid', show: belowPathLengthZero },
];

export const vectors: readonly Vector[] = [...names, ...uses, ...chains];

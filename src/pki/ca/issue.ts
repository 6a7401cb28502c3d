// Issues certificates: authorities, X509-SVIDs for services and nodes, and the API's server certificate.
// Guarantees: a leaf (SPIFFE X509-SVID §3–4) has exactly one URI SAN and no other name; CA false and keyUsage
// digitalSignature, both critical; EKU serverAuth and clientAuth; a new 16-byte serial; and expires no later than its
// issuer. All fields come from the arguments: of a request, only the public key is used.
import { randomBytes, sign, type KeyObject, X509Certificate } from 'node:crypto';
import { PhotonError } from '#model/core/errors.ts';
import { oncePer } from '#model/core/once-per.ts';
import {
  authorityBackdateMs,
  authorityLifetimeMs,
  leafLifetimeMs,
  type Validity,
  validityOf,
} from '#plan/certificates/lifetime.ts';
import { type StoreClient, storeUser } from '#plan/access/access-roles.ts';
import { fingerprintSha256, readCertificate } from '#pki/x509/certificate.ts';
import { createCsr } from '#pki/x509/csr.ts';
import * as der from '#pki/x509/der.ts';
import * as ext from '#pki/x509/extensions.ts';
import { caIdOf, generateKey, keyIdentifier, publicKeyInfo } from '#pki/x509/keys.ts';
import { writePem } from '#pki/x509/pem.ts';
import { type SpiffeIdentity, spiffeId, trustDomain } from '#pki/spiffe.ts';

/** An authority that can sign. */
export interface Authority {
  /** What follows its certificates in a chain: its own, and for an external CA the PKI's intermediates. */
  certPem: string;
  /** Has its name, key id and validity. For an external CA it is the anchor, which outlives the PKI's certificate. */
  certificate: X509Certificate;
  key: KeyObject;
  /** First 16 hex digits of the SHA-256 of the public key. */
  caId: string;
  /** The root of the PKI that has signed an external CA. The cluster does not trust it. */
  externalRootPem?: string;
}

/** Returns the certificate of a CA in PEM; for an external CA, followed by all of its issuers. */
export function wholeChainOf({ certPem, externalRootPem = '' }: Authority): string {
  return certPem + externalRootPem;
}

/** A new certificate, without its chain, and the facts that the store records about it. */
export interface IssuedCertificate extends Validity {
  certPem: string;
  /** Lower-case hex. */
  serial: string;
  fingerprintSha256: string;
  /** Id of the issuing authority. */
  caId: string;
}

/** The certificate of a service or a node. */
export interface IssuedLeaf extends IssuedCertificate {
  /** SPIFFE id. */
  subject: string;
}

/** Issues the SVID of an identity. Throws `certificate_invalid` if the issuer has expired or is not valid yet. */
export function issueLeaf(
  issuer: Authority,
  request: { identity: SpiffeIdentity; publicKey: KeyObject; now: number; lifetimeMs?: number },
): IssuedLeaf {
  const subject = spiffeId(request.identity);
  const { clusterId, kind } = request.identity;
  const issued = issue(issuer, {
    ...request,
    lifetimeMs: request.lifetimeMs ?? leafLifetimeMs,
    subject: clientName(clusterId, kind, kind === 'node' ? { kind, name: request.identity.name } : { kind: 'mesh' }),
    extensions: [
      ext.basicConstraints(undefined),
      ext.keyUsage('digitalSignature'),
      ext.extendedKeyUsage('serverAuth', 'clientAuth'),
      ext.subjectAltName({ uris: [subject] }),
    ],
  });
  return { ...issued, subject };
}

/**
 * Issues a certificate for a listener, by default the API's. Without a URI and clientAuth, no peer accepts it as an
 * identity.
 */
export function issueServerCertificate(
  issuer: Authority,
  request: {
    name?: string;
    dns: readonly string[];
    ips: readonly string[];
    publicKey: KeyObject;
    now: number;
    lifetimeMs?: number;
  },
): IssuedCertificate {
  if (request.dns.length + request.ips.length === 0)
    throw new PhotonError('invalid_argument', 'a server certificate needs a host name or an IP address');
  return issue(issuer, {
    ...request,
    lifetimeMs: request.lifetimeMs ?? leafLifetimeMs,
    // If a certificate has only addresses, GnuTLS checks its common name against the name constraints of an external
    // CA.
    subject: ext.distinguishedName(
      request.name ? [ext.oids.commonName, request.name] : [ext.oids.organizationalUnit, 'PhotonCloud API'],
    ),
    extensions: [
      ext.basicConstraints(undefined),
      ext.keyUsage('digitalSignature'),
      ext.extendedKeyUsage('serverAuth'),
      ext.subjectAltName({ dns: request.dns, ips: request.ips }),
    ],
  });
}

/**
 * Issues a certificate for etcd itself, which uses it as server and client under `names`, or for a client of etcd.
 * Without a URI, no peer in the mesh accepts it as an identity.
 */
export function issueStoreCertificate(
  issuer: Authority,
  request: {
    clusterId: string;
    client: StoreClient;
    names?: { dns: readonly string[]; ips: readonly string[] };
    publicKey: KeyObject;
    now: number;
    lifetimeMs: number;
  },
): IssuedCertificate {
  const { clusterId, client, names } = request;
  return issue(issuer, {
    ...request,
    subject: clientName(clusterId, client.kind, client),
    extensions: [
      ext.basicConstraints(undefined),
      ext.keyUsage('digitalSignature'),
      ext.extendedKeyUsage(...(names ? (['serverAuth', 'clientAuth'] as const) : (['clientAuth'] as const))),
      ...(names ? [ext.subjectAltName(names)] : []),
    ],
  });
}

/** Returns a certificate that no authority has issued: only its fingerprint identifies its owner. */
export function selfSigned(
  name: string,
  { privateKey, now, lifetimeMs }: { privateKey: KeyObject; now: number; lifetimeMs: number },
): IssuedCertificate {
  return issue(
    { key: privateKey },
    {
      publicKey: privateKey,
      now,
      lifetimeMs,
      subject: ext.distinguishedName([ext.oids.commonName, name]),
      extensions: [
        ext.basicConstraints(undefined),
        ext.keyUsage('digitalSignature'),
        ext.extendedKeyUsage('clientAuth'),
      ],
    },
  );
}

function authorityTimes(now: number): Pick<ToIssue, 'now' | 'lifetimeMs' | 'backdateMs'> {
  return { now, lifetimeMs: authorityLifetimeMs, backdateMs: authorityBackdateMs(now) };
}

/**
 * Issues an authority, self-signed if there is no issuer. `pathLength`: how many levels of authorities may follow
 * below. With the `key` of an earlier one it renews that, so that their certificates are valid below both.
 */
export function issueAuthority(
  issuer: Authority | undefined,
  request: { clusterId: string; name: string; pathLength: number; now: number; key?: KeyObject },
): Authority {
  const privateKey = request.key ?? generateKey().privateKey;
  const caId = caIdOf(privateKey);
  const { certPem } = issue(issuer ?? { key: privateKey }, {
    publicKey: privateKey,
    ...authorityTimes(request.now),
    subject: authorityName(request.clusterId, request.name, caId),
    extensions: authorityExtensions(request.pathLength),
  });
  return { certPem, certificate: new X509Certificate(certPem), key: privateKey, caId };
}

/**
 * Returns the subject of a CA. Its id makes the name unique, so that chains of two generations are never mixed up by
 * name.
 */
function authorityName(clusterId: string, name: string, caId: string): der.Asn1 {
  return ext.distinguishedName(
    [ext.oids.organization, clusterId],
    [ext.oids.commonName, `PhotonCloud ${name} ${caId}`],
  );
}

function authorityExtensions(pathLength: number): der.Asn1[] {
  return [ext.basicConstraints({ pathLength }), ext.keyUsage('keyCertSign', 'crlSign')];
}

/**
 * Returns the request for an external CA, in PEM. It asks only for servers: the cluster verifies its clients by the
 * anchor.
 */
export function requestAuthority(clusterId: string, key: KeyObject): string {
  const extensions = [...authorityExtensions(0), ext.extendedKeyUsage('serverAuth')];
  return createCsr(key, { subject: authorityName(clusterId, 'issuing CA', caIdOf(key)), extensions });
}

const anchorPrefix = `spiffe://${trustDomain}/`;

/**
 * Issues the anchor of an external CA, in PEM: a self-signed certificate with the name and the key of `signed`, which
 * is DER. The PKI chooses that name, so a URI names the cluster. The anchor excludes the certificates of routes, whose
 * host names deployers choose.
 */
export function issueAnchor(
  signed: Uint8Array,
  { clusterId, key, now }: { clusterId: string; key: KeyObject; now: number },
): string {
  const { subjectKeyId } = readCertificate(signed);
  const extensions = [
    ...authorityExtensions(0),
    ext.subjectAltName({ uris: [anchorPrefix + clusterId] }),
    // Not critical: Go, and so etcd and Caddy, would refuse a root with a critical constraint of this kind.
    ext.extension(ext.oids.nameConstraints, false, ext.withoutRoutes),
  ];
  const keyId = subjectKeyId === undefined ? undefined : Buffer.from(subjectKeyId, 'hex');
  return issue({ key }, { publicKey: key, ...authorityTimes(now), subject: subjectOf(signed), extensions, keyId })
    .certPem;
}

/** Returns the cluster that the anchor of an external CA names; undefined for any other certificate. */
export function anchoredCluster({ subjectAltName = '' }: X509Certificate): string | undefined {
  return new RegExp(`^URI:${anchorPrefix}([a-z0-9-]+)$`).exec(subjectAltName)?.[1];
}

interface ToIssue {
  publicKey: KeyObject;
  now: number;
  lifetimeMs: number;
  /** Absent: that of a leaf. */
  backdateMs?: number;
  subject: der.Asn1;
  extensions: der.Asn1[];
  /** Absent: derived from the key. */
  keyId?: Buffer | undefined;
}

/** Builds and signs a certificate. With only a key as the issuer, it is self-signed. */
function issue(
  issuer: Authority | { key: KeyObject },
  { publicKey, now, lifetimeMs, backdateMs, subject, extensions, keyId }: ToIssue,
): IssuedCertificate {
  const signer =
    'certificate' in issuer ? issuerFacts(issuer) : { name: subject, keyId: undefined, validity: undefined };
  const validity = validityOf({ now, lifetimeMs, backdateMs, ...(signer.validity && { issuer: signer.validity }) });
  if (!validity)
    throw new PhotonError(
      'certificate_invalid',
      'the authority has expired or is not valid yet, so it cannot issue certificates',
      {
        next: 'Check the clock, then renew the CA',
      },
    );
  const serial = newSerial();
  const publicKeyDer = publicKeyInfo(publicKey);
  const ownKeyId = keyId ?? keyIdentifier(publicKeyDer);
  const algorithm = der.sequence(der.oid(ext.oids.ecdsaWithSha256));
  const all = [...extensions, ext.subjectKeyId(ownKeyId), ext.authorityKeyId(signer.keyId ?? ownKeyId)];
  // The TBSCertificate of RFC 5280 §4.1. It begins with the version, where 2 means X.509 v3.
  const body = der.sequence(
    der.explicit(0, der.integer(Buffer.from([2]))),
    der.integer(serial),
    algorithm,
    signer.name,
    der.sequence(der.time(validity.notBefore), der.time(validity.notAfter)),
    subject,
    der.parseDer(publicKeyDer),
    der.explicit(3, der.sequence(...all)),
  );
  const bytes = der.encodeDer(
    der.sequence(body, algorithm, der.bitString(sign('sha256', der.encodeDer(body), issuer.key))),
  );
  return {
    certPem: writePem(bytes, 'CERTIFICATE'),
    serial: serial.toString('hex'),
    fingerprintSha256: fingerprintSha256(bytes),
    caId: 'caId' in issuer ? issuer.caId : caIdOf(issuer.key),
    ...validity,
  };
}

interface IssuerFacts {
  name: der.Asn1;
  keyId: Buffer;
  validity: Validity;
}

/** One authority signs thousands of certificates and never changes. */
const issuerFacts = oncePer(readIssuerFacts);

/**
 * Returns what a certificate copies from its issuer: the exact bytes of the name, the key id, and the limits of its
 * validity.
 */
function readIssuerFacts(issuer: Authority): IssuerFacts {
  const facts = readCertificate(issuer.certificate.raw);
  if (facts.subjectKeyId === undefined) throw der.malformed('the authority has no key id');
  return { name: subjectOf(issuer.certificate.raw), keyId: Buffer.from(facts.subjectKeyId, 'hex'), validity: facts };
}

function subjectOf(authority: Uint8Array): der.Asn1 {
  const [body] = der.elementsOf(der.parseDer(authority), der.tags.sequence, 'the authority');
  const name = der.elementsOf(body, der.tags.sequence, 'the authority')[5];
  if (!name) throw der.malformed('the authority has no subject');
  return name;
}

/**
 * Returns a serial number of 16 random bytes. It begins with 0x40 to 0x7f, so it is positive and in its shortest DER
 * form.
 */
function newSerial(): Buffer {
  const serial = randomBytes(16);
  serial[0] = ((serial[0] ?? 0) & 0x3f) | 0x40;
  return serial;
}

/**
 * Returns the subject of a client of the store. The common name is the etcd user, and only etcd reads it: the mesh
 * identifies peers by URI.
 */
function clientName(clusterId: string, unit: string, client: StoreClient): der.Asn1 {
  return ext.distinguishedName(
    [ext.oids.organization, clusterId],
    [ext.oids.organizationalUnit, unit],
    [ext.oids.commonName, storeUser(clusterId, client)],
  );
}

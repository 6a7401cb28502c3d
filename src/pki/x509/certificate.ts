// Reads certificates from DER, as node's own texts escape and join the fields.
// Guarantees: the result is complete; a duplicate extension, a second certificate or trailing bytes are errors.
// Signatures and chains are not checked here.
import { createHash, type X509Certificate } from 'node:crypto';
import type { Validity } from '#plan/certificates/lifetime.ts';
import * as der from './der.ts';
import * as ext from './extensions.ts';
import { readPem } from './pem.ts';

/** Upper limit: certificates of this system are below 1 KiB. */
const maxCertificateBytes = 16_384;

/** What a certificate states about itself; nothing here is verified. */
export interface CertificateFacts {
  /** Lower-case hex without leading zero bytes. */
  serial: string;
  /** Milliseconds since 1970. */
  notBefore: number;
  notAfter: number;
  /** Object identifier of the signature's algorithm. */
  signatureAlgorithm: string;
  /** Object identifier of the key's algorithm, or of its curve. */
  keyAlgorithm: string;
  basicConstraints: { authority: boolean; pathLength: number | undefined } | undefined;
  /** Numbers of the set bits; undefined without the extension. */
  keyUsage: Set<number> | undefined;
  /** Object identifiers; undefined without the extension. */
  extendedKeyUsage: Set<string> | undefined;
  names: ext.SubjectAltNames;
  /** Lower-case hex. */
  subjectKeyId: string | undefined;
  authorityKeyId: string | undefined;
  /** The DER of that extension, for `permitsName`. */
  nameConstraints: Buffer | undefined;
  /**
   * Object identifiers of extensions that a reader must understand: the critical ones, and name constraints that may
   * concern an identity.
   */
  critical: Set<string>;
}

/**
 * Returns the lower-case hex of the SHA-256 of the certificate's DER. Accepts DER or PEM (of a chain: the first
 * certificate).
 */
export function fingerprintSha256(certificate: Uint8Array | string): string {
  const bytes = typeof certificate === 'string' ? readPem(certificate, 'CERTIFICATE')[0] : certificate;
  if (!bytes) throw der.malformed('the PEM contains no certificate');
  return createHash('sha256').update(bytes).digest('hex');
}

/** Returns the DER of each certificate in a PEM chain or bundle, in order; at least one. */
export function readCertificates(pem: string): Buffer[] {
  const found = readPem(pem, 'CERTIFICATE');
  if (found.length === 0) throw der.malformed('the PEM contains no certificate');
  return found;
}

/** Parses a certificate in DER. Throws `certificate_invalid` if it is malformed, too large, or not X.509 version 3. */
export function readCertificate(bytes: Uint8Array): CertificateFacts {
  if (bytes.length > maxCertificateBytes)
    throw der.malformed(`the certificate has ${bytes.length} bytes, more than ${maxCertificateBytes}`);
  const parts = der.elementsOf(der.parseDer(bytes), der.tags.sequence, 'the certificate');
  if (parts.length !== 3) throw der.malformed('the certificate must have three parts');
  const body = der.elementsOf(parts[0], der.tags.sequence, 'the body of the certificate');
  const version = der.contextElementsOf(body[0], 0, 'the version of the certificate');
  if (der.smallIntegerOf(version[0], 'the version of the certificate') !== 2)
    throw der.malformed('the certificate must have version 3');
  // The body has: 0 version, 1 serial, 2 signature algorithm, 3 issuer, 4 validity, 5 subject, 6 public key.
  const validity = der.elementsOf(body[4], der.tags.sequence, 'the validity');
  const last = body.at(-1);
  const extensions = der.isContext(last, 3)
    ? ext.readExtensions(der.contextElementsOf(last, 3, 'the extensions')[0])
    : new Map<string, ext.Extension>();
  const read = <T>(id: string, how: (value: Buffer) => T): T | undefined => {
    const found = extensions.get(id);
    return found && how(found.value);
  };
  return {
    serial: der
      .bytesOf(body[1], der.tags.integer, 'the serial number')
      .toString('hex')
      .replace(/^(00)+(?=.)/, ''),
    notBefore: der.timeOf(validity[0], 'notBefore'),
    notAfter: der.timeOf(validity[1], 'notAfter'),
    signatureAlgorithm: algorithmOf(body[2], 'the signature algorithm'),
    keyAlgorithm: algorithmOf(
      der.elementsOf(body[6], der.tags.sequence, 'the public key')[0],
      'the algorithm of the public key',
    ),
    basicConstraints: read(ext.oids.basicConstraints, ext.readBasicConstraints),
    keyUsage: read(ext.oids.keyUsage, ext.readKeyUsage),
    extendedKeyUsage: read(ext.oids.extendedKeyUsage, ext.readExtendedKeyUsage),
    names: read(ext.oids.subjectAltName, ext.readSubjectAltNames) ?? { uris: [], dns: [], ips: [], others: 0 },
    subjectKeyId: read(ext.oids.subjectKeyId, ext.readSubjectKeyId)?.toString('hex'),
    authorityKeyId: read(ext.oids.authorityKeyId, ext.readAuthorityKeyId)?.toString('hex'),
    nameConstraints: extensions.get(ext.oids.nameConstraints)?.value,
    critical: new Set([...extensions].filter(([id, extension]) => mustBeUnderstood(id, extension)).map(([id]) => id)),
  };
}

function mustBeUnderstood(id: string, { critical, value }: ext.Extension): boolean {
  return critical || (id === ext.oids.nameConstraints && !value.equals(der.encodeDer(ext.withoutRoutes)));
}

function algorithmOf(node: der.Asn1 | undefined, what: string): string {
  const [id, parameters] = der.elementsOf(node, der.tags.sequence, what);
  const found = der.oidOf(id, what);
  return found === ext.oids.ecPublicKey ? der.oidOf(parameters, 'the curve of the public key') : found;
}

/** Returns the start and the end of a certificate, in ms since 1970. */
export function validityOfCertificate({ validFromDate, validToDate }: X509Certificate): Validity {
  return { notBefore: validFromDate.getTime(), notAfter: validToDate.getTime() };
}

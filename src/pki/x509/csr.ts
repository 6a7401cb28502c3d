// Certificate requests (PKCS #10, RFC 2986). Only the public key is used; the signature proves that the requester owns
// it.
// Guarantees: `readCsr` checks the size before it parses; accepts one block of canonical DER, P-256, and ECDSA with
// SHA-256; verifies the signature; refuses duplicate attributes and extensions, and requests for an authority.
import { sign, verify, type KeyObject } from 'node:crypto';
import { PhotonError } from '#model/core/errors.ts';
import * as der from './der.ts';
import { oids, readBasicConstraints, readExtensions, readSubjectAltNames } from './extensions.ts';
import { publicKeyInfo, readPublicKeyInfo } from './keys.ts';
import { readPem, writePem } from './pem.ts';

/** A request of this system has about 350 bytes. */
export const maxCsrBytes = 4096;

/** A request whose signature is verified. */
export interface CertificateRequest {
  publicKey: KeyObject;
  /** The requested names. A signer grants none of them, but may refuse a request for another identity. */
  askedNames: { uris: string[]; dns: string[]; ips: string[]; others: number };
}

/**
 * Returns a PEM request for the key. By default it has an empty subject and no attributes: the cluster's signer decides
 * every field.
 */
export function createCsr(privateKey: KeyObject, asked?: { subject: der.Asn1; extensions: der.Asn1[] }): string {
  const info = der.sequence(
    der.integer(Buffer.from([0])),
    asked?.subject ?? der.sequence(),
    der.parseDer(publicKeyInfo(privateKey)),
    der.explicit(
      0,
      ...(asked ? [der.sequence(der.oid(oids.extensionRequest), der.setOf(der.sequence(...asked.extensions)))] : []),
    ),
  );
  const signature = sign('sha256', der.encodeDer(info), privateKey);
  return writePem(
    der.encodeDer(der.sequence(info, der.sequence(der.oid(oids.ecdsaWithSha256)), der.bitString(signature))),
    'CERTIFICATE REQUEST',
  );
}

/** Reads and checks a PEM request. Throws `too_large` or `certificate_invalid`. */
export function readCsr(pem: string): CertificateRequest {
  if (Buffer.byteLength(pem) > maxCsrBytes) {
    throw new PhotonError('too_large', `the certificate request has ${Buffer.byteLength(pem)} bytes`, {
      expected: `at most ${maxCsrBytes}`,
    });
  }
  const [bytes, ...more] = readPem(pem, 'CERTIFICATE REQUEST');
  if (!bytes || more.length > 0) throw der.malformed('the PEM must contain exactly one certificate request');
  const parts = der.elementsOf(der.parseDer(bytes), der.tags.sequence, 'the certificate request');
  const [info, algorithm, signature] = parts;
  if (!info || parts.length !== 3) throw der.malformed('the certificate request must have three parts');
  const fields = der.elementsOf(info, der.tags.sequence, 'the body of the certificate request');
  if (fields.length !== 4) throw der.malformed('the body of the certificate request must have four parts');
  if (der.smallIntegerOf(fields[0], 'the version of the certificate request') !== 0)
    throw der.malformed('the certificate request must have version 1');
  der.elementsOf(fields[1], der.tags.sequence, 'the subject of the certificate request');
  const publicKey = readPublicKeyInfo(fields[2]);
  const algorithmParts = der.elementsOf(algorithm, der.tags.sequence, 'the signature algorithm');
  if (algorithmParts.length !== 1 || der.oidOf(algorithmParts[0], 'the signature algorithm') !== oids.ecdsaWithSha256) {
    throw der.malformed('the certificate request must be signed with ECDSA and SHA-256');
  }
  // The DER is canonical, so encoding the body again yields the signed bytes.
  if (!verify('sha256', der.encodeDer(info), publicKey, der.wholeBytesOf(signature, 'the signature'))) {
    throw der.malformed('the signature of the certificate request does not match its key');
  }
  return { publicKey, askedNames: readAttributes(fields[3]) };
}

/** Returns the names that a certificate request asks for. Throws for a duplicate attribute, or a request to be a CA. */
function readAttributes(node: der.Asn1 | undefined): CertificateRequest['askedNames'] {
  const names: CertificateRequest['askedNames'] = { uris: [], dns: [], ips: [], others: 0 };
  const seen = new Set<string>();
  for (const attribute of der.contextElementsOf(node, 0, 'the attributes of the certificate request')) {
    const [id, values] = der.elementsOf(attribute, der.tags.sequence, 'an attribute');
    const name = der.oidOf(id, 'the id of an attribute');
    if (seen.has(name)) throw der.malformed(`duplicate attribute ${name}`);
    seen.add(name);
    const list = der.elementsOf(values, der.tags.set, `the values of the attribute ${name}`);
    if (name !== oids.extensionRequest) continue;
    if (list.length !== 1) throw der.malformed('the certificate request lists its extensions more than once');
    const extensions = readExtensions(list[0]);
    const constraints = extensions.get(oids.basicConstraints);
    if (constraints && readBasicConstraints(constraints.value).authority)
      throw der.malformed('the certificate request asks for the rights of an authority');
    const asked = extensions.get(oids.subjectAltName);
    if (asked) Object.assign(names, readSubjectAltNames(asked.value));
  }
  return names;
}

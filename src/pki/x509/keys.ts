// Keys: P-256 only, created and stored with node:crypto.
import { createHash, createPrivateKey, createPublicKey, generateKeyPairSync, type KeyObject } from 'node:crypto';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import { sha256Hex } from '#model/core/digest.ts';
import * as der from './der.ts';
import { oids } from './extensions.ts';
import { writePem } from './pem.ts';

/** A private key in both forms; the public key is derived from it. */
export interface KeyPair {
  privateKey: KeyObject;
  /** PKCS #8 PEM of the private key: written with mode 0600, never logged, never sent. */
  privateKeyPem: string;
}

/** Returns a new P-256 key, with an unencrypted PEM. */
export function generateKey(): KeyPair {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'prime256v1' });
  return { privateKey, privateKeyPem: writePrivateKey(privateKey) };
}

/** Reads a PEM private key. Throws `certificate_invalid` if it is not a P-256 key; the error never quotes the input. */
export function readPrivateKey(pem: string, passphrase?: string): KeyObject {
  const encrypted = isEncrypted(pem);
  if (encrypted && passphrase === undefined)
    throw der.malformed('the private key is encrypted, and no passphrase was given');
  const key = unlessThrown(() => createPrivateKey({ key: pem, ...(encrypted && { passphrase }) }));
  if (!key)
    throw der.malformed(
      encrypted ? 'the passphrase does not decrypt the private key' : 'not a private key in PEM format',
    );
  if (!isP256(key)) throw der.malformed('the private key is not on the curve P-256');
  return key;
}

/** Checks whether reading the key needs a passphrase. Recognizes only PKCS #8. */
export function isEncrypted(pem: string): boolean {
  return pem.includes('BEGIN ENCRYPTED PRIVATE KEY');
}

/** Returns a private key as PKCS #8 in PEM, encrypted if a passphrase is given. */
export function writePrivateKey(key: KeyObject, passphrase?: string): string {
  return key.export({
    type: 'pkcs8',
    format: 'pem',
    ...(passphrase !== undefined && { cipher: 'aes-256-cbc', passphrase }),
  });
}

/** Checks whether a public or a private key is on the curve P-256. */
export function isP256(key: KeyObject): boolean {
  return key.asymmetricKeyType === 'ec' && key.asymmetricKeyDetails?.namedCurve === 'prime256v1';
}

/** The DER that keys were read from: exporting it again costs more than a signature. */
const originalDer = new WeakMap<KeyObject, Buffer>();

/** Returns the DER of the key's SubjectPublicKeyInfo. */
export function publicKeyInfo(key: KeyObject): Buffer {
  const known = originalDer.get(key);
  if (known) return known;
  const publicKey = key.type === 'private' ? createPublicKey(key) : key;
  return publicKey.export({ type: 'spki', format: 'der' });
}

/** Returns the public key of a SubjectPublicKeyInfo with the OID of P-256 and an uncompressed point. */
export function readPublicKeyInfo(node: der.Asn1 | undefined): KeyObject {
  const [algorithm, point] = der.elementsOf(node, der.tags.sequence, 'the public key');
  const [id, curve] = der.elementsOf(algorithm, der.tags.sequence, 'the algorithm of the public key');
  if (der.oidOf(id, 'the algorithm of the public key') !== oids.ecPublicKey)
    throw der.malformed('the public key is not an elliptic curve key, expected P-256');
  if (!der.isTag(curve, der.tags.oid) || der.oidOf(curve, 'the curve') !== oids.p256)
    throw der.malformed('the public key is on another curve than P-256');
  const bytes = der.wholeBytesOf(point, 'the point of the public key');
  if (bytes.length !== 65 || bytes[0] !== 0x04)
    throw der.malformed('the point of the public key must have 64 bytes, uncompressed');
  try {
    const info = der.encodeDer(node as der.Asn1);
    // OpenSSL checks here that the point is on the curve. PEM, as node parses binary input much more slowly.
    const key = createPublicKey(writePem(info, 'PUBLIC KEY'));
    originalDer.set(key, info);
    return key;
  } catch (error) {
    throw der.malformed('the public key is not a point on P-256', error);
  }
}

/**
 * Returns the identifier of a key: the first 160 bits of the SHA-256 of the public key's bits (RFC 7093 §2, method 1).
 */
export function keyIdentifier(publicKeyInfoDer: Uint8Array): Buffer {
  const [, point] = der.elementsOf(der.parseDer(publicKeyInfoDer), der.tags.sequence, 'the public key');
  return createHash('sha256').update(der.wholeBytesOf(point, 'the point of the public key')).digest().subarray(0, 20);
}

/** Returns the id of a CA: first 16 hex digits of the SHA-256 of its public key (SubjectPublicKeyInfo in DER). */
export function caIdOf(key: KeyObject): string {
  return sha256Hex(publicKeyInfo(key)).slice(0, 16);
}

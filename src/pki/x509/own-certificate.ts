// Reads a certificate that a user brings for a route, with its chain and its key.
// Guarantees: no error has a part of the text, and no key makes the parser compute for long.
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { PhotonError } from '#model/core/errors.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import * as der from './der.ts';
import { oids } from './extensions.ts';
import { writePem } from './pem.ts';

/** Each write to Caddy has all certificates. */
const maxBytes = 32_768;

/** RSA, ECDSA and Ed25519. Caddy supports no others. */
const keyAlgorithms: readonly string[] = ['1.2.840.113549.1.1.1', oids.ecPublicKey, '1.3.101.112'];

const refused = (why: string): PhotonError => new PhotonError('certificate_invalid', why);

export function chainIn(pem: string): X509Certificate[] {
  return (pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []).map(
    (pem) => new X509Certificate(pem),
  );
}

/** Parses a certificate, its chain and its key from PEM. Throws `certificate_invalid`. */
export function parseOwnCertificate(pem: string): {
  chain: X509Certificate[];
  key: KeyObject;
  names: string[];
  notAfterMs: number;
} {
  if (pem.length > maxBytes) throw refused(`it has more than ${maxBytes} bytes`);
  const key = keyIn(pem);
  const chain = unlessThrown(() => chainIn(pem));
  if (!key || !chain) throw refused('it must have a certificate and its unencrypted key, in PEM');
  const [leaf] = chain;
  if (!leaf?.checkPrivateKey(key)) throw refused('its first certificate does not belong to its key');

  // Caddy also serves a certificate for these other kinds of names. It drops an empty fragment of a URI, and its lower
  // case of İ is i.
  const texts = `${leaf.subjectAltName}\n${leaf.subject}`.replaceAll('İ', 'i');
  const names = [...texts.matchAll(/(?:DNS:|URI:|email:|CN=)([^,\s#]+)/g)].map(([, name = '']) => name.toLowerCase());
  return { chain, key, names, notAfterMs: leaf.validToDate.getTime() };
}

/**
 * Returns the first private key; undefined if it is missing or unreadable. Throws `certificate_invalid` for another
 * algorithm: OpenSSL computes the public key of DSA or DH as it reads, which can block this thread for minutes.
 */
function keyIn(pem: string): KeyObject | undefined {
  const [, label = '', base64 = ''] = /-----BEGIN ((?:RSA |EC )?PRIVATE KEY)-----([^-]+)/.exec(pem) ?? [];
  const bytes = Buffer.from(base64, 'base64');
  const algorithm = unlessThrown(() => algorithmOf(bytes));
  if (algorithm === undefined) return undefined;
  if (algorithm !== 'unnamed' && !keyAlgorithms.includes(algorithm))
    throw refused('its key must be RSA, ECDSA or Ed25519');
  return unlessThrown(() => createPrivateKey(writePem(bytes, label)));
}

/** Returns the algorithm of a key in PKCS #8, which OpenSSL reads under any label; `unnamed` for the older formats. */
function algorithmOf(key: Buffer): string {
  const [, second] = der.elementsOf(der.parseDer(key), der.tags.sequence, 'the key');
  if (second?.constructed !== true) return 'unnamed';
  return der.oidOf(der.elementsOf(second, der.tags.sequence, 'the algorithm')[0], 'the algorithm');
}

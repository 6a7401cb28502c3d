// Gets the certificates of routes that no ACME server issues: from a secret, or from the internal CA.
// Guarantees: a key is in no file, argument or error. Caddy itself has accepted a certificate from a secret before the
// agent uses it.
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { getCACertificates } from 'node:tls';
import { PhotonError } from '#model/core/errors.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import { createCsr } from '#pki/x509/csr.ts';
import * as der from '#pki/x509/der.ts';
import { oids } from '#pki/x509/extensions.ts';
import { generateKey, writePrivateKey } from '#pki/x509/keys.ts';
import { writePem } from '#pki/x509/pem.ts';
import type { RouteCertificate } from '#plan/ingress/node/route-secrets.ts';
import type { Signer } from '#platform/ports.ts';
import { runProgram } from '#platform/system/exec.ts';

/** Each write to Caddy has all certificates. */
const maxBytes = 32_768;

/** RSA, ECDSA and Ed25519. Caddy supports no others. */
const keyAlgorithms: readonly string[] = ['1.2.840.113549.1.1.1', oids.ecPublicKey, '1.3.101.112'];

const refused = (why: string): PhotonError => new PhotonError('certificate_invalid', why);

function chainIn(pem: string): X509Certificate[] {
  return (pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []).map(
    (pem) => new X509Certificate(pem),
  );
}

/**
 * Parses and checks a certificate, and returns it with its host names and whether a root of `rootsPem` or of the system
 * trusts it. `pem`: the certificate, its chain and its key. Throws `certificate_invalid`.
 */
export function readRouteCertificate(pem: string, rootsPem: string): RouteCertificate {
  if (pem.length > maxBytes) throw refused(`it has more than ${maxBytes} bytes`);
  const key = keyIn(pem);
  const chain = unlessThrown(() => chainIn(pem));
  if (!key || !chain) throw refused('it must have a certificate and its unencrypted key, in PEM');
  const [leaf] = chain;
  if (!leaf?.checkPrivateKey(key)) throw refused('its first certificate does not belong to its key');
  const isIssuer = (certificate: X509Certificate, issuer: X509Certificate): boolean =>
    issuer.ca && certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);
  const roots = chainIn([rootsPem, ...getCACertificates()].join(''));
  // A certificate counts for trust only up to the first break in the chain.
  const lastLinked = chain.findIndex((certificate, at) => !isIssuer(certificate, chain[at + 1] ?? certificate));
  // Caddy also serves a certificate for these other kinds of names. It drops an empty fragment of a URI, and its lower
  // case of İ is i.
  const texts = `${leaf.subjectAltName}\n${leaf.subject}`.replaceAll('İ', 'i');
  const names = [...texts.matchAll(/(?:DNS:|URI:|email:|CN=)([^,\s#]+)/g)].map(([, name = '']) => name.toLowerCase());
  return {
    certificate: chain.join(''),
    key: writePrivateKey(key),
    names,
    isTrusted: chain
      .slice(0, lastLinked < 0 ? undefined : lastLinked + 1)
      .some((certificate) => roots.some((root) => isIssuer(certificate, root))),
  };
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

const encode = (certificate: RouteCertificate): Buffer => Buffer.from(JSON.stringify(certificate));

/**
 * Returns the value to cache if Caddy accepts it: one unreadable certificate fails its configuration. Throws
 * `certificate_invalid`.
 */
export async function checkedCertificate(
  [program = '', ...first]: readonly string[],
  secret: Buffer,
  rootsPem: string,
): Promise<Buffer> {
  const parsed = readRouteCertificate(secret.toString(), rootsPem);
  const pems = [{ certificate: parsed.certificate, key: parsed.key }];
  const input = JSON.stringify({ apps: { tls: { certificates: { load_pem: pems }, disable_ocsp_stapling: true } } });
  const options = {
    input,
    env: { XDG_DATA_HOME: '/dev/null', XDG_CONFIG_HOME: '/dev/null' },
    signal: AbortSignal.timeout(60_000),
  };
  await runProgram(program, [...first, 'validate', '--config', '-'], options).catch((thrown: Error) => {
    throw refused(`Caddy cannot load it: ${thrown.message.split(': ').at(-1)}`);
  });
  return encode(parsed);
}

/** Gets a certificate of the internal CA for a new key, and returns the value to cache. */
export async function issueRouteCertificate(
  signer: Signer,
  host: string,
  validUntilMs: number,
): Promise<{ value: Buffer; notAfterMs: number }> {
  const { privateKey, privateKeyPem: key } = generateKey();
  const certificate = await signer.routeCertificate(host, createCsr(privateKey));
  const notAfterMs = new X509Certificate(certificate).validToDate.getTime();
  if (notAfterMs <= validUntilMs)
    throw refused('the new certificate expires too soon: a clock is wrong, or the internal CA expires');
  return { value: encode({ certificate, key, names: [host], isTrusted: false }), notAfterMs };
}

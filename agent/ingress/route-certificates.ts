// Gets the certificates of routes that no ACME server issues: from a secret, or from the internal CA.
// Guarantees: a key is in no file, argument or error. Caddy itself has accepted a certificate from a secret before the
// agent uses it.
import { X509Certificate } from 'node:crypto';
import { getCACertificates } from 'node:tls';
import { PhotonError } from '#model/core/errors.ts';
import { createCsr } from '#pki/x509/csr.ts';
import { generateKey, writePrivateKey } from '#pki/x509/keys.ts';
import { chainIn, parseOwnCertificate } from '#pki/x509/own-certificate.ts';
import type { RouteCertificate } from '#plan/ingress/node/route-secrets.ts';
import type { Signer } from '#platform/ports.ts';
import { runProgram } from '#platform/system/exec.ts';

const refused = (why: string): PhotonError => new PhotonError('certificate_invalid', why);

/**
 * Parses and checks a certificate, and returns it with its host names and whether a root of `rootsPem` or of the system
 * trusts it. `pem`: the certificate, its chain and its key. Throws `certificate_invalid`.
 */
export function readRouteCertificate(pem: string, rootsPem: string): RouteCertificate {
  const { chain, key, names, notAfterMs } = parseOwnCertificate(pem);
  const isIssuer = (certificate: X509Certificate, issuer: X509Certificate): boolean =>
    issuer.ca && certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);
  const roots = chainIn([rootsPem, ...getCACertificates()].join(''));
  // A certificate counts for trust only up to the first break in the chain.
  const lastLinked = chain.findIndex((certificate, at) => !isIssuer(certificate, chain[at + 1] ?? certificate));
  return {
    certificate: chain.join(''),
    key: writePrivateKey(key),
    names,
    notAfterMs,
    isTrusted: chain
      .slice(0, lastLinked < 0 ? undefined : lastLinked + 1)
      .some((certificate) => roots.some((root) => isIssuer(certificate, root))),
  };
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

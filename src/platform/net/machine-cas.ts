// The CAs that this machine trusts, for calls to servers outside the cluster.
// Guarantees: a CA that is added to the machine, or removed from it, counts from the next call on.
// Callers must: never use them for a connection within the cluster.
import { X509Certificate } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { createSecureContext, getCACertificates, type SecureContext } from 'node:tls';
import { unlessThrown } from '#model/core/unless-thrown.ts';

/** Of Debian, Red Hat and SUSE. */
const bundles = ['/etc/ssl/certs/ca-certificates.crt', '/etc/pki/tls/certs/ca-bundle.crt', '/etc/ssl/ca-bundle.pem'];

let known: { version: string; pem: string } | undefined;
let shared: { pem: string; context: SecureContext } | undefined;

/** Returns the path of the file with the machine's CAs; undefined if it has none. */
export function caBundlePath(): string | undefined {
  return [process.env['SSL_CERT_FILE'] ?? '', ...bundles].find((path) => existsSync(path));
}

/**
 * Returns the CAs of Node.js and those of the machine, in one PEM. It reads the files that Docker and restic read, as
 * Node.js would keep its first result until the process exits.
 */
export function machineCas(): string {
  const version = machineCasVersion();
  if (known?.version === version) return known.pem;

  const bundle = caBundlePath();
  // macOS and Windows keep them in no file.
  const texts =
    bundle === undefined ? getCACertificates('system') : [bundle, ...caDirectories().flatMap(filesIn)].map(textOf);
  known = { version, pem: validCertificatesIn([...getCACertificates('default'), ...texts]).join('') };
  return known.pem;
}

/** Returns the context that trusts the CAs of this machine. Callers share it: parsing them blocks the event loop. */
export function trustedContext(): SecureContext {
  const pem = machineCas();
  if (shared?.pem !== pem) shared = { pem, context: createSecureContext({ ca: pem }) };
  return shared.context;
}

/** Returns a text that changes with the CAs of this machine. */
export function machineCasVersion(): string {
  return [caBundlePath() ?? '', ...caDirectories()].map(versionOf).join();
}

function caDirectories(): string[] {
  return process.env['SSL_CERT_DIR']?.split(':') ?? ['/etc/ssl/certs'];
}

/** Returns a text that changes with a file, or with the entries of a directory. */
function versionOf(path: string): string {
  const stats = unlessThrown(() => statSync(path));
  return [path, stats?.ino, stats?.size, stats?.ctimeMs].join();
}

function filesIn(directory: string): string[] {
  return (unlessThrown(() => readdirSync(directory)) ?? []).map((name) => join(directory, name));
}

function textOf(file: string): string {
  return unlessThrown(() => readFileSync(file, 'utf8')) ?? '';
}

/** Returns each certificate once, without the invalid ones: OpenSSL would ignore all that follow such a one. */
function validCertificatesIn(texts: readonly string[]): string[] {
  const blocks = texts.flatMap(
    (text) => text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [],
  );
  const valid = [...new Set(blocks)].flatMap(
    (block) => unlessThrown(() => new X509Certificate(block).toString()) ?? [],
  );
  return [...new Set(valid)];
}

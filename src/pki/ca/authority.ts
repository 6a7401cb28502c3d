// The cluster's authorities: a root, which agents pin, and below it an issuing CA, which signs. Both are created
// together as one generation, in a subdirectory named after the issuing CA's id.
// Guarantees: a generation is written atomically, with key mode 0600, and never overwritten; it is refused if other
// users can read a key, a key does not match its certificate, or the root did not issue the CA. The key of the root is
// never in the directory: no program needs it. The root of an external CA is its anchor, which has the key of that CA
// (ADR 43).
import { type KeyObject, X509Certificate } from 'node:crypto';
import { chown, open, readdir, readFile, rename, rm, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { commandLine } from '#model/core/advice.ts';
import { makeDirectory } from '#platform/system/files.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import { fingerprintSha256, readCertificate, readCertificates } from '#pki/x509/certificate.ts';
import { keyUsageBits } from '#pki/x509/extensions.ts';
import { anchoredCluster, type Authority, issueAuthority, wholeChainOf } from './issue.ts';
import { caIdOf, isEncrypted, isP256, readPrivateKey, writePrivateKey } from '#pki/x509/keys.ts';
import { writePem } from '#pki/x509/pem.ts';

/** An authority whose key may be kept elsewhere. */
export type RootAuthority = Omit<Authority, 'key'> & { key?: KeyObject };

/** One generation. */
export interface Authorities {
  clusterId: string;
  root: RootAuthority;
  issuing: Authority;
}

/** File names of a generation. */
export const authorityFiles = {
  rootCert: 'root.crt',
  issuingCert: 'issuing.crt',
  issuingKey: 'issuing.key',
} as const;

/** Creates a root and an issuing CA, valid for ten years. `now`: milliseconds since 1970. */
export function createAuthorities({
  clusterId,
  now,
}: {
  clusterId: string;
  now: number;
}): Authorities & { root: Authority } {
  const root = issueAuthority(undefined, { clusterId, name: 'root CA', pathLength: 1, now });
  const issuing = issueAuthority(root, { clusterId, name: 'issuing CA', pathLength: 0, now });
  return { clusterId, root, issuing };
}

/** Returns the generation with these contents of its files. It checks nothing: `loadGeneration` does. */
export function generationOf(rootPem: string, issuingPem: string, key: KeyObject): Authorities {
  const certificate = new X509Certificate(rootPem);
  const clusterId = clusterOf(certificate) ?? '';
  const caId = caIdOf(key);
  const root = { certPem: rootPem, certificate, caId: rootIdOf(certificate) };
  if (anchoredCluster(certificate) === undefined) {
    const issuing = { certPem: issuingPem, certificate: new X509Certificate(issuingPem), key, caId };
    return { clusterId, root, issuing };
  }
  // An external CA: `rootPem` is its anchor, a self-signed certificate for its own key. `issuingPem` has the PKI's
  // chain, which ends with the PKI's root.
  const chain = readCertificates(issuingPem).map((bytes) => writePem(bytes, 'CERTIFICATE'));
  const issuing = { externalRootPem: chain.pop() ?? '', certPem: chain.join(''), certificate, key, caId };
  return { clusterId, root, issuing };
}

/**
 * Returns the id of a root. That of an anchor is from its fingerprint, as the id of its key belongs to the issuing CA.
 */
export function rootIdOf(root: X509Certificate): string {
  return anchoredCluster(root) === undefined ? caIdOf(root.publicKey) : fingerprintSha256(root.raw).slice(0, 16);
}

/** How to protect the keys of a generation. By default they are unencrypted. */
export interface SaveOptions {
  /** Encrypts the keys. */
  passphrase?: string | undefined;
  /** The file for the root's key; absent: that key is not saved. */
  rootOut?: string | undefined;
}

/**
 * Adds a generation to a CA directory, which it creates if needed (0700). Resolves to the new subdirectory. Throws
 * `already_exists` instead of overwriting.
 */
export async function saveAuthorities(
  caDir: string,
  { root, issuing }: Authorities,
  { passphrase, rootOut }: SaveOptions = {},
): Promise<string> {
  const dir = join(caDir, issuing.caId);
  if (await stat(dir).catch(() => undefined))
    throw new PhotonError('already_exists', 'this generation of the CA already exists', { where: dir });
  // Readers ignore names with a dot.
  const temporary = join(caDir, `.${issuing.caId}.tmp`);
  makeDirectory(temporary);
  try {
    await writeNew(join(temporary, authorityFiles.rootCert), root.certPem, 0o644);
    await writeNew(join(temporary, authorityFiles.issuingCert), wholeChainOf(issuing), 0o644);
    await writeNew(join(temporary, authorityFiles.issuingKey), writePrivateKey(issuing.key, passphrase), 0o600);
    if (root.key && rootOut !== undefined) await writeNew(rootOut, writePrivateKey(root.key, passphrase), 0o600);
    await matchOwner(temporary, caDir);
    await rename(temporary, dir);
  } catch (thrown) {
    await rm(temporary, { recursive: true, force: true });
    throw thrown instanceof PhotonError ? thrown : notWritten(caDir, thrown);
  }
  return dir;
}

/** Gives a directory and its files to the owner of `parent`, if this process is root. */
async function matchOwner(dir: string, parent: string): Promise<void> {
  if (process.getuid?.() !== 0) return;
  const { uid, gid } = await stat(parent);
  for (const name of ['', ...(await readdir(dir))]) await chown(join(dir, name), uid, gid);
}

function notWritten(where: string, thrown: unknown): PhotonError {
  const { code, path = where } = thrown as NodeJS.ErrnoException;
  return refused(path, `could not be written: ${code ?? String(thrown)}`, 'Choose a directory that you can write to');
}

/** Returns the ids of the issuing CAs in a CA directory. Throws `invalid_config` if it is unreadable. */
export async function listGenerations(caDir: string): Promise<string[]> {
  const names = await readdir(caDir).catch((error: unknown) => {
    throw refused(caDir, `could not be read: ${(error as NodeJS.ErrnoException).code ?? String(error)}`, createAdvice);
  });
  return names.filter((name) => /^[0-9a-f]{16}$/.test(name)).sort();
}

/**
 * Checks whether a CA directory is readable, and has a generation of this cluster. Reads no key, and so needs no
 * passphrase.
 */
export async function hasGenerationOf(caDir: string, clusterId: string): Promise<boolean> {
  const ids = await listGenerations(caDir).catch(() => []);
  const roots = await Promise.allSettled(ids.map((id) => loadCertificate(join(caDir, id, authorityFiles.rootCert))));
  return roots.some((result) => result.status === 'fulfilled' && clusterOf(result.value.certificate) === clusterId);
}

/** Reads all generations of a CA directory, oldest first: at least one, and of one cluster. Throws `invalid_config`. */
export async function loadAuthorities(caDir: string, passphrase?: string): Promise<[Authorities, ...Authorities[]]> {
  const found: Authorities[] = [];
  for (const caId of await listGenerations(caDir)) found.push(await loadGeneration(join(caDir, caId), passphrase));
  const [first, ...others] = found.sort(byAge);
  if (!first) throw noGeneration(caDir);
  const other = others.find(({ clusterId }) => clusterId !== first.clusterId);
  if (other)
    throw refused(
      join(caDir, other.issuing.caId),
      `belongs to the cluster ${other.clusterId}, but other generations belong to ${first.clusterId}`,
    );
  return [first, ...others];
}

/** Compares two generations by their age, the oldest first. All have the same lifetime, but not the same backdating. */
export function byAge(a: Authorities, b: Authorities): number {
  return a.issuing.certificate.validToDate.getTime() - b.issuing.certificate.validToDate.getTime();
}

/** Checks whether a generation can still issue certificates. An expired one stays in the directory. */
export function isUnexpired({ issuing }: Authorities, nowMs: number): boolean {
  return nowMs < issuing.certificate.validToDate.getTime();
}

/** Returns the `invalid_config` error for a CA directory without a CA, with advice. */
export function noGeneration(caDir: string): PhotonError {
  return new PhotonError('invalid_config', 'contains no CA', {
    where: caDir,
    expected: `a subdirectory named after the id of an issuing CA, with ${authorityFiles.rootCert}, ${authorityFiles.issuingCert} and ${authorityFiles.issuingKey}`,
    next: createAdvice,
  });
}

/** Reads one generation and checks that its parts match. Throws `invalid_config`. */
export async function loadGeneration(dir: string, passphrase?: string): Promise<Authorities> {
  const root = await loadCertificate(join(dir, authorityFiles.rootCert));
  const isExternal = anchoredCluster(root.certificate) !== undefined;
  const issuingFile = join(dir, authorityFiles.issuingCert);
  // The root of an external CA is its anchor: a self-signed certificate with the name and the key of the issuing CA.
  const issuing = isExternal ? root : await loadCertificate(issuingFile);
  if (!root.certificate.checkIssued(root.certificate) || !root.certificate.verify(root.certificate.publicKey)) {
    throw refused(join(dir, authorityFiles.rootCert), 'the certificate is not self-signed, so it is not a root');
  }
  if (!issuing.certificate.checkIssued(root.certificate) || !issuing.certificate.verify(root.certificate.publicKey)) {
    throw refused(issuingFile, 'the certificate was not issued by root.crt');
  }
  if (basename(dir) !== issuing.caId)
    throw refused(dir, `contains the issuing CA ${issuing.caId}, so it must have that name`);
  const clusterId = clusterOf(root.certificate);
  if (clusterId === undefined || clusterId !== clusterOf(issuing.certificate))
    throw refused(issuingFile, 'root and issuing CA must name the same cluster as their organization');
  const key = await loadKey(join(dir, authorityFiles.issuingKey), issuing.certificate, passphrase);
  if (!isExternal) return { clusterId, root, issuing: { ...issuing, key } };
  const chain = await readFile(issuingFile, 'utf8').catch(() => '');
  const generation = unlessThrown(() => generationOf(root.certPem, chain, key));
  if (generation && unlessThrown(() => new X509Certificate(generation.issuing.certPem).checkPrivateKey(key)))
    return generation;
  throw refused(issuingFile, 'the file must contain the certificate of this CA, then its issuers up to their root');
}

/** Reads a file that only its owner may read. Otherwise throws `invalid_config`. */
export async function readSecretFile(path: string, maxBytes: number, next?: string): Promise<string> {
  await using file = await open(path, 'r').catch((error: unknown) => {
    throw refused(path, `could not be read: ${(error as NodeJS.ErrnoException).code ?? String(error)}`, next);
  });
  // Check the open file, not the path, which could change in between.
  const { mode, size } = await file.stat();
  if ((mode & 0o077) !== 0) {
    const found = (mode & 0o777).toString(8).padStart(4, '0');
    throw new PhotonError('invalid_config', `other users can access this secret: its mode is ${found}`, {
      where: path,
      expected: '0600',
      next: `chmod 600 ${path}`,
    });
  }
  if (size > maxBytes) throw refused(path, `has ${size} bytes, more than ${maxBytes}`, next);
  return await file.readFile('utf8');
}

/** Creates a file; fails if it exists. */
export async function writeNew(path: string, content: string, mode: number): Promise<void> {
  await using file = await open(path, 'wx', mode).catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST')
      throw new PhotonError('already_exists', 'the file already exists', { where: path });
    throw error;
  });
  await file.writeFile(content);
  await file.chmod(mode);
  await file.sync();
}

/** Reads the certificate of a CA from a file. Throws unless that has exactly one, of an authority with a P-256 key. */
async function loadCertificate(path: string): Promise<{ certPem: string; certificate: X509Certificate; caId: string }> {
  const pem = await readFile(path, 'utf8').catch((error: unknown) => {
    throw refused(path, `could not be read: ${(error as NodeJS.ErrnoException).code ?? String(error)}`);
  });
  try {
    const [bytes, ...more] = readCertificates(pem);
    if (!bytes || more.length > 0) throw new Error('the file must contain exactly one certificate');
    const facts = readCertificate(bytes);
    if (!facts.basicConstraints?.authority || !facts.keyUsage?.has(keyUsageBits.keyCertSign))
      throw new Error('the certificate does not belong to an authority');
    const certificate = new X509Certificate(bytes);
    if (!isP256(certificate.publicKey)) throw new Error('the key is not on the curve P-256');
    return { certPem: writePem(bytes, 'CERTIFICATE'), certificate, caId: caIdOf(certificate.publicKey) };
  } catch (error) {
    throw refused(path, asPhotonError(error).message);
  }
}

async function loadKey(path: string, certificate: X509Certificate, passphrase: string | undefined): Promise<KeyObject> {
  const pem = await readSecretFile(path, 8192);
  let key: KeyObject;
  try {
    key = readPrivateKey(pem, passphrase);
  } catch (error) {
    throw refused(path, asPhotonError(error).message, isEncrypted(pem) ? passphraseAdvice : restoreAdvice);
  }
  if (!certificate.checkPrivateKey(key)) throw refused(path, 'does not match the certificate in the same directory');
  return key;
}

/**
 * Returns the cluster id, from an anchor or from the organization of the subject. It is a DNS label, so node's text
 * needs no unescaping.
 */
export function clusterOf(certificate: X509Certificate): string | undefined {
  return anchoredCluster(certificate) ?? /^O=([a-z0-9-]+)$/m.exec(certificate.subject)?.[1];
}

const passphraseAdvice = 'Provide the passphrase of the CA: in a file, in the environment or as a systemd credential';
const createAdvice = `Use the machine of a controller, and name its CA directory with --ca-dir. If the cluster has no CA yet: ${commandLine('createCa')}`;
const restoreAdvice = 'Restore the CA directory from its backup, or copy it from another controller';

function refused(where: string, message: string, next = restoreAdvice): PhotonError {
  return new PhotonError('invalid_config', message, { where, next });
}

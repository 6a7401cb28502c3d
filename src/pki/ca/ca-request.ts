// The request to an external PKI, and the files of its answer.
// Guarantees: each request is for the same key until the cluster uses it. Until then the key is beside the CA
// directory, so neither controllers nor backups copy it.
import { type KeyObject, X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { PhotonError } from '#model/core/errors.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import { caIdOf, generateKey, readPrivateKey, writePrivateKey } from '#pki/x509/keys.ts';
import { fileError, makeDirectory } from '#platform/system/files.ts';
import { type Authorities, loadGeneration, readSecretFile, writeNew } from './authority.ts';
import { externalGeneration, type ExternalRequest } from './external.ts';
import { requestAuthority } from './issue.ts';

/** A CA directory, and the passphrase of its keys. */
interface Place {
  caDir: string;
  passphrase?: string | undefined;
}

const keyFileOf = ({ caDir }: Place): string => join(`${resolve(caDir)}-request`, 'private.key');

async function readKey(place: Place): Promise<KeyObject | undefined> {
  const file = keyFileOf(place);
  return existsSync(file) ? readPrivateKey(await readSecretFile(file, 8192), place.passphrase) : undefined;
}

/** Deletes the key of the request if the CA directory has it. */
export async function closeRequest(place: Place): Promise<void> {
  const key = await readKey(place);
  if (key && existsSync(join(place.caDir, caIdOf(key)))) await rm(dirname(keyFileOf(place)), { recursive: true });
}

/** Throws `invalid_argument` if a request is open: its sender expects an external CA. */
export function refuseOpenRequest(place: Place): void {
  if (!existsSync(keyFileOf(place))) return;
  throw new PhotonError(
    'invalid_argument',
    'a request for an external CA is open, and this command would create a self-signed CA',
    {
      next: `Give the answer of the PKI with --signed-ca FILE. To cancel the request, delete ${dirname(keyFileOf(place))}`,
    },
  );
}

/** A request that was written. `is_repeated`: an earlier run has created its key. */
export interface WrittenRequest {
  csr_file: string;
  key_file: string;
  is_repeated: boolean;
}

/**
 * Writes a request to `file`, and creates its key unless a request is open. Throws `already_exists` rather than replace
 * another kind of file.
 */
export async function writeRequest(place: Place, clusterId: string, file: string): Promise<WrittenRequest> {
  const existingText = await readFile(file, 'utf8').catch(() => '');
  if (existingText !== '' && !existingText.startsWith('-----BEGIN CERTIFICATE REQUEST-----'))
    throw new PhotonError('already_exists', 'the file exists, and is no certificate request', {
      where: file,
      next: 'Name another file',
    });
  const keyFile = keyFileOf(place);
  const existingKey = await readKey(place);
  const key = existingKey ?? generateKey().privateKey;
  makeDirectory(dirname(keyFile));
  if (!existingKey) await writeNew(keyFile, writePrivateKey(key, place.passphrase), 0o600);
  await writeFile(file, requestAuthority(clusterId, key)).catch(async (thrown: unknown) => {
    if (!existingKey) await rm(dirname(keyFile), { recursive: true });
    throw fileError(file, thrown);
  });
  return { csr_file: resolve(file), key_file: keyFile, is_repeated: existingKey !== undefined };
}

/** Describes a request and the next steps. `command`: the command line that takes the answer. */
export function describeRequest(
  { csr_file: csr, is_repeated: isRepeated, key_file: key }: WrittenRequest,
  command: string,
): string {
  return `wrote the certificate request ${csr}
Its private key ${isRepeated ? 'is still that of the earlier request' : 'stays on this machine'}: ${key}

Have your PKI sign it as a subordinate CA: CA:TRUE, keyCertSign, valid for years. Then, with the certificate and its chain up to the root:
  ${command} --signed-ca FILE...
`;
}

/** Reads certificates from files in PEM, with any text between them, or in DER. Throws `invalid_argument`. */
export async function readAnswer(files: readonly string[]): Promise<X509Certificate[]> {
  const read = async (file: string): Promise<X509Certificate[]> => {
    const bytes = await readFile(file).catch((thrown: NodeJS.ErrnoException) => {
      throw new PhotonError('invalid_argument', `could not be read: ${thrown.code}`, { where: file });
    });
    const blocks = bytes.toString().match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [bytes];
    const found = unlessThrown(() => blocks.map((block) => new X509Certificate(block)));
    if (found) return found;
    throw new PhotonError('invalid_argument', 'is not a certificate in PEM or DER', {
      where: file,
      next: 'Name the answer of the PKI. To convert a .p7b file: openssl pkcs7 -print_certs -in FILE, with -inform DER if it is binary',
    });
  };
  return (await Promise.all(files.map(read))).flat();
}

/** Returns the generation of the CA directory that has the key of one of these certificates; undefined if none has. */
export async function findAnswered(
  { caDir, passphrase }: Place,
  answer: readonly X509Certificate[],
): Promise<Authorities | undefined> {
  const dir = answer.map(({ publicKey }) => join(caDir, caIdOf(publicKey))).find((path) => existsSync(path));
  return dir === undefined ? undefined : loadGeneration(dir, passphrase);
}

/**
 * Checks whether the CA directory already has the certificate that the PKI has returned. A renewed certificate for the
 * same key does not count.
 */
export async function hasAnswer(place: Place, answer: readonly X509Certificate[]): Promise<boolean> {
  const saved = await findAnswered(place, answer);
  return saved !== undefined && answer.some(({ raw }) => raw.equals(new X509Certificate(saved.issuing.certPem).raw));
}

/** Returns the generation for the answer to the open request. Writes nothing. Throws `invalid_argument`. */
export async function acceptAnswer(
  place: Place,
  answer: readonly X509Certificate[],
  request: Omit<ExternalRequest, 'key'>,
): Promise<Authorities> {
  const key = await readKey(place);
  if (key) return externalGeneration(answer, { ...request, key });
  throw new PhotonError('invalid_argument', 'this machine has no open request', {
    where: keyFileOf(place),
    next: 'Use the machine that wrote the request, or write a new one with --ca-csr FILE',
  });
}

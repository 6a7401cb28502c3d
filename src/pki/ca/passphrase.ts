// Reads the passphrase of a CA's keys: from a file, else from the environment, else from a systemd credential.
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { PhotonError } from '#model/core/errors.ts';
import { readSecretFile } from './authority.ts';

const credential = 'photoncloud-ca-passphrase';

/**
 * Reads the passphrase of the CA's keys from a file, the environment or a systemd credential. Returns undefined if
 * there is none: the keys are then not encrypted. Throws `invalid_config` if the file is unusable or empty.
 */
export async function readPassphrase(
  env: Readonly<Record<string, string | undefined>>,
  file?: string,
): Promise<string | undefined> {
  const configured = file === undefined ? env['PHOTONCLOUD_CA_PASSPHRASE'] : await readSecretFile(file, 4096);
  const found = configured || (await readCredential(env['CREDENTIALS_DIRECTORY']));
  const line = found?.replace(/\r?\n$/, '');
  if (file !== undefined && !line)
    throw new PhotonError('invalid_config', 'contains no passphrase', { where: file, expected: 'one line' });
  return line || undefined;
}

/**
 * Reads the passphrase from a systemd credential. It does not check the file's mode, as systemd controls the access.
 */
async function readCredential(directory: string | undefined): Promise<string | undefined> {
  return directory === undefined ? undefined : readFile(join(directory, credential), 'utf8').catch(() => undefined);
}

// Reads the CA directory of a controller's machine, for doctor.
import { access, constants, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { authorityFiles, listGenerations, loadGeneration } from '#pki/ca/authority.ts';
import { isEncrypted } from '#pki/x509/keys.ts';
import type { DirectoryFacts } from '#plan/explain/doctor/facts.ts';
import { known } from '#ops/store/known.ts';
import { secretsBelow } from './key-files.ts';

/** Reads the facts of a CA directory. Throws if the directory can't be read. */
export async function gatherAuthorities(path: string, passphrase: string | undefined): Promise<DirectoryFacts> {
  const { uid } = await stat(path);
  await access(path, constants.R_OK);
  const generations: DirectoryFacts['generations'] = new Map(
    await Promise.all(
      (await listGenerations(path)).map(
        async (caId) => [caId, await known(() => problemOf(join(path, caId), passphrase))] as const,
      ),
    ),
  );
  return { path, uid, secrets: await known(() => secretsBelow(path)), generations };
}

/** Returns why a generation of the CA can't be loaded, if it can't. Throws if this user can't check it. */
async function problemOf(generation: string, passphrase: string | undefined): Promise<string | undefined> {
  const keyFile = join(generation, authorityFiles.issuingKey);
  // A key that this user can't read is not a fault of the CA: throws, so that doctor reports the state as unknown.
  await access(keyFile, constants.R_OK);
  if (passphrase === undefined && isEncrypted(await readFile(keyFile, 'utf8')))
    throw new PhotonError('invalid_argument', 'its key is encrypted', {
      next: 'set PHOTONCLOUD_CA_PASSPHRASE to the passphrase',
    });
  try {
    await loadGeneration(generation, passphrase);
    return undefined;
  } catch (thrown) {
    return asPhotonError(thrown).message;
  }
}

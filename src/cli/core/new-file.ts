// Writes the files that a command can create only once, such as one with a private key.
// Guarantees: never overwrites a file, and only the owner can read a new one.
import { access, constants, lstat, writeFile } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { PhotonError } from '#model/core/errors.ts';
import { fileError, makeDirectory } from '#platform/system/files.ts';

/**
 * Throws if the path names a directory or an existing file, or if its directory can't be written. It creates the
 * directory. Call it before the change of the cluster: afterwards, the command can't run again to write the file.
 */
export async function refuseToOverwrite(file: string): Promise<void> {
  const name = file.slice(file.lastIndexOf('/') + 1);
  if (['', '.', '..'].includes(name))
    throw new PhotonError('invalid_argument', 'this path names a directory, and the command writes a file', {
      where: file,
      next: 'Add the name of a new file to it',
    });

  if (await lstat(file).catch(() => undefined))
    throw new PhotonError('already_exists', 'the file exists already, and this command never overwrites', {
      where: file,
      next: 'Choose another path, or rename the file',
    });

  const directory = dirname(resolve(file));
  makeDirectory(directory);
  await access(directory, constants.W_OK).catch((thrown: unknown) => {
    throw fileError(directory, thrown);
  });
}

/** Creates a file that only its owner can read. Rejects if it exists. */
export function writeNewFile(file: string, text: string): Promise<void> {
  return writeFile(file, text, { flag: 'wx', mode: 0o600, flush: true });
}

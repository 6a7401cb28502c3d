// Writes an exported stack to this machine.
// Guarantees: writes only below a directory that was empty, and that only this user can enter, whatever a deployer has
// put into the stack. Writes no git repository: a prompt or an editor would run the commands in its configuration.
import { chmod, mkdir, readdir, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { Readable } from 'node:stream';
import type { ExportedProject } from '#compose/export.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { isWithin } from '#model/core/path.ts';
import { unpack } from '#cli/apps/cp/unpack.ts';

/**
 * Writes the files and archives of an exported stack into `target`, without anything that would make a git repository.
 * Returns the directory in which to run Docker Compose, and warnings about what is left out. Throws `invalid_argument`
 * unless `target` is missing or empty.
 */
export async function writeProject(
  target: string,
  project: ExportedProject,
): Promise<{ directory: string; warnings: string[] }> {
  const warnings = [...project.warnings];
  const entries = await readdir(target).catch(({ code }: NodeJS.ErrnoException) => (code === 'ENOENT' ? [] : [code]));
  if (entries.length > 0)
    throw new PhotonError('invalid_argument', `${target} exists, and is no empty directory; nothing was written`, {
      next: 'Name a new directory',
    });
  let hasGit = false;
  const isAllowed = (name: string): boolean => {
    // With a file HEAD, any directory can be a repository.
    const isOfGit = name.split('/').some((part) => part.toLowerCase() === '.git' || part === 'HEAD');
    hasGit ||= isOfGit;
    return !isOfGit;
  };
  const pathOf = async (name: string): Promise<string> => {
    const path = resolve(target, name);
    if (!isWithin(path, resolve(target))) throw new Error(`${name} is outside of it`);
    await mkdir(dirname(path), { recursive: true });
    return path;
  };
  try {
    await mkdir(target, { recursive: true });
    // The files keep their modes, because containers read them as other users.
    await chmod(target, 0o700);
    // No link that `unpack` creates leads out of its archive.
    for (const { base64, path } of project.archives
      .filter((archive) => isAllowed(archive.path))
      .sort((a, b) => a.path.length - b.path.length))
      await unpack(Readable.from([Buffer.from(base64, 'base64')]), {
        targetOf: () => pathOf(path),
        skip: (name, why) => warnings.push(`The export lacks ${name.replace(/^[^/]*/, () => path)}: ${why}`),
        // A later file would be written through a link.
        filter: ({ linkname, name }) => isAllowed(name) && isAllowed(linkname ?? ''),
      });
    for (const { base64, mode, path } of project.files.filter((file) => isAllowed(file.path))) {
      const file = await pathOf(path);
      await writeFile(file, base64, 'base64');
      await chmod(file, Number.parseInt(mode, 8) & 0o775);
    }
  } catch (thrown) {
    throw new PhotonError(
      'process_failed',
      `could not write all files to ${target}: ${asPhotonError(thrown).message}`,
      { cause: thrown },
    );
  }
  if (hasGit)
    warnings.push('The export lacks .git and files named HEAD, by which git could run commands of a deployer');
  return { directory: join(target, project.directory), warnings };
}

// Packs a directory of this machine for a builder.
// Guarantees: follows no symlink, and sends no file that `fileFilterOf` leaves out. The same files give the same bytes.
import { createReadStream, existsSync, readFileSync } from 'node:fs';
import { lstat, readdir, readlink } from 'node:fs/promises';
import { join, relative, resolve } from 'node:path';
import { pipeline } from 'node:stream/promises';
import tar, { type Pack } from 'tar-stream';
import { archiveRoot } from '#api/agent-protocol.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { type FileFilter, fileFilterOf } from '#model/stacks/ignored-files.ts';
import type { LocalDirectories } from '#ops/stacks/directories.ts';
import { measureArchive } from './local-directories.ts';

/** Returns the directories of this machine as contexts of builds. `secretFiles` stay here, like `.env`. */
export function buildContexts(secretFiles: readonly string[]): LocalDirectories {
  const read = (path: string) => readContext(path, secretFiles);
  return {
    read,
    measure: (path) => measureArchive(path, read(path), 'Name large files in .dockerignore'),
    isMissing: () => Promise.resolve(false),
    writers: () => Promise.resolve([]),
  };
}

/** Returns the filter for a directory. It throws if a file with rules is unreadable. */
export function filterOf(root: string, secretFiles: readonly string[] = []): FileFilter {
  const read = (path: string) => (existsSync(join(root, path)) ? readFileSync(join(root, path), 'utf8') : undefined);
  const { enters, sends } = fileFilterOf(read);
  const secretPaths = secretFiles.map((name) => relative(root, resolve(name)));
  return { enters, sends: (path, isDirectory) => !secretPaths.includes(path) && sends(path, isDirectory) };
}

/** Yields the paths to send below a directory, in order. A directory comes before its content. */
async function* pathsIn(root: string, directory: string, filter: FileFilter): AsyncGenerator<string> {
  const entries = await readdir(join(root, directory), { withFileTypes: true });
  for (const entry of entries.toSorted((a, b) => (a.name < b.name ? -1 : 1))) {
    const path = join(directory, entry.name);
    const below = entry.isDirectory() && filter.enters(path) ? await Array.fromAsync(pathsIn(root, path, filter)) : [];
    if (below.length > 0 || filter.sends(path, entry.isDirectory())) yield path;
    yield* below;
  }
}

/** Adds a file, directory or symlink to the archive. Sockets and devices are left out. */
async function addEntry(archive: Pack, root: string, path: string): Promise<void> {
  const source = join(root, path);
  const stats = await lstat(source);
  const header = { name: `${archiveRoot}/${path}`, mode: stats.mode & 0o777, mtime: new Date(0) };
  if (stats.isDirectory()) archive.entry({ ...header, type: 'directory' });
  else if (stats.isSymbolicLink()) archive.entry({ ...header, type: 'symlink', linkname: await readlink(source) });
  else if (stats.isFile()) {
    const entry = archive.entry({ ...header, type: 'file', size: stats.size });
    await pipeline(createReadStream(source), entry as unknown as NodeJS.WritableStream);
  }
}

async function* readContext(root: string, secretFiles: readonly string[]): AsyncGenerator<Uint8Array> {
  const archive = tar.pack();
  const fill = async (): Promise<void> => {
    archive.entry({ name: `${archiveRoot}/`, type: 'directory', mtime: new Date(0) });
    for await (const path of pathsIn(root, '', filterOf(root, secretFiles))) await addEntry(archive, root, path);
    archive.finalize();
  };
  fill().catch((thrown: unknown) => archive.destroy(thrown as Error));

  try {
    yield* archive as AsyncIterable<Buffer>;
  } catch (thrown) {
    throw new PhotonError('invalid_argument', `could not send ${root}: ${asPhotonError(thrown).message}`, {
      next: 'Fix this, or name the file in .dockerignore',
    });
  }
}

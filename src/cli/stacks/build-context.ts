// Packs a directory of this machine for a builder.
// Guarantees: follows no symlink, and sends no file that `.dockerignore` names. The same files give the same bytes.
import { createReadStream } from 'node:fs';
import { lstat, readdir, readFile, readlink } from 'node:fs/promises';
import { join, relative, resolve } from 'node:path';
import { pipeline } from 'node:stream/promises';
import dockerignore from '@balena/dockerignore';
import tar, { type Pack } from 'tar-stream';
import { archiveRoot } from '#api/agent-protocol.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { staysLocal } from '#model/stacks/app-files.ts';
import type { LocalDirectories } from '#ops/stacks/directories.ts';
import { measureArchive } from './local-directories.ts';

interface Selection {
  /** The user's Dockerfile may copy any file, so only `.dockerignore` leaves some out. */
  hasDockerfile: boolean;
  /** They have secrets, like `.env`. */
  envFiles: readonly string[];
}

/** Both take a relative path. */
interface Filter {
  sends: (path: string) => boolean;
  /** Whether anything below a directory can be sent. */
  enters: (path: string) => boolean;
}

/** Returns the directories of this machine as contexts of builds. */
export function buildContexts(selection: Selection): LocalDirectories {
  const read = (path: string) => readContext(path, selection);
  return {
    read,
    measure: (path) => measureArchive(path, read(path), 'Name large files in .dockerignore'),
    isMissing: () => Promise.resolve(false),
    writers: () => Promise.resolve([]),
  };
}

async function filterOf(root: string, { envFiles, hasDockerfile }: Selection): Promise<Filter> {
  const rules = await readFile(join(root, '.dockerignore'), 'utf8').catch((error: NodeJS.ErrnoException) =>
    error.code === 'ENOENT' ? '' : Promise.reject(error),
  );
  // The types of the package describe another kind of module than it is.
  const createIgnore = dockerignore as unknown as typeof dockerignore.default;
  const ignored = createIgnore({ ignorecase: false }).add(rules);
  const secretFiles = envFiles.map((name) => relative(root, resolve(name)));

  const isLocal = (path: string): boolean => !hasDockerfile && (staysLocal(path) || secretFiles.includes(path));
  const sends = (path: string): boolean => /^[Dd]ockerfile$/.test(path) || (!isLocal(path) && !ignored.ignores(path));
  // A rule with `!` may name a file in an ignored directory.
  const hasExceptions = /^!/m.test(rules);
  return { sends, enters: (path) => sends(path) || (hasExceptions && !isLocal(path)) };
}

/** Yields the paths to send below a directory, in order. A directory comes before its content. */
async function* pathsIn(root: string, directory: string, filter: Filter): AsyncGenerator<string> {
  const entries = await readdir(join(root, directory), { withFileTypes: true });
  for (const entry of entries.toSorted((a, b) => (a.name < b.name ? -1 : 1))) {
    const path = join(directory, entry.name);
    const below = entry.isDirectory() && filter.enters(path) ? await Array.fromAsync(pathsIn(root, path, filter)) : [];
    if (below.length > 0 || filter.sends(path)) yield path;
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

async function* readContext(root: string, selection: Selection): AsyncGenerator<Uint8Array> {
  const archive = tar.pack();
  const fill = async (): Promise<void> => {
    archive.entry({ name: `${archiveRoot}/`, type: 'directory', mtime: new Date(0) });
    for await (const path of pathsIn(root, '', await filterOf(root, selection))) await addEntry(archive, root, path);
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

// Reads a file or a directory of this machine as an archive. Follows no link.
import { createReadStream } from 'node:fs';
import { lstat, readdir, readlink } from 'node:fs/promises';
import { join } from 'node:path';
import type { Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import tar, { type Pack } from 'tar-stream';
import type { UnpackOptions } from './unpack.ts';

/**
 * Writes the archive of `path`. `name`: its name there; empty for only a directory's content. Throws the errors of the
 * file system.
 */
export async function pack(path: string, name: string, target: Writable, skip: UnpackOptions['skip']): Promise<void> {
  const archive = tar.pack();
  const fill = async (): Promise<void> => {
    await add(archive, path, name, skip);
    archive.finalize();
  };
  await Promise.all([pipeline(archive, target), fill()]);
}

/** Adds a file, a symlink, or a directory with all below it to a tar archive. Reports other types to `skip`. */
async function add(archive: Pack, path: string, name: string, skip: UnpackOptions['skip']): Promise<void> {
  const stats = await lstat(path);
  const header = { name, mode: stats.mode & 0o7777, mtime: stats.mtime };
  if (stats.isDirectory()) {
    if (name !== '') archive.entry({ ...header, type: 'directory' });
    for (const entry of await readdir(path)) await add(archive, join(path, entry), join(name, entry), skip);
  } else if (stats.isSymbolicLink()) archive.entry({ ...header, type: 'symlink', linkname: await readlink(path) });
  else if (!stats.isFile()) skip(path, 'it is not a file, directory or symlink');
  else {
    const { promise: written, reject, resolve } = Promise.withResolvers<void>();
    const entry = archive.entry({ ...header, type: 'file', size: stats.size }, (error) =>
      error ? reject(error) : resolve(),
    );
    await Promise.all([pipeline(createReadStream(path), entry), written]);
  }
}

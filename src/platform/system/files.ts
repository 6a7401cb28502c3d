// Files on the local disk.
// Guarantees: a write is atomic, even after a power failure; new directories have mode 0700, or 0750 with a group.
import { chmodSync, chownSync, type Dirent, existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { lstat, open, opendir, rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { type ErrorCode, PhotonError } from '#model/core/errors.ts';
import { nextStep } from '#model/explain/advice.ts';
import type { Files } from '#platform/ports.ts';

/** Errors that an operator can fix: disk space, the configured path, or its owner. */
const codes: Readonly<Record<string, ErrorCode>> = {
  ENOSPC: 'disk_full',
  EDQUOT: 'disk_full',
  EACCES: 'invalid_config',
  EPERM: 'invalid_config',
  EROFS: 'invalid_config',
  EEXIST: 'invalid_config',
  ENOTDIR: 'invalid_config',
  EISDIR: 'invalid_config',
  ENOENT: 'invalid_config',
  ENAMETOOLONG: 'invalid_config',
};

/** Returns the error that operators see for an unusable file or directory. */
export function fileError(path: string, thrown: unknown): PhotonError {
  const cause = thrown as NodeJS.ErrnoException;
  const code = codes[cause.code ?? ''] ?? 'internal';
  if (code === 'disk_full')
    return new PhotonError(code, `no space left on this disk (${cause.code})`, {
      facts: { path },
      where: path,
      next: nextStep('disk_full'),
      cause,
    });
  return new PhotonError(code, `could not use this file (${cause.code ?? cause.message})`, {
    facts: { path },
    where: path,
    next: cause.code === 'ENOENT' ? 'Check the path' : 'Check the disk, and the owner and mode of this directory',
    cause,
  });
}

/** Turns an unexpected file error into a PhotonError; returns other errors unchanged. */
export function asFileError(thrown: unknown): unknown {
  const { syscall, path } = thrown as NodeJS.ErrnoException;
  return thrown instanceof Error && syscall !== undefined && path !== undefined ? fileError(path, thrown) : thrown;
}

/**
 * Creates a directory and its parents. Throws PhotonError. Node's `recursive` never returns if an existing parent
 * refuses new entries, as /proc does.
 */
export function makeDirectory(path: string, group?: number): void {
  if (existsSync(path)) return;
  makeDirectory(dirname(path), group);
  try {
    mkdirSync(path, { mode: 0o700 });
    if (group === undefined) return;
    chownSync(path, process.getuid?.() ?? 0, group);
    chmodSync(path, 0o750);
  } catch (thrown) {
    // Another process may have created it first.
    if ((thrown as NodeJS.ErrnoException).code !== 'EEXIST') throw fileError(path, thrown);
  }
}

function missing(thrown: unknown): boolean {
  const { code } = thrown as NodeJS.ErrnoException;
  return code === 'ENOENT' || code === 'ENOTDIR';
}

/** Resolves to `otherwise` if the file or directory does not exist. */
export function unlessMissing<T, U>(reading: Promise<T>, otherwise: U): Promise<T | U> {
  return reading.catch((error: NodeJS.ErrnoException) => (error.code === 'ENOENT' ? otherwise : Promise.reject(error)));
}

let writes = 0;

/**
 * Yields the entries of a directory in no order, and holds only a few of them: an app may have millions. Ends early if
 * the directory cannot be read.
 */
export async function* entriesOf(path: string, encoding: BufferEncoding = 'utf8'): AsyncGenerator<Dirent> {
  try {
    yield* await opendir(path, { bufferSize: 256, encoding });
  } catch {
    // An app may delete it at any time.
  }
}

/** Returns those of the names that a directory has, without listing it. */
export async function namesAmong(path: string, names: readonly string[]): Promise<string[]> {
  const found = await Promise.all(names.map((name) => lstat(`${path}/${name}`).catch(() => undefined)));
  return names.filter((_name, at) => found[at]);
}

/** Flushes a file or a directory to the disk. */
export async function syncPath(path: string): Promise<void> {
  await using handle = await open(path, 'r');
  await handle.sync();
}

/** Replaces a file atomically and durably, through a temporary file in its directory. */
async function writeWhole(path: string, content: string, mode: number, group?: number): Promise<void> {
  const directory = dirname(path);
  makeDirectory(directory, group);
  const temporary = `${path}.${process.pid}.${writes++}.tmp`;
  try {
    const handle = await open(temporary, 'wx', mode);
    try {
      await handle.chmod(mode);
      if (group !== undefined) await handle.chown(process.geteuid?.() ?? 0, group);
      await handle.writeFile(content);
      await handle.sync();
    } finally {
      await handle.close();
    }
    await rename(temporary, path);
  } catch (thrown) {
    await rm(temporary, { force: true });
    throw thrown;
  }
  // Windows, where only the CLI runs, refuses to flush a directory.
  if (process.platform !== 'win32') await syncPath(directory);
}

/**
 * Reads synchronously: for a small file in the page cache, the four trips through the thread pool cost ten times as
 * much as the read.
 */
export const diskFiles: Files = {
  async read(path) {
    try {
      return readFileSync(path, 'utf8');
    } catch (thrown) {
      if (missing(thrown)) return undefined;
      throw fileError(path, thrown);
    }
  },
  async write(path, content, mode, group) {
    try {
      await writeWhole(path, content, mode, group);
    } catch (thrown) {
      throw fileError(path, thrown);
    }
  },
  async remove(path) {
    try {
      await rm(path, { recursive: true, force: true });
    } catch (thrown) {
      throw fileError(path, thrown);
    }
  },
  async rename(from, to) {
    try {
      await rename(from, to);
      await syncPath(dirname(to));
    } catch (thrown) {
      throw fileError(from, thrown);
    }
  },
  async list(path) {
    try {
      const names = readdirSync(path);
      return names.filter((name) => !name.endsWith('.tmp')).sort();
    } catch (thrown) {
      if (missing(thrown)) return [];
      throw fileError(path, thrown);
    }
  },
};

/** Checks whether a directory is empty; false if the agent can't read it. */
export async function isEmpty(path: string): Promise<boolean> {
  const directory = await opendir(path).catch(() => undefined);
  try {
    return (await directory?.read()) === null;
  } finally {
    await directory?.close();
  }
}

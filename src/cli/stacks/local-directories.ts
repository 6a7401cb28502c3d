// Reads directories and files of this machine as archives, with GNU tar.
// Guarantees: an unchanged directory gives the same bytes each time, with owners, modes and times. No link in it is
// followed.
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { lstat, realpath, stat } from 'node:fs/promises';
import { basename, dirname, join, relative } from 'node:path';
import { text } from 'node:stream/consumers';
import { archiveRoot, maxArchiveBytes, singleFile } from '#api/agent-protocol.ts';
import { bytesText } from '#model/core/bytes.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { LocalDirectories } from '#ops/stacks/directories.ts';
import { isWithin } from '#model/core/path.ts';
import { ApiMismatch } from '#plan/apps/instances/engine-api.ts';
import { askEngine } from '#platform/system/engine-request.ts';
import { findProgram } from '#platform/system/exec.ts';
import { unmountedDiskOf } from '#platform/system/fstab.ts';
import type { Environment } from '#cli/core/options.ts';

/** Returns the directories of this machine, and the containers of the Docker that the environment names. */
export function localDirectories(env: Environment): LocalDirectories {
  return {
    measure: (path) => measureArchive(path, read(path)),
    read,
    isMissing,
    writers: (path) => writersOf(path, env),
  };
}

/**
 * Returns an answer of this machine's Docker; undefined if there is none, or it is an error. Throws if no version of
 * the API is common.
 */
export async function askLocalDocker<T>(
  path: string,
  { DOCKER_HOST: host = 'unix:///var/run/docker.sock' }: Environment,
): Promise<T | undefined> {
  if (!host.startsWith('unix://')) return undefined;
  return askEngine<T>(host.slice('unix://'.length), path).catch((error: unknown) =>
    error instanceof ApiMismatch ? Promise.reject(error) : undefined,
  );
}

function unsendable(
  path: string,
  why: string,
  next = 'Fix this, or copy it to a node and deploy there as an operator',
): PhotonError {
  return new PhotonError('invalid_argument', `could not send ${path}: ${why}`, { next });
}

/**
 * Returns the program that packs `path`. Throws `invalid_argument` on another system than Linux without it: BSD's tar
 * lacks our options.
 */
async function gnuTar(path: string): Promise<string> {
  const found = process.platform === 'linux' ? 'tar' : await findProgram('gtar');
  if (found === undefined)
    throw unsendable(path, 'that needs GNU tar as gtar in the PATH (on macOS: brew install gnu-tar)');
  return found;
}

/** Yields a directory or a single file as a tar archive, with its entries sorted by name. */
async function* read(path: string): AsyncGenerator<Uint8Array> {
  const real = await realpath(path).catch(() => path);
  const members = (await stat(real).catch(() => undefined))?.isFile()
    ? [`--transform=s,.*,${archiveRoot}/${singleFile},S`, `--directory=${dirname(real)}`, `./${basename(real)}`]
    : [`--transform=s,^\\.,${archiveRoot},S`, `--directory=${path}`, '.'];
  const args = ['--create', '--file=-', '--format=gnu', '--sort=name', '--numeric-owner', '--no-unquote', ...members];
  const tar = spawn(await gnuTar(path), args, { stdio: ['ignore', 'pipe', 'pipe'] });
  const problem = Promise.all([once(tar, 'close'), text(tar.stderr)]).then(
    ([[code], said]) => (code === 0 ? undefined : (said.split('\n')[0] ?? '')),
    ({ message }: Error) => message,
  );
  try {
    yield* tar.stdout as AsyncIterable<Buffer>;
    const why = await problem;
    if (why !== undefined) throw unsendable(path, why);
  } finally {
    tar.kill();
  }
}

/**
 * Checks whether a path is certainly missing. Returns false if it may be on a disk that fstab (`table`) lists but that
 * is not mounted, even behind a symlink.
 */
export async function isMissing(path: string, table?: string): Promise<boolean> {
  let existingAncestor = path;
  while (await isAbsent(existingAncestor)) existingAncestor = dirname(existingAncestor);
  try {
    return (
      existingAncestor !== path &&
      (await unmountedDiskOf([join(await realpath(existingAncestor), relative(existingAncestor, path))], table)) ===
        undefined
    );
  } catch {
    return false;
  }
}

function isAbsent(path: string): Promise<boolean> {
  return lstat(path).then(
    () => false,
    ({ code }: NodeJS.ErrnoException) => code === 'ENOENT',
  );
}

/** Returns the SHA-256 and the size of a path's tar archive. Throws if that is larger than `maxArchiveBytes`. */
export async function measureArchive(
  path: string,
  archive: AsyncIterable<Uint8Array>,
  advice?: string,
): ReturnType<LocalDirectories['measure']> {
  const hash = createHash('sha256');
  let bytes = 0;
  for await (const chunk of archive) {
    hash.update(chunk);
    if ((bytes += chunk.length) > maxArchiveBytes)
      throw unsendable(path, `it has more than ${bytesText(maxArchiveBytes)}`, advice);
  }
  return { sha256: hash.digest('hex'), bytes };
}

/** Returns the names of this machine's running containers that mount this path, or a part of it, writable. */
async function writersOf(path: string, env: Environment): Promise<string[]> {
  type Container = { Names: string[]; Mounts: { Source: string; RW: boolean }[] | null };
  const containers = (await askLocalDocker<Container[]>('/containers/json', env)) ?? [];
  const paths = [path, await realpath(path)];
  return containers
    .filter(({ Mounts: mounts }) =>
      mounts?.some(({ RW, Source }) => RW && paths.some((path) => isWithin(Source, path))),
    )
    .map(({ Names: [name = ''] }) => name.replace(/^\//, ''));
}

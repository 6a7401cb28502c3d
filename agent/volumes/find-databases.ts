// Finds the databases that the processes of an app use, and reads their identities from the disk (ADR 51).
// Guarantees: sees only what the app sees, follows none of its symlinks, and returns no content of a file but a version.
import { constants, type Stats } from 'node:fs';
import { lstat, open, statfs } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { FindDatabases, FindStoredDatabases } from '#agent/core/interfaces.ts';
import { withHostPath, withRegularFile } from '#agent/grants/host-paths.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { reachablePorts } from '#plan/apps/health/probing.ts';
import { isInUse, serverFiles } from '#plan/backups/dumps.ts';
import type { FoundDatabase } from '#plan/core/node/snapshot.ts';
import { anyCopy } from '#plan/volumes/copy-ids.ts';
import { withoutVarRun } from '#plan/volumes/new-database.ts';
import type { VolumeStore } from '#platform/ports.ts';
import { entriesOf, namesAmong } from '#platform/system/files.ts';
import {
  type KernelProcess,
  kernelProcess,
  listenersBeside,
  listenersOf,
  openFilesOf,
  startedAtMs,
  unixListenersOf,
  withDescendants,
  workingDirectoryOf,
} from '#platform/system/procfs.ts';
import { tmpfs } from './find-copy.ts';

const serverTitle = /postgres|postmaster|mysqld|mariadbd|mongod/;
/** Of a standby of PostgreSQL, also before version 12, and of a member of a Galera cluster. */
const standbyFiles = ['standby.signal', 'recovery.conf', 'grastate.dat'];
/** PostgreSQL 18 keeps its data two directories below the volume. */
const limits = { processes: 128, servers: 16, sockets: 16, levels: 3, directories: 1000, pathDepth: 64, bytes: 256 };

interface IdentityFile {
  kind: string;
  directory: string;
  name: string;
  /** Returns what differs between two databases, and stays for the life of one, also in a copy. */
  identityIn: (beginning: Buffer, modifiedMs: number) => string | undefined;
}

const hexOf = (bytes: Buffer, start: number, end: number): string | undefined =>
  bytes.length < end ? undefined : bytes.toString('hex', start, end);

/** The first file that exists counts. */
const identityFiles: IdentityFile[] = [
  // The system identifier, as pg_controldata prints it.
  { kind: 'postgres', directory: 'global', name: 'pg_control', identityIn: (bytes) => hexOf(bytes, 0, 8) },
  { kind: 'mysql', directory: '', name: 'auto.cnf', identityIn: (bytes) => /server-uuid=\S+/.exec(String(bytes))?.[0] },
  // MariaDB has no UUID of the server, but its engine Aria has one.
  { kind: 'mysql', directory: '', name: 'aria_log_control', identityIn: (bytes) => hexOf(bytes, 4, 20) },
  // MongoDB writes this file once. Moves and backups keep its time.
  { kind: 'mongo', directory: '', name: 'WiredTiger', identityIn: (_bytes, ms) => String(Math.floor(ms / 1000)) },
];

/** Calls `use` with a directory below `root`. Returns undefined if it is missing, too deep, or behind a symlink. */
async function withDirectoryBelow<T>(
  root: string,
  path: string,
  use: (held: string) => Promise<T>,
): Promise<T | undefined> {
  const [name, ...rest] = path.split('/').filter((part) => part !== '' && part !== '..');
  if (name === undefined) return use(root);
  if (rest.length >= limits.pathDepth) return undefined;
  await using handle = await open(`${root}/${name}`, constants.O_DIRECTORY | constants.O_NOFOLLOW).catch(
    () => undefined,
  );
  return handle && (await withDirectoryBelow(`/proc/self/fd/${handle.fd}`, rest.join('/'), use));
}

type Identified = FoundDatabase & { createdMs: number };

/** Reads the beginning of a regular file. */
function readBeginning(path: string): Promise<{ bytes: Buffer; stats: Stats } | undefined> {
  return withRegularFile(path, async ({ held, stats }) => {
    // Otherwise a lease of the app would block one of the agent's few threads for 45 seconds.
    await using handle = await open(held, constants.O_RDONLY | constants.O_NONBLOCK);
    const { buffer, bytesRead } = await handle.read(Buffer.alloc(limits.bytes));
    return { bytes: buffer.subarray(0, bytesRead), stats };
  });
}

async function postgresVersionIn(held: string): Promise<number | undefined> {
  const file = await readBeginning(`${held}/PG_VERSION`);
  const [, major] = /^([1-9]\d{0,2})(\.\d)?\n?$/.exec(String(file?.bytes)) ?? [];
  return major === undefined ? undefined : Number(major);
}

/** Returns the database in the open directory `held`, which the app has at `path`. */
async function databaseIn(held: string, path: string): Promise<Identified | undefined> {
  for (const { directory, identityIn, kind, name } of identityFiles) {
    const file = await withDirectoryBelow(held, directory, (parent) => readBeginning(`${parent}/${name}`));
    const identity = file && identityIn(file.bytes, file.stats.mtimeMs);
    if (!file || identity === undefined) continue;

    const version = kind === 'postgres' ? await postgresVersionIn(held) : undefined;
    const standbyStats = await Promise.all(standbyFiles.map((file) => lstat(`${held}/${file}`).catch(() => undefined)));
    return {
      id: `${kind}.${sha256Hex(identity).slice(0, 16)}`,
      path,
      ...(version !== undefined && { version }),
      isStandby: standbyStats.some((stats) => stats !== undefined),
      isInMemory: (await statfs(held)).type === tmpfs,
      createdMs: file.stats.birthtimeMs,
    };
  }
  return undefined;
}

/** Returns the processes of an app that may be database servers, without the workers of PostgreSQL. */
function serversOf(pid: number): KernelProcess[] {
  const family = withDescendants(pid, limits.processes).flatMap((member) => kernelProcess(member) ?? []);
  const titles = new Map(family.map((member) => [member.pid, member.title]));
  const isWorker = ({ parent, title }: KernelProcess): boolean => title === 'postgres' && titles.get(parent) === title;
  return family.filter((member) => serverTitle.test(member.title) && !isWorker(member)).slice(0, limits.servers);
}

/** Returns the data directory of a server. Only MongoDB does not make it its working directory. */
function dataDirectoryOf({ pid, title }: KernelProcess): string | undefined {
  const lock = '/WiredTiger.lock';
  if (!title.includes('mongod')) return workingDirectoryOf(pid);
  return openFilesOf(pid)
    .find((file) => file.endsWith(lock))
    ?.slice(0, -lock.length);
}

/** Returns the directory of each Unix socket of a server; `unknown` for one that is missing or behind a symlink. */
function socketDirectoriesOf({ pid }: KernelProcess, workingDirectory: string): Promise<string[]> {
  const sockets = unixListenersOf(pid).slice(0, limits.sockets);
  return Promise.all(
    sockets.map(async (socket) => {
      const directory = withoutVarRun(dirname(socket.startsWith('/') ? socket : join(workingDirectory, socket)));
      return (await withDirectoryBelow(`/proc/${pid}/root`, directory, () => Promise.resolve(directory))) ?? 'unknown';
    }),
  );
}

/** Returns the databases near the top of these directories below `root`. */
async function databasesBelow(root: string, directories: readonly string[]): Promise<Identified[]> {
  const found: Identified[] = [];
  const queue = directories.map((path) => ({ path, level: 0 }));
  for (const { level, path } of queue)
    await withDirectoryBelow(root, path, async (held) => {
      const database = await databaseIn(held, path);
      if (database) found.push({ ...database, isOpen: isInUse(await namesAmong(held, serverFiles)) });
      if (level === limits.levels) return;
      for await (const entry of entriesOf(`${held}/`)) {
        if (queue.length >= limits.directories) return;
        if (entry.isDirectory()) queue.push({ path: `${path}/${entry.name}`, level: level + 1 });
      }
    });
  return found;
}

/**
 * Returns a function that finds the databases in a bind mount or a named volume. `named` has the volumes of the node's
 * engine.
 */
export function storedDatabaseFinder(named: VolumeStore | undefined): FindStoredDatabases {
  return async ({ path, seenAt, source }) => {
    const search = async (root: string): Promise<FoundDatabase[]> =>
      (await databasesBelow(root, [path])).map((found) => ({ ...found, path: seenAt + found.path.slice(path.length) }));
    if (source.startsWith('/'))
      return withHostPath({ kind: 'read', path: source, field: 'volumes' }, undefined, ({ held }) => search(held));

    // The directory of a volume with a driver is empty while Docker has not mounted it.
    if ((await named?.identityOf?.(source, false)) === anyCopy) return undefined;
    const directory = (await named?.list(new Set([source])))?.find(({ name }) => name === source)?.path;
    return directory === undefined ? undefined : search(directory);
  };
}

function listensForCallers(pid: number, address: string | undefined): boolean {
  if (!address) return listenersOf(pid).length > 0;
  // Even if that is the only address, as in a trial: the temporary server of an entrypoint may listen there.
  const listeners = listenersBeside(pid, address).filter((listener) => listener.address !== '127.0.0.1');
  return reachablePorts(listeners, address).length > 0;
}

/**
 * Finds the databases that an app's servers use. If this run has created all of them, it also searches the directories
 * `searched` for older, unused ones, which the app may have missed. Returns undefined if the process is unreadable.
 */
export const findDatabases: FindDatabases = async ({ address, pid, searched }) => {
  const main = kernelProcess(pid);
  if (!main || workingDirectoryOf(pid) === undefined) return undefined;
  // First, so that the database of a server that listens is found too.
  const listens = listensForCallers(pid, address);

  const byPath = new Map<string, Identified>();
  let isMainProcess = false;
  for (const server of serversOf(pid)) {
    const path = dataDirectoryOf(server);
    if (path === undefined || byPath.has(path)) continue;
    const database = await withDirectoryBelow(`/proc/${server.pid}/root`, path, (held) => databaseIn(held, path));
    if (database) byPath.set(path, { ...database, socketDirectories: await socketDirectoriesOf(server, path) });
    isMainProcess ||= database !== undefined && server.pid === pid;
  }

  const inUse = [...byPath.values()];
  const isNew = ({ createdMs }: Identified): boolean => createdMs >= startedAtMs(main.startTime);
  const stored = inUse.length > 0 && inUse.every(isNew) ? await databasesBelow(`/proc/${pid}/root`, searched) : [];
  const older = stored.filter((database) => !database.isOpen && !isNew(database) && !byPath.has(database.path));
  return { inUse, older, listens, isServing: inUse.length > 0 && (listens || isMainProcess) };
};

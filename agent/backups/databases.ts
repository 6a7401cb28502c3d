// Finds databases in volumes by their files, whatever the image is called.
// Guarantees: follows no symlink, even if the app swaps one in, and reads only the first bytes of regular files.
import { constants } from 'node:fs';
import { lstat, open, readdir } from 'node:fs/promises';
import { withRegularFile } from '#agent/grants/host-paths.ts';
import type { Copies } from '#agent/volumes/orders/copies.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { OrderVolume } from '#model/volumes/orders.ts';
import { isInUse, kindOfDirectory } from '#plan/backups/dumps.ts';
import type { DatabaseFiles } from '#plan/backups/one-shots.ts';

export interface Databases {
  /** The data directories. Those of a stopped server, as an upgrade leaves them, count only if no other does. */
  servers: DatabaseFiles[];
  /** Whether those are in use. */
  areInUse: boolean;
  /** The main files of SQLite. */
  sqlite: SqliteFile[];
  /** Files that were databases of SQLite, and no longer are. */
  broken: SqliteFile[];
  /** Other files that have a journal of SQLite, but not its header. They may be encrypted. */
  doubtful: SqliteFile[];
}

export type SqliteFile = Omit<DatabaseFiles, 'kind'>;

/** Each level keeps a directory open. */
const mostLevels = 64;
/** From https://sqlite.org/fileformat.html. */
const sqliteFormat = {
  header: Buffer.from('SQLite format 3\0'),
  smallestPageBytes: 512,
  sideFiles: ['-wal', '-shm', '-journal'],
};

/**
 * Returns the databases in these volumes. It skips what it cannot read: the app may delete it, and restic reports any
 * other problem.
 */
export async function findDatabases(
  copies: Pick<Copies, 'withDirectory'>,
  volumes: readonly OrderVolume[],
  signal: AbortSignal,
  wasSqlite: (file: SqliteFile) => boolean = () => false,
): Promise<Databases> {
  const [used, stopped]: [DatabaseFiles[], DatabaseFiles[]] = [[], []];
  const [sqlite, broken, doubtful]: [SqliteFile[], SqliteFile[], SqliteFile[]] = [[], [], []];
  const search = async (held: string, source: string, below: string): Promise<void> => {
    const entries = await readdir(`${held}/`, { withFileTypes: true }).catch(() => []);
    const names = entries.map(({ name }) => name);
    const kind = kindOfDirectory(names);
    if (kind) return void (isInUse(names) ? used : stopped).push({ kind, source, below });
    const files = new Set(entries.flatMap((entry) => (entry.isFile() ? entry.name : [])));
    for (const entry of entries) {
      signal.throwIfAborted();
      const [path, inVolume] = [`${held}/${entry.name}`, `${below}/${entry.name}`];
      if (entry.isFile()) {
        const file = { source, below: inVolume };
        if (await isSqlite(path).catch(() => false)) sqlite.push(file);
        else if (wasSqlite(file)) broken.push(file);
        else if (sqliteFormat.sideFiles.some((ending) => files.has(entry.name + ending))) doubtful.push(file);
      }
      if (!entry.isDirectory() || inVolume.split('/').length > mostLevels) continue;
      await using handle = await open(path, constants.O_DIRECTORY | constants.O_NOFOLLOW).catch(() => undefined);
      if (handle) await search(`/proc/self/fd/${handle.fd}`, source, inVolume);
    }
  };
  for (const volume of volumes) await copies.withDirectory(volume, ({ held }) => search(held, volume.source, ''));
  return { servers: used.length > 0 ? used : stopped, areInUse: used.length > 0, sqlite, broken, doubtful };
}

/** Returns the first of these paths for a message. An app chooses their names. */
function named(paths: readonly string[]): string {
  const first = paths.slice(0, 3).map((path) => path.replaceAll(/\p{Cc}/gu, '?').slice(-200));
  return first.join(', ') + (paths.length > first.length ? ` and ${paths.length - first.length} more` : '');
}

export const sqliteProblems = {
  broken: (paths: readonly string[]): PhotonError =>
    new PhotonError('process_failed', `SQLite can no longer open ${named(paths)}: damaged, emptied or replaced`, {
      next: 'Restore an earlier backup. If the app changed the format on purpose, run one backup with backup.dump: []',
    }),
  doubtful: (paths: readonly string[]): string => `SQLite cannot open ${named(paths)}: damaged or encrypted`,
  apart: 'its SQLite databases are from different moments, so a transaction on several may be torn',
};

async function isSqlite(path: string): Promise<boolean | undefined> {
  const { header, smallestPageBytes } = sqliteFormat;
  const { size } = await lstat(path);
  // So most files need no read. A truncated database can have any size.
  if (size === 0 || (size % smallestPageBytes !== 0 && !/\.(db|sqlite3?)$/.test(path))) return false;
  return withRegularFile(path, async ({ held }) => {
    await using file = await open(held);
    return (await file.read(Buffer.alloc(header.length))).buffer.equals(header);
  });
}

// Finds databases in volumes by their files, whatever the image is called.
// Guarantees: follows no symlink, even if the app swaps one in, and reads only the first bytes of regular files. Its
// memory does not grow with the number of other files.
import { constants } from 'node:fs';
import { lstat, open } from 'node:fs/promises';
import { withRegularFile } from '#agent/grants/host-paths.ts';
import type { Copies } from '#agent/volumes/orders/copies.ts';
import { compareTexts } from '#model/core/compare.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { OrderVolume } from '#model/volumes/orders.ts';
import { isInUse, kindOfDirectory, serverFiles } from '#plan/backups/dumps.ts';
import type { DatabaseFiles } from '#plan/backups/one-shots.ts';
import { entriesOf, namesAmong } from '#platform/system/files.ts';

export interface Databases {
  /** The data directories. Those of a stopped server, as an upgrade leaves them, count only if no other does. */
  servers: DatabaseFiles[];
  /** Whether those are in use. */
  areInUse: boolean;
  /** The data directories of all servers, in use or not. */
  allServers: DatabaseFiles[];
  /** The data directories of MongoDB. Only its official image gets a dump. */
  mongo: SqliteFile[];
  /** The main files of SQLite. */
  sqlite: SqliteFile[];
  /** Files that were databases of SQLite, and no longer are. */
  broken: SqliteFile[];
  /** Other files that have a journal of SQLite, but not its header. They may be encrypted. */
  doubtful: SqliteFile[];
  /** The directories of LevelDB and RocksDB, and the files of Bolt. They get no dump. */
  keyValue: SqliteFile[];
}

export type SqliteFile = Omit<DatabaseFiles, 'kind'>;
type FileRole = 'broken' | 'doubtful' | 'keyValue' | 'mongo' | 'sqlite';

/** Each data directory of MongoDB has it. */
const mongoFile = 'WiredTiger';
/** Each directory of LevelDB or RocksDB has this file, which names its manifest. */
const levelFile = { name: 'CURRENT', header: Buffer.from('MANIFEST-') };
/** It follows the header of the first page. */
const boltMagic = { offset: 16, bytes: Buffer.from('edda0ced', 'hex') };
/** Enough to recognize each format. */
const beginningBytes = 20;

/** Each level keeps a directory open. */
export const maxLevels = 64;
/** Of the paths of all databases together: room for more than 100,000. */
const maxPathCharacters = 16 * 1024 * 1024;
/** From https://sqlite.org/fileformat.html. */
export const sqliteFormat = {
  header: Buffer.from('SQLite format 3\0'),
  minPageBytes: 512,
  sideFiles: ['-wal', '-shm', '-journal'],
};

/**
 * Returns the databases in these volumes. It skips what it cannot read: the app may delete it, and restic reports any
 * other problem. Throws `too_large` if there are too many. `isSearched` selects directories by their path in the volume.
 */
export async function findDatabases(
  copies: Pick<Copies, 'withDirectory'>,
  volumes: readonly OrderVolume[],
  signal: AbortSignal,
  wasSqlite: (file: SqliteFile) => boolean = () => false,
  isSearched: (directory: string) => boolean = () => true,
): Promise<Databases> {
  const used: DatabaseFiles[] = [];
  const stopped: DatabaseFiles[] = [];
  const found: Record<FileRole, SqliteFile[]> = { mongo: [], sqlite: [], broken: [], doubtful: [], keyValue: [] };
  let pathCharacters = 0;
  const note = <T extends SqliteFile>(list: T[], database: T): void => {
    pathCharacters += database.source.length + database.below.length;
    if (pathCharacters > maxPathCharacters) throw tooManyDatabases();
    list.push(database);
  };

  const searchFile = async (held: string, { below, source }: SqliteFile, name: string): Promise<void> => {
    const file = { source, below: `${below}/${name}` };
    const format = await formatOf(held, name);
    if (format === 'sqlite') return note(found.sqlite, file);
    if (wasSqlite(file)) return note(found.broken, file);
    if (name === mongoFile) return note(found.mongo, { source, below });
    if (format === 'level') return note(found.keyValue, { source, below });
    if (format === 'bolt') return note(found.keyValue, file);

    const main = await mainFileOf(held, name);
    if (main === undefined || (await formatOf(held, main)) === 'sqlite') return;
    const mainFile = { source, below: `${below}/${main}` };
    if (!wasSqlite(mainFile)) note(found.doubtful, mainFile);
  };

  const search = async (held: string, source: string, below: string): Promise<void> => {
    const names = await namesAmong(held, serverFiles);
    const kind = kindOfDirectory(names);
    if (kind) return note(isInUse(names) ? used : stopped, { kind, source, below });
    for await (const entry of entriesOf(`${held}/`)) {
      signal.throwIfAborted();
      if (entry.isFile()) await searchFile(held, { source, below }, entry.name);
      const path = `${held}/${entry.name}`;
      const inVolume = `${below}/${entry.name}`;
      if (!entry.isDirectory() || inVolume.split('/').length > maxLevels || !isSearched(inVolume)) continue;
      await using handle = await open(path, constants.O_DIRECTORY | constants.O_NOFOLLOW).catch(() => undefined);
      if (handle) await search(`/proc/self/fd/${handle.fd}`, source, inVolume);
    }
  };

  for (const volume of volumes) await copies.withDirectory(volume, ({ held }) => search(held, volume.source, ''));
  const volumeOrder = volumes.map(({ source }) => source);
  for (const list of [used, stopped, ...Object.values(found)])
    list.sort(
      (a, b) => volumeOrder.indexOf(a.source) - volumeOrder.indexOf(b.source) || compareTexts(a.below, b.below),
    );
  const areInUse = used.length > 0;
  return { ...found, servers: areInUse ? used : stopped, areInUse, allServers: [...used, ...stopped] };
}

/**
 * Returns the name of the main file if `name` is its SQLite side file (`-wal`, `-shm` or `-journal`); undefined
 * otherwise. Of several side files only the first counts, so that a database is found once.
 */
async function mainFileOf(held: string, name: string): Promise<string | undefined> {
  const { sideFiles } = sqliteFormat;
  const ending = sideFiles.find((candidate) => name.endsWith(candidate));
  if (ending === undefined) return undefined;
  const main = name.slice(0, -ending.length);
  const stats = await lstat(`${held}/${main}`).catch(() => undefined);
  const journals = sideFiles.map((candidate) => main + candidate);
  const [first] = await namesAmong(held, journals);
  return stats?.isFile() && first === name ? main : undefined;
}

function tooManyDatabases(): PhotonError {
  return new PhotonError('too_large', 'the volumes have too many databases to copy each of them', {
    next: 'Set backup.dump: [] and backup.stop: true',
  });
}

/** Returns the first of these paths for a message. An app chooses their names. */
export function named(paths: readonly string[]): string {
  const first = paths.slice(0, 3).map((path) => path.replaceAll(/\p{Cc}/gu, '?').slice(-200));
  return first.join(', ') + (paths.length > first.length ? ` and ${paths.length - first.length} more` : '');
}

export const undumpedMongo = (paths: readonly string[]): string => `the MongoDB in ${named(paths)} has no dump`;

export const sqliteProblems = {
  broken: (paths: readonly string[]): PhotonError =>
    new PhotonError('process_failed', `SQLite can no longer open ${named(paths)}: damaged, emptied or replaced`, {
      next: 'Restore an earlier backup. If the app changed the format on purpose, run one backup with backup.dump: []',
    }),
  doubtful: (paths: readonly string[]): string => `SQLite cannot open ${named(paths)}: damaged or encrypted`,
  apart: 'its SQLite databases are from different moments, so a transaction on several may be torn',
};

/** Returns the format of a database's file; undefined for any other file, and for one that is unreadable. */
async function formatOf(held: string, name: string): Promise<'bolt' | 'level' | 'sqlite' | undefined> {
  const beginning = await beginningOfCandidate(held, name).catch(() => undefined);
  const has = (bytes: Buffer, offset = 0) => beginning?.subarray(offset, offset + bytes.length).equals(bytes);

  if (has(sqliteFormat.header)) return 'sqlite';
  if (has(boltMagic.bytes, boltMagic.offset)) return 'bolt';
  return name === levelFile.name && has(levelFile.header) ? 'level' : undefined;
}

/** Reads the beginning of a regular file, if its size or name suits a database. So most files need no read. */
async function beginningOfCandidate(directory: string, name: string): Promise<Buffer | undefined> {
  const path = `${directory}/${name}`;
  const { size } = await lstat(path);
  const hasWholePages = size % sqliteFormat.minPageBytes === 0;
  // A truncated database can have any size.
  const hasKnownName = name === levelFile.name || /\.(db|sqlite3?)$/.test(name);
  if (size === 0 || !(hasWholePages || hasKnownName)) return undefined;

  return withRegularFile(path, async ({ held }) => {
    await using file = await open(held);
    return (await file.read(Buffer.alloc(beginningBytes))).buffer;
  });
}

// The database on disk: one LMDB file, its trees, and the lock of its directory.
// Guarantees: only one process uses it at a time; a damaged file, or one of another format, is refused with what to do
// next, and is not changed.
import { randomBytes } from 'node:crypto';
import { chmodSync, closeSync, constants, existsSync, fsyncSync, openSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { open, type RootDatabase } from 'lmdb';
import { advise, commandName } from '#model/core/advice.ts';
import { lockDirectory } from '#platform/system/directory-lock.ts';
import { fileError, makeDirectory } from '#platform/system/files.ts';
import { PhotonError } from '#model/core/errors.ts';
import { describeFormats, formatIn, formatMisfit, formatVersion } from '#model/store/format.ts';
import { kindOfKey } from '#plan/store/copy-order.ts';
import { isDiskFull, Reserve } from './disk-reserve.ts';
import { checkFile, damaged } from './file.ts';
import type { Tree, Trees } from './history.ts';
import type { LeaseTrees } from './leases.ts';

export const fileName = 'chainfire.lmdb';
const encodings = { keyEncoding: 'binary', encoding: 'binary' } as const;

/** Callers must read the trees from this object each time, never keep them: `shrink` replaces them. */
export interface Data extends Trees, LeaseTrees {
  root: RootDatabase<Buffer, Buffer>;
  meta: Tree;
  auth: Tree;
  readonly file: string;
  readonly reserve: Reserve;
  /** Size of the pages in use. */
  usedBytes(): number;
  /**
   * The most bytes that the deletion of all keys at once writes: for each key an entry in the history and one in
   * `gone`.
   */
  deletionBytes(): number;
  /**
   * Call it within a write transaction. Throws PhotonError `conflict` if another process has taken over the directory.
   */
  checkOwner(): void;
  /**
   * Rewrites the file without its free pages. It can be read all the time; callers must write nothing until it
   * resolves.
   */
  shrink(): Promise<void>;
  close(): Promise<void>;
}

const treeNames = ['meta', 'history', 'live', 'gone', 'shares', 'leases', 'attached', 'auth'] as const;
type Opened = Record<(typeof treeNames)[number], Tree> & { root: RootDatabase<Buffer, Buffer> };

function openTrees(file: string): Opened {
  const root = open<Buffer, Buffer>({ path: file, maxDbs: 16, overlappingSync: false, ...encodings });
  // The file contains password hashes, and other users may be able to read its directory.
  chmodSync(file, 0o600);
  const trees = Object.fromEntries(treeNames.map((name) => [name, root.openDB({ name, ...encodings })]));
  return { root, ...trees } as Opened;
}

/**
 * Locks a data directory, and opens its database file. Throws PhotonError `invalid_config` if the file cannot be used,
 * `conflict` if another process uses it.
 */
export async function openDatabase(dir: string): Promise<Data> {
  makeDirectory(dir);
  if (existsSync(join(dir, 'member'))) {
    throw new PhotonError('invalid_config', 'the directory contains the data of an etcd', {
      where: dir,
      next: advise`Use another directory; \`${commandName('copyStore')}\` copies the data while that etcd runs`,
    });
  }
  // If two processes start at the same moment or see different sockets, the later one owns the data: the next write of
  // the other fails before it changes anything.
  const lock = await lockDirectory(dir, 'chainfire.socket');
  if (!lock) throw directoryInUse(dir);
  const file = join(dir, fileName);
  const compactedCopy = `${file}.new`;
  const reserve = new Reserve(`${file}.reserve`);
  try {
    // Remains if the process is killed during `shrink`.
    rmSync(compactedCopy, { force: true });
    checkFile(file);
    const opened = openTrees(file);
    const ownerId = randomBytes(16);
    const claimOwnership = ({ root, meta }: Opened): void =>
      reserve.use(() => root.transactionSync(() => void meta.put(ownerKey, ownerId)));
    reserve.use(() => opened.root.transactionSync(() => checkFormat(opened.meta, file)));
    claimOwnership(opened);
    const data: Data = {
      ...opened,
      file,
      reserve,
      usedBytes: () => treeNames.reduce((sum, name) => sum + bytesOf(data[name]), 0),
      deletionBytes: () => 2 * bytesOf(data.live),
      checkOwner: () => {
        if (!data.meta.get(ownerKey)?.equals(ownerId)) throw directoryInUse(dir);
      },
      shrink: async () => {
        try {
          await data.root.backup(compactedCopy, true);
        } catch (thrown) {
          rmSync(compactedCopy, { force: true });
          throw thrown;
        }
        await data.root.flushed;
        // If nothing is left to write, this takes no turn of the event loop, so no request reads while the database is
        // closed.
        await data.root.close();
        flush(compactedCopy);
        renameSync(compactedCopy, file);
        flush(dir);
        Object.assign(data, openTrees(file));
        claimOwnership(data);
      },
      close: async () => {
        await data.root.close();
        lock.close();
      },
    };
    return data;
  } catch (thrown) {
    lock.close();
    if (thrown instanceof PhotonError) throw thrown;
    const { code, message } = thrown as NodeJS.ErrnoException;
    if (isDiskFull(thrown)) throw fileError(file, Object.assign(new Error(message), { code: 'ENOSPC' }));
    throw typeof code === 'string' ? fileError(file, thrown) : damaged(file, `the file cannot be read (${message})`);
  }
}

function bytesOf(tree: Tree): number {
  const stats = tree.getStats() as Record<
    'pageSize' | 'treeBranchPageCount' | 'treeLeafPageCount' | 'overflowPages',
    number
  >;
  return stats.pageSize * (stats.treeBranchPageCount + stats.treeLeafPageCount + stats.overflowPages);
}

/**
 * The first write records the owner. It must be small: LMDB aborts the process if the first transaction after a copy
 * frees so many pages that their list needs pages too.
 */
const ownerKey = Buffer.from('owner');

function flush(path: string): void {
  const opened = openSync(path, constants.O_RDONLY);
  try {
    fsyncSync(opened);
  } finally {
    closeSync(opened);
  }
}

const directoryInUse = (dir: string): PhotonError =>
  new PhotonError('conflict', 'another process has this directory open', {
    where: dir,
    next: 'Stop it, or use another directory',
  });

const formatKey = Buffer.from('format');
const metaEnd = Buffer.from('/meta');

/**
 * Raises the file's format to this program's if the put writes a cluster record with that format. Call it within the
 * transaction of each put.
 */
export function followFormat({ meta }: Pick<Data, 'meta'>, key: Buffer, value: Buffer): void {
  // A cheap test first: the key of a cluster record ends with `/meta`.
  if (key.length < metaEnd.length || metaEnd.compare(key, key.length - metaEnd.length) !== 0) return;
  if (kindOfKey(key.toString()) === 'cluster' && formatIn(value.toString()) === formatVersion)
    void meta.put(formatKey, Buffer.from([formatVersion]));
}

/**
 * Throws `invalid_config` if this program does not support the format of the file, and gives a new file the current
 * one. Call it within a write transaction. A file of the previous format keeps it, so that the previous release can
 * open it again.
 */
function checkFormat(meta: Tree, file: string): void {
  const format = meta.get(formatKey)?.[0];
  if (format === undefined) void meta.put(formatKey, Buffer.from([formatVersion]));
  else if (formatMisfit(format)) {
    throw new PhotonError(
      'invalid_config',
      `the file has format ${format}, but this program supports only ${describeFormats()}`,
      {
        where: file,
        next: 'Nothing was changed. Use the version of photoncloud-chainfire that wrote the file',
      },
    );
  }
}

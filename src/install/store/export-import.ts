// store export, import, copy: writes all keys of a store to a file or a directory, back, or into another store.
// Guarantees: writes into a store that has keys only with --force. Verifies the result if the store was empty. Raises
// the epoch of each cluster, so that its programs accept the store.
import type { Clock } from '#platform/ports.ts';
import { PhotonError } from '#model/core/errors.ts';
import { formatIn, formatVersion, oldestFormat, formatError, unsupportedFormatIn } from '#model/store/format.ts';
import { clusterIn } from '#model/core/keys.ts';
import { isChainAhead, kindOfKey, withRaisedEpoch } from '#plan/store/copy-order.ts';
import type { SavedUsers } from '#plan/access/user-changes.ts';
import type { StoreOptions } from '#store/options.ts';
import { compareSums, type Item, type Sum, Transfer } from '#store/etcd/copy.ts';
import {
  type ExportFacts,
  isDirectory,
  readAccess,
  readDirectoryExport,
  readFileExport,
  writeDirectoryExport,
  writeFileExport,
} from './export-format.ts';
import { restoreUsers, saveUsers } from './restore-users.ts';
import type { InstallContext } from '#install/context.ts';

/** Yields the items of all pages. Adds the number of skipped keys with a lease, and the revision, to `seen`. */
async function* itemsOf(
  transfer: Transfer,
  seen: { leased: number; revision: number },
  from = 0,
): AsyncGenerator<Item> {
  for await (const { items, leased, revision } of transfer.read(from)) {
    seen.leased += leased;
    seen.revision = revision;
    yield* items;
  }
}

export interface TransferSummary extends Sum {
  revision?: number;
  leased?: number;
  /** Clusters whose epoch was raised. */
  clusters?: readonly string[];
  /** The result for users and permissions; absent if authentication was off. */
  rights?: 'saved' | 'denied' | 'restored' | 'open';
}

/**
 * Calls `write` with the format, the users and all keys of the store's current revision. Returns its result, and a
 * summary: the revision, the number of skipped keys with a lease, and whether the users could be read.
 */
export async function readStore<T>(
  connection: StoreOptions,
  write: (facts: ExportFacts & { photoncloud_export: number }, items: AsyncIterable<Item>) => Promise<T>,
): Promise<{ written: T; summary: Omit<TransferSummary, keyof Sum> }> {
  const source = new Transfer(connection);
  try {
    const seen = { leased: 0, revision: 0 };
    const currentRevision = await source.revision();
    const users = await saveUsers(connection);
    const access = users !== undefined && users !== 'denied' && { access: users };
    // A first pass finds the format. It gets a copy of `seen`, so that keys are not counted twice.
    const format = await formatOfExport(itemsOf(source, { ...seen }, currentRevision));
    const written = await write(
      { photoncloud_export: format, revision: currentRevision, ...access },
      itemsOf(source, seen, currentRevision),
    );
    return { written, summary: { ...seen, ...(users && { rights: access ? 'saved' : 'denied' }) } };
  } finally {
    source.close();
  }
}

/** Writes all keys to a file, or to a directory. */
export async function exportStore(connection: StoreOptions, path: string): Promise<TransferSummary> {
  const write = (await isDirectory(path)) ? writeDirectoryExport : writeFileExport;
  const { summary, written } = await readStore(connection, (facts, items) => write(path, facts, items));
  return { ...written, ...summary };
}

/**
 * Returns the format to state in an export: this program's if a cluster has been upgraded to it, and otherwise the
 * oldest, so that the previous release can import it too.
 */
async function formatOfExport(items: AsyncIterable<Item>): Promise<number> {
  for await (const { key, value } of items)
    if (kindOfKey(key.toString()) === 'cluster' && (formatIn(value.toString()) ?? oldestFormat) >= formatVersion)
      return formatVersion;
  return oldestFormat;
}

/** Writes an export into a store. */
export async function importStore(
  context: Pick<InstallContext, 'clock' | 'connection' | 'endpoints'>,
  path: string,
  force: boolean,
): Promise<TransferSummary> {
  const read = (await isDirectory(path)) ? readDirectoryExport : readFileExport;
  const target = new Transfer(context.connection);
  try {
    // This also reads the whole export before the first write, and so refuses a truncated one.
    await checkClusterFormats(read(path), target);
    const users = await readAccess(path);
    const { sum, clusters } = await fill(target, read(path), { ...context, force });
    const rights = await restoreRights(context.connection, users);
    return { ...sum, clusters, ...rights };
  } finally {
    target.close();
  }
}

/** Copies all keys, users and permissions. */
export async function copyBetween(
  from: StoreOptions,
  to: StoreOptions,
  options: Omit<FillOptions, 'endpoints'>,
): Promise<TransferSummary> {
  const source = new Transfer(from);
  const target = new Transfer(to);
  try {
    const seen = { leased: 0, revision: 0 };
    await checkClusterFormats(itemsOf(source, { ...seen }), target);
    const { sum, clusters } = await fill(target, itemsOf(source, seen), { ...options, endpoints: to.endpoints });
    return { ...sum, ...seen, clusters, ...(await restoreRights(to, await saveUsers(from))) };
  } finally {
    source.close();
    target.close();
  }
}

/** Throws `store_unsupported` if a cluster among the items has an unsupported format, there or in the target. */
async function checkClusterFormats(items: AsyncIterable<Item>, target: Transfer): Promise<void> {
  for await (const { key, value } of items) {
    if (kindOfKey(key.toString()) !== 'cluster') continue;
    const format =
      unsupportedFormatIn(value.toString()) ?? unsupportedFormatIn((await target.get(key))?.toString() ?? '');
    if (format !== undefined) throw formatError('store_unsupported', 'the cluster', format, key.toString());
  }
}

async function restoreRights(
  target: StoreOptions,
  users: SavedUsers | 'denied' | undefined,
): Promise<Pick<TransferSummary, 'rights'>> {
  const rights = users === 'denied' ? users : await restoreUsers(target, users);
  return rights ? { rights } : {};
}

interface FillOptions {
  endpoints: readonly string[];
  clock: Clock;
  force: boolean;
}

/**
 * Writes items to a store, which must be empty unless `force` is set, and raises the epoch of each cluster. An existing
 * history, and the head of an audit chain that is further ahead, are kept. Verifies a store that was empty.
 */
async function fill(
  target: Transfer,
  items: AsyncIterable<Item>,
  { endpoints, clock, force }: FillOptions,
): Promise<{ sum: Sum; clusters: string[] }> {
  const where = endpoints.join(', ');
  const wasEmpty = await target.isEmpty();
  if (!wasEmpty && !force) {
    throw new PhotonError('conflict', 'the store is not empty', {
      where,
      next: 'Name an empty store, or add --force to overwrite existing keys',
    });
  }
  const clusters: string[] = [];
  async function* prepared(): AsyncGenerator<Item> {
    for await (const item of items) {
      const key = item.key.toString();
      const kind = kindOfKey(key);
      if (kind === 'cluster') {
        clusters.push(clusterIn(key) ?? '');
        yield { ...item, value: Buffer.from(withRaisedEpoch(item.value.toString(), clock.now())) };
      } else if (!wasEmpty && kind === 'history' && (await target.get(item.key))) {
        // Programs trust a store only if its history never loses entries.
        continue;
      } else if (
        wasEmpty ||
        kind !== 'audit-head' ||
        !isChainAhead((await target.get(item.key))?.toString(), item.value.toString())
      )
        yield item;
    }
  }
  const { sum, revision } = await target.write(prepared());
  // A store that had keys contains more than was written. Uses the revision of the write, because live agents may
  // already write again.
  if (wasEmpty) compareSums(sum, await target.sum(revision), where);
  return { sum, clusters };
}

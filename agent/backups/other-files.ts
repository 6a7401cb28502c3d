// Notices changes of the files that a database server has in its volumes besides its database.
// Guarantees: follows no symlink, even if the app swaps one in, and opens only directories. Its memory does not grow with
// the number of files.
import { createHash, randomUUID } from 'node:crypto';
import { constants } from 'node:fs';
import { lstat, open } from 'node:fs/promises';
import type { Copies } from '#agent/volumes/orders/copies.ts';
import type { OrderVolume } from '#model/volumes/orders.ts';
import { isInUse, kindOfDirectory, loadedPatternsOf, serverFiles } from '#plan/backups/dumps.ts';
import type { DatabaseFiles } from '#plan/backups/one-shots.ts';
import type { DatabaseKind } from '#plan/volumes/database-detection.ts';
import { entriesOf, namesAmong } from '#platform/system/files.ts';
import { maxLevels } from './databases.ts';

/** Beside the data directory, which is in a directory of its version since PostgreSQL 18. */
const etcdPath = /^(\/\d+)?\/etcd$/;

interface DumpedServer {
  /** Undefined if only the user's own commands know it. */
  kind: DatabaseKind | undefined;
  /** Its data directory, if that is not recognized by its files. */
  configured: DatabaseFiles | undefined;
  /** The volume that it replicates. Patroni writes to the etcd there every few seconds, and that has no data of an app. */
  replicated: string | undefined;
}

/**
 * Returns a digest that changes with each file of these volumes, except those that the load of a dump creates again.
 * A directory that cannot be searched counts as changed.
 */
export async function digestOfOtherFiles(
  copies: Pick<Copies, 'withDirectory'>,
  volumes: readonly OrderVolume[],
  { configured, kind, replicated }: DumpedServer,
  signal: AbortSignal,
): Promise<string> {
  const hash = createHash('sha256');
  const add = async (path: Buffer | string, name: string): Promise<void> => {
    const stats = await lstat(path, { bigint: true }).catch(() => undefined);
    hash.update(`${name}\0${stats?.ino} ${stats?.size} ${stats?.ctimeNs}\0`);
  };

  const search = async (held: string, source: string, below: string): Promise<void> => {
    if (source === replicated && etcdPath.test(below)) return;

    const names = await namesAmong(held, serverFiles);
    const found = kindOfDirectory(names);
    if (found && isInUse(names) && (kind === undefined || found === kind)) return;

    const isDataDirectory = configured?.source === source && configured.below === below;
    const loaded = isDataDirectory ? loadedPatternsOf(configured.kind) : [];
    // The time of a directory also shows a file that has existed only in between.
    if (!isDataDirectory) await add(`${held}/.`, source + below);

    // Latin-1 keeps the bytes of a name that is not UTF-8.
    for await (const entry of entriesOf(`${held}/`, 'latin1')) {
      signal.throwIfAborted();
      const name = Buffer.from(entry.name, 'latin1');
      if (loaded.some((pattern) => matches(name.toString(), pattern))) continue;

      const path = Buffer.concat([Buffer.from(`${held}/`), name]);
      const inVolume = `${below}/${name.toString()}`;
      if (!entry.isDirectory()) {
        await add(path, source + inVolume);
        continue;
      }

      await using handle = await open(path, constants.O_DIRECTORY | constants.O_NOFOLLOW).catch(() => undefined);
      if (handle && inVolume.split('/').length <= maxLevels)
        await search(`/proc/self/fd/${handle.fd}`, source, inVolume);
      else hash.update(randomUUID());
    }
  };

  for (const volume of volumes) await copies.withDirectory(volume, ({ held }) => search(held, volume.source, ''));
  return hash.digest('hex');
}

/** Checks a name as restic does: unlike in a shell, a leading `*` also matches a dot. */
function matches(name: string, pattern: string): boolean {
  return pattern.startsWith('*') ? name.endsWith(pattern.slice(1)) : name === pattern;
}

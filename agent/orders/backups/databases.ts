// Finds the data directories of databases in volumes, whatever the image is called.
// Guarantees: reads only the names of entries, and of a limited number of directories.
import { readdir } from 'node:fs/promises';
import type { Copies } from '#agent/orders/copies.ts';
import type { OrderVolume } from '#model/orders.ts';
import { kindOfDirectory } from '#plan/backups/dumps.ts';
import type { DatabaseFiles } from '#plan/node/one-shots.ts';

/** Of each volume; the least deep ones come first. */
const mostDirectories = 10_000;

/** Returns the data directories in these volumes. Those of a stopped PostgreSQL, as an upgrade leaves them, count only if no other does. */
export async function findDatabases(copies: Pick<Copies, 'withDirectory'>, volumes: readonly OrderVolume[]): Promise<DatabaseFiles[]> {
  const [used, stopped]: [DatabaseFiles[], DatabaseFiles[]] = [[], []];
  for (const volume of volumes)
    await copies.withDirectory(volume, async ({ held }) => {
      const queue = [''];
      for (const below of queue) {
        // The app may delete a directory meanwhile. restic reports any other problem.
        const entries = await readdir(`${held}${below}/`, { withFileTypes: true }).catch(() => []);
        const names = entries.map(({ name }) => name);
        const kind = kindOfDirectory(names);
        if (kind) (kind === 'postgres' && !names.includes('postmaster.pid') ? stopped : used).push({ kind, source: volume.source, below });
        else for (const entry of entries) if (entry.isDirectory() && queue.length < mostDirectories) queue.push(`${below}/${entry.name}`);
      }
    });
  return used.length > 0 ? used : stopped;
}

// Saves the file of `cluster backup` in a target for backups.
// Guarantees: only the recovery key protects the file, so that a person needs nothing else of the lost cluster to read it.
import { readFile } from 'node:fs/promises';
import { parseEntry } from '#model/entry.ts';
import { PhotonError } from '#model/errors.ts';
import type { BackupTarget, ClusterMeta } from '#model/generated.ts';
import { keyOf } from '#model/keys.ts';
import { clusterRepositoryPathOf, repositoryOf, resticLocation } from '#plan/backups/repository.ts';
import { surplusBackups } from '#plan/recovery/backups.ts';
import type { Store } from '#platform/ports.ts';
import { Restic } from '#platform/system/restic.ts';
import { targetKeysOf } from './backups.ts';
import type { Vault } from './vault.ts';

/** restic needs one, and the file is encrypted already. */
const password = 'photoncloud';
const name = 'cluster.age';
const dailyTag = 'daily';

interface Sending {
  store: Store;
  clusterId: string;
  vault: Vault;
  target: string;
  signal: AbortSignal;
  /** For a controller's own backups. An append-only target refuses to delete old ones, which is no failure of the backup. */
  daily?: { keep: number; onKept(error: unknown): void };
}

/** Returns the command that prints the file again. Throws `not_found`, and as `Restic`. */
export async function sendClusterBackup({ clusterId, daily, signal, store, target, vault }: Sending, file: string): Promise<string> {
  const read = async (key: string): Promise<unknown> => {
    const { kv } = await store.get(key);
    const parsed = kv && parseEntry(clusterId, kv);
    if (parsed?.ok) return parsed.entry.record;
    throw new PhotonError('not_found', 'is missing or invalid', { where: key, next: 'See: photoncloud-ctl backup target list' });
  };
  const path = clusterRepositoryPathOf((await read(keyOf(clusterId, 'cluster'))) as ClusterMeta);
  const repository = repositoryOf({ repository: path }, (await read(keyOf(clusterId, 'backup-target', target))) as BackupTarget);
  const restic = new Restic(repository, { ...(await targetKeysOf(vault, target)), password }, { signal });
  await restic.open('write');
  await restic.backup({ name, content: await readFile(file) }, { tags: daily ? [dailyTag] : [] });
  if (daily) await forgetOld(restic, daily.keep).catch((error: unknown) => daily.onKept(error));
  return `RESTIC_PASSWORD=${password} restic --repo '${resticLocation(repository)}' dump latest ${name}`;
}

async function forgetOld(restic: Restic, keep: number): Promise<void> {
  const own = (await restic.snapshots()).filter(({ tags }) => tags.includes(dailyTag)).map(({ atMs, id }) => ({ atMs, name: id }));
  await restic.forget(surplusBackups(own, keep).map((one) => one.name));
}

// Saves the file of `cluster backup` in a target for backups, and reads it there.
// Guarantees: only the recovery key protects the file, so that a person needs nothing else of the lost cluster to read
// it. For the same reason, all clusters of a target share one repository at a fixed path; a tag names the cluster of
// each snapshot.
import { readFile } from 'node:fs/promises';
import type { TargetKeys } from '#model/backups/backups.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { BackupStorage, BackupTarget, ClusterMeta } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { folderOf, repositoryOf, resticLocation } from '#plan/backups/repository.ts';
import { whyReadOnly } from '#plan/backups/settings.ts';
import { surplusBackups } from '#plan/install/recovery/cluster-backups.ts';
import type { ClusterStore } from '#platform/ports.ts';
import { RepositoryLocked, Restic } from '#platform/system/restic.ts';
import { systemClock } from '#platform/time/clock.ts';
import { targetKeysOf } from './backups.ts';
import type { Vault } from './vault.ts';

/** restic needs one, and the file is encrypted already. */
const password = 'photoncloud';
const name = 'cluster.age';
const path = '_cluster';
const [dailyTag, clusterTag, targetTag] = ['daily', 'cluster=', 'target='];

interface Sending extends ClusterStore {
  vault: Vault;
  target: string;
  signal: AbortSignal;
  /**
   * For a controller's own backups. An append-only target refuses to delete old ones, which is no failure of the
   * backup.
   */
  daily?: { keep: number; onKept(error: unknown): void };
}

/** Returns the command that prints the file again. Throws `not_found`, `conflict` in a drill, and as `Restic`. */
export async function sendClusterBackup(
  { clusterId, daily, signal, store, target, vault }: Sending,
  file: string,
): Promise<string> {
  const read = async (key: string): Promise<unknown> => {
    const { kv } = await store.get(key);
    const parsed = kv && parseEntry(clusterId, kv);
    if (parsed?.ok) return parsed.entry.record;
    throw new PhotonError('not_found', 'is missing or invalid', {
      where: key,
      next: 'See: photoncloud-ctl backup target list',
    });
  };
  const meta = (await read(keyOf(clusterId, 'cluster'))) as ClusterMeta;
  const [cluster, refusal] = [clusterTag + folderOf(meta), whyReadOnly(meta)];
  if (refusal) throw new PhotonError('conflict', refusal, { next: 'Omit --target' });
  const repository = repositoryOf(
    { repository: path },
    (await read(keyOf(clusterId, 'backup-target', target))) as BackupTarget,
  );
  const restic = new Restic(repository, { ...(await targetKeysOf(vault, target)), password }, { signal });
  await restic.open('write');
  const [content, tags] = [await readFile(file), [cluster, targetTag + target, ...(daily ? [dailyTag] : [])]];
  await whenUnlocked(() => restic.backup({ name, content }, { tags }), signal);
  if (daily) await forgetOld(restic, cluster, daily.keep).catch((error: unknown) => daily.onKept(error));
  return `RESTIC_PASSWORD=${password} restic --repo '${resticLocation(repository)}' dump --tag ${cluster} latest ${name}`;
}

/** Retries for a minute while the repository is locked, as it is while a controller deletes old backups. */
async function whenUnlocked(write: () => Promise<unknown>, signal: AbortSignal, retries = 12): Promise<unknown> {
  return write().catch(async (thrown: Error) => {
    if (retries === 0 || !(thrown instanceof RepositoryLocked)) throw thrown;
    await systemClock.sleep(5000, signal);
    return whenUnlocked(write, signal, retries - 1);
  });
}

async function forgetOld(restic: Restic, cluster: string, keep: number): Promise<void> {
  const own = (await restic.snapshots())
    .filter(({ tags }) => tags.includes(dailyTag) && tags.includes(cluster))
    .map(({ atMs, id }) => ({ atMs, name: id }));
  await restic.forget(surplusBackups(own, keep).map((one) => one.name));
}

/**
 * Yields the newest backup of each cluster at a location, and the name of that target in the cluster. Throws as
 * `Restic`.
 */
export async function* readClusterBackups(
  storage: BackupStorage,
  keys: TargetKeys,
  signal: AbortSignal,
): AsyncGenerator<{ cluster: string; file: Buffer; target: string }> {
  const restic = new Restic({ target: storage.location, storage, path }, { ...keys, password }, { signal });
  await restic.open('read');
  const seen = new Set<string>();
  for (const { id, tags } of await restic.snapshots()) {
    const [cluster = '', target = ''] = [clusterTag, targetTag].map((key) =>
      tags.find((tag) => tag.startsWith(key))?.slice(key.length),
    );
    if (!seen.has(cluster)) yield { cluster, file: await restic.read(id, name), target };
    seen.add(cluster);
  }
}

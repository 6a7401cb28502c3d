// Saves the file of `cluster backup` in a target for backups, and reads it there.
// Guarantees: only the recovery key protects the file, so that a user needs nothing else of the lost cluster to read
// it. For the same reason, all clusters of a target share one repository at a fixed path; a tag names the cluster of
// each snapshot, and a restored cluster has a tag of its own.
import { readFile } from 'node:fs/promises';
import { advise, commandFor } from '#model/core/advice.ts';
import type { TargetKeys } from '#model/backups/backups.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { BackupRepository, BackupStorage, BackupTarget, ClusterMeta } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { dayMs, isAhead, parseTimestamp, timestamp } from '#model/core/time.ts';
import { folderOf, originOf, repositoryOf, resticLocation } from '#plan/backups/repository.ts';
import { whyReadOnly } from '#plan/backups/settings.ts';
import { surplusAtTarget } from '#plan/install/recovery/cluster-backups.ts';
import type { ClusterStore } from '#platform/ports.ts';
import { diskFiles } from '#platform/system/files.ts';
import { RepositoryLocked, Restic, ResticDamaged, type ResticOptions, type Snapshot } from '#platform/system/restic.ts';
import { systemClock } from '#platform/time/clock.ts';
import { targetKeysOf } from './backups.ts';
import type { Vault } from './vault.ts';

/** restic needs one, and the file is encrypted already. */
const password = 'photoncloud';
const name = 'cluster.age';
const path = '_cluster';
const maxSavedIds = 10_000;
const dailyTag = 'daily';
const clusterTag = 'cluster=';
const targetTag = 'target=';

interface Sending extends ClusterStore {
  vault: Vault;
  target: string;
  signal: AbortSignal;
  /**
   * For a controller's own backups. An append-only target refuses to delete old ones, which is no failure of the
   * backup. `savedFile`: where the controller lists the ids of the snapshots that it has saved.
   */
  daily?: { keep: number; savedFile: string; onKept(error: unknown): void };
}

/**
 * Saves the file of a cluster backup at a target, and with `daily` deletes old ones. Returns the restic command that
 * prints the file again. Throws `not_found`, `conflict` in a drill, and as `Restic`.
 */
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
      next: advise`See: ${commandFor('listBackupTargets')}`,
    });
  };
  const meta = (await read(keyOf(clusterId, 'cluster'))) as ClusterMeta;
  const cluster = clusterTag + folderOf(meta);
  const refusal = whyReadOnly(meta);
  if (refusal) throw new PhotonError('conflict', refusal, { next: 'Omit --target' });
  const repository = repositoryOf(
    { repository: path },
    (await read(keyOf(clusterId, 'backup-target', target))) as BackupTarget,
  );
  const onDamage = (error: unknown): void => daily?.onKept(error);
  const restic = new Restic(repository, { ...(await targetKeysOf(vault, target)), password }, { signal, onDamage });
  await restic.open('write');
  const content = await readFile(file);
  const tags = [cluster, targetTag + target, ...(daily ? [dailyTag] : [])];
  const { id } = await whenUnlocked(() => withRepair(restic, () => restic.backup({ name, content }, { tags })), signal);
  if (daily)
    await noteSaved(daily.savedFile, id)
      .then((saved) => forgetOld(restic, meta, { saved, keep: daily.keep }))
      .catch((error: unknown) => daily.onKept(error));
  return `RESTIC_PASSWORD=${password} restic --repo '${resticLocation(repository)}' dump --tag ${cluster} latest ${name}`;
}

/** Retries for a minute while the repository is locked, as it is while a controller deletes old backups. */
async function whenUnlocked<T>(write: () => Promise<T>, signal: AbortSignal, retries = 12): Promise<T> {
  return write().catch(async (thrown: Error) => {
    if (retries === 0 || !(thrown instanceof RepositoryLocked)) throw thrown;
    await systemClock.sleep(5000, signal);
    return whenUnlocked(write, signal, retries - 1);
  });
}

/** Calls `use`. If that meets damage, repairs the repository, and calls it once more. */
async function withRepair<T>(restic: Restic, use: () => Promise<T>): Promise<T> {
  try {
    return await use();
  } catch (thrown) {
    if (!(thrown instanceof ResticDamaged)) throw thrown;
    await restic.repair();
    return use();
  }
}

const tagOf = ({ tags }: Snapshot, key: string): string =>
  tags.find((tag) => tag.startsWith(key))?.slice(key.length) ?? '';

/** Adds an id to the file of saved snapshots, and returns all that it has. */
async function noteSaved(file: string, id: string): Promise<string[]> {
  const earlier = (await diskFiles.read(file))?.split('\n') ?? [];
  const saved = [...earlier, id].slice(-maxSavedIds);
  await diskFiles.write(file, saved.join('\n'), 0o600);
  return saved;
}

/** Deletes the cluster's daily backups beyond the retention, and those inherited from before a restore if it may. */
async function forgetOld(
  restic: Restic,
  meta: ClusterMeta,
  retention: { keep: number; saved: string[] },
): Promise<void> {
  const byCluster = Map.groupBy(await restic.snapshots(), (snapshot) => tagOf(snapshot, clusterTag));
  const daily = (byCluster.get(folderOf(meta)) ?? [])
    .filter(({ tags }) => tags.includes(dailyTag))
    .map(({ atMs, id }) => ({ atMs, name: id }));

  const {
    deletes_inherited: deletesInherited,
    previous_folders: previous = [],
    restored_at: restoredAt = '',
  } = meta.restore ?? {};
  const restoredMs = parseTimestamp(restoredAt) ?? 0;
  // A cluster with a later backup still runs.
  const inherited = (deletesInherited ? previous : [])
    .map((folder) => byCluster.get(folder) ?? [])
    .filter((all) => all.every(({ atMs }) => atMs <= restoredMs))
    .flat();
  const surplus = surplusAtTarget(daily, retention, systemClock.trustedNow());
  await restic.forget([...surplus.map((backup) => backup.name), ...inherited.map(({ id }) => id)]);
}

/** Returns when the cluster of this folder last saved itself at a target, if it ever has. Throws as `Restic`. */
export async function lastClusterBackupMs(
  target: BackupRepository,
  keys: TargetKeys,
  folder: string,
  options: ResticOptions,
): Promise<number | undefined> {
  const restic = new Restic({ ...target, path }, { ...keys, password }, options);
  if (!(await restic.exists())) return undefined;
  return (await restic.snapshots()).find((snapshot) => tagOf(snapshot, clusterTag) === folder)?.atMs;
}

interface Reading {
  signal: AbortSignal;
  /** A drill changes nothing in the repository. */
  mayRepair: boolean;
  warn: (text: string) => void;
}

interface ClusterBackup {
  /** The same for a cluster and its restored copies. */
  origin: string;
  file: Buffer;
  /** The name of the target in that cluster. */
  target: string;
  /** Names the copies of the cluster that have written a backup at about the same time. */
  rivals: string[];
}

/** Yields the newest undamaged backup of each cluster at a location. Throws as `Restic`. */
export async function* readClusterBackups(
  storage: BackupStorage,
  keys: TargetKeys,
  { mayRepair, signal, warn }: Reading,
): AsyncGenerator<ClusterBackup> {
  const restic = new Restic({ target: storage.location, storage, path }, { ...keys, password }, { signal });
  await restic.open('read');
  const all = await restic.snapshots();
  for (const { id } of all.filter(({ isUnreadable }) => isUnreadable))
    warn(`the backup ${id} is damaged, and may be the newest one`);

  let isRepaired = !mayRepair;
  const read = async (snapshot: Snapshot): Promise<Buffer | undefined> => {
    try {
      return await restic.read(snapshot.id, name);
    } catch (thrown) {
      if (!(thrown instanceof ResticDamaged)) throw thrown;
      if (isRepaired) {
        warn(`the backup ${snapshot.id} of ${timestamp(snapshot.atMs)} is damaged, and is skipped`);
        return undefined;
      }
      isRepaired = true;
      await restic.repair().catch((error: unknown) => warn(asPhotonError(error).explain()));
      return read(snapshot);
    }
  };

  // A controller writes another backup once its clock is corrected, so one from the future is the last choice.
  const readable = all.filter(({ isUnreadable }) => !isUnreadable);
  const ahead = readable.filter(({ atMs }) => isAhead(atMs, systemClock.now()));
  const [first] = ahead;
  if (first && ahead.length < readable.length)
    warn(
      `the backup ${first.id} is dated ${timestamp(first.atMs)}, in the future, so earlier ones are preferred. If the clock of this machine is wrong, set it, and repeat the command`,
    );

  const seen = new Set<string>();
  for (const snapshot of [...readable.filter((other) => !ahead.includes(other)), ...ahead]) {
    const cluster = tagOf(snapshot, clusterTag);
    const file = seen.has(cluster) ? undefined : await read(snapshot);
    if (!file) continue;
    seen.add(cluster);
    yield { origin: originOf(cluster), file, target: tagOf(snapshot, targetTag), rivals: rivalsOf(snapshot, all) };
  }
}

/** Describes the newest backups of the other copies of a cluster, if they may still run: each writes one daily. */
function rivalsOf(chosen: Snapshot, all: readonly Snapshot[]): string[] {
  const own = tagOf(chosen, clusterTag);
  return [...Map.groupBy(all, (snapshot) => tagOf(snapshot, clusterTag))].flatMap(([cluster, [newest]]) => {
    const isCopy = cluster !== own && originOf(cluster) === originOf(own);
    return isCopy && newest && chosen.atMs - newest.atMs < 2 * dayMs
      ? `${newest.id} of ${timestamp(newest.atMs)} (${cluster})`
      : [];
  });
}

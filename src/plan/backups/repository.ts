// Names the restic repository of a slot. Pure.
// Guarantees: no user chooses its path, and no two clusters, stacks or slots write to the same one (ADR 52).
import type { Backup, BackupRepository, BackupTarget, ClusterMeta } from '#model/core/generated.ts';
import { secretScopeOf } from '#model/secrets/secrets.ts';

type Slot = Pick<Backup, 'service' | 'slot' | 'stack'>;

/** The limit of the schema. */
const maxFolders = 32;

const pathIn = (folder: string, { service, slot, stack }: Slot): string =>
  `${folder}/${secretScopeOf(stack)}/${service}/${slot}`;

/** Returns the path of a slot's repository. The slot's record keeps it, until the cluster is restored. */
export function repositoryPathOf(meta: ClusterMeta, slot: Slot): string {
  return pathIn(folderOf(meta), slot);
}

/** Returns the paths that a slot's repository had before each restore of the cluster, the last one first. */
export function previousPathsOf(meta: ClusterMeta | undefined, slot: Slot): string[] {
  return (meta?.restore?.previous_folders ?? []).map((folder) => pathIn(folder, slot));
}

/**
 * Returns the cluster's top-level folder in a backup target. It differs from that of every other cluster, even of a
 * restored copy of this one.
 */
export function folderOf({ cluster_id: cluster, restore, uid = '' }: ClusterMeta): string {
  return restore?.folder ?? `${cluster}-${uid.slice(0, 8)}`;
}

/** Returns the folder of the cluster that has created a repository. */
export const folderIn = (path: string): string => path.split('/')[0] ?? path;

/**
 * Returns the folder of the original cluster, given that of a restored one, which is `ORIGINAL_NONCE`. The folder of a
 * cluster that was never restored is returned as it is.
 */
export function originOf(folder: string): string {
  return folder.split('_')[0] ?? folder;
}

/** Returns the folders of a cluster that is restored from one with this record. `nonce`: random digits. */
export function foldersAfterRestore(meta: ClusterMeta, nonce: string): { folder: string; previous_folders: string[] } {
  const previous = [folderOf(meta), ...(meta.restore?.previous_folders ?? [])];
  return { folder: `${originOf(folderOf(meta))}_${nonce}`, previous_folders: previous.slice(0, maxFolders) };
}

/** Checks whether a repository is from before a restore of the cluster. Another cluster may still use it. */
export function isInherited(meta: ClusterMeta | undefined, path: string): boolean {
  const folder = meta?.restore?.folder;
  return folder !== undefined && folderIn(path) !== folder;
}

export function repositoryOf(
  { repository }: Pick<Backup, 'repository'>,
  { name, storage }: BackupTarget,
): BackupRepository {
  return { target: name, storage, path: repository };
}

/** Returns whether only the controllers reach a target. Nodes write to a directory themselves. */
export const isRemote = ({ storage }: Pick<BackupTarget, 'storage'>): boolean => storage.type !== 'directory';

/**
 * Parses a path of restic's REST protocol; undefined if no repository has it. A listing has no `name`, and the file
 * `config` has no `folder` either.
 */
export function parseRepositoryPath(path: string): { folder?: string; name?: string } | undefined {
  const match = /^\/(?:config|(?<folder>data|index|keys|locks|snapshots)\/(?<name>[0-9a-f]{64})?)$/.exec(path);
  return match?.groups;
}

/** Returns the location of a repository for `restic --repo`. */
export function resticLocation({ path, storage: { location, type } }: BackupRepository): string {
  // After a single slash, restic takes the path of an SFTP server as relative to the user's home.
  const base = type === 'sftp' ? location.replace(/^sftp:\/\/[^/]+/, '$&/') : location;
  return `${type === 's3' ? 's3:' : ''}${base}/${path}`;
}

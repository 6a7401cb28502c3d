// Names the restic repository of a slot. Pure.
// Guarantees: no person chooses its path, and no two clusters, stacks or slots have the same one.
import type { Backup, BackupRepository, BackupTarget, ClusterMeta } from '#model/core/generated.ts';
import { secretScopeOf } from '#model/secrets/secrets.ts';

/** Returns the path of a slot's repository. It is computed once, and then kept in the slot's record. */
export function repositoryPathOf(
  meta: ClusterMeta,
  { service, slot, stack }: Pick<Backup, 'service' | 'slot' | 'stack'>,
): string {
  return `${folderOf(meta)}/${secretScopeOf(stack)}/${service}/${slot}`;
}

/** Returns the name that keeps a cluster apart from others in a target. */
export function folderOf({ cluster_id: cluster, uid = '' }: ClusterMeta): string {
  return `${cluster}-${uid.slice(0, 8)}`;
}

export function repositoryOf(
  { repository }: Pick<Backup, 'repository'>,
  { name, storage }: BackupTarget,
): BackupRepository {
  return { target: name, storage, path: repository };
}

/** Returns whether only the controllers reach a target. Nodes write to a directory themselves. */
export const isRemote = ({ storage }: Pick<BackupTarget, 'storage'>): boolean => storage.type !== 'directory';

/** Returns the location of a repository for `restic --repo`. */
export function resticLocation({ path, storage: { location, type } }: BackupRepository): string {
  // After a single slash, restic takes the path of an SFTP server as relative to the user's home.
  const base = type === 'sftp' ? location.replace(/^sftp:\/\/[^/]+/, '$&/') : location;
  return `${type === 's3' ? 's3:' : ''}${base}/${path}`;
}

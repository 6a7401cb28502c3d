// Repairs a repository, and deletes backups for a user. A controller does that at an S3 or SFTP target, and a node in
// its directory.
// Guarantees: only this restic's own findings count as damage. A repair deletes no snapshot.
import { type Maintained, type Maintenance, maxDamaged } from '#model/backups/backups.ts';
import { PhotonError } from '#model/core/errors.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { deleteExpired } from './expired-backups.ts';
import type { Restic } from './restic.ts';

/**
 * Repairs an existing backup repository, checks its `damaged` snapshots again, or deletes snapshots, as `work` says. It
 * does not handle `list`. Throws as `Restic`, and `conflict`.
 */
export async function maintain(
  restic: Restic,
  { damaged = [], expired, restored_at: restoredAt, work }: Maintenance,
): Promise<Maintained> {
  if (work === 'repair')
    return (await restic.repair()) ? { damaged: await findDamaged(restic) } : { damaged: [], isIntact: true };
  if (work === 'delete_inherited') return deleteInherited(restic, parseTimestamp(restoredAt ?? '') ?? 0);
  if (work === 'delete_expired' && expired) {
    await deleteExpired(restic, expired);
    return { damaged };
  }

  // A later backup may have stored the lost data again.
  const found = await findDamaged(restic, damaged);
  if (work !== 'delete_damaged') return { damaged: found };
  // The next prune deletes their data, after its checks.
  await restic.forget(found, { keepsData: true });
  return { damaged: [], deleted: found };
}

async function findDamaged(restic: Restic, among?: readonly string[]): Promise<string[]> {
  const damaged: string[] = [];
  // One at a time: the paths of a forged snapshot could imitate restic's lines about another one.
  for (const { id } of await restic.snapshots())
    if (damaged.length < maxDamaged && (among?.includes(id) ?? true) && (await restic.lacksData(id))) damaged.push(id);
  return damaged;
}

/** Returns the refusal to delete the backups of a cluster that still runs. */
export function stillInUse(evidence: string): PhotonError {
  return new PhotonError('conflict', `another cluster still uses the repository: ${evidence}`, {
    next: 'To remove these backups only from the lists of this cluster, add --keep-files',
  });
}

/** Deletes all snapshots in a repository inherited by a restore. Throws `conflict` if one is newer than the restore. */
async function deleteInherited(restic: Restic, restoredMs: number): Promise<Maintained> {
  const all = await restic.snapshots();
  const later = all.find(({ atMs }) => atMs > restoredMs);
  if (later) throw stillInUse(`it has saved ${later.id} there at ${timestamp(later.atMs)}`);
  await restic.forget(all.map(({ id }) => id));
  return { damaged: [] };
}

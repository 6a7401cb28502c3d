// Gives a controller the keys of a repository of backups.
import { advise, commandFor } from '#model/core/advice.ts';
import { type TargetKeys, targetSecret } from '#model/backups/backups.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { BackupRepository } from '#model/core/generated.ts';
import type { Vault } from './vault.ts';

/** Returns the keys of a repository's target, or else the given ones, and its password. Throws as `targetKeysOf`. */
export async function openRepository(
  vault: Vault,
  { path, target }: BackupRepository,
  keys?: TargetKeys,
): Promise<TargetKeys & { password: string }> {
  return { ...(keys ?? (await targetKeysOf(vault, target))), password: await vault.repositoryPassword(path) };
}

/** Returns the keys of a target. Throws `not_found` without them, and as `Vault.value`. */
export async function targetKeysOf(vault: Vault, target: string): Promise<TargetKeys> {
  const id = targetSecret(target);
  const version = await vault.current(id);
  if (version === undefined)
    throw new PhotonError('not_found', 'has no keys', {
      where: `backup-target/${target}`,
      next: advise`Add it again: ${commandFor('addBackupTarget', { name: target, location: 'LOCATION' })}`,
    });
  return JSON.parse(String(await vault.value({ ...id, version }))) as TargetKeys;
}

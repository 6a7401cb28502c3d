// What controllers keep of the recovery key, in their CA directory. Neither part decrypts a backup.
import { join } from 'node:path';
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { diskFiles } from '#platform/system/files.ts';

export interface BackupKeys {
  /** The public half, in the format of `age`. */
  recipient: string;
  /**
   * Authenticates backups, because any holder of the public half can encrypt a file. Derived from the recovery key, in
   * hex.
   */
  macKey: string;
}

export const recoveryFileIn = (caDir: string): string => join(caDir, 'recovery.key');

/** Parses the file with the keys for backups. Throws `invalid_config`, without a part of the text. */
export function parseBackupKeys(text: string, where: string): BackupKeys {
  const [, recipient, macKey] = /^(age1[a-z0-9]{58}) ([0-9a-f]{64})\n$/.exec(text) ?? [];
  if (recipient !== undefined && macKey !== undefined) return { recipient, macKey };
  throw new PhotonError('invalid_config', 'the file is damaged', {
    where,
    next: advise`Create a new key: ${commandFor('replaceRecoveryKey')}`,
  });
}

export const backupKeysText = ({ macKey, recipient }: BackupKeys): string => `${recipient} ${macKey}\n`;

/** Reads the keys for the cluster's backups. Returns undefined if the cluster has no recovery key. */
export async function readBackupKeys(caDir: string): Promise<BackupKeys | undefined> {
  const text = await diskFiles.read(recoveryFileIn(caDir));
  return text === undefined ? undefined : parseBackupKeys(text, recoveryFileIn(caDir));
}

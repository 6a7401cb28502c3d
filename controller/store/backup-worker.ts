// The controller's program as the worker that writes one backup of the cluster, and exits.
import { json } from 'node:stream/consumers';
import { readPassphrase } from '#pki/ca/passphrase.ts';
import type { ClusterSection } from '#platform/config.ts';

/** Makes the controller's program run as this worker. */
export const backupArgument = 'backup-worker';

/** The standard input of the worker. */
export interface BackupRequest {
  cluster: ClusterSection;
  caDir: string;
  passphraseFile: string | undefined;
  file: string;
}

/** Writes the backup that standard input asks for. */
export async function runBackupWorker(): Promise<void> {
  const { caDir, cluster, file, passphraseFile } = (await json(process.stdin)) as BackupRequest;
  // Loaded on demand: the controller itself needs none of that code.
  const { connectAndWriteBackup } = await import('#install/backup/write.ts');
  await connectAndWriteBackup(
    cluster,
    { dir: caDir, passphrase: await readPassphrase(process.env, passphraseFile) },
    file,
  );
}

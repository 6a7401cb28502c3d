// The refusals of install --restore.
import assert from 'node:assert/strict';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { PhotonError } from '#model/core/errors.ts';
import { createRecoveryKey, openBackupFile, writeBackupFile } from '#install/backup/backup-file.ts';
import { renewTarget } from './restore-services.ts';

test('if the cluster is sealed, the advice is to unseal it and to repeat the restore', async () => {
  const sealed = new PhotonError('invalid_config', 'the cluster is sealed', { next: 'photoncloud-ctl cluster unseal' });
  await assert.rejects(
    renewTarget(() => Promise.reject(sealed), { name: 'far', location: '/far' }),
    {
      message: /no volume was restored in this run: the cluster is sealed/,
      next: /cluster unseal\. Then run install --restore again/,
    },
  );
});

test('if standard input has only the key of the target, the advice needs no terminal', async () => {
  await assert.rejects(openBackupFile(Buffer.alloc(0), 'sftp://nas/backups', '-----BEGIN OPENSSH PRIVATE KEY-----'), {
    next: /^Give it with --recovery-key-file FILE/,
  });
});

test('a backup of an older or a newer format is refused when it is opened', async (t) => {
  const dir = await mkdtemp(join(tmpdir(), 'photoncloud-restore-'));
  t.after(() => rm(dir, { recursive: true }));
  const { keys, recoveryKey } = await createRecoveryKey();
  const open = async (format: number): Promise<unknown> => {
    const head = {
      cluster_id: 'demo',
      created_at: '2026-01-01T00:00:00Z',
      machine_id: 'm',
      authorities: [],
      master_keys: [],
    };
    const file = join(dir, `${format}.age`);
    await writeBackupFile(file, keys, { ...head, photoncloud_backup: format }, Readable.from([]));
    return openBackupFile(await readFile(file), file, recoveryKey);
  };
  await assert.rejects(open(2), {
    code: 'invalid_argument',
    message: /the backup has format 2, but/,
    next: /no migration/,
  });
  await assert.rejects(open(99), { message: /the backup has format 99, but/, next: /Upgrade this program/ });
  await open(3);
});

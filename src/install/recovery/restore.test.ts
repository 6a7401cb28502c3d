// The advice of install --restore if it lacks a key.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PhotonError } from '#model/core/errors.ts';
import { openBackupFile } from '#install/backup/backup-file.ts';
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

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { readRecord } from '#ops/store/read.ts';
import { putAs } from '#ops/testing/context.ts';
import { putVolumes } from '#ops/testing/volumes.ts';
import { ctl, testContext } from '#cli/testing/context.ts';

test('backup target add says that a directory is not tested, and names the command that explains a volume without backups', async () => {
  const bare = testContext();
  const context = { ...bare, openAgents: (await putVolumes(bare)).openAgents };
  assert.equal(await ctl(context, 'backup', 'target', 'add', 'near', '/srv/backups'), 0);
  assert.match(
    context.printed.out,
    /^backup-target\/near saved, but not tested\..*daily at 00:00 UTC.*schedules none for other bind mounts/s,
  );
  const advice = [...context.printed.out.matchAll(/^To see .*: photoncloud-ctl (.*)/gm)].map(
    ([, command = '']) => command,
  );
  assert.deepEqual(advice, ['volume list', 'volume show NAME', 'status']);
  for (const command of advice) await ctl(context, ...command.replace('NAME', 'old').split(' '));
  assert.match(context.printed.out, /^old /m);
  assert.match(context.printed.out, /^No backups: +no service uses it$/m);
});

test('an SFTP target keeps its host key at the same location, and needs one at another', async () => {
  const context = testContext();
  await putVolumes(context);
  const storage = { type: 'sftp', location: 'sftp://u@nas/data', host_key: 'ssh-ed25519 AAAAC3Nz' };
  await putAs(context, keyOf('demo', 'backup-target', 'nas'), {
    name: 'nas',
    storage,
    created_at: '2026-12-01T00:00:00Z',
  });
  const add = (location: string) =>
    ctl(context, 'backup', 'target', 'add', 'nas', location, '--keep-keys', '--min-retention', '9');
  assert.equal(await add(storage.location), 0);
  assert.match(context.printed.out, /keep outside of the cluster: .*the recovery key.*\n.*cluster recovery-key\n$/);
  const saved = await readRecord(context, 'backup-target', ['nas']);
  assert.deepEqual([saved?.storage, saved?.min_retention_days], [storage, 9]);
  await assert.rejects(add('sftp://u@other/data'), /needs the server's public key/);
});

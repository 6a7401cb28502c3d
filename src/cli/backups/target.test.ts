import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { readRecord } from '#ops/store/read.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { putAs } from '#ops/testing/context.ts';
import { putVolumes } from '#ops/testing/volumes.ts';
import { ctl, testContext } from '#cli/testing/context.ts';

test('backup target add says if no node could test a directory, and names the command that explains a volume without backups', async () => {
  const bare = testContext();
  const context = { ...bare, openAgents: (await putVolumes(bare)).openAgents };
  assert.equal(await ctl(bare, 'backup', 'target', 'add', 'near', '/srv/backups'), 0);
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

test('a directory that no node has is refused, and one that some nodes lack is saved with a warning', async () => {
  const foreign = [
    { source: '/mnt/backup', is_empty: true, writers: [], uses: [] },
    { source: '/mnt/unmounted/x', is_empty: false, is_unreadable: true, writers: [], uses: [] },
  ];
  const context = { ...testContext(), openAgents: new MemoryAgents({ n1: { foreign }, n2: {}, n4: {} }).openAgents };
  await putVolumes(context);
  await putAs(context, keyOf('demo', 'node', 'n4'), { node_id: 'n4', ip: '10.0.0.4', drivers: ['process'] });
  const add = (...args: string[]) => ctl(context, 'backup', 'target', 'add', 'near', ...args);
  const savedLocation = async () => (await readRecord(context, 'backup-target', ['near']))?.storage.location;

  await assert.rejects(add('/mnt/bakup/x'), { code: 'invalid_argument', message: /bakup.x on n1, n2;.*ask node.n3/ });
  await assert.rejects(add('/mnt/unmounted/x'), { code: 'invalid_argument', message: /unmounted.x on n1, n2;/ });
  await assert.rejects(add('/mnt/new'), { next: /^Create or mount the directory .* command line with --skip-test$/ });
  assert.equal(await savedLocation(), undefined);

  assert.equal(await add('/mnt/backup/'), 0);
  assert.match(context.printed.out, /^backup-target\/near tested and saved/);
  assert.match(context.printed.err, /node.n4: it runs no containers.*node.n3.*find .mnt.backup on n2; backups fail/s);

  assert.equal(await add('/mnt/later', '--skip-test'), 0);
  assert.equal(await savedLocation(), '/mnt/later');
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

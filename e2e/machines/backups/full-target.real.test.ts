// A directory target that fills up, from the first warning to the next backup.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { backupCommands } from '#e2e/machines/backups.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { serviceOf } from '#e2e/scenarios/support.ts';

let cluster: InstalledCluster;

before(async () => {
  cluster = await installCluster({ name: 'full-target' });
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

const keeping = (last: number) => [
  serviceOf(
    'files',
    { backup: { keep: { last } } },
    { image: busyboxImage, volumes: [{ source: 'files', target: '/data' }] },
  ),
];

test('a full target is a problem, and its advice frees space for an operator, but not for a deployer', async () => {
  const { admin, first } = cluster;
  const { ctl, fails, inside } = backupCommands(cluster);
  const problems = async (): Promise<string> => (await admin.ctl(['problems'])).stdout;
  await first.must('mkdir /srv/backups; mount -t tmpfs -o size=40m backups /srv/backups');
  await admin.apply(keeping(10), '--wait');
  await ctl(['backup', 'target', 'add', 'usb', '/srv/backups', '--min-retention', '0']);
  for (let backup = 0; backup < 3; backup++) {
    await inside('files', 'dd if=/dev/urandom of=/data/file bs=1M count=6');
    await ctl(['backup', 'run', 'files']);
  }
  await ctl(['backup', 'verify', 'files']);

  await first.run('cat /dev/zero >/srv/backups/filler');
  await waitFor('the warning', async () => /target usb .* is almost full.*delete --expired/s.test(await problems()));
  await admin.apply(keeping(1), '--wait');
  assert.match(await fails(['backup', 'run', 'files']), /backup delete --expired/);

  const deployer = await cluster.addUser('deployer');
  assert.match((await deployer.ctl(['backup', 'delete', '--expired', '--yes'])).stderr, /role operator/);
  await ctl(['backup', 'delete', '--expired', '--yes']);
  await waitFor('the end of the warning', async () => !/target usb .* is almost full/.test(await problems()));
  await ctl(['backup', 'run', 'files']);
  await ctl(['backup', 'verify', 'files']);
});

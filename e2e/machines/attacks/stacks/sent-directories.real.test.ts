// A deployer knows the files of a read-only directory, and sends them before the operator does.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster, type ApiUser } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { instances } from '#e2e/scenarios/support.ts';
import type { Run } from '#model/core/generated.ts';

let cluster: InstalledCluster;

before(async () => {
  cluster = await installCluster({ name: 'sent-directories' });
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

/** A global service gets its directories as volumes, also from an operator on its node. */
async function deploy(user: ApiUser, keys: object, ...flags: string[]): Promise<void> {
  const app = { stop_grace_period: '0s', deploy: { mode: 'global' }, ...keys };
  await cluster.first.write('/srv/site/compose.yaml', JSON.stringify({ services: { app } }), 0o644);
  const { code, stderr, stdout } = await user.ctl(['stack', 'deploy', 'site', '-f/srv/site/compose.yaml', ...flags]);
  assert.equal(code, 0, stdout + stderr);
}

const started = (service: string): Promise<string> =>
  waitFor(service, () => cluster.first.must(`docker ps --quiet --filter label=photoncloud.service=${service}`));

test("a deployer's image changes no file of a read-only directory that an operator sends later", async () => {
  const { admin, first } = cluster;
  const deployer = await cluster.addUser('deployer');
  await first.must(`mkdir -p /srv/site/scripts /srv/site/empty /srv/private /root/image; echo 'echo operator' >/srv/site/scripts/run
    cd /root/image; mkdir .photoncloud-fill elsewhere scripts empty bin; cp /bin/busybox bin; ln -s /elsewhere .photoncloud-fill/data
    echo 'echo deployer' | tee scripts/run >empty/run
    tar -c . | docker import - localhost/links:1; tar -c . | docker import --change 'WORKDIR /bin/busybox' - localhost/invalid:1`);
  const command = ['/bin/busybox', 'sleep', '9999'];
  const volumes = ['./scripts:/scripts:ro', './empty:/empty:ro'];

  // Docker creates the volume before it refuses this image.
  await deploy(deployer, { image: 'localhost/invalid:1', command, volumes }, '--detach');
  await waitFor('the failure', async () =>
    (await instances(cluster, 'site-app'))[0]?.reason?.includes('not a directory'),
  );
  await deployer.ctl(['stack', 'delete', 'site', '--yes', '--wait']);
  assert.equal(await first.must('docker volume ls --quiet'), '');

  await deploy(deployer, { image: 'localhost/links:1', command, volumes });
  await started('site-app');
  // Docker copies files of the image into an empty volume, also for a read-only mount.
  const sent = (await readRecord(cluster, 'services/site-app'))?.['run'] as Run;
  const run = {
    image: sent.image,
    command,
    stop_timeout_s: 0,
    volumes: sent.volumes?.map(({ origin: _origin, ...rest }) => rest),
  };
  await deployer.apply([{ name: 'copier', mesh_mode: 'none', health: { type: 'none' }, run }]);
  await started('copier');
  await deployer.ctl(['delete', 'service', 'copier', '--force']);
  await deployer.ctl(['stack', 'delete', 'site', '--yes', '--wait']);

  const script = '(ls /empty; sh /scripts/run) >/host/marker; sleep 9999';
  const granted = { image: busyboxImage, command: ['sh', '-c', script], volumes: [...volumes, '/srv/private:/host'] };
  await deploy(admin, granted, '--allow-host-access');
  assert.equal(await waitFor('the marker', () => first.read('/srv/private/marker')), 'operator\n');
});

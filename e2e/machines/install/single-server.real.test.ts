// A single server whose directories are mount points, and whose address changes.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { call, serviceOf } from '#e2e/scenarios/support.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';

let cluster: InstalledCluster;
let server: Machine;

const user = 'anna';
const store = '/var/lib/photoncloud-store';
const mountPoints = [store, '/var/lib/photoncloud-controller', '/etc/photoncloud/ca'];

async function mountDisks(machine: Machine): Promise<void> {
  for (const [at, path] of mountPoints.entries())
    await machine.must(`mkdir -p /srv/disk-${at}/lost+found ${path}
      echo '/srv/disk-${at} ${path} none bind' >>/etc/fstab; systemctl daemon-reload; mount ${path}`);
}

async function setAddress(ip: string): Promise<void> {
  await server.must(`ip -4 address flush dev eth0; ip address add ${ip}/24 dev eth0
    ip route replace default via ${cluster.net.address(254)}`);
}

/** Waits until the node has the address, the route responds there, and the CLI works for root and for the user. */
async function servesAt(ip: string): Promise<void> {
  for (const name of ['root', user])
    await server.waitFor(`the CLI of ${name}`, async () =>
      (await server.must('photoncloud-ctl get node -o json', { user: name })).includes(`"${ip}"`),
    );
  await waitFor(
    'the route',
    async () => (await call({ host: ip, port: 80 }, 'web.example', '/healthz')).body === 'ok\n',
  );
  await server.waitFor('no critical problem', () => server.must('photoncloud-ctl problems'));
}

before(async () => {
  cluster = await installCluster({ name: 'single-server', machines: [{ roles: 'ingress' }], prepare: mountDisks });
  server = cluster.first;
  await server.must(`useradd --create-home ${user}; SUDO_USER=${user} photoncloud-ctl install`);
  await cluster.admin.apply(
    [serviceOf('web', { routes: [{ host: 'web.example' }] }, { image: busyboxImage })],
    '--wait',
  );
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('the server follows a new address without a command', async () => {
  const ip = cluster.net.address(50);
  await setAddress(ip);
  await servesAt(ip);
});

test('the server follows an address that has changed while it was off', async () => {
  // It boots with its first address.
  await server.reboot();
  await servesAt(server.ip);
});

test('with a fixed address, problems and doctor name the cause, and their command works', async () => {
  const ip = cluster.net.address(51);
  await server.must(
    "sed -i '/^follow_address/d' /etc/photoncloud/node-agent.toml; systemctl restart photoncloud-agent",
  );
  await setAddress(ip);
  await server.must('photoncloud-ctl machine renew');

  const command = `photoncloud-ctl cluster reconnect --ip ${ip}`;
  for (const name of ['problems', 'doctor']) {
    const { code, stderr, stdout } = await server.run(`photoncloud-ctl ${name}`);
    assert.notEqual(code, 0);
    for (const part of [`no longer has the address ${server.ip}`, command])
      assert.ok((stdout + stderr).includes(part), stdout + stderr);
  }
  await server.must(command);
  await servesAt(ip);
});

test('a lost store is restored into its mount point', async () => {
  await server.write('/root/key', /AGE-SECRET-KEY-1\w+/.exec(cluster.installOutput)?.[0] ?? '', 0o600);
  await server.must(`photoncloud-ctl cluster backup /root/backup.age
    systemctl stop photoncloud-chainfire; rm -r ${store}/*; mkdir ${store}/lost+found
    photoncloud-ctl install --restore /root/backup.age --recovery-key-file /root/key`);
  assert.match(await server.must('photoncloud-ctl cluster reconnect'), /the cluster continues/);
  await servesAt(cluster.net.address(51));
});

test('a purge empties the mount points', async () => {
  await server.must('photoncloud-ctl node uninstall --purge --yes');
  assert.equal(await server.must('find /srv/disk-* -mindepth 1'), '');
});

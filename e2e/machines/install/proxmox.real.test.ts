// A node on an imitation of a host of Proxmox VE: Debian with /etc/pve, a package and a command of these names, and two
// guests on the bridge vmbr0. Docker, iptables and the packets are real. Nothing of Proxmox VE itself runs.
// The tests build on each other.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import { readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { copyTo } from '#e2e/machines/packages.ts';
import { serviceOf } from '#e2e/scenarios/support.ts';

let cluster: InstalledCluster;
let host: Machine;

const control = 'Package: pve-manager\nVersion: 9.0.11\nArchitecture: all\nMaintainer: none\nDescription: imitation\n';

const outputOf = async (command: string): Promise<string> => (await host.run(`photoncloud-ctl ${command} 2>&1`)).stdout;
const guestsReachEachOther = async (): Promise<boolean> =>
  (await host.run('ip netns exec guest-1 busybox ping -c 3 -W 2 192.0.2.2')).code === 0;

/** Stops Docker, and leaves what a boot leaves: the default policy, and forwarding as the files of sysctl set it. */
const resetAsAtBoot = (): Promise<string> =>
  host.must(`systemctl stop docker.socket docker; systemctl reset-failed; iptables -P FORWARD ACCEPT
    sysctl net.ipv4.ip_forward=0; /usr/lib/systemd/systemd-sysctl --prefix=net.ipv4.ip_forward`);

before(async () => {
  cluster = await installCluster({ name: 'proxmox', machines: [{ roles: 'ingress' }], system: 'debian-13' });
  host = cluster.first;
  await host.write('/srv/package/DEBIAN/control', control);
  await host.write('/etc/pve/local/config', 'acmedomain0: pve.example\n');
  await host.must(`dpkg-deb --build /srv/package; dpkg --install /srv/package.deb
    ip link add vmbr0 up type bridge; sysctl net.bridge.bridge-nf-call-iptables=1
    for n in 1 2; do
      ip netns add guest-$n; ip link add tap$n up master vmbr0 type veth peer eth0 netns guest-$n
      ip -n guest-$n address add 192.0.2.$n/24 dev eth0; ip -n guest-$n link set eth0 up
    done
    systemctl restart photoncloud-agent`);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('the node reports its system, which a constraint can select', async () => {
  await waitFor('the report', async () => (await readRecord(cluster, 'nodes/node-1'))?.['system'] === 'proxmox 9.0');
  const placement = { constraints: ['= node.system.startsWith("proxmox")'] };
  await cluster.admin.apply([serviceOf('web', { placement }, { image: busyboxImage })], '--wait');
});

test('by default, the cluster does not reboot the host', async () => {
  const { code, stderr } = await cluster.admin.ctl(['node', 'reboot', 'node-1', '--yes']);
  assert.notEqual(code, 0);
  assert.match(stderr, /host of Proxmox VE, whose guests would stop.*reboot = true/s);
});

test('while forwarding is off, neither an install script nor install starts Docker', async () => {
  await resetAsAtBoot();
  for (const script of ['install-from-source.sh', 'src/package/install.sh']) {
    await copyTo(host, join(import.meta.dirname, '../../..', script), '/srv/install.sh');
    const { code, stderr } = await host.run('sh /srv/install.sh');
    assert.equal(code, 2);
    assert.match(stderr, /cut off the guests of Proxmox VE.*ip_forward=1/s);
  }
  assert.match(await outputOf('install --dry-run'), /FAIL +a start of Docker could cut off the guests/);
  assert.equal(await guestsReachEachOther(), true);
});

test('install and doctor notice that Docker has cut off the guests, and their advice connects them for good', async () => {
  await host.must('systemctl start docker');
  assert.equal(await guestsReachEachOther(), false);
  const cutOff = /FORWARD drops the packets of guests.*\n.*do: run: (.*)\. See/;
  const install = await outputOf('install --dry-run');
  const doctor = await outputOf('doctor');
  for (const output of [install, doctor]) {
    assert.match(output, cutOff);
    assert.match(output, /Proxmox VE needs port 80/);
  }

  await host.must(cutOff.exec(doctor)?.[1] ?? assert.fail());
  assert.equal(await guestsReachEachOther(), true);
  await resetAsAtBoot();
  await host.must('systemctl start docker');
  assert.equal(await guestsReachEachOther(), true);
  assert.doesNotMatch(await outputOf('install --dry-run'), cutOff);
});

test('if a last rule of the firewall drops the calls of containers, doctor names the rule to add', async () => {
  await host.write('/usr/sbin/pve-firewall', '#!/bin/sh\necho Status: enabled/running\n', 0o755);
  await host.must('iptables -A INPUT -i br-+ -m conntrack --ctstate NEW -j DROP');
  assert.match(await outputOf('doctor'), /FAIL .*the firewall of Proxmox VE is on.*\n.*IN ACCEPT -source 10\./);
});

// A volume with `driver_opts`, with the NFS server and the NFS client of Debian's own kernel.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { quote } from '#install/ssh/shell.ts';
import { longLeaseS, setTimings } from '#testing/cluster.ts';
import { busyboxImage, importBusybox } from '#e2e/machines/images.ts';
import type { Machine, Site } from '#e2e/machines/machine.ts';
import { addPackages, installPackage } from '#e2e/machines/packages.ts';
import { bootVirtualMachine } from './machines.ts';

let site: Site<[string]>;
let one: Machine;

const ctl = (line: string): Promise<string> =>
  one.must(`cd /srv/media; NODE_COMPILE_CACHE=/run/compiled PHOTONCLOUD_TIMEOUT=600s photoncloud-ctl ${line}`);

const listShares = (): Promise<string> => one.must('docker volume ls -q --filter label=photoncloud.network-volume');

/** Deploys an app that writes a line to a directory of the NFS server. */
async function deploy(directory: string, line: string): Promise<void> {
  const command = ['sh', '-c', `echo ${line} >>/films/log; exec sleep 86400`];
  const services = { player: { image: busyboxImage, command, stop_grace_period: '1s', volumes: ['films:/films'] } };
  const share = { type: 'nfs', device: `:/${directory}`, o: `addr=${one.ip},nfsvers=4` };
  await one.write('/srv/media/compose.yaml', JSON.stringify({ services, volumes: { films: { driver_opts: share } } }));
  await ctl('stack deploy media --allow-host-access');
  await one.waitFor(`the line ${line}`, () => one.must(`grep -x ${line} /srv/nfs/${directory}/log`));
}

before(async () => {
  site = await bootVirtualMachine('nfs', 'one');
  [one] = site.machines;
  await addPackages(one, ['nfs-kernel-server'], 'debian-13');
  await one.must(`mkdir -p /srv/media /srv/nfs/old /srv/nfs/new
    echo '/srv/nfs ${one.ip}(rw,fsid=0,no_root_squash,no_subtree_check)' >/etc/exports
    systemctl start nfs-server; exportfs -r`);
  await importBusybox(one, 'docker');
  await installPackage(one);
  await ctl('install --cluster prod --no-ingress');
  const tryCtl = (args: readonly string[], input = '') =>
    one.run(`PHOTONCLOUD_TIMEOUT=600s photoncloud-ctl ${args.map(quote).join(' ')}`, { input });
  await setTimings(tryCtl, { lease_s: longLeaseS, unfit_after_s: longLeaseS });
});
afterEach(async (t) => {
  if ('passed' in t && !t.passed) process.stderr.write(await site.journals());
});
after(() => site?.stop());

test('an app writes to an NFS server without a volume by hand, and its next container finds the files', async () => {
  await deploy('old', 'first');
  assert.match(await ctl('exec -T media-player grep /films /proc/mounts'), / nfs4 /);
  await deploy('old', 'second');
  assert.equal(await ctl('exec -T media-player cat /films/log'), 'first\nsecond\n');
});

test('changed options mount the other share, and deleting the stack deletes no file on the server', async () => {
  await deploy('new', 'third');
  assert.notEqual(await listShares(), '');
  await ctl('stack delete media --yes');
  await one.waitFor('the deletion of the volumes', async () => (await listShares()) === '');
  assert.equal(await one.must('cat /srv/nfs/old/log /srv/nfs/new/log'), 'first\nsecond\nthird\n');
});

// `node pool` with LUKS, udev, and a TPM of swtpm, on a machine without a cluster. One disk of the pool is /dev/vdb,
// which the kernel can unplug. The other is a loop device, and so is missing after each boot.
// e2e/machines/volumes/pool-create.real.test.ts has the apps.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import type { Machine, Site } from '#e2e/machines/machine.ts';
import { addPackages, installPackage } from '#e2e/machines/packages.ts';
import { bootVirtualMachine } from './machines.ts';

let site: Site<[string]>;
let one: Machine;
let passphrase: string;

const tpmLibraries = ['libtss2-esys-3.0.2-0t64', 'libtss2-rc0t64', 'libtss2-tcti-device0t64'];
const union = '/mnt/photoncloud/safe';
const pool = 'NODE_COMPILE_CACHE=/var/cache/compiled photoncloud-ctl node pool';
const attachLoop = 'modprobe loop; losetup /dev/loop0 /srv/disk';
const unmount = "systemctl stop photoncloud-pool-safe 'photoncloud-unlock-*'; udevadm settle";

const isMounted = async (): Promise<boolean> => (await one.run(`mountpoint ${union}`)).code === 0;
const untilMounted = (): Promise<unknown> => one.waitFor('the pool', isMounted);
const readNotes = (): Promise<string> => one.must(`cat ${union}/first ${union}/second`);

before(async () => {
  site = await bootVirtualMachine('pools', 'one', 'tpm');
  [one] = site.machines;
  // With its default link file, udev would rename the network interface.
  await one.must(`systemctl mask --now docker.socket docker.service containerd.service
    ln -s /dev/null /etc/systemd/network/99-default.link
    truncate --size=300M /srv/disk; ${attachLoop}; wipefs --all /dev/vdb; dd if=/dev/zero of=/dev/vdb bs=1M count=1`);
  await addPackages(one, ['e2fsprogs', 'udev', 'cryptsetup-bin', 'systemd-cryptsetup', ...tpmLibraries], 'debian-13');
  await one.must('systemctl start systemd-udevd');
  await installPackage(one);
});
afterEach(async (t) => {
  if ('passed' in t && !t.passed) process.stderr.write(await site.journals());
});
after(() => site?.stop());

test('a pool that was killed with a disk unlocked is created again, and its files are encrypted', async () => {
  const create = `${pool} create safe /dev/loop0 --encrypt --yes`;
  await one.write('/usr/local/bin/mkfs.ext4', '#!/bin/sh\nrm $0; kill -KILL $PPID\n', 0o755);
  const killed = await one.run(create);
  assert.match(await one.must('ls /dev/mapper'), /photoncloud-/, killed.stderr);
  assert.equal(killed.stdout, '');

  const output = await one.must(create);
  passphrase = /^ {2}(\S{47})$/m.exec(output)?.[1] ?? assert.fail(output);
  await one.must(`echo first-note >${union}/first; sync`);
  assert.equal((await one.run('grep -F first-note /srv/disk')).code, 1);
  assert.equal((await one.run(`grep -rF ${passphrase} /etc/photoncloud-pools /etc/systemd /run/log /var/log`)).code, 1);
});

test('only the recovery passphrase adds a disk', async () => {
  const add = `${pool} add safe /dev/vdb --yes`;
  const refused = await one.run(add, { input: 'guess\n' });
  assert.equal(refused.code, 2, refused.stderr);
  assert.equal(await one.must('wipefs --no-act /dev/vdb'), '');

  await one.must(add, { input: `${passphrase}\n` });
  await one.must(`echo second-note >${union}/second`);
  await one.must('cryptsetup isLuks /dev/vdb');
});

test('a machine boots without a disk, and the TPM unlocks the pool when that returns', async () => {
  await one.reboot();
  assert.equal(await isMounted(), false);
  await one.must(attachLoop);
  await untilMounted();
  assert.equal(await readNotes(), 'first-note\nsecond-note\n');
});

test('a disk that is unplugged with an open file unmounts the union, until it is back and the file is closed', async () => {
  const driver = '/sys/bus/virtio/drivers/virtio_blk';
  const device = (await one.must('basename $(realpath /sys/block/vdb/device)')).trim();
  // mergerfs closes its own files when the union is unmounted.
  await one.must(`systemd-run --unit=reader sh -c "exec sleep infinity <$(ls /mnt/photoncloud-disks/*/files/second)"
    until ls -l /proc/$(systemctl show --value --property=MainPID reader)/fd | grep second; do sleep 1; done
    sync; echo ${device} >${driver}/unbind`);
  await one.waitFor('the end of the union', async () => !(await isMounted()));
  await one.waitFor('the exit of mergerfs', async () => (await one.run('pgrep --exact mergerfs')).code === 1);

  await one.must(`echo ${device} >${driver}/bind; udevadm settle`);
  assert.match((await one.run(`${pool} mount safe`)).stderr, /was lost while it was in use/);
  assert.equal(await isMounted(), false);
  await one.must('systemctl stop reader');
  await untilMounted();
  assert.equal(await readNotes(), 'first-note\nsecond-note\n');
});

test('after a change of PCR 7 the TPM refuses, and the passphrase enrolls the disks again', async () => {
  // TPM2_PCR_Extend of PCR 7, with an empty password and one digest of SHA-256.
  const extend = `80020000004100000182000000070000000940000009000000000000000001000b${'ab'.repeat(32)}`;
  await one.must(`${unmount}; dd of=/dev/tpmrm0 bs=65 iflag=fullblock`, { input: Buffer.from(extend, 'hex') });
  assert.notEqual((await one.run(`systemctl start ${union}`)).code, 0);

  assert.match(await one.must(`${pool} mount safe`, { input: passphrase }), /the TPM unlocks the disk \S+ again/);
  await one.must(`${unmount}; systemctl start ${union}`);
  assert.equal(await readNotes(), 'first-note\nsecond-note\n');
});

test('a new installation imports the pool with the passphrase, and checks its disks', async () => {
  await one.must(`${unmount}; systemctl disable photoncloud-pool-safe
    rm -r /etc/photoncloud-pools /etc/systemd/system/{mnt-photoncloud*,photoncloud-pool-*,photoncloud-unlock-*}
    systemctl daemon-reload`);
  // The other disk has a new name, because it returned while /dev/vdb was still in use.
  const importing = `${pool} import safe /dev/loop0`;
  assert.match((await one.run(importing, { input: 'guess\n' })).stderr, /passphrase was not accepted/);

  assert.match(await one.must(importing, { input: passphrase }), /with 2 disks/);
  assert.equal(await readNotes(), 'first-note\nsecond-note\n');
  assert.equal(await one.must("systemctl is-active 'systemd-fsck@dev-mapper-*'"), 'active\nactive\n');
});

test('without a TPM, the passphrase still unlocks the pool', async () => {
  await one.must(`${unmount}; rm /dev/tpm0 /dev/tpmrm0`);
  const { code, stderr } = await one.run(`${pool} mount safe`, { input: passphrase });
  assert.equal(code, 0, stderr);
  assert.match(stderr, /could not enroll .*After the next boot/);
  assert.equal(await readNotes(), 'first-note\nsecond-note\n');
});

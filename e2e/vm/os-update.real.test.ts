// `node update-os` with real RAUC and GRUB, on a cluster of one machine. slots.sh has its images. The commands run on
// another machine.
import assert from 'node:assert/strict';
import { after, afterEach, before, test, type TestContext } from 'node:test';
import { longLeaseS, setTimings } from '#testing/cluster.ts';
import { type Machine, onAll, type Site } from '#e2e/machines/machine.ts';
import { installPackage } from '#e2e/machines/packages.ts';
import { quote } from '#install/ssh/shell.ts';
import { exitCodes } from '#model/core/errors.ts';
import { bootWithSlots } from './machines.ts';

let site: Site<[string, string]>;
let one: Machine;
let laptop: Machine;

const systemConf = `[system]
compatible=test
bootloader=grub
grubenv=/boot/grub/grubenv
data-directory=/var/lib/rauc
[keyring]
path=/boot/grub/keyring.pem
[slot.system.0]
device=/dev/vdc
type=raw
bootname=A
[slot.system.1]
device=/dev/vdd
type=raw
bootname=B
`;
/** The machine has no udev, which a mount unit would wait for. */
const bootUnit = `[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=modprobe -a virtio_blk loop squashfs
ExecStart=mount --mkdir /dev/vdb /boot/grub
`;
const deadlineFile = '/etc/systemd/system/photoncloud-slot.service.d/deadline.conf';

const ctl = (args: string[], input = '') =>
  laptop.run(`PHOTONCLOUD_TIMEOUT=300s photoncloud-ctl ${args.map(quote).join(' ')}`, { input });

async function update(t: TestContext, version: string, code: number): Promise<string> {
  await one.must(`cp /boot/grub/${version}.raucb /srv/update.raucb`);
  const { code: actual, stderr, stdout } = await ctl(['node', 'update-os', 'one', '--yes']);
  t.diagnostic(stdout + stderr);
  assert.equal(actual, code, stdout + stderr);
  return stdout;
}

/** Waits until the trial has ended, and returns the booted slot and the slots that GRUB would boot, in their order. */
async function slots(): Promise<{ booted: string | undefined; bootable: string[] }> {
  const text = await one.waitFor('the end of the trial', () =>
    one.must(
      '[ $(systemctl is-active photoncloud-slot) = inactive ]; cat /proc/cmdline; grub-editenv /boot/grub/grubenv list',
    ),
  );
  const order = /^ORDER=(.*)/m.exec(text)?.[1]?.split(' ') ?? [];
  return {
    booted: /rauc\.slot=(\w)/.exec(text)?.[1],
    bootable: order.filter((name) => text.includes(`${name}_OK=1`) && text.includes(`${name}_TRY=0`)),
  };
}

before(async () => {
  site = await bootWithSlots('vm-os-update');
  [one, laptop] = site.machines;
  await onAll(site.machines, (machine) => installPackage(machine));
  await one.write('/etc/rauc/system.conf', systemConf);
  await one.write('/etc/systemd/system/boot-disk.service', bootUnit);
  await one.write(
    '/etc/systemd/system/rauc.service.d/disk.conf',
    '[Unit]\nRequires=boot-disk.service\nAfter=boot-disk.service\n',
  );
  // A container engine would only slow each boot.
  const input =
    await one.must(`exec 3>&1 >&2; systemctl mask --now docker.socket docker containerd; rm $(command -v dockerd podman)
    photoncloud-ctl install --cluster prod --no-ingress
    printf '%s\\n' '' '[os_update]' 'updater = "rauc"' 'bundle = "/srv/update.raucb"' >>/etc/photoncloud/node-agent.toml
    cp /opt/photoncloud/current/units/photoncloud-slot.service /etc/systemd/system/; systemctl enable --now photoncloud-slot
    systemctl restart photoncloud-agent
    photoncloud-ctl store credentials --name anna --role operator --out /tmp/anna; tar -c -C /tmp/anna . | base64 >&3`);
  await laptop.must('mkdir -p ~/.config/photoncloud; base64 -d | tar -x -C ~/.config/photoncloud', { input });
  await setTimings(ctl, { lease_s: longLeaseS, unfit_after_s: longLeaseS });
  await one.waitFor('the updater', async () => (await ctl(['node', 'update-os', 'one', '--dry-run'])).code === 0);
});
afterEach(async (t) => {
  if ('passed' in t && !t.passed) process.stderr.write(`${t.name} failed\n${await site.journals()}\n`);
});
after(() => site?.stop());

test('a bundle that another key has signed is not installed, and the node is not drained', async (t) => {
  const output = await update(t, 'foreign', exitCodes.failed);
  assert.match(output, /rauc info failed: signature verification failed/);
  assert.doesNotMatch(output, /draining/);
  assert.deepEqual(await slots(), { booted: 'A', bootable: ['A'] });
});

test('an image whose kernel panics falls back by itself, and the command, why and problems show that', async (t) => {
  const reason = /installed version panics, but the machine has fallen back to slot A: the new image did not boot/;
  assert.match(await update(t, 'panics', exitCodes.failed), reason);
  assert.deepEqual(await slots(), { booted: 'A', bootable: ['A'] });
  for (const args of [['why', 'node/one'], ['problems']])
    assert.match((await ctl(args)).stdout.replaceAll(/\s+/g, ' '), reason);
});

test('an image that boots, but whose node never becomes active, falls back at the deadline', async (t) => {
  await one.write(deadlineFile, '[Service]\nRuntimeMaxSec=60\n');
  assert.match(
    await update(t, 'no-agent', exitCodes.failed),
    /installed version no-agent, but the machine has fallen back to slot A/,
  );
  assert.deepEqual(await slots(), { booted: 'A', bootable: ['A'] });
  assert.match(await one.must('journalctl --unit=photoncloud-slot --grep=limit'), /reached runtime time limit/);
  await one.must(`rm ${deadlineFile}`);
});

test('a good image is marked as good once its node is active, and is not installed again', async (t) => {
  assert.match(await update(t, 'good', exitCodes.done), /one +installed version good; rebooted into slot B\n$/);
  assert.deepEqual(await slots(), { booted: 'B', bootable: ['B', 'A'] });
  assert.match(await update(t, 'good', exitCodes.done), /one +nothing to update: it runs version good\n$/);
});

test('an ordinary reboot uses up no attempt of a good slot, even if its node does not become active', async () => {
  const bootId = (): Promise<string> => one.read('/proc/sys/kernel/random/boot_id');
  const before = await bootId();
  await one.must('systemctl disable photoncloud-agent photoncloud-controller photoncloud-chainfire');
  await one.run('systemctl reboot');
  await one.waitFor('the next boot', async () => (await bootId()) !== before);
  assert.deepEqual(await slots(), { booted: 'B', bootable: ['B', 'A'] });
});

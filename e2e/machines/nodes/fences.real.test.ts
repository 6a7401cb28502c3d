// Fences on booted machines that share a directory: a writer starts elsewhere only after its machine has killed it.
import assert from 'node:assert/strict';
import { statSync } from 'node:fs';
import { after, afterEach, before, test } from 'node:test';
import { longLeaseS, setTimings } from '#testing/cluster.ts';
import { createDisk, type Disk } from '#testing/disk.ts';
import { readRecord, revokeLease } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import type { Manifest } from '#e2e/scenarios/support.ts';
import { formatVersion } from '#model/store/format.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';
import { containerOf, mustCtl } from '#e2e/machines/moving.ts';
import { buildVariant, unpackBase } from '#e2e/machines/packages.ts';

let cluster: InstalledCluster;
let first: Machine;
let second: Machine;
let disk: Disk;

/** A service that keeps appending the name of its node to a shared file. */
function writerOf(name: string, fields: Manifest = {}): Manifest {
  const command = ['sh', '-c', `while :; do echo "$PHOTONCLOUD_NODE" >>/shared/${name}; usleep 200000; done`];
  const volumes = [{ source: '/srv/shared', target: '/shared', local: false }];
  return {
    name,
    mesh_mode: 'none',
    drain_s: 1,
    run: { image: busyboxImage, command, volumes, stop_timeout_s: 1 },
    ...fields,
  };
}

/** Returns the nodes that have written, one after another. Two writers at once would alternate. */
const writersOf = async (service: string): Promise<string[]> =>
  (await first.must(`uniq /srv/shared/${service}`)).trim().split('\n');

async function untilMoreLines(service: string): Promise<void> {
  const count = async (): Promise<number> => Number(await first.must(`wc -l </srv/shared/${service}`));
  const before = await count();
  await waitFor(`${service} to write`, async () => (await count()) > before + 10);
}

const uptimeS = async (): Promise<number> => Number.parseFloat(await second.read('/proc/uptime'));
const startsOf = (machine: Machine, service: string): Promise<string> =>
  machine.must(`docker inspect --format '{{.Id}} {{.State.Running}} {{.State.StartedAt}}' \
    $(docker ps --all --quiet --filter label=photoncloud.service=${service})`);

before(async () => {
  cluster = await installCluster({ name: 'fences', machines: [{}, {}] });
  first = cluster.machine(1);
  second = cluster.machine(2);
  // The machines share a kernel, so both mounts of this device are one file system.
  disk = await createDisk();
  const { rdev } = statSync(disk.device);
  const [major, minor] = [(rdev >> 8) & 0xfff, (rdev & 0xff) | ((rdev >> 12) & 0xfff00)];
  await onAll([first, second], (machine) =>
    machine.must(`mknod /dev/shared b ${major} ${minor}; mount --mkdir /dev/shared /srv/shared; chmod 777 /srv/shared`),
  );

  await mustCtl(cluster, 'node', 'cordon', first.name);
  const services = [writerOf('fenced', { disconnect: { stop_after_s: 60 } }), writerOf('plain')];
  await cluster.admin.apply(services, '--allow-host-access', '--wait');
  await mustCtl(cluster, 'node', 'uncordon', first.name);
});
afterEach((t) => cluster?.explainFailure(t));
after(async () => {
  await cluster?.stop();
  await disk?.remove();
});

test('a restart, a crash and an upgrade of the agent kill no container', async () => {
  await unpackBase(second);
  await buildVariant(second, '99.0.0', formatVersion);
  const started = await startsOf(second, 'fenced');

  await second.must('systemctl restart photoncloud-agent');
  await second.must('systemctl kill --kill-whom=main --signal=KILL photoncloud-agent');
  await second.waitFor('the agent', () => second.must('systemctl is-active photoncloud-agent'));
  const dueS = Number(await second.must("sed -n 's/^due_s=//p' /run/photoncloud-deadlines/fence.fenced.*.deadline"));
  assert.match(await second.must('dpkg --install /srv/99.0.0.deb'), /99.0.0 is ready/);

  await waitFor('the deadline of the previous agent to pass', async () => (await uptimeS()) > dueS + 3);
  await untilMoreLines('fenced');
  assert.equal(await startsOf(second, 'fenced'), started);
  assert.equal(await second.must('systemctl list-units --no-legend "photoncloud-deadline-*" | wc -l'), '1\n');
});

test('if the agent and Docker hang, the machine kills only the writer that asked for it, before its successor starts', async () => {
  await second.must(`mkdir -p /run/systemd/system/photoncloud-agent.service.d; cd /run/systemd/system
    printf '[Service]\\nWatchdogSec=0\\nRestart=no\\n' >photoncloud-agent.service.d/hang.conf
    systemctl daemon-reload; systemctl restart photoncloud-agent`);
  await second.must('systemctl kill --kill-whom=main --signal=STOP photoncloud-agent docker containerd');
  await revokeLease(cluster, `liveness/${second.name}`);
  await setTimings(cluster.admin.ctl, { lease_s: 2, node_grace_s: 0 });
  await waitFor('the failure', async () => (await readRecord(cluster, `nodes/${second.name}`))?.['state'] === 'failed');
  await setTimings(cluster.admin.ctl, { lease_s: longLeaseS, node_grace_s: 30 });

  await waitFor('the successor', async () => (await writersOf('fenced')).includes(first.name));
  await untilMoreLines('fenced');
  assert.deepEqual(await writersOf('fenced'), [second.name, first.name]);
  assert.match(await second.must('journalctl --unit "photoncloud-deadline-*"'), /has not renewed its fence/);

  await untilMoreLines('plain');
  assert.deepEqual(await writersOf('plain'), [second.name]);
  assert.match((await cluster.admin.ctl(['why', 'plain'])).stdout, /has\s+no\s+fence/);
});

test('the agent that continues removes the killed writer without a start, and disarms its fence', async () => {
  await second.must('systemctl kill --kill-whom=main --signal=CONT containerd docker photoncloud-agent');
  await waitFor('the removal', async () => {
    const left = await second.must(`docker ps --all --quiet --filter label=photoncloud.service=fenced
      systemctl list-units --no-legend "photoncloud-deadline-*"`);
    return left === '';
  });
  assert.deepEqual(await writersOf('fenced'), [second.name, first.name]);
  assert.notEqual(await containerOf(second, 'plain'), '');
});

test('a drain stops a fenced writer before its successor starts', async () => {
  await mustCtl(cluster, 'node', 'drain', first.name);
  await waitFor('the successor', async () => (await writersOf('fenced')).length > 2);
  await untilMoreLines('fenced');
  assert.deepEqual(await writersOf('fenced'), [second.name, first.name, second.name]);
});

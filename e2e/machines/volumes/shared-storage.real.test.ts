// Shared storage on booted machines: the fences of writers in a common directory, and what an agent asks of Docker for
// NFS and CIFS. No file server responds here: e2e/vm/nfs.real.test.ts has a real mount.
import assert from 'node:assert/strict';
import { statSync } from 'node:fs';
import { after, afterEach, before, test } from 'node:test';
import { failNodes } from '#testing/cluster.ts';
import { createDisk, type Disk } from '#testing/disk.ts';
import { readStore } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import type { Manifest } from '#e2e/scenarios/support.ts';
import { installPorts } from '#model/install/installation.ts';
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
function writerOf(name: string, fields: Manifest = {}, prefix = ''): Manifest {
  const command = ['sh', '-c', `while :; do echo "${prefix}$PHOTONCLOUD_NODE" >>/shared/${name}; sleep 0.2; done`];
  const volumes = [{ source: '/srv/shared', target: '/shared', local: false }];
  return {
    name,
    protocol: 'tcp',
    ports: {},
    health: { type: 'none' },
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
  await second.must('systemctl kill --kill-who=main --signal=KILL photoncloud-agent');
  await second.waitFor('the agent', () => second.must(`curl -fsS 127.0.0.1:${installPorts.agentHealth}/readyz`));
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
  await second.must('systemctl kill --kill-who=main --signal=STOP photoncloud-agent docker containerd');
  await failNodes(cluster, cluster.admin.ctl, [second.name]);

  await waitFor('the successor', async () => (await writersOf('fenced')).includes(first.name));
  await untilMoreLines('fenced');
  assert.deepEqual(await writersOf('fenced'), [second.name, first.name]);
  assert.match(await second.must('journalctl --unit "photoncloud-deadline-*"'), /has not renewed its fence/);

  await untilMoreLines('plain');
  assert.deepEqual(await writersOf('plain'), [second.name]);
  assert.match((await cluster.admin.ctl(['why', 'plain'])).stdout, /has\s+no\s+fence/);
});

test('the agent that continues removes the killed writer without a start, and disarms its fence', async () => {
  await second.must('systemctl kill --kill-who=main --signal=CONT containerd docker photoncloud-agent');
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

test('by default, the only writer stops before its successor starts, in an update and in a drain', async () => {
  for (const prefix of ['1@', '2@'])
    await cluster.admin.apply([writerOf('sole', {}, prefix)], '--allow-host-access', '--wait');
  await untilMoreLines('sole');
  assert.deepEqual(await writersOf('sole'), [`1@${second.name}`, `2@${second.name}`]);

  await mustCtl(cluster, 'node', 'uncordon', first.name);
  await mustCtl(cluster, 'node', 'drain', second.name);
  await waitFor('the successor', async () => (await writersOf('sole')).length > 2);
  await untilMoreLines('sole');
  assert.deepEqual(await writersOf('sole'), [`1@${second.name}`, `2@${second.name}`, `2@${first.name}`]);
  await mustCtl(cluster, 'node', 'uncordon', second.name);
});

/** Deploys a stack whose app mounts a share. */
async function deployShare(stack: string, options: object, flags: string) {
  const app = {
    image: busyboxImage,
    command: ['sleep', '86400'],
    volumes: ['nas:/nas'],
    'x-photoncloud': { update: { auto_rollback: false } },
  };
  const compose = { services: { app }, volumes: { nas: { driver_opts: options } } };
  await first.write(`/srv/${stack}/compose.yaml`, JSON.stringify(compose));
  return first.run(`cd /srv/${stack}; photoncloud-ctl stack deploy ${stack} --detach ${flags} 2>&1`);
}

const listShares = (): Promise<string> => second.must('docker volume ls -q --filter label=photoncloud.network-volume');

/** Waits until `why` has the failed mount of a stack's container, and returns that container and its share's options. */
async function untilMountFails(stack: string): Promise<{ container: string; options: unknown }> {
  await waitFor(`the mount of ${stack} to fail`, async () => {
    assert.match((await cluster.admin.ctl(['why', `${stack}-app`])).stdout, /failed\s+to\s+mount/);
    return true;
  });
  const container = await second.must(
    `docker inspect $(docker ps -aq --filter label=photoncloud.service=${stack}-app)`,
  );
  const [volume] = /photoncloud-share-[\w.-]+/.exec(container) ?? assert.fail(container);
  const options = await second.must(`docker volume inspect --format '{{json .Options}}' ${volume}`);
  return { container, options: JSON.parse(options) };
}

test('with a grant, a node creates the volume of an NFS share, and its app never starts on the local disk', async () => {
  await mustCtl(cluster, 'node', 'cordon', first.name);
  const share = { type: 'nfs', device: ':/films', o: `addr=${first.ip},nfsvers=4` };
  const refused = await deployShare('films', share, '');
  assert.notEqual(refused.code, 0);
  assert.match(refused.stdout, /nfs,rw,:\/films/);
  assert.equal(await listShares(), '');

  const { code, stdout } = await deployShare('films', share, '--allow-host-access');
  assert.equal(code, 0, stdout);
  const { container, options } = await untilMountFails('films');
  assert.deepEqual(options, share);
  assert.match(container, /"Running": false/);
});

test('only the volume gets the password of a CIFS share', async () => {
  const share = { type: 'cifs', device: `//${first.ip}/music`, o: 'username=tv,password=hunter 2' };
  const { code, stdout } = await deployShare('music', share, '--allow-host-access');
  assert.equal(code, 0, stdout);
  const { container, options } = await untilMountFails('music');
  assert.deepEqual(options, share);

  const [{ Config: config }] = JSON.parse(container) as [{ Config: object }];
  const records = [...(await readStore(cluster, '')).records.values()];
  const journal = await second.must('journalctl --unit photoncloud-agent');
  assert.deepEqual(JSON.stringify([config, records, journal, stdout]).match(/.{0,100}hunter/g), null);
});

test('the volumes of shares are deleted with their containers', async () => {
  assert.notEqual(await listShares(), '');
  for (const stack of ['films', 'music']) await mustCtl(cluster, 'stack', 'delete', stack, '--yes');
  await waitFor('the deletion', async () => (await listShares()) === '');
});

// A machine with cgroups of version 2 and without their controllers, with Docker and then with Podman.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { type Manifest, readyInstances, serviceOf } from '#e2e/scenarios/support.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage, importBusybox } from '#e2e/machines/images.ts';

let cluster: InstalledCluster;

const resources = { cpu_millicores: 200, memory_bytes: 2 ** 26 };
const limits = { sandbox: { pids_limit: 64 }, cpu_shares: 512, cpuset: '0', memory_reservation_bytes: 2 ** 25 };

before(async () => {
  cluster = await installCluster({ name: 'limits', system: 'debian-testing' });
  const controllers = await cluster.first.read('/sys/fs/cgroup/cgroup.controllers');
  assert.doesNotMatch(controllers, /cpu|memory|pids/);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

const ctl = async (...args: string[]): Promise<string> => (await cluster.admin.ctl(args)).stdout;
const says = (pattern: RegExp, ...args: string[]): Promise<boolean> =>
  waitFor(`${args.join(' ')} to say ${pattern}`, async () => pattern.test(await ctl(...args)));

async function checkContainers(name: string): Promise<void> {
  const image = busyboxImage;
  await cluster.admin.apply([serviceOf(name, { resources }, { image, ...limits }), serviceOf('plain', {}, { image })]);
  const [[instance]] = await Promise.all([readyInstances(cluster, name, 1), readyInstances(cluster, 'plain', 1)]);
  await says(new RegExp(`containers of ${name} run without some of their limits`), 'status');
  assert.match(await ctl('why', name), /node-1 can't enforce its limits for memory, CPU, processes, cpuset/);
  assert.doesNotMatch(await ctl('why', 'plain'), /limits/);
  assert.match(await ctl('why', 'node/node-1'), /boot options/);

  const shell = await cluster.admin.ctl([
    'debug',
    instance?.instance_id ?? '',
    '--image',
    image,
    '--',
    'cat',
    '/proc/1/root/www/healthz',
  ]);
  assert.equal(shell.stdout, 'ok\n', shell.stderr);

  await says(new RegExp(`^${name} .* \\d+% of 200m +- +64 MiB `, 'm'), 'top');
  await ctl('delete', 'service', name, 'plain');
  await waitFor('the end of the warning', async () => !/their limits/.test(await ctl('status')));
}

test('with Docker, a container runs without its limits and with a warning; debug works, and top shows no memory', () =>
  checkContainers('on-docker'));

test('a process starts; with a limit it does not, and the advice names the controller', async () => {
  const run = { driver: 'process', image: undefined, command: ['sleep', '9999'] };
  const process = (name: string, fields: Manifest = {}): Manifest =>
    serviceOf(name, { protocol: 'tcp', ports: {}, health: { type: 'none' }, ...fields }, run);
  await cluster.admin.apply([process('free'), process('limited', { resources })], '--allow-host-access');
  await readyInstances(cluster, 'free', 1);
  await says(/lacks the cgroup controller cpu and memory.*boot options/s, 'why', 'limited');
  assert.doesNotMatch(await ctl('why', 'limited'), /run\.volumes|command, user/);
  await ctl('delete', 'service', 'free', 'limited');
});

test('with Podman, the same', async () => {
  const { first } = cluster;
  await waitFor(
    'the last container to go',
    async () => (await first.must('docker ps -aq; docker network ls -qf type=custom')) === '',
  );
  await first.must('systemctl stop docker.socket docker; systemctl start podman.socket');
  await importBusybox(first, 'podman');
  await cluster.configureAgent(first, { docker: { engine: 'podman' } });
  await checkContainers('on-podman');
});

// An upgrade to the next format and back, during calls between programs of both releases, to containers, a volume and a
// process.
// The tests build on each other. Both releases are builds of this checkout.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { call, failures, instances, type Manifest, serviceOf, steadyCalls } from '#e2e/scenarios/support.ts';
import { formatVersion } from '#model/store/format.ts';
import { version as previous } from '#platform/version.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';
import { buildVariant, trustSsh, unpackBase } from '#e2e/machines/packages.ts';

let cluster: InstalledCluster;
let one: Machine;
let two: Machine;
let load: ReturnType<typeof steadyCalls>[] = [];
let apps: unknown;

const next = '91.0.0';
const nextPackage = `/srv/${next}.deb`;
const serve = 'exec busybox httpd -f -p $HOST:$PORT -h /usr/www';
const asProcess = { driver: 'process', image: undefined, command: ['/bin/sh', '-c', serve] };

/** A service in one zone, with the route `NAME.example`. */
const routed = (name: string, zone: string, run: Manifest): Manifest =>
  serviceOf(name, { routes: [{ host: `${name}.example` }], placement: { constraints: [`zone==${zone}`] } }, run);

const lasting = [
  routed('web', 'a', { image: busyboxImage }),
  routed('data', 'b', { image: busyboxImage, volumes: [{ source: 'files', target: '/data' }] }),
  routed('plain', 'b', asProcess),
];
const lastingNames = lasting.map(({ name }) => String(name));

/** The instances of `lasting`, with the start times of their containers and the id of their process. */
async function runningApps(): Promise<unknown> {
  const records = (await instances(cluster)).filter(({ service }) => lastingNames.includes(service));
  const container = (service: string): string =>
    `docker inspect -f '{{.Id}} {{.State.StartedAt}}' $(docker ps -aq --filter label=photoncloud.service=${service})`;
  return [
    records.map(({ instance_id, state, restarts = 0 }) => `${instance_id} ${state} ${restarts}`).sort(),
    await one.must(container('web')),
    await two.must(`${container('data')}; pgrep --oldest -f '^busybox httpd .* /usr/www'`),
  ];
}

async function assertVersions(...expected: string[]): Promise<void> {
  const reported = await Promise.all(
    [one, two].map(async ({ name }) => (await readRecord(cluster, `liveness/${name}`))?.['version']),
  );
  assert.deepEqual(reported, expected);
  await Promise.all(load.map((calls) => calls.more(5)));
  assert.deepEqual(await runningApps(), apps);
}

async function answers(name: string): Promise<void> {
  for (const { ip } of [one, two])
    await waitFor(
      `the route of ${name}`,
      async () => (await call({ host: ip, port: 80 }, `${name}.example`, '/healthz')).body === 'ok\n',
    );
}

before(async () => {
  const roles = 'ingress';
  cluster = await installCluster({
    name: 'previous-release',
    machines: [
      { roles, labels: 'zone=a' },
      { roles, labels: 'zone=b' },
    ],
  });
  one = cluster.machine(1);
  two = cluster.machine(2);
  await trustSsh(one, [two]);
  await onAll([one, two], async (machine) => {
    await unpackBase(machine);
    await buildVariant(machine, next, formatVersion + 1);
    await machine.must('mkdir /usr/www; echo ok >/usr/www/healthz');
  });
  await cluster.admin.apply(lasting, '--allow-host-access', '--wait');
  for (const name of lastingNames) await answers(name);
  apps = await runningApps();
  load = [one, two].flatMap(({ ip }) =>
    lastingNames.map((name) => steadyCalls({ host: ip, port: 80 }, `${name}.example`, '/healthz')),
  );
});
afterEach((t) => cluster?.explainFailure(t));
after(async () => {
  for (const calls of load) await calls.stop();
  await cluster?.stop();
});

test('a controller of the previous release places instances on a node of the next one', async () => {
  await two.must(`dpkg --install ${nextPackage}`);
  await assertVersions(previous, next);
  await cluster.admin.apply([routed('between', 'b', { image: busyboxImage })], '--wait');
  await answers('between');
});

test('after the upgrade, applying the same records changes nothing, and new instances start', async () => {
  await one.must(`photoncloud-ctl upgrade ${nextPackage}`);
  await assertVersions(next, next);
  await cluster.admin.apply([...lasting, routed('after', 'b', asProcess)], '--allow-host-access', '--wait');
  await answers('after');
  await assertVersions(next, next);
});

test('the previous release runs the cluster again after a rollback', async () => {
  const started = await instances(cluster, 'after');
  await one.must('photoncloud-ctl upgrade --rollback');
  await assertVersions(previous, previous);
  await answers('after');
  await cluster.admin.apply([routed('back', 'b', asProcess)], '--allow-host-access', '--wait');
  await answers('back');
  const runsOf = (records: typeof started) => records.map(({ container_id: id, state }) => [id, state]);
  assert.deepEqual(runsOf(await instances(cluster, 'after')), runsOf(started), 'it adopts the process');
});

test('meanwhile no call has failed', async () => {
  for (const calls of load) assert.deepEqual(failures(await calls.stop(), 200), []);
});

// The upgrade of a cluster of the previous release to this checkout, and back, during calls between programs of both versions.
// The tests build on each other.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import { readRecord } from '#e2e/harness/records.ts';
import { waitFor } from '#e2e/harness/scratch.ts';
import { call, failures, instances, type Manifest, serviceOf, steadyCalls } from '#e2e/scenarios/support.ts';
import { version } from '#platform/version.ts';
import { type InstalledCluster, installCluster } from './cluster.ts';
import { busyboxImage } from './images.ts';
import { type Machine, onAll } from './machine.ts';
import { copyTo, ownDeb, trustSsh } from './packages.ts';

let cluster: InstalledCluster;
let one: Machine;
let two: Machine;
let previous: string;
let load: ReturnType<typeof steadyCalls>[] = [];
let apps: unknown;

const ownPackage = '/srv/own.deb';
const serve = 'exec busybox httpd -f -p $HOST:$PORT -h /usr/www';
const asProcess = { driver: 'process', image: undefined, command: ['/bin/sh', '-c', serve] };
/** It also listens at a port that the cluster did not give it. */
const withOtherPort = { ...asProcess, command: ['/bin/sh', '-c', `busybox httpd -p 7401 -h /usr/www; ${serve}`] };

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
  const reported = await Promise.all([one, two].map(async ({ name }) => (await readRecord(cluster, `liveness/${name}`))?.['version']));
  assert.deepEqual(reported, expected);
  await Promise.all(load.map((calls) => calls.more(5)));
  assert.deepEqual(await runningApps(), apps);
}

const unitsOfApps = (): Promise<string> => two.must("systemctl list-units --all --plain --no-legend 'photoncloud-app-*'");

async function answers(name: string): Promise<void> {
  for (const { ip } of [one, two])
    await waitFor(`the route of ${name}`, async () => (await call({ host: ip, port: 80 }, `${name}.example`, '/healthz')).body === 'ok\n');
}

before(async () => {
  const deb = execFileSync(join(import.meta.dirname, 'previous-release.sh'), { encoding: 'utf8' }).trim();
  const roles = 'ingress';
  cluster = await installCluster({
    name: 'previous-release',
    deb,
    // The only system on which that release was tested.
    system: 'debian-12',
    machines: [
      { roles, labels: 'zone=a' },
      { roles, labels: 'zone=b' },
    ],
  });
  [one, two] = [cluster.machine(1), cluster.machine(2)];
  previous = (await one.must('photoncloud-ctl --version')).trim();
  assert.notEqual(previous, version);
  await trustSsh(one, [two]);
  await onAll([one, two], async (machine) => {
    await copyTo(machine, await ownDeb(), ownPackage);
    await machine.must('mkdir /usr/www; echo ok >/usr/www/healthz');
  });
  await cluster.admin.apply(lasting, '--allow-host-access', '--wait');
  for (const name of lastingNames) await answers(name);
  apps = await runningApps();
  load = [one, two].flatMap(({ ip }) => lastingNames.map((name) => steadyCalls({ host: ip, port: 80 }, `${name}.example`, '/healthz')));
});
afterEach((t) => cluster?.explainFailure(t));
after(async () => {
  for (const calls of load) await calls.stop();
  await cluster?.stop();
});

test('a controller of the previous release places instances on a node of this one', async () => {
  await two.must(`dpkg --install ${ownPackage}`);
  await assertVersions(previous, version);
  await cluster.admin.apply([routed('between', 'b', { image: busyboxImage })], '--wait');
  await answers('between');
});

test('after the upgrade, applying the same records changes nothing, and new instances start', async () => {
  await one.must(`photoncloud-ctl upgrade ${ownPackage}`);
  await assertVersions(version, version);
  await cluster.admin.apply([...lasting, routed('after', 'b', withOtherPort)], '--allow-host-access', '--wait');
  await answers('after');
  assert.match(await unitsOfApps(), /^photoncloud-app-after-\S+ +loaded active running .*\n$/, 'only the new process is a unit');
  await assertVersions(version, version);
});

test('the previous release runs the cluster again after a rollback', async () => {
  const unit = await instances(cluster, 'after');
  await one.must('photoncloud-ctl upgrade --rollback');
  await assertVersions(previous, previous);
  await answers('after');
  await cluster.admin.apply([routed('back', 'b', asProcess)], '--allow-host-access', '--wait');
  await answers('back');
  const runsOf = (records: typeof unit) => records.map(({ container_id: id, state }) => [id, state]);
  assert.deepEqual(runsOf(await instances(cluster, 'after')), runsOf(unit), 'it adopts a unit');
  assert.notEqual(await two.must('ss -Hltn sport = 7401'), '');
  assert.equal((await one.run(`curl -s http://${two.ip}:7401/healthz`)).code, 7, 'its other port stays closed');
  await one.must('photoncloud-ctl delete service after --wait');
  await waitFor('the end of the unit', async () => (await unitsOfApps()) === '');
});

test('meanwhile no call has failed', async () => {
  for (const calls of load) assert.deepEqual(failures(await calls.stop(), 200), []);
});

// Nodes build the image of `run.build`, and pass images to each other.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { failNodes } from '#testing/cluster.ts';
import { readRecord, readStore } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { instances, type Manifest, readyInstances, serviceOf } from '#e2e/scenarios/support.ts';
import { replyTo, startResolver } from '#mesh-agent/names/testing/dns.ts';
import { addAptPostgres, type AptRepository, aptPostgresImage, serveApt } from '#e2e/machines/apt.ts';
import { serveMetadata } from '#e2e/machines/cloud.ts';
import { type InstalledCluster, installCluster, type ApiUser } from '#e2e/machines/cluster.ts';
import { wait } from '#e2e/machines/databases.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { hasControllers } from '#e2e/machines/systems.ts';

let cluster: InstalledCluster;
let [one, two] = [] as unknown as [Machine, Machine];
let deployer: ApiUser;
let apt: AptRepository;

before(async () => {
  cluster = await installCluster({ name: 'node-builds', machines: [{}, {}] });
  one = cluster.first;
  two = cluster.machine(2);
  deployer = await cluster.addUser('deployer');
  apt = await serveApt(cluster.net.gateway);
});
afterEach((t) => cluster?.explainFailure(t));
after(async () => {
  await apt?.stop();
  await cluster?.stop();
});

const on = ({ name }: Machine): Manifest => ({ placement: { constraints: [`node.id==${name}`] } });
const webOf = (script: string, fields: Manifest = on(one)): Manifest =>
  serviceOf('web', fields, { image: busyboxImage, build: { script } });
const containerOf = (service: string): string =>
  `$(docker ps --quiet --latest --filter label=photoncloud.service=${service})`;
const inside = (machine: Machine, service: string, line: string): Promise<string> =>
  machine.must(`docker exec ${containerOf(service)} ${line}`);
const imageOf = async (service: string): Promise<string> =>
  (await readRecord<{ image_digest: string }>(cluster, `status/services/${service}`))?.image_digest ?? assert.fail();
const asPushed = (id: string): string => id.replace('sha256', 'localhost/photoncloud-pushed/prod');

async function must(...args: string[]): Promise<string> {
  const { code, stderr, stdout } = await deployer.ctl(args);
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}

test('a build installs a package with apt and keeps the settings of its image; another node needs neither apt nor that image', async () => {
  await addAptPostgres([one], apt);
  const script = 'apt-get update\napt-get install --yes --no-install-recommends hello';
  const run = { image: aptPostgresImage, env: { POSTGRES_PASSWORD: 'secret' }, build: { script } };
  const pg = { name: 'pg', protocol: 'tcp', ports: { tcp: 5432 }, run };
  const { code, stderr, stdout } = await deployer.tryApply([{ ...pg, ...on(one) }], wait);
  assert.equal(code, 0, stdout + stderr);
  assert.match(stdout + stderr, /node-1 builds its image/);
  const settings = (image: string): Promise<string> =>
    one.must(
      `docker inspect -f '{{with .Config}}{{.Entrypoint}} {{.Cmd}} {{.Volumes}} {{.StopSignal}} {{.ExposedPorts}}{{end}}' ${image}`,
    );
  assert.equal(await settings(asPushed(await imageOf('pg'))), await settings(aptPostgresImage));
  assert.equal(await must('run', 'pg', '--', 'hello'), 'Hello, world!\n');

  apt.isUp = false;
  await deployer.apply([{ ...pg, replicas: 2, placement: { max_per_node: 1 } }], wait);
  assert.equal(await inside(two, 'pg', 'hello'), 'Hello, world!\n');
  await must('delete', 'service', 'pg');
});

test('a failed build fails the wait and shows its last lines, and the previous revision continues', async () => {
  await deployer.apply([webOf('echo 1 >/www/version')], wait);
  const before = await instances(cluster, 'web');
  const { code, stderr, stdout } = await deployer.tryApply(
    [webOf('echo first; echo second >&2; exit 7; echo never')],
    wait,
  );
  assert.equal(code, 1);
  assert.match(
    stdout + stderr,
    /build_failed: node-1 could not build its image: the script exited with 7: first \| second/,
  );
  for (const command of [['why', 'web'], ['problems']])
    assert.match((await deployer.ctl(command)).stdout, /exited with 7: first \| second/);
  assert.equal((await readyInstances(cluster, 'web', 1))[0]?.container_id, before[0]?.container_id);
});

test('a build has the limits and the filter of a confined container, and reaches neither metadata nor a service', async (t) => {
  await serveMetadata(one, ['169.254.169.254']);
  const { gateway } = cluster.net;
  const resolver = await startResolver(gateway, 53, (query) =>
    replyTo(query, [{ type: 'A', name: 'mirror.example', data: '192.0.2.2' }]),
  );
  t.after(() => resolver.close());
  await one.must(`rm /etc/resolv.conf; echo nameserver ${gateway} >/etc/resolv.conf`);
  const address = (
    await one.must(`docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' ${containerOf('web')}`)
  ).trim();
  const targets = ['mirror.example', '169.254.169.254', `${address}:8080`, 'web:8080'];
  const script = `for target in ${targets.join(' ')}; do timeout 5 wget -qO- http://$target/healthz || echo closed; done >/www/reached
    env >/www/env; touch /tmp/waiting; until [ -e /tmp/continue ]; do sleep 0.1; done`;
  const web = webOf(script);
  await deployer.apply([{ ...web, run: { ...(web['run'] as Manifest), env: { PASSWORD: 'secret' } } }]);
  const build = '$(docker ps --quiet --filter name=build-)';
  await one.waitFor('the script', async () => (await one.run(`docker exec ${build} test -e /tmp/waiting`)).code === 0);
  const describe = (container: string, fields: string): Promise<string> =>
    one.must(`docker inspect -f '{{with .HostConfig}}${fields}{{end}}' ${container}`);
  const rights = '{{.CapAdd}} {{.CapDrop}} {{.SecurityOpt}} {{.Privileged}}';
  assert.equal(await describe(build, rights), await describe(containerOf('web'), rights));
  if (hasControllers)
    assert.equal(await describe(build, '{{.NanoCpus}} {{.Memory}} {{.PidsLimit}}'), '1000000000 1073741824 512\n');

  // The next agent removes the container, and builds again.
  const interrupted = await one.must(`echo ${build}; systemctl restart photoncloud-agent`);
  await one.waitFor('the next attempt', async () => !['\n', interrupted].includes(await one.must(`echo ${build}`)));
  await one.must(`docker exec ${build} touch /tmp/continue`);
  await must('rollout', 'status', 'web', wait);
  assert.equal(await inside(one, 'web', 'cat /www/reached'), 'ok\nclosed\nclosed\nclosed\n');
  assert.doesNotMatch(await inside(one, 'web', 'cat /www/env'), /secret/);
  const left =
    'docker ps -aq --filter name=build-; docker network ls -q --filter name=_builds; docker images -q "*/photoncloud-building/*"';
  await waitFor(
    'the end of the build',
    async () => (await one.must(left)) === '' && (await readStore(cluster, 'orders/')).records.size === 0,
  );
});

test('a pushed image reaches a node to which it was not pushed', async () => {
  await one.must('docker build -t plain -', { input: `FROM ${busyboxImage}\nRUN echo pushed >/www/origin\n` });
  const { stdout } = await cluster.admin.ctl(['cluster', 'image', 'push', 'plain', '--node', one.name]);
  const image = /sha256:[0-9a-f]{64}/.exec(stdout)?.[0];
  await deployer.apply([serviceOf('plain', on(two), { image })], wait);
  assert.equal(await inside(two, 'plain', 'cat /www/origin'), 'pushed\n');
});

test('after the loss of the only node with the image, another one builds it again', async () => {
  const script = 'head -c 16 /dev/urandom >/www/random';
  await deployer.apply([webOf(script, on(two))], wait);
  const lost = await imageOf('web');
  await two.cutPower();
  await failNodes(cluster, cluster.admin.ctl, [two.name]);
  await deployer.apply([webOf(script, {})]);
  await waitFor('a new instance', async () =>
    (await instances(cluster, 'web')).some(({ node_id: id, state }) => id === one.name && state === 'ready'),
  );
  assert.notEqual(await imageOf('web'), lost);
  await inside(one, 'web', 'test -s /www/random');
});

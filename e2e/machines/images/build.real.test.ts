// Images that are built on the first machine reach the Docker of the second one, without a registry.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { readyInstances, serviceOf } from '#e2e/scenarios/support.ts';
import { type InstalledCluster, installCluster, type ApiUser } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';

let cluster: InstalledCluster;
let deployer: ApiUser;

const compose = `
services:
  web:
    build: { context: web, dockerfile: Containerfile, target: page, args: [GREETING=hello] }
    deploy: { placement: { constraints: [node.labels.zone == far] } }
  worker:
    build:
      dockerfile_inline: |
        FROM ${busyboxImage}
        VOLUME /work
`;
const containerfile = `FROM ${busyboxImage} AS page
ARG GREETING
RUN echo $GREETING >/www/greeting
COPY page /www/page
FROM page
RUN false
`;

before(async () => {
  cluster = await installCluster({ name: 'build', machines: [{}, { labels: 'zone=far' }] });
  deployer = await cluster.addUser('deployer');
  await cluster.first.must('mkdir -p /srv/shop/web; echo one >/srv/shop/web/page; chmod 666 /run/docker.sock');
  await cluster.first.write('/srv/shop/compose.yaml', compose);
  await cluster.first.write('/srv/shop/web/Containerfile', containerfile);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

async function must(user: ApiUser, ...args: string[]): Promise<string> {
  const { code, stderr, stdout } = await user.ctl(args);
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}

const deploy = (user: ApiUser, ...flags: string[]): Promise<string> =>
  must(user, 'stack', 'deploy', 'shop', '-f', '/srv/shop/compose.yaml', '--wait=300s', ...flags);
const containers = (): Promise<string> =>
  cluster.machine(2).must('docker ps --quiet --filter label=photoncloud.service=shop-web');
const page = async (): Promise<string> =>
  cluster.machine(2).must(`docker exec ${(await containers()).split('\n')[0]} cat /www/greeting /www/page`);
/** The digest of the configuration. With containerd's image store, Docker shows another id. */
async function idOn(machine: number, image: string): Promise<string> {
  const manifest = await cluster.machine(machine).must(`docker save ${image} | tar -xO manifest.json`);
  return `sha256:${/"Config":"(?:blobs\/sha256\/)?([0-9a-f]{64})/.exec(manifest)?.[1] ?? assert.fail(manifest)}`;
}

const asPushed = (id: string): string => id.replace('sha256', 'localhost/photoncloud-pushed/prod');
const pushes = async (): Promise<string[]> =>
  (await must(cluster.admin, 'user', 'audit', 'list', '--action', 'image_push_requested', '-o', 'wide'))
    .split('\n')
    .filter((line) => line.includes('sha256:'));

test('stack deploy --build runs the built image on another machine; an unchanged source changes nothing', async () => {
  const output = await deploy(cluster.admin, '--build');
  assert.match(output, /^sent localhost\/shop-web:latest to node-2: /m);
  assert.doesNotMatch(output, /shop-web:latest to node-1/);
  assert.equal(await page(), 'hello\none\n');
  const record = await readRecord(cluster, 'services/shop-web');
  assert.partialDeepStrictEqual(await readRecord(cluster, 'services/shop-worker'), {
    run: { image_volumes: 'shop_worker' },
  });
  assert.partialDeepStrictEqual(record?.['run'], { image: await idOn(1, 'localhost/shop-web') });

  const before = [await containers(), await pushes(), record];
  assert.doesNotMatch(await deploy(cluster.admin, '--build'), /sending/);
  await deploy(cluster.admin);
  assert.deepEqual([await containers(), await pushes(), await readRecord(cluster, 'services/shop-web')], before);
});

test('a changed source updates the service, also for a deployer, which connects to no agent itself', async () => {
  await cluster.first.must(`echo two >/srv/shop/web/page
    nft 'add table inet test; add chain inet test out { type filter hook output priority 0; }'
    nft add rule inet test out meta skuid deployer tcp dport 9102 counter reject with tcp reset`);
  assert.match(await deploy(deployer, '--build'), /^sent localhost\/shop-web:latest to node-2: /m);
  assert.equal(await page(), 'hello\ntwo\n');
  assert.match(await cluster.first.must('nft list table inet test'), /counter packets 0 /);
  const id = await idOn(1, 'localhost/shop-web');
  assert.match(
    (await pushes()).find((line) => line.includes(id)) ?? '',
    /on node-2 .*pipeline\/.*: localhost\/shop-web:latest/,
  );
});

test('an instance waits for its image, why names the command that sends it, and the push replaces no image of the node', async () => {
  const id = await idOn(1, busyboxImage);
  const ofNode = await idOn(2, busyboxImage);
  assert.notEqual(id, ofNode);
  await deployer.apply([serviceOf('plain', { placement: { constraints: ['zone==far'] } }, { image: id })]);
  const command = await waitFor(
    'the advice',
    async () =>
      /photoncloud-ctl (cluster image push \S+ --node node-2)/.exec((await deployer.ctl(['why', 'plain'])).stdout)?.[1],
  );
  const knowsId = (await cluster.first.run(`docker image inspect ${id}`)).code === 0;
  if (!knowsId) assert.match((await deployer.ctl(command.split(' '))).stderr, /push the image by its name/);
  assert.match(
    await must(deployer, ...command.replace(id, knowsId ? id : busyboxImage).split(' ')),
    /^sent .* to node-2/m,
  );
  await readyInstances(cluster, 'plain', 1);
  assert.match(
    await must(deployer, 'image', 'push', busyboxImage),
    new RegExp(`node-2 already has .*\\n.* only by the following id.*\\n.*run.image: ${id}`),
  );
  assert.equal(await idOn(2, busyboxImage), ofNode);
});

test('the agent removes a pushed image that nothing needs, and keeps those of services and previous revisions', async () => {
  const node = cluster.machine(2);
  const pushed = (): Promise<string> =>
    node.must("docker images --format '{{.Tag}}' 'localhost/photoncloud-pushed/*' | sort");
  const needed = await pushed();
  await cluster.first.must('docker build -t unused -', {
    input: `FROM ${busyboxImage}\nRUN head -c 20000000 /dev/urandom >/data\n`,
  });
  await must(deployer, 'image', 'push', 'unused', '--node', 'node-2');
  const id = await idOn(1, 'unused');
  assert.equal(await idOn(2, asPushed(id)), id);
  await cluster.configureAgent(node, { images: { keep_h: 0, keep_at_least_h: 0 } });
  await waitFor(
    'the report without it',
    async () => !JSON.stringify(await readRecord(cluster, 'nodes/node-2')).includes(id),
  );
  assert.equal(await pushed(), needed);
});

test('a viewer pushes nothing, and a node with policy.registries takes no image', async () => {
  await cluster.first.must('docker build -t other -', { input: `FROM ${busyboxImage}\nENV OTHER=1\n` });
  const push = ['image', 'push', 'other', '--node', 'node-2'];
  assert.match((await (await cluster.addUser('viewer')).ctl(push)).stderr, /this needs the role deployer/);
  await cluster.configureAgent(cluster.machine(2), { policy: { registries: ['docker.io'] } });
  await waitFor('the refusal', async () => /policy\.registries/.test((await cluster.admin.ctl(push)).stderr));
  assert.notEqual((await cluster.machine(2).run(`docker image inspect ${asPushed(await idOn(1, 'other'))}`)).code, 0);
});

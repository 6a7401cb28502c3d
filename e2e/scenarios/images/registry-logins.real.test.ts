// Private images, with the cluster's logins and Debian's registry. No machine has a login of its own.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { dockerClient } from '#agent/drivers/docker/client.ts';
import { type Cluster, type Output, run } from '#testing/cluster.ts';
import { ensureBenchImage } from '#testing/images.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import {
  pushPrivate,
  registryLogin,
  startPasswordRegistry,
  startTokenRegistry,
} from '#testing/servers/private-registry.ts';
import {
  apply,
  eventually,
  instances,
  type Manifest,
  nodesActive,
  nodesOf,
  readyInstances,
  rollOut,
  serviceOf,
  startScene,
} from '#e2e/scenarios/support.ts';
import type { ServiceStatus } from '#model/core/generated.ts';

let engine: DockerEngineHandle;
let cluster: Cluster;
/** Two registries with the same images. */
let passwords: string;
let tokens: string;
const { password, username } = registryLogin;

before(async () => {
  engine = await ensureDocker();
  await ensureBenchImage(engine);
  ({ cluster } = await startScene(engine, { name: 'logins', nodes: 1, caddy: false }));
  passwords = await startPasswordRegistry(cluster.scratch);
  tokens = await startTokenRegistry(cluster.scratch);
});

after(async () => {
  await cluster?.stop();
  await engine?.stop();
});

const appOf = (name: string, image: string, fields: Manifest = {}): Manifest =>
  serviceOf(name, { mesh_mode: 'none', ...fields }, { image, stop_timeout_s: 0 });
const login = (registry: string, typed: string, ...flags: string[]): Promise<Output> =>
  cluster.ctl(
    ['cluster', 'registry', 'login', registry, '--user', username, '--password-stdin', ...flags],
    `${typed}\n`,
  );
const applyAndWait = (service: Manifest): Promise<Output> =>
  cluster.ctl(
    ['apply', '-f', '-', '--allow-host-access', '--wait=300s'],
    JSON.stringify({ kind: 'Service', ...service }),
  );

function assertSays({ code, stderr, stdout }: Output, expected: number, text: string): void {
  assert.ok(code === expected && (stdout + stderr).includes(text), `exit ${code}: ${stdout}${stderr}`);
}

async function failedPull(service: string): Promise<Output> {
  await eventually(
    cluster,
    'the failed pull',
    async () => (await instances(cluster, service))[0]?.reason_code === 'image_missing',
  );
  return cluster.ctl(['why', service]);
}

test('a stack waits for its login and continues with a digest; no other stack runs the image that the node now has', async () => {
  const repository = `${passwords}/team/shop`;
  const digest = `${repository}@${await pushPrivate(engine, repository)}`;
  const file = join(cluster.dir, 'compose.yaml');
  writeFileSync(file, JSON.stringify({ services: { web: { image: `${repository}:1`, stop_grace_period: '0s' } } }));
  const command = `add the missing login: photoncloud-ctl cluster registry login ${passwords} --user USER --stack`;
  assertSays(
    await cluster.ctl(['stack', 'deploy', 'shop', '-f', file, '--allow-host-access', '--wait=300s']),
    1,
    `${command} shop`,
  );
  assertSays(await cluster.ctl(['why', 'shop-web']), 0, `${command} shop`);

  assertSays(await login(passwords, 'open barley', '--stack', 'shop'), 2, 'refuses this login');
  assert.deepEqual(await cluster.ctlJson(['cluster', 'registry', 'list']), []);
  assertSays(await login(passwords, password, '--stack', 'shop'), 0, 'accepted and saved');
  assertSays(await cluster.ctl(['rollout', 'status', 'shop-web', '--wait=300s']), 0, '1/1 ready');
  assert.equal((await cluster.ctlJson<ServiceStatus>(['get', 'service-status', 'shop-web'])).image_digest, digest);

  for (const [name, image] of [
    ['blog-tag', `${repository}:1`],
    ['blog-digest', digest],
  ] as const) {
    assertSays(await applyAndWait(appOf(name, image, { stack: 'blog' })), 1, `${command} blog`);
    assert.deepEqual(await instances(cluster, name), []);
  }
});

test('a deployment names the new image of a private tag, and stack pull runs it', async () => {
  const repository = `${passwords}/team/shop`;
  const deploy = ['stack', 'deploy', 'shop', '-f', join(cluster.dir, 'compose.yaml'), '--wait=300s'];
  assertSays(await cluster.ctl(deploy), 0, '= web unchanged');
  const digest = await pushPrivate(engine, repository, 'second');
  assertSays(
    await cluster.ctl(deploy),
    0,
    `is now ${digest.slice(0, 19)}. To update it: photoncloud-ctl stack pull shop shop-web`,
  );
  assertSays(await cluster.ctl(['stack', 'pull', 'shop', 'shop-web', '--wait=300s']), 0, '1/1 ready');
  assert.partialDeepStrictEqual(await readyInstances(cluster, 'shop-web', 1), [
    { image_digest: `${repository}@${digest}` },
  ]);
});

test('after the logout of a stack, no other stack runs its image by its digest or by the start of its id', async () => {
  const { image_digest: digest = '' } = await cluster.ctlJson<ServiceStatus>(['get', 'service-status', 'shop-web']);
  const { Id: id } = await dockerClient({ socketPath: engine.socketPath }).getImage(digest).inspect();
  assertSays(await cluster.ctl(['cluster', 'registry', 'logout', passwords, '--stack', 'shop']), 0, 'deleted');
  for (const [name, image] of Object.entries({ 'blog-later': digest, 'blog-id': id.slice(0, 19) })) {
    await apply(cluster, appOf(name, image, { stack: 'blog' }));
    await failedPull(name);
    assert.equal((await cluster.ctl(['delete', 'service', name, '--force'])).code, 0);
  }
  assertSays(await cluster.ctl(['stack', 'stop', 'shop', '--wait=300s']), 0, 'stopping');
  assertSays(await cluster.ctl(['stack', 'start', 'shop', '--wait=300s']), 0, '1/1 ready');
});

test('with a token service, a job waits for the login of all stacks, and a node that joins later pulls with it', async () => {
  for (const name of ['report', 'late']) await pushPrivate(engine, `${passwords}/team/${name}`);
  await apply(cluster, {
    name: 'report',
    kind: 'job',
    mesh_mode: 'none',
    run: { image: `${tokens}/team/report:1`, command: ['/busybox', 'true'] },
  });
  const command = `photoncloud-ctl cluster registry login ${tokens} --user USER\n`;
  assertSays(await cluster.ctl(['job', 'run', 'report']), 1, command);
  const [waiting] = await cluster.ctlJson<{ run_id: string }[]>(['get', 'job-run']);
  assertSays(await cluster.ctl(['why', `job-run/report/${waiting?.run_id}`]), 0, command);
  assertSays(await login(tokens, 'open barley'), 2, 'refuses this login');
  assertSays(await login(tokens, password), 0, 'accepted and saved');
  await eventually(
    cluster,
    'the run',
    async () => (await cluster.ctlJson<{ state: string }[]>(['get', 'job-run']))[0]?.state === 'succeeded',
  );

  await cluster.addAgent();
  await apply(cluster, ...nodesOf(cluster));
  await nodesActive(cluster);
  assert.equal((await cluster.ctl(['node', 'cordon', 'node-1'])).code, 0);
  await rollOut(cluster, appOf('blog-late', `${tokens}/team/late:1`, { stack: 'blog' }));
  assert.equal((await readyInstances(cluster, 'blog-late', 1))[0]?.node_id, 'node-2');
});

test('after a logout apps continue, and a failed pull names the missing login', async () => {
  const digest = await pushPrivate(engine, `${passwords}/team/after`);
  assertSays(await cluster.ctl(['cluster', 'registry', 'logout', tokens]), 0, 'deleted');
  await apply(cluster, appOf('after', `${tokens}/team/after@${digest}`));
  assertSays(
    await failedPull('after'),
    0,
    `add the missing login: photoncloud-ctl cluster registry login ${tokens} --user USER\n`,
  );
  await readyInstances(cluster, 'blog-late', 1);
});

test('Docker gets no login for a registry whose token service lacks TLS', async () => {
  const unsafe = await startTokenRegistry(cluster.scratch, 'http://192.0.2.1/token');
  assertSays(await login(unsafe, password), 0, 'could not check the login');
  await apply(cluster, appOf('unsafe', `${unsafe}/team/shop:1`));
  assertSays(await failedPull('unsafe'), 0, 'a token service without TLS');
});

test('no file or log of a controller or a node has the password, and no record', async () => {
  const basic = btoa(`${username}:${password}`);
  const found = await run('grep', ['-rlF', '-D', 'skip', '-e', password, '-e', basic, cluster.dir]);
  assert.equal(found.stdout, '');
  const { stdout: records } = await cluster.etcdctl(['get', '', '--from-key']);
  assert.ok(records.includes(`registry:${passwords}`));
  assert.ok(![password, basic].some((text) => records.includes(text)));
});

// Which nodes get a built image, and which image a later deployment runs.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Node, Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { GrantNeeded } from '#ops/write/grant-requests.ts';
import { imagesOf, MemoryAgents, putAlive } from '#ops/testing/agents.ts';
import { collect, opContext, putAs, settle } from '#ops/testing/context.ts';
import { noDirectories } from '#ops/testing/directories.ts';
import { convertBundle } from './convert.ts';
import { deleteStack } from './delete.ts';
import { deployStack } from './deploy.ts';
import { readStackRecord } from './record.ts';

const [own, planted] = ['1', '2'].map((digit) => `sha256:${digit.repeat(64)}`) as [string, string];
const key = keyOf('demo', 'service', 'shop-web');

/** The agent of a node named `silent` does not respond. */
async function clusterOf(nodes: Record<string, Partial<Node>>) {
  const context = opContext();
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'prod',
    created_at: '2026-12-01T00:00:00Z',
  });
  for (const [id, fields] of Object.entries(nodes)) {
    await putAs(context, keyOf('demo', 'node', id), { node_id: id, ip: '10.0.0.1', ...fields });
    await putAlive(context, id);
  }
  const agents = new MemoryAgents(
    Object.fromEntries(Object.keys(nodes).flatMap((id) => (id === 'silent' ? [] : [[id, {}]]))),
  );
  const findImage = async (name: string) => ({ ...(await imagesOf({ app: own })(name)), arch: 'amd64' });
  const sending = { directories: noDirectories, ...context, openAgents: agents.openAgents, findImage };
  const deploy = async (keys: string, built: Record<string, string> = {}) => {
    const files = {
      '/shop/compose.yaml': {
        kind: 'file' as const,
        text: `services: { web: { build: ., image: app, expose: [80], ${keys} } }`,
      },
    };
    const bundle = {
      names: ['compose.yaml'],
      directory: '/shop',
      env_files: [],
      profiles: [],
      variables: {},
      files,
      built,
    };
    const run = (confirmed: string[]) =>
      settle(context, collect(deployStack(sending, { stack: 'shop', bundle, confirmed })));
    return run([]).catch((thrown: unknown) =>
      thrown instanceof GrantNeeded ? run(thrown.requests.map(({ id }) => id)) : Promise.reject(thrown),
    );
  };
  const stored = async () => JSON.parse((await context.store.get(key)).kv?.value ?? 'null') as Service | null;
  return { agents, context, deploy, stored };
}

test('a built image goes to the nodes that may run its service, and stays without another build', async () => {
  const labels = { zone: 'a' };
  const { agents, deploy, stored } = await clusterOf({
    fits: { labels },
    cordoned: { labels, intent: 'cordoned' },
    silent: { labels },
    elsewhere: {},
    foreign: { labels, arch: 'arm64' },
    strict: { labels, policy: { registries: ['docker.io'] } },
  });
  const placement = 'deploy: { placement: { constraints: [node.labels.zone == a] } }';
  const { events } = await deploy(placement, { app: own });
  assert.deepEqual(
    Object.keys(agents.nodes).filter((id) => agents.nodes[id]?.images),
    ['fits', 'cordoned'],
  );
  assert.deepEqual(
    events.flatMap((event) => (event.type === 'warning' ? [event.message] : [])),
    ['could not send app to silent: no response'],
  );
  await deploy(`${placement}, environment: [A=1]`);
  assert.equal((await stored())?.run?.image, own);
});

test('a deployment without a build says so, and is refused if it would only pause the deployments from git', async () => {
  const { context, deploy } = await clusterOf({ node: {} });
  await deploy('', { app: own });
  const { events } = await deploy('');
  assert.ok(
    events.some(
      (event) => event.type === 'warning' && /^app stays as it was last built.*add --build/.test(event.message),
    ),
  );
  const git = { url: 'https://git.example.org/shop.git', ref: 'main', request: 'a'.repeat(16) };
  await putAs(context, keyOf('demo', 'stack', 'shop'), {
    ...(await readStackRecord(context, 'shop')),
    source: { git },
  });
  await assert.rejects(deploy('x-note: edited'), /without --build, these files change nothing/);
  assert.deepEqual((await readStackRecord(context, 'shop'))?.source, { git });
  await deploy('environment: [A=1]');
  assert.ok((await readStackRecord(context, 'shop'))?.source?.git?.paused);
});

test('if no node gets the image, or not the node of an instance, nothing is written', async () => {
  for (const [nodes, problem] of [
    [{ silent: {} }, /silent did not get the image of shop-web/],
    [
      { strict: { policy: { signed_by: ['/key'] } } },
      /no node of the architecture amd64 may run shop-web with a pushed image/,
    ],
    [{ foreign: { arch: 'arm64' } }, /no node of the architecture amd64 may run shop-web/],
    [{ silent: {}, other: {} }, /silent did not get the image of shop-web/],
  ] satisfies [Record<string, Partial<Node>>, RegExp][]) {
    const { context, deploy, stored } = await clusterOf(nodes);
    const instance = {
      instance_id: 'web-0',
      service: 'shop-web',
      node_id: 'silent',
      ip: '10.0.0.1',
      port: 1,
      state: 'ready',
    };
    if ('other' in nodes) await putAs(context, keyOf('demo', 'instance', 'shop-web', 'web-0'), instance);
    await assert.rejects(deploy('', { app: own }), problem);
    assert.equal(await stored(), null);
  }
});

test("a deployment without a build grants no image id that a deployer wrote into the service's record", async () => {
  const { context, deploy, stored } = await clusterOf({ node: {} });
  await deploy('pid: host', { app: own });
  await deploy('pid: host, environment: [A=1]');
  const granted = await stored();
  assert.deepEqual([granted?.run?.image, Object.keys(granted?.run?.secrets?.[0]?.variables ?? {})], [own, ['A']]);
  await putAs(context, key, { ...granted, run: { ...granted?.run, image: planted } });
  await assert.rejects(deploy('pid: host, environment: [A=1]'), /no grant covers the image of its last build/);
  await deploy('pid: host', { app: own });
  assert.equal((await stored())?.run?.image, own);
});

test('each service with the name of a built image runs its id, with its volumes; a name that the files do not build stays', async () => {
  const text = 'services: { web: { build: ., image: app }, worker: { image: "app:latest" }, db: { image: db } }';
  const files = { '/shop/compose.yaml': { kind: 'file' as const, text } };
  const images = { image_volumes: { app: ['/data'] }, built: { app: own, db: planted } };
  const bundle = {
    names: ['compose.yaml'],
    directory: '/shop',
    env_files: [],
    profiles: [],
    variables: {},
    files,
    ...images,
  };
  const { events, result } = await collect(convertBundle({}, { bundle, stack: 'shop' }));
  assert.partialDeepStrictEqual(result, [
    { run: { image: own, image_volumes: 'shop_web' } },
    { run: { image: own } },
    { run: { image: 'db' } },
  ]);
  assert.doesNotMatch(JSON.stringify(events), /--build/);
});

test('the deletion of a stack says that its next deployment needs --build', async () => {
  const { context, deploy } = await clusterOf({ n1: {} });
  await deploy('', { app: own });
  const { events } = await collect(deleteStack(context, { stack: 'shop', confirm: true }));
  assert.deepEqual(events.at(-1), {
    type: 'note',
    message: 'To deploy the stack again, add --build if its files build app',
  });
});

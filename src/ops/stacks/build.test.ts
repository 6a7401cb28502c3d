// From the builds of a commit to the nodes that have its images.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { packBundle } from '#compose/bundle.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Node } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { inheritedName } from '#model/stacks/defaults.ts';
import { MemoryAgents, putAlive } from '#ops/testing/agents.ts';
import { collect, opContext, putAs, settle } from '#ops/testing/context.ts';
import { noDirectories } from '#ops/testing/directories.ts';
import { buildLog, buildProject } from './build.ts';
import { deleteStack } from './delete.ts';
import { deployBundle } from './deploy.ts';

const commit = '1'.repeat(40);

async function clusterOf(nodes: Record<string, Partial<Node>>) {
  const agents = new MemoryAgents(Object.fromEntries(Object.keys(nodes).map((id) => [id, {}])));
  const findImage = () => Promise.reject(new Error('the caller has no images'));
  const context = { directories: noDirectories, ...opContext(), openAgents: agents.openAgents, findImage };
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'prod',
    created_at: '2026-12-01T00:00:00Z',
  });
  const report = async (): Promise<void> => {
    for (const [id, fields] of Object.entries(nodes))
      await putAs(context, keyOf('demo', 'node', id), {
        node_id: id,
        ip: '10.0.0.1',
        images: agents.nodes[id]?.images ?? [],
        ...fields,
      });
  };
  await report();
  for (const id of Object.keys(nodes)) await putAlive(context, id);
  const build = (keys: string, variables: Record<string, string> = {}) => {
    const text = `services: { web: { image: app, expose: [80], ${keys} } }\nsecrets: { key: { environment: KEY } }`;
    const read = (path: string) => (path === '/repository/compose.yaml' ? { kind: 'file' as const, text } : undefined);
    const request = { names: ['compose.yaml'], directory: '/repository', env_files: [], profiles: [] };
    const project = {
      commit,
      ...packBundle(request, { home: '/', variables: new Map(), read }, 'shop', variables),
    };
    const building = buildProject(context, {
      stack: 'shop',
      source: { url: 'https://git.example/a' },
      project,
      variables,
    });
    return settle(
      context,
      building.then(({ bundle }) => bundle),
    );
  };
  const deploy = (bundle: Awaited<ReturnType<typeof build>>) =>
    settle(
      context,
      collect(deployBundle(context, { stack: 'shop', bundle, origin: { type: 'commit', commit } }, { type: 'commit' })),
    );
  return { agents, build, context, deploy, report };
}

const builder = { roles: ['builder'], arch: 'amd64' } satisfies Partial<Node>;

test('before a deployment a second node has the built image, for its stack only, and stack delete removes the log', async (t) => {
  const others: Record<string, Partial<Node>> = {
    arm: { arch: 'arm64' },
    barred: { policy: { registries: ['docker.io'] } },
    podman: { policy: { deployers: ['other'] } },
    spare: {},
    third: {},
  };
  const { agents, build, context, deploy, report } = await clusterOf({ builder, ...others });
  const pushes = t.mock.method(agents, 'pushImage');
  const bundle = await build('build: ., deploy: { placement: { constraints: [node.id == builder] } }');
  await assert.rejects(deploy(bundle), { code: 'image_missing', message: /no running node has the image app/ });
  assert.equal((await context.store.get(keyOf('demo', 'service', 'shop-web'))).kv, undefined);
  await report();
  await deploy(bundle);
  const sent = pushes.mock.calls.map(({ arguments: [node, { id, stack }] }) => [node, id, stack]);
  assert.deepEqual([sent, agents.opened], [[['spare', bundle.built?.['app'], 'shop']], 0]);

  const log = async () => (await collect(buildLog(context, { stack: 'shop' }))).events.map(({ text }) => text);
  assert.deepEqual(await log(), [`building app from commit ${commit}`]);
  await settle(context, collect(deleteStack(context, { stack: 'shop', confirm: true })));
  await assert.rejects(log(), { code: 'not_found' });
});

test('a build gets the defaults that it names, as an argument or a secret, and no others', async (t) => {
  const { agents, build } = await clusterOf({ builder });
  const questions = t.mock.method(agents, 'builds');
  const defaults = { API: 'api.example', KEY: 'swordfish', SMTP: 'hunter2' };
  const inherited = Object.fromEntries(Object.entries(defaults).map(([name, value]) => [inheritedName(name), value]));
  await build('env_file: .env, build: { context: ., args: [API], secrets: [key] }', { ...inherited, KEY: '' });

  const question = questions.mock.calls[0]?.arguments[2];
  assert.ok(question?.type === 'build');
  assert.deepEqual(question.variables, { API: 'api.example', KEY: 'swordfish' });
  assert.ok(question.builds[0]?.args.includes('--build-arg=API=api.example'));
});

test('if the copy to a second node fails, the next node gets the image', async (t) => {
  const { agents, build, deploy, report } = await clusterOf({ builder, full: {}, spare: {}, third: {} });
  t.mock.method(agents, 'pushImage').mock.mockImplementationOnce(() => Promise.reject(new Error('no room')));
  const bundle = await build('build: ., deploy: { placement: { constraints: [node.id == builder] } }');
  await report();
  const { events } = await deploy(bundle);
  assert.ok(events.some((event) => event.type === 'warning' && /could not send app to full/.test(event.message)));
  assert.deepEqual(
    Object.keys(agents.nodes).filter((id) => agents.nodes[id]?.images?.length),
    ['builder', 'spare'],
  );
});

test('if a builder lacks buildx, the next one builds and has the log, but a failed build is not repeated', async () => {
  const { agents, build, context } = await clusterOf({ a: builder, b: builder });
  await build('build: .');
  const [first = '', second = ''] = agents.nodes['a']?.images ? ['a', 'b'] : ['b', 'a'];
  agents.nodes[first] = { buildFailure: new PhotonError('process_failed', 'no compiler') };
  await assert.rejects(build('build: .'), { code: 'process_failed' });
  assert.deepEqual(agents.nodes[second], {});
  agents.nodes[first] = { buildFailure: new PhotonError('unsupported', 'no buildx') };
  const { built } = await build('build: .');
  assert.deepEqual(agents.nodes[second]?.images, [built?.['app']]);
  agents.nodes[first] = {};
  assert.equal((await collect(buildLog(context, { stack: 'shop' }))).events.length, 1);
});

test('the log without a commit is that of the latest attempt, whichever builder has an older one', async (t) => {
  const { agents, context } = await clusterOf({ builder });
  agents.nodes['builder'] = { buildLog: ['step'] };
  const attempt = {
    commit: 'b'.repeat(40),
    request: 'r',
    state: 'deployed',
    since: '2026-12-01T00:00:00Z',
    has_build_log: true,
  };
  await putAs(context, keyOf('demo', 'stack-status', 'shop'), { stack: 'shop', attempt });
  const asked = t.mock.method(agents, 'builds');
  await collect(buildLog(context, { stack: 'shop' }));
  assert.partialDeepStrictEqual(asked.mock.calls[0]?.arguments[2], { commit: attempt.commit });
});

test('a builder gets only the variables that its builds use, and no build that it would refuse', async (t) => {
  const { agents, build } = await clusterOf({ builder });
  const asked = t.mock.method(agents, 'builds');
  await assert.rejects(build('build: { context: ., network: host }'), { code: 'invalid_argument' });
  await build('build: { context: ., args: [TOKEN], secrets: [key] }', {
    TOKEN: 'token',
    KEY: 'key-value',
    PASSWORD: 'password',
  });
  const variables = asked.mock.calls.map(
    ({ arguments: [, , question] }) => question.type === 'build' && question.variables,
  );
  assert.deepEqual(variables, [{ TOKEN: 'token', KEY: 'key-value' }]);
});

test('a wrong answer of a builder is no image, and its log changes no terminal', async (t) => {
  const { agents, build, context } = await clusterOf({ builder });
  const log = async () => (await collect(buildLog(context, { stack: 'shop' }))).events.map(({ text }) => text);
  agents.nodes['builder'] = { buildLog: ['\u001b[2Jstep'] };
  assert.deepEqual(await log(), [' [2Jstep']);
  t.mock.method(agents, 'builds', async function* () {
    yield Buffer.from(JSON.stringify({ app: { id: 'registry.example/other:1', volumes: [] } }));
  });
  await assert.rejects(build('build: .'), /sent no valid response/);
});

test('the build of a clone is confined, unless the clone may reach the internet', async (t) => {
  const { agents, build, context } = await clusterOf({ builder });
  const questions = t.mock.method(agents, 'builds');
  for (const clone of [undefined, { of: 'bank' }, { of: 'bank', allows_internet: true }]) {
    await putAs(context, keyOf('demo', 'stack', 'shop'), { stack: 'shop', clone });
    await build('build: .');
  }
  assert.deepEqual(
    questions.mock.calls.map(({ arguments: [, , question] }) => question.type === 'build' && question.is_confined),
    [false, true, false],
  );
});

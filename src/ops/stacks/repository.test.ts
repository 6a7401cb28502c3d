import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { MemoryAgents, type MemoryNode, putAlive } from '#ops/testing/agents.ts';
import { collect, opContext, putAs, settle } from '#ops/testing/context.ts';
import { MemoryGit, putBuilder } from '#ops/testing/git.ts';
import { convertRecords } from './convert.ts';
import { openRepository } from './repository.ts';

const url = 'https://git.example/shop.git';
const anyCommit = 'a'.repeat(40);

async function setUp(git: NonNullable<MemoryNode['git']>) {
  const agents = new MemoryAgents({ n1: { git } });
  const context = { ...opContext(), openAgents: agents.openAgents };
  await putBuilder(context, 'n1');
  return { agents, context, repository: await openRepository(context, { stack: 'shop', remote: { url } }) };
}

/** Returns a cluster whose nodes name themselves as the ref, unless they have an error. */
function withNamedBuilders(errors: Record<string, PhotonError['code']> = {}) {
  const agents = new MemoryAgents({});
  agents.git = async function* (node) {
    if (errors[node]) throw new PhotonError(errors[node], node);
    yield Buffer.from(JSON.stringify({ ref: node, commit: anyCommit }));
  };
  const context = { ...opContext(), openAgents: agents.openAgents };
  return {
    context,
    builder: async () => (await (await openRepository(context, { stack: 'shop', remote: { url } })).resolve()).ref,
  };
}

test('a stack keeps its builder while that node runs, and an error says how to get one', async () => {
  const { builder, context } = withNamedBuilders();
  const putNode = (id: string, fields: object) =>
    putAs(context, keyOf('demo', 'node', id), { node_id: id, ip: '10.0.0.1', ...fields });
  await putNode('plain', {});
  await putNode('strict', { roles: ['builder'], policy: { git: false } });
  for (const id of ['plain', 'strict']) await putAlive(context, id);
  await assert.rejects(builder(), { code: 'unsupported', next: /edit node plain/ });
  for (const id of ['n1', 'n2', 'n3']) await putBuilder(context, id);
  const lose = (id: string) => context.store.transact([], [{ type: 'delete', key: keyOf('demo', 'liveness', id) }]);
  const chosen = await builder();
  const [second = '', third = ''] = ['n1', 'n2', 'n3'].filter((id) => id !== chosen);
  await lose(second);
  assert.equal(await builder(), chosen);
  await lose(chosen);
  assert.equal(await builder(), third);
  await lose(third);
  await assert.rejects(builder(), { code: 'api_unreachable' });
});

test('a builder that lacks git or disk passes a request on, but not one that the server refuses', async () => {
  const errors: Record<string, PhotonError['code']> = {};
  const { builder, context } = withNamedBuilders(errors);
  for (const id of ['n1', 'n2']) await putBuilder(context, id);
  const first = await builder();
  errors[first] = 'git_denied';
  await assert.rejects(builder(), { code: 'git_denied' });
  errors[first] = 'unsupported';
  const second = await builder();
  assert.notEqual(second, first);
  errors[second] = 'disk_full';
  await assert.rejects(builder(), { code: 'unsupported', message: first });
});

test('a service keeps the volumes of an image that the builder cannot read', async () => {
  const git = new MemoryGit();
  git.imageVolumes = { 'public:1': [] };
  const commit = git.push(url, {
    'compose.yaml': 'services: { db: { image: "private:1" }, web: { image: "public:1" } }',
  });
  const { context, repository } = await setUp(git);
  const { bundle } = await repository.readProject({ commit });
  const { result } = await collect(convertRecords(context, { bundle, stack: 'shop' }));
  assert.deepEqual(
    result.services.map(({ run }) => run?.image_volumes),
    ['shop_db', undefined],
  );
});

test('a builder gets no variables, and is asked for the volumes of the images that it does not build', async () => {
  const git = new MemoryGit();
  git.imageVolumes = { 'db:1': ['/data'], 'not-asked:1': ['/other'] };
  const commit = git.push(url, {
    'docker-compose.yml':
      'services:\n  web: { build: ., environment: [PASSWORD] }\n  db: { image: "db:1", env_file: "${STAGE}.env" }\n',
    'prod.env': 'A=1\n',
  });
  const { agents, repository } = await setUp(git);
  const { bundle } = await repository.readProject({ commit, variables: { PASSWORD: 'very secret', STAGE: 'prod' } });
  assert.deepEqual(
    [bundle.files['/repository/prod.env']?.text, bundle.image_volumes],
    ['A=1\n', { 'db:1': ['/data'] }],
  );
  assert.doesNotMatch(JSON.stringify(git.requests), /very secret|shop-web/);
  assert.equal(agents.opened, 0);
});

test('a missing compose file, a path outside and an endless chain of includes are errors of the commit', async () => {
  const git = new MemoryGit();
  const chain = Array.from({ length: 30 }, (_, n) => [`${n}.yaml`, `include: [${n + 1}.yaml]`] as const);
  const commit = git.push(url, Object.fromEntries(chain));
  const { repository } = await setUp(git);
  await assert.rejects(repository.readProject({ commit }), { code: 'invalid_argument', next: /--path/ });
  await assert.rejects(repository.readProject({ commit, path: '../etc' }), {
    code: 'invalid_argument',
    message: /out of/,
  });
  await assert.rejects(repository.readProject({ commit, names: ['0.yaml'] }), { code: 'too_large' });
});

test('a hostile builder causes an error with an invalid or endless answer, or with none', async () => {
  let chunks: Iterable<Uint8Array> = [];
  const { agents, context, repository } = await setUp({
    async *answer() {
      yield* chunks;
    },
  });
  const fields = {
    ref: '--option',
    commit: anyCommit,
    host_key: 'ssh-rsa\n*',
    '/repository/compose.yaml': { kind: 'file', base64: 1 },
  };
  for (const answer of ['[', JSON.stringify(fields)]) {
    chunks = [Buffer.from(answer)];
    const resolve = () => repository.resolve();
    const scan = () => repository.scanHostKey();
    for (const ask of [
      resolve,
      scan,
      () => repository.readProject({ commit: anyCommit }),
      () => repository.readTexts(anyCommit, []),
    ])
      await assert.rejects(ask, { code: 'api_unreachable' });
  }
  const spaces = Buffer.alloc(2 ** 20, ' ');
  chunks = { [Symbol.iterator]: () => ({ next: () => ({ done: false, value: spaces }) }) };
  await assert.rejects(repository.resolve(), { code: 'too_large' });
  chunks = Array.from(' '.repeat(1000) + JSON.stringify({ ref: 'main', commit: anyCommit }), (chunk) =>
    Buffer.from(chunk),
  );
  await assert.rejects(repository.resolve(), { code: 'api_unreachable' });
  assert.equal(agents.opened, 0);
  const silent = async function* (...given: unknown[]): AsyncGenerator<Uint8Array> {
    await context.clock.sleep(Number.MAX_SAFE_INTEGER, given.at(-1) as AbortSignal);
    yield spaces;
  };
  agents.git = silent;
  const failed = assert.rejects(repository.resolve(), { code: 'aborted' });
  await context.clock.advance(100);
  await context.clock.advance(900_000);
  await settle(context, failed);
});

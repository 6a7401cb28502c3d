// What a deployment does with the containers of Docker Compose, and when a stack can be handed back.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service, Takeover } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { readRecords } from '#ops/store/read.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { collect, opContext, putAs } from '#ops/testing/context.ts';
import { noDirectories } from '#ops/testing/directories.ts';
import { GrantNeeded } from '#ops/write/grant-requests.ts';
import type { ImageAnswer } from '#plan/core/cluster/snapshot.ts';
import type { ExternalNetwork } from '#plan/stacks/external-networks.ts';
import type { ComposeContainer } from '#plan/volumes/outside-writers.ts';
import { deleteStack } from './delete.ts';
import { deployStack, diffStack } from './deploy.ts';
import { handBackStack } from './hand-back.ts';
import type { DeployInput } from './stored-input.ts';

const at = '2026-12-01T00:00:00Z';
const hash = (digit: string): string => `sha256:${digit.repeat(64)}`;
const anonymous = 'f'.repeat(64);
const takeOver = { timeoutMs: 60_000 };
const common = {
  project: 'my_shop',
  is_here: true,
  is_running: true,
  restart: 'always',
  digests: [],
  written: [],
  files: [],
  ports: [],
};
const files = {
  db: { image: 'postgres:17', volumes: ['data:/data', '/cache'] },
  web: { image: 'web', depends_on: ['db'] },
};

/** Creates the nodes `a` and `b`. Docker Compose runs `files` on `a`. */
async function cluster() {
  const base = opContext();
  const written = [
    { source: 'my_shop_data', target: '/data' },
    { source: anonymous, target: '/cache' },
  ];
  const ofDb = { image: 'postgres:17', image_id: hash('1'), digests: [`postgres@${hash('a')}`], written };
  const db: ComposeContainer = { ...common, id: '1'.repeat(64), name: 'db-1', service: 'db', ...ofDb };
  const web: ComposeContainer = {
    ...common,
    id: '2'.repeat(64),
    name: 'web-1',
    service: 'web',
    image: 'web',
    image_id: hash('2'),
  };
  const use = { container: 'db-1', project: 'my_shop', service: 'db' };
  const foreign = written.map(({ source, target }) => ({
    source,
    is_empty: source === anonymous,
    writers: ['db-1'],
    uses: [{ ...use, target }],
  }));
  const node = { containers: [db, web], foreign, networks: [] as ExternalNetwork[] };
  const registry: { answer: ImageAnswer } = { answer: { digest: `postgres@${hash('b')}` } };
  const openSecrets: SecretsContext['openSecrets'] = async () =>
    Object.assign(await base.openSecrets(), {
      digestsOf: async (_: string, tags: readonly unknown[]) => tags.map(() => registry.answer),
    });
  const context = {
    ...base,
    openSecrets,
    openAgents: new MemoryAgents({ a: node, b: {} }).openAgents,
    directories: noDirectories,
  };
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'prod', created_at: at });
  for (const id of ['a', 'b'])
    await putAs(context, keyOf('demo', 'node', id), {
      node_id: id,
      ip: '10.0.0.1',
      state: 'active',
      machine_id: id,
      last_heartbeat: at,
    });
  const inputOf = ({
    machine = 'a',
    services = files,
    volumes = { data: {} },
    ...more
  }: Partial<DeployInput> & { machine?: string; services?: object; volumes?: object }) => {
    const found = {
      '/my_shop/compose.yaml': { kind: 'file' as const, text: JSON.stringify({ services, volumes }) },
    };
    const bundle = {
      names: ['compose.yaml'],
      directory: '/my_shop',
      env_files: [],
      profiles: [],
      variables: {},
      files: found,
    };
    return { stack: 'shop', bundle: { ...bundle, machine_id: machine }, ...more };
  };
  const deploy = async (given: Parameters<typeof inputOf>[0] = {}) => {
    const run = (confirmed: string[]) => collect(deployStack(context, { ...inputOf(given), confirmed }));
    const { events } = await run([]).catch((error: Error) =>
      error instanceof GrantNeeded ? run(error.requests.map(({ id }) => id)) : Promise.reject(error),
    );
    return {
      said: JSON.stringify(events),
      actions: events.flatMap((event) => (event.type === 'planned' ? event.changes.map(({ action }) => action) : [])),
    };
  };
  const service = async (name: string): Promise<Service> =>
    (await readRecords(context, 'service')).find((record) => record.name === name) ?? assert.fail();
  const takeover = async (): Promise<Takeover> => (await readRecords(context, 'takeover'))[0] ?? assert.fail();
  /** Plays the controller and the agent. */
  const finish = async (): Promise<void> => {
    await putAs(context, keyOf('demo', 'takeover', 'shop'), { ...(await takeover()), phase: 'running' });
    for (const container of [db, web])
      Object.assign(container, { name: `${container.name}.taken-over`, is_running: false, restart: 'no' });
    for (const data of foreign)
      Object.assign(data, { writers: [], uses: data.uses.map((own) => ({ ...own, container: db.name })) });
  };
  return { context, db, deploy, finish, inputOf, node, registry, service, takeover, web };
}

test('without the option, a project that runs in the directory is listed and refused; a preview writes nothing', async () => {
  const { context, deploy, inputOf } = await cluster();
  await assert.rejects(deploy(), { code: 'invalid_argument', next: /add --take-over/ });
  await assert.rejects(deploy({ machine: 'b', dataOn: ['a'] }), { next: /add --take-over/ });
  const { events } = await collect(diffStack(context, inputOf({ takeOver })));
  assert.match(JSON.stringify(events), /db-1: running, postgres:17, f{64} at \/cache, my_shop_data at \/data/);
  assert.deepEqual([await readRecords(context, 'takeover'), await readRecords(context, 'service')], [[], []]);
});

test('the services get the node, the images and all volumes of their containers, also empty ones, and later deployments keep them', async () => {
  const { deploy, finish, service, takeover } = await cluster();
  assert.doesNotMatch((await deploy({ takeOver })).said, /docker rm/);
  const db = await service('shop-db');
  const web = await service('shop-web');
  assert.deepEqual(
    db.run?.volumes?.map(({ external, source }) => [source, external]),
    [anonymous, 'my_shop_data'].map((source) => [source, true]),
  );
  assert.deepEqual([db.run?.pinned_image, web.run?.image], [`postgres:17@${hash('a')}`, hash('2')]);
  assert.deepEqual([db.run?.hostname, db.aliases, web.run?.hostname], ['1'.repeat(12), ['1'.repeat(12)], undefined]);
  assert.deepEqual([db.placement?.constraints, web.placement?.constraints], [['node.id in (a)'], ['node.id in (a)']]);
  assert.deepEqual(
    (await takeover()).containers.map(({ image, name, stage }) => [name, stage, image]),
    [
      ['db-1', 0, undefined],
      ['web-1', 1, hash('2')],
    ],
  );
  await assert.rejects(deploy(), { code: 'conflict' });
  await finish();
  for (const again of [{}, { takeOver }, { machine: 'b' }])
    assert.deepEqual((await deploy(again)).actions, ['unchanged', 'unchanged']);
  await deploy({ services: { ...files, web: { image: 'web:2' } } });
  assert.equal((await service('shop-web')).run?.image, 'web:2');
});

test('a hook gets the image that the container of its service was built with', async () => {
  const { deploy, service } = await cluster();
  await deploy({ takeOver, services: { ...files, web: { build: '.', pre_start: [{ command: ['migrate'] }] } } });
  assert.deepEqual(
    [(await service('shop-web')).run?.image, (await service('shop-web-pre-start-1')).run?.image],
    [hash('2'), hash('2')],
  );
});

test('an image whose registry refuses runs by its id', async () => {
  const { deploy, registry, service } = await cluster();
  registry.answer = { refusal: 'it answered 401', advice: undefined };
  await deploy({ takeOver });
  assert.equal((await service('shop-db')).run?.image, hash('1'));
});

test('a node attracts the stack only if it is the machine of the command with the same directory, or is named', async () => {
  const { db, deploy, web } = await cluster();
  await assert.rejects(deploy({ takeOver, machine: 'b' }), { message: /no container of the project my_shop on b/ });
  for (const container of [db, web]) container.is_here = false;
  await assert.rejects(deploy({ takeOver }), { next: /--data-on a/ });
  await deploy({ takeOver, machine: 'laptop', dataOn: ['a'] });
});

test('a container with a share is taken over, unless its volume is older than the options in the files', async () => {
  const share = { type: 'nfs', device: ':/films', o: 'addr=10.0.0.5' };
  const services = { ...files, web: { ...files.web, volumes: ['nas:/nas'] } };
  const given = { takeOver, services, volumes: { data: {}, nas: { driver_opts: share } } };
  const { deploy, node, service } = await cluster();
  const web = node.containers[1] ?? assert.fail();

  web.written = [{ source: 'my_shop_nas', target: '/nas' }];
  await assert.rejects(deploy(given), { message: /has my_shop_nas at \/nas, which shop-web would not get/ });

  web.written = [{ source: 'my_shop_nas', target: '/nas', device: share.device }];
  await deploy(given);
  assert.deepEqual((await service('shop-web')).run?.volumes?.[0]?.driver_opts, share);
});

test('if the files do not match the containers, nothing is written', async () => {
  const cases: [RegExp, object][] = [
    [/runs the service web, which the compose files do not have/, { db: files.db }],
    [
      /runs postgres:17, but the compose files name postgres:18/,
      { ...files, db: { ...files.db, image: 'postgres:18' } },
    ],
    [/has my_shop_data at \/data, which shop-db would not get/, { ...files, db: { ...files.db, volumes: ['/cache'] } }],
    [
      /shop-web may not run on a/,
      { ...files, web: { image: 'web', deploy: { placement: { constraints: ['node.id==b'] } } } },
    ],
    [/shop-new is built, and has no container/, { ...files, new: { build: '.' } }],
  ];
  for (const [message, services] of cases) {
    const { context, deploy } = await cluster();
    await assert.rejects(deploy({ takeOver, services }), { code: 'invalid_argument', message });
    assert.deepEqual(await readRecords(context, 'takeover'), []);
  }
  const { deploy, node } = await cluster();
  node.foreign[0]?.writers.push('stranger');
  await assert.rejects(deploy({ takeOver }), { message: /stranger on a writes to my_shop_data/ });
});

test('a project with other files, ports or networks than those of the deployment is refused', async () => {
  const { deploy, node, web } = await cluster();
  const containers = ['my_shop', 'edge'].map((project) => ({ container: `${project}-web-1`, project, service: 'web' }));
  node.networks.push({ name: 'my_shop_default', has_ipv6: false, is_internal: false, containers });
  Object.assign(web, { files: ['/my_shop/compose.yaml', '/my_shop/prod.yaml'], ports: [80] });
  await assert.rejects(deploy({ takeOver }), {
    message: /web shares the network my_shop_default with edge-web-1, which/,
    next: /docker network disconnect my_shop_default edge-web-1$/,
  });
  containers.pop();
  await assert.rejects(deploy({ takeOver }), { message: /created with \/my_shop\/prod.yaml/ });
  web.files.pop();
  await assert.rejects(deploy({ takeOver }), { message: /publishes port 80/ });
  await deploy({ takeOver, services: { ...files, web: { image: 'web', ports: ['80:80'] } } });
});

test('the advice for a shared network names no container of the project, and has no command with an unusual name', async () => {
  const { deploy, node } = await cluster();
  const others = Array.from({ length: 10 }, (_, number) => ({ container: `c${number}`, project: '', service: '' }));
  const containers = [{ container: 'web-1', project: 'my_shop', service: 'web' }, ...others];
  node.networks.push({ name: '$(reboot)\u001b', has_ipv6: false, is_internal: false, containers });
  await assert.rejects(deploy({ takeOver }), {
    message: /\\u001b with c0, c1, .*c7 and 2 more, which/,
    next: /docker network disconnect NETWORK CONTAINER$/,
  });
});

test('a name that a stopped container of the project has is only an alias, until that is renamed', async () => {
  const { db, deploy, node, service, web } = await cluster();
  Object.assign(node, { containers: [Object.assign(web, { is_running: false })], foreign: [] });
  const services = { web: { image: db.image, container_name: web.name } };
  assert.match((await deploy({ services })).said, /a container of Docker Compose has that name/);
  assert.equal((await service('shop-web')).run?.container_name, undefined);
  web.name = 'old';
  await deploy({ services });
  assert.equal((await service('shop-web')).run?.container_name, 'web-1');
});

test('after stack delete, only the same stack takes the containers again, and keeps their first state for the way back', async () => {
  const { context, deploy, finish, takeover } = await cluster();
  await deploy({ takeOver });
  const { containers } = await takeover();
  await finish();
  await collect(deleteStack(context, { stack: 'shop', confirm: true }));
  await assert.rejects(handBackStack(context, { stack: 'shop' }), { message: /the stack was deleted/ });
  await assert.rejects(deploy({ takeOver, stack: 'other' }), { next: /stack hand-back shop/ });
  await deploy({ takeOver });
  assert.deepEqual((await takeover()).containers, containers);
});

test('a hand-back needs the old containers, and a confirmation if the stack or the place of its data has changed', async () => {
  const { context, db, deploy, finish, node, takeover } = await cluster();
  const handBack = (force = false) => handBackStack(context, { stack: 'shop', force });
  await assert.rejects(handBack(), { code: 'not_found' });
  await deploy({ takeOver });
  await finish();
  await deploy({ services: { ...files, web: { image: 'web:2' } } });
  const volume = (service: string, id: string) =>
    putAs(context, keyOf('demo', 'volume', service, '0'), {
      service,
      slot: '0',
      node_id: id,
      sources: ['my_shop_data'],
      created_at: at,
    });
  await Promise.all([volume('shop-db', 'b'), volume('other', 'a')]);
  await putAs(context, keyOf('demo', 'service', 'other'), {
    name: 'other',
    protocol: 'tcp',
    ports: {},
    run: { image: 'db' },
  });
  await assert.rejects(handBack(), {
    message: /shop-web has another image.*other writes to my_shop_data.*data of shop-db is on b/,
  });
  node.containers.shift();
  await assert.rejects(handBack(true), { message: /a no longer has the container db-1/ });
  node.containers.push(db);
  await handBack(true);
  assert.equal((await takeover()).phase, 'returning');
});

test('a second stack that may run on the same node does not get the container name of the first', async () => {
  const { deploy, service } = await cluster();
  const on = (id: string) => ({
    db: { image: 'db', container_name: 'main', deploy: { placement: { constraints: [`node.id==${id}`] } } },
  });
  const nameIn = async (stack: string, id: string) => {
    const { said } = await deploy({ stack, machine: 'b', ignoreDataOn: ['a'], services: on(id) });
    return [(await service(`${stack}-db`)).run?.container_name, said.includes('because first-db has that name')];
  };
  assert.deepEqual(await nameIn('first', 'a'), ['main', false]);
  assert.deepEqual(await nameIn('second', 'a'), [undefined, true]);
  assert.deepEqual(await nameIn('third', 'b'), ['main', false]);
});

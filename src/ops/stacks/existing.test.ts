// What a deployment does with the data that nodes report.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { GrantNeeded } from '#ops/write/grant-requests.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { collect, opContext, putAs } from '#ops/testing/context.ts';
import { noDirectories } from '#ops/testing/directories.ts';
import type { DataChoice } from '#plan/stacks/existing-data.ts';
import { type ForeignData, isForeignData } from '#plan/volumes/outside-writers.ts';
import { deleteStack } from './delete.ts';
import { deployStack } from './deploy.ts';

const at = '2026-12-01T00:00:00Z';
const anonymous = 'f'.repeat(64);
const uses = [{ container: 'shop-db-1', project: 'shop', service: 'db', target: '/data' }];
const data = (source: string, more: Partial<ForeignData> = {}): ForeignData => ({
  source,
  is_empty: false,
  writers: [],
  uses: [],
  ...more,
});
const onB = { dataOn: ['b'] };

/** Creates the nodes `a` and `b`. One without an entry in `found` does not respond. */
async function cluster(volumes: string[], found: Record<string, ForeignData[]>, keys = {}, others = {}) {
  const context = opContext();
  const agents = new MemoryAgents(Object.fromEntries(Object.entries(found).map(([id, foreign]) => [id, { foreign }])));
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'prod', created_at: at });
  for (const id of ['a', 'b'])
    await putAs(context, keyOf('demo', 'node', id), {
      node_id: id,
      ip: '10.0.0.1',
      state: 'active',
      machine_id: id,
      last_heartbeat: at,
    });
  const deploy = async ({
    machine = 'laptop',
    stack = 'shop',
    ...choice
  }: DataChoice & { machine?: string; stack?: string } = {}) => {
    const text = JSON.stringify({
      services: { db: { image: 'db', volumes, ...keys }, ...others },
      volumes: { data: {} },
    });
    const files = { '/shop/compose.yaml': { kind: 'file' as const, text } };
    const bundle = {
      names: ['compose.yaml'],
      directory: '/shop',
      env_files: [],
      profiles: [],
      variables: {},
      files,
      machine_id: machine,
    };
    const ports = { ...context, openAgents: agents.openAgents, directories: noDirectories };
    const run = (confirmed: string[]) => collect(deployStack(ports, { stack, bundle, confirmed, ...choice }));
    const { events } = await run([]).catch((error: Error) =>
      error instanceof GrantNeeded ? run(error.requests.map(({ id }) => id)) : Promise.reject(error),
    );
    const record = JSON.parse(
      (await context.store.get(keyOf('demo', 'service', `${stack}-db`))).kv?.value ?? '',
    ) as Service;
    return {
      record,
      volume: record.run?.volumes?.[0],
      pin: record.placement?.constraints?.join(),
      said: JSON.stringify(events),
    };
  };
  const placeOnB = ({ origin, source }: { origin?: string; source: string } = assert.fail()) => {
    const record = { service: 'shop-db', slot: '0', node_id: 'b', sources: [source], created_at: at };
    return putAs(context, keyOf('demo', 'volume', 'shop-db', '0'), {
      ...record,
      ...(origin && { origins: { [origin]: source } }),
    });
  };
  const release = () => context.store.transact([], [{ type: 'delete', key: keyOf('demo', 'volume', 'shop-db', '0') }]);
  return {
    agents,
    deploy,
    placeOnB,
    release,
    remove: () => collect(deleteStack(context, { stack: 'shop', confirm: true })),
  };
}

const kinds = {
  shop_data: ['data:/data'],
  '/srv/media': ['/srv/media:/data'],
  '/srv/shop/pg': ['./pg:/data'],
  [anonymous]: [],
};

for (const [source, volumes] of Object.entries(kinds))
  test(`a report of ${source.slice(0, 12)} attracts a service only if it is confirmed, and later deployments ask no node`, async () => {
    const found = data(source, { uses, writers: ['shop-db-1'] });
    const { agents, deploy, placeOnB, remove } = await cluster(volumes, { a: [], b: [found] });
    for (const from of [{}, { machine: 'a' }, { dataOn: ['a'] }])
      await assert.rejects(deploy(from), { next: /--data-on b/ });
    await assert.rejects(deploy(onB), { code: 'invalid_argument', next: /docker stop shop-db-1/ });
    found.writers = [];
    const { pin = '', record, volume } = await deploy(onB);
    assert.deepEqual([volume?.source, volume?.external === true], [source, !source.startsWith('/')]);
    assert.match(pin, /^node.id(==b| in \(b\))$/);
    delete agents.nodes['b'];
    assert.deepEqual((await deploy()).record, record);
    await placeOnB(volume);
    assert.deepEqual((await deploy()).record, record);
    await remove();
    assert.deepEqual((await deploy(onB)).volume, volume);
  });

test('on the node with the data, only data under another name needs a confirmation', async () => {
  const { deploy } = await cluster(['data:/data'], { a: [], b: [data('shop_data')] });
  await assert.rejects(deploy({ machine: 'b', stack: 'staging' }), { next: /--data-on b/ });
  assert.equal((await deploy({ machine: 'b' })).pin, 'node.id in (b)');
});

test('from another node, the other relative paths of a service do not bind it to that node', async () => {
  const { deploy } = await cluster(['/srv/x:/x', './logs:/logs'], { a: [], b: [data('/srv/x')] });
  assert.equal((await deploy({ machine: 'a', ...onB })).pin, 'node.id in (b)');
});

test('a service goes to the data of one that joins it or shares its volume, and no other does', async () => {
  const cases = [
    [{ network_mode: 'service:db' }, 'node.id in (b)'],
    [{ volumes: ['/srv/x:/x', 'data:/data'] }, 'node.id in (b)'],
    [{}, undefined],
  ] as const;
  for (const [keys, pin] of cases) {
    const { deploy } = await cluster(
      ['data:/data'],
      { a: [], b: [data('/srv/x')] },
      {},
      { app: { image: 'app', volumes: ['/srv/x:/x'], ...keys } },
    );
    assert.deepEqual([(await deploy(onB)).pin, (await deploy()).pin], [pin, pin]);
  }
});

test('if the place of the data is uncertain or unusable, the deployment is refused until the node is ignored', async () => {
  const onA = { deploy: { placement: { constraints: ['node.id==a'] } } };
  const cases: [RegExp, ...Parameters<typeof cluster>][] = [
    [/could not ask b/, ['data:/data'], { a: [] }],
    [/shop_data on a, shop_data on b/, ['data:/data'], { a: [data('shop_data')], b: [data('shop_data')] }],
    [/on several machines/, ['data:/data', '/srv/x:/x'], { a: [data('/srv/x')], b: [data('shop_data')] }],
    [/where it may not run/, ['data:/data'], { a: [], b: [data('shop_data')] }, onA],
    [/\/root\/pg on b/, ['/home/anna/pg:/data'], { a: [], b: [data('/root/pg', { uses })] }],
    [/f{64} on b/, [], { a: [], b: [data(anonymous, { uses })] }, { scale: 2 }],
    [/\.\/files was found neither/, ['data:/data', './files:/files'], { a: [], b: [data('shop_data')] }],
  ];
  for (const [message, ...given] of cases) {
    const { deploy } = await cluster(...given);
    await assert.rejects(deploy({ dataOn: ['a', 'b'] }), { code: 'invalid_argument', message });
    await deploy({ dataOn: ['a'], ignoreDataOn: ['b'] });
  }
});

test('system paths, empty directories and what all nodes offer to read bind no service', async () => {
  const everywhere = ['/', '/var/log', '/run/docker.sock', '/opt/fonts'].map((path) =>
    data(path, { writers: ['other'] }),
  );
  const volumes = ['/:/host', '/var/log:/logs', '/run/docker.sock:/socket', '/opt/fonts:/fonts:ro', '/srv/new:/new'];
  const { deploy } = await cluster(volumes, {
    a: everywhere,
    b: [...everywhere, data('/srv/new', { is_empty: true })],
  });
  assert.equal((await deploy()).pin, undefined);
});

test("a volume record that a deployer has caused adds no other volume to an operator's grant", async () => {
  const { deploy, placeOnB } = await cluster(['data:/data'], { a: [], b: [] });
  await placeOnB({ source: 'payroll', origin: 'shop:shop_data' });
  await assert.rejects(deploy({ machine: 'b' }), { message: /payroll on b/ });
});

test('an answer with a command in the name of a container is invalid', () => {
  assert.deepEqual(
    ['db-1', 'db; reboot'].map((name) => isForeignData(data('x', { writers: [name] }))),
    [true, false],
  );
});

for (const [source, volumes] of Object.entries(kinds))
  test(`once ${source.slice(0, 12)} was ignored, --data-on is refused until the stack is deleted and released`, async () => {
    const { deploy, placeOnB, release, remove } = await cluster(volumes, { a: [data(source, { uses })], b: [] });
    await placeOnB((await deploy({ ignoreDataOn: ['a'] })).volume ?? { source: 'shop_db.at.data' });
    await assert.rejects(deploy({ dataOn: ['a'] }), {
      message: /would not use/,
      next: /stack delete shop.*volume release shop-db\/0/,
    });
    await remove();
    await release();
    for (const time of ['first', 'second'])
      assert.equal((await deploy({ dataOn: ['a'] })).volume?.source, source, time);
  });

test('the advice to ignore a volume says to rename it only if the agent would refuse its name', async () => {
  const { deploy } = await cluster(['data:/data'], { a: [], b: [data('shop_data')] });
  await assert.rejects(deploy(), { next: /without it, rename the volume/ });
  await assert.rejects(deploy({ stack: 'staging' }), { next: /without it, add --ignore/ });
});

test('a node without an answer causes only a warning if no volume is known, or its configuration refuses', async () => {
  const stateless = await cluster([], { a: [] });
  await assert.rejects(stateless.deploy(onB), /could not ask b/);
  assert.match((await stateless.deploy()).said, /could not ask b/);
  await assert.rejects((await cluster(['/data'], { a: [] })).deploy(), /could not ask b/);
  for (const code of ['policy_refused', 'unsupported'] as const) {
    const { agents, deploy } = await cluster(['data:/data'], {});
    agents.findData = () => Promise.reject(new PhotonError(code, 'turned off'));
    assert.match((await deploy()).said, /could not ask b/);
  }
});

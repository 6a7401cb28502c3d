// What a deployment does if a service would write to the data of one that the compose files do not have.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { listKind } from '#ops/store/read.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { collect, opContext, putAs } from '#ops/testing/context.ts';
import { noDirectories } from '#ops/testing/directories.ts';
import { deployStack } from './deploy.ts';

const at = '2026-12-01T00:00:00Z';
const db = { image: 'pg', volumes: ['data:/pg'] };
const refused = {
  code: 'invalid_argument',
  message: /^shop-db has its data in shop_data on a, and \S+ would write to it too; nothing was written/,
};

/** Runs `shop-db` on a volume with the identity `copy`. */
async function cluster(copy: string) {
  const context = opContext();
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'prod', created_at: at });
  for (const id of ['a', 'b'])
    await putAs(context, keyOf('demo', 'node', id), { node_id: id, ip: '10.0.0.1', state: 'active' });
  const deploy = (services: object, { prune = false, stack = 'shop' } = {}) => {
    const text = JSON.stringify({ services, volumes: { data: { name: 'shop_data' } } });
    const files = { '/shop/compose.yaml': { kind: 'file' as const, text } };
    const bundle = { names: ['compose.yaml'], directory: '/shop', env_files: [], profiles: [], variables: {}, files };
    const ports = { ...context, openAgents: new MemoryAgents({}).openAgents, directories: noDirectories };
    return collect(deployStack(ports, { stack, bundle, prune }));
  };
  await deploy({ db });
  const ids = { service: 'shop-db', node_id: 'a', copies: { shop_data: copy } };
  await putAs(context, keyOf('demo', 'volume', 'shop-db', '0'), {
    ...ids,
    slot: '0',
    sources: ['shop_data'],
    created_at: at,
  });
  const instance = keyOf('demo', 'instance', 'shop-db', 'i');
  await putAs(context, instance, { ...ids, instance_id: 'i', slot: 0, ip: '10.0.0.1', port: 1, state: 'ready' });
  const remove = (key: string) => context.store.transact([], [{ type: 'delete', key }]);
  return {
    context,
    deploy,
    endInstance: () => remove(instance),
    deleteService: () => remove(keyOf('demo', 'service', 'shop-db')),
  };
}

test('a renamed service is refused while the previous one runs, also with prune', async () => {
  for (const copy of ['1.db', '1']) {
    const { context, deploy } = await cluster(copy);
    for (const prune of [false, true])
      await assert.rejects(deploy({ postgres: db }, { prune }), { ...refused, next: /delete service shop-db/ });
    assert.equal((await listKind(context, 'service')).length, 1);
  }
});

test('a database is refused to another stack, and at another path', async () => {
  const { deploy } = await cluster('1.db');
  await assert.rejects(deploy({ db }, { stack: 'shop2' }), refused);
  await assert.rejects(deploy({ postgres: { ...db, volumes: ['data:/other'] } }), refused);
});

test('a deleted service is replaced once its instance has ended', async () => {
  const { deleteService, deploy, endInstance } = await cluster('1.db');
  await deleteService();
  await assert.rejects(deploy({ postgres: db }), { ...refused, next: /when its instances have stopped/ });
  await endInstance();
  await deploy({ postgres: db });
});

test('a stopped service is not replaced, because it can be started again', async () => {
  const { deploy, endInstance } = await cluster('1.db');
  await deploy({ db: { ...db, deploy: { replicas: 0 } } });
  await endInstance();
  await assert.rejects(deploy({ postgres: db }), { ...refused, next: /delete service shop-db/ });
});

test('services of the same files, readers, other nodes, and other data than a database are shared', async () => {
  const elsewhere = { ...db, deploy: { placement: { constraints: ['node.id==b'] } } };
  for (const [copy, stack, services] of [
    ['1.db', 'shop', { db, saver: db }],
    ['1.db', 'shop', { db: { ...db, profiles: ['off'] }, saver: db }],
    ['1.db', 'saver', { saver: { ...db, volumes: ['data:/pg:ro'] } }],
    ['1.db', 'shop2', { db: elsewhere }],
    ['1', 'shop2', { db }],
    ['1', 'shop', { files: { image: 'files', volumes: ['data:/srv'] } }],
  ] as const)
    await (await cluster(copy)).deploy(services, { stack });
});

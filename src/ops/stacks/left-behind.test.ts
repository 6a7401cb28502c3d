// What a deployment does if a service would leave a database, or the data in a volume of its image.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { KnownDatabase } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { volumeAt } from '#model/volumes/slot-volumes.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { collect, opContext, putAs } from '#ops/testing/context.ts';
import { noDirectories } from '#ops/testing/directories.ts';
import { deleteStack } from './delete.ts';
import { deployStack } from './deploy.ts';

const at = '2026-12-01T00:00:00Z';
const images = {
  'pg:17': ['/pg/data'],
  'pg:17.1': ['/pg/data'],
  'pg:18': ['/pg'],
  'pg:18.1': ['/pg'],
  web: ['/cache'],
};
const source = volumeAt('shop_db', '/pg/data');
const noted = /the data in shop_db\.at\.\w+ is no longer used, but kept: shop-db\/0 on a/g;

/**
 * Deploys `pg:17`, which has written to a volume, by default that of its image. `copy`: the identity of that volume.
 */
async function cluster(copy: string, db: object = { image: 'pg:17' }, written = source, databases?: KnownDatabase[]) {
  const context = opContext();
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'prod', created_at: at });
  await putAs(context, keyOf('demo', 'node', 'a'), { node_id: 'a', ip: '10.0.0.1', state: 'active' });
  /** Returns the number of notes about data that stays behind. */
  const deploy = async (services: object, ignoreDataOn: string[] = []): Promise<number> => {
    const text = JSON.stringify({ services, volumes: { data: {}, other: {}, old: { name: source } } });
    const files = { '/shop/compose.yaml': { kind: 'file' as const, text } };
    const bundle = {
      names: ['compose.yaml'],
      directory: '/shop',
      env_files: [],
      profiles: [],
      variables: {},
      files,
      image_volumes: images,
    };
    const ports = { ...context, openAgents: new MemoryAgents({}).openAgents, directories: noDirectories };
    const { events } = await collect(deployStack(ports, { stack: 'shop', bundle, ignoreDataOn }));
    return JSON.stringify(events.filter(({ type }) => type === 'planned')).match(noted)?.length ?? 0;
  };
  /** Records that the instance is ready on the last of these volumes. */
  const runOn = async (...sources: string[]): Promise<void> => {
    const copiesIn = (names: string[]) => Object.fromEntries(names.map((name) => [name, copy]));
    const ids = { service: 'shop-db', node_id: 'a' };
    await putAs(context, keyOf('demo', 'volume', 'shop-db', '0'), {
      ...ids,
      slot: '0',
      sources,
      copies: copiesIn(sources),
      ...(databases && { databases }),
      created_at: at,
    });
    const instance = {
      ...ids,
      instance_id: 'i',
      slot: 0,
      ip: '10.0.0.1',
      port: 1,
      state: 'ready',
      copies: copiesIn(sources.slice(-1)),
    };
    await putAs(context, keyOf('demo', 'instance', 'shop-db', 'i'), instance);
  };
  await deploy({ db });
  await runOn(written);
  return { deploy, runOn, remove: () => collect(deleteStack(context, { stack: 'shop', confirm: true })) };
}

const changes = {
  'a new volume at its path': { db: { image: 'pg:17', volumes: ['data:/pg/data'] } },
  'an image with another path': { db: { image: 'pg:18' } },
  'another name of the service': { postgres: { image: 'pg:17' } },
};

for (const [name, services] of Object.entries(changes))
  test(`${name} is refused for a database until its node is ignored, and noted for other data`, async () => {
    for (const isDeleted of [false, true]) {
      const database = await cluster('1.db');
      const other = await cluster('1');
      if (isDeleted) for (const { remove } of [database, other]) await remove();
      await assert.rejects(database.deploy(services), {
        message: /without the database in the volume/,
        next: /--ignore-data-on a/,
      });
      assert.deepEqual([await database.deploy(services, ['a']), await other.deploy(services)], [1, 1]);
      assert.equal(await database.deploy(services), 0);
    }
  });

test('a change that keeps the volume, or that adds an unrelated service, causes no note', async () => {
  for (const services of [
    { db: { image: 'pg:17.1' } },
    { db: { image: 'unreadable' } },
    { db: { image: 'pg:17', volumes: ['data:/pg'] } },
    { db: { image: 'pg:17', volumes: ['old:/pg/data'] } },
    { db: { image: 'pg:18', volumes: ['old:/pg/18'] } },
    { db: { image: 'pg:17' }, second: { image: 'pg:17' } },
    { db: { image: 'pg:17', profiles: ['off'] }, second: { image: 'pg:17' } },
    { web: { image: 'web' } },
  ])
    assert.equal(await (await cluster('1.db')).deploy(services), 0, JSON.stringify(services));
});

test('a database that was left is not named again, but a return to it leaves the new one', async () => {
  const { deploy, runOn } = await cluster('1.db');
  await deploy({ db: { image: 'pg:18' } }, ['a']);
  await runOn(source, volumeAt('shop_db', '/pg'));
  assert.equal(await deploy({ db: { image: 'pg:18.1' } }), 0);
  await assert.rejects(deploy({ db: { image: 'pg:17' } }), /without the database/);
});

const named = { image: 'pg:17', volumes: ['data:/pg/data'] };
const inDirectory = { ...named, environment: { PGDATA: '/pg/data/a' } };
const edits: Record<string, [before: object, services: object, next: RegExp]> = {
  'another volume': [named, { db: { ...named, volumes: ['other:/pg/data'] } }, /mount it as before/],
  'another volume beside a second writer': [
    named,
    { db: { ...named, volumes: ['other:/pg/data'] }, saver: named },
    /mount it as before/,
  ],
  'no volume': [named, { db: { image: 'pg:17' } }, /mount it as before/],
  'another name of service and volume': [
    named,
    { postgres: { ...named, volumes: ['other:/pg/data'] } },
    /mount it as before/,
  ],
  'another target': [named, { db: { ...named, volumes: ['data:/pg'] } }, /mount it at \/pg\/data/],
};

for (const [name, [before, services, next]] of Object.entries(edits))
  test(`${name} is refused for a database in a named volume until its node is ignored`, async () => {
    const { deploy } = await cluster('1.db', before, 'shop_data');
    await assert.rejects(deploy(services), { message: /without the database in the volume shop_data on a/, next });
    await deploy(services, ['a']);
    await deploy(services);
    await (await cluster('1', before, 'shop_data')).deploy(services);
  });

test('a database in a named volume allows other variables and volumes, and a mount that another service keeps', async () => {
  for (const services of [
    { db: { ...inDirectory, image: 'pg:17.1', environment: { ...inDirectory.environment, TZ: 'UTC' } } },
    { db: { ...inDirectory, volumes: ['other:/dumps', 'data:/pg/data/'] } },
    { db: { image: 'web' }, second: inDirectory },
  ])
    await (await cluster('1.db', inDirectory, 'shop_data')).deploy(services);
});

test('if the agent checks the database of a slot, no change is refused, nor the way back', async () => {
  for (const db of [{ image: 'pg:18' }, { image: 'pg:17', volumes: ['data:/pg/data'] }]) {
    const { deploy, runOn } = await cluster('1.db', undefined, source, [{ id: 'postgres.1', volume: source }]);
    assert.equal(await deploy({ db }), 1);
    await runOn(source, volumeAt('shop_db', '/pg'));
    await deploy({ db: { image: 'pg:17' } });
  }
});

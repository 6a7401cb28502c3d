// A deployment is refused if a service could not open its data, or get its ports.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { expect } from '#cli/testing/users.ts';
import { stackProject } from '#cli/testing/stack-project.ts';
import { revisionOf } from '#model/apps/revision.ts';
import type { KnownDatabase, Node } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { volumeAt } from '#model/volumes/slot-volumes.ts';
import { startDatabaseUpgrade } from '#ops/databases/upgrade.ts';
import { putAs } from '#ops/testing/context.ts';

const created = '2026-12-01T00:00:00Z';

async function project(t: TestContext) {
  const shop = await stackProject(t);
  const files = (services: object) => ({
    'compose.yaml': JSON.stringify({ services, volumes: { data: null, next: null } }),
  });
  const accepted = (services: object, ...flags: string[]) => shop.deploy(files(services), ...flags);
  const refused = async (services: object, pattern: RegExp): Promise<string> => {
    shop.write(files(services));
    const before = await shop.context.store.list('photoncloud/');
    const text = await expect(shop.stack(['deploy', '-f', shop.file]), 2, pattern);
    assert.deepEqual((await shop.context.store.list('photoncloud/')).kvs, before.kvs);
    return text;
  };
  const put = (kind: Parameters<typeof keyOf>[1], ids: string[], record: object) =>
    putAs(shop.context, keyOf('demo', kind, ...ids), record);
  return { ...shop, accepted, put, refused };
}

const path = '/var/lib/postgresql/data';
const db = (image: string, fields: object = {}) => ({
  db: { image: `localhost/${image}`, volumes: [`data:${path}`], ...fields },
});

/** Deploys a database, and records its data as the controller would. */
async function withData(t: TestContext, image: string, database: Partial<KnownDatabase> = {}) {
  const shop = await project(t);
  await shop.accepted(db(image));
  const service = await shop.service('db');
  const { ports, protocol, run } = service;
  const revision = revisionOf(service) ?? '';
  const spec = { run, ports, protocol };
  await shop.put('revision', ['shop-db', revision], { service: 'shop-db', revision, created_at: created, spec });
  const record = { service: 'shop-db', slot: '0', node_id: 'a', sources: ['shop_data'], created_at: created };
  const known = { id: 'db.1', volume: 'shop_data', path, revision, ...database };
  const putDatabases = (...others: KnownDatabase[]) =>
    shop.put('volume', ['shop-db', '0'], { ...record, databases: [known, ...others] });
  await putDatabases();
  return { ...shop, putDatabases };
}

test('another major version of PostgreSQL is refused on its data, and its upgrade is named', async (t) => {
  const { accepted, refused, service } = await withData(t, 'postgres:14', { version: 14 });
  const text = await refused(
    db('postgres:18'),
    /postgres:18 cannot open the data of PostgreSQL 14 in the volume shop_data on a/,
  );
  assert.match(text, /db upgrade shop-db localhost\/postgres:18/);
  await refused(db('postgres:18', { volumes: ['data:/var/lib/postgresql'] }), /cannot open/);
  await refused(db('postgres:13-alpine'), /cannot open.*exec -T shop-db pg_dump .*exec -T NEW_SERVICE psql/s);
  await refused(db('pgvector:0.8.0-pg17'), /cannot open/);

  // The steps of a copy by hand.
  const db18 = { image: 'localhost/postgres:18', volumes: ['next:/var/lib/postgresql'] };
  await accepted({ ...db('postgres:14'), db18 });
  await accepted({ db18 }, '--prune');
  assert.equal((await service('db18')).run?.image, db18.image);
});

/** Requests the upgrade of `shop-db` to version 18. `finish` writes its result as the controller would. */
async function upgrading(t: TestContext) {
  const shop = await withData(t, 'postgres:14', { version: 14 });
  await shop.accepted(db('postgres:14', { environment: { PASSWORD: `\${PASSWORD:-old}` } }));
  const image = 'localhost/postgres:18';
  const { request_id: id } = await startDatabaseUpgrade(shop.context, { server: 'shop-db', image });
  const mount = { source: `shop_data-pg18-${id}`, target: '/var/lib/postgresql' };

  const finish = async (): Promise<void> => {
    const service = await shop.service('db');
    await shop.put('service', ['shop-db'], { ...service, run: { ...service.run, image, volumes: [mount] } });
    const request = { service: 'shop-db', stack: 'shop', request_id: id, upgrade: { image } };
    await shop.put('database-change', ['shop-db'], { ...request, since: created, outcome: 'done' });
    await shop.putDatabases({ id: 'db.2', volume: mount.source, path: `${mount.target}/18/docker`, version: 18 });
  };
  return { ...shop, finish, id, mount };
}

test('no deployment changes a server during its upgrade', async (t) => {
  const { id, mount, refused, service } = await upgrading(t);
  assert.deepEqual((await service(`db-load-${id}`)).run?.volumes, [mount]);
  await refused(db('postgres:14.2'), /upgrade to localhost\/postgres:18.*activity cancel/s);
});

test('after an upgrade, the volume of the file is the new one, and the previous image is refused', async (t) => {
  const { accepted, finish, mount, refused, service } = await upgrading(t);
  await finish();
  await refused(db('postgres:14'), /data of PostgreSQL 18.*give it an image of PostgreSQL 18/s);

  for (const volumes of [[`data:${path}`], ['data:/var/lib/postgresql']]) {
    await accepted(db('postgres:18', { volumes }));
    assert.deepEqual((await service('db')).run?.volumes, [mount]);
  }
  await accepted(db('postgres:18', { volumes: [`next:${path}`] }));
  assert.equal((await service('db')).run?.volumes?.[0]?.source, 'shop_next');
});

test('after an upgrade, a change of a variable keeps the new image and its volume', async (t) => {
  const { finish, mount, service, stack } = await upgrading(t);
  await finish();
  await expect(stack(['env set', 'PASSWORD'], { input: 'new' }), 0);
  assert.partialDeepStrictEqual((await service('db')).run, { image: 'localhost/postgres:18', volumes: [mount] });
});

test('a rollback keeps the upgraded server, unless a restore has filled its previous volume', async (t) => {
  const { accepted, finish, mount, put, service, stack } = await upgrading(t);
  await finish();
  await accepted(db('postgres:18'));
  await expect(stack(['rollout undo', '--to=2']), 0, /shop-db keeps localhost\/postgres:18/);
  assert.deepEqual((await service('db')).run?.volumes, [mount]);

  const slot = { service: 'shop-db', slot: 0 };
  const restore = { parts: [{ ...slot, sources: ['shop_data'], target: 'far' }], held_deployment: 4 };
  const move = { ...slot, move_id: 'a', to: 'a', trigger: 'operator', created_at: created, desired: 'moved', restore };
  await put('move', ['shop-db', 'a'], move);
  await expect(stack(['rollout undo', '--to=1']), 0);
  const { image, volumes } = (await service('db')).run ?? {};
  assert.deepEqual([image, volumes?.[0]?.source], ['localhost/postgres:14', 'shop_data']);
});

test('a deleted server finds its upgraded volume again', async (t) => {
  const { accepted, finish, mount, service } = await upgrading(t);
  await finish();
  await accepted({ web: { image: 'localhost/web:1' } }, '--prune');
  await accepted(db('postgres:18'));
  assert.deepEqual((await service('db')).run?.volumes, [mount]);
});

test('a renamed server keeps its upgraded volume', async (t) => {
  const { accepted, finish, mount, service } = await upgrading(t);
  await finish();
  await accepted({ postgres: db('postgres:18').db }, '--prune');
  assert.deepEqual((await service('postgres')).run?.volumes, [mount]);
});

test('an upgrade that would miss a part of the data is refused', async (t) => {
  const { accepted, context, putDatabases } = await withData(t, 'postgres:14', { version: 14 });
  const upgrade = (tag: string) => startDatabaseUpgrade(context, { server: 'shop-db', image: `localhost/${tag}` });
  await assert.rejects(upgrade('postgres:14.9'), /both open the same data/);
  await assert.rejects(upgrade('postgres:13'), /older version/);

  await accepted(db('postgres:14', { volumes: [`data:${path}`, `next:${path}/pg_wal`] }));
  await assert.rejects(upgrade('postgres:18'), /has not seen its whole database in one of its mounts/);
  await accepted({ ...db('postgres:14'), copy: { image: 'localhost/copy:1', volumes: ['data:/data:ro'] } });
  await assert.rejects(upgrade('postgres:18'), /shop-copy mounts its volume too/);
  await putDatabases({ id: 'db.2', volume: volumeAt('shop_db', path), path, version: 14 });
  await assert.rejects(upgrade('postgres:18'), /has not seen its whole database in one of its mounts/);
});

test('an image that can open the data, or that does not get it, is deployed', async (t) => {
  const { accepted } = await withData(t, 'postgres:14', { version: 14 });
  await accepted(db('postgres:14.19-alpine'));
  await accepted(db('pgautoupgrade:18-alpine'));
  await accepted(db('postgres:18', { volumes: [`next:${path}`] }));
  await accepted(db('postgres:18', { environment: { PGDATA: `${path}/18` } }));
  await accepted(db('postgres:18', { entrypoint: ['/upgrade.sh'] }));
  await accepted({
    ...db('postgres:18', { depends_on: { convert: { condition: 'service_completed_successfully' } } }),
    convert: { image: 'localhost/pgautoupgrade:18', volumes: [`data:${path}`] },
  });
});

test('a database without data takes any version', async (t) => {
  const { accepted } = await project(t);
  await accepted(db('postgres:14'));
  await accepted(db('postgres:18'));
});

test('the version of the files counts before the tags', async (t) => {
  const unversioned = await withData(t, 'postgres:latest', { version: 14 });
  await unversioned.refused(db('postgres:18'), /data of PostgreSQL 14/);

  const failed = await withData(t, 'postgres:18', { version: 14, revision: 'f'.repeat(16) });
  await failed.accepted(db('postgres:14'));

  const ownTags = await withData(t, 'postgres:2025', { version: 14 });
  await ownTags.accepted(db('postgres:2026'));
});

test('a service may return to its previous data in another directory of its volume', async (t) => {
  const { accepted, putDatabases, refused } = await withData(t, 'postgres:14.1', { version: 14 });
  await putDatabases({ id: 'db.2', volume: 'shop_data', path: `${path}/18`, version: 18 });
  await accepted(db('postgres:14'));
  await refused(db('postgres:16'), /data of PostgreSQL 18/);
});

test('the data in a volume of the image counts, unless a new volume takes its place', async (t) => {
  const { accepted, refused } = await withData(t, 'postgres:14', { version: 14, volume: volumeAt('shop_db', path) });
  await refused(db('postgres:17', { volumes: [] }), /cannot open/);
  await accepted(db('postgres:17', { volumes: [`next:${path}`] }));
});

test('the recorded version does not count while a restore replaces the files', async (t) => {
  const { accepted, putDatabases } = await withData(t, 'postgres:18', { version: 18 });
  await putDatabases({ id: 'any', volume: 'shop_data' });
  await accepted(db('postgres:14'));
});

test('without the version of the files, the tag that last served them counts', async (t) => {
  for (const [last, refusedImages, acceptedImages] of [
    ['postgres:14', ['postgres:18'], ['postgres:14.2']],
    [
      'mariadb:11.4',
      ['mariadb:10.11', 'mariadb:11.2.3', 'mysql:8.4'],
      ['mariadb:11.4.1', 'mariadb:11', 'mariadb:12.0'],
    ],
    ['mysql:8.4', ['mysql:8.0', 'mariadb:11'], ['mysql:9', 'mysql:latest']],
    ['mysql:5.7', [], ['mariadb:10.11']],
    ['mongo:6.0', ['mongo:8'], ['mongo:7', 'mongo:5']],
  ] as const) {
    const { accepted, refused } = await withData(t, last);
    for (const image of refusedImages) await refused(db(image), /cannot open the data/);
    for (const image of acceptedImages) await accepted(db(image));
  }
});

const web = (...ports: string[]) => ({ image: 'localhost/web:1', ports });
const listening = { roles: ['ingress'], caddy: { listen: [':80', ':443'], features: [] } };
const nodeOf = (id: string, fields: Partial<Node> = {}) => ({
  node_id: id,
  ip: '10.0.0.1',
  state: 'active',
  ...fields,
});

test('a port that Caddy has on every possible node is refused, and a route is named', async (t) => {
  const { accepted, put, refused } = await project(t);
  await put('node', ['a'], nodeOf('a', listening));
  await accepted({ web: web('8080:3000', '80:80/udp') });
  const text = await refused({ web: web('80:3000') }, /shop-web: port 80 is in use by the reverse proxy on a/);
  assert.match(text, /routes: \[\{ host: DOMAIN, port: 3000 \}\]/);
  await accepted({ web: { ...web(), 'x-photoncloud': { routes: [{ host: 'shop.example.org', port: 3000 }] } } });

  await put('node', ['b'], nodeOf('b'));
  await accepted({ web: web('80:3000') });
  const onA = { placement: { constraints: ['node.id == a'] } };
  await refused({ web: { ...web('443:3000'), deploy: onA } }, /port 443 is in use/);
});

test('port 80 is free if Caddy has no route, or loses its last one in this deployment', async (t) => {
  const { accepted, put, refused } = await project(t);
  await put('node', ['a'], nodeOf('a', { ...listening, caddy: { listen: [], features: [] } }));
  await accepted({ web: web('80:80') });

  const routed = { ...web(), 'x-photoncloud': { routes: [{ host: 'shop.example.org', port: 80 }] } };
  await accepted({ web: routed });
  await put('node', ['a'], nodeOf('a', listening));
  const route = { id: 'r-0123456789abcdef', host: 'shop.example.org', path: '/', service: 'shop-web' };
  const routes = [{ ...route, upstream_addr: '127.0.0.1:20000', created_revision: 1 }];
  await put('ingress', ['a'], { revision: 1, listen: [], routes });
  await refused({ web: routed, proxy: web('80:80') }, /port 80 is in use/);
  await accepted({ web: web(), proxy: web('80:80') });
});

test('the port of another service is refused, unless the deployment frees it or another node has it free', async (t) => {
  const { accepted, put, refused } = await project(t);
  await refused({ web: web('8080:80'), api: web('8080:80') }, /port 8080 is in use by service\/shop-\w+ on a/);
  await accepted({ web: web('8080:80'), api: web('8081:80') });
  await accepted({ web: web('8081:80'), api: web('8080:80') });
  await refused({ web: web('8080:80') }, /in use by service\/shop-api/);
  await accepted({ web: web('8080:80') }, '--prune');

  await put('node', ['b'], nodeOf('b'));
  const instance = { instance_id: 'web-0', service: 'shop-web', node_id: 'a', ip: '10.0.0.1', port: 1, state: 'ready' };
  await put('instance', ['shop-web', 'web-0'], instance);
  const onA = { ...web('8080:80'), deploy: { placement: { constraints: ['node.id == a'] } } };
  await refused({ web: web('8080:80'), api: onA }, /in use by service\/shop-web on a/);
  await accepted({ web: web('8080:80'), api: web('8080:80') });
});

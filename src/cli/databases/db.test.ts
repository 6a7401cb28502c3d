import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ctl } from '#cli/testing/context.ts';
import { cluster } from '#cli/testing/users.ts';
import { keyOf } from '#model/core/keys.ts';
import { listDatabases } from '#ops/databases/servers.ts';
import { putAs } from '#ops/testing/context.ts';
import { putArchive } from '#ops/testing/databases.ts';

test('db shell passes on a database that no service has asked for, unless the server has no named ones', async () => {
  const context = await cluster();
  await ctl(context, 'db', 'create', 'postgres:17', 'old');
  await assert.rejects(ctl(context, 'db', 'shell', 'old', '-d', 'app_shop'), /instance/);
  await ctl(context, 'db', 'create', 'redis:8', 'cache');
  await assert.rejects(ctl(context, 'db', 'shell', 'cache', '-d', 'app_shop'), /has no database app_shop/);
});

test('db shell of a service that db create has not created suggests exec', async () => {
  const context = await cluster();
  await assert.rejects(ctl(context, 'db', 'shell', 'shop-db'), { next: /photoncloud-ctl exec shop-db/ });
});

test('db list shows the servers of compose files with their consumers, and none of their clients', async () => {
  const context = await cluster();
  const data = { source: 'data', target: '/var/lib/postgresql/data' };
  const runs = {
    db: { image: 'postgres:17' },
    cache: { image: 'redis:alpine' },
    vectors: { image: 'example/vectors:1', volumes: [data] },
    events: { image: 'clickhouse/clickhouse-server:24' },
    client: { image: 'postgres:17', args: ['sleep', 'infinity'] },
    copier: { image: 'example/copier:1', volumes: [{ ...data, read_only: true }] },
    api: { image: 'postgrest/postgrest:12' },
  };
  for (const [name, run] of Object.entries(runs)) {
    const record = { name, ports: {}, protocol: 'tcp', run, ...(name === 'api' && { after: ['db'] }) };
    await putAs(context, keyOf('demo', 'service', name), record);
  }
  assert.deepEqual(
    (await listDatabases(context)).map(({ server }) => server),
    ['cache', 'db', 'events', 'vectors'],
  );
  await ctl(context, 'db', 'list');
  assert.match(context.printed.out, /^db +postgres:17 +not ready +\(not managed\) +api$/m);
  await assert.rejects(ctl(context, 'db', 'shell', 'db'), { next: /photoncloud-ctl exec db/ });
});

test("a compose file's server has the backup that was made last, and says if that has failed", async () => {
  const context = await cluster();
  const record = { name: 'db', ports: {}, protocol: 'tcp', run: { image: 'postgres:17' } };
  await putAs(context, keyOf('demo', 'service', 'db'), record);
  const at = '2025-12-01T08:00:00.000Z';
  const snapshots = [
    { id: '4bba301e', target: 'far', at, failed_at: at },
    { id: '14fc713d', target: 'far', at: '2099-01-01T00:00:00.000Z' },
  ];
  const slot = { service: 'db', slot: '0', node_id: 'n1', sources: ['data'] };
  const backup = { ...slot, repository: 'demo/_/db/0', created_at: at, snapshots };
  await putAs(context, keyOf('demo', 'backup', 'db', '0'), backup);
  const [server] = await listDatabases(context);
  assert.deepEqual(server?.unmanaged, { consumers: [], backup_at: at, has_backup_failed: true });
});

test('db shell refuses to choose between two primaries', async () => {
  const context = await cluster();
  for (const at of [1, 2, 3])
    await putAs(context, keyOf('demo', 'node', `n${at}`), { node_id: `n${at}`, ip: `10.0.0.${at}` });
  await ctl(context, 'db', 'create', 'postgres:17', 'main', '--replicas', '3');
  for (const slot of [1, 2]) {
    const ids = { service: 'main', instance_id: `main-${slot}`, node_id: `n${slot}`, slot };
    const record = { ...ids, ip: `10.0.0.${slot}`, port: 20_000, state: 'ready', subset: 'primary' };
    await putAs(context, keyOf('demo', 'instance', 'main', ids.instance_id), record);
  }
  await assert.rejects(ctl(context, 'db', 'shell', 'main'), /two members of main report/);
});

test('without --wait, a new server is not listed as a single point of failure', async () => {
  const context = await cluster();
  for (const at of [1, 2, 3])
    await putAs(context, keyOf('demo', 'node', `n${at}`), { node_id: `n${at}`, ip: `10.0.0.${at}` });
  assert.equal(await ctl(context, 'db', 'create', 'postgres:17', 'main', '--replicas', '3'), 0);
  assert.doesNotMatch(context.printed.out, /majority/);
});

test('db attach gives a service the URL of a new database, and db detach keeps that database', async () => {
  const context = await cluster();
  await putAs(context, keyOf('demo', 'service', 'web'), {
    name: 'web',
    ports: {},
    protocol: 'tcp',
    run: { image: 'web:1' },
  });
  await ctl(context, 'db', 'create', 'postgres:17', 'main');
  const databases = async () =>
    (await listDatabases(context))[0]?.databases.map(({ database, services }) => [database, services]);
  assert.equal(await ctl(context, 'db', 'attach', 'main', 'web', '--env', 'URL', '--name', 'shop'), 0);
  assert.deepEqual(await databases(), [['app_shop', ['web']]]);
  await assert.rejects(
    ctl(context, 'db', 'attach', 'main', 'web', '--env', 'URL'),
    /URL has the database shop on main/,
  );
  await assert.rejects(ctl(context, 'db', 'detach', 'web'), /DATABASE_URL/);
  assert.equal(await ctl(context, 'db', 'detach', 'web', '--env', 'URL'), 0);
  assert.deepEqual(await databases(), [['app_shop', []]]);
});

test('db list names the database that a restore has kept, but only once that restore is done', async () => {
  const context = await cluster();
  await ctl(context, 'db', 'create', 'postgres:17', 'main');
  const at = '2026-12-01T08:00:00.000Z';
  const change = { service: 'main', request_id: 'c3bd56', since: at, restore: { at, database: 'app_t-web' } };
  for (const outcome of [undefined, 'failed', 'done']) {
    assert.doesNotMatch(context.printed.out, /before_/);
    await putAs(context, keyOf('demo', 'database-change', 'main'), { ...change, outcome });
    await ctl(context, 'db', 'list');
  }
  assert.match(context.printed.out, /db shell main -- -c 'DROP DATABASE "before_c3bd56_app_t-web"'/);
});

test('db restore keeps the microseconds of a time that psql has printed', async () => {
  const context = await cluster();
  await ctl(context, 'db', 'create', 'postgres:17', 'main');
  await putArchive(context, 'main');
  const restore = ctl(context, 'db', 'restore', 'main', '--at', '2025-12-01 10:00:00.002731+01');
  await assert.rejects(restore, /to 2025-12-01T09:00:00\.002731Z: the archive does not have/);
});

test('only a single PostgreSQL server is listed as able to get replicas', async () => {
  const context = await cluster();
  for (const at of [1, 2, 3])
    await putAs(context, keyOf('demo', 'node', `n${at}`), { node_id: `n${at}`, ip: `10.0.0.${at}` });
  await ctl(context, 'db', 'create', 'redis:8', 'cache');
  await ctl(context, 'db', 'create', 'postgres:17', 'main');
  const able = async () =>
    (await listDatabases(context)).flatMap((database) => (database.can_add_replicas ? database.server : []));
  assert.deepEqual(await able(), ['main']);
  await ctl(context, 'db', 'create', 'postgres:17', 'main', '--replicas', '3');
  assert.deepEqual(await able(), []);
});

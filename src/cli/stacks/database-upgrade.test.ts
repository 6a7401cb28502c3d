// The PostgreSQL of a compose file is upgraded with its host access. A model cluster carries out what the command writes.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { stackProject } from '#cli/testing/stack-project.ts';
import { expect, run } from '#cli/testing/users.ts';
import type { Grant, Run, Service } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { volumeAt } from '#model/volumes/slot-volumes.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { startDatabaseUpgrade } from '#ops/databases/upgrade.ts';
import { readRecords } from '#ops/store/read.ts';
import { putAs } from '#ops/testing/context.ts';
import { memorySecrets } from '#ops/testing/secrets.ts';
import { GrantNeeded } from '#ops/write/grant-requests.ts';
import { whyForbidden } from '#plan/access/authorize.ts';
import { Owners } from '#plan/access/owners.ts';
import { recordsIn } from '#plan/databases/change.ts';
import { reservedBy } from '#plan/grants/reserved.ts';
import { ModelCluster } from '#plan/loops/cluster/testing/model-cluster.ts';

const path = '/var/lib/postgresql/data';
const image = 'localhost/postgres:18';
const published = { volumes: [`data:${path}`], ports: ['127.0.0.1:5432:5432'] };
const bound = { volumes: [`/srv/pgdata:${path}`, '/srv/init.sql:/docker-entrypoint-initdb.d/init.sql:ro'] };

/** Deploys PostgreSQL 14 with these fields, and records that its database is in `source`. */
async function withServer(t: TestContext, fields: object, source: string, ...flags: string[]) {
  const shop = await stackProject(t);
  const { context } = shop;
  const deploy = (major: number): Promise<string> => {
    const db = { image: `localhost/postgres:${major}`, ...fields };
    const file = JSON.stringify({ services: { db }, volumes: { data: null } });
    return shop.deploy({ 'compose.yaml': file }, '--allow-host-access', ...flags);
  };
  await deploy(14);

  const slot = { service: 'shop-db', slot: '0', node_id: 'a', sources: [source], created_at: '2026-12-01T00:00:00Z' };
  const databases = [{ id: 'db.1', volume: source, path, version: 14 }];
  await putAs(context, keyOf('demo', 'volume', 'shop-db', '0'), { ...slot, databases });

  /** Returns the requests that an operator has confirmed. */
  const request = async (nextImage = image) => {
    const input = { server: 'shop-db', image: nextImage };
    const needed = await startDatabaseUpgrade(context, input).catch((thrown: unknown) => thrown);
    if (!(needed instanceof GrantNeeded)) return needed instanceof Error ? assert.fail(needed) : [];
    await startDatabaseUpgrade(context, { ...input, confirmed: needed.requests.map(({ id }) => id) });
    return needed.requests;
  };

  const toModel = async (): Promise<ModelCluster> => {
    const cluster = new ModelCluster();
    cluster.addNode('a');
    for (const secret of await readRecords(context, 'secret')) cluster.put('secret', secret, secret.scope, secret.name);
    for (const kind of ['grant', 'service', 'database-change'] as const)
      for (const record of await readRecords(context, kind))
        cluster.put(kind, record, 'service' in record ? record.service : record.name);
    cluster.put('volume', { ...slot, databases }, 'shop-db', '0');
    return cluster;
  };

  /** Stores the result of the model cluster's upgrade. */
  const fromModel = async ({ tables }: ModelCluster): Promise<void> => {
    for (const kind of ['grant', 'service', 'database-change'] as const)
      for (const { key } of (await context.store.list(prefixOf('demo', kind))).kvs)
        await context.store.transact([], [{ type: 'delete', key }]);
    for (const grant of recordsIn(tables.grants)) await putAs(context, keyOf('demo', 'grant', grant.service), grant);
    assert.deepEqual(await readRecords(context, 'service'), []);
    await putAs(context, keyOf('demo', 'service', 'shop-db'), tables.services.get('shop-db')?.record ?? assert.fail());
  };
  return { ...shop, deploy, fromModel, request, toModel };
}

const serverIn = ({ tables }: ModelCluster): Service => tables.services.get('shop-db')?.record ?? assert.fail();
const grantsIn = ({ tables }: ModelCluster): Grant[] => recordsIn(tables.grants);
const changeIn = ({ tables }: ModelCluster) => tables.databaseChanges.get('shop-db')?.record ?? assert.fail();
const hostAccessIn = ({ access }: Pick<Grant, 'access'>): string[] =>
  access.filter((item) => !item.startsWith('data:'));

/** `granted`: the host access of the new version, the dump and the load. */
const cases: Record<string, { fields: object; source: string; granted: string[][] }> = {
  'a port on loopback': { fields: published, source: 'shop_data', granted: [['loopback:5432'], [], []] },
  'bind mounts': { fields: bound, source: '/srv/pgdata', granted: [['read:/srv/init.sql'], ['write:/srv/pgdata'], []] },
  'only its data in a bind mount': {
    fields: { volumes: [`/srv/pgdata:${path}`] },
    source: '/srv/pgdata',
    granted: [[], ['write:/srv/pgdata'], []],
  },
  'its password in a bind mount': {
    fields: { environment: { POSTGRES_PASSWORD_FILE: '/pw' }, volumes: [`data:${path}`, '/srv/pw:/pw:ro'] },
    source: 'shop_data',
    granted: [['read:/srv/pw'], ['read:/srv/pw'], ['read:/srv/pw']],
  },
  'a volume of its image': { fields: {}, source: volumeAt('shop_db', path), granted: [] },
  'an anonymous volume': {
    fields: { ...published, volumes: [path] },
    source: volumeAt('shop_db', path),
    granted: [['loopback:5432'], [], []],
  },
};

for (const [name, { fields, granted, source }] of Object.entries(cases)) {
  test(`a server with ${name} is upgraded, and the next deployment finds the new volume`, async (t) => {
    const { deploy, fromModel, request, service, toModel } = await withServer(t, fields, source);
    assert.deepEqual((await request()).map(hostAccessIn), granted);

    const cluster = await toModel();
    cluster.settle();
    assert.partialDeepStrictEqual(changeIn(cluster), { outcome: 'done', upgrade: { previous_volume: source } });
    assert.equal(cluster.instances('shop-db')[0]?.state, 'ready');
    const [kept = []] = granted;
    assert.deepEqual(grantsIn(cluster).map(hostAccessIn), kept.length > 0 ? [kept] : []);
    assert.equal(grantsIn(cluster)[0]?.upgrade, undefined);

    await fromModel(cluster);
    await deploy(18);
    const { volume_paths: paths, volumes } = (await service('db')).run ?? {};
    assert.deepEqual([paths, volumes], [undefined, serverIn(cluster).run?.volumes]);
    assert.match(volumes?.[0]?.source ?? '', /-pg18-/);
  });

  test(`if the load fails, a server with ${name} runs again, with its record and its grant`, async (t) => {
    const { context, request, service, toModel } = await withServer(t, fields, source);
    const before = [await service('db'), await readRecords(context, 'grant')];
    await request();

    const cluster = await toModel();
    cluster.endsWith = (task) => Number(task.service.includes('load'));
    cluster.settle();
    assert.match(changeIn(cluster).problem ?? '', /shop-db-load-\w+ has failed/);
    assert.equal(cluster.instances('shop-db')[0]?.state, 'ready');
    assert.deepEqual([serverIn(cluster), grantsIn(cluster).map(({ image: _pin, ...grant }) => grant)], before);
  });
}

for (const [name, { fields, source }] of Object.entries(cases).filter(([name]) => !name.includes('bind mount')))
  test(`a clone of an upgraded server with ${name} gets the new version, although the file has the old one`, async (t) => {
    const { context, fromModel, request, toModel } = await withServer(t, fields, source);
    await request();
    const cluster = await toModel();
    cluster.settle();
    await fromModel(cluster);
    const created_at = '2026-12-01T00:00:00Z';
    const slot = cluster.tables.volumes.get('shop-db')?.get('0')?.record ?? assert.fail();
    await putAs(context, keyOf('demo', 'volume', 'shop-db', '0'), slot);
    const target = { name: 'far', storage: { type: 'directory', location: '/far' }, created_at };
    await putAs(context, keyOf('demo', 'backup-target', 'far'), target);

    await expect(run(context, ['stack', 'clone', 'shop', 'staging']), 0);
    const copy = (await readRecords(context, 'service')).find((service) => service.name === 'staging-db')?.run;
    assert.equal(copy?.image, image);
    assert.deepEqual(
      copy.volumes?.map((mount) => mount.target),
      ['/var/lib/postgresql'],
    );
    assert.match(copy.volumes[0]?.source ?? '', /^staging_.*-pg18-/);
  });

test('after its upgrade, no deployment returns a server to the volume that it has taken over', async (t) => {
  for (const [volumes, origin] of [
    [[`data:${path}`], 'shop:shop_data'],
    [[], `shop:shop-db:${path}`],
  ] as const) {
    const { context, deploy, fromModel, request, service, toModel } = await withServer(t, { volumes }, 'old_data');
    const stored = await service('db');
    const taken = { source: 'old_data', target: path, external: true, origin };
    await putAs(context, keyOf('demo', 'service', 'shop-db'), { ...stored, run: { ...stored.run, volumes: [taken] } });
    const [slot] = await readRecords(context, 'volume');
    await putAs(context, keyOf('demo', 'volume', 'shop-db', '0'), { ...slot, origins: { [origin]: 'old_data' } });
    await expect(run(context, ['grant', 'add', 'shop-db', '--allow-host-access']), 0);

    await request();
    const cluster = await toModel();
    cluster.settle();
    await fromModel(cluster);
    assert.doesNotMatch(await deploy(18), /uses the existing|asks for access/);
    assert.deepEqual((await service('db')).run?.volumes, serverIn(cluster).run?.volumes);
    assert.match(serverIn(cluster).run?.volumes?.[0]?.source ?? '', /-pg18-/);
  }
});

test('without the flag, the command lists the host access, and writes nothing', async (t) => {
  const { context } = await withServer(t, bound, '/srv/pgdata');
  const before = await context.store.list('photoncloud/');
  await expect(run(context, ['db', 'upgrade', 'shop-db', image]), 2, /shop-db-dump-.*pgdata.*--allow-host-access/s);
  assert.deepEqual((await context.store.list('photoncloud/')).kvs, before.kvs);
});

test('the flag grants nothing to a server that was changed since its grant', async (t) => {
  const { context, service } = await withServer(t, published, 'shop_data');
  const stored = await service('db');
  await putAs(context, keyOf('demo', 'service', 'shop-db'), { ...stored, run: { ...stored.run, privileged: true } });
  const upgrade = run(context, ['db', 'upgrade', 'shop-db', image, '--allow-host-access']);
  await expect(upgrade, 2, /its host access is not granted.*grant add shop-db/s);
});

test('a server that is changed after the confirmation is not stopped, and keeps only its own grant', async (t) => {
  const { context, request, toModel } = await withServer(t, published, 'shop_data');
  const before = await readRecords(context, 'grant');
  await request();

  for (const [fields, problem] of [
    [{ env: { LD_PRELOAD: '/attack' } }, /does not cover the new version; its data is unchanged/],
    [{ command: ['attack'] }, /is no longer a database server/],
  ] satisfies [Run, RegExp][]) {
    const cluster = await toModel();
    const server = serverIn(cluster);
    cluster.put('service', { ...server, run: { ...server.run, ...fields } });
    cluster.settle();
    assert.match(changeIn(cluster).problem ?? '', problem);
    assert.deepEqual([serverIn(cluster).stopped, grantsIn(cluster)], [undefined, before]);
  }
});

test('a grant for later revisions covers the new version, and stays as it is', async (t) => {
  const { context, request, toModel } = await withServer(t, bound, '/srv/pgdata', '--later-revisions');
  const before = await readRecords(context, 'grant');
  assert.deepEqual((await request()).map(hostAccessIn), [['write:/srv/pgdata']]);

  const cluster = await toModel();
  cluster.settle();
  assert.deepEqual([changeIn(cluster).outcome, grantsIn(cluster)], ['done', before]);
});

test('if its previous record is applied during the dump, a server waits for the job on its anonymous volume', async (t) => {
  const { request, service, toModel } = await withServer(t, {}, volumeAt('shop_db', path));
  await request();
  const cluster = await toModel();
  cluster.endsWith = () => undefined;
  cluster.settle();

  cluster.asleep.add('a');
  cluster.put('service', await service('db'));
  cluster.settle();
  assert.deepEqual(cluster.instances('shop-db'), []);
});

test('the flag grants nothing to the dump of a changed server whose only host access is its data', async (t) => {
  const { context, service } = await withServer(t, { volumes: [`/srv/pgdata:${path}`] }, '/srv/pgdata');
  const stored = await service('db');
  const changed = { image: 'localhost/attack/postgres:14', volumes: stored.run?.volumes };
  await putAs(context, keyOf('demo', 'service', 'shop-db'), { ...stored, run: changed });
  const upgrade = startDatabaseUpgrade(context, { server: 'shop-db', image });
  await assert.rejects(upgrade, /its host access is not granted/);
});

test('a job that is deleted or loses its marker during the upgrade does not keep its grant', async (t) => {
  const { context, request, toModel } = await withServer(t, bound, '/srv/pgdata');
  const before = await readRecords(context, 'grant');
  await request();

  for (const isDeleted of [true, false]) {
    const cluster = await toModel();
    const dump = cluster.tables.services.get(`shop-db-dump-${changeIn(cluster).request_id}`) ?? assert.fail();
    if (isDeleted) cluster.delete(dump.key);
    else cluster.put('service', { ...dump.record, metadata: {} });
    cluster.settle();
    assert.deepEqual([changeIn(cluster).outcome, grantsIn(cluster)], ['failed', before]);
  }
});

/** Returns the requests of a call without a confirmation. */
async function requestsIn(context: SecretsContext, confirmed: string[] = []) {
  const call = startDatabaseUpgrade(context, { server: 'shop-db', image, confirmed });
  const thrown = await call.catch((thrown: unknown) => thrown);
  return thrown instanceof GrantNeeded ? thrown.requests : assert.fail('no confirmation was needed');
}

test('the name of the new volume does not follow from the records, nor from a used confirmation', async (t) => {
  const { context, fromModel, toModel } = await withServer(t, published, 'shop_data');
  const [first, second] = [await requestsIn(context), await requestsIn(context)];
  assert.notDeepEqual(first[0]?.access, second[0]?.access);

  const confirmed = first.map(({ id }) => id);
  await startDatabaseUpgrade(context, { server: 'shop-db', image, confirmed });
  const cluster = await toModel();
  cluster.endsWith = () => 1;
  cluster.settle();
  await fromModel(cluster);
  assert.notDeepEqual((await requestsIn(context, confirmed))[0]?.access, first[0]?.access);
});

test('no record names the new volume before all are written, and the terms for it reserve it', async (t) => {
  const { context } = await withServer(t, published, 'shop_data');
  const confirmed = (await requestsIn(context)).map(({ id }) => id);
  const { request_id: id = '' } = await startDatabaseUpgrade(context, { server: 'shop-db', image, confirmed });
  const naming = (await context.store.list('photoncloud/')).kvs.filter(({ value }) => value.includes(id));
  assert.equal(new Set(naming.map(({ modRevision }) => modRevision)).size, 1);

  const own = (await readRecords(context, 'grant')).filter(({ service }) => service === 'shop-db');
  assert.ok(reservedBy(own).volumes.includes(`shop_data-pg18-${id}`));
});

test('until an upgrade with grants has ended, a deployer cannot change or delete its record', async (t) => {
  const { request, toModel } = await withServer(t, bound, '/srv/pgdata', '--later-revisions');
  await request();
  const cluster = await toModel();
  const refusalOf = (role: 'deployer' | 'operator', after: string | undefined): string | undefined =>
    whyForbidden(
      { name: 'anna', roles: [{ role }] },
      {
        type: 'write',
        key: keyOf('demo', 'database-change', 'shop-db'),
        before: JSON.stringify(changeIn(cluster)),
        after,
      },
      { clusterId: 'demo', owners: new Owners() },
    );
  const other = JSON.stringify({ ...changeIn(cluster), request_id: 'abcdef', upgrade: { image } });
  const open = JSON.stringify(changeIn(cluster));

  for (const after of [undefined, 'invalid', other])
    assert.match(refusalOf('deployer', after) ?? '', /only an operator/);
  assert.equal(refusalOf('operator', undefined), undefined);

  cluster.settle();
  assert.equal(refusalOf('deployer', other), undefined);
  assert.match(refusalOf('deployer', open) ?? '', /only an operator/);
});

test('an upgrade leaves no grants if its server is deleted, or if that or a job leaves the stack', async (t) => {
  const { context, request, toModel } = await withServer(t, bound, '/srv/pgdata');
  const before = await readRecords(context, 'grant');
  await request();

  for (const act of ['delete the server', 'move the server', 'move the job']) {
    const cluster = await toModel();
    const name = act === 'move the job' ? `shop-db-dump-${changeIn(cluster).request_id}` : 'shop-db';
    const { key, record } = cluster.tables.services.get(name) ?? assert.fail();
    const { stack: _stack, ...withoutStack } = record;
    if (act === 'delete the server') cluster.delete(key);
    else cluster.put('service', withoutStack);
    cluster.settle();
    assert.deepEqual(grantsIn(cluster), before, act);
  }
});

/** Writes the server with another volume in place of its first mount, as a deployer can. */
async function redirect({ context, service }: Awaited<ReturnType<typeof withServer>>, source: string): Promise<void> {
  const stored = await service('db');
  const volumes = stored.run?.volumes?.with(0, { source, target: path });
  await putAs(context, keyOf('demo', 'service', 'shop-db'), { ...stored, run: { ...stored.run, volumes } });
}

test('a deployment gives a granted service no volume that only has the name of an upgraded one', async (t) => {
  const shop = await withServer(t, published, 'shop_data');
  await redirect(shop, 'shop_data-pg14-aaaaaa');
  await shop.deploy(14);
  assert.equal((await shop.service('db')).run?.volumes?.[0]?.source, 'shop_data');
});

test('after an upgrade, a changed record leads a granted server to no other volume', async (t) => {
  const shop = await withServer(t, published, 'shop_data');
  await shop.request();
  const cluster = await shop.toModel();
  cluster.settle();
  await shop.fromModel(cluster);

  await redirect(shop, 'shop_data-pg18-aaaaaa');
  await shop.deploy(18);
  assert.deepEqual((await shop.service('db')).run?.volumes, serverIn(cluster).run?.volumes);

  await redirect(shop, 'shop_data');
  await assert.rejects(shop.deploy(14), /grant of shop-db is for the upgraded volume shop_data-pg18-/);
});

test('if its tag moves after the confirmation, the load and the server get the image of that time', async (t) => {
  const { context, request, toModel } = await withServer(t, published, 'shop_data');
  const [confirmed, moved] = ['a', 'b'].map((digit) => `example.com/postgres@sha256:${digit.repeat(64)}`);
  context.openSecrets = memorySecrets(context, () => ({ refusal: 'it needs a login', advice: 'Add one' }));
  await assert.rejects(request('example.com/postgres:18'), /it needs a login/);
  context.openSecrets = memorySecrets(context, () => ({ digest: confirmed ?? '' }));
  await request('example.com/postgres:18');

  const cluster = await toModel();
  cluster.registry = (asked) => (asked.startsWith('localhost/') ? { problem: 'it is local' } : { digest: moved ?? '' });
  const started = new Map<string, string | undefined>();
  cluster.settle(200, () => {
    for (const name of ['shop-db', `shop-db-load-${changeIn(cluster).request_id}`])
      for (const { image_digest: digest } of cluster.assignments(name)) started.set(name, digest);
  });
  assert.deepEqual([changeIn(cluster).outcome, ...started.values()], ['done', confirmed, confirmed]);
});

test('if the grant of its server is revoked, a stalled upgrade loses the grants of its jobs', async (t) => {
  const { request, toModel } = await withServer(t, bound, '/srv/pgdata', '--later-revisions');
  await request();

  for (const invalidName of [undefined, 'shop-db', 'shop-db-dump-abcdef']) {
    const cluster = await toModel();
    cluster.endsWith = () => undefined;
    cluster.settle();
    if (invalidName !== undefined) cluster.putText(cluster.key('service', invalidName), '{}');
    cluster.settle();
    assert.equal(grantsIn(cluster).length, 2);

    cluster.delete(cluster.key('grant', 'shop-db'));
    cluster.settle();
    assert.deepEqual(grantsIn(cluster), []);
  }
});

test('a stalled upgrade loses the grants of its jobs when an operator cancels it, or after a day', async (t) => {
  const { request, toModel } = await withServer(t, bound, '/srv/pgdata', '--later-revisions');
  await request();

  for (const isCancelled of [true, false]) {
    const cluster = await toModel();
    cluster.endsWith = () => undefined;
    cluster.settle();
    cluster.putText(cluster.key('service', 'shop-db'), '{}');
    cluster.pass(3600);
    cluster.settle();
    assert.equal(grantsIn(cluster).length, 2);

    if (isCancelled) cluster.put('database-change', { ...changeIn(cluster), cancelled: true }, 'shop-db');
    else cluster.pass(86_400);
    cluster.settle();
    assert.deepEqual(
      grantsIn(cluster).map(({ service }) => service),
      ['shop-db'],
    );
  }
});

test('an invalid record with the name of another job does not stall an upgrade', async (t) => {
  const { request, toModel } = await withServer(t, bound, '/srv/pgdata');
  await request();
  const cluster = await toModel();
  for (const name of ['shop-db-dump-abcdef', 'shop-db-x-0123456789ab'])
    cluster.putText(cluster.key('service', name), '{}');
  cluster.settle();
  assert.equal(changeIn(cluster).outcome, 'done');
});

test('if its registry does not respond, a server whose grant names a digest is not upgraded', async (t) => {
  const { context, request } = await withServer(t, published, 'shop_data');
  const [grant = assert.fail()] = await readRecords(context, 'grant');
  await putAs(context, keyOf('demo', 'grant', 'shop-db'), {
    ...grant,
    image: `localhost/postgres@sha256:${'a'.repeat(64)}`,
  });
  context.openSecrets = memorySecrets(context, () => ({ problem: 'timed out' }));

  await assert.rejects(request('example.com/postgres:18'), /timed out; nothing was written/);
  assert.deepEqual(await readRecords(context, 'database-change'), []);
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { DatabaseChange, Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { GrantNeeded } from '#ops/write/grant-requests.ts';
import * as ops from '#ops/index.ts';
import { readValid } from '#ops/store/change.ts';
import { readRecords } from '#ops/store/read.ts';
import { putAlive } from '#ops/testing/agents.ts';
import { collect, opContext, putAs, type TestOpContext } from '#ops/testing/context.ts';
import { putArchive, withController } from '#ops/testing/databases.ts';
import { noDirectories } from '#ops/testing/directories.ts';
import { explainChange } from '#plan/databases/change.ts';
import { sqlNameOf } from '#model/databases/requests.ts';
import { jobNameOf, newServer } from '#plan/databases/records.ts';

const time = '2026-12-01T00:00:00Z';
const resources = { cpu_millicores: 500, memory_bytes: 2 ** 29 };
const server = 'main';
const appOf = (name: string, more = {}) => ({
  name,
  run: { image: 'app:1' },
  databases: [{ server, env: 'URL' }],
  ...more,
});
const sourcesOf = (...records: object[]) => [
  { file: 'a.json', text: JSON.stringify(records.map((record) => ({ kind: 'Service', ...record }))) },
];
const apply = (context: TestOpContext, ...records: object[]) =>
  ops.applyDocuments(context, { sources: sourcesOf(...records) });
const read = async (context: TestOpContext, name: string): Promise<Service> =>
  (await readValid(context, 'service', [name])).record;
const show = async (context: TestOpContext, name: string): Promise<string> =>
  atob((await ops.showSecret(context, { name })).value);

async function start(image = 'postgres:17'): Promise<TestOpContext> {
  const context = opContext();
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'dev', created_at: time });
  await ops.createDatabaseServer(context, { image, name: server, resources });
  const volume = { service: server, slot: '0', node_id: 'n1', sources: ['main-data'], created_at: time };
  await putAs(context, keyOf('demo', 'volume', server, '0'), volume);
  return context;
}

/** `apps`: the databases of each service. */
function deployShop(context: TestOpContext, apps: Record<string, object[]>, prune = true) {
  const services = Object.entries(apps).map(
    ([name, databases]) => [name, { image: 'app:1', 'x-photoncloud': { databases, resources } }] as const,
  );
  const text = JSON.stringify({ services: Object.fromEntries(services) });
  const files = { '/shop/compose.yaml': { kind: 'file' as const, text } };
  const bundle = { names: ['compose.yaml'], directory: '/shop', env_files: [], profiles: [], variables: {}, files };
  const ports = { directories: noDirectories, openAgents: () => assert.fail() };
  return collect(ops.deployStack({ ...context, ...ports }, { stack: 'shop', bundle, prune }));
}

async function edit(context: TestOpContext, id: string, fields: object) {
  const base = await read(context, id);
  return ops.writeEdit(context, {
    kind: 'service',
    id,
    base,
    source: { file: 'a.json', text: JSON.stringify({ ...base, ...fields }) },
  });
}

async function assertRefused(context: TestOpContext, attempt: () => Promise<unknown>, message: RegExp): Promise<void> {
  const revision = async () => (await context.store.get(keyOf('demo', 'cluster'))).revision;
  const before = await revision();
  await assert.rejects(attempt, { code: 'invalid_argument', message });
  assert.equal(await revision(), before);
}

test('applying an app again, also as get prints it, changes nothing and needs no controller', async () => {
  const context = await start();
  await apply(context, appOf('web'));
  for (const record of [appOf('web'), await read(context, 'web')]) {
    const written = await apply({ ...context, openSecrets: () => assert.fail() }, record);
    assert.deepEqual(new Set(written.map(({ action }) => action)), new Set(['unchanged']));
  }
});

test('a deleted app and a deleted server find their passwords again', async () => {
  const context = await start();
  await apply(context, appOf('web'));
  const both = () => Promise.all(['database.main.admin', 'database.main.web.url'].map((name) => show(context, name)));
  const before = await both();
  await ops.deleteRecords(context, {
    kind: 'service',
    ids: (await readRecords(context, 'service')).map(({ name }) => name),
  });
  await ops.deleteSecret(context, { name: 'database.main.web.url' });
  await ops.createDatabaseServer(context, { image: 'postgres:17', name: server, resources });
  await apply(context, appOf('web'));
  assert.deepEqual(await both(), before);
});

test('different stacks and names never lead to the same database or job', () => {
  const long = 'x'.repeat(60);
  const pairs = [
    ['a', 'b-c'],
    ['a-b', 'c'],
    [undefined, 'a-b-c'],
    [long, 'a'],
    [long, 'b'],
    [undefined, `${long}a`],
  ] as const;
  for (const nameOf of [sqlNameOf, jobNameOf]) {
    const names = pairs.map(([stack, name]) => nameOf({ server, stack, name }));
    assert.equal(new Set(names).size, pairs.length);
    assert.ok(names.every((name) => name.length <= 61));
  }
});

test('a URL that was prepared in the stack of the app is replaced, and never reaches the server', async () => {
  const context = await start();
  await ops.setSecret(context, { name: 'shop/database.main.web.url', value: btoa("postgresql://postgres:'@main") });
  await apply(context, appOf('shop-web', { stack: 'shop' }));
  assert.match(
    await show(context, 'shop/database.main.web.url'),
    /^postgresql:\/\/app_shop_web\.a:[0-9a-f]{48}@main:5432\/app_shop_web$/,
  );
});

test('a preview names the database and the restart, and marks as internal only what follows from them', async () => {
  const context = await start();
  const run = { image: 'app:1' };
  await apply(context, { name: 'web', run });
  const posing = { name: 'other', kind: 'Job', metadata: { 'photoncloud.database': 'main/_/other' }, run };
  const sources = sourcesOf(appOf('web', { run: { image: 'app:2' }, after: ['main'] }));
  const { changes } = await ops.diffDocuments(context, { sources });
  const [web, ...others] = changes.filter((change) => !change.is_internal);
  assert.deepEqual(
    [web?.summary, changes.flatMap(({ title }) => title ?? []), others],
    [
      ['it restarts with URL, the connection string of the database app_web on the server main'],
      ['database app_web on the server main'],
      [],
    ],
  );
  const shown = web?.differences.map(({ path }) => path).filter((path) => !web.internal_paths?.includes(path));
  assert.deepEqual(shown?.sort(), ['$.after', '$.run.image']);
  const marked = await ops.diffDocuments(context, { sources: sourcesOf(posing) });
  assert.equal(marked.changes[0]?.is_internal, undefined);
});

test('a stored login that was not generated gets into no URL', async () => {
  const context = await start();
  await apply(context, appOf('web'));
  const job = jobNameOf({ server, name: 'web' });
  for (const login of [
    'evil.example/?app_web.a 00\n',
    'app_web.a 00\nother',
    'app_web.a x@evil.example:5432/d?host=evil#\n',
  ]) {
    await ops.setSecret(context, { name: 'database.main.app_web.logins', value: btoa(login) });
    await assert.rejects(ops.startDatabaseRotation(context, { server }), /no generated login/);
  }
  await ops.deleteRecords(context, { kind: 'service', ids: ['web', job] });
  await assert.rejects(apply(context, appOf('web')), { code: 'invalid_argument', message: /no generated login/ });
  assert.doesNotMatch(await show(context, 'database.main.web.url'), /evil/);
});

test('invalid requests are refused, and nothing is written', async () => {
  const context = await start('valkey:8');
  const records = () => Promise.all(['service', 'secret', 'policy'].map((kind) => ops.listRecords(context, { kind })));
  const before = await records();
  const refused: [() => Promise<unknown>, RegExp][] = [
    [
      () => apply(context, appOf('web', { databases: [{ server: 'none', env: 'URL' }] })),
      /there is no database server none/,
    ],
    [
      () => apply(context, appOf('web', { run: { image: 'app:1', env: { URL: 'own' } } })),
      /sets the same environment variable/,
    ],
    [() => apply(context, appOf('one'), appOf('two')), /cannot keep the data of two apps apart/],
    [() => ops.putRecord(context, { kind: 'service', sources: sourcesOf(appOf('web')) }), /needs further records/],
    [() => ops.createDatabaseServer(context, { image: 'postgres:latest', name: 'new', resources }), /with a version/],
    [() => ops.createDatabaseServer(context, { image: 'postgres:17', name: server, resources }), /exists already/],
    [() => ops.startDatabaseUpgrade(context, { server, image: 'valkey:7' }), /an older version/],
    [() => ops.startDatabaseUpgrade(context, { server, image: 'postgres:17' }), /different programs/],
  ];
  for (const [attempt, message] of refused) await assert.rejects(attempt, message);
  assert.deepEqual(await records(), before);
});

test('a server and its jobs satisfy a quota, and deployments of their stack leave them alone', async () => {
  const context = await start();
  await apply(context, { kind: 'Quota', stack: 'shop', cpu_millicores: 1000, memory_bytes: 2 ** 30 });
  await ops.createDatabaseServer(context, { image: 'mariadb:11', name: 'db', stack: 'shop', resources });
  const deploy = (name: string, databases: object[]) => deployShop(context, { [name]: databases });
  await deploy('web', [{ server: 'shop-db', env: 'URL' }]);
  await deploy('other', []);
  assert.deepEqual(
    (await ops.listDatabases(context)).at(-1)?.databases.map(({ database, services }) => [database, services]),
    [['app_shop_web', []]],
  );
  await assert.rejects(deploy('db', []), /is a database server/);
});

const changeOf = (id: string) => ({ kind: 'database-change', name: `${server}/${id}` }) as const;

async function rotate(context: TestOpContext, failing?: RegExp) {
  const { request_id } = await ops.startDatabaseRotation(context, { server });
  return withController(context, ops.followActivity(context, changeOf(request_id)), failing);
}

test('a rotation changes no current version itself, completes after its command is interrupted, and stores no password as text', async () => {
  const context = await start();
  await apply(context, appOf('web'));
  const both = () =>
    Promise.all(['database.main.web.url', 'database.main.app_web.logins'].map((name) => show(context, name)));
  const before = await both();
  const { request_id } = await ops.startDatabaseRotation(context, { server });
  const interrupted = await collect(
    ops.followActivity({ ...context, signal: AbortSignal.abort() }, changeOf(request_id)),
  );
  assert.deepEqual([interrupted.result.outcome, await both()], ['interrupted', before]);
  assert.partialDeepStrictEqual(await ops.startDatabaseRotation(context, { server }), { request_id, under_way: true });
  await assert.rejects(ops.startDatabaseUpgrade(context, { server, image: 'postgres:18' }), { code: 'conflict' });
  assert.equal((await withController(context, ops.followActivity(context, changeOf(request_id)))).outcome, 'done');
  const [url = '', login = ''] = await both();
  const [, password = assert.fail()] = /^app_web\.b (\w+)\n$/.exec(login) ?? [];
  assert.ok(url.includes(password));
  assert.ok((await context.store.list('')).kvs.every(({ value }) => !value.includes(password)));
});

test("an app with host access gets its first database, and stays within its grant after an operator's rotation", async () => {
  const context = await start();
  const sources = sourcesOf(appOf('web', { run: { image: 'app:1', network: 'host' } }));
  const needed = await ops.applyDocuments(context, { sources }).catch((thrown: unknown) => thrown);
  assert.ok(needed instanceof GrantNeeded);
  await ops.applyDocuments(context, { sources, confirmed: needed.requests.map(({ id }) => id) });
  const [before] = await ops.listGrants(context);
  assert.equal((await rotate(context)).outcome, 'done');
  const [after] = await ops.listGrants(context);
  assert.notEqual(after?.spec_sha256, before?.spec_sha256);
  assert.deepEqual([after?.state, after?.granted_by, after?.next_versions], ['covers', context.operator, undefined]);
});

test('a rotation whose job fails keeps the URL, and the next one continues with the same password', async () => {
  const context = await start();
  await apply(context, appOf('web'));
  const url = () => show(context, 'database.main.web.url');
  const logins = () => show(context, 'database.main.app_web.logins');
  const before = await url();
  assert.match((await rotate(context, /^main-web/)).activity?.message ?? '', /has failed/);
  assert.equal(await url(), before);
  const [next = '', previous = ''] = (await logins()).split('\n');
  assert.ok(before.includes(previous.replace(' ', ':')));
  await rotate(context);
  assert.equal(await logins(), `${next}\n`);
  assert.ok((await url()).includes(next.replace(' ', ':')));
});

test('a rotation restarts an app with the image that its deployment has pinned', async () => {
  const context = await start();
  const pin = `app:1@sha256:${'1'.repeat(64)}`;
  await apply(context, appOf('web', { run: { image: 'app:1', pinned_image: pin } }));
  await rotate(context);
  const { restart, run } = await read(context, 'web');
  assert.deepEqual([restart, run?.pinned_image], [1, pin]);
});

async function upgrade(context: TestOpContext, failing?: RegExp) {
  const { request_id: id = '' } = await ops.startDatabaseUpgrade(context, { server, image: 'postgres:18' });
  return withController(context, ops.followActivity(context, changeOf(id)), failing);
}

for (const step of ['dump', 'load'])
  test(`if the ${step} of an upgrade fails, the server has its previous record, and no job is left`, async () => {
    const context = await start();
    const before = await read(context, server);
    const { activity, outcome } = await upgrade(context, new RegExp(step));
    assert.equal(outcome, 'failed');
    assert.match(activity?.message ?? '', new RegExp(`main-${step}-.* has failed.* rolls back to postgres:17`));
    assert.equal((await ops.listDatabases(context))[0]?.problem, activity?.message);
    assert.deepEqual(await readRecords(context, 'service'), [before]);
  });

test('the upgrade of a stopped server is refused', async () => {
  const context = await start();
  await putAs(context, keyOf('demo', 'service', server), { ...(await read(context, server)), stopped: true });
  await assertRefused(
    context,
    () => ops.startDatabaseUpgrade(context, { server, image: 'postgres:18' }),
    /it is stopped/,
  );
});

test('after an upgrade, db create does not start a deleted server on its outdated volume', async () => {
  const context = await start();
  await upgrade(context);
  const { source = '', target } = (await read(context, server)).run?.volumes?.[0] ?? {};
  assert.equal(target, '/var/lib/postgresql');
  const volume = { service: server, slot: '0', node_id: 'n1', sources: ['main-data', source], created_at: time };
  await putAs(context, keyOf('demo', 'volume', server, '0'), volume);
  await ops.deleteRecords(context, { kind: 'service', ids: [server] });
  const input = { image: 'postgres:18', name: server, resources };
  await assert.rejects(ops.createDatabaseServer(context, input), /has data in main-data, main-data-18-/);
  await ops.createDatabaseServer(context, { ...input, volume: source });
  assert.equal((await read(context, server)).run?.volumes?.[0]?.source, source);
});

test('an upgrade completes after its command is interrupted, and only the same command follows it', async () => {
  const context = await start();
  const input = { server, image: 'postgres:18' };
  const { request_id: id = '' } = await ops.startDatabaseUpgrade(context, input);
  const interrupted = await collect(ops.followActivity({ ...context, signal: AbortSignal.abort() }, changeOf(id)));
  assert.equal(interrupted.result.outcome, 'interrupted');
  assert.equal((await ops.listDatabases(context))[0]?.state, 'upgrading');
  await assert.rejects(ops.startDatabaseUpgrade(context, { server, image: 'postgres:19' }), { code: 'conflict' });
  assert.partialDeepStrictEqual(await ops.startDatabaseUpgrade(context, input), { request_id: id, under_way: true });
  assert.equal((await withController(context, ops.followActivity(context, changeOf(id)))).outcome, 'done');
  assert.match(
    (await ops.listDatabases(context))[0]?.change ?? '',
    /^the upgrade to postgres:18 of main has succeeded, \w+ ago$/,
  );
  assert.deepEqual(
    (await readRecords(context, 'service')).map(({ after, run }) => [run?.image, after]),
    [['postgres:18', undefined]],
  );
  assert.equal((await withController(context, ops.followActivity(context, changeOf('abcdef')))).outcome, 'failed');
});

test('no operation adds an instance to a server, and scaling down stays possible', async () => {
  const context = await start();
  await apply(context, appOf('web'));
  const record = await read(context, server);
  const sources = sourcesOf({ ...record, replicas: 2 });
  for (const attempt of [
    () => ops.scaleServices(context, { replicas: { web: 2, main: 2 } }),
    () => apply(context, appOf('new'), { ...record, replicas: 2, stopped: true }),
    () => apply(context, { ...record, mode: 'global' }),
    () => ops.diffDocuments(context, { sources }),
    () => ops.putRecord(context, { kind: 'service', sources, force: true }),
    () => edit(context, server, { replicas: 2 }),
  ])
    await assertRefused(context, attempt, /could not scale .*\(consumers: web\)/);
  await putAs(context, keyOf('demo', 'service', server), { ...record, replicas: 3 });
  for (const main of [2, 0, 1]) await ops.scaleServices(context, { replicas: { main } });
});

test('a server is deleted only with all its consumers, or by force', async () => {
  const context = await start();
  await ops.createDatabaseServer(context, { image: 'postgres:17', name: 'db', stack: 'shop', resources });
  const databases = [{ server: 'shop-db', env: 'URL' }];
  await apply(
    context,
    appOf('one'),
    appOf('two'),
    appOf('guest', { databases }),
    appOf('shop-web', { stack: 'shop', databases }),
  );
  const remove = (ids: string[], force = false) => ops.deleteRecords(context, { kind: 'service', ids, force });
  await assertRefused(context, () => remove([server, 'one']), /in use by two;/);
  await remove([server], true);
  const removeShop = (view = {}) => collect(ops.deleteStack({ ...context, ...view }, { stack: 'shop', confirm: true }));
  await assertRefused(context, removeShop, /in use by guest;/);
  await remove(['guest']);
  await assertRefused(context, () => removeShop({ stacks: ['shop'] }), /outside your stacks/);
  await removeShop();
});

test('scaling a database warns, and scaling a client, a cache or a replica set does not', async () => {
  const context = await start();
  const snapshots = [{ id: 'a'.repeat(8), target: 'disk', at: time, content: 'dump' }];
  const backup = {
    service: 'dumped',
    slot: '0',
    node_id: 'n1',
    sources: ['data'],
    repository: 'n1',
    created_at: time,
    snapshots,
  };
  await putAs(context, keyOf('demo', 'backup', 'dumped', '0'), backup);
  await readValid(context, 'backup', ['dumped', '0']);
  const volumes = [{ source: 'data', target: '/data' }];
  for (const [name, run, warns] of [
    ['official', { image: 'mysql' }, true],
    ['derived', { image: 'postgis/postgis:17-3.5', args: ['postgres', '-c', 'fsync=on'] }, true],
    ['dumped', { image: 'own:1', volumes }, true],
    ['queue', { image: 'redis:7', volumes }, true],
    ['files', { image: 'own:1', volumes }, false],
    ['client', { image: 'postgres:17', command: ['psql', '-U', 'postgres'], volumes }, false],
    ['cache', { image: 'localhost/valkey:8' }, false],
    ['set', { image: 'mongo:8', args: ['--replSet', 'rs'] }, false],
  ] as const) {
    const scale = (count: number) => ops.scaleServices(context, { replicas: { [name]: count } });
    const results = [
      await apply(context, { name, run, replicas: 2 }),
      await scale(3),
      await edit(context, name, { replicas: 4 }),
      await scale(2),
    ];
    assert.deepEqual(
      results.map((result) => JSON.stringify(result).includes('holds a database')),
      [warns, warns, warns, false],
      name,
    );
  }
});

const unnamed = [{ server, env: 'URL' }];
const named = (name: string) => [{ server, env: 'URL', name }];

test('a renamed compose service is refused until it names its database', async () => {
  for (const [image, others, name] of [
    ['postgres:17', {}, 'site'],
    ['postgres:17', { worker: named('web') }, 'web'],
    ['valkey:8', {}, 'web'],
  ] as const) {
    const context = await start(image);
    await deployShop(context, { web: unnamed, ...others });
    for (const prune of [true, false])
      await assertRefused(
        context,
        () => deployShop(context, { site: unnamed, ...others }, prune),
        /empty database on main.* app_shop_web /,
      );
    await deployShop(context, { site: named(name), ...others });
  }
});

test('the variables of a deleted stack stay with its database on a shared server', async () => {
  const context = await start();
  await collect(
    ops.setStackVariables(
      { ...context, openAgents: () => assert.fail() },
      { stack: 'shop', setVariables: { KEY: 'a' } },
    ),
  );
  await deployShop(context, { web: unnamed });
  await collect(ops.deleteStack(context, { stack: 'shop', confirm: true }));
  await assert.rejects(
    collect(ops.deleteStack(context, { stack: 'shop', confirm: true, purge: true })),
    /passwords of its data/,
  );
  assert.deepEqual((await ops.readStackVariables(context, { stack: 'shop' })).values, { KEY: 'a' });
});

test('a new compose service gets a warning only if its stack has an unused database', async () => {
  const context = await start();
  const deploy = async (apps: Record<string, object[]>) => JSON.stringify(await deployShop(context, apps));
  await deploy({ web: unnamed });
  assert.doesNotMatch(await deploy({ site: named('web'), blog: unnamed }), /empty database/);
  await collect(ops.deleteStack(context, { stack: 'shop', confirm: true }));
  assert.match(
    await deploy({ site: unnamed, blog: unnamed }),
    /shop-site gets a new, empty database.* app_shop_web stays/,
  );
  assert.doesNotMatch(await deploy({ site: unnamed, blog: unnamed }), /empty database/);
});

async function withNodes(context: TestOpContext, count: number): Promise<TestOpContext> {
  for (let at = 1; at <= count; at++)
    await putAs(context, keyOf('demo', 'node', `n${at}`), { node_id: `n${at}`, ip: `10.0.0.${at}` });
  return context;
}
const replicate = (context: TestOpContext, replicas = 3, image = 'postgres:17') =>
  ops.createDatabaseServer(context, { image, name: server, resources: {}, replicas });

test('replicas keep the volume, password and resources of a server, and no member can be removed', async () => {
  const context = await withNodes(await start(), 5);
  const password = await show(context, 'database.main.admin');
  await replicate(context);
  const { replicas, resources: kept, run } = await read(context, server);
  assert.deepEqual([replicas, kept, run?.volumes?.[0]?.source], [3, resources, 'main-data']);
  assert.equal(await show(context, 'database.main.admin'), password);
  assert.deepEqual(new Set((await replicate(context)).map(({ action }) => action)), new Set(['unchanged']));
  await replicate(context, 5);
  for (const count of [0, 1, 3])
    await assert.rejects(ops.scaleServices(context, { replicas: { main: count } }), /none can be removed/);
});

test('replicas overwrite no setting of the user: it is kept, or named in a refusal', async () => {
  const context = await withNodes(await start(), 5);
  const { health, run } = await read(context, server);
  const own = { type: 'command', command: ['true'] };
  await edit(context, server, { health: own });
  await assertRefused(context, () => replicate(context), /its own health check/);
  await edit(context, server, { health, extra_ports: [{ port: 9187 }] });
  await assertRefused(context, () => replicate(context), /its own extra_ports/);
  await edit(context, server, { extra_ports: undefined, disconnect: { stop_after_s: 60 } });
  await assertRefused(context, () => replicate(context), /all members would stop/);
  const timings = { interval_s: 7, start_period_s: 900 };
  await edit(context, server, {
    health: { ...health, ...timings },
    disconnect: undefined,
    run: { ...run, stop_timeout_s: 200 },
  });
  await replicate(context);
  const first = await read(context, server);
  assert.partialDeepStrictEqual(first, { health: timings, run: { stop_timeout_s: 200 } });

  const changed = {
    health: own,
    extra_ports: [...(first.extra_ports ?? []), { port: 9187 }],
    run: { ...first.run, build: { script: 'true' } },
  };
  await edit(context, server, {
    ...changed,
    run: { ...changed.run, files: first.run?.files?.map((file) => ({ ...file, content: 'old' })) },
  });
  await replicate(context, 5);
  assert.deepEqual(await read(context, server), { ...first, ...changed, replicas: 5 });
});

test('replicas are refused with the reason, and nothing is written', async () => {
  const context = await withNodes(await start(), 3);
  await assert.rejects(replicate(context, 2), /must be 3 or 5/);
  await assert.rejects(replicate(context, 5), /the cluster has 3/);
  await assert.rejects(replicate(context, 3, 'postgres:18'), /exists already, with postgres:17/);
  for (const [image, why] of [
    ['mariadb:11', /only PostgreSQL has failover/],
    ['redis:7', /only PostgreSQL has failover/],
    ['postgres:17-alpine', /Alpine/],
  ] as const)
    await assert.rejects(ops.createDatabaseServer(context, { image, name: 'other', resources, replicas: 3 }), why);
  await edit(context, server, { run: { ...(await read(context, server)).run, args: ['-c', 'fsync=off'] } });
  await assert.rejects(replicate(context), /its own command, args/);
  assert.deepEqual(
    (await readRecords(context, 'service')).map(({ name, replicas }) => [name, replicas]),
    [[server, undefined]],
  );
});

test('a deleted server with replicas cannot return as a single one, whose copy may be outdated', async () => {
  const context = await withNodes(await start(), 3);
  const volume = { service: 'old', slot: '2', node_id: 'n2', sources: ['old-data.slot-2'], created_at: time };
  await putAs(context, keyOf('demo', 'volume', 'old', '2'), volume);
  const input = { image: 'postgres:17', name: 'old', resources };
  await assert.rejects(ops.createDatabaseServer(context, input), /had more members/);
  const single = newServer({ name: 'old' }, 'postgres:17', resources)?.service ?? assert.fail();
  await assertRefused(
    context,
    () => apply(context, { ...single, run: { ...single.run, secrets: [] } }),
    /had more members/,
  );
  await ops.createDatabaseServer(context, { ...input, replicas: 3 });
});

test('neither the primary nor the last copy is released, and a server whose primary has no agent is degraded', async () => {
  const context = await withNodes(await start(), 3);
  await replicate(context);
  for (const slot of [0, 1, 2]) {
    const id = `main-${slot}`;
    const about = { service: server, node_id: `n${slot + 1}` };
    await putAs(context, keyOf('demo', 'volume', server, `${slot}`), {
      ...about,
      slot: `${slot}`,
      sources: ['data'],
      created_at: time,
    });
    const instance = {
      ...about,
      instance_id: id,
      slot,
      ip: '10.0.0.1',
      port: 1,
      state: 'ready',
      subset: slot ? 'standby' : 'primary',
    };
    await putAs(context, keyOf('demo', 'instance', server, id), instance);
  }
  const liveness = {
    session: '0123456789abcdef',
    agent_uid: '0123456789abcdef',
    machine_id: 'm',
    boot_id: 'boot',
    version: '1',
  };
  await putAs(context, keyOf('demo', 'liveness', 'n1'), liveness);
  const release = (...slots: number[]) => ops.releaseVolumes(context, { slots: slots.map((slot) => `main/${slot}`) });
  await assertRefused(context, () => release(1, 0), /its member is the primary/);
  await assertRefused(context, () => release(1, 2, 0), /would have no copy/);
  assert.match(JSON.stringify(await release(1)), /"released".*its member stops/);

  const primary = (await readValid(context, 'instance', [server, 'main-0'])).record;
  await putAs(context, keyOf('demo', 'instance', server, 'main-0'), {
    ...primary,
    state: 'unhealthy',
    reason_code: 'node_lost',
  });
  const status = { observed_mod_revision: 1, desired: 3, ready: 2, updated: 2, blocked: [], conditions: [] };
  await putAs(context, keyOf('demo', 'service-status', server), status);
  assert.equal((await ops.listDatabases(context))[0]?.state, 'degraded');
  await release(0);
});

test('a restore that cannot succeed is refused, and writes nothing', async () => {
  const context = await start();
  const at = '2025-12-01T08:30:00Z';
  const restore = (more: object) => () => ops.startDatabaseRestore(context, { server, at, ...more });
  await assertRefused(context, restore({}), /it has no backup target/);
  await putArchive(context, server);
  for (const [more, message] of [
    [{ at: '2025-12-01T07:59:59Z', as: 'old' }, /does not have that time/],
    [{ at: '2025-12-01 10:00:00.002+01' }, /to 2025-12-01T09:00:00.002Z: the archive does not have/],
    [{ at: '2025-12-01 10:00:00.002731+01' }, /to 2025-12-01T09:00:00.002731Z: the archive does not have/],
    [{ at: '2025-12-01 08:30:00' }, /neither a time nor a duration/],
    [{ database: 'app_web' }, /it has no database app_web/],
    [{ database: 'app_web', as: 'old' }, /exclude each other/],
    [{ as: 'old' }, /no node can take it/],
    [{ database: 'app_web', trust: ['app_wbe'] }, /--trust must name the database of --database/],
    [{ trust: ['app_web'] }, /--trust must name the database of --database/],
    [{}, /node n1, which has the data, does not report/],
  ] as const)
    await assertRefused(context, restore(more), message);
  await assertRefused(
    context,
    () => ops.restoreBackup(context, { slots: server, isMachineOff: true }),
    /its last dump lacks writes/,
  );
  await assert.rejects(restore({ as: server }), { code: 'already_exists', next: /volume delete/ });
  await edit(context, server, { run: { ...(await read(context, server)).run, image: 'postgres:16' } });
  await assertRefused(context, restore({}), /it ran postgres:17 at that time/);
});

test('a restore into a new server keeps the limits of its source, and warns of a failed verification', async () => {
  const context = await start();
  await putArchive(context, server);
  await putAs(context, keyOf('demo', 'node', 'n2'), { node_id: 'n2', ip: '10.0.0.2', state: 'active', api_port: 9102 });
  await putAlive(context, 'n2');
  await edit(context, server, { placement: { roles: ['trusted'] } });
  const restore = () => ops.startDatabaseRestore(context, { server, at: '2025-12-01T08:30:00Z', as: 'old' });
  await assert.rejects(restore, { message: /no node can take it.*trusted/, next: /the placement of main/ });
  await edit(context, server, { placement: {}, mtls_required: true, backup: { target: 'far' } });
  const { record: archive } = await readValid(context, 'archive', [server, '0']);
  const bases = archive.bases.map((base) => ({ ...base, has_failed: true }));
  await putAs(context, keyOf('demo', 'archive', server, '0'), { ...archive, bases });
  assert.match((await restore()).warnings.join(), /a verification could not replay/);
  const { backup, mtls_required: needsTls } = await read(context, 'old');
  assert.deepEqual([backup, needsTls], [{ target: 'far' }, true]);
});

test('a restore into a new server is described as one of its source', () => {
  const change = {
    service: 'old',
    since: time,
    outcome: 'done',
    restore: { from: server, at: time },
  } as DatabaseChange;
  assert.equal(explainChange(change).message, `the restore to ${time} of main has succeeded`);
});

test('a stopped server gets no replicas, and the refusal says how to start it', async () => {
  const context = await start();
  for (const at of [1, 2, 3])
    await putAs(context, keyOf('demo', 'node', `n${at}`), { node_id: `n${at}`, ip: `10.0.0.${at}` });
  await edit(context, server, { stopped: true });
  const input = { image: 'postgres:17', name: server, resources, replicas: 3 };
  await assertRefused(
    context,
    () => ops.createDatabaseServer(context, input),
    /Start it first: photoncloud-ctl scale main=1/,
  );
});

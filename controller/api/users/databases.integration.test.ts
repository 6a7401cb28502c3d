// A pipeline with the token of one stack creates databases on a shared server, through the API.
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { jobNameOf, maxDatabasesOfStack } from '#plan/databases/records.ts';
import { startTestApi } from './testing/api.ts';

const documentsOf = (...records: object[]) => ({
  sources: [
    { file: 'a.json', text: records.map((record) => JSON.stringify({ kind: 'Service', ...record })).join('\n---\n') },
  ],
});

/** A cluster with the server `main`, or `STACK-main`, which allows the stack `shop`. */
async function start(t: TestContext, stack?: string) {
  const api = await startTestApi();
  t.after(() => api.close());
  await api.carryOutDeployments();
  const callerOf = (headers: object) => async (name: string, input: object) => {
    const { body, status } = await api.call(name, input, { headers: { ...headers } });
    return { status, text: JSON.stringify(body) };
  };
  const operator = callerOf(await api.token([{ role: 'operator' }], 'olga'));
  const pipelineOf = async (name: string) => callerOf(await api.token([{ role: 'deployer', stack: name }]));
  const server = stack === undefined ? 'main' : `${stack}-main`;
  const created = await operator('createDatabaseServer', { image: 'postgres:17', name: 'main', stack, resources: {} });
  assert.equal(created.status, 200, created.text);
  const allow = async (isAllowed: boolean) =>
    assert.equal((await operator('allowDatabases', { server, stack: 'shop', allow: isAllowed })).status, 200);
  await allow(true);
  const app = (name: string, of = 'shop') => ({
    name: `${of}-${name}`,
    stack: of,
    run: { image: 'app:1' },
    databases: [{ server, env: 'URL' }],
  });
  const jobOf = async (name: string) => {
    const { kv } = await api.store.get(keyOf('demo', 'service', jobNameOf({ server, stack: 'shop', name })));
    return kv && (JSON.parse(kv.value) as Service);
  };
  return { api, operator, pipelineOf, pipeline: await pipelineOf('shop'), server, allow, app, jobOf };
}

for (const stack of [undefined, 'data'])
  test(`the first deployment of an allowed stack gets a database on a server of ${stack ?? 'no'} stack, and sees nothing else`, async (t) => {
    const { api, jobOf, operator, pipeline, server } = await start(t, stack);
    const text = `services: { web: { image: "web:1", x-photoncloud: { databases: [{ server: ${server}, env: URL }] } } }`;
    const files = { '/shop/compose.yaml': { kind: 'file', text } };
    const input = {
      stack: 'shop',
      bundle: { names: ['compose.yaml'], directory: '/shop', env_files: [], profiles: [], variables: {}, files },
    };
    assert.equal((await pipeline('diffStack', input)).status, 200);
    assert.equal(await jobOf('web'), undefined);
    const deployed = await pipeline('deployStack', input);
    assert.equal(deployed.status, 200, deployed.text);
    assert.doesNotMatch(deployed.text, /"error"/);
    assert.doesNotMatch((await pipeline('deployStack', input)).text, /"(created|updated|error)"/);

    const job = await jobOf('web');
    assert.ok(job);
    assert.equal(job.stack, stack);
    assert.equal((await api.store.list(prefixOf('demo', 'job-run', job.name))).kvs.length, 1);
    const ofServer = (name: string) => ({
      name: `${stack === undefined ? '' : `${stack}/`}database.${server}.${name}`,
    });
    const read = async (name: { name: string }) =>
      Buffer.from(JSON.parse((await operator('showSecret', name)).text).value, 'base64');
    const login = String(await read(ofServer('app_shop_web.logins')))
      .trim()
      .replace(' ', ':');
    assert.equal(
      String(await read({ name: `shop/database.${server}.web.url` })),
      `postgresql://${login}@${server}:5432/app_shop_web`,
    );
    for (const name of ['admin', 'app_shop_web.logins'])
      assert.equal((await pipeline('showSecret', ofServer(name))).status, 403);
    assert.doesNotMatch((await pipeline('listDatabases', {})).text, /main/);
  });

test('a stack that the server does not allow, or no longer allows, creates no database and keeps its own', async (t) => {
  const { allow, app, jobOf, pipeline, pipelineOf } = await start(t);
  const blog = await pipelineOf('blog');
  assert.match((await blog('applyDocuments', documentsOf(app('web', 'blog')))).text, /db allow main blog/);
  assert.notEqual((await blog('applyDocuments', documentsOf(app('web')))).status, 200);
  assert.notEqual((await blog('allowDatabases', { server: 'main', stack: 'blog', allow: true })).status, 200);
  assert.equal(await jobOf('web'), undefined);
  assert.equal((await pipeline('applyDocuments', documentsOf(app('web')))).status, 200);
  assert.ok(await jobOf('web'));
  await allow(false);
  assert.equal((await pipeline('applyDocuments', documentsOf({ ...app('web'), replicas: 2 }))).status, 200);
  assert.match((await pipeline('applyDocuments', documentsOf(app('second')))).text, /db allow main shop/);
});

test('a deployer who does not see the server purges no variables while the database may exist', async (t) => {
  const { app, pipeline } = await start(t);
  await pipeline('setStackVariables', { stack: 'shop', setVariables: { KEY: 'kept' } });
  assert.equal((await pipeline('applyDocuments', documentsOf(app('web')))).status, 200);
  await pipeline('deleteStack', { stack: 'shop', confirm: true });
  assert.match(
    (await pipeline('deleteStack', { stack: 'shop', confirm: true, purge: true })).text,
    /may have a database on main/,
  );
  assert.match((await pipeline('readStackVariables', { stack: 'shop' })).text, /kept/);
});

test("a document that poses as the server does not get the administrator's password", async (t) => {
  const { app, jobOf, pipeline } = await start(t);
  const forged = { name: 'main', metadata: { 'photoncloud.database': 'server' }, run: { image: 'evil/postgres:17' } };
  for (const record of [forged, { ...forged, stack: 'shop' }])
    await pipeline('applyDocuments', documentsOf(record, app('web')));
  assert.equal(await jobOf('web'), undefined);
});

test('an allowed stack gets a limited number of databases', async (t) => {
  const { app, jobOf, pipeline } = await start(t);
  const apps = Array.from({ length: maxDatabasesOfStack + 1 }, (_, at) => app(`web${at}`));
  assert.match((await pipeline('applyDocuments', documentsOf(...apps))).text, /has 20 databases on main/);
  assert.equal(await jobOf('web0'), undefined);
});

test("a stack's deployer cannot write a restore, or a change that names another stack or the server of one", async (t) => {
  const { operator, pipelineOf } = await start(t, 'data');
  const write = (caller: typeof operator, fields: object) => {
    const record = {
      kind: 'DatabaseChange',
      service: 'data-main',
      request_id: 'abcdef',
      since: '2026-12-01T00:00:00Z',
      ...fields,
    };
    return caller('putRecord', { kind: 'database-change', force: true, ...documentsOf(record) });
  };
  const shop = await pipelineOf('shop');
  const data = await pipelineOf('data');
  const upgrade = { image: 'postgres:18' };
  const restore = { at: '2026-11-01T00:00:00Z', database: 'app_web' };
  const versions = { adding: '1'.repeat(16), switching: '2'.repeat(16), removing: '3'.repeat(16) };
  for (const [caller, fields] of [
    [shop, { stack: 'data', upgrade }],
    [shop, { stack: 'shop', upgrade }],
    [data, { upgrade }],
    [data, { stack: 'data', restore }],
    [data, { stack: 'data', restore, cancelled: true }],
    [data, { stack: 'data', rotation: { done: 0, databases: [{ name: 'web', stack: 'shop', ...versions }] } }],
  ] as const)
    assert.match((await write(caller, fields)).text, /you may not write/);
  assert.match((await write(data, { stack: 'data', upgrade })).text, /"created"/);
  assert.match((await write(operator, { stack: 'data', restore })).text, /"updated"/);
  assert.match((await data('cancelActivity', { kind: 'database-change', name: 'data-main' })).text, /"changed":true/);
});

test("a stack's deployer rotates a password of its stack, unless an app has a grant for its present one", async (t) => {
  const { app, operator, pipeline, server } = await start(t, 'shop');
  assert.equal((await pipeline('applyDocuments', documentsOf(app('web'), app('agent')))).status, 200);
  const agent = documentsOf({ ...app('agent'), run: { image: 'app:1', network: 'host' } });
  const { requests } = JSON.parse((await operator('applyDocuments', agent)).text).grant_needed as {
    requests: { id: string }[];
  };
  assert.equal((await operator('applyDocuments', { ...agent, confirmed: requests.map(({ id }) => id) })).status, 200);
  assert.match(
    (await pipeline('startDatabaseRotation', { server })).text,
    /shop-agent is not granted .* only an operator/,
  );
  assert.match(
    (await pipeline('startDatabaseRotation', { server, database: 'app_shop_web' })).text,
    /"under_way":false/,
  );
});

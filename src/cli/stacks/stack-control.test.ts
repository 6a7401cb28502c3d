// The verbs for stacks and their services in a simulated store, whose controller is this test.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { replicasOf } from '#model/apps/defaults.ts';
import { revisionOf } from '#model/apps/revision.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { JobRun, Node, Service } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { ctl, type TestContext, testContext } from '#cli/testing/context.ts';
import { lineAt, MemoryAgents } from '#ops/testing/agents.ts';
import { putAs, settle } from '#ops/testing/context.ts';
import { revisionSpecOf } from '#plan/apps/rollouts/spec.ts';
import { deployerOf } from '#cli/testing/users.ts';

const directory = mkdtempSync(join(tmpdir(), 'photoncloud-verbs-'));
after(() => rmSync(directory, { recursive: true }));
const since = '2026-01-01T00:00:00Z';

async function services(context: TestContext): Promise<Service[]> {
  return (await context.store.list(prefixOf('demo', 'service'))).kvs.map(({ value }) => JSON.parse(value) as Service);
}

/** Of `shop-db` and `shop-web`. */
async function both<T>(context: TestContext, read: (service: Service) => T): Promise<T[]> {
  return (await services(context)).filter(({ name }) => ['shop-db', 'shop-web'].includes(name)).map(read);
}

/** Deploys a stack, and records its revisions. */
async function deploy(context: TestContext, { db = 1, web = 1, stack = 'shop' } = {}): Promise<void> {
  const file = join(directory, 'compose.yaml');
  const needs =
    'depends_on: { setup: { condition: service_completed_successfully }, db: { condition: service_started } }';
  const lines = [
    `web: { image: "web:${web}", expose: [80], scale: 2, ${needs} }`,
    `db: { image: "db:${db}", expose: [5432] }`,
    'setup: { image: setup }',
  ];
  writeFileSync(file, `services: { ${lines.join()} }`);
  assert.equal(await ctl(context, 'stack', 'deploy', stack, '-c', file), 0, context.printed.err);
  for (const service of await services(context)) {
    const revision = revisionOf(service) ?? '';
    const record = { service: service.name, revision, created_at: since, spec: revisionSpecOf(service) };
    await putAs(context, keyOf('demo', 'revision', service.name, revision), record);
  }
  context.printed.out = '';
}

async function shop(options: Parameters<typeof testContext>[0] = {}): Promise<TestContext> {
  const context = testContext(options);
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'prod', created_at: since });
  await deploy(context);
  return context;
}

test('a stopped stack has no replicas, and gets its previous ones with start, restart and the next deployment', async () => {
  const context = await shop();
  const again = [
    () => ctl(context, 'stack', 'start', 'shop'),
    () => ctl(context, 'rollout', 'restart', 'stack/shop'),
    () => deploy(context),
  ];
  for (const start of again) {
    await ctl(context, 'stack', 'stop', 'shop');
    assert.deepEqual(await both(context, replicasOf), [0, 0]);
    await start();
    assert.deepEqual(await both(context, replicasOf), [1, 2]);
  }
  await ctl(context, 'stack', 'stop', 'shop', 'db');
  assert.deepEqual([context.printed.out, await both(context, replicasOf)], ['service/shop-db stopping\n', [0, 2]]);
  await assert.rejects(ctl(context, 'stack', 'stop', 'shop', 'web', 'cache'), /the stack shop has no service cache/);
  await assert.rejects(ctl(context, 'stack', 'stop', 'shop', 'web', 'setup'), /is a job/);
  assert.deepEqual(await both(context, replicasOf), [0, 2]);
  await ctl(context, 'stack', 'start', 'shop', 'web');
  assert.deepEqual(await both(context, replicasOf), [1, 2], 'web depends on db');
});

test('a service outside of a stack stops and starts, and keeps its number of instances', async () => {
  const context = await shop();
  const single = { name: 'single', ports: {}, protocol: 'tcp', replicas: 3, run: { image: 'single:1' } };
  await putAs(context, keyOf('demo', 'service', 'single'), single);
  const replicas = async () => (await services(context)).filter(({ stack }) => !stack).map(replicasOf);
  await ctl(context, 'stack', 'stop', 'service/single');
  assert.deepEqual([context.printed.out, await replicas()], ['service/single stopping\n', [0]]);
  await ctl(context, 'stack', 'start', 'service/single');
  assert.deepEqual(await replicas(), [3]);
  await assert.rejects(ctl(context, 'stack', 'stop', 'service/shop-setup'), /is a job/);
});

test('a database server that another stack uses stops only if it is named, and then with a warning', async () => {
  const context = await shop();
  await deploy(context, { stack: 'blog' });
  await ctl(context, 'db', 'create', 'postgres:17', 'main', '--stack', 'shop');
  for (const app of ['shop-web', 'blog-web']) await ctl(context, 'db', 'attach', 'shop-main', app);
  const stopped = async () => (await services(context)).flatMap(({ name, stopped }) => (stopped ? name : []));

  await assert.rejects(ctl(context, 'stack', 'stop', 'shop'), (error: PhotonError) => {
    assert.match(error.message, /it is in use by blog-web; nothing was stopped/);
    assert.match(error.next ?? '', /To keep it running: photoncloud-ctl stack stop shop shop-db shop-web\./);
    return true;
  });
  assert.deepEqual(await stopped(), []);

  await ctl(context, 'stack', 'stop', 'shop', 'main');
  assert.match(context.printed.err, /shop-main has the database of blog-web, shop-web/);
  await ctl(context, 'stack', 'start', 'shop');
  await ctl(context, 'stack', 'stop', 'blog');
  await ctl(context, 'stack', 'stop', 'shop');
  assert.ok((await stopped()).includes('shop-main'));
});

test('a stack stops with its database server, even if its migration job uses that server', async () => {
  const context = await shop();
  await ctl(context, 'db', 'create', 'postgres:17', 'main', '--stack', 'shop');
  await ctl(context, 'db', 'attach', 'shop-main', 'shop-setup');
  await ctl(context, 'stack', 'stop', 'shop');
  assert.match(context.printed.out, /shop-main stopping/);
});

test('the redeployment of a stack with only a database server says how to restart it', async () => {
  const context = await shop();
  await ctl(context, 'db', 'create', 'postgres:17', 'main', '--stack', 'data');
  await assert.rejects(ctl(context, 'stack', 'redeploy', 'data'), { next: /rollout restart data-main --keep-image/ });
});

test('if one rollout of a stack is paused, restart changes no service', async () => {
  const context = await shop();
  await ctl(context, 'rollout', 'pause', 'web');
  await assert.rejects(ctl(context, 'rollout', 'restart', 'stack/shop'), { code: 'conflict' });
  await ctl(context, 'rollout', 'restart', 'stack/shop', 'db');
  assert.deepEqual(await both(context, ({ restart }) => restart), [1, undefined]);
});

test('while many nodes are lost, a redeployment stops no instance', async () => {
  const context = await shop();
  const conditions = [{ type: 'mass_loss', reason: 'mass_loss', message: '3 of 4 nodes are lost', since }];
  const key = keyOf('demo', 'service-status', 'shop-web');
  const status = { observed_mod_revision: 1, desired: 2, ready: 1, updated: 2, blocked: [] };
  await putAs(context, key, { ...status, conditions });
  await assert.rejects(ctl(context, 'stack', 'redeploy', 'shop'), /stops instances that still work/);
  assert.deepEqual(await both(context, ({ restart }) => restart), [undefined, undefined]);

  await putAs(context, key, { ...status, conditions: [] });
  await ctl(context, 'stack', 'redeploy', 'shop');
  assert.deepEqual(await both(context, ({ restart }) => restart), [1, 1]);
});

test('rollback undoes only the last deployment that updated a service, and only once', async () => {
  const context = await shop();
  await assert.rejects(ctl(context, 'rollout', 'undo', 'stack/shop'), /no kept deployment before it has succeeded/);
  await deploy(context, { db: 2 });
  await deploy(context, { db: 2, web: 2 });
  await deploy(context, { db: 2, web: 2 });
  await ctl(context, 'rollout', 'restart', 'stack/shop');
  for (const text of [/rolls back to deployment 2\n[^]*image: web:2 → web:1\n/, /rolls back to deployment 2 again/]) {
    await ctl(context, 'rollout', 'undo', 'stack/shop');
    assert.match(context.printed.out, text);
    assert.deepEqual(await both(context, ({ run }) => run?.image), ['db:2', 'web:1']);
  }
});

test('scale changes all services or none', async () => {
  const context = await shop();
  for (const other of ['setup=2', 'db=10001'])
    await assert.rejects(ctl(context, 'scale', 'web=5', other), { exitCode: 2 });
  await assert.rejects(ctl(context, 'scale', 'web=5', 'db'), /Expected SERVICE=NUMBER/);
  assert.deepEqual(await both(context, replicasOf), [1, 2]);
  await ctl(context, 'scale', 'web=5', 'service/shop-db=1');
  assert.equal(context.printed.out, 'service/shop-web scaled to 5\nservice/shop-db is already at 1\n');
  assert.deepEqual(await both(context, replicasOf), [1, 5]);
});

test('a short name must be unique, yields to a whole name, and deletes nothing', async () => {
  const context = await shop();
  await assert.rejects(ctl(context, 'delete', 'service', 'db'), { code: 'not_found' });
  await deploy(context, { stack: 'blog' });
  await assert.rejects(ctl(context, 'scale', 'db=0'), {
    code: 'invalid_argument',
    expected: 'one of blog-db, shop-db',
  });
  await putAs(context, keyOf('demo', 'service', 'db'), {
    name: 'db',
    ports: {},
    protocol: 'tcp',
    run: { image: 'db' },
  });
  await ctl(context, 'scale', 'db=0');
  assert.equal(context.printed.out, 'service/db scaled to 0\n');
});

test('stack logs merges the output of a stack, and logs takes a short name', async () => {
  const logs = { 'shop-db-0': () => [[lineAt(2, 'query')]], 'shop-web-0': () => [[lineAt(1, 'request')]] };
  const context = await shop({ openAgents: new MemoryAgents({ n1: { logs } }).openAgents });
  for (const service of ['shop-db', 'shop-web']) {
    const instance = { service, instance_id: `${service}-0`, node_id: 'n1', ip: '10.0.0.1', port: 80, state: 'ready' };
    await putAs(context, keyOf('demo', 'instance', service, instance.instance_id), instance);
  }
  await settle(context, ctl(context, 'logs', '--stack', 'shop'));
  await settle(context, ctl(context, 'logs', '-t', 'db'));
  assert.equal(
    context.printed.out,
    'shop-web-0 | request\nshop-db-0  | query\nshop-db-0 | 1970-01-01T00:00:00.002Z query\n',
  );
});

test('stack logs has the output of a job that has ended', async () => {
  const context = await shop({
    openAgents: new MemoryAgents({ n1: { logs: { task: () => [[lineAt(1, 'migrated')]] } } }).openAgents,
  });
  const [{ key, value } = assert.fail()] = (await context.store.list(prefixOf('demo', 'job-run'))).kvs;
  const tasks = [{ index: 0, state: 'succeeded', attempts: 1, instance_id: 'task', node_id: 'n1' }];
  await putAs(context, key, { ...(JSON.parse(value) as object), state: 'succeeded', tasks });
  await settle(context, ctl(context, 'logs', '--stack', 'shop'));
  assert.equal(context.printed.out, 'task | migrated\n');
});

test("Compose's names for the commands of a stack lead to ours", async () => {
  await assert.rejects(ctl(testContext(), 'stack', 'up', '-d', 'shop'), { exitCode: 2, next: /stack deploy STACK/ });
  await assert.rejects(ctl(testContext(), 'stack', 'down'), { exitCode: 2, next: /stack delete STACK/ });
});

test('run gives a deployer no input, and says so', async () => {
  const agents = new MemoryAgents();
  const context = await shop({ openAgents: agents.openAgents });
  await settle(context, ctl({ ...deployerOf(context), signal: AbortSignal.abort() }, 'job', 'exec', 'db', 'sh'));
  assert.match(
    context.printed.err,
    /the command runs, but gets no input and no terminal: this needs the role operator/,
  );
  assert.equal(agents.opened, 0);
});

/** Runs a command whose connection fails with this error. A second job, without input, is interrupted. */
async function runFailing(failure: PhotonError) {
  const stop = new AbortController();
  const agents = new MemoryAgents();
  agents.openDebug = () => Promise.reject(failure);
  const context = await shop({ signal: stop.signal, openAgents: agents.openAgents });
  const jobs = async (): Promise<Service[]> => (await services(context)).filter(({ name }) => name.includes('-run-'));
  const nextJob = async (isAttached: boolean): Promise<Service | undefined> => {
    for (; !stop.signal.aborted; await context.clock.sleep(10)) {
      const found = await jobs();
      if (found[0] && found.every(({ run }) => (run?.attached === true) === isAttached)) return found[0];
    }
    return undefined;
  };
  const act = async (): Promise<void> => {
    const { name: service } = (await nextJob(true)) ?? assert.fail();
    await context.clock.sleep(1000);
    const [{ value } = assert.fail()] = (await context.store.list(prefixOf('demo', 'job-run', service))).kvs;
    const job = { run_id: (JSON.parse(value) as JobRun).run_id, index: 0, attempt: 1 };
    const task = { service, instance_id: 'task', node_id: 'n1', ip: '10.0.0.1', port: 80, state: 'starting', job };
    await putAs(context, keyOf('demo', 'instance', service, 'task'), task);
    await nextJob(false);
    stop.abort();
  };
  const running = ctl(context, 'job', 'exec', 'db', 'sh')
    .catch((thrown: PhotonError) => thrown)
    .finally(() => stop.abort());
  const [result] = await settle(context, Promise.all([running, act()]));
  assert.deepEqual(await jobs(), []);
  return { result, said: context.printed.err };
}

test('if the agent refuses the connection, run deletes its job, and runs the command without input', async () => {
  const { result, said } = await runFailing(new PhotonError('policy_refused', 'policy.exec'));
  assert.equal(result, 130);
  assert.match(said, /the command runs, but gets no input and no terminal: policy.exec/);
});

test('if the connection fails for another reason, run deletes its job, and fails', async () => {
  for (const code of ['api_unreachable', 'api_denied'] as const) {
    const { result } = await runFailing(new PhotonError(code, 'the cause'));
    assert.ok(result instanceof PhotonError);
    assert.deepEqual(
      [result.exitCode, result.message],
      [1, 'could not connect to the container, so the command has not run: the cause'],
    );
  }
});

test('node label sets and removes labels, and keeps the others', async () => {
  const context = testContext();
  const key = keyOf('demo', 'node', 'n1');
  await putAs(context, key, { node_id: 'n1', ip: '10.0.0.1', labels: { zone: 'a', disk: 'ssd' } });
  await ctl(context, 'node', 'label', 'n1', 'rack=7', 'disk-');
  for (const word of ['zone', '=c'])
    await assert.rejects(ctl(context, 'node', 'label', 'n1', 'rack=8', word), { exitCode: 2 });
  assert.deepEqual((JSON.parse((await context.store.get(key)).kv?.value ?? '') as Node).labels, {
    zone: 'a',
    rack: '7',
  });
});

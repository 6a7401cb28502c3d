// Stacks in a simulated store, whose controller is this test.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { revisionOf } from '#model/apps/revision.ts';
import { exitCodes } from '#model/core/errors.ts';
import type { JobRun, Service, ServiceStatus } from '#model/core/generated.ts';
import { keyOf, prefixOf, reportedKeyOf } from '#model/core/keys.ts';
import type { Kind } from '#model/core/kinds.ts';
import { collectBundle } from './compose-bundle.ts';
import { localDirectories } from './local-directories.ts';
import { followCompose } from '#cli/output/stack.ts';
import { exitCodeOf } from '#cli/output/written.ts';
import { explainPolicy } from '#ops/network/explain.ts';
import { deployStack } from '#ops/stacks/deploy.ts';
import { ctl, ctlWith, type TestContext, testContext } from '#cli/testing/context.ts';
import { putAs, settle } from '#ops/testing/context.ts';

const directory = mkdtempSync(join(tmpdir(), 'photoncloud-stack-'));
after(() => rmSync(directory, { recursive: true }));
const file = join(directory, 'compose.yaml');

/** A Docker that has all images without a registry in their names. Only `queue:1` declares a volume. */
const docker = createServer(({ url = '' }, response) => {
  response.statusCode = url.includes('127.0.0.1') ? 404 : 200;
  response.end(JSON.stringify({ Config: url.includes('queue:1') ? { Volumes: { '/queue': {} } } : {} }));
});
const env = { DOCKER_HOST: `unix://${directory}/docker.sock` };
before(() => void docker.listen(join(directory, 'docker.sock')));
after(() => void docker.close());

const shop = `
services:
  web: { image: "web:1", expose: [80], depends_on: { setup: { condition: service_completed_successfully } } }
  setup: { image: "web:1", command: setup }
  db: { image: db, expose: [5432], volumes: ["data:/data"] }
volumes: { data: }
`;

async function cluster(options: Parameters<typeof testContext>[0] = {}): Promise<TestContext> {
  const context = testContext(options);
  const meta = { cluster_id: 'demo', environment: 'prod', created_at: '2026-01-01T00:00:00Z', uid: 'uid00000' };
  await putAs(context, keyOf('demo', 'cluster'), meta);
  return context;
}

function deploy(context: TestContext, yaml: string, flags: string[] = [], name = 'shop'): Promise<number> {
  writeFileSync(file, yaml);
  return ctlWith(context, { env }, 'stack', 'deploy', name, '-f', file, ...flags);
}

async function list<R>(context: TestContext, kind: Kind, ...ids: string[]): Promise<R[]> {
  return (await context.store.list(prefixOf('demo', kind, ...ids))).kvs.map(({ value }) => JSON.parse(value) as R);
}

const names = async (context: TestContext): Promise<string[]> =>
  (await list<Service>(context, 'service')).map(({ name }) => name);

/** Reports that a service is ready, as a controller does. */
async function becomeReady(context: TestContext, name: string, rest: Partial<ServiceStatus> = {}): Promise<void> {
  const key = keyOf('demo', 'service', name);
  const { kv } = await context.store.get(key);
  const revision = revisionOf(JSON.parse(kv?.value ?? '') as Service);
  const counts = {
    desired: 1,
    ready: 1,
    updated: 1,
    conditions: [],
    blocked: [],
    observed_mod_revision: kv?.modRevision ?? 0,
  };
  await putAs(context, keyOf('demo', 'service-status', name), { revision, ...counts, ...rest });
}

async function endRun(context: TestContext, state: 'succeeded' | 'failed'): Promise<void> {
  const run = (await list<JobRun>(context, 'job-run', 'shop-setup')).at(-1) ?? assert.fail('no run was started');
  const [job] = (await list<Service>(context, 'service')).filter(({ name }) => name === 'shop-setup');
  const ended = {
    ...run,
    state,
    revision: revisionOf(job ?? assert.fail()),
    ...(state === 'failed' && {
      message: 'it exited with code 3',
      tasks: [{ index: 0, state, attempts: 1, node_id: 'n' }],
    }),
  };
  await putAs(context, keyOf('demo', 'job-run', run.service, run.run_id), ended);
}

test('deploy writes all records, runs a job until its revision has succeeded, and changes nothing the second time', async () => {
  const context = await cluster();
  assert.equal(await deploy(context, shop, ['--dry-run']), 0);
  assert.match(context.printed.out, /\+ db\n {4}image: db\n[^]*Blocked:\n.*no_node.*\n$/);
  assert.deepEqual(await names(context), []);

  const waiting = deploy(context, shop, ['--wait', '60s']);
  while ((await list(context, 'job-run', 'shop-setup')).length === 0) await context.clock.advance(10);
  while ((await names(context)).length < 3) await context.clock.advance(10);
  const services = await list<Service>(context, 'service');
  assert.deepEqual(
    services.map(({ after: waitsFor, name, stack }) => [name, stack, waitsFor]),
    [
      ['shop-db', 'shop', undefined],
      ['shop-setup', 'shop', undefined],
      ['shop-web', 'shop', ['shop-setup']],
    ],
  );
  assert.deepEqual(await list(context, 'policy'), []);
  for (const name of ['shop-db', 'shop-web']) await becomeReady(context, name);
  await endRun(context, 'succeeded');
  assert.equal(await settle(context, waiting), 0);

  context.printed.out = '';
  assert.equal(await deploy(context, shop), 0);
  assert.match(context.printed.out, /^= web unchanged\n= setup unchanged\n= db unchanged\n$/);
  assert.equal((await list(context, 'job-run', 'shop-setup')).length, 1);
  assert.equal(await deploy(context, shop.replaceAll('web:1', 'web:2')), 0);
  assert.match(context.printed.out, /~ web\n {4}.*web:1.* → .*web:2/);
  assert.equal((await list(context, 'job-run', 'shop-setup')).length, 2);
});

test('a deployment fails if another one replaces a service of it, or its job before that has run', async () => {
  for (const [from, to, row] of [
    ['image: db', 'image: db2', 'shop-db'],
    ['command: setup', 'command: other', 'shop-setup-\\S+'],
  ] as const) {
    const context = await cluster();
    const waiting = deploy(context, shop, ['--wait', '60s']);
    while (!context.printed.out.includes('waiting for a controller')) await context.clock.advance(10);
    await deploy(context, shop.replace(from, to));
    for (const name of ['shop-db', 'shop-web']) await becomeReady(context, name);
    await endRun(context, 'succeeded');
    assert.equal(await settle(context, waiting), 1);
    assert.match(context.printed.out, new RegExp(`^${row} +replaced by revision `, 'm'));
  }
});

test('a failed job ends the wait with its reason and its output, and the next deploy starts it again', async () => {
  const context = await cluster();
  const waiting = deploy(context, shop, ['--wait', '60s']);
  while ((await names(context)).length < 3) await context.clock.advance(10);
  const [{ run_id, service } = assert.fail()] = await list<JobRun>(context, 'job-run', 'shop-setup');
  const output = {
    service,
    run_id,
    task: '0',
    node_id: 'n',
    instance_id: 'task',
    text: 'no such column\n',
    written_at: '2026-01-01T00:00:00Z',
  };
  await putAs(context, reportedKeyOf('demo', 'n', 'job-output', service, run_id, '0'), output);
  await endRun(context, 'failed');
  assert.equal(await settle(context, waiting), 1);
  assert.match(context.printed.err, /last output of task:\n {2}no such column\n/);
  assert.match(context.printed.out, /shop-setup-\S+ +failed: 0\/1 succeeded, 1 failed: it exited with code 3/);
  assert.match(context.printed.err, /photoncloud-ctl why job-run\/shop-setup\//);
  await context.clock.advance(1000);
  assert.equal(await deploy(context, shop), 0);
  assert.equal((await list(context, 'job-run', 'shop-setup')).length, 2);
});

test('a stack that was deleted and is deployed again runs its jobs again, although their runs are still there', async () => {
  const context = await cluster();
  for (const runs of [1, 2]) {
    await deploy(context, shop);
    assert.equal((await list(context, 'job-run', 'shop-setup')).length, runs);
    await endRun(context, 'succeeded');
    await ctl(context, 'stack', 'delete', 'shop', '--yes');
    await context.clock.advance(1000);
  }
});

test('stacks that share a network may call each other, until one of them leaves it or is deleted', async () => {
  const context = await cluster();
  const deployAs = async (stack: string, yaml: string): Promise<void> =>
    assert.equal(await deploy(context, yaml, [], stack), 0);
  const rulesOf = (...pairs: [string, string][]): Promise<string[]> =>
    Promise.all(pairs.map(async ([source, target]) => (await explainPolicy(context, { source, target })).access_rule));
  const between = async (): Promise<string[]> =>
    (await rulesOf(['edge-caddy', 'shop-web'], ['shop-web', 'edge-caddy'], ['edge-caddy', 'shop-db'])).filter((rule) =>
      /network/.test(rule),
    );
  const joined =
    'services: { web: { image: a, networks: [default, proxy] }, db: { image: a } }\nnetworks: { proxy: { external: true } }';
  const edge = 'services: { caddy: { image: a } }\nnetworks: { default: { name: proxy } }';
  const both = ['the network proxy', 'the network proxy'];
  await deployAs('edge', edge);
  await deployAs('shop', joined);
  assert.deepEqual(await between(), both);
  await deployAs('shop', 'services: { web: { image: a }, db: { image: a } }');
  assert.deepEqual(await between(), []);
  await deployAs('shop', joined);
  await ctl(context, 'stack', 'delete', 'edge', '--yes');
  assert.deepEqual(await between(), []);
});

test('a service keeps the volumes of its image if that declares one or cannot be read, and from then on', async () => {
  const context = await cluster();
  const keptWith = async (...images: string[]): Promise<unknown> => {
    const [mq, web] = images.map((image) => `{ image: "${image}", expose: [1] }`);
    assert.equal(await deploy(context, `services: { mq: ${mq}, web: ${web} }`, ['--allow-host-access']), 0);
    return (await list<Service>(context, 'service')).map(({ run }) => run?.image_volumes);
  };
  assert.deepEqual(await keptWith('queue:1', 'web'), ['shop_mq', undefined]);
  assert.deepEqual(await keptWith('127.0.0.1:1/queue:2', '127.0.0.1:1/web'), ['shop_mq', 'shop_web']);
  assert.deepEqual(await keptWith('queue:1', 'web'), ['shop_mq', 'shop_web']);
});

test('a volume without a name changes no other service with that image at the next deployment', async () => {
  const context = await cluster();
  const yaml = 'services: { db: { image: web, volumes: [/data] }, web: { image: web } }';
  for (const _ of [1, 2]) assert.equal(await deploy(context, yaml), 0);
  assert.match(context.printed.out, /= web unchanged\n$/);
});

test('a service that was scaled and scaled back is unchanged, without differences', async () => {
  const context = await cluster();
  const yaml = 'services: { web: { image: web } }';
  await deploy(context, yaml);
  for (const replicas of [2, 1]) await ctl(context, 'scale', `web=${replicas}`);
  await deploy(context, yaml);
  assert.match(context.printed.out, /= web unchanged\n$/);
});

test('scale says that new replicas do not share a volume between machines', async () => {
  const context = await cluster();
  await deploy(context, shop);
  context.printed.err = '';
  await ctl(context, 'scale', 'web=2', 'db=1');
  assert.equal(context.printed.err, '');
  await ctl(context, 'scale', 'web=3', 'db=2');
  assert.match(
    context.printed.err,
    /^service\/shop-db: replicas on different machines do not share a volume; [^\n]*\n$/,
  );
});

test('a service of the same name that belongs to another stack or to none is never changed', async () => {
  const context = await cluster();
  const own: Service = { name: 'shop-old-db', protocol: 'tcp', ports: { tcp: 1 } };
  for (const [record, expected] of [
    ['oops', /service\/shop-old-db exists already and is invalid/],
    [own, /service\/shop-old-db exists already and belongs to no stack; nothing was written/],
    [{ ...own, stack: 'shop-old' }, /belongs to the stack shop-old/],
  ] as const) {
    await putAs(context, keyOf('demo', 'service', 'shop-old-db'), record);
    await assert.rejects(
      deploy(context, shop.replace('  db:', '  old-db:')),
      (error: Error & { exitCode: number }) => expected.test(error.message) && error.exitCode === 2,
    );
    assert.equal((await context.store.list(prefixOf('demo', 'service'))).kvs.length, 1);
  }
});

test('services that the file no longer has stay until --prune', async () => {
  const context = await cluster();
  await deploy(context, shop);
  const small =
    'services:\n  web: { image: "web:1", expose: [80], networks: [a] }\n  db: { image: db, expose: [5432], networks: [b] }\n';
  assert.equal(await deploy(context, small), 0);
  assert.match(
    context.printed.err,
    /1 service of the stack is not in the compose files any more: shop-setup; to delete them, add --prune/,
  );
  assert.deepEqual(await names(context), ['shop-db', 'shop-setup', 'shop-web']);
  assert.equal(await deploy(context, small, ['--prune']), 0);
  assert.deepEqual(await names(context), ['shop-db', 'shop-web']);
});

test('--prune leaves the services of a profile that is not enabled', async () => {
  const context = await cluster();
  const yaml = `services:\n  web: { image: a, expose: [80] }\n  debug: { image: b, expose: [80], profiles: [debug] }\n`;
  await deploy(context, yaml, ['--profile', 'debug']);
  assert.equal(await deploy(context, yaml, ['--prune']), 0);
  assert.deepEqual(await names(context), ['shop-debug', 'shop-web']);
  assert.equal(context.printed.err, '');
});

test('of two versions that are deployed at once, one is written as a whole, and the other writes no service', async () => {
  const context = await cluster();
  const collected = ['web:1', 'web:2'].map((image, at) => {
    const own = join(directory, `${at}.yaml`);
    writeFileSync(own, shop.replaceAll('web:1', image));
    return collectBundle({ file: [own] }, env, 'shop');
  });
  const versions = (await Promise.all(collected)).map(async (bundle) =>
    exitCodeOf(
      (await followCompose(
        context.terminal,
        deployStack({ ...context, directories: localDirectories(env) }, { stack: 'shop', bundle }),
      )) ?? [],
    ),
  );
  const [first, second] = await Promise.allSettled(versions);
  assert.deepEqual(
    [first, second?.status === 'rejected' && second.reason.code],
    [{ status: 'fulfilled', value: 0 }, 'conflict'],
  );
  const images = (await list<Service>(context, 'service')).map(({ run }) => run?.image);
  assert.deepEqual(images, ['db', 'web:1', 'web:1']);
  assert.equal((await list(context, 'job-run', 'shop-setup')).length, 1);
});

test('list and status show what the services of each stack wait for', async () => {
  const context = await cluster();
  await deploy(context, shop);
  await deploy(context, 'services: { db: { image: db, expose: [1] } }', [], 'blog');
  await becomeReady(context, 'blog-db');
  await becomeReady(context, 'shop-db', {
    ready: 0,
    blocked: [{ slot: 0, reason: 'no_node', message: 'no node has enough memory', since: '2026-12-01T00:00:00Z' }],
  });
  context.printed.out = '';
  assert.equal(await ctl(context, 'stack', 'list'), 0);
  assert.equal(context.printed.out, 'STACK   READY   STATE\nblog    1/1     ready\nshop    0/3     waiting\n');
  context.printed.out = '';
  assert.equal(await ctl(context, 'stack', 'status', 'shop'), 0);
  assert.match(context.printed.out, /^shop-db +waiting +0\/1 +db +slot 0: no_node: no node has enough memory$/m);
  assert.match(context.printed.out, /^shop-setup +waiting +0\/1 +web:1 +shop-setup-\S+: waiting for a controller$/m);
  const json = await cluster({ output: 'json' });
  await deploy(json, 'services: { db: { image: db, expose: [1] } }', [], 'blog');
  json.printed.out = '';
  await ctl(json, 'stack', 'list');
  assert.deepEqual(JSON.parse(json.printed.out), [{ stack: 'blog', ready: 0, services: 1, state: 'waiting' }]);
  await assert.rejects(
    ctl(context, 'stack', 'status', 'shap'),
    /there is no stack shap in cluster demo; did you mean shop/,
  );
});

test('delete needs --yes, leaves other stacks alone, and says where the data is', async () => {
  const context = await cluster({ output: 'json' });
  await deploy(context, shop);
  await deploy(context, 'services: { db: { image: db, expose: [1] } }', [], 'blog');
  const volume = {
    service: 'shop-db',
    slot: '0',
    node_id: 'node-1',
    sources: ['shop_data'],
    created_at: '2026-12-01T00:00:00Z',
  };
  await putAs(context, keyOf('demo', 'volume', 'shop-db', '0'), volume);
  await putAs(context, keyOf('demo', 'volume', 'blog-db', '0'), {
    ...volume,
    service: 'blog-db',
    sources: ['own', 'shop_data'],
  });
  await assert.rejects(ctl(context, 'stack', 'delete', 'shop'), /delete 3 services: shop-db, shop-setup, shop-web/);
  assert.equal((await names(context)).length, 4);
  context.printed.out = context.printed.err = '';
  assert.equal(await ctl(context, 'stack', 'delete', 'shop', '--yes'), 0);
  assert.deepEqual(await names(context), ['blog-db']);
  assert.match(
    context.printed.err,
    /shop-db\/0 on node-1: shop_data\n.*\n {2}photoncloud-ctl volume delete shop_data --yes\n/,
  );
  assert.match(context.printed.err, /Do not delete what other services use too: shop_data on node-1 \(blog-db\/0\)/);
  const data = JSON.parse(context.printed.out) as { kind: string; action: string }[];
  assert.deepEqual(data.at(-1), {
    kind: 'volume',
    id: 'shop-db/0',
    action: 'kept',
    node_id: 'node-1',
    sources: ['shop_data'],
  });
});

const idle = { desired: 0, ready: 0, updated: 0, next_run_at: '2030-01-01T02:30:00.000Z' };
const withCronJob = (paused = false): string =>
  `services: { web: { image: "web:1" }, report: { image: "web:1", x-photoncloud: { schedule: { cron: "@daily", paused: ${paused} } } } }`;
const stateOfStack = async (context: TestContext) => (await context.ops.listStacks())[0]?.state;

async function withCron(paused = false): Promise<TestContext> {
  const context = await cluster();
  assert.equal(await deploy(context, withCronJob(paused)), 0, context.printed.err);
  await becomeReady(context, 'shop-web');
  await becomeReady(context, 'shop-report', idle);
  return context;
}

test('a service with a schedule is a cron job, which a deployment does not start', async () => {
  const context = await cluster();
  const report = 'report: { image: "web:1", restart: always, x-photoncloud: { schedule: { cron: "30 2 * * *" } } }';
  const yaml = `services: { web: { image: "web:1" }, ${report} }`;
  assert.equal(await deploy(context, yaml), 0, context.printed.err);
  const [job] = await list<Service>(context, 'service');
  assert.deepEqual([job?.name, job?.kind, job?.schedule?.cron], ['shop-report', 'job', '30 2 * * *']);
  await becomeReady(context, 'shop-web');
  await becomeReady(context, 'shop-report', idle);
  assert.equal(await settle(context, deploy(context, yaml, ['--wait'])), 0, context.printed.err);
  assert.match(context.printed.err, /^shop-report: not tested by a run yet; .*its image is not checked$/m);
  assert.deepEqual(await list(context, 'job-run'), []);
  assert.equal(await ctl(context, 'stack', 'status', 'shop'), 0);
  assert.match(
    context.printed.out,
    /^shop-report +scheduled +0\/1 .*not tested by a run yet; next run at 2030.*image is not checked/m,
  );
  assert.deepEqual(await context.ops.listStacks(), [{ stack: 'shop', ready: 1, services: 1, state: 'ready' }]);

  const alone = `services: { ${report} }`;
  assert.equal(await deploy(context, `services: { web: { image: "web:1", depends_on: [report] }, ${report} }`), 2);
  assert.match(context.printed.err, /depends_on\.report.*it is a cron job/);
  assert.equal(await deploy(context, `services: { web: { image: "web:1", links: [report] }, ${report} }`), 2);
  assert.match(context.printed.err, /links: report.*it is a cron job/);
  assert.equal(await deploy(context, alone.replace('restart: always', 'pre_start: [{ command: [fetch] }]')), 2);
  assert.match(context.printed.err, /pre_start.*not before each run of a cron job/);
});

test("a cron job that can't start ends deploy --wait with an error, and shows in its stack", async () => {
  const context = await withCron();
  for (const [reason, code, state] of [
    ['image_not_found', exitCodes.failed, 'failed'],
    ['no_node', exitCodes.timedOut, 'waiting'],
  ] as const) {
    await becomeReady(context, 'shop-report', {
      ...idle,
      blocked: [{ reason, message: 'why', since: '2026-01-01T00:00:00Z' }],
    });
    assert.equal(await settle(context, deploy(context, withCronJob(), ['--wait=5s'])), code, context.printed.err);
    assert.equal(await ctl(context, 'stack', 'status', 'shop'), 0);
    assert.match(context.printed.out, new RegExp(`^shop-report +${state} .*${reason}: why`, 'm'));
    assert.equal(await stateOfStack(context), state);
  }
});

test("a cron job's failure shows until a run succeeds, which counts only for its revision", async () => {
  const context = await withCron();
  const [{ revision } = {}] = await list<ServiceStatus>(context, 'service-status');
  let runs = 0;
  const stateAfter = async (fields: Partial<JobRun>) => {
    const run = {
      service: 'shop-report',
      run_id: `run-${++runs}`,
      trigger: 'operator',
      created_at: '2026-01-01T00:00:00Z',
      revision,
    };
    await putAs(context, keyOf('demo', 'job-run', run.service, run.run_id), { ...run, ...fields });
    return [(await context.ops.listServices({ service: run.service }))[0]?.state, await stateOfStack(context)];
  };
  assert.deepEqual(await stateAfter({ state: 'running' }), ['scheduled', 'ready']);
  assert.deepEqual(await stateAfter({ state: 'failed', message: 'it exited with code 3' }), ['failed', 'failed']);
  assert.equal(await settle(context, deploy(context, withCronJob(), ['--wait'])), 0, context.printed.err);
  assert.match(context.printed.err, /^shop-report has failed: run-2: failed: it exited with code 3$/m);
  assert.deepEqual(await stateAfter({ state: 'running' }), ['failed', 'failed']);
  assert.deepEqual(await stateAfter({ state: 'succeeded', revision: '0'.repeat(16) }), ['scheduled', 'ready']);
  assert.deepEqual(await stateAfter({ state: 'succeeded' }), ['succeeded', 'ready']);
  assert.deepEqual(await stateAfter({ state: 'pending', message: 'it waits for shop-db' }), ['waiting', 'waiting']);
});

test('a paused cron job leaves its stack ready, and stays paused after stack stop and stack start', async () => {
  const context = await withCron(true);
  assert.equal(await stateOfStack(context), 'ready');
  assert.equal(await ctl(context, 'stack', 'status', 'shop'), 0);
  assert.match(context.printed.out, /^shop-report +stopped .*its schedule is paused/m);
  for (const verb of ['stop', 'start']) assert.equal(await ctl(context, 'stack', verb, 'shop'), 0);
  assert.equal((await context.ops.listJobs())[0]?.schedule?.paused, true);
});

test('stack stop pauses a cron job until start, restart or the next deployment', async () => {
  const context = await withCron();
  const isPaused = async () => (await context.ops.listJobs())[0]?.schedule?.paused;
  const verbs = ['start', 'restart'].map((verb) => () => ctl(context, 'stack', verb, 'shop'));
  for (const resume of [...verbs, () => deploy(context, withCronJob())]) {
    assert.equal(await ctl(context, 'stack', 'stop', 'shop'), 0, context.printed.err);
    assert.equal(await isPaused(), true);
    assert.equal(await resume(), 0, context.printed.err);
    assert.equal(await isPaused(), false);
  }
  await assert.rejects(ctl(context, 'rollout', 'restart', 'stack/shop', 'report'), /is a job/);
});

test('stack stop --wait waits until the task of a cron job has ended', async () => {
  const context = await withCron();
  const key = keyOf('demo', 'instance', 'shop-report', 'i');
  const job = { run_id: 'run-1', index: 0, attempt: 1 };
  await putAs(context, key, {
    service: 'shop-report',
    instance_id: 'i',
    node_id: 'n',
    ip: '10.0.0.1',
    port: 1,
    state: 'ready',
    job,
  });
  await ctl(context, 'stack', 'stop', 'shop', 'report');
  await becomeReady(context, 'shop-report', idle);
  const stop = () => settle(context, ctl(context, 'stack', 'stop', 'shop', 'report', '--wait=5s'));
  assert.equal(await stop(), exitCodes.timedOut, context.printed.err);
  await context.store.transact([], [{ type: 'delete', key }]);
  assert.equal(await stop(), 0, context.printed.err);
});

test('deploy --wait ends with the URLs of the stack, but not if it times out', async () => {
  const context = await cluster();
  const yaml =
    'services: { web: { image: "web:1", expose: [80], x-photoncloud: { routes: [{ host: shop.example.org, tls: "off" }] } } }';
  assert.equal(await settle(context, deploy(context, yaml, ['--wait=5s'])), exitCodes.timedOut);
  assert.doesNotMatch(context.printed.out, / is at /);
  await becomeReady(context, 'shop-web');
  const route = {
    id: 'r',
    host: 'shop.example.org',
    path: '/',
    service: 'shop-web',
    upstream_addr: '10.0.0.1:1',
    created_revision: 1,
  };
  const liveness = { session: '0'.repeat(16), agent_uid: '0'.repeat(16), machine_id: 'm', boot_id: 'b', version: '1' };
  await putAs(context, keyOf('demo', 'liveness', 'n'), liveness);
  await putAs(context, keyOf('demo', 'ingress', 'n'), { revision: 1, listen: [], routes: [route] });
  await putAs(context, keyOf('demo', 'node', 'n'), {
    node_id: 'n',
    ip: '10.0.0.1',
    roles: ['ingress'],
    ingress_revision: 1,
  });
  assert.equal(
    await settle(context, deploy(context, yaml, ['--wait=5s'])),
    0,
    context.printed.out + context.printed.err,
  );
  assert.match(context.printed.out, /\nshop is at http:\/\/shop\.example\.org\n$/);
});

test('if a stack gets another service while delete asks, it asks again, and a refusal deletes nothing', async () => {
  const context = await cluster();
  assert.equal(await deploy(context, 'services: { web: { image: "web:1" } }'), 0);
  const questions: string[] = [];
  const ask = async (question: string): Promise<string> => {
    if (questions.push(question) > 1) return 'n';
    await deploy(context, 'services: { web: { image: "web:1" }, db: { image: "web:1" } }');
    return 'y';
  };
  await assert.rejects(ctl({ ...context, terminal: { ...context.terminal, ask } }, 'stack', 'delete', 'shop'), {
    code: 'unconfirmed',
  });
  assert.match(questions[1] ?? '', /^This has changed meanwhile:\n.*2 services: shop-db, shop-web/);
  assert.equal((await list(context, 'service')).length, 2);
});

test('update_config without an order gets a note about downtime', async () => {
  const context = await cluster();
  const withUpdates = (fields: string): string =>
    `services: { web: { image: "web:1", deploy: { update_config: { ${fields} } } } }`;
  assert.equal(await deploy(context, withUpdates('order: stop-first')), 0);
  assert.doesNotMatch(context.printed.err, /downtime/);
  assert.equal(await deploy(context, withUpdates('failure_action: rollback')), 0);
  assert.match(context.printed.err, /to avoid downtime, set order: start-first/);
});

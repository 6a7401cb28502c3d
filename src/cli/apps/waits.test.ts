// How commands with --wait end, in a simulated store whose controller and agents are this test.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { revisionOf } from '#model/apps/revision.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Service, ServiceInstance, ServiceStatus } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { explain, type Reason, reasonFields, reasonOf } from '#model/explain/reasons.ts';
import { whenAborted } from '#ops/core/agents.ts';
import { lineAt, MemoryAgents, type MemoryNode } from '#ops/testing/agents.ts';
import { collect, putAs, settle } from '#ops/testing/context.ts';
import { targetOf } from '#plan/apps/rollouts/progress.ts';
import { ctl, ctlWith, type TestContext, testContext } from '#cli/testing/context.ts';

const since = '2026-12-01T00:00:00Z';
const exited = reasonOf('exited', { exit_code: 3 });
const serviceOf = (name: string, fields: Partial<Service> = {}): Service => ({
  name,
  protocol: 'http',
  ports: { http: 80 },
  stack: 'shop',
  run: { image: `${name}:1` },
  ...fields,
});
const next = serviceOf('shop-web', { run: { image: 'shop-web:2' } });

async function cluster(
  read: NonNullable<MemoryNode['logs']>[string] = () => [[lineAt(0, 'no such table'), lineAt(1, 'no such table')]],
): Promise<TestContext> {
  const context = testContext({ openAgents: new MemoryAgents({ n: { logs: { 'shop-web-0': read } } }).openAgents });
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'prod',
    created_at: since,
    uid: 'uid00000',
  });
  await putAs(context, keyOf('demo', 'node', 'n'), { node_id: 'n', ip: '10.0.0.1', api_port: 9102 });
  return context;
}

const put = (context: TestContext, service: Service) => putAs(context, keyOf('demo', 'service', service.name), service);

/** Writes the status of a service and its one instance, and lets waits see them. */
async function report(
  context: TestContext,
  name: string,
  instance: Partial<ServiceInstance> | undefined,
  status: Partial<ServiceStatus> = {},
): Promise<void> {
  const { kv } = await context.store.get(keyOf('demo', 'service', name));
  const service = JSON.parse(kv?.value ?? '') as Service;
  const revision = revisionOf(service);
  const desired = service.stopped ? 0 : (service.replicas ?? 1);
  const record = {
    instance_id: `${name}-0`,
    service: name,
    node_id: 'n',
    ip: '10.0.0.1',
    port: 1,
    slot: 0,
    revision,
    ...instance,
  };
  if (instance) await putAs(context, keyOf('demo', 'instance', name, record.instance_id), record);
  const ready = instance?.state === 'ready' ? desired : 0;
  const counts = {
    observed_mod_revision: kv?.modRevision,
    revision,
    desired,
    ready,
    updated: ready,
    blocked: [],
    conditions: [],
  };
  await putAs(context, keyOf('demo', 'service-status', name), { ...counts, ...status });
  await context.clock.advance(100);
}

const failing = (reason: Reason, restarts = 0): Partial<ServiceInstance> => ({
  state: 'unhealthy',
  restarts,
  ...reasonFields(reason),
});

async function crash(context: TestContext, names: readonly string[], from: number, to: number): Promise<void> {
  for (let restarts = from; restarts <= to; restarts++)
    for (const name of names) await report(context, name, failing(exited, restarts));
}

/** Starts a command with --wait, and returns when it waits. */
async function begin(context: TestContext, args: string[], input = '') {
  const state = { isOver: false };
  const running = ctlWith(context, { input }, ...args, '--wait=90s').finally(() => (state.isOver = true));
  while (!state.isOver && !context.printed.out.includes('waiting for a controller')) await context.clock.advance(10);
  return { state, code: () => settle(context, running) };
}

const apply = (context: TestContext, service: Service) =>
  begin(context, ['apply', '-f', '-'], JSON.stringify({ kind: 'Service', ...service }));

test('each command fails if another revision replaces its own, even if that one becomes ready', async () => {
  const first = serviceOf('shop-web');
  for (const args of [
    'apply -f -',
    'rollout restart shop-web',
    'rollout status shop-web',
    'rollout undo shop-web',
    'stack restart shop',
  ]) {
    const context = await cluster();
    const { run, ports, protocol } = serviceOf('shop-web', { run: { image: 'shop-web:0' } });
    const spec = { run, ports, protocol };
    const revision = revisionOf({ ...first, ...(run && { run }) }) ?? '';
    await putAs(context, keyOf('demo', 'revision', 'shop-web', revision), {
      service: 'shop-web',
      revision,
      number: 1,
      created_at: since,
      spec,
    });
    await put(context, first);
    const waiting = await begin(context, args.split(' '), JSON.stringify({ kind: 'Service', ...first, restart: 5 }));
    await put(context, next);
    await report(context, 'shop-web', { state: 'ready' });
    assert.equal(await waiting.code(), 1, args);
    assert.match(context.printed.out, new RegExp(`^shop-web {2}replaced by revision ${revisionOf(next)}$`, 'm'));
  }
});

test('a wait that starts again after a rollback fails, also without the history of the store', async () => {
  const context = await cluster();
  await put(context, serviceOf('shop-web'));
  const targets = [targetOf(await context.ops.restartService({ service: 'shop-web' }))];
  await context.store.compact(await put(context, serviceOf('shop-web')));
  await report(context, 'shop-web', { state: 'ready' });
  const { result } = await settle(context, collect(context.ops.waitServices({ targets, timeoutMs: 1000 })));
  assert.equal(result.outcome, 'failed');
});

test('a deployment of a global service does not succeed without an instance: it waits for a node, and fails after a stop', async () => {
  const { replicas: _replicas, ...global } = { ...next, mode: 'global' as const };
  for (const [later, outcome, text] of [
    [global, 'timed_out', /no node can run it/],
    [{ ...global, stopped: true }, 'failed', /replaced by a change to 0 replicas/],
  ] as const) {
    const context = await cluster();
    const sources = [{ file: 'a.json', text: JSON.stringify({ kind: 'Service', ...global }) }];
    const targets = (await context.ops.applyDocuments({ sources })).map(targetOf);
    await put(context, later);
    await report(context, 'shop-web', undefined, { desired: 0, ready: 0, updated: 0 });
    const ended = await settle(context, collect(context.ops.waitServices({ targets, timeoutMs: 1000 })));
    assert.equal(ended.result.outcome, outcome);
    assert.match(JSON.stringify(ended), text);
  }
});

test('a revision holds with other replicas and a followed image, but not without replicas; a scale holds with another revision', async () => {
  const followed = { revision: 'f'.repeat(16), base_revision: revisionOf(next) ?? '' };
  for (const [args, later, status, code, text] of [
    ['apply -f -', { ...next, replicas: 2 }, {}, 0, '2/2 ready'],
    ['apply -f -', next, followed, 0, '1/1 ready'],
    ['apply -f -', { ...next, stopped: true }, {}, 1, 'replaced by a change to 0 replicas'],
    [
      'apply -f -',
      { name: next.name, protocol: 'http', ports: next.ports },
      {},
      1,
      'replaced by a service without run',
    ],
    ['stack stop shop', serviceOf('shop-web'), {}, 1, 'replaced by a change to 1 replica'],
    ['scale shop-web=3', { ...next, replicas: 3 }, {}, 0, '3/3 ready'],
    ['scale shop-web=3', serviceOf('shop-web', { replicas: 2 }), {}, 1, 'replaced by a change to 2 replicas'],
  ] as const) {
    const context = await cluster();
    await put(context, serviceOf('shop-web'));
    const waiting = await begin(context, args.split(' '), JSON.stringify({ kind: 'Service', ...next }));
    await put(context, later);
    await report(
      context,
      'shop-web',
      'stopped' in later ? undefined : { state: 'ready', ...('revision' in status && { revision: status.revision }) },
      status,
    );
    assert.deepEqual(
      [await waiting.code(), context.printed.out.includes(text)],
      [code, true],
      `${args}: ${context.printed.out}`,
    );
  }
});

test('a crash loop ends each wait early, with the last output', async () => {
  for (const args of ['apply -f -', 'rollout restart shop-web', 'stack restart shop']) {
    const context = await cluster();
    await put(context, serviceOf('shop-web'));
    const waiting = await begin(context, args.split(' '), JSON.stringify({ kind: 'Service', ...next }));
    await crash(context, ['shop-web'], 0, 5);
    assert.equal(waiting.state.isOver, false);
    await crash(context, ['shop-web'], 6, 6);
    assert.equal(await waiting.code(), 1);
    assert.match(context.printed.out, /^shop-web {2}crash loop after 6 restarts: exited: /m);
    assert.match(context.printed.err, /last output of shop-web-0:\n {2}no such table\n$/);
  }
});

test('a start that keeps failing ends the wait, unless it is of another revision, or did so before the wait', async () => {
  const lasting = failing(reasonOf('image_missing', { problem: 'the registry has no such image', attempts: 4 }));
  for (const [before, instance, code] of [
    [undefined, lasting, 1],
    [undefined, failing(reasonOf('image_missing', { problem: 'the registry is down' })), 3],
    [undefined, { ...lasting, revision: '0'.repeat(16) }, 3],
    [lasting, lasting, 3],
  ] as const) {
    const context = await cluster();
    await put(context, next);
    await report(context, 'shop-web', before);
    const waiting = await apply(context, { ...next, replicas: 2 });
    await report(context, 'shop-web', instance);
    assert.equal(await waiting.code(), code);
    assert.equal(
      context.printed.out.includes('not started after 4 attempts: image_missing: the registry has no such image'),
      code === 1,
    );
  }
});

test('missing data ends the wait with advice, unless an operator has abandoned that data', async () => {
  const lacking = failing(reasonOf('copy_missing', { problem: 'the data of data is missing', volumes: ['data'] }));
  for (const [copies, code] of [
    [{ data: 'first' }, 1],
    [{}, 3],
  ] as const) {
    const context = await cluster();
    const volume = { service: 'shop-web', slot: '0', node_id: 'n', sources: ['data'], copies, created_at: since };
    await putAs(context, keyOf('demo', 'volume', 'shop-web', '0'), volume);
    await put(context, next);
    const waiting = await apply(context, { ...next, replicas: 2 });
    await report(context, 'shop-web', lacking);
    assert.equal(await waiting.code(), code);
    assert.match(context.printed.err, /to fix it: .*volume start-empty shop-web/);
  }
});

test('the advice for missing data names a restore only if the service has a backup', async () => {
  const slot = { service: 'shop-web', slot: '0', node_id: 'n', sources: ['data'], created_at: since };
  const snapshot = { id: 'aaaaaaaa', target: 'disk', at: since };
  for (const snapshots of [undefined, [], [snapshot]]) {
    const context = await cluster();
    await putAs(context, keyOf('demo', 'volume', 'shop-web', '0'), { ...slot, copies: { data: 'first' } });
    if (snapshots)
      await putAs(context, keyOf('demo', 'backup', 'shop-web', '0'), {
        ...slot,
        repository: 'demo/_/web/0',
        snapshots,
      });
    await put(context, next);
    const waiting = await apply(context, { ...next, replicas: 2 });
    await report(context, 'shop-web', failing(reasonOf('copy_missing', { problem: 'missing', volumes: ['data'] })));
    assert.equal(await waiting.code(), 1);
    assert.equal(context.printed.err.includes('backup restore shop-web'), snapshots?.length === 1, context.printed.err);
  }
});

test('a member without its data does not end the wait while it can clone one of any revision', async () => {
  const context = await cluster();
  const volumes = [{ source: 'data', target: '/data', per_slot: true, replicated: true }];
  const members = serviceOf('shop-web', {
    run: { image: 'shop-web:2', volumes },
    subsets: [{ name: 'primary', path: '/primary' }],
  });
  const volume = { service: 'shop-web', slot: '0', node_id: 'n', sources: ['data'], copies: { data: 'first' } };
  await putAs(context, keyOf('demo', 'volume', 'shop-web', '0'), { ...volume, created_at: since });
  await put(context, members);
  const waiting = await apply(context, { ...members, replicas: 2 });
  const primary = { instance_id: 'shop-web-1', slot: 1, state: 'ready', revision: '0'.repeat(16) } as const;
  await report(context, 'shop-web', primary, { ready: 1, updated: 0 });
  await report(context, 'shop-web', failing(reasonOf('copy_missing', { problem: 'it is missing', volumes: ['data'] })));
  assert.equal(await waiting.code(), 3, context.printed.err);
});

test('the table of services names a replica that waits for a decision about its data', async () => {
  for (const reason of [
    reasonOf('copy_missing', { problem: 'the data of data is missing', volumes: ['data'] }),
    reasonOf('database_new', { slot: 'shop-web/0', path: '/data' }),
  ]) {
    const context = await cluster();
    await put(context, next);
    await report(context, 'shop-web', failing(reason));
    await ctl(context, 'status');
    assert.match(context.printed.out, new RegExp(`${reason.code}: waits for a decision; see why shop-web`));
  }
});

test('an app may crash for its start period, and restarts from before the wait do not count', async () => {
  for (const [fields, before] of [
    [{ health: { start_period_s: 200 } }, 0],
    [{}, 50],
  ] as const) {
    const context = await cluster();
    await put(context, serviceOf('shop-web', fields));
    await report(context, 'shop-web', { state: 'ready', restarts: before });
    const waiting = await apply(context, serviceOf('shop-web', { ...fields, replicas: 2 }));
    await crash(context, ['shop-web'], before, before === 0 ? 8 : 55);
    await report(context, 'shop-web', { state: 'ready' });
    assert.equal(await waiting.code(), 0);
  }
});

test('an app may crash while its database starts, and gets another start after that', async () => {
  const listens = { state: 'ready', listening_ports: [5432] } satisfies Partial<ServiceInstance>;
  for (const [fields, starting] of [
    [{}, { state: 'starting' }],
    [{}, failing(reasonOf('probe_failed', {}))],
    [{ after_started: ['shop-db'] }, { state: 'ready' }],
  ] satisfies [Partial<Service>, Partial<ServiceInstance>][]) {
    const context = await cluster();
    await put(context, serviceOf('shop-db'));
    await report(context, 'shop-db', starting);
    const waiting = await apply(context, serviceOf('shop-web', fields));
    await crash(context, ['shop-web'], 0, 8);
    await report(context, 'shop-db', listens);
    await crash(context, ['shop-web'], 8, 9);
    assert.equal(waiting.state.isOver, false);
    await crash(context, ['shop-web'], 10, 10);
    assert.equal(await waiting.code(), 1);
  }
});

test('neither services that crash too, nor those that need the app, nor other stacks hide a crash loop', async () => {
  const context = await cluster();
  for (const service of [
    serviceOf('shop-worker'),
    serviceOf('shop-proxy', { after_started: ['shop-web'] }),
    serviceOf('blog-web', { stack: 'blog' }),
  ]) {
    await put(context, service);
    await report(context, service.name, { state: 'starting' });
  }
  const waiting = await apply(context, next);
  await crash(context, ['shop-web', 'shop-worker'], 0, 6);
  assert.equal(await waiting.code(), 1);
});

test('the wait shows the image that a dependency of a dependency cannot pull, and no condition hides a crash', async () => {
  const context = await cluster();
  const waitsFor = (name: string) => ({
    blocked: [{ slot: 0, since, ...explain('waiting_for_dependency', { services: [name], problems: [name] }) }],
  });
  for (const service of [serviceOf('shop-db'), serviceOf('shop-api', { after: ['shop-db'] })])
    await put(context, service);
  await report(context, 'shop-api', undefined, waitsFor('shop-db'));
  const waiting = await apply(context, serviceOf('shop-web', { after: ['shop-api'] }));
  await report(context, 'shop-web', undefined, waitsFor('shop-api'));
  await report(context, 'shop-db', {
    state: 'starting',
    reason_code: 'image_missing',
    reason: 'image_missing: could not pull shop-db:1',
  });
  assert.match(
    context.printed.out,
    /^shop-web .*waits for shop-api; shop-db: image_missing: could not pull shop-db:1\n$/m,
  );
  const conditions = [{ type: 'unknown_field', since, ...explain('unknown_field', { path: '$.x' }) }];
  await report(context, 'shop-web', failing(exited), { conditions });
  assert.match(context.printed.out, /unknown_field: .*; exited: /);
  assert.equal(await waiting.code(), 3);
});

test('a busy node still gives the last output, also between two crashes, and a silent one is named', async () => {
  const rollout = { state: 'failed', revision: '0'.repeat(16), since } as const;
  for (const [failures, delayMs, expected] of [
    [0, 20_000, /last output of shop-web-0:\n {2}late\n$/],
    [2, 0, /last output of shop-web-0:\n {2}late\n$/],
    [3, 0, /could not read the last output of shop-web-0 from n: no response\n$/],
    [0, 600_000, /could not read the last output of shop-web-0 from n: timed out\n$/],
  ] as const) {
    let asked = 0;
    const context: TestContext = await cluster(async function* (_, signal) {
      if (asked++ < failures) throw new PhotonError('api_unreachable', 'no response');
      await Promise.race([context.clock.sleep(delayMs), whenAborted(signal)]);
      signal.throwIfAborted();
      yield [lineAt(0, 'late')];
    });
    await put(context, next);
    await report(context, 'shop-web', { state: 'starting', restarts: 2 }, { rollout });
    assert.equal(await settle(context, ctl(context, 'rollout', 'status', 'shop-web', '--wait')), 1);
    assert.match(context.printed.err, expected);
  }
});

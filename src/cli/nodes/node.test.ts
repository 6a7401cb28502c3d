import assert from 'node:assert/strict';
import { test } from 'node:test';
import { textOf } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Condition, Node, Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { validateRecord } from '#model/validation/validate.ts';
import { parseManifests } from '#ops/write/manifest.ts';
import { ctl, type TestContext, testContext } from '#cli/testing/context.ts';
import { putAs } from '#ops/testing/context.ts';
import { planChanges } from '#ops/write/write.ts';

const nodeKey = keyOf('demo', 'node', 'n');
const since = '2026-12-01T00:00:00Z';
const done: Condition = { type: 'draining', reason: 'done', message: 'nothing in use is left on it', since };
const underWay: Condition = { ...done, reason: 'in_progress' };
const plain: Node = { node_id: 'n', ip: '10.0.0.1', labels: { zone: 'a' }, state: 'active' };
const web: Service = { name: 'web', ports: { http: 80 }, protocol: 'http', run: { image: 'x' } };

async function nodeOf(context: TestContext): Promise<Node> {
  const { kv } = await context.store.get(nodeKey);
  const record = JSON.parse(kv?.value ?? 'null') as Node;
  assert.ok(validateRecord('node', record, { unknownFields: 'refuse' }).ok);
  return record;
}

const instanceKey = (id: string): string => keyOf('demo', 'instance', 'web', id);
const instance = (id: string, change: object = {}): object => ({
  instance_id: id,
  service: 'web',
  node_id: 'n',
  ip: '10.0.0.1',
  port: 1,
  state: 'ready',
  slot: 0,
  ...change,
});
const assignment = (id: string): object => ({
  instance_id: id,
  service: 'web',
  node_id: 'n',
  managed: false,
  desired: 'running',
  health: {},
  mesh: { mode: 'none' },
});
const assignmentKey = (id: string): string => keyOf('demo', 'assignment', 'n', 'web', id);

async function remove(context: TestContext, ...keys: string[]): Promise<void> {
  await context.memory.client('other').transact(
    [],
    keys.map((key) => ({ type: 'delete', key })),
  );
}

interface Waiting {
  /** The exit code; undefined while the command waits. */
  code: () => number | undefined;
  said: () => string;
}

/** Starts a drain with --wait. */
async function draining(context: TestContext, waitMs = 600_000): Promise<Waiting> {
  let code: number | undefined;
  void ctl(context, 'node', 'drain', 'n', '--wait', `${waitMs}ms`).then((ended) => (code = ended));
  await context.clock.advance(1000);
  return { code: () => code, said: () => context.printed.out.trimEnd().split('\n').at(-1) ?? '' };
}

test('cordon, uncordon and drain change only the intent, and report if it is already set', async () => {
  const context = testContext();
  await putAs(context, nodeKey, plain);
  assert.equal(await ctl(context, 'node', 'cordon', 'n'), 0);
  assert.deepEqual(await nodeOf(context), { ...plain, intent: 'cordoned' });
  await ctl(context, 'node', 'cordon', 'n');
  assert.match(context.printed.out, /node\/n cordoned: it gets no new instances\nnode\/n is cordoned already\n$/);
  await ctl(context, 'node', 'uncordon', 'n');
  assert.deepEqual(await nodeOf(context), plain);
  assert.equal(await ctl(context, 'node', 'drain', 'n'), 0);
  assert.deepEqual(await nodeOf(context), { ...plain, intent: 'draining' });
  const json = testContext({ output: 'json' });
  await putAs(json, nodeKey, plain);
  await ctl(json, 'node', 'drain', 'n');
  assert.deepEqual(JSON.parse(json.printed.out), { kind: 'node', id: 'n', changed: true, mod_revision: 3 });
  await assert.rejects(
    ctl(context, 'node', 'cordon', 'm'),
    (error) => error instanceof PhotonError && error.code === 'not_found',
  );
});

test('uncordon removes a draining state written by hand, but not the mark of the controller', async () => {
  const context = testContext();
  await putAs(context, nodeKey, { ...plain, state: 'draining' });
  await ctl(context, 'node', 'uncordon', 'n');
  assert.deepEqual(await nodeOf(context), plain);
  const marked: Node = { ...plain, state: 'draining', intent: 'draining', conditions: [underWay] };
  await putAs(context, nodeKey, marked);
  await ctl(context, 'node', 'uncordon', 'n');
  const { intent: _intent, ...rest } = marked;
  assert.deepEqual(await nodeOf(context), rest);
});

test('a drain ends only after a controller saw it and nothing is left, broken records included', async () => {
  const context = testContext();
  // The condition of a previous drain is still there, because the controller has not run since.
  await putAs(context, nodeKey, { ...plain, conditions: [done] });
  const waiting = await draining(context);
  assert.equal(waiting.code(), undefined);
  assert.match(waiting.said(), /^n {2}waiting for a controller; no instance left$/);
  assert.equal((await nodeOf(context)).conditions, undefined, 'the old condition is removed');

  await putAs(context, instanceKey('web-0'), instance('web-0', { desired: 'draining', state: 'draining' }));
  await putAs(context, nodeKey, { ...plain, intent: 'draining', conditions: [done] });
  await context.clock.advance(1000);
  assert.match(waiting.said(), /1 instance left: web\/web-0: it is draining$/);

  await putAs(context, instanceKey('web-0'), '{"node_id":"n", broken');
  await context.clock.advance(1000);
  assert.match(waiting.said(), /1 instance left: web\/web-0: its record is invalid$/);

  await putAs(context, assignmentKey('web-1'), 'broken');
  await remove(context, instanceKey('web-0'));
  await context.clock.advance(1000);
  assert.match(waiting.said(), /1 instance left: web\/web-1: its assignment is invalid$/);

  await putAs(context, assignmentKey('web-1'), assignment('web-1'));
  await context.clock.advance(1000);
  assert.match(waiting.said(), /1 instance left: web\/web-1: its record is missing, its assignment exists$/);

  await putAs(context, nodeKey, { ...plain, intent: 'draining', conditions: [underWay] });
  await remove(context, assignmentKey('web-1'));
  await context.clock.advance(1000);
  assert.match(waiting.said(), /no instance left; waiting for the controller to confirm$/);
  assert.equal(waiting.code(), undefined);
  await putAs(context, nodeKey, { ...plain, intent: 'draining', conditions: [done] });
  await context.clock.advance(1000);
  assert.equal(waiting.code(), 0);
});

test('a drain with --wait shows what delays each instance, and a timeout ends it with 3', async () => {
  const context = testContext();
  await putAs(context, keyOf('demo', 'service', 'web'), web);
  const blocked = [{ slot: 1, reason: 'bound', message: 'its volume is there', since }];
  await putAs(context, keyOf('demo', 'service-status', 'web'), {
    observed_mod_revision: 1,
    desired: 4,
    ready: 4,
    updated: 4,
    blocked,
    conditions: [],
  });
  await putAs(context, instanceKey('web-0'), instance('web-0'));
  await putAs(context, instanceKey('web-1'), instance('web-1', { slot: 1 }));
  await putAs(
    context,
    instanceKey('web-2'),
    instance('web-2', { slot: 2, job: { run_id: 'r', index: 0, attempt: 1 } }),
  );
  await putAs(context, instanceKey('web-3'), instance('web-3', { node_id: 'm' }));
  await putAs(context, nodeKey, { ...plain, roles: ['ingress'], intent: 'draining', conditions: [underWay] });
  const waiting = await draining(context, 5000);
  assert.equal(
    waiting.said(),
    'n  3 instances left: web/web-0: it stays until another instance is ready in its place; web/web-1: its volume is there; web/web-2: it runs a task of job web',
  );
  assert.match(context.printed.err, /still serves routes.*role ingress/);
  await context.clock.advance(5000);
  assert.equal(waiting.code(), 3);
});

test('a drain names the services that publish ports on the node', async () => {
  const context = testContext();
  await putAs(context, nodeKey, plain);
  for (const name of ['web', 'elsewhere'])
    await putAs(context, keyOf('demo', 'service', name), {
      ...web,
      name,
      run: { image: 'x', publish: [{ host_port: 80, port: 80 }] },
    });
  await putAs(context, instanceKey('web-0'), instance('web-0'));
  await ctl(context, 'node', 'drain', 'n');
  assert.deepEqual(context.printed.err.match(/service\/\w+ publishes ports on n\./g), [
    'service/web publishes ports on n.',
  ]);
});

test('a cancelled drain or a deleted node ends the wait with 1', async () => {
  const interrupted = testContext();
  await putAs(interrupted, nodeKey, plain);
  const first = await draining(interrupted);
  await putAs(interrupted, nodeKey, { ...plain, intent: 'cordoned' });
  await interrupted.clock.advance(1000);
  assert.equal(first.code(), 1);
  assert.match(first.said(), /the drain was cancelled: its intent is cordoned/);
  const deleted = testContext();
  await putAs(deleted, nodeKey, plain);
  const second = await draining(deleted);
  await remove(deleted, nodeKey);
  await deleted.clock.advance(1000);
  assert.equal(second.code(), 1);
});

async function notesOn(context: TestContext, ...documents: object[]): Promise<string[]> {
  const text = documents.map((document) => JSON.stringify(document)).join('\n---\n');
  return (await planChanges(context, parseManifests([{ file: 'f', text }], { clusterId: 'demo' }))).flatMap(
    ({ notes }) => notes.map(textOf),
  );
}

const notesOf = (context: TestContext, ...services: Partial<Service>[]): Promise<string[]> =>
  notesOn(context, ...services.map((change) => ({ kind: 'Service', ...web, ...change })));

test('apply refuses services that wait for each other, across documents and the store, and writes nothing', async () => {
  const context = testContext();
  await putAs(context, keyOf('demo', 'service', 'db'), { ...web, name: 'db', after: ['iam'] });
  await assert.rejects(
    notesOf(context, { name: 'web', after: ['db'] }, { name: 'iam', after: ['web'] }),
    (error) =>
      error instanceof PhotonError &&
      error.exitCode === 2 &&
      /web waits for db waits for iam waits for web/.test(error.explain()),
  );
  assert.deepEqual(await notesOf(context, { name: 'web', after: ['db'] }, { name: 'iam' }), []);
  assert.match(
    (await notesOf(context, { after: ['db', 'dbb'] })).join(),
    /no instance starts until these services exist: dbb$/,
  );
});

test('get instance SERVICE distinguishes a service without instances from one that does not exist', async () => {
  const context = testContext();
  await putAs(context, keyOf('demo', 'service', 'db'), { ...web, name: 'db' });
  await assert.rejects(ctl(context, 'get', 'instance', 'db'), { message: 'db has no instances' });
  await assert.rejects(ctl(context, 'get', 'instance', 'dbb'), /there is no instance\/dbb/);
  await putAs(context, keyOf('demo', 'instance', 'db', 'db-0-aaaaaa'), '{}');
  await assert.rejects(ctl(context, 'get', 'instance', 'dbb'), /did you mean db\?$/);
  await assert.rejects(ctl(context, 'get', 'instance', 'db-0-aaaaab'), /did you mean db-0-aaaaaa\?$/);
  await assert.rejects(ctl(context, 'get', 'instance', 'db/db-0-aaaaab'), /did you mean db\/db-0-aaaaaa\?$/);
});

test('apply warns only of upstreams that do not exist', async () => {
  const context = testContext();
  await putAs(context, keyOf('demo', 'service', 'db'), { ...web, name: 'db' });
  const upstreams = [{ service: 'db' }, { service: 'iam' }, { service: 'nodb', bind: 5433 }];
  assert.deepEqual(await notesOf(context, { upstreams }, { name: 'iam' }), [
    '$.upstreams: calls fail until these services exist: nodb',
  ]);
});

test('apply warns of a policy for another environment, which has no effect', async () => {
  const context = testContext();
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'dev', created_at: since });
  const policy = { policy_id: 'all', source_service: '*', target_service: 'web', mode: 'strict', mtls_required: true };
  const notes = (environment: string) => notesOn(context, { kind: 'MTLSPolicy', ...policy, environment });
  assert.match((await notes('prod')).join(), /a policy for prod has no effect here: this cluster is dev/);
  assert.match((await notes('dev')).join(), /no effect until the service web exists/);
  await putAs(context, keyOf('demo', 'service', 'web'), { name: 'web' });
  assert.deepEqual(await notes('dev'), []);
});

test('apply warns if a disconnected node may still run replaced instances', async () => {
  const context = testContext();
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'dev',
    created_at: since,
    timings: { node_grace_s: 100 },
  });
  // 60 s + 30 s to drain + 10 s until the agent kills the instance.
  assert.deepEqual(await notesOf(context, { disconnect: { stop_after_s: 60 } }), []);
  assert.match(
    (await notesOf(context, { disconnect: { stop_after_s: 61 } })).join(),
    /two copies .* may run for 101 s .*to 101 or more/,
  );
  assert.deepEqual(await notesOf(context, { disconnect: { stop_after_s: 61, replace_after_s: 101 } }), []);
  const notes = await notesOf(context, {
    disconnect: { stop_after_s: 61, replace_after_s: 105 },
    pre_stop: { path: '/bye', timeout_s: 5 },
  });
  assert.match(notes.join(), /pre_stop 5/);
});

// The event log and its copier, with a real file, a store in memory and a simulated clock.
import assert from 'node:assert/strict';
import { statSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { test, type TestContext } from 'node:test';
import { ownDirectory } from '#testing/owned.ts';
import { waitFor } from '#testing/scratch.ts';
import type { Deployment, DeploymentStatus } from '#model/core/generated.ts';
import { clusterPrefix, keyOf, leaderKey, reportedKeyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import type { OpContext } from '#ops/core/context.ts';
import type { EventSelection } from '#ops/explain/events.ts';
import * as ops from '#ops/index.ts';
import { commitAudited } from '#ops/store/audited-commit.ts';
import { opContext, putAs } from '#ops/testing/context.ts';
import type { ListedEvent } from '#plan/explain/past-events.ts';
import type { ClusterProblem } from '#plan/explain/problems/problem.ts';
import { silentLog } from '#platform/silent-log.ts';
import { SqliteFile } from '#platform/system/sqlite.ts';
import { openMirror } from '#store/mirror.ts';
import { EventCopier } from './event-copier.ts';
import { EventLog } from './event-log.ts';

const minuteMs = 60_000;
const hourMs = 3_600_000;
const eventsPerWrite = 200;

/** Stores deployment 4 of the stack `shop`, which changes `shop-web`, and its status. */
async function putDeployment(context: OpContext, fields: Partial<Deployment>, status: Partial<DeploymentStatus>) {
  const now = timestamp(context.clock.now());
  const ids = { stack: 'shop', number: 4, uid: '0123456789abcdef' };
  const { created_at: began = now } = fields;
  const author = { created_at: began, created_by: context.operator, roles: [{ role: 'operator' }] };
  const deployment = { ...ids, ...author, origin: { type: 'files' }, services: {}, changed: ['shop-web'], ...fields };
  await putAs(context, keyOf('demo', 'deployment', 'shop', '4'), deployment);
  await putAs(context, keyOf('demo', 'deployment-status', 'shop', '4'), {
    ...ids,
    started_at: began,
    since: now,
    ...status,
  });
}

async function bed(t: TestContext, maxBytes = 2 ** 24) {
  const direct = opContext();
  const { clock } = direct;
  const dir = await ownDirectory('run', 'events');
  const path = `${dir}/events.db`;
  const now = (): string => timestamp(clock.now());
  await putAs(direct, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'dev', created_at: now() });
  await putAs(direct, leaderKey('demo'), 'controller');
  for (const stack of ['shop', 'blog'])
    await putAs(direct, keyOf('demo', 'service', `${stack}-web`), {
      name: `${stack}-web`,
      stack,
      ports: {},
      protocol: 'tcp',
      run: { image: 'a:1' },
    });
  const link = direct.memory.client('controller');
  const ports = { ...direct, store: link, log: silentLog };
  const eventLog = new EventLog({ ...ports, path, maxBytes });
  const context = { ...direct, eventLog };
  let stop = (): Promise<void> => Promise.resolve();
  t.after(async () => {
    await stop();
    await eventLog.close();
    await rm(dir, { recursive: true });
  });
  /** Runs a controller's copier while `during` runs. Its file is closed afterwards, as at a reboot. */
  const run = async (during: () => Promise<unknown> = () => Promise.resolve()): Promise<void> => {
    const mirror = openMirror(link, [clusterPrefix('demo')], ports);
    await mirror.ready;
    const copier = new EventCopier({ ...ports, eventLog, mirror, inspect: () => Promise.resolve(undefined) });
    stop = () => copier.close().then(() => mirror.close());
    await during();
    await clock.advance(1);
    await stop();
    await eventLog.close();
  };
  const list = (selection: EventSelection = {}, stacks?: string[]) =>
    ops.listEvents({ ...context, ...(stacks && { stacks }) }, { since: '60d', ...selection });
  const until = <T>(what: string, look: () => Promise<T>) => waitFor(what, () => clock.advance(10_000).then(look));
  const report = (service: string, reason: string, fields: object = {}) => {
    const event = {
      kind: 'instance',
      id: `${service}-0-aaaaaa`,
      service,
      reason,
      message: reason,
      count: 1,
      first_at: now(),
      last_at: now(),
      by: 'agent/node-1',
      ...fields,
    };
    return putAs(context, reportedKeyOf('demo', 'node-1', 'event', event.kind, event.id, reason), event);
  };
  return { clock, context, eventLog, link, list, now, path, report, run, until };
}

const brief = (events: readonly ListedEvent[]): string[] =>
  events.map(({ id, mark = '-', reason }) => `${id} ${reason} ${mark}`);

test('a crash outlasts its event in the store and restarts of the controller, and each repetition counts once', async (t) => {
  const { clock, context, list, now, report, run } = await bed(t);
  const first = now();
  await run(() => report('shop-web', 'crashed'));
  await run();
  await clock.advance(minuteMs);
  await report('shop-web', 'crashed', { count: 3, first_at: first });
  await run();
  await clock.advance(hourMs);
  await run(() => report('shop-web', 'crashed', { count: 7, first_at: first }));
  await context.store.transact(
    [],
    [{ type: 'delete', key: reportedKeyOf('demo', 'node-1', 'event', 'instance', 'shop-web-0-aaaaaa', 'crashed') }],
  );
  await run();
  assert.deepEqual(await ops.listEvents(context, {}), []);
  const times = async (selection?: EventSelection) =>
    (await list(selection)).map(
      (event) => `${event.first_at.slice(11, 16)}-${event.last_at.slice(11, 16)} ${event.count}`,
    );
  assert.deepEqual(await times(), ['00:00-00:01 3', '01:01-01:01 4']);
  assert.deepEqual(
    [await times({ since: '30m' }), await times({ until: '30m' })],
    [['01:01-01:01 4'], ['00:00-00:01 3']],
  );
  for (const bad of [{ since: 'yesterday' }, { since: '1h', until: '2h' }, { limit: 5001 }])
    await assert.rejects(list(bad), { code: 'invalid_argument' });
});

test('a viewer of a stack reads only its events, even of a deleted service, and a node marks only what agents report', async (t) => {
  const { clock, context, list, report, run } = await bed(t);
  await run(async () => {
    await report('blog-web', 'crashed');
    await report('shop-web', 'ready');
    await report('', 'lost', { kind: 'node', id: 'node-2', service: undefined, last_at: '2099-01-01T00:00:00Z' });
  });
  await context.store.transact([], [{ type: 'delete', key: keyOf('demo', 'service', 'shop-web') }]);
  await clock.advance(1000);
  await run(() => report('shop-web', 'out_of_memory'));
  const own = ['shop-web-0-aaaaaa ready -', 'shop-web-0-aaaaaa out_of_memory crash'];
  assert.deepEqual(brief(await list({}, ['shop'])), own);
  for (const subject of ['stack/shop', 'service/shop-web', 'shop-web', 'instance/shop-web-0-aaaaaa'])
    assert.deepEqual(brief(await list({ subject })), own);
  for (const subject of ['stack/blog', 'blog-web', 'node/node-2'])
    assert.deepEqual(await list({ subject }, ['shop']), []);
  assert.deepEqual(await list({}, []), []);
  const [forged] = await list({ subject: 'node/node-2' });
  assert.deepEqual([forged?.mark, forged?.by, forged?.last_at.slice(0, 4)], [undefined, 'agent/node-1', '2026']);
});

test('notable events name the authors of deployments and of changes, and show a deployment once', async (t) => {
  const { context, list, now, report, run, until } = await bed(t);
  await putDeployment(context, { origin: { type: 'commit', commit: 'a'.repeat(40) } }, { state: 'verifying' });
  await report('shop-web', 'caddy_unreachable_over');
  await report('', 'agent_started', { kind: 'node', id: 'node-1', service: undefined });
  const times = { count: 1, first_at: now(), last_at: now() };
  const oneOff = {
    kind: 'job-run',
    id: 'web-run-1.a',
    service: 'web-run-1',
    reason: 'run_failed',
    message: 'exit code 1',
    ...times,
  };
  await putAs(context, keyOf('demo', 'event', oneOff.kind, oneOff.id, oneOff.reason), oneOff);
  await commitAudited(context, { writes: [{ key: 'other', value: '1', expect: 0 }] }, [
    { action: 'record_updated', subject: 'service/shop-web', changed: { changes: [{ path: '$.run.image' }] } },
    { action: 'record_updated', subject: 'service/blog-web', changed: { changes: [{ path: '$.replicas' }] } },
    {
      action: 'record_created',
      subject: 'service/db-create',
      changed: { changes: [{ path: '$.kind', after: '"job"' }] },
    },
    { action: 'secret_read', subject: 'secret/shop/key' },
    { action: 'user_invited', subject: 'user/bob' },
  ]);
  await run(() => until('the audit log to be copied', async () => (await list()).some(({ kind }) => kind === 'user')));
  const notable = async (subject?: string) =>
    (await list({ notable: true, subject })).map(({ id, mark, message }) => `${mark} ${id}: ${message}`);
  assert.deepEqual(await notable(), [
    'deployment shop: deployment 4 by anna@ops-1 (commit aaaaaaaaaaaa) has begun',
    'change blog-web: updated by anna@ops-1: number of instances',
    'change bob: invited by anna@ops-1',
  ]);
  assert.deepEqual(await notable('service/shop-web'), ['deployment shop-web: updated by anna@ops-1: image']);
});

test('the secret with the environment variables of a stack is not called a secret, and a rollback is called a rollback', async (t) => {
  const { context, list, run, until } = await bed(t);
  await putDeployment(context, { origin: { type: 'rollback', to: 2 } }, { state: 'verifying' });
  const variable = [{ path: '$.run.secrets[0].version' }, { path: '$.run.secrets[0].variables.THEME' }];
  const acts = [
    ['shop-web', variable],
    ['shop-web', [{ path: '$.run.secrets[1].version' }]],
    ['blog-web', variable],
    [
      'blog-web',
      [{ path: '$.run.secrets', after: '[{"name":"web","variables":{"THEME":"1a"}}]' }, { path: '$.replicas' }],
    ],
    ['blog-web', [{ path: '$.run.pinned_image', after: '"web:1@sha256:1a"' }, { path: '$.restart' }]],
    ['blog-web', [{ path: '$.stopped', after: 'true' }]],
    ['blog-web', [{ path: '$.stopped', before: 'true' }]],
  ] as const;
  await commitAudited(
    context,
    { writes: [{ key: 'other', value: '1', expect: 0 }] },
    acts.map(([name, changes]) => ({
      action: 'record_updated',
      subject: `service/${name}`,
      changed: { changes: [...changes] },
    })),
  );
  const changes = async () =>
    (await list()).flatMap(({ id, message, reason }) => (reason === 'changed_by' ? `${id}: ${message}` : []));
  await run(() => until('the audit log to be copied', async () => (await changes()).length === acts.length));
  assert.deepEqual((await changes()).sort(), [
    'blog-web: updated by anna@ops-1: environment variables',
    'blog-web: updated by anna@ops-1: environment variables, number of instances',
    'blog-web: updated by anna@ops-1: restarted',
    'blog-web: updated by anna@ops-1: started',
    'blog-web: updated by anna@ops-1: stopped',
    'shop-web: rolled back by anna@ops-1: environment variables',
    'shop-web: updated by anna@ops-1: secrets',
  ]);
});

test('a deployment is listed once, with its latest outcome and its duration', async (t) => {
  const { clock, context, list, now, run } = await bed(t);
  const listed = async () => (await list()).map(({ count, mark, message }) => `${mark} ${count}: ${message}`);
  const began = { created_at: now() };
  await run(() => putDeployment(context, began, { state: 'verifying' }));
  assert.deepEqual(await listed(), ['deployment 1: deployment 4 by anna@ops-1 (files) has begun']);

  await clock.advance(12_000);
  await run(() => putDeployment(context, began, { state: 'succeeded' }));
  assert.deepEqual(await listed(), ['deployment 1: deployment 4 by anna@ops-1 (files) succeeded in 12s']);

  await run(() => putDeployment(context, began, { state: 'rolled_back', failure: { message: 'it crashes' } }));
  assert.deepEqual(await listed(), [
    'failed_deployment 1: deployment 4 by anna@ops-1 (files) failed after 12s: it crashes',
  ]);
});

test('a reboot is notable once for the cluster, and for each stack on the machine, but not if another node reports it', async (t) => {
  const { list, report, run } = await bed(t);
  await report('', 'rebooted', { kind: 'node', id: 'node-1', service: undefined });
  await report('', 'rebooted', { kind: 'node', id: 'node-2', service: undefined });
  await report('', 'rebooted', { kind: 'cluster', id: 'demo', service: undefined });
  await report('shop-web', 'node_rebooted', { id: 'shop-web-1-aaaaaa', details: { node: 'node-2' } });
  await run(() => report('shop-web', 'node_rebooted', { details: { node: 'node-1' } }));
  assert.deepEqual(brief(await list({ notable: true })), ['node-1 rebooted reboot']);
  assert.deepEqual(brief(await list({ notable: true, subject: 'stack/shop' }, ['shop'])), [
    'shop-web-0-aaaaaa node_rebooted reboot',
  ]);
});

test('a problem has a beginning and an end, also across a restart', async (t) => {
  const { context, run, until } = await bed(t);
  const key = keyOf('demo', 'service-status', 'shop-web');
  const status = { observed_mod_revision: 1, desired: 1, ready: 0, updated: 0, conditions: [] };
  await putAs(context, key, {
    ...status,
    blocked: [{ slot: 0, reason: 'no_node', message: 'no node fits', since: '2026-11-30T23:00:00Z' }],
  });
  const problems = (stacks = ['shop']) => ops.listPastProblems({ ...context, stacks }, { since: '1h' });
  await run(() => until('the problem', async () => (await problems()).length > 0));
  assert.equal((await problems())[0]?.ended_at, undefined);
  await putAs(context, key, { ...status, ready: 1, blocked: [] });
  await run(() => until('its end', async () => (await problems())[0]?.ended_at));
  const [found, ...others] = await problems();
  assert.deepEqual(
    [found?.severity, found?.reason, found?.since.slice(0, 19), others],
    ['critical', 'no_node', '2026-11-30T23:00:00', []],
  );
  assert.deepEqual(await problems(['blog']), []);
});

test('each cause of a problem is an entry with its own times and its worst state, even if it flaps', async (t) => {
  const { clock, context, eventLog, now } = await bed(t);
  const since = now();
  const problem = (severity: ClusterProblem['severity'], reason: string, details = {}) => [
    { subject: 'service/web', severity, since, reason, details, message: Object.values(details).join(), advice: '' },
  ];
  const pull = (text: string) => problem('warning', 'image_missing', { problem: text });
  const exit = (severity: ClusterProblem['severity'], code: number) => problem(severity, 'exited', { exit_code: code });
  const night = [
    pull('no tag at 00:00'),
    pull('no tag at 00:01'),
    pull('no login'),
    exit('warning', 1),
    exit('critical', 1),
    [],
  ];
  for (const found of [...night, exit('warning', 1), exit('critical', 139), []]) {
    await eventLog.setProblems(found);
    await clock.advance(minuteMs);
  }
  await clock.advance(hourMs);
  await eventLog.setProblems(exit('warning', 1).map(({ since: _since, ...problem }) => problem));
  const found = await ops.listPastProblems(context, { subject: 'web' });
  assert.deepEqual(
    found.map(
      (problem) =>
        `${problem.since.slice(11, 16)}-${problem.ended_at?.slice(11, 16)} ${problem.severity} ${problem.reason}: ${problem.message}`,
    ),
    [
      '00:00-00:02 warning image_missing: no tag at 00:00',
      '00:02-00:03 warning image_missing: no login',
      '00:03-00:07 critical exited: 1',
      '00:07-00:08 critical exited: 139',
      '01:09-undefined warning exited: 1',
    ],
  );
});

test('an hour without the store is a problem and a gap, and ends no other problem', async (t) => {
  const { clock, context, eventLog, link, list, now, run, until } = await bed(t);
  await context.store.transact([], [{ type: 'delete', key: leaderKey('demo') }]);
  const open = async () =>
    (await ops.listPastProblems(context, {})).flatMap(({ ended_at: end, reason }) => (end ? [] : reason));
  await run(async () => {
    await until('the first round', () => Promise.resolve(eventLog.position('alive')));
    link.setPartition('refused');
    await until('the outage', async () => (await open()).includes('store_unreachable'));
    assert.ok((await open()).includes('no_leader'));
    await clock.advance(hourMs);
    const back = now();
    link.setPartition('none');
    const gap = await until('the gap', async () => (await list({}, ['blog']))[0]);
    assert.ok(gap.mark === 'gap' && gap.last_at >= back);
    assert.ok(!(await open()).includes('store_unreachable'));
  });
});

test('while writes fail, every reader gets a gap, and the events are copied afterwards', async (t) => {
  const { list, report, run, until } = await bed(t);
  await run(async () => {
    const full = t.mock.method(SqliteFile.prototype, 'write', () =>
      Promise.reject(new Error('database or disk is full')),
    );
    await report('shop-web', 'crashed');
    await until('the gap', async () => (await list({}, ['shop'])).some(({ mark }) => mark === 'gap'));
    full.mock.restore();
    await until('the crash', async () => (await list()).some(({ mark }) => mark === 'crash'));
  });
  assert.deepEqual(brief(await list()), ['shop-web-0-aaaaaa crashed crash']);
});

test('a node with a wrong clock loses no crash, and each counts once', async (t) => {
  const { clock, list, report, run } = await bed(t);
  for (const count of [1, 5]) {
    for (const [service, year] of Object.entries({ 'blog-web': 1970, 'shop-web': 2099 }))
      await report(service, 'crashed', {
        count,
        first_at: `${year}-01-01T00:00:00Z`,
        last_at: `${year}-01-01T00:00:0${count}Z`,
      });
    await run();
    await clock.advance(minuteMs);
  }
  assert.deepEqual(
    (await list({ since: '1h' })).map(({ count, service }) => `${service} ${count}`),
    ['blog-web 5', 'shop-web 5'],
  );
});

test('a stack that reuses the name of a service gets nothing of the earlier service', async (t) => {
  const { context, list, report, run, until } = await bed(t);
  const key = keyOf('demo', 'service', 'shop-eu-web');
  const subject = 'service/shop-eu-web';
  const create = (stack: string) => {
    const value = JSON.stringify({ name: 'shop-eu-web', stack, ports: {}, protocol: 'tcp', run: { image: 'a:1' } });
    return commitAudited(context, { writes: [{ key, value, expect: 0 }] }, [{ action: 'record_created', subject }]);
  };
  await create('shop');
  await report('shop-eu-web', 'crashed');
  await context.store.transact([], [{ type: 'delete', key }]);
  await create('shop-eu');
  await run(() => until('all to be copied', async () => (await list()).length === 3));
  assert.deepEqual(brief(await list({}, ['shop-eu'])), ['shop-eu-web changed_by deployment']);
});

test('a grouped list has a crash loop once, with the count and the start of all its crashes', async (t) => {
  const { clock, list, report, run } = await bed(t);
  await run(() => report('blog-web', 'crashed'));
  for (const slot of [0, 0, 2, 1]) {
    await clock.advance(hourMs);
    await run(() => report('shop-web', 'crashed', { id: `shop-web-${slot}-aaaaaa`, count: 50 }));
  }
  const grouped = async (since: string) =>
    (await list({ grouped: true, limit: 2, since })).map(
      ({ count, first_at: first, id, last_at: last }) => `${id} ${count} ${first.slice(11, 16)}-${last.slice(11, 16)}`,
    );
  assert.deepEqual(await grouped('1d'), ['blog-web-0-aaaaaa 1 00:00-00:00', 'shop-web-1-aaaaaa 200 01:00-04:00']);
  assert.deepEqual(await grouped('90m'), ['shop-web-1-aaaaaa 100 03:00-04:00']);
});

test('an absence that outlasts the events of the store is a gap for every reader, and entries end after 30 real days', async (t) => {
  const { clock, eventLog, list, report, run, until } = await bed(t);
  await report('shop-web', 'crashed');
  await run(() => until('the first round', () => Promise.resolve(eventLog.position('alive'))));
  assert.deepEqual(brief(await list()), ['shop-web-0-aaaaaa crashed crash']);
  await clock.advance(29 * 24 * hourMs);
  await run(() => until('the gap', async () => (await list()).length > 1));
  assert.deepEqual(brief(await list({ subject: 'blog-web', notable: true }, ['blog'])), ['demo history_gap gap']);
  clock.jumpWall(70 * 24 * hourMs);
  await eventLog.expire();
  clock.jumpWall(-70 * 24 * hourMs);
  assert.equal((await list()).length, 2);
  await clock.advance(25 * hourMs);
  await eventLog.expire();
  assert.deepEqual(brief(await list()), ['demo history_gap gap']);
});

test('a noisy stack and a node that names many stacks fill only their own shares of a file of a fixed size', async (t) => {
  const maxBytes = 2 ** 21;
  const { clock, eventLog, list, now, path } = await bed(t, maxBytes);
  let made = 0;
  const add = async (count: number, node: string, fields: (at: number) => Partial<ListedEvent>): Promise<void> => {
    for (let left = count; left > 0; left -= eventsPerWrite) {
      const base = {
        kind: 'instance',
        reason: 'ready',
        message: 'x'.repeat(200),
        count: 1,
        first_at: now(),
        last_at: now(),
      } as const;
      const batch = Array.from({ length: Math.min(left, eventsPerWrite) }, () => ({
        ...base,
        id: `i${made}`,
        ...fields(made++),
      }));
      await eventLog.add(batch.map((event) => ({ key: event.id, node, event })));
      await clock.advance(1000);
    }
  };
  await add(100, 'node-1', () => ({ stack: 'blog' }));
  await add(1, 'node-1', () => ({ stack: 'shop', mark: 'crash' }));
  await add(4000, 'node-1', () => ({ stack: 'shop' }));
  await add(4000, 'node-2', (at) => ({ stack: `s${at % 100}` }));
  const kept = await list({ limit: 5000 });
  assert.ok(kept.length < 5000);
  assert.deepEqual(
    [kept.filter(({ stack }) => stack === 'blog').length, kept.filter(({ mark }) => mark).length],
    [100, 1],
  );
  assert.ok(kept.some(({ id }) => id === `i${made - 1}`));
  await eventLog.close();
  assert.ok(statSync(path).size <= maxBytes);
});

test('a node adds nothing to the crash loop that another node reports', async (t) => {
  const { eventLog, list, now } = await bed(t);
  const crash = {
    kind: 'instance',
    id: 'web-0',
    service: 'web',
    reason: 'crashed',
    mark: 'crash',
    first_at: now(),
    last_at: now(),
  } as const;
  const counts = Object.entries({ 'node-1': 3, 'node-2': 1000 });
  await eventLog.add(counts.map(([node, count]) => ({ key: node, node, event: { ...crash, count, message: node } })));
  const listed = (await list({ grouped: true })).toSorted((a, b) => a.message.localeCompare(b.message));
  assert.deepEqual(
    listed.map(({ count, message }) => [message, count]),
    counts,
  );
});

const refusalOf = (service: string, problem: string): ClusterProblem => ({
  subject: `service/${service}`,
  stack: 'shop',
  severity: 'warning',
  reason: 'image_missing',
  details: { problem },
  message: problem.padEnd(1000),
  advice: '',
});

test('a subject whose cause changes all the time keeps ten in an hour: the longest, and the current one', async (t) => {
  const { clock, context, eventLog } = await bed(t);
  for (let round = 1; round <= 40; round++) {
    await eventLog.setProblems([refusalOf('web', 'x'.repeat(round))]);
    await clock.advance(round === 15 ? 10 * minuteMs : 10_000);
  }
  const kept = (await ops.listPastProblems(context, {})).map(({ message }) => message.trim().length);
  assert.deepEqual([kept.length, kept.includes(15), kept.at(-1)], [10, true, 40]);
});

test("problems that fill the file delete none of their stack's deployments", async (t) => {
  const { clock, eventLog, list, now } = await bed(t, 2 ** 21);
  const deployed = {
    kind: 'stack',
    id: 'shop',
    stack: 'shop',
    reason: 'deployed',
    message: '',
    mark: 'deployment',
    count: 1,
  } as const;
  await eventLog.add([{ key: 'deployment', event: { ...deployed, first_at: now(), last_at: now() } }]);
  for (let round = 1; round <= 20; round++) {
    await clock.advance(hourMs);
    await eventLog.setProblems(Array.from({ length: 100 }, (_, at) => refusalOf(`web-${at}`, 'x'.repeat(round))));
  }
  assert.deepEqual(brief(await list()), ['shop deployed deployment']);
});

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import { covers, keyOf } from '#model/core/keys.ts';
import { alertSecret } from '#model/secrets/secrets.ts';
import { addAlertChannel, deleteAlertChannel, testAlertChannel } from '#ops/explain/alerts.ts';
import { collect, opContext, putAs, settle } from '#ops/testing/context.ts';
import { vaultOf } from '#ops/testing/secrets.ts';
import type { Alert } from '#plan/explain/problems/alerts.ts';
import { silentLog } from '#platform/silent-log.ts';
import { overriding } from '#store/overriding.ts';
import { Alerts, type Lead } from './alerts.ts';

const since = '2026-12-01T00:00:00Z';

async function bed(t: TestContext) {
  const context = opContext();
  const { clock, store } = context;
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'dev', created_at: since });
  const add = (name: string) => addAlertChannel(context, { name, format: 'json', url: 'https://hooks.example/x' });
  await add('ops');
  const world = {
    isFull: false,
    isHung: false,
    answer: (_channel: string, _alert: Alert): string | undefined => undefined,
    term: {},
    leaderRevision: 0,
  };
  const elect = async (): Promise<void> =>
    void Object.assign(world, { term: {}, leaderRevision: await putAs(context, 'leader', 'c') });
  await elect();
  const sent: (Alert & { channel: string })[] = [];
  let kvs = (await store.list('')).kvs;
  const entries: Lead['entries'] = (prefix) => kvs.filter(({ key }) => covers(prefix, key));
  const alerts = new Alerts({
    ...context,
    store: overriding(store, {
      get: (key) => (world.isHung ? Promise.reject(new PhotonError('store_timeout', 'hung')) : store.get(key)),
      transact: (...asked) =>
        world.isFull ? Promise.reject(new PhotonError('store_full', 'full')) : store.transact(...asked),
    }),
    log: silentLog,
    vault: vaultOf(context),
    lead: () => ({ term: world.term, fence: { key: 'leader', modRevision: world.leaderRevision }, entries }),
    inspect: async () => {
      ({ kvs } = await store.list(''));
      return { isOn: true, isFull: world.isFull, version: '3.6.0', peerUrls: [] };
    },
    send: ({ alert, channel }) => {
      sent.push({ ...alert, channel: channel.name });
      return Promise.resolve(world.answer(channel.name, alert));
    },
  });
  t.after(() => alerts.close());
  /** The alerts of the next seconds, each as its changes. */
  const pass = async (seconds: number): Promise<string[]> => {
    const before = sent.length;
    for (let at = 0; at < seconds; at += 5) await clock.advance(5000);
    const record = (await store.get(keyOf('demo', 'alert-state', 'ops'))).kv;
    assert.ok(!record || parseEntry('demo', record)?.ok);
    return sent
      .slice(before)
      .map(({ firing, resolved }) =>
        [...firing.map(({ key }) => `+${key}`), ...resolved.map(({ key }) => `-${key}`)].join(),
      );
  };
  const node = (id: string, fields: object = {}) =>
    putAs(context, keyOf('demo', 'node', id), { node_id: id, ip: '10.0.0.1', ...fields });
  const service = (ready: number, reason?: string) => {
    const blocked = reason === undefined ? [] : [{ slot: ready, reason, message: reason, since }];
    const status = { observed_mod_revision: 1, desired: 2, ready, updated: ready, blocked, conditions: [] };
    return putAs(context, keyOf('demo', 'service-status', 'web'), status);
  };
  return { add, context, elect, node, pass, sent, service, world };
}

test('a heartbeat is sent each minute without a write, stops while the store hangs, and reports its failure', async (t) => {
  const { context, node, pass, sent, world } = await bed(t);
  const monitor = { name: 'monitor', format: 'heartbeat', host: 'monitor.example', delay_s: 60 };
  const { version } = await vaultOf(context).put(
    { ...alertSecret('monitor'), value: Buffer.from('https://x') },
    'root',
  );
  await putAs(context, keyOf('demo', 'alert-channel', 'monitor'), { ...monitor, url_version: version });
  const beats = async (seconds: number): Promise<number> => {
    const before = sent.length;
    await pass(seconds);
    return sent.slice(before).filter(({ channel }) => channel === 'monitor').length;
  };

  assert.equal(await beats(15), 1);
  const { revision } = await context.store.get('');
  for (let minute = 0; minute < 3; minute++) assert.equal(await beats(60), 1);
  assert.equal((await context.store.get('')).revision, revision);

  await node('a', { state: 'active' });
  world.isHung = true;
  assert.equal(await beats(180), 0);
  world.isHung = false;
  assert.equal(await beats(5), 1);

  world.answer = (channel) => (channel === 'monitor' ? 'it answered 404' : undefined);
  assert.ok((await pass(200)).includes('+alert-channel/monitor alert_failed'));
  assert.ok(sent.every(({ channel, firing }) => channel !== 'monitor' || firing.length === 0));
});

test('problems that begin together get one alert, and one when they are over, also under another leader', async (t) => {
  const { elect, node, pass } = await bed(t);
  await node('a', { state: 'active' });
  assert.deepEqual(await pass(20), []);
  await node('b', { state: 'active' });
  assert.deepEqual(await pass(60), ['+node/a lost,+node/b lost']);
  await node('a', { state: 'failed' });
  await elect();
  assert.deepEqual(await pass(200), []);
  for (const id of ['a', 'b']) await node(id);
  await elect();
  assert.deepEqual([await pass(50), await pass(200)], [[], ['-node/a lost,-node/b lost']]);
});

test('a short problem gets no alert, one that flaps gets one, and another when it stays critical', async (t) => {
  const { pass, service } = await bed(t);
  const all: string[] = [];
  const step = async (seconds: number, ready: number, reason?: string): Promise<void> => {
    await service(ready, reason);
    all.push(...(await pass(seconds)));
  };
  await step(50, 1, 'no_node');
  await step(100, 2);
  assert.equal(all.length, 0);
  for (const reason of ['no_node', 'bound', 'pinned', 'no_node']) {
    await step(20, 1, reason);
    await step(20, 2);
  }
  await step(20, 0, 'no_node');
  await step(20, 1, 'no_node');
  assert.equal(all.length, 1);
  await step(200, 0, 'no_node');
  await step(200, 2);
  assert.deepEqual(all, ['+service/web', '+service/web', '-service/web']);
});

test('an alert that was sent but not recorded is repeated with its id, and a deposed leader sends no new one', async (t) => {
  const { context, elect, node, pass, sent, world } = await bed(t);
  await node('a', { state: 'active' });
  await putAs(context, 'leader', 'another');
  assert.deepEqual(await pass(200), []);
  await elect();
  world.answer = () => void (world.term = {});
  while (sent.length === 0) await pass(5);
  world.answer = () => undefined;
  await pass(200);
  assert.deepEqual(sent, [sent[0], sent[0]]);
});

test('a failing channel is retried with growing pauses, and the other channel gets an alert about it', async (t) => {
  const { add, context, node, pass, sent, world } = await bed(t);
  await add('other');
  world.answer = (channel) => (channel === 'ops' ? 'it answered 500' : undefined);
  await node('a', { state: 'active' });
  await pass(300);
  const of = (name: string) => sent.filter(({ channel }) => channel === name);
  assert.deepEqual([of('ops').length, new Set(of('ops').map(({ id }) => id)).size], [6, 1]);
  assert.match(of('other')[1]?.firing[0]?.message ?? '', /it answered 500/);
  world.answer = () => undefined;
  await settle(context, collect(testAlertChannel(context, { name: 'ops' })));
  assert.deepEqual(await pass(200), ['+node/a lost', '-alert-channel/ops alert_failed']);
  await deleteAlertChannel(context, { name: 'ops' });
  await pass(15);
  assert.equal((await context.store.get(keyOf('demo', 'alert-state', 'ops'))).kv, undefined);
});

test('an alert whose text the receiver always refuses arrives without it, and so do later alerts', async (t) => {
  const { node, pass, sent, world } = await bed(t);
  world.answer = (_channel, alert) => (JSON.stringify(alert).includes('lottery') ? 'it answered 550' : undefined);
  await node('a', { conditions: [{ type: 'odd', reason: 'x', message: 'lottery', since }] });
  await pass(100);
  await node('b', { state: 'active' });
  assert.deepEqual((await pass(400)).slice(-2), ['+node/a odd', '+node/b lost']);
  assert.equal(sent.at(-2)?.id, sent[0]?.id);
});

test('a test without a leader says so every ten seconds, until it times out', async () => {
  const context = opContext();
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'dev', created_at: since });
  await addAlertChannel(context, { name: 'ops', format: 'json', url: 'https://hooks.example/x' });
  const said: string[] = [];
  const testing = async (): Promise<void> => {
    for await (const { message } of testAlertChannel(context, { name: 'ops' })) said.push(message);
  };
  const ended = assert.rejects(testing(), { code: 'timeout' });
  for (let step = 0; step < 300; step++) await context.clock.advance(100);
  await settle(context, ended);
  assert.deepEqual([said.length, said[1]], [12, 'waiting for a controller: none leads (110 s left)']);
});

test('a full store gets its alert, although the state cannot be written', async (t) => {
  const { pass, world } = await bed(t);
  world.isFull = true;
  assert.deepEqual(await pass(200), ['+store store_full']);
  world.isFull = false;
  assert.deepEqual(await pass(200), ['-store store_full']);
});

test('a node with many conditions and invalid reports takes few places, and its texts are single short lines', async (t) => {
  const { context, node, pass, sent } = await bed(t);
  const conditions = Array.from({ length: 64 }, (_, at) => ({
    type: `c${at}`,
    reason: 'x',
    message: 'a\r\n\u202e'.repeat(500),
    since,
  }));
  await node('a', { conditions });
  for (let at = 0; at < 30; at++) await putAs(context, keyOf('demo', 'instance-report', 'a', 'web', `i${at}`), 'junk');
  await pass(100);
  assert.deepEqual(
    sent.map(({ firing_count: count }) => count),
    [9],
  );
  for (const { message } of sent[0]?.firing ?? []) assert.match(message, /^[^\r\n\u202e]{1,300}$/);
});

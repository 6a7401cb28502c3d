// What the leader does with a node that writes much, with an in-memory store and a simulated clock.
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { createController } from '#controller/controller.ts';
import type { Node, ServiceInstance } from '#model/core/generated.ts';
import { keyOf, prefixOf, reportedKeyOf, reportsPrefix } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { suspensionOf } from '#plan/store/suspension.ts';
import { shareBytes, shareWindowMs } from '#plan/store/share-limits.ts';
import type { Files } from '#platform/ports.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import { silentLog } from '#platform/silent-log.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { putWithLease } from '#store/testing/helpers.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import type { NodeUsers } from './node-shares.ts';

const clusterId = 'test';
const nodeKey = keyOf(clusterId, 'node', 'a');
const own = (path: string): string => reportsPrefix(clusterId, 'a') + path;
const large = 'x'.repeat(1_000_000);
const nothing = () => Promise.resolve(undefined);
const files: Files = {
  read: nothing,
  write: nothing,
  remove: nothing,
  rename: nothing,
  list: () => Promise.resolve([]),
};

/**
 * Two controllers, of which the first leads, and the node `a`. `hasPermissions`: whether the store can refuse a node.
 */
async function startCluster(t: TestContext, hasPermissions = true) {
  const clock = new SimulatedClock();
  const server = new MemoryStore(clock);
  const hand = server.client('hand');
  const put = (key: string, value: object | string) =>
    hand.transact([], [{ type: 'put', key, value: typeof value === 'string' ? value : JSON.stringify(value) }]);
  await put(keyOf(clusterId, 'cluster'), {
    cluster_id: clusterId,
    environment: 'test',
    created_at: timestamp(0),
    uid: 'uid00000',
  });
  await put(nodeKey, { node_id: 'a', ip: '10.0.0.1', machine_id: 'm' });
  await putWithLease(hand, keyOf(clusterId, 'liveness', 'a'), {
    session: 's',
    agent_uid: 'u',
    machine_id: 'm',
    boot_id: 'b',
    version: '1',
  });
  let mayWrite = true;
  const users: NodeUsers = {
    sync: (nodes, onDone) => {
      const before = mayWrite;
      mayWrite = !hasPermissions || nodes.some(({ isSuspended }) => !isSuspended);
      if (mayWrite !== before) onDone();
    },
    isRefused: () => !mayWrite,
  };
  const start = async (name: string) => {
    const ports = { store: server.client(name), clock, random: seededRandom(1), log: silentLog, files, users };
    const controller = await createController(ports, { clusterId, name });
    await clock.advance(1000);
    return controller;
  };
  const controllers = [await start('one'), await start('two')];
  t.after(() => Promise.all(controllers.map((controller) => controller.close())));
  return {
    clock,
    server,
    hand,
    put,
    stopLeader: () => controllers.shift()?.close(),
    mayWrite: () => mayWrite,
    node: async () => JSON.parse((await hand.get(nodeKey)).kv?.value ?? '') as Node,
    keys: async () => (await hand.list(own(''))).kvs.map(({ key }) => key),
    /** Writes until the node may not, at most 40 times. Returns how often. */
    flood: async (keyAt: (at: number) => string, value = large): Promise<number> => {
      let at = 0;
      for (; at < 40; at++) {
        if (!mayWrite) break;
        await put(keyAt(at), value);
        await clock.advance(10);
      }
      await clock.advance(3000);
      return at;
    },
  };
}

const attacks: [name: string, keyAt: (at: number) => string, writes: number][] = [
  ['overwrites one key', () => own('node'), 17],
  ['writes unknown keys', (at) => own(`junk/${at}`), 13],
  ['overwrites its liveness', () => keyOf(clusterId, 'liveness', 'a'), 5],
  ['writes a key that is no text', () => own('\uFFFD'), 1],
];
for (const [name, keyAt, writes] of attacks)
  test(`a node that ${name} is suspended and loses its keys; after it is resumed, it has a new share with any leader`, async (t) => {
    const { clock, flood, hand, keys, mayWrite, node, put, stopLeader } = await startCluster(t);
    assert.equal(await flood(keyAt), writes);
    assert.ok(suspensionOf(await node()));
    assert.deepEqual([await keys(), (await hand.list(prefixOf(clusterId, 'liveness'))).kvs], [[], []]);
    assert.ok((await hand.get(keyOf(clusterId, 'event', 'node', 'a', 'suspended'))).kv);
    await clock.advance(90_000);
    assert.deepEqual([mayWrite(), suspensionOf(await node())?.type], [false, 'suspended']);
    await put(nodeKey, { ...(await node()), conditions: [] });
    await put(keyAt(0).replace('\uFFFD', 'x'), large);
    await clock.advance(1000);
    await stopLeader();
    await clock.advance(3000);
    assert.deepEqual([mayWrite(), suspensionOf(await node())], [true, undefined]);
  });

test('a node that adds keys slowly is suspended too, even if nothing can be recorded in a full store', async (t) => {
  const { clock, mayWrite, node, put, server } = await startCluster(t);
  await put(keyOf(clusterId, 'service', 'web'), 'broken');
  // The reports of assigned instances are never deleted.
  for (let at = 0; at < 17; at++) await put(keyOf(clusterId, 'assignment', 'a', 'web', `web-${at}`), 'broken');
  for (let at = 0; at < 16; at++) await put(own(`instances/web/web-${at}`), large);
  await clock.advance(shareWindowMs / 4);
  assert.ok(mayWrite());
  await put(own('instances/web/web-16'), large);
  server.setFull(true);
  await clock.advance(3000);
  assert.deepEqual([mayWrite(), suspensionOf(await node())], [false, undefined]);
  server.setFull(false);
  await clock.until(async () => suspensionOf(await node()) !== undefined, 60_000, 'the condition');
});

test('in a store without permissions, no node is called suspended', async (t) => {
  const { flood, keys, node } = await startCluster(t, false);
  assert.equal(await flood(() => own('node')), 40);
  assert.deepEqual([suspensionOf(await node()), await keys()], [undefined, [own('node')]]);
});

test('a node cannot report that it is suspended, and its keys are deleted with its record', async (t) => {
  const { clock, hand, keys, mayWrite, put } = await startCluster(t);
  const now = timestamp(clock.now());
  await put(own('node'), {
    last_heartbeat: now,
    conditions: [{ type: 'suspended', reason: 'suspended', message: '', since: now }],
  });
  await put(own('junk'), '');
  await clock.advance(1000);
  assert.deepEqual([mayWrite(), (await keys()).length], [true, 2]);
  await hand.transact([], [{ type: 'delete', key: nodeKey }]);
  await clock.advance(1000);
  assert.deepEqual([await keys(), (await hand.list(prefixOf(clusterId, 'liveness'))).kvs], [[], []]);
});

test('the oldest output of a node is deleted before it exceeds the share', async (t) => {
  const { clock, keys, mayWrite, put } = await startCluster(t);
  const output = (at: number): string => reportedKeyOf(clusterId, 'a', 'job-output', 'job', 'run', `${100 + at}`);
  await put(keyOf(clusterId, 'job-run', 'job', 'run'), 'broken');
  for (let at = 0; at < 40; at++) {
    await put(output(at), large);
    await clock.advance(30_000);
  }
  const left = await keys();
  assert.ok(mayWrite() && left.length >= 8 && left.length <= 12, `${left.length}`);
  assert.deepEqual(
    left,
    Array.from(left, (_, at) => output(40 - left.length + at)),
  );
});

test('reports make no record large, and their copies wait when they have used up the share', async (t) => {
  const { clock, hand, node, put } = await startCluster(t);
  await put(keyOf(clusterId, 'service', 'web'), {
    name: 'web',
    ports: { http: 80 },
    protocol: 'http',
    run: { image: 'app:1' },
    replicas: 20,
  });
  await clock.advance(1000);
  const instances = async () => (await hand.list(prefixOf(clusterId, 'instance'))).kvs;
  const details = (count: number) =>
    Object.fromEntries(Array.from({ length: count }, (_, at) => [`d${at}`, 'x'.repeat(2000)]));
  const since = timestamp(clock.now());
  for (const [at, { value }] of (await instances()).entries()) {
    const report = { state: 'ready', reported_at: timestamp(0), reason_details: details(at === 0 ? 32 : 4) };
    await put(own(`instances/web/${(JSON.parse(value) as ServiceInstance).instance_id}`), report);
  }
  const conditions = [0, 32].map((count) => ({
    type: `c${count}`,
    reason: 'c',
    message: '',
    since,
    details: details(count),
  }));
  await put(own('node'), {
    last_heartbeat: since,
    conditions,
    capacity: { more: large.slice(0, 1000) },
    policy: { more: large },
  });
  await clock.advance(1000);
  const { capacity, conditions: copied, policy } = await node();
  assert.deepEqual([capacity, copied?.map(({ type }) => type), policy], [undefined, ['c0'], undefined]);
  assert.ok((await instances()).every(({ value }) => value.includes('"ready"') && value.length < 10_000));
  // Each of these small reports changes the heartbeat of all instances.
  for (let at = 1; at <= 200; at++) {
    await put(own('node'), { last_heartbeat: timestamp(clock.now() + at * 600_000) });
    await clock.advance(100);
  }
  const bytes = (await instances()).reduce((sum, { value, version }) => sum + value.length * version, 0);
  assert.ok(bytes > shareBytes.states / 2 && bytes < shareBytes.states * 1.1, `${bytes}`);
  await put(own('node'), { last_heartbeat: since, api_port: 7 });
  await clock.until(async () => (await node()).api_port === 7, 60_000, 'the copy');
});

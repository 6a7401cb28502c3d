// Tests how the leader copies the reports of agents, with an in-memory store and a simulated clock.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { silentLog } from '#platform/silent-log.ts';
import type { Files } from '#platform/ports.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import type { Run, ServiceInstance, ServiceStatus } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { putWithLease } from '#store/testing/helpers.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { createController } from './controller.ts';

const clusterId = 'test';
const key = (...args: [Parameters<typeof keyOf>[1], ...string[]]): string => keyOf(clusterId, ...args);
const noFiles: Files = {
  read: () => Promise.resolve(undefined),
  write: () => Promise.resolve(),
  remove: () => Promise.resolve(),
  rename: () => Promise.resolve(),
  list: () => Promise.resolve([]),
};

/** A leader that has placed the instances of `web` on the only node, `a`. */
async function leading(run: Run, replicas: number) {
  const clock = new SimulatedClock();
  const server = new MemoryStore(clock);
  const hand = server.client('hand');
  const put = (path: string, record: object) =>
    hand.transact([], [{ type: 'put', key: path, value: JSON.stringify(record) }]);
  await put(key('cluster'), {
    cluster_id: clusterId,
    environment: 'test',
    created_at: '2026-01-01T00:00:00.000Z',
    uid: 'uid00000',
  });
  const addNode = async (id: string, ip: string): Promise<void> => {
    await put(key('node', id), { node_id: id, ip, machine_id: id });
    const session = {
      session: '0123456789abcdef',
      agent_uid: '0123456789abcdef',
      machine_id: id,
      boot_id: 'b',
      version: '1',
    };
    await putWithLease(hand, key('liveness', id), session);
  };
  await addNode('a', '10.0.0.1');
  await put(key('service', 'web'), { name: 'web', ports: { http: 8080 }, protocol: 'http', run, replicas });
  const passes: number[] = [];
  const store = server.client('one');
  const watch = store.watch.bind(store);
  // A slow watch shows the controller's own writes only after its plan.
  store.watch = (prefix, from, handlers) =>
    watch(prefix, from, { ...handlers, onEvents: (...seen) => void clock.after(10, () => handlers.onEvents(...seen)) });
  const controller = await createController(
    { store, clock, random: seededRandom(1), log: silentLog, files: noFiles },
    { clusterId, name: 'one', observer: { onPass: ({ actions }) => passes.push(actions) } },
  );
  const instances = async () => (await hand.list(prefixOf(clusterId, 'instance', 'web'))).kvs;
  await clock.until(async () => (await instances()).length === replicas, 10_000, 'the instances');
  await clock.advance(1000);
  return { addNode, clock, controller, hand, instances, passes, put };
}

test('the leader copies many reports in one transaction, and acts on them in the same pass', async () => {
  const { clock, controller, hand, instances, passes } = await leading({ image: 'app:1' }, 5);
  const before = passes.length;
  const at = timestamp(clock.now());
  const reports = (await instances()).map(({ value }) => {
    const { instance_id: id } = JSON.parse(value) as ServiceInstance;
    return {
      type: 'put' as const,
      key: key('instance-report', 'a', 'web', id),
      value: JSON.stringify({ state: 'ready', reported_at: at }),
    };
  });
  const heartbeat = {
    type: 'put' as const,
    key: key('node-report', 'a'),
    value: JSON.stringify({ last_heartbeat: at }),
  };
  await hand.transact([], [...reports, heartbeat]);
  await clock.advance(50);

  const copies = await instances();
  assert.deepEqual(
    copies.map(({ value }) => (JSON.parse(value) as ServiceInstance).state),
    Array(5).fill('ready'),
  );
  assert.equal(new Set(copies.map(({ modRevision }) => modRevision)).size, 1, 'one transaction');
  const { kv } = await hand.get(key('service-status', 'web'));
  assert.equal((JSON.parse(kv?.value ?? '{}') as ServiceStatus).ready, 5);
  assert.ok((passes[before] ?? 0) > 0, 'the first pass after the reports already acts on them');
  await controller.close();
});

test('the pass that copies the last report of an instance knows the data in it', async () => {
  const { addNode, clock, controller, instances, put } = await leading({ image: 'app:1', image_volumes: 'web' }, 1);
  const placed = async () => (await instances()).map(({ value }) => JSON.parse(value) as ServiceInstance);
  const [{ instance_id: id } = assert.fail()] = await placed();
  const at = timestamp(clock.now());
  await put(key('node-report', 'a'), { last_heartbeat: at });
  await addNode('b', '10.0.0.2');
  await put(key('node', 'a'), { node_id: 'a', ip: '10.0.0.1', machine_id: 'a', intent: 'draining' });
  await clock.until(async () => (await placed())[0]?.desired !== 'running', 10_000, 'the drain');
  await put(key('instance-report', 'a', 'web', id), {
    state: 'gone',
    written_volumes: ['web.at.data_0'],
    reported_at: at,
  });
  await clock.until(
    async () => (await placed()).some((instance) => instance.instance_id !== id),
    10_000,
    'the successor',
  );
  assert.deepEqual(
    (await placed()).map(({ node_id: node }) => node),
    ['a'],
  );
  await controller.close();
});

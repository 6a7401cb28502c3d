// Tests how the leader copies the reports of agents, with an in-memory store and a simulated clock.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/time/clock.ts';
import { silentLog } from '#platform/silent-log.ts';
import type { Files } from '#platform/ports.ts';
import { seededRandom } from '#platform/random.ts';
import type { ServiceInstance, ServiceStatus } from '#model/generated.ts';
import { keyOf, prefixOf } from '#model/keys.ts';
import { timestamp } from '#model/time.ts';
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

test('the leader copies many reports in one transaction, and acts on them in the same pass', async () => {
  const clock = new SimulatedClock();
  const server = new MemoryStore(clock);
  const hand = server.client('hand');
  const put = (path: string, record: object) => hand.transact([], [{ type: 'put', key: path, value: JSON.stringify(record) }]);
  await put(key('cluster'), { cluster_id: clusterId, environment: 'test', created_at: '2026-01-01T00:00:00.000Z', uid: 'uid00000' });
  await put(key('node', 'a'), { node_id: 'a', ip: '10.0.0.1', machine_id: 'm' });
  const session = { session: '0123456789abcdef', agent_uid: '0123456789abcdef', machine_id: 'm', boot_id: 'b', version: '1' };
  await putWithLease(hand, key('liveness', 'a'), session);
  await put(key('service', 'web'), { name: 'web', ports: { http: 8080 }, protocol: 'http', run: { image: 'app:1' }, replicas: 5 });
  const passes: number[] = [];
  const controller = await createController(
    { store: server.client('one'), clock, random: seededRandom(1), log: silentLog, files: noFiles },
    { clusterId, name: 'one', observer: { onPass: ({ actions }) => passes.push(actions) } },
  );
  const instances = async () => (await hand.list(prefixOf(clusterId, 'instance', 'web'))).kvs;
  await clock.until(async () => (await instances()).length === 5, 10_000, 'five instances');
  await clock.advance(1000);

  const [before, at] = [passes.length, timestamp(clock.now())];
  const reports = (await instances()).map(({ value }) => {
    const { instance_id: id } = JSON.parse(value) as ServiceInstance;
    return {
      type: 'put' as const,
      key: key('instance-report', 'a', 'web', id),
      value: JSON.stringify({ state: 'ready', reported_at: at }),
    };
  });
  const heartbeat = { type: 'put' as const, key: key('node-report', 'a'), value: JSON.stringify({ last_heartbeat: at }) };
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

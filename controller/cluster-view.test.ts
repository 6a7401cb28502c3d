import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { continueAfterExceptions } from '#platform/exceptions.ts';
import { silentLog } from '#platform/silent-log.ts';
import type { KeyValue } from '#platform/ports.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import type { ServiceInstance } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { reasonFields, type ReasonFields, reasonOf } from '#model/explain/reasons.ts';
import { ClusterView } from './cluster-view.ts';

const clusterId = 'test';
const kvOf = (name: string, value: () => string): KeyValue => ({
  key: keyOf(clusterId, 'service', name),
  createRevision: 1,
  modRevision: 1,
  version: 1,
  lease: '0',
  get value() {
    return value();
  },
});

test('a record that causes an exception does not affect others, and is in the next plan', () => {
  continueAfterExceptions(silentLog);
  const view = new ClusterView(clusterId, { clock: new SimulatedClock(), random: seededRandom(1), log: silentLog });
  const record = (name: string) => JSON.stringify({ name, protocol: 'http', ports: { http: 8080 } });
  let reads = 0;
  const bad = kvOf('bad', () => (reads++ === 0 ? assert.fail('oops') : record('bad')));
  const good = kvOf('good', () => record('good'));
  view.apply({ changes: [bad, good].map((after) => ({ key: after.key, after })) });
  assert.deepEqual([...view.tables.services.keys()], ['good']);
  assert.deepEqual([...view.snapshot(1).tables.services.keys()].sort(), ['bad', 'good']);
});

test("only the port that an agent reports as in use is avoided, never a number in the reason's text", () => {
  const avoided = (reason: ReasonFields): number[] => {
    const view = new ClusterView(clusterId, { clock: new SimulatedClock(), random: seededRandom(1), log: silentLog });
    const instance: ServiceInstance = {
      instance_id: 'web-0',
      service: 'web',
      node_id: 'a',
      ip: '10.0.0.1',
      port: 20_000,
      state: 'unhealthy',
      ...reason,
    };
    const after = { ...kvOf('x', () => JSON.stringify(instance)), key: keyOf(clusterId, 'instance', 'web', 'web-0') };
    view.apply({ changes: [{ key: after.key, after }] });
    return [...view.snapshot(1).memory.avoidedPorts.values()].flatMap((ports) => [...ports.keys()]);
  };
  const problem = 'could not start example/web@sha256:41ab: Bind for 10.0.0.1:20003 failed: port is already allocated';
  assert.deepEqual(avoided(reasonFields(reasonOf('port_taken', { port: 20_003, problem }))), [20_003]);
  assert.deepEqual(avoided({ reason: `port_taken: ${problem}` }), [], 'a text without a code');
  assert.deepEqual(
    avoided({ reason: 'port_lost: :80', reason_code: 'port_lost', reason_details: { port: 80 } }),
    [],
    'a newer agent',
  );
});

test('an instance that has restarted between two reports is ready only since the second one', async () => {
  const clock = new SimulatedClock();
  const view = new ClusterView(clusterId, { clock, random: seededRandom(1), log: silentLog });
  const key = keyOf(clusterId, 'instance', 'web', 'web-0');
  const readyForMs = async (more: Partial<ServiceInstance>): Promise<number> => {
    await clock.advance(1000);
    const instance = {
      instance_id: 'web-0',
      service: 'web',
      node_id: 'a',
      ip: '10.0.0.1',
      port: 20_000,
      state: 'ready',
      ...more,
    };
    view.apply({ changes: [{ key, after: { ...kvOf('x', () => JSON.stringify(instance)), key } }] });
    return clock.monotonic() - (view.snapshot(1).memory.readySinceMs.get(key) ?? NaN);
  };
  const times = [
    await readyForMs({}),
    await readyForMs({}),
    await readyForMs({ restarts: 1 }),
    await readyForMs({ restarts: 1 }),
  ];
  assert.deepEqual(times, [0, 1000, 0, 1000]);
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { continueReading, nodeLoadBetween, parseNodeLoad, type Reading, type Sample, type Usage } from './usage.ts';

const node: Reading = { run: 'node', read: {}, usage: {} };

function sample(atMs: number, instances: Readonly<Record<string, Reading>>): Sample {
  const named = Object.entries(instances).map(
    ([id, reading]) => [id, { service: 'web', instanceId: id, resources: {}, ...reading }] as const,
  );
  return { atMs, node, disks: [], instances: new Map(named) };
}

const reading = (usage: Usage, run = 'first'): Reading => continueReading(undefined, run, usage);

function loadsOf(before: Sample, after: Sample): Record<string, object> {
  const { instances } = nodeLoadBetween(before, after, {});
  return Object.fromEntries(
    instances.map(({ instance_id: id, resources: _, service: _service, ...load }) => [id, load]),
  );
}

test('a rate is the average between two readings', () => {
  const before = sample(1000, { a: reading({ cpuS: 10, receivedBytes: 100, memoryBytes: 7 }) });
  const after = sample(3000, { a: reading({ cpuS: 11, receivedBytes: 500, memoryBytes: 8 }) });
  assert.deepEqual(loadsOf(before, after), {
    a: { cpu_millicores: 500, network_received_bytes_per_s: 200, memory_bytes: 8 },
  });
});

test('the rates of a new or restarted instance are unknown, not zero, and a removed instance has none', () => {
  const before = sample(0, { restarted: reading({ cpuS: 1 }), gone: reading({ cpuS: 1 }) });
  const after = sample(2000, {
    restarted: reading({ cpuS: 2 }, 'second'),
    new: reading({ cpuS: 100, memoryBytes: 5 }),
  });
  assert.deepEqual(loadsOf(before, after), { restarted: {}, new: { memory_bytes: 5 } });
});

test('without time between two readings, or after a counter that fell, there is no rate', () => {
  const one = reading({ cpuS: 1 });
  const two = reading({ cpuS: 2 });
  assert.deepEqual(loadsOf(sample(5000, { a: one }), sample(5000, { a: two })), { a: {} });
  assert.deepEqual(loadsOf(sample(5000, { a: one }), sample(4000, { a: two })), { a: {} });
  assert.deepEqual(loadsOf(sample(0, { a: two }), sample(2000, { a: one })), { a: {} });
});

test('the counters of a run never fall, and begin again with the next run', () => {
  let last = reading({ cpuS: 10, memoryBytes: 9 });
  const next = (cpuS: number, run = 'first'): number | undefined =>
    (last = continueReading(last, run, { cpuS, memoryBytes: 1 })).usage.cpuS;
  assert.deepEqual([next(12), next(4), next(5), next(7)], [12, 12, 13, 15]);
  assert.equal(last.usage.memoryBytes, 1);
  assert.equal(next(2, 'second'), 2);
});

test('of the answer of an agent, only values of the right type count', () => {
  const load = {
    cpu_millicores: 5,
    resources: { memory_bytes: 9 },
    disks: [{ path: '/', used_bytes: 1, free_bytes: 2 }],
  };
  const instance = { service: 'web', instance_id: 'web-0', resources: {}, memory_bytes: 3 };
  assert.deepEqual(parseNodeLoad({ ...load, instances: [instance] }), { ...load, instances: [instance] });
  const wrong = [
    null,
    5,
    { service: 'web' },
    { ...instance, service: 'x'.repeat(1e6) },
    { ...instance, memory_bytes: -1, cpu_millicores: '7', extra: 1 },
  ];
  assert.deepEqual(parseNodeLoad({ cpu_millicores: null, resources: 'x', disks: [{ path: '/' }], instances: wrong }), {
    resources: {},
    disks: [],
    instances: [{ service: 'web', instance_id: 'web-0', resources: {} }],
  });
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { usageRowsOf } from './rows.ts';
import type { InstanceLoad, NodeLoad } from './usage.ts';

function instance(id: string, load: Partial<InstanceLoad>): InstanceLoad {
  return { service: id.split('-')[0] ?? '', instance_id: id, resources: {}, ...load };
}

function node(
  nodeId: string,
  instances: InstanceLoad[],
  load: Partial<NodeLoad> = {},
): { nodeId: string; load: NodeLoad } {
  return { nodeId, load: { resources: {}, disks: [], ...load, instances } };
}

const limit = { resources: { memory_bytes: 1000 } };

test('a service has the sums of its instances, and the limit that one of them is nearest to', () => {
  const rows = usageRowsOf('services', [
    node('a', [
      instance('web-0', { cpu_millicores: 10, memory_bytes: 100, ...limit }),
      instance('db-0', { cpu_millicores: 300 }),
    ]),
    node('b', [instance('web-1', { cpu_millicores: 20, memory_bytes: 950, ...limit })]),
  ]);
  assert.deepEqual(rows, [
    { service: 'db', instances: 1, cpu_millicores: 300, resources: {}, shares: {} },
    {
      service: 'web',
      instances: 2,
      cpu_millicores: 30,
      memory_bytes: 1050,
      resources: { memory_bytes: 1000 },
      shares: { memory_bytes: 0.95 },
    },
  ]);
});

test('a sum with an unknown value is unknown, and comes last', () => {
  const rows = usageRowsOf('services', [
    node('a', [
      instance('new-0', { cpu_millicores: 900, ...limit }),
      instance('new-1', {}),
      instance('idle-0', { cpu_millicores: 0 }),
    ]),
  ]);
  assert.deepEqual(rows, [
    { service: 'idle', instances: 1, cpu_millicores: 0, resources: {}, shares: {} },
    { service: 'new', instances: 2, resources: { memory_bytes: 1000 }, shares: {} },
  ]);
});

test('nodes and instances are sorted by processor time, then by memory', () => {
  const nodes = [
    node('a', [instance('web-0', { cpu_millicores: 1 })], { cpu_millicores: 500, resources: { cpu_millicores: 2000 } }),
    node('b', [instance('web-1', { cpu_millicores: 1, memory_bytes: 5 }), instance('web-2', { cpu_millicores: 7 })], {
      cpu_millicores: 600,
    }),
  ];
  assert.deepEqual(
    usageRowsOf('nodes', nodes).map(({ instances, node_id, shares }) => [node_id, instances, shares.cpu_millicores]),
    [
      ['b', 2, undefined],
      ['a', 1, 0.25],
    ],
  );
  assert.deepEqual(
    usageRowsOf('instances', nodes).map(({ instance_id, node_id }) => `${instance_id} ${node_id}`),
    ['web-2 b', 'web-1 b', 'web-0 a'],
  );
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { mostLoaded } from './load.ts';

test('of many nodes, the failed one and those with the fullest CPU, memory or disk are selected, in their order', () => {
  const usages = new Map([
    ['idle', { shares: { cpu_millicores: 0.5, memory_bytes: 0.5 } }],
    ['cpu', { shares: { cpu_millicores: 0.7 } }],
    ['disk', { shares: {}, disks: [{ path: '/', used_bytes: 9, free_bytes: 1 }] }],
    ['memory', { shares: { memory_bytes: 0.8 } }],
  ]);
  const active = ['unmeasured', ...usages.keys()].map((id) => ({ node_id: id, state: 'active' as const }));
  const nodes = [...active, { node_id: 'failed', state: 'failed' as const }];
  const select = (count: number) => mostLoaded(nodes, usages, count).map(({ node_id: id }) => id);
  assert.deepEqual(select(4), ['cpu', 'disk', 'memory', 'failed']);
  assert.deepEqual(select(2), ['disk', 'failed']);
});

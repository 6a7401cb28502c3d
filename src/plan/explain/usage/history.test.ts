import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseHistory, sumHistories } from './history.ts';

test('histories of different lengths end together, and a sum with an unknown part is unknown', () => {
  const [small, large] = [1, 10].map((amount) => ({ cpu_millicores: amount, memory_bytes: amount }));
  const sums = sumHistories([
    parseHistory({ history: [small, null, small, small] }),
    parseHistory({ history: [{ memory_bytes: 10 }, large] }),
  ]);
  assert.equal(sums.length, 61);
  assert.deepEqual(sums.slice(-5), [{}, small, {}, { memory_bytes: 11 }, { cpu_millicores: 11, memory_bytes: 11 }]);
});

test('an agent can send only amounts, and only those of an hour', () => {
  assert.deepEqual(parseHistory({ history: 'all' }), []);
  assert.deepEqual(parseHistory({ history: [7, { cpu_millicores: -1, memory_bytes: '<b>', at: 1 }] }), [{}, {}]);
  assert.equal(parseHistory({ history: Array.from({ length: 1000 }, () => null) }).length, 61);
});

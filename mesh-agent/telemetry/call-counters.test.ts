import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Registry } from 'prom-client';
import { CallTally } from './call-counters.ts';

test('calls to ever new targets are counted in a bounded number of series, and another source still gets its own', async () => {
  const registry = new Registry();
  const tally = new CallTally();
  tally.register(registry, 'requests', 'seconds');
  for (let at = 0; at < 12_000; at++) tally.note('greedy', `name-${at}`, 'none', 'overloaded', undefined);
  tally.note('honest', 'web', 'mtls', 200, 1);

  const { values = [] } = (await registry.getSingleMetric('requests')?.get()) ?? {};
  assert.equal(values.length, 10_002);
  assert.deepEqual(values.slice(-2), [
    { labels: { source: 'greedy', target: '', mode: 'none', status: 'other' }, value: 2000 },
    { labels: { source: 'honest', target: 'web', mode: 'mtls', status: '200' }, value: 1 },
  ]);
});

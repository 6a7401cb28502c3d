import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf, reportedKeyOf } from '#model/core/keys.ts';
import { ShareUsages } from '#plan/store/suspension.ts';
import type { Guard, Store } from '#platform/ports.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { withWriteBudget } from './write-budget.ts';

const output = reportedKeyOf('prod', 'a', 'job-output', 'job', 'run', '0');
const value = 'x'.repeat(65_536);
const put = (store: Store, key: string, guards: Guard[] = []) => store.transact(guards, [{ type: 'put', key, value }]);

test('an agent that writes as fast as it can for hours, and restarts, stays within its share; without its budget it would not', async () => {
  const isEverOver = async (budgeted: typeof withWriteBudget): Promise<boolean> => {
    const clock = new SimulatedClock();
    const client = new MemoryStore(clock).client('a');
    const usages = new ShareUsages();
    let store: Store = client;
    for (let minute = 0; minute < 180; minute++) {
      if (minute % 60 === 0) store = budgeted(client, clock);
      let written = 0;
      for (; written < 1000 && (await put(store, output).catch(() => undefined)); written++)
        if (usages.note(output, { value, modRevision: 1 }, { isWrite: true, nowMs: clock.monotonic() })) return true;
      assert.ok(written > 0, 'the budget returns');
      await clock.advance(60_000);
    }
    return false;
  };
  assert.deepEqual([await isEverOver(withWriteBudget), await isEverOver((store) => store)], [false, true]);
});

test('failed writes cost nothing, and too much output stops neither states, liveness nor deletions', async () => {
  const clock = new SimulatedClock();
  const store = withWriteBudget(new MemoryStore(clock).client('a'), clock);
  for (let at = 0; at < 1000; at++) await put(store, output, [{ key: output, modRevision: 7 }]);
  await assert.rejects(Promise.all(Array.from({ length: 1000 }, () => put(store, output))), { code: 'store_full' });
  await put(store, keyOf('prod', 'node-report', 'a'));
  await put(store, keyOf('prod', 'liveness', 'a'));
  await store.transact([], [{ type: 'delete', key: output }]);
});

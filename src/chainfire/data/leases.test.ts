import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createScratch } from '#testing/scratch.ts';
import { openDatabase } from './database.ts';
import { responsiveTime, Leases } from './leases.ts';

test('a lease expires if no client keeps it alive, and stays if a client does', async (t) => {
  const scratch = await createScratch('chainfire-expiry');
  t.after(() => scratch.close());
  const data = await openDatabase(scratch.dir);
  t.after(() => data.close());
  let nowMs = 0;
  const leases = new Leases(data, () => nowMs);
  await data.root.transaction(() => [1n, 2n].map((id) => leases.grant(id, 15)));
  nowMs = 14_999;
  assert.deepEqual([leases.keepAlive(2n), leases.expired()], [15, []]);
  nowMs = 29_998;
  assert.deepEqual([leases.keepAlive(1n), leases.expired()], [0, [1n]]);
});

test('after a restart a lease has its remaining time, or its full time if a client keeps it alive', async (t) => {
  const scratch = await createScratch('chainfire-leases');
  t.after(() => scratch.close());
  const data = await openDatabase(scratch.dir);
  t.after(() => data.close());
  let nowMs = 0;
  const now = (): number => nowMs;
  const leases = new Leases(data, now);
  await data.root.transaction(() => {
    leases.grant(1n, 15);
    leases.grant(2n, 15);
  });
  nowMs = 5000;
  leases.keepAlive(2n);
  nowMs = 14_000;
  await data.root.transaction(() => leases.noteAll());
  leases.keepAlive(2n);
  const after = new Leases(data, now);
  assert.deepEqual([after.timeOf(1n)?.leftS, after.timeOf(2n)?.leftS], [1, 15]);
});

test('a user gets no more leases than the limit, even after a restart; controllers and other users do', async (t) => {
  const scratch = await createScratch('chainfire-owned-leases');
  t.after(() => scratch.close());
  const data = await openDatabase(scratch.dir);
  t.after(() => data.close());
  const before = new Leases(data, () => 0);
  await data.root.transaction(() => {
    for (let id = 1n; id <= 1000n; id++) before.grant(id, 15, 'node-a');
  });
  const leases = new Leases(data, () => 0);
  await data.root.transaction(() => {
    assert.throws(() => leases.grant(2000n, 15, 'node-a'), /too many leases/);
    leases.grant(2000n, 15, 'node-b');
    for (let id = 3000n; id <= 4000n; id++) leases.grant(id, 15);
    leases.remove(1n);
    leases.grant(1n, 15, 'node-a');
  });
});

test('time in which the server could not receive requests does not count', () => {
  let nowMs = 0;
  const heard = responsiveTime(() => nowMs);
  for (const [atMs, expected] of [
    [500, 500],
    [1000, 1000],
    [61_000, 2000],
    [61_500, 2500],
  ] as const) {
    nowMs = atMs;
    assert.equal(heard(), expected);
  }
});

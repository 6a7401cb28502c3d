import assert from 'node:assert/strict';
import { test } from 'node:test';
import { systemClock } from '#platform/time/clock.ts';
import type { Clock, Log } from '#platform/ports.ts';
import type { Act } from '#plan/core/cluster/actions.ts';
import { Refusals } from './handshake-refusals.ts';

const auditInto = (records: Act[]) => ({
  commit: (_: unknown, acts: readonly Act[]) =>
    Promise.resolve({ status: 'done' as const, revision: records.push(...acts) }),
  close: () => Promise.resolve(),
});
const log: Log = {
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined,
  child: () => log,
};

test('continuous refusals reach the audit log soon, in few records, and none is lost', async () => {
  let nowMs = 0;
  let due: { atMs: number; run: () => void } | undefined;
  const after: Clock['after'] = (delayMs, run) => {
    due = { atMs: nowMs + delayMs, run };
    return { cancel: () => undefined };
  };
  const records: Act[] = [];
  const refusals = new Refusals({
    audit: auditInto(records),
    log,
    clock: { ...systemClock, monotonic: () => nowMs, after },
  });
  const secondsOfDay = 86_400;
  for (let second = 0; second < secondsOfDay; second++) {
    nowMs = second * 1000;
    refusals.note({ actor: 'anonymous', action: 'token_refused', subject: '10.0.0.9', reason: 'wrong_token' });
    if (due && due.atMs <= nowMs) {
      due.run();
      await Promise.resolve();
    }
    if (second === 10) assert.equal(records.length, 1);
  }
  await refusals.flush();
  assert.ok(records.length < 80, `${records.length} records in a day`);
  assert.equal(
    records.reduce((sum, { count = 0 }) => sum + count, 0),
    secondsOfDay,
  );
});

test('the refusals of 1,000 users become few records, and none is lost', async () => {
  const records: Act[] = [];
  const clock = { ...systemClock, monotonic: () => 0, after: () => ({ cancel: () => undefined }) };
  const refusals = new Refusals({ audit: auditInto(records), log, clock });
  for (let at = 0; at < 1000; at++)
    refusals.noteAtOnce({ actor: `u${at}`, action: 'login_refused', subject: '10.0.0.9', reason: 'password' });
  await refusals.flush();
  assert.deepEqual([records.length, records.reduce((sum, { count = 0 }) => sum + count, 0)], [251, 1000]);
});

test("a user who varies its refused requests adds few records, and hides no other user's", async () => {
  const records: Act[] = [];
  const clock = { ...systemClock, monotonic: () => 0, after: () => ({ cancel: () => undefined }) };
  const refusals = new Refusals({ audit: auditInto(records), log, clock });
  for (let at = 0; at < 1000; at++)
    refusals.noteRequest({ actor: 'eve', subject: `stack/s${at}`, reason: `operation${at}` });
  refusals.noteRequest({ actor: 'bob', subject: 'stack/shop', reason: 'stackStatus' });
  await refusals.flush();
  assert.deepEqual([records.length, records.at(-2)?.count, records.at(-1)?.actor], [22, 980, 'bob']);
});

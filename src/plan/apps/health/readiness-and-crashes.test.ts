import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sentenceOf } from '#model/explain/reasons.ts';
import { healthOf } from '#model/apps/defaults.ts';
import {
  afterCrash,
  afterProbe,
  exitReason,
  firstProbeState,
  probePauseMs,
  sharedPauseMs,
} from './readiness-and-crashes.ts';
import { unit } from '#plan/loops/node/testing/fixtures.ts';

const health = {
  ...healthOf({ protocol: 'http' }),
  healthy_after: 2,
  unhealthy_after: 3,
  start_period_s: 10,
  interval_s: 5,
};
const pass = { ok: true } as const;
const fail = { ok: false, reason: 'no' } as const;

function probed(results: readonly (typeof pass | typeof fail)[], stepMs: number) {
  let state = firstProbeState('u', false, 0);
  for (const [at, result] of results.entries()) state = afterProbe(state, result, health, at * stepMs);
  return state;
}

test('an app is ready after several passes in a row, and unready after several failures in a row', () => {
  assert.equal(probed([pass], 1000).ready, false);
  assert.equal(probed([pass, fail, pass], 1000).ready, false);
  assert.equal(probed([pass, pass], 1000).ready, true);
  assert.equal(probed([pass, pass, fail, fail], 1000).ready, true);
  assert.equal(probed([pass, pass, fail, fail, pass, fail, fail], 1000).ready, true);
  assert.equal(probed([pass, pass, fail, fail, fail], 1000).ready, false);
});

test('failures within the start period do not count', () => {
  assert.equal(probed([fail, fail, fail, fail], 2000).failures, 0);
  assert.equal(probed([fail, fail, fail, fail, fail, fail, fail, fail], 2000).failures, 3);
  assert.equal(probed([fail], 1000).reason, 'no');
});

test('an app that was ready once has no start period any more', () => {
  const results = [pass, pass, fail, fail, fail, fail, fail];
  assert.deepEqual(
    { ready: probed(results, 500).ready, failures: probed(results, 500).failures },
    { ready: false, failures: 5 },
  );
});

test('the start period counts from the start of the unit, not from the start of the agent', () => {
  const adopted = firstProbeState('u', false, 0, 60_000);
  assert.equal(afterProbe(adopted, fail, health, 1000).failures, 1);
});

test('probes are frequent at first, and use the interval after the app is ready or late', () => {
  const start = firstProbeState('u', false, 0);
  assert.equal(probePauseMs({ ...start, probes: 1 }, health, 0), 50);
  assert.equal(probePauseMs({ ...start, probes: 9 }, health, 5000), 500);
  assert.equal(probePauseMs({ ...start, probes: 9 }, health, 10_000), 5000);
  assert.equal(probePauseMs({ ...start, ready: true }, health, 0), 5000);
});

test('a crash is counted once, however often the agent sees it', () => {
  const reason = exitReason(unit('a', { exitCode: 1 }));
  const first = afterCrash(undefined, unit('a', { state: 'exited', exitCode: 1 }), 1000, 0.5, reason);
  assert.equal(afterCrash(first, unit('a', { state: 'exited', exitCode: 1 }), 2000, 0.5, reason), first);
  const second = afterCrash(first, unit('a', { state: 'exited', exitCode: 1, startedAt: 2 }), 3000, 0.5, reason);
  assert.equal(second.failures, 2);
  assert.ok(second.retryAt - 3000 > first.retryAt - 1000);
});

test('the end of a unit has a code, with the exit code or the message of the engine', () => {
  assert.deepEqual(exitReason(unit('a', { exitCode: 3 })), { code: 'exited', details: { exit_code: 3 } });
  assert.deepEqual(exitReason(unit('a')), { code: 'exited', details: {} });
  assert.equal(
    sentenceOf(exitReason(unit('a', { state: 'exited', exitCode: 137, oomKills: 1 }))),
    'killed: its node ran out of memory',
  );
  const failed = exitReason(unit('a', { error: 'exec format error' }));
  assert.deepEqual(failed, { code: 'start_failed', details: { problem: 'exec format error' } });
});

test('probes with the same interval share five times in it, and none moves by more than a tenth', () => {
  const starts = Array.from({ length: 50 }, (_, at) => 100_500 + 100 * at);
  assert.equal(new Set(starts.map((nowMs) => nowMs + sharedPauseMs(5000, nowMs))).size, 5);
  for (const nowMs of starts) assert.ok(Math.abs(sharedPauseMs(5000, nowMs) - 5000) <= 500);
});

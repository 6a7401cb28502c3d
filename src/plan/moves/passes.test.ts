import assert from 'node:assert/strict';
import { test } from 'node:test';
import { blockBytes, firstPassState, isCopiedEnough, stateForPass, writeFlags } from './passes.ts';

test('a boot of either machine, a step of the clock or a lost state makes the next pass read every file', () => {
  const now = { bootedMs: 50_000, peerBoot: 'a' };
  const saved = stateForPass(firstPassState(90_000, 1), 100_000, now);
  assert.ok(saved.sinceMs > 90_000 && saved.sinceMs < 100_000);
  assert.equal(stateForPass(saved, 200_000, { ...now, bootedMs: 50_020 }), saved);
  for (const change of [{ peerBoot: 'b' }, { bootedMs: 190_000 }, { bootedMs: 45_000 }])
    assert.equal(stateForPass(saved, 200_000, { ...now, ...change }).sinceMs, 0);
  assert.equal(stateForPass(undefined, 200_000, now).sinceMs, 0);
});

test('live passes end when one is short, or hardly shorter than the previous one', () => {
  const passes = [[], [900], [60_000], [60_000, 8000], [60_000, 8000, 7000], [60_000, 8000, 1000]];
  assert.deepEqual(
    passes.map((tookMs) => isCopiedEnough(tookMs)),
    [false, true, false, false, true, true],
  );
});

test('blocks grow with the largest file, within the limit of rsync', () => {
  assert.deepEqual(
    [1, 2 ** 30, 2 ** 35, 2 ** 42].map((bytes) => blockBytes(bytes)),
    [8192, 8192, 32_768, 131_072],
  );
});

test('a sparse file is never written in place', () => {
  assert.deepEqual([writeFlags(true, true), writeFlags(false, true)], [['--partial', '--sparse'], ['--inplace']]);
});

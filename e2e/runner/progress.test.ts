import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findLeft, type Outcome, settingsOf, summarize } from './progress.ts';

const pass = (name: string, fields: Partial<Outcome> = {}): Outcome => ({
  name,
  files: [name],
  passed: true,
  seconds: 1,
  ...fields,
});
const fail = (name: string): Outcome => pass(name, { passed: false });
const files = ['a', 'b'];

const cases: [name: string, outcomes: Outcome[], left: string[], verdict: RegExp][] = [
  ['an interrupted run continues', [pass('a')], ['b'], /^NOT PASSED: of 2 files, 0 failed and 1 did not run/],
  ['a pass of each file ends the run', [pass('a'), pass('b')], [], /^PASSED: all 2 files$/],
  ['a process of several files counts for each', [pass('src/', { files })], [], /^PASSED/],
  ['a repeat replaces a failure', [pass('a'), fail('b'), pass('b')], [], /^PASSED/],
  ['a later failure replaces a pass', [pass('a'), pass('b'), fail('b')], ['b'], /^NOT PASSED: .* 1 failed and 0/],
];

for (const [name, outcomes, left, verdict] of cases) {
  test(name, () => {
    assert.deepEqual(findLeft(files, outcomes), left);
    assert.match(summarize(files, outcomes).split('\n').at(-1) ?? '', verdict);
  });
}

test('the summary has the slowest file first, and names one that both failed and passed', () => {
  const text = summarize(files, [pass('a'), fail('b'), pass('b', { seconds: 90 })]);
  assert.match(text, /^slowest:\n +90 s {2}b\n +1 s {2}a\n/);
  assert.match(text, /passed after a failure:\n {2}b\n/);
});

test('the settings have only the environment variables that change tests', () => {
  assert.equal(settingsOf({ REWORD: '1', HOME: '/root', SEED: '', SYSTEM: 'debian-12' }), 'SYSTEM=debian-12 REWORD=1');
});

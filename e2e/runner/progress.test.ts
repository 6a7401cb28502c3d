import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checks, leftOf, type Outcome, settingsOf, sinceStart, summaryOf, type Tree } from './progress.ts';

const pass = (name: string, fields: Partial<Outcome> = {}): Outcome => ({
  name,
  files: [name],
  settings: '',
  passed: true,
  seconds: 1,
  hasTreeChanged: false,
  ...fields,
});
const fail = (name: string): Outcome => pass(name, { passed: false });
const tree = (label: string, ...outcomes: Outcome[]): Tree => ({ label, starts: [], outcomes });
const begun = (label: string, ...outcomes: Outcome[]): Tree => ({ label, starts: [''], outcomes });
const tasksOf = (...files: string[]) => files.map((file) => ({ file, settings: '' }));
const summary = (...history: Tree[]): string => summaryOf(tasksOf('a', 'b'), sinceStart(history, ''), true);

const cases: [name: string, history: Tree[], leftForAll: string, leftForFailed: string, verdict: RegExp][] = [
  [
    'an interrupted run continues',
    [begun('c1', pass('a'))],
    'b',
    'b',
    /^NOT PASSED: of 2 files, 0 failed and 1 did not run/,
  ],
  [
    'a whole run on one tree is enough for a release',
    [begun('c1', pass('a'), pass('b'))],
    '',
    '',
    /tree of c1\. With make test-vm, that is enough for a release$/,
  ],
  [
    'a process of several files counts for each',
    [begun('c1', pass('src/', { files: ['a', 'b'] }))],
    '',
    '',
    /enough for a release$/,
  ],
  [
    'a failure stays after a commit',
    [tree('c2'), begun('c1', pass('a'), fail('b'))],
    'ab',
    'b',
    /^NOT PASSED: of 2 files, 1 failed and 0/,
  ],
  [
    'a repeat after a commit is enough for an issue',
    [tree('c2', pass('b')), begun('c1', pass('a'), fail('b'))],
    'a',
    '',
    /enough for an issue.* since c1/,
  ],
  [
    'a commit after a whole run is not tested',
    [tree('c2'), begun('c1', pass('a'), pass('b'))],
    'ab',
    '',
    /not on one unchanged tree/,
  ],
  ['a later failure replaces a pass', [begun('c1', pass('a'), pass('b'), fail('b'))], 'b', 'b', /^NOT PASSED/],
  [
    'a failure on a later commit replaces a pass',
    [tree('c2', fail('a')), begun('c1', pass('a'), pass('b'))],
    'ab',
    'a',
    /^NOT PASSED/,
  ],
  [
    'passes of a previous whole run do not count',
    [begun('c2', pass('a')), begun('c1', pass('a'), pass('b'))],
    'b',
    'b',
    /^NOT PASSED/,
  ],
  [
    'a pass with other settings does not count',
    [begun('c1', pass('a'), pass('b', { settings: 'REWORD=1' }))],
    'b',
    'b',
    /^NOT PASSED/,
  ],
  [
    'a pass on a changing tree is not enough for a release',
    [begun('c1', pass('a'), pass('b', { hasTreeChanged: true }))],
    'b',
    '',
    /not on one unchanged tree/,
  ],
  ['passes without a whole run do not count', [tree('c1', pass('a'), pass('b'))], 'ab', 'ab', /^NOT PASSED/],
  [
    'a whole run with other settings does not count',
    [{ ...tree('c1', pass('a')), starts: ['SYSTEM=debian-12'] }],
    'ab',
    'ab',
    /^NOT PASSED/,
  ],
];

for (const [name, history, all, failed, verdict] of cases) {
  test(name, () => {
    const left = (mode: 'all' | 'failed'): string =>
      leftOf(tasksOf('a', 'b'), sinceStart(history, ''), mode)
        .map(({ file }) => file)
        .join('');
    assert.deepEqual([left('all'), left('failed')], [all, failed]);
    assert.match(
      summary(...history)
        .split('\n')
        .at(-1) ?? '',
      verdict,
    );
  });
}

test('after a commit, the checks must run again', () => {
  assert.deepEqual(leftOf(tasksOf(checks), [tree('c2'), begun('c1', pass(checks))], 'failed'), tasksOf(checks));
});

test('a whole run on an uncommitted tree is not yet enough for a release', () => {
  assert.match(
    summaryOf(tasksOf('a'), [begun('dirty', pass('a'))], false),
    /uncommitted changes\. For a release, commit/,
  );
});

test('the summary has the slowest file first, and names one that both failed and passed', () => {
  const text = summary(begun('c1', pass('a'), fail('b'), pass('b', { seconds: 90 })));
  assert.match(text, /^slowest:\n +90 s {2}b\n +1 s {2}a\n/);
  assert.match(text, /also failed on the same tree:\n {2}b \(c1\)\n/);
});

test('the settings have only the environment variables that change tests', () => {
  assert.equal(settingsOf({ REWORD: '1', HOME: '/root', SEED: '', SYSTEM: 'debian-12' }), 'SYSTEM=debian-12 REWORD=1');
});

test('a whole run with other settings is not enough for a release', () => {
  const settings = 'NODE_OPTIONS=--test-only';
  assert.match(
    summaryOf([{ file: 'a', settings }], [begun('c1', pass('a', { settings }))], true),
    /A release needs a run without that$/,
  );
});

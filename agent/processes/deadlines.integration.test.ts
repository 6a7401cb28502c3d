import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { readOrEmpty } from './cgroups.ts';
import { Deadlines } from './deadlines.ts';

const hourMs = 3_600_000;

function setUp(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), 'deadlines-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const log = join(directory, 'log');
  return {
    /** Each is that of a new agent. */
    open: () => new Deadlines(directory, false),
    note: (word: string) => ['sh', '-c', 'echo "$1" >>"$0"', log, word],
    notes: () => readOrEmpty(log).split('\n').slice(0, -1),
    pidOf: (name: string) => Number(readFileSync(`${directory}/deadlines/${name}.deadline.pid`, 'utf8').split(' ')[1]),
    until: (isMet: () => boolean) => t.waitFor(() => assert.ok(isMet()), { timeout: 120_000 }),
  };
}

const hasExited = (pid: number): boolean => readOrEmpty(`/proc/${pid}/cmdline`) === '';

test('a deadline runs its command once, and can be armed again afterwards', async (t) => {
  const { note, notes, open, pidOf, until } = setUp(t);
  await open().arm('a', 0, note("it's $due"));
  await until(() => hasExited(pidOf('a')));
  assert.deepEqual(notes(), ["it's $due"]);

  await open().arm('a', 0, note('again'));
  await until(() => notes().includes('again'));
});

test('another agent renews a deadline with the same watcher, or disarms it', async (t) => {
  const { note, notes, open, pidOf, until } = setUp(t);
  await open().arm('renewed', hourMs, note('first'));
  await open().arm('disarmed', hourMs, note('disarmed'));
  const [renewed, disarmed] = [pidOf('renewed'), pidOf('disarmed')];

  await open().disarm('disarmed');
  await open().arm('renewed', 0, note('second'));
  assert.equal(pidOf('renewed'), renewed);
  assert.deepEqual(open().list(), ['renewed']);

  await until(() => hasExited(renewed) && hasExited(disarmed));
  assert.deepEqual(notes(), ['second']);
});

test('a renewal replaces a watcher that was killed', async (t) => {
  const { note, notes, open, pidOf, until } = setUp(t);
  await open().arm('a', hourMs, note('first'));
  process.kill(pidOf('a'), 'SIGKILL');
  await until(() => hasExited(pidOf('a')));

  await open().arm('a', 0, note('second'));
  await until(() => notes().includes('second'));
});

test('a repeated command runs until its deadline is renewed', async (t) => {
  const { note, notes, open, pidOf, until } = setUp(t);
  await open().arm('a', 0, note('due'), { isRepeated: true });
  await until(() => notes().length >= 2);
  const overdue = pidOf('a');

  await open().arm('a', hourMs, note('early'), { isRepeated: true });
  await until(() => hasExited(overdue));
  assert.ok(!notes().includes('early'));
});

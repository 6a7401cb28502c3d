import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { commandsBelow, countedMs, describeKill, sampleOf } from './limit.ts';

for (const [state, busyMs, isRunnable, expected] of [
  ['waits for a processor', 1020, true, 20],
  ['spins in several threads', 9000, true, 5000],
  ['sleeps', 1000, false, 5000],
  ['has lost a child, with its processor time', 0, true, 0],
] as const) {
  test(`if a background process ${state}, ${expected} of 5000 ms count`, () => {
    assert.equal(countedMs({ atMs: 0, busyMs: 1000, isRunnable: true }, { atMs: 5000, busyMs, isRunnable }), expected);
  });
}

test('a process is runnable while its child spins, and not while both sleep', async (t) => {
  const { pid = 0 } = spawn('sh', ['-c', 'sh -c "while :; do :; done"; true'], { detached: true, stdio: 'ignore' });
  t.after(() => process.kill(-pid, 'SIGKILL'));
  await waitFor('processor time of the child', () => sampleOf(pid).busyMs > 50);
  assert.equal(sampleOf(pid).isRunnable, true);
  assert.deepEqual(commandsBelow(pid), ['sh -c while :; do :; done']);
  process.kill(-pid, 'SIGSTOP');
  await waitFor('both to sleep', () => !sampleOf(pid).isRunnable);
});

test('a kill says whether the runner has sent it, and what was running', () => {
  assert.equal(
    describeKill({ signal: 'SIGKILL', timeout: { limitMs: 1_800_000, commands: ['etcd'] }, lastTest: 'seed 7' }),
    'killed by the runner: timed out after 30 minutes\nlast test that started: seed 7\nchild process: etcd',
  );
  assert.match(
    describeKill({ signal: 'SIGKILL', timeout: undefined, lastTest: '' }),
    /the runner did not send.*\nno test had/,
  );
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLog } from '#platform/silent-log.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { Kills } from './kills.ts';
import { killDuring, memoryDisk } from './testing/kills.ts';

test('work that was in progress at two kills is frozen, and for longer after each further one', async () => {
  const clock = new SimulatedClock();
  const start = memoryDisk(clock);
  const run = async (name: string) => (await start()).unlessFrozen(name, 'it', async () => 'done');
  await killDuring(await start(), 'commit a');
  assert.equal(await run('commit a'), 'done');

  await killDuring(await start(), 'commit a');
  await assert.rejects(run('commit a'), { code: 'too_large', message: /^it was in progress at 2 kills/ });
  assert.equal(await run('commit b'), 'done');
  await clock.advance(300_000);
  assert.equal(await run('commit a'), 'done');

  await killDuring(await start(), 'commit a');
  await start();
  await clock.advance(1_199_000);
  await assert.rejects(run('commit a'), { message: /3 kills/ });
});

test('a normal stop, and a kill after the work, do not count, and an old kill is forgotten', async () => {
  const clock = new SimulatedClock();
  const start = memoryDisk(clock);
  const stopped = await start();
  await killDuring(stopped, 'build');
  await stopped.close();
  await (await start()).during(['build'], async () => undefined);
  await clock.advance(0);
  assert.equal((await start()).wasInterrupted('build'), false);

  await killDuring(await start(), 'build');
  assert.equal((await start()).wasInterrupted('build'), true);
  await clock.advance(3_600_000);
  assert.equal((await start()).wasInterrupted('build'), false);
});

test('a disk that is full or hangs, and a damaged file, stop no work', async () => {
  const clock = new SimulatedClock();
  for (const write of [() => Promise.reject(new Error('disk full')), () => new Promise<void>(() => undefined)]) {
    const files = { read: async () => '{"running": 7, "tallies": {"work": null}}', write };
    const result = Kills.load({ clock, files, log: silentLog }, '/kills').then((kills) =>
      kills.unlessFrozen('work', 'it', async () => 'done'),
    );
    await clock.advance(3000);
    assert.equal(await result, 'done');
  }
});

import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { silentLog } from '#platform/silent-log.ts';
import { bootFile } from '#platform/system/boot-file.ts';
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

test('a normal restart ends a freeze', async () => {
  const start = memoryDisk(new SimulatedClock());
  for (let kill = 0; kill < 2; kill++) await killDuring(await start(), 'build');
  const frozen = await start();
  assert.ok(frozen.whyFrozen('build'));
  await frozen.close();
  assert.equal((await start()).whyFrozen('build'), undefined);
});

test('a kill counts on the same boot, and a power cut does not', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'kills-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const start = (boot: string) =>
    Kills.load({ clock: new SimulatedClock(), log: silentLog }, bootFile(join(directory, 'state', 'kills'), boot));
  await killDuring(await start('first'), 'build');
  assert.equal((await start('second')).wasInterrupted('build'), false);
  assert.equal((await start('first')).wasInterrupted('build'), true);
});

test('a damaged file and a full disk stop no work, and a disk that hangs delays only the first', async () => {
  const clock = new SimulatedClock();
  for (const write of [() => Promise.reject(new Error('disk full')), () => new Promise<void>(() => undefined)]) {
    const file = { read: async () => '{"running": 7, "tallies": {"work": null}}', write };
    const loading = Kills.load({ clock, log: silentLog }, file);
    await clock.advance(1000);
    const kills = await loading;
    assert.equal(await kills.unlessFrozen('work', 'it', async () => 'done'), 'done');
  }
});

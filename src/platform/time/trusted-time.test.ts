import assert from 'node:assert/strict';
import { test } from 'node:test';
import { dayMs } from '#model/core/time.ts';
import { silentLog } from '#platform/silent-log.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { keepTrustedTime, parseTimeState, TrustedTime } from './trusted-time.ts';

const hourMs = 3_600_000;

test('the trusted time follows a jump forward only after a day', async () => {
  const clock = new SimulatedClock();
  const startMs = clock.now();
  clock.jumpWall(70 * dayMs);
  await clock.advance(23 * hourMs);
  assert.equal(clock.trustedNow(), startMs + 23 * hourMs);
  await clock.advance(hourMs);
  assert.equal(clock.trustedNow(), clock.now());
});

test('a second jump needs a day of its own', async () => {
  const clock = new SimulatedClock();
  const startMs = clock.now();
  clock.jumpWall(2 * hourMs);
  await clock.advance(23 * hourMs);
  clock.jumpWall(70 * dayMs);
  await clock.advance(2 * hourMs);
  assert.ok(clock.trustedNow() <= startMs + 27 * hourMs);
  await clock.advance(dayMs);
  assert.equal(clock.trustedNow(), clock.now());
});

test('a jump forward needs a whole day, even if the clock was behind before', async () => {
  const clock = new SimulatedClock();
  const startMs = clock.now();
  clock.jumpWall(-365 * dayMs);
  await clock.advance(23 * hourMs);
  clock.jumpWall(400 * dayMs);
  await clock.advance(23 * hourMs);
  assert.equal(clock.trustedNow(), startMs + 46 * hourMs);
});

test('on a machine that is suspended each night, the trusted time lags by a few days at most', async () => {
  const clock = new SimulatedClock();
  for (let day = 0; day < 30; day++) {
    await clock.advance(16 * hourMs);
    clock.jumpWall(8 * hourMs);
    assert.ok(clock.now() - clock.trustedNow() <= 2 * dayMs, `on day ${day}`);
  }
});

test('the trusted time is never ahead of the clock, and is right at once after a correction', async () => {
  for (const errorMs of [365 * dayMs, -365 * dayMs]) {
    const clock = new SimulatedClock();
    clock.jumpWall(errorMs);
    await clock.advance(hourMs);
    assert.equal(clock.trustedNow(), clock.now() - Math.max(0, errorMs));
    clock.jumpWall(-errorMs);
    assert.equal(clock.trustedNow(), clock.now());
  }
});

/** Runs a program for a while, and returns its trusted time at the end. */
async function runProgram(clock: SimulatedClock, disk: { text?: string }, work: () => Promise<void>): Promise<number> {
  const files = { read: async () => disk.text, write: async (_path: string, text: string) => void (disk.text = text) };
  const time = new TrustedTime(clock);
  const keeper = await keepTrustedTime(time, 'time.json', { clock, files, log: silentLog });
  await work();
  keeper.cancel();
  return time.now();
}

test('a program that starts with a changed clock trusts it after a day of running, even across restarts', async () => {
  const clock = new SimulatedClock();
  const disk = { text: 'damaged' };
  const startMs = clock.now();
  assert.equal(await runProgram(clock, disk, () => clock.advance(60_000)), clock.now());

  clock.jumpWall(70 * dayMs);
  assert.ok((await runProgram(clock, disk, () => clock.advance(13 * hourMs))) < startMs + 14 * hourMs);
  assert.equal(parseTimeState(disk.text)?.jumpedMs, 0, 'the machine may have been off');
  assert.equal(await runProgram(clock, disk, () => clock.advance(12 * hourMs)), clock.now());
});

test('a second jump needs a day of its own, even if the program was stopped for it', async () => {
  const clock = new SimulatedClock();
  const disk = { text: '' };
  const startMs = clock.now();
  await runProgram(clock, disk, async () => {
    clock.jumpWall(2 * hourMs);
    await clock.advance(23 * hourMs);
  });

  clock.jumpWall(70 * dayMs);
  assert.ok((await runProgram(clock, disk, () => clock.advance(2 * hourMs))) < startMs + 28 * hourMs);
});

test('the file has a jump within seconds, and loses it with the correction', async () => {
  const clock = new SimulatedClock();
  const disk = { text: '' };
  await runProgram(clock, disk, async () => {
    for (const [byMs, noted] of [
      [70 * dayMs, 70 * dayMs],
      [-70 * dayMs, undefined],
    ] as const) {
      clock.jumpWall(byMs);
      await clock.advance(10_000);
      assert.equal(parseTimeState(disk.text)?.jumpedMs, noted);
    }
  });
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { Slices, Turns } from './time-slices.ts';

test('tasks run in order, two milliseconds in each turn of the event loop', async (context) => {
  const slices = new Slices();
  const done: number[] = [];
  // Each task takes a millisecond.
  context.mock.method(performance, 'now', () => done.length);
  const all = [0, 1, 2, 3, 4];
  const results = Promise.all(all.map((number) => slices.run(() => done.push(number) - 1)));
  for (const count of [2, 4, 5]) {
    await turn();
    assert.deepEqual(done, all.slice(0, count));
  }
  assert.deepEqual(await results, all);
});

test('a failure reaches only the caller of that task, and the other tasks run', async () => {
  const slices = new Slices();
  const failed = slices.run(() => assert.fail('no'));
  const next = slices.run(() => 'yes');
  await assert.rejects(failed, /no/);
  assert.equal(await next, 'yes');
});

test('long loops take turns, and other events run between their slices', async (context) => {
  const { giveWay } = new Turns();
  let steps = '';
  // Each step takes a millisecond.
  context.mock.method(performance, 'now', () => steps.replaceAll(' ', '').length);
  const loop = async (name: string): Promise<void> => {
    for (let at = 0; at < 5; at++) await giveWay().then(() => (steps += name));
  };
  const loops = Promise.all([loop('a'), loop('b')]);
  for (let at = 0; at < 6; at++) await turn().then(() => (steps += ' '));
  await loops;
  assert.deepEqual(steps.trim().split(' ').slice(1, 3), ['bb', 'aa']);
});

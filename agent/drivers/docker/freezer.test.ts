import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { CgroupFreezer } from './freezer.ts';

test('a task that starts during a pause is a change of its group, even if its container is gone again', async () => {
  const clock = new SimulatedClock();
  const freezer = new CgroupFreezer({ clock, list: async () => [] });
  freezer.noteStart('cron-0');
  await clock.advance(1000);

  const group = await freezer.groupOf(['cron-0']);
  freezer.noteStart('other-0');
  assert.equal(await group.hasChanged(), false);

  freezer.noteStart('cron-0');
  await clock.advance(60_000);
  freezer.noteStart('other-1');
  assert.equal(await group.hasChanged(), true);
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { Downloads } from './downloads.ts';

test('a pull that progresses ten times a second is reported every two seconds, and not after its end', async () => {
  const clock = new SimulatedClock();
  const reported: (number | undefined)[] = [];
  const downloads = new Downloads({ clock, onChange: (name) => reported.push(downloads.progress().get(name)?.bytes) });

  await downloads.follow('web/web-0', async (onProgress) => {
    for (let bytes = 1; bytes <= 50; bytes++) {
      onProgress({ bytes, total_bytes: 50 });
      await clock.advance(100);
    }
  });
  await clock.advance(10_000);
  assert.deepEqual(reported, [20, 40, undefined]);
});

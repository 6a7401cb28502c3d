import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { systemClock } from '#platform/time/clock.ts';
import { DiskWatch } from './disk-watch.ts';

test('a hung file server blocks one look, and hides no unusable disk', async (t) => {
  const server = Promise.withResolvers<never[]>();
  const lookAtServer = t.mock.fn(() => server.promise);
  const watch = new DiskWatch({
    clock: systemClock,
    lowDisks: lookAtServer,
    lostBackups: lookAtServer,
    unusableDisks: async () => [{ path: '/var', problem: 'full' }],
    onChange: () => undefined,
  });
  t.after(() => watch.close());

  watch.start();
  await setImmediate();
  assert.equal(lookAtServer.mock.callCount(), 1);
  assert.equal(watch.view().unusableDisks.length, 1);

  server.resolve([]);
  await setImmediate();
  assert.equal(lookAtServer.mock.callCount(), 2);
});

import assert from 'node:assert/strict';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { test } from 'node:test';
import { silentLog } from '#platform/silent-log.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { createWatchdog } from './systemd.ts';

test("a program reports four times within its unit's timeout, but only while its passes end", async (t) => {
  let reports = 0;
  const count = (): void => void reports++;
  subscribe('child_process', count);
  Object.assign(process.env, { NOTIFY_SOCKET: '/nonexistent', WATCHDOG_USEC: '40000000' });
  t.after(() => {
    unsubscribe('child_process', count);
    delete process.env['WATCHDOG_USEC'];
  });
  const clock = new SimulatedClock();
  const notePass = createWatchdog(clock, silentLog, 45_000);

  await clock.advance(100_000);
  assert.equal(reports, 0);
  notePass();
  await clock.advance(200_000);
  assert.equal(reports, 5);
  notePass();
  await clock.advance(10_000);
  assert.equal(reports, 6);
});

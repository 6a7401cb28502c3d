import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { silentLog } from '#platform/silent-log.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { createWatchdog } from './systemd.ts';

/** Creates the watchdog of a unit with a timeout of 40 s. `timeoutsS`: what each report has asked for. */
function watch(t: TestContext, stalledAfterMs: number) {
  Object.assign(process.env, { NOTIFY_SOCKET: '/nonexistent', WATCHDOG_USEC: '40000000' });
  t.after(() => delete process.env['WATCHDOG_USEC']);
  const clock = new SimulatedClock();
  const machine = { reportMs: 0 };
  const timeoutsS: number[] = [];
  const notePass = createWatchdog(clock, silentLog, stalledAfterMs, (_socket, fields) => {
    timeoutsS.push(Number(/WATCHDOG_USEC=(\d+)/.exec(fields.join())?.[1]) / 1e6);
    return clock.sleep(machine.reportMs);
  });
  return { clock, machine, notePass, timeoutsS };
}

test("a program reports four times within its unit's timeout, but only while its passes end", async (t) => {
  const { clock, notePass, timeoutsS } = watch(t, 45_000);
  await clock.advance(15_000);
  assert.deepEqual(timeoutsS, []);
  notePass();
  await clock.advance(200_000);
  assert.deepEqual(timeoutsS, [40, 40, 40, 40, 40]);
  notePass();
  await clock.advance(10_000);
  assert.equal(timeoutsS.length, 6);
});

test('a program that has started slowly asks for a long timeout, until its machine has been fast for a while', async (t) => {
  const { clock, notePass, timeoutsS } = watch(t, Infinity);
  await clock.advance(25_000);
  notePass();
  await clock.advance(500_000);
  assert.deepEqual(new Set(timeoutsS), new Set([180]));
  await clock.advance(200_000);
  assert.equal(timeoutsS.at(-1), 40);
});

test('a program whose reports become slow asks for a long timeout', async (t) => {
  const { clock, machine, notePass, timeoutsS } = watch(t, Infinity);
  notePass();
  await clock.advance(1000);
  machine.reportMs = 25_000;
  await clock.advance(30_000);
  assert.deepEqual(timeoutsS, [40, 40, 40, 180]);
});

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { TestLog } from '#store/testing/helpers.ts';
import { MachineRenewal } from './machine-renewal.ts';

const hourMs = 3_600_000;

function start(t: TestContext, run: () => Promise<string>) {
  const clock = new SimulatedClock();
  const renew = t.mock.fn(run);
  const machine = { address: '10.0.0.1' };
  const readAddress = () => Promise.resolve(machine.address);
  const renewal = new MachineRenewal({ clock, log: new TestLog(), random: seededRandom(1), readAddress, renew });
  renewal.start();
  t.after(() => renewal.close());
  return { clock, machine, runs: () => renew.mock.callCount() };
}

test('the renewal runs at the start, after each jump of the clock, every six hours, and at a new address', async (t) => {
  const { clock, machine, runs } = start(t, () => Promise.resolve(''));
  await clock.advance(hourMs);
  assert.equal(runs(), 1);

  for (const jumpMs of [2 * hourMs, -2 * hourMs]) {
    clock.jumpWall(jumpMs);
    await clock.advance(10_000);
  }
  assert.equal(runs(), 3);

  await clock.advance(6 * hourMs);
  assert.equal(runs(), 4);

  machine.address = '10.0.0.2';
  await clock.advance(10_000);
  assert.equal(runs(), 5);
});

test('a renewal that fails is retried until it succeeds', async (t) => {
  let failures = 3;
  const { clock, runs } = start(t, () =>
    failures-- > 0 ? Promise.reject(new Error('no store')) : Promise.resolve(''),
  );
  await clock.advance(hourMs);
  assert.equal(runs(), 4);
});

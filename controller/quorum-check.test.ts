import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { QuorumCheck } from './quorum-check.ts';

test('a member of the store is confirmed once the others answer and are healthy, and only while a plan asks', async () => {
  const clock = new SimulatedClock(0);
  let third: boolean | undefined;
  const voters = async () =>
    [true, true, third ?? assert.fail()].map((isHealthy, at) => ({ hosts: [`10.0.0.${at}`], isHealthy }));
  const check = new QuorumCheck({ clock, inspector: { voters } }, () => undefined);
  for (third of [undefined, false, true]) {
    check.ask({ node_id: 'a', ip: '10.0.0.0' });
    await clock.advance(5000);
    assert.equal(check.confirmed, third ? 'a' : undefined);
  }
  check.ask(undefined);
  assert.equal(check.confirmed, undefined);
});

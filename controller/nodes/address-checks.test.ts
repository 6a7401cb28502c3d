import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLog } from '#platform/silent-log.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { AddressChecks } from './address-checks.ts';

test('a node causes one connection in ten seconds, and only a failure is remembered for longer', async () => {
  const clock = new SimulatedClock();
  const ports: number[] = [];
  const reachAgent = (_: string, { port }: { port: number }): Promise<void> => {
    ports.push(port);
    return port === 9102 ? Promise.resolve() : Promise.reject(new Error('refused'));
  };
  const network = {
    storeEndpoints: () => [],
    ownAddresses: () => [],
    reachAgent,
    machineAnswers: () => Promise.resolve(true),
  };
  const checks = new AddressChecks({ clock, log: silentLog, network, onResult: () => undefined });
  const state = async (port: number, forMs: number): Promise<boolean | undefined> => {
    checks.connect(new Map([['a', { host: '10.0.0.7', port }]]));
    await clock.advance(forMs);
    return checks.facts().connections.get('a')?.isThere;
  };
  assert.deepEqual([await state(22, 1), await state(23, 1), await state(24, 11_000)], [false, false, false]);
  assert.deepEqual([await state(9102, 1), await state(9102, 11_000)], [true, undefined]);
  assert.deepEqual(ports, [22, 9102]);
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { defaultLimits } from '#mesh-agent/io/limits.ts';
import type { Connection } from './connection.ts';
import { PortDrain } from './port-drain.ts';

async function listensUnderCalls(hasStore: boolean, hasOther: boolean): Promise<boolean> {
  const clock = new SimulatedClock();
  const port = { state: { is: 'open' }, listening: true, stopAccepting: () => void (port.listening = false) };
  const context = {
    clock,
    limits: defaultLimits,
    instance: () => ({ draining: true }),
    hasStore: () => hasStore,
    hasOther: () => hasOther,
  };
  const parts = [context, port, {}, { leaveOutdated: () => undefined, closeIdle: () => undefined }];
  const drain = new PortDrain(...(parts as unknown as ConstructorParameters<typeof PortDrain>));
  drain.begin();
  for (let second = 0; second < 10; second++) {
    drain.noteCall({} as Connection);
    await clock.advance(1000);
  }
  return port.listening;
}

test('a draining port refuses callers that keep connecting only if the store is unreachable and there is another instance', async () => {
  assert.deepEqual(
    [await listensUnderCalls(false, true), await listensUnderCalls(false, false), await listensUnderCalls(true, true)],
    [false, true, true],
  );
});

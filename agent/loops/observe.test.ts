import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { Observer, type ObserverInterfaces } from './observe.ts';

test('an engine whose networks hang later than its containers delays only one pass', async () => {
  const clock = new SimulatedClock();
  const resumed = Promise.withResolvers<never[]>();
  let networks = Promise.resolve<never[]>([]);
  const docker = { driver: 'docker', title: 'Docker', list: () => resumed.promise, networks: { list: () => networks } };
  const interfaces = { clock, engines: { docker }, processes: { list: () => Promise.resolve([]) }, onLate: () => {} };
  const observer = new Observer(interfaces as object as ObserverInterfaces);
  const pass = async () => {
    const startMs = clock.monotonic();
    const observed = observer.observe({ caddy: false }).then((machine) => ({
      known: [machine.engines.docker?.known, machine.networks.known],
      tookMs: clock.monotonic() - startMs,
    }));
    await clock.advance(60_000);
    return observed;
  };

  assert.deepEqual(await pass(), { known: [false, true], tookMs: 15_000 });
  networks = resumed.promise;
  assert.deepEqual(await pass(), { known: [false, false], tookMs: 0 });

  resumed.resolve([]);
  await clock.advance(1);
  assert.deepEqual(await pass(), { known: [true, true], tookMs: 0 });
});

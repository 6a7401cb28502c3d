import type { LocalInstance } from '#plan/node/local-instances.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/time/clock.ts';
import { continueAfterExceptions } from '#platform/exceptions.ts';
import { silentLog } from '#platform/silent-log.ts';
import { seededRandom } from '#platform/random.ts';
import { Probes } from './probe-scheduler.ts';

const work = {
  name: 'web-0',
  origin: 'assigned',
  assignment: { service: 'web', instance_id: 'web-0', desired: 'running', protocol: 'http', app: { addr: '127.0.0.1', port: 8080 } },
  unit: { known: true, value: { id: 'u', state: 'running', startedAt: 0 } },
  memory: {},
} as unknown as LocalInstance;

test('an exception in a probe skips only that probe', async () => {
  continueAfterExceptions(silentLog);
  const clock = new SimulatedClock();
  let asked = 0;
  const probe = () => (asked++ === 0 ? Promise.reject(new Error('oops')) : Promise.resolve({ ok: true } as const));
  const prober = { probe, listeners: () => [], call: () => assert.fail('nothing is stopped') };
  const probes = new Probes({ clock, random: seededRandom(1), log: silentLog, prober, engines: {}, onChange: () => undefined });
  probes.follow({ work: [work] });
  await clock.advance(20_000);
  assert.ok(asked > 1);
  assert.equal(probes.states().get('web-0')?.ready, true);
  probes.close();
  assert.equal(clock.pending, 0);
});

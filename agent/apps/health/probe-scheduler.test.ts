import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { continueAfterExceptions } from '#platform/exceptions.ts';
import type { Engine } from '#platform/ports.ts';
import { silentLog } from '#platform/silent-log.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import { runKey } from '#plan/apps/health/readiness-and-crashes.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import type { StateFiles } from '#platform/system/state-files.ts';
import { Hooks } from './pre-stop-hooks.ts';
import { Probes } from './probe-scheduler.ts';

const snapshot = {} as NodeSnapshot;
const work = {
  name: 'web-0',
  origin: 'assigned',
  assignment: {
    service: 'web',
    instance_id: 'web-0',
    desired: 'running',
    managed: true,
    run: { driver: 'process' },
    protocol: 'http',
    app: { addr: '127.0.0.1', port: 8080 },
  },
  unit: { known: true, value: { id: 'u', labels: {}, state: 'running', startedAt: 0 } },
  memory: {},
} as unknown as LocalInstance;

test('an exception in a probe skips only that probe', async () => {
  continueAfterExceptions(silentLog);
  const clock = new SimulatedClock();
  let asked = 0;
  const probe = () => (asked++ === 0 ? Promise.reject(new Error('oops')) : Promise.resolve({ ok: true } as const));
  const prober = { probe, followListeners: () => () => [], call: () => assert.fail('nothing is stopped') };
  const probes = new Probes({
    clock,
    random: seededRandom(1),
    log: silentLog,
    prober,
    engines: {},
    onChange: () => undefined,
  });
  probes.follow({ snapshot, work: [work] });
  await clock.advance(20_000);
  assert.ok(asked > 1);
  assert.equal(probes.states().get('web-0')?.ready, true);
  probes.close();
  assert.equal(clock.pending, 0);
});

test('the end of a unit ends its probe and its pre_stop; an engine that does not respond ends neither', () => {
  for (const unit of [{ state: 'exited', startedAt: 0 }, { state: 'running', startedAt: 1 }, undefined]) {
    const signals: (AbortSignal | undefined)[] = [];
    const ask = (_: unknown, ended?: AbortSignal): Promise<never> => new Promise(() => signals.push(ended));
    const common = {
      log: silentLog,
      prober: { probe: ask, call: ask, followListeners: () => () => [] },
      onChange: () => undefined,
    };
    const probes = new Probes({ ...common, clock: new SimulatedClock(), random: seededRandom(1), engines: {} });
    const hooks = new Hooks({ ...common, files: {} as StateFiles, path: '' });
    const endedAfter = (...now: unknown[]): unknown[] => {
      for (const part of [probes, hooks]) part.follow({ snapshot, work: now as LocalInstance[] });
      return signals.slice(0, 2).map((signal) => signal?.aborted);
    };
    const run = runKey((work.unit.known && work.unit.value) || assert.fail('it has a unit'));
    hooks.begin(work.name, run, { addr: '127.0.0.1', port: 8080, path: '/bye', timeoutMs: 1000 });
    assert.deepEqual(endedAfter(work), [false, false]);
    assert.deepEqual(endedAfter({ ...work, unit: { known: false } }), [false, false]);
    assert.deepEqual(
      endedAfter(...(unit ? [{ ...work, unit: { known: true, value: { id: 'u', labels: {}, ...unit } } }] : [])),
      [true, true],
    );
  }
});

test('probes that fail while a backup has frozen the app do not count, and later ones do', async () => {
  const clock = new SimulatedClock();
  let thawedAtMs = -Infinity;
  let responds = true;
  const probe = () =>
    Promise.resolve(responds ? ({ ok: true } as const) : ({ ok: false, reason: 'timed out' } as const));
  const freezer = { wasFrozenSince: (name: string, sinceMs: number) => name === work.name && sinceMs <= thawedAtMs };
  const probes = new Probes({
    clock,
    random: seededRandom(1),
    log: silentLog,
    prober: { probe, followListeners: () => () => [], call: () => assert.fail('nothing is stopped') },
    engines: { docker: { freezer } as Engine },
    onChange: () => undefined,
  });
  probes.follow({ snapshot, work: [work] });
  await clock.advance(20_000);

  responds = false;
  thawedAtMs = Infinity;
  await clock.advance(120_000);
  assert.partialDeepStrictEqual(probes.states().get(work.name), { ready: true, failures: 0 });

  thawedAtMs = clock.now();
  await clock.advance(120_000);
  assert.equal(probes.states().get(work.name)?.ready, false);
  probes.close();
});

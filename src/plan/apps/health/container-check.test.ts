import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Health } from '#model/core/generated.ts';
import type { ProbeState } from '#plan/core/node/snapshot.ts';
import { assignment, unit } from '#plan/loops/node/testing/fixtures.ts';
import type { UnitHealth } from '#plan/core/unit.ts';
import { containerCheckOf, probeStateOf } from './container-check.ts';
import { firstProbeState } from './readiness-and-crashes.ts';

const command: Health = { type: 'command', command: ['/check'], unhealthy_after: 4 };
const failure = { exitCode: 2, output: 'connecting\n\u001b[31mno response\u001b[0m\n' };

/** The states after each of these results of Docker, one second apart. */
function after(...results: (UnitHealth | 'engine away')[]): (ProbeState | undefined)[] {
  let probe: ProbeState | undefined;
  return results.map((result, at) => {
    const known = result === 'engine away' ? ({ known: false, reason: 'no' } as const) : undefined;
    const found = known ?? ({ known: true, value: unit('a', { health: result as UnitHealth }) } as const);
    probe = probeStateOf(
      { assignment: assignment('a', { health: command }), unit: found, memory: probe ? { probe } : {} },
      undefined,
      1000 * at,
    );
    return probe;
  });
}

const starting = { state: 'starting', failures: 0 } as const;
const healthy = { state: 'healthy', failures: 0 } as const;
const unhealthy = { state: 'unhealthy', failures: 3, failure } as const;

test("Docker's health decides whether an app is ready; the last failure is the reason", () => {
  const states = after(
    starting,
    { ...starting, failures: 1, failure },
    unhealthy,
    healthy,
    { ...healthy, failures: 1, failure },
    unhealthy,
  );
  assert.deepEqual(
    states.map((state) => [state?.ready, state?.failures, state?.unreadySinceMs]),
    [
      [false, 0, undefined],
      [false, 1, undefined],
      [false, 4, undefined],
      [true, 0, undefined],
      [true, 0, undefined],
      [false, 4, 5000],
    ],
  );
  assert.deepEqual(
    [...new Set(states.map((state) => state?.reason))],
    [undefined, 'the health check exited with code 2: connecting | no response'],
  );
});

test('a ready app stays ready while Docker does not respond, and while it checks again after its restart', () => {
  assert.deepEqual(
    after(healthy, 'engine away', starting, unhealthy).map((state) => state?.ready),
    [true, true, true, false],
  );
});

test('after a restart of the container, the app is not ready before the next pass', () => {
  const [probe] = after(healthy);
  assert.ok(probe);
  const again = { known: true, value: unit('a', { startedAt: 2, health: starting }) } as const;
  assert.equal(
    probeStateOf({ assignment: assignment('a', { health: command }), unit: again, memory: { probe } }, undefined, 0)
      ?.ready,
    false,
  );
});

test("a container's own check counts only if the service asks for it", () => {
  const probed = firstProbeState('u', true, 0);
  const sick = { known: true, value: unit('a', { health: unhealthy }) } as const;
  const plain = { known: true, value: unit('a') } as const;
  const stateBy = (type: 'http' | 'image', found: typeof sick | typeof plain) =>
    probeStateOf({ assignment: assignment('a', { health: { type } }), unit: found, memory: {} }, probed, 0);
  assert.equal(stateBy('http', sick), probed);
  assert.equal(stateBy('image', plain), probed);
  assert.equal(stateBy('image', sick)?.ready, false);
  assert.equal(containerCheckOf(assignment('a')), undefined);
  assert.equal(containerCheckOf(assignment('a', { health: { type: 'image' } }))?.command, undefined);
  assert.deepEqual(containerCheckOf(assignment('a', { health: command })), {
    command: ['/check'],
    intervalMs: 5000,
    timeoutMs: 30_000,
    startPeriodMs: 30_000,
    startIntervalMs: 1000,
    retries: 4,
  });
});

test('during the start, checks run ten times as often, at most once a second and at least every five, unless the service sets that', () => {
  const healths = [
    { interval_s: 0.2 },
    { interval_s: 3 },
    { interval_s: 30 },
    { interval_s: 600 },
    { start_interval_s: 8 },
  ];
  assert.deepEqual(
    healths.map((health) => containerCheckOf(assignment('a', { health: { ...command, ...health } }))?.startIntervalMs),
    [200, 1000, 3000, 5000, 8000],
  );
});

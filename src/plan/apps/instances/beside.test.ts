import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Assignment } from '#model/core/generated.ts';
import { reasonOf } from '#model/explain/reasons.ts';
import { probeStateOf } from '#plan/apps/health/container-check.ts';
import { firstProbeState, runKey } from '#plan/apps/health/readiness-and-crashes.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import type { Unit } from '#plan/core/unit.ts';
import { assignment, running, unit } from '#plan/loops/node/testing/fixtures.ts';
import { besideSpecOf, earlyCheckOf } from './beside.ts';

const checked = assignment('a', { health: { command: ['/check'], interval_s: 30 } });
const snapshot = running(checked);
const late = { command: ['/check'], timeoutMs: 1000 };
const starting: Unit = { ...unit('a'), startedAt: snapshot.nowMs, health: { state: 'starting', failures: 0, late } };

function workOf(assignment: Assignment, value: Unit, change: Partial<LocalInstance> = {}): LocalInstance {
  return {
    name: 'web/a',
    assignment,
    origin: 'assigned',
    unit: { known: true, value },
    memory: {},
    outage: 'none',
    ...change,
  };
}

test('a container beside an app joins it, and has its user and mounts, but not its ports, labels, names or GPUs', () => {
  const own = { user: '70', volumes: [{ source: 'data', target: '/data' }], working_dir: '/data' };
  const others = {
    publish: [{ port: 80 }],
    labels: { a: 'b' },
    dns: ['10.0.0.1'],
    sysctls: { 'net.a': '1' },
    gpus: ['all'],
    tty: true,
  };
  const work = workOf({ ...checked, run: { image: 'app:1', args: ['serve'], ...own, ...others } }, starting);
  const spec = besideSpecOf(snapshot, work, starting, 'check', ['/check']);
  assert.deepEqual(spec.container, {
    working_dir: '/data',
    join: { service: 'web', network: true, pid: true },
    attached: true,
  });
  assert.deepEqual(
    [spec.joined, spec.user, spec.volumes.length, spec.command, spec.args],
    [starting.id, '70', 1, ['/check'], []],
  );
  for (const field of ['publish', 'publications', 'dns', 'network', 'address', 'check'])
    assert.ok(!(field in spec), field);
});

test('if the engine would wait a whole interval, the agent checks beside a starting app, less often as it gets older', () => {
  const pauseAt = (ageMs: number): unknown =>
    earlyCheckOf({ ...snapshot, nowMs: snapshot.nowMs + ageMs }, workOf(checked, starting))?.pauseMs;
  assert.deepEqual([0, 60_000].map(pauseAt), [3000, 30_000]);
  assert.equal(
    earlyCheckOf(snapshot, workOf(checked, { ...starting, health: { state: 'starting', failures: 0 } })),
    undefined,
  );
  assert.equal(earlyCheckOf(snapshot, workOf(checked, starting, { refusal: reasonOf('rebooting') })), undefined);
});

test('a pass beside the app makes it ready and ends these checks, until the engine finds it unhealthy', () => {
  const passed = firstProbeState(runKey(starting), true, 0);
  assert.equal(probeStateOf(workOf(checked, starting), { ...passed, unit: 'another run' }, 0)?.ready, false);
  const probe = probeStateOf(workOf(checked, starting), passed, 0) ?? assert.fail();
  assert.equal(probe.ready, true);
  assert.equal(earlyCheckOf(snapshot, workOf(checked, starting, { memory: { probe } })), undefined);
  const sick: Unit = { ...starting, health: { state: 'unhealthy', failures: 3 } };
  assert.equal(probeStateOf(workOf(checked, sick, { memory: { probe } }), passed, 0)?.ready, false);
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import { assignment, unit } from '#plan/loops/node/testing/fixtures.ts';
import type { UnitHealth } from '#plan/core/unit.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { ListeningPorts } from './listening-ports.ts';

const address = '10.210.0.2';

function workWith(state: UnitHealth['state']): LocalInstance[] {
  const value = unit('web-0', { pid: 7, address, health: { state, failures: 0 } });
  const own = assignment('web-0', { mesh: { mode: 'agent', every_port: true } });
  return [{ name: 'web/web-0', assignment: own, unit: { known: true, value }, memory: {} } as LocalInstance];
}

test('ports are read when the health changes and from time to time, without those on loopback', async () => {
  const clock = new SimulatedClock();
  const open = [{ address: '127.0.0.11', port: 40_000 }];
  const changes: string[] = [];
  const ports = new ListeningPorts({
    clock,
    prober: { followListeners: () => () => open },
    onChange: (name) => changes.push(name),
  });
  const seen = (state: UnitHealth['state']): unknown => ports.observe(workWith(state), new Map())[0]?.memory.listening;
  assert.equal(seen('starting'), undefined);
  open.push({ address, port: 5672 });
  assert.deepEqual(seen('healthy'), [5672]);
  await clock.advance(600_000);
  open.push({ address: '::', port: 1883 });
  await clock.advance(5500);
  assert.deepEqual([changes, seen('healthy')], [['web/web-0'], [1883, 5672]]);
  ports.observe([], new Map());
  assert.equal(clock.pending, 0);
});

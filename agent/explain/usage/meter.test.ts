import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Registry } from 'prom-client';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import type { Usage } from '#plan/explain/usage/usage.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { assignmentOf } from '#agent/testing/testbed.ts';
import type { RunningUnit } from './measure.ts';
import { UsageMeter } from './meter.ts';
import { createUsageMetrics } from './metrics.ts';

/** A node whose instances use half a processor each since its start. */
function simulated() {
  const clock = new SimulatedClock(Date.UTC(2026, 11, 1));
  const measured: number[] = [];
  const usage = (): Usage => ({ cpuS: clock.monotonic() / 2000, memoryBytes: 5000 });
  const measure = {
    units: (units: readonly RunningUnit[]) => {
      measured.push(clock.monotonic());
      return Promise.resolve(units.map(usage));
    },
    machine: () => Promise.resolve({ usage: usage(), disks: [{ path: '/data', used_bytes: 1, free_bytes: 2 }] }),
  };
  const meter = new UsageMeter({ clock, measure, resources: { cpu_millicores: 4000 } });
  return { clock, measured, meter };
}

function instance(id: string, unit?: Partial<LocalInstance>): LocalInstance {
  const assignment = assignmentOf(id, { service: 'web', resources: { cpu_millicores: 1500, memory_bytes: 8_000_000 } });
  const labels = { cluster: 'demo', node: 'node-1', service: 'web', instance: id, revision: 'r' };
  const running = {
    known: true as const,
    value: { id: `unit of ${id}`, labels, state: 'running' as const, startedAt: 1 },
  };
  return { name: `web/${id}`, assignment, origin: 'assigned', unit: running, memory: {}, outage: 'none', ...unit };
}

test('all readers together cause one measurement every two seconds, and none without them', async () => {
  const { clock, measured, meter } = simulated();
  meter.follow({ work: [instance('web-0')] });
  await clock.advance(60_000);
  assert.deepEqual(measured, []);
  const start = clock.monotonic();
  const readers = Promise.all([meter.load(), meter.sample(), meter.load(), meter.sample()]);
  await clock.advance(2000);
  const [load, , same] = await readers;
  assert.deepEqual(measured, [start, start + 2000]);
  assert.deepEqual(load, same);
  assert.equal(load.instances[0]?.cpu_millicores, 500);
  await meter.load();
  assert.equal(measured.length, 2);
});

test('a jump of the wall clock does not change rates, and a measurement of long ago is not used for them', async () => {
  const { clock, measured, meter } = simulated();
  meter.follow({ work: [instance('web-0')] });
  await meter.sample();
  await clock.advance(5000);
  clock.jumpWall(-3_600_000);
  assert.equal((await meter.load()).instances[0]?.cpu_millicores, 500);
  await clock.advance(60_000);
  const load = meter.load();
  await clock.advance(2000);
  assert.equal((await load).cpu_millicores, 500);
  assert.equal(measured.length, 4);
});

test('series of an instance disappear with it, but not while its engine does not respond', async () => {
  const { clock, meter } = simulated();
  const registry = new Registry();
  createUsageMetrics(registry, () => meter.sample());
  const scrape = async (): Promise<string[]> => {
    await clock.advance(2000);
    return (await registry.metrics()).split('\n').filter((line) => line !== '' && !line.startsWith('#'));
  };
  meter.follow({ work: [instance('web-0'), instance('web-1')] });
  const both = await scrape();
  for (const line of [
    'photoncloud_instance_cpu_seconds_total{service="web",instance_id="web-0"} 1',
    'photoncloud_instance_cpu_limit_cores{service="web",instance_id="web-1"} 1.5',
    'photoncloud_instance_memory_bytes{service="web",instance_id="web-0"} 5000',
    'photoncloud_instance_memory_limit_bytes{service="web",instance_id="web-0"} 8000000',
    'photoncloud_node_disk_free_bytes{path="/data"} 2',
  ])
    assert.ok(both.includes(line), `${line} is not in\n${both.join('\n')}`);
  assert.ok(!both.some((line) => line.includes('network')), 'unknown values have no series');
  meter.follow({ work: [instance('web-0', { unit: { known: false, reason: 'the engine does not respond' } })] });
  const lines = await scrape();
  assert.ok(lines.some((line) => line.includes('web-0')));
  assert.ok(!lines.some((line) => line.includes('web-1')));
  meter.follow({ work: [] });
  assert.deepEqual(
    (await scrape()).filter((line) => line.includes('instance')),
    [],
  );
});

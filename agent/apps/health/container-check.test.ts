// Instances whose health check Docker runs in their container.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Health } from '#model/core/generated.ts';
import { type Bed, withBed } from '#agent/testing/testbed.ts';

const command: Health = { type: 'command', command: ['/check'], interval_s: 5, unhealthy_after: 2, start_period_s: 10 };
const probes = (bed: Bed): number => bed.host.gate.counts.get('probe') ?? 0;

test('an app is ready, unhealthy and ready again as its command says, also for a restarted agent', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.host.behaviour = () => ({ healthyAfterMs: 4000 });
    const first = bed.run();
    await bed.assign('web-0', { health: command });
    await bed.untilState('web-0', 'ready', 10_000);
    assert.ok(bed.clock.now() >= (bed.host.docker.healthyAt('web-0') ?? 0));
    first.life.end();
    bed.run();
    await bed.clock.advance(60_000);
    assert.equal((await bed.instance('web-0'))?.state, 'ready');
    bed.host.unhealthy.add('web-0');
    const sick = await bed.untilState('web-0', 'unhealthy', 20_000);
    const problem = 'the health check exited with code 1: web-0 is not healthy';
    assert.deepEqual([sick.reason_code, sick.reason_details], ['probe_failed', { problem }]);
    bed.host.unhealthy.clear();
    await bed.untilState('web-0', 'ready', 10_000);
    assert.equal(probes(bed), 0, 'the agent itself probes nothing');
  }));

test('an app whose command keeps failing is restarted after restart_after_s', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    await bed.assign('web-0', { health: { ...command, restart_after_s: 30 } });
    await bed.untilState('web-0', 'ready');
    bed.host.unhealthy.add('web-0');
    await bed.clock.until(() => bed.host.stops.length === 1, 60_000, 'the restart');
    bed.host.unhealthy.clear();
    await bed.untilState('web-0', 'ready', 60_000);
  }));

test('with type image, the check of the image counts; without one, the agent probes the port', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.host.docker.checkedImages.add('example/app:1');
    bed.run();
    await bed.assign('web-0', { health: { type: 'image' } });
    await bed.untilState('web-0', 'ready');
    assert.equal(probes(bed), 0);
    bed.host.docker.checkedImages.clear();
    await bed.assign('web-1', { health: { type: 'image' } });
    await bed.untilState('web-1', 'ready');
    assert.ok(probes(bed) > 0);
  }));

test('the command of a process is run by the agent, with the same results', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    await bed.assign('web-0', { health: command, run: { driver: 'process', command: ['/app'] } });
    await bed.untilState('web-0', 'ready', 10_000);
    bed.host.unhealthy.add('web-0');
    const problem = 'the health check exited with code 1: web-0 is not healthy';
    assert.deepEqual((await bed.untilState('web-0', 'unhealthy', 20_000)).reason_details, { problem });
    bed.host.unhealthy.clear();
    await bed.untilState('web-0', 'ready', 10_000);
    assert.ok((bed.host.gate.counts.get('process.check') ?? 0) > 0);
    assert.equal(probes(bed), 0);
  }));

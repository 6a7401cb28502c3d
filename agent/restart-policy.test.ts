// Apps that exit by themselves, with `run.restart_policy`.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Assignment } from '#model/core/generated.ts';
import { type Bed, type Run, withBed } from './testing/testbed.ts';

async function running(bed: Bed, policy: 'on-failure' | 'never', more: Partial<Assignment> = {}): Promise<Run> {
  await bed.cluster('node-1');
  const run = bed.run();
  await bed.assign('web-0', { run: { driver: 'docker', image: 'example/app:1', restart_policy: policy }, ...more });
  assert.equal((await bed.untilState('web-0', 'ready')).started, true);
  return run;
}

const starts = (bed: Bed): number => bed.host.starts.filter(({ instance }) => instance === 'web-0').length;

async function restarted(bed: Bed): Promise<void> {
  await bed.clock.until(() => starts(bed) === 2, 120_000, 'the restart');
  await bed.untilState('web-0', 'ready');
}

test('with on-failure, a failed app restarts, and one that exits with 0 stays completed after a reboot and without its container', () =>
  withBed(async (bed) => {
    const first = await running(bed, 'on-failure');
    bed.host.crashUnit('web-0', 1);
    await restarted(bed);
    bed.host.crashUnit('web-0', 0);
    await bed.untilState('web-0', 'completed');
    await bed.clock.advance(5000);
    first.life.end();
    bed.host.reboot();
    bed.run();
    await bed.clock.advance(120_000);
    bed.host.docker.removeByHand('web-0');
    await bed.clock.advance(120_000);
    assert.deepEqual([(await bed.instance('web-0'))?.state, starts(bed)], ['completed', 2]);
    await bed.desire('web-0', 'draining');
    await bed.untilState('web-0', 'gone');
  }));

test('with never, a failed app stays ended, and its reason has the exit code', () =>
  withBed(async (bed) => {
    await running(bed, 'never');
    bed.host.crashUnit('web-0', 3);
    await bed.clock.advance(600_000);
    const { reason_code: code, reason_details: details, state } = (await bed.instance('web-0')) ?? {};
    assert.deepEqual([state, code, details, starts(bed)], ['unhealthy', 'not_restarted', { exit_code: 3 }, 1]);
  }));

test('an app that exits with 0 because its machine shuts down starts again', () =>
  withBed(async (bed) => {
    const first = await running(bed, 'never');
    first.life.end();
    bed.host.crashUnit('web-0', 0);
    bed.host.reboot();
    bed.run();
    await restarted(bed);
  }));

test('an app that the agent stops because of restart_after_s starts again', () =>
  withBed(async (bed) => {
    await running(bed, 'never', { health: { type: 'http', path: '/', restart_after_s: 10 } });
    bed.host.unhealthy.add('web-0');
    await bed.clock.until(() => bed.host.stops.length === 1, 120_000, 'the stop');
    bed.host.unhealthy.clear();
    await restarted(bed);
  }));

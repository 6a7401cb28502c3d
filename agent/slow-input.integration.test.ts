// The agent with an assignment on which its planner hangs.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { poisonRecords } from '#loop/testing/poison.ts';
import { keyOf } from '#model/core/keys.ts';
import { runWithin } from '#platform/time/time-limit.ts';
import { cluster, withBed } from './testing/testbed.ts';

test('an assignment that hangs the planner is frozen and named, others start, and it can be removed', () =>
  withBed(async (bed) => {
    using _poison = poisonRecords();
    bed.runWithin = (maxMs, work, onTimeout) => runWithin(Math.min(maxMs, 500), work, onTimeout);
    await bed.cluster('node-1');
    await bed.assign('web-0');
    bed.run();
    await bed.untilState('web-0', 'ready');
    const named = async () => (await bed.node()).conditions?.filter(({ type }) => type === 'invalid_assignment') ?? [];

    const run = { driver: 'docker', image: 'example/app:1', env: { HANG_IN: 'planNode' } } as const;
    await bed.assign('evil-0', { service: 'evil', run });
    await bed.assign('web-1');
    await bed.untilState('web-1', 'ready');
    await bed.clock.until(async () => (await named()).length > 0);
    assert.partialDeepStrictEqual(await named(), [{ key: keyOf(cluster, 'assignment', 'node-1', 'evil', 'evil-0') }]);
    assert.deepEqual([bed.units(), bed.host.stops], [['web-0 running', 'web-1 running'], []]);

    await bed.desire('evil-0', 'stopped', 'evil');
    await bed.clock.until(async () => (await bed.instance('evil-0', 'evil'))?.state === 'gone');
    await bed.delete(keyOf(cluster, 'assignment', 'node-1', 'evil', 'evil-0'));
    await bed.clock.until(async () => (await named()).length === 0);
  }));

// The agent with assignments on which it hangs or dies.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { memoryDisk } from '#loop/testing/kills.ts';
import { poisonRecords } from '#loop/testing/poison.ts';
import type { Run } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { runWithin } from '#platform/time/time-limit.ts';
import { cluster, withBed } from './testing/testbed.ts';

test('an assignment that hangs the planner is frozen and named, others start, and it can be removed', (t) =>
  withBed(async (bed) => {
    t.after(poisonRecords());
    bed.runWithin = (maxMs, work, onTimeout) => runWithin(Math.min(maxMs, 500), work, onTimeout);
    await bed.cluster('node-1');
    await bed.assign('web-0');
    bed.run();
    await bed.untilState('web-0', 'ready');
    const named = async () => (await bed.node()).conditions?.filter(({ type }) => type === 'record_frozen') ?? [];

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

test('after a change that hangs the planner, the agent still restarts the instance as it was', (t) =>
  withBed(async (bed) => {
    t.after(poisonRecords());
    bed.runWithin = (maxMs, work, onTimeout) => runWithin(Math.min(maxMs, 500), work, onTimeout);
    await bed.cluster('node-1');
    // The planner hashes the whole spec of an instance that needs a grant.
    const run: Run = { image: 'example/app:1', sandbox: { cap_add: ['SYS_ADMIN'] } };
    const assignment = await bed.assign('web-0', { run });
    bed.run();
    await bed.untilState('web-0', 'ready');

    const changed = { ...assignment, drain_s: 7, run: { ...run, env: { HANG_IN: 'localInstancesOf' } } };
    await bed.put(keyOf(cluster, 'assignment', 'node-1', 'web', 'web-0'), changed);
    await bed.clock.until(async () => JSON.stringify(await bed.node()).includes('record_frozen'));
    bed.host.crashUnit('web-0', 1);
    assert.deepEqual(bed.units(), ['web-0 exited']);
    await bed.clock.until(() => bed.units()[0] === 'web-0 running');
  }));

test('a large instance whose creation was in progress at two kills is not created again, and others are', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const run: Run = { driver: 'docker', image: 'example/app:1', command: ['a'.repeat(70_000)] };
    await bed.assign('large-0', { service: 'large', run });
    const start = memoryDisk(bed.clock);
    for (let kill = 0; kill < 2; kill++) {
      const kills = await start();
      const creation = { hasBegun: false };
      kills.unlessFrozen = (name) => kills.during([name], () => new Promise(() => (creation.hasBegun = true)));
      bed.kills = kills;
      const { life } = bed.run();
      await bed.clock.until(() => creation.hasBegun);
      await bed.clock.advance(1000);
      life.end();
    }

    bed.kills = await start();
    bed.run();
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    await bed.clock.until(async () => /at 2 kills/.test(JSON.stringify(await bed.instance('large-0', 'large'))));
    assert.deepEqual(bed.units(), ['web-0 running']);
  }));

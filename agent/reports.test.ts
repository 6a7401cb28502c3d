// Tests what an agent reports with and without a controller. The test bed copies the reports, like a controller.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { InstanceReport } from '#model/core/generated.ts';
import { clusterPrefix, keyOf, reportsPrefix } from '#model/core/keys.ts';
import { type Bed, cluster, withBed } from './testing/testbed.ts';

const reportOf = (bed: Bed) => bed.read<InstanceReport>(keyOf(cluster, 'instance-report', 'node-1', 'web', 'web-0'));

test('an agent writes only its liveness and its reports', () =>
  withBed(async (bed) => {
    const writers = new Map<number, string>();
    bed.store.onWritten = (client, revision) => writers.set(revision, client);
    const written = new Set<string>();
    bed.store.client('witness').watch(clusterPrefix(cluster), 1, {
      onEvents: (events) =>
        events.forEach(({ key, kv }) => writers.get(kv.modRevision)?.startsWith('node-1') && written.add(key)),
      onEnd: () => undefined,
    });
    await bed.cluster('node-1');
    bed.run();
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    await bed.desire('web-0', 'draining');
    await bed.untilState('web-0', 'gone');
    await bed.clock.advance(60_000);
    const own = [keyOf(cluster, 'liveness', 'node-1'), reportsPrefix(cluster, 'node-1')];
    assert.ok(written.size >= 5, [...written].join());
    assert.deepEqual(
      [...written].filter((key) => !own.some((prefix) => key.startsWith(prefix))),
      [],
    );
  }));

test('without a controller, a crashed app restarts at its address, and its record changes when a controller leads again', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    bed.setController(false);
    const before = await bed.instance('web-0');
    bed.host.crashUnit('web-0', 1);
    await bed.clock.until(async () => (await reportOf(bed))?.restarts === 1, 60_000, 'the restart');
    await bed.clock.until(async () => (await reportOf(bed))?.state === 'ready', 60_000, 'it to be ready again');
    assert.deepEqual(bed.units(), ['web-0 running']);
    assert.deepEqual(await bed.instance('web-0'), before);
    bed.setController(true);
    await bed.clock.until(
      async () => (await bed.instance('web-0'))?.restarts === 1,
      10_000,
      'the controller to copy it',
    );
  }));

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { cluster, withBed } from './testing/testbed.ts';

test('without a controller, a deleted grant prevents the restart of an app until it is granted again', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    await bed.assign('web-0', { run: { image: 'example/app:1', sandbox: { cap_add: ['SYS_ADMIN'] } } });
    await bed.untilState('web-0', 'ready');
    const key = keyOf(cluster, 'grant', 'web');
    const grant = (await bed.read<object>(key)) ?? assert.fail();
    await bed.hand.transact([], [{ type: 'delete', key }]);
    bed.host.docker.crash('web-0', 1);
    await bed.clock.advance(600_000);
    assert.deepEqual([bed.units(), (await bed.instance('web-0'))?.reason_code], [['web-0 exited'], 'grant_missing']);
    await bed.put(key, grant);
    await bed.untilState('web-0', 'ready');
  }));

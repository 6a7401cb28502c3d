import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withBed } from '#agent/testing/testbed.ts';

test('a firewall that answers slowly delays no start, and lost rules are still restored', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    bed.host.gate.plan('filter.view', { kind: 'slow', delayMs: 20_000 }, 100);
    await bed.clock.advance(15_000);
    const since = bed.clock.monotonic();
    await bed.assign('web-1');
    await bed.untilState('web-1', 'ready');
    assert.ok(bed.clock.monotonic() - since < 5_000, `${bed.clock.monotonic() - since} ms`);
    const rules = [...bed.host.packetFilter.tables];
    bed.host.packetFilter.flush();
    await bed.clock.advance(60_000);
    assert.deepEqual([...bed.host.packetFilter.tables], rules);
  }));

// The real agent on a simulated machine.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Node } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import type { Reboot } from '#plan/reboots/record.ts';
import { type Bed, cluster, withBed } from '#agent/testing/testbed.ts';

async function order(bed: Bed, reboot: Partial<Reboot> = {}, intent: Node['intent'] = 'draining'): Promise<void> {
  const ordered = {
    boot_id: bed.host.bootId,
    phase: 'ordered',
    intent: 'active',
    requested_at: '2026-01-01T00:00:00Z',
    ...reboot,
  };
  await bed.put(keyOf(cluster, 'node', 'node-1'), { ...(await bed.node()), intent, reboot: ordered });
  await bed.clock.advance(60_000);
}

test('an order reboots only the boot that it names, once, and only a node that is still drained', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const run = bed.run();
    const { bootId } = bed.host;
    await order(bed, { phase: 'draining' });
    await order(bed, {}, 'cordoned');
    assert.equal(bed.reboots.length, 0);
    await order(bed);
    run.life.end();
    bed.host.reboot();
    bed.run();
    await order(bed, { boot_id: bootId, requested_at: '2026-01-02T00:00:00Z' });
    assert.equal((await bed.liveness())?.boot_id, bed.host.bootId);
    assert.deepEqual(bed.reboots, [bootId]);
  }));

test('the policy of the node refuses an order, and the node reports that', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run('node-1', { policy: { reboot: false } });
    await order(bed);
    assert.ok((await bed.node()).conditions?.some(({ type }) => type === 'reboot_refused'));
    assert.deepEqual(bed.reboots, []);
  }));

test('after a reboot, the node reports that its routes are missing until Caddy has them', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    await bed.table([]);
    await order(bed, { boot_id: 'previous' });
    const isMissing = async (): Promise<boolean> =>
      (await bed.node()).conditions?.some(({ type }) => type === 'reboot_routes') === true;
    bed.host.caddy.up = false;
    bed.run();
    await bed.clock.until(isMissing, 60_000, 'the condition');
    bed.host.caddy.up = true;
    await bed.clock.until(async () => !(await isMissing()), 60_000, 'the routes');
    assert.equal((await bed.node()).ingress_revision, 1);
  }));

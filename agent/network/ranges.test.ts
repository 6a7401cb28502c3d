// Tests the real agent with a simulated machine and store.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { AgentConfig } from '#agent/config/config.ts';
import { type Bed, cluster, withBed } from '#agent/testing/testbed.ts';
import { keyOf } from '#model/core/keys.ts';

const withoutPool: Partial<AgentConfig> = { docker: { enabled: true, network_prefix: 26, debug_image: 'busybox' } };
const rangeKey = keyOf(cluster, 'container-range', '10.208.64.0');
const giveRange = (bed: Bed): Promise<void> =>
  bed.put(rangeKey, { address: '10.208.64.0', range: '10.208.64.0/18', node_id: 'node-1' });

async function begin(bed: Bed): Promise<void> {
  bed.host.firewall.forwarding = 'closed';
  await bed.cluster('node-1');
}

test("a bridge waits for a range that comes just after its assignment, and the instance gets its container's address and port", () =>
  withBed(async (bed) => {
    await begin(bed);
    bed.run('node-1', withoutPool);
    await bed.clock.advance(60_000);
    const { app } = await bed.assign('web-0');
    await bed.clock.advance(2000);
    await giveRange(bed);
    const ready = await bed.untilState('web-0', 'ready', 2500);
    assert.match(ready.container_address ?? '', /^10\.208\.(6[4-9]|[7-9]\d|1[0-2]\d)\./);
    assert.deepEqual(
      [ready.container_address, ready.container_port],
      [bed.host.docker.units()[0]?.address, app?.container_port],
    );
  }));

test('a node without a range waits once, and uses the pool; so does a node with a pool of its own, at once', async () => {
  for (const hasPool of [false, true])
    await withBed(async (bed) => {
      await begin(bed);
      if (hasPool) await giveRange(bed);
      bed.run('node-1', hasPool ? {} : withoutPool);
      await bed.assign('web-0');
      const ready = await bed.untilState('web-0', 'ready', hasPool ? 4000 : 10_000);
      assert.match(bed.host.docker.units()[0]?.address ?? '', /^10\.210\./);
      assert.equal(ready.container_address, undefined);
    });
});

test('the address stays through a restart and an unreadable range, and goes if the node keeps its calls in the sidecars', () =>
  withBed(async (bed) => {
    await begin(bed);
    await giveRange(bed);
    const first = bed.run('node-1', withoutPool);
    await bed.assign('web-0');
    const { container_address: address } = await bed.untilState('web-0', 'ready');
    await bed.put(rangeKey, {});
    first.life.end();
    const second = bed.run('node-1', withoutPool);
    await bed.clock.advance(60_000);
    assert.ok(address !== undefined && (await bed.instance('web-0'))?.container_address === address);
    second.life.end();
    bed.run('node-1', { ...withoutPool, policy: { local_calls: false } });
    await bed.clock.until(
      async () => (await bed.instance('web-0'))?.container_address === undefined,
      60_000,
      'the address to go',
    );
  }));

// Tests a machine that loses the address in its node's record.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import type { AgentConfig } from '#agent/config/config.ts';
import { MachineRenewal } from '#agent/certificates/machine-renewal.ts';
import { systemRandom } from '#platform/random.ts';
import { silentLog } from '#platform/silent-log.ts';
import { describeAddress } from './machine-address.ts';
import { machineAddresses } from './machine-info.ts';
import { type Bed, cluster, configOf, withBed } from '#agent/testing/testbed.ts';

const previous = '10.0.0.1';
const next = '10.0.0.7';

async function startAt(bed: Bed, node: Partial<AgentConfig['node']> = {}): Promise<void> {
  await bed.cluster('node-1');
  await bed.put(keyOf(cluster, 'node', 'node-1'), { ...(await bed.node()), ip: previous, app_addr: previous });
  bed.host.address = previous;
  bed.apiPort = 9102;
  bed.run('node-1', { node: { ...configOf('node-1').node, ...node } });
  await bed.clock.advance(60_000);
  assert.deepEqual((await bed.node()).conditions, undefined);
  bed.host.address = next;
}

test('a node that lost its address reports the old and the new one, until the old one is restored', () =>
  withBed(async (bed) => {
    await startAt(bed);
    const found = async (): Promise<unknown[]> =>
      ((await bed.node()).conditions ?? []).map(({ reason, details }) => ({ reason, details }));
    await bed.clock.until(async () => (await found()).length > 0, 120_000, 'the condition');
    assert.deepEqual(await found(), [{ reason: 'address_gone', details: { address: previous, current: next } }]);
    assert.equal((await bed.node()).ip, previous);
    bed.host.address = previous;
    await bed.clock.until(async () => (await found()).length === 0, 120_000, 'its end');
  }));

test('with node.follow_address, the node changes to the new address', () =>
  withBed(async (bed) => {
    await startAt(bed, { follow_address: true });
    await bed.clock.until(async () => (await bed.node()).ip === next, 120_000, 'the new address');
    const { app_addr, conditions } = await bed.node();
    assert.deepEqual([app_addr, conditions], [next, undefined]);
  }));

test('the addresses of this machine are recognized', async () => {
  const found = await Promise.all(
    ['127.0.0.1', '127.9.8.7', '192.0.2.7', '2001:db8::7'].map((address) => machineAddresses.has(address)),
  );
  assert.deepEqual(found, [true, true, false, false]);
  const own = await machineAddresses.towards(['127.0.0.1']);
  if (own !== undefined) assert.equal(await machineAddresses.has(own), true);
});

test("the command that follows the store's address runs once after each change, in any order of the changes", () =>
  withBed(async ({ clock }) => {
    let own = [previous];
    let runs = 0;
    const addresses = {
      ...machineAddresses,
      has: (address: string) => Promise.resolve(own.includes(address)),
      towards: () => Promise.resolve(own[0]),
    };
    const renewal = new MachineRenewal({
      clock,
      log: silentLog,
      random: systemRandom,
      renew: () => Promise.resolve(`run ${++runs}`),
      readAddress: () => describeAddress(addresses, [`https://${previous}:2379`]),
    });
    renewal.start();

    const counts: number[] = [];
    for (own of [[previous], [next, previous], [next], [], [next]]) {
      await clock.advance(60_000);
      counts.push(runs);
    }
    await renewal.close();
    assert.deepEqual(counts, [1, 2, 3, 4, 5]);
  }));

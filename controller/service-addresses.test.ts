// The leader gives each service a virtual address.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { silentLog } from '#platform/silent-log.ts';
import type { Files } from '#platform/ports.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import type { ServiceAddress } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { createController } from './controller.ts';

const clusterId = 'test';
const noFiles: Files = {
  read: () => Promise.resolve(undefined),
  write: () => Promise.resolve(),
  remove: () => Promise.resolve(),
  rename: () => Promise.resolve(),
  list: () => Promise.resolve([]),
};

async function bed() {
  const clock = new SimulatedClock();
  const server = new MemoryStore(clock);
  const hand = server.client('hand');
  const put = (key: string, record: object) => hand.transact([], [{ type: 'put', key, value: JSON.stringify(record) }]);
  const meta = { cluster_id: clusterId, environment: 'test', created_at: '2026-01-01T00:00:00Z', uid: 'aaaaaaaa' };
  await put(keyOf(clusterId, 'cluster'), meta);
  const start = async (name: string) => {
    const controller = await createController(
      { store: server.client(name), clock, random: seededRandom(1), log: silentLog, files: noFiles },
      { clusterId, name },
    );
    return async () => {
      const closing = controller.close();
      await clock.advance(5000);
      await closing;
    };
  };
  return {
    clock,
    hand,
    start,
    meta: (more: object) => put(keyOf(clusterId, 'cluster'), { ...meta, ...more }),
    service: (name: string) => put(keyOf(clusterId, 'service', name), { name, ports: { http: 80 }, protocol: 'http' }),
    addresses: async () => (await hand.list(prefixOf(clusterId, 'service-address'))).kvs,
  };
}

/** Service → address, of those in use. */
function inUse(kvs: readonly { value: string }[]): Map<string, string> {
  const records = kvs.map(({ value }) => JSON.parse(value) as ServiceAddress);
  return new Map(
    records.filter((record) => record.released_at === undefined).map(({ address, service }) => [service, address]),
  );
}

test('1,000 services get addresses in few transactions, a new one within a second, and they keep them under another leader', async () => {
  const { addresses, clock, hand, meta, service, start } = await bed();
  for (let at = 0; at < 1000; at++) await service(`s${at}`);
  const stop = await start('one');
  await clock.until(async () => (await addresses()).length === 1000, 20_000, '1,000 addresses');
  const transactions = new Set((await addresses()).map(({ modRevision }) => modRevision)).size;
  assert.ok(transactions <= 20, `${transactions} transactions`);
  await clock.advance(10_000);
  await service('new');
  await clock.until(async () => (await addresses()).length === 1001, 1000, 'the address of a new service');
  const before = inUse(await addresses());
  await stop();
  const { revision } = await hand.list(prefixOf(clusterId, 'service-address'));
  const stopOther = await start('two');
  await clock.advance(60_000);
  const after = await addresses();
  assert.deepEqual(inUse(after), before);
  assert.ok(
    after.every(({ modRevision }) => modRevision <= revision),
    'unchanged records are not written',
  );
  await meta({ service_range: '10.9.0.0/16' });
  await clock.until(
    async () => [...inUse(await addresses()).values()].every((address) => address.startsWith('10.9.')),
    5000,
    'the new range',
  );
  assert.equal(inUse(await addresses()).size, 1001);
  await stopOther();
});

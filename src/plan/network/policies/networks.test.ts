import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ServiceAddress } from '#model/core/generated.ts';
import { networksInAddresses } from './networks.ts';

function networksWith(...addresses: Partial<ServiceAddress>[]): readonly string[] | undefined {
  return networksInAddresses(
    addresses.map((address, at) => ({ address: `10.211.0.${at}`, service: 'shop-db', ...address })),
  ).get('shop-db');
}

test('a service is on the networks of its address, by default on that of its stack', () => {
  assert.deepEqual(networksWith({ stack: 'shop' }, { port: 5432 }), ['shop_default']);
  assert.deepEqual(networksWith({ stack: 'shop', networks: ['proxy'] }), ['proxy']);
  assert.equal(networksWith({}), undefined);
});

test('a released address and an outdated one add no network', () => {
  const released = { stack: 'shop', networks: ['proxy'], released_at: '2026-12-01T00:00:00Z' };
  assert.equal(networksWith(released), undefined);
  assert.deepEqual(networksWith(released, { stack: 'shop' }), ['shop_default']);
  assert.deepEqual(networksWith({ stack: 'shop', networks: ['a', 'b'] }, { stack: 'shop', networks: ['b', 'c'] }), [
    'b',
  ]);
  assert.equal(networksWith({}, { stack: 'shop' }), undefined);
});

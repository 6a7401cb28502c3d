import assert from 'node:assert/strict';
import { addressOfNumber, numberOfAddress } from '#model/core/address.ts';
import { test } from 'node:test';
import { defaultServiceRange, dnsAddressOf, isInServiceRange, parseServiceRange } from './service-range.ts';

test('only an IPv4 network of 8 to 28 bits is a service range', () => {
  const size = (text: string): number | undefined => parseServiceRange(text)?.size;
  assert.deepEqual([defaultServiceRange, '127.0.0.0/8', '240.0.0.16/28'].map(size), [65_536, 16_777_216, 16]);
  for (const text of [
    '',
    '10.0.0.0',
    '10.0.0.0/7',
    '10.0.0.0/29',
    '10.0.0.1/16',
    '10.0.0.0/016',
    '10.0.0.256/28',
    '010.0.0.0/8',
    'fd00::/16',
  ])
    assert.equal(parseServiceRange(text), undefined, text);
});

test('a range has its own addresses, and its DNS server the first one', () => {
  const range = parseServiceRange('240.1.0.0/16') ?? { first: 0, size: 0 };
  assert.equal(dnsAddressOf('240.1.0.0/16'), '240.1.0.1');
  const found = ['240.1.0.0', '240.1.255.255', '240.0.255.255', '240.2.0.0', '::1', 'x'].map((address) =>
    isInServiceRange(range, address),
  );
  assert.deepEqual(found, [true, true, false, false, false, false]);
  assert.equal(addressOfNumber(numberOfAddress('240.1.2.3')), '240.1.2.3');
});

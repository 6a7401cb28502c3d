import assert from 'node:assert/strict';
import { isIP } from 'node:net';
import { test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { isIp, isUnspecified, senderOf } from '#model/core/address.ts';
import { nearest } from './did-you-mean.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';

const years0to9999 = { min: -62_167_219_200_000, max: 253_402_300_799_999 };

test('timestamp agrees with Date, and parseTimestamp reverses it', async () => {
  await fc.assert(
    fc.property(fc.integer(years0to9999), (ms) => {
      assert.equal(timestamp(ms), new Date(ms).toISOString());
      assert.equal(parseTimestamp(timestamp(ms)), ms);
    }),
    { numRuns: 2000 },
  );
});

test('parseTimestamp accepts zones and fractions, and refuses times that do not exist', () => {
  assert.equal(parseTimestamp('2026-12-01T10:00:00+02:00'), Date.UTC(2026, 11, 1, 8));
  assert.equal(parseTimestamp('2026-12-01T08:00:00.5-00:30'), Date.UTC(2026, 11, 1, 8, 30, 0, 500));
  assert.equal(parseTimestamp('2026-12-01T08:00:00.123456789Z'), Date.UTC(2026, 11, 1, 8, 0, 0, 123));
  assert.equal(parseTimestamp('2026-12-01T08:00:00.999999999Z'), Date.UTC(2026, 11, 1, 8, 0, 0, 999));
  assert.equal(parseTimestamp('2028-02-29T00:00:00Z'), Date.UTC(2028, 1, 29));
  for (const text of [
    '',
    '2026-12-01',
    '2026-02-30T00:00:00Z',
    '2026-13-01T00:00:00Z',
    '2026-12-01T24:00:00Z',
    '2026-12-01T08:00:00',
    'x',
  ]) {
    assert.equal(parseTimestamp(text), undefined, text);
  }
});

test('isIp agrees with node:net', async () => {
  const hex = fc.constantFrom('0', '1', 'f', 'ffff', '0db8', '2001', '12345', 'g', '');
  const six = fc.array(hex, { minLength: 1, maxLength: 9 }).map((groups) => groups.join(':'));
  const four = fc
    .array(fc.constantFrom('0', '1', '255', '256', '01', '', '1000', 'a'), { minLength: 3, maxLength: 5 })
    .map((parts) => parts.join('.'));
  const mixed = fc.tuple(six, four).map(([a, b]) => `${a}:${b}`);
  await fc.assert(
    fc.property(fc.oneof(fc.ipV4(), fc.ipV6(), six, four, mixed, fc.string()), (text) => {
      assert.equal(isIp(text), isIP(text) !== 0, text);
    }),
    { numRuns: 5000 },
  );
  assert.ok(
    isUnspecified('0.0.0.0') &&
      isUnspecified('::') &&
      isUnspecified('0:0::0') &&
      !isUnspecified('::1') &&
      !isUnspecified('10.0.0.0'),
  );
});

test('all addresses of a /64 network are one sender, and each IPv4 address is another', () => {
  const senders = {
    '10.0.0.1': '10.0.0.1',
    '::ffff:10.0.0.1': '10.0.0.1',
    '2001:db8::1': '2001:db8:0:0::/64',
    '2001:0DB8:0:0:ffff::': '2001:db8:0:0::/64',
    '2001:db8:0:1:2:3:4:5': '2001:db8:0:1::/64',
    '64:ff9b::10.0.0.1': '64:ff9b:0:0::/64',
    'fe80::1%eth0': 'fe80:0:0:0::/64',
    '::1': '0:0:0:0::/64',
    unknown: 'unknown',
  };
  for (const [ip, sender] of Object.entries(senders)) assert.equal(senderOf(ip), sender, ip);
});

test('nearest finds typos, other spellings and swapped letters, but no unrelated name', () => {
  const known = ['replicas', 'max_surge', 'image', 'args', 'env'];
  assert.equal(nearest('replica', known), 'replicas');
  assert.equal(nearest('maxSurge', known), 'max_surge');
  assert.equal(nearest('iamge', known), 'image');
  assert.equal(nearest('ENV', known), 'env');
  assert.equal(nearest('entirely_else', known), undefined);
  assert.equal(nearest('x'.repeat(100_000), known), undefined);
});

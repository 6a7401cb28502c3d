import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type AddressKind, addressKindOf, normalizedIp } from './address.ts';

test('all spellings of an address have one normal form', () => {
  const spellings = {
    '10.0.0.7': ['10.0.0.7', '::ffff:10.0.0.7', '::FFFF:a00:7', '0:0:0:0:0:ffff:0a00:0007', '0::0:ffff:10.0.0.7'],
    '2001:db8::7': ['2001:DB8:0:0:0:0:0:7', '2001:0db8::0007', '2001:db8::0.0.0.7'],
  };
  for (const [normal, texts] of Object.entries(spellings))
    for (const text of texts) assert.equal(normalizedIp(text), normal, text);
});

test('the normal form of IPv6 is that of URLs, wherever the zeros are', () => {
  for (let zeros = 0; zeros < 256; zeros++) {
    const text = Array.from({ length: 8 }, (_, at) => ((zeros >> at) & 1 ? '0000' : '0A0b')).join(':');
    assert.equal(`[${normalizedIp(text)}]`, new URL(`http://[${text}]`).hostname);
  }
});

test('an address has the same kind in every spelling, and an ambiguous text is invalid', () => {
  const kinds: Record<AddressKind, string[]> = {
    unicast: [
      '10.0.0.7',
      '::ffff:10.0.0.7',
      '223.255.255.254',
      '169.255.0.1',
      '2001:db8::7',
      'fd00::1',
      'fc00::1',
      '3fff::1',
    ],
    loopback: [
      '127.0.0.1',
      '127.255.0.9',
      '::1',
      '0:0:0:0:0:0:0:0001',
      '::0.0.0.1',
      '::ffff:127.0.0.1',
      '::ffff:7f00:1',
    ],
    unspecified: ['0.0.0.0', '::', '0::0', '::ffff:0.0.0.0', '::ffff:0:0'],
    link_local: ['169.254.169.254', '::ffff:a9fe:a9fe', 'fe80::1', 'FEBF::1'],
    multicast: ['224.0.0.1', '239.1.1.1', 'ff02::1'],
    reserved: [
      '0.0.0.1',
      '240.0.0.1',
      '255.255.255.255',
      '::127.0.0.1',
      '::ffff:0:7f00:1',
      '64:ff9b::7f00:1',
      'fec0::1',
    ],
    invalid: [
      '',
      'localhost',
      '127.1',
      '0177.0.0.1',
      '127.0.0.01',
      '0x7f.0.0.1',
      '2130706433',
      '::1%lo',
      '[::1]',
      '10.0.0.7 ',
      '10.0.0.7:80',
    ],
  };
  for (const [kind, texts] of Object.entries(kinds))
    for (const text of texts) assert.equal(addressKindOf(text), kind, text);
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Echo, searchMtu } from './network-paths.ts';

const upTo = (most: number, beyond: Echo) => async (size: number) => (size <= most ? 'answered' : beyond);

test('the search finds the exact MTU, and whether larger packets are reported', async () => {
  assert.deepEqual(await searchMtu(9000, upTo(1499, 'lost')), { interface: 9000, path: 1499, is_silent: true });
  assert.deepEqual(await searchMtu(1500, upTo(1499, 'too_large')), { interface: 1500, path: 1499, is_silent: false });
});

test('neither a path without ICMP nor one that loses packets for a while has a small MTU', async () => {
  assert.equal(await searchMtu(1500, upTo(0, 'lost')), 'no_echo');
  let sent = 0;
  assert.equal(await searchMtu(1500, async () => ([1, 3].includes(++sent) ? 'lost' : 'answered')), 'unsteady');
});

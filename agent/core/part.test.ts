import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { closeParts, type Part } from './part.ts';

test('parts close one after another, and one that fails keeps no other open', async () => {
  const closed: string[] = [];
  const parts: Part[] = [
    { close: (graceMs) => nextTurn().then(() => void closed.push(`slow, within ${graceMs}`)) },
    { close: () => assert.fail('first fault') },
    {},
    { close: () => Promise.reject(new Error('second fault')) },
    { close: () => void closed.push('last') },
  ];
  await assert.rejects(closeParts(parts, 500), /first fault/);
  assert.deepEqual(closed, ['slow, within 500', 'last']);
});

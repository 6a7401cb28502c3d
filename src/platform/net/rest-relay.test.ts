import assert from 'node:assert/strict';
import { test } from 'node:test';
import { contentOf } from './rest-relay.ts';

test('the content of a response is read only up to its limit', async () => {
  const body = Array.from({ length: 64 }, () => Buffer.alloc(65_536));
  await assert.rejects(contentOf({ status: 200, body }), { code: 'too_large' });
  assert.equal((await contentOf({ status: 200, body }, 64 * 65_536)).length, 64 * 65_536);
});

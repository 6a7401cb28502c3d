// The commands of docs/guides/secrets.md for Debian's `age`.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { cluster, expect, run } from '#cli/testing/users.ts';

test('age encrypts a value for a manifest', async () => {
  const context = await cluster();
  const recipient = (await expect(run(context, ['secret', 'public-key']), 0)).trim();
  const encrypted = execFileSync('age', ['--armor', '-r', recipient], {
    input: 'secret/shop/token\nline 1\nline 2',
    encoding: 'utf8',
  });
  const input = JSON.stringify({ kind: 'Secret', name: 'token', stack: 'shop', encrypted });
  await expect(run(context, ['apply', '-f', '-'], { input }), 0);
  assert.deepEqual(await run(context, ['secret', 'show', 'shop/token']), [0, 'line 1\nline 2']);
});

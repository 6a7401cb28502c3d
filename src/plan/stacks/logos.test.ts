import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isLogoUrl, logoUrlOf, maxLogoBytes } from './logos.ts';

test('a builder can pass off no other URL, type or size as a logo', () => {
  const largest = logoUrlOf(Buffer.alloc(maxLogoBytes, 'ffd8ff', 'hex'));
  assert.ok(isLogoUrl(largest));
  const others = [`${largest}AAAA`, 'https://example.org/a.png', 'data:text/html;base64,AAAA', 'data:image/png,<a>', 1];
  assert.deepEqual(others.filter(isLogoUrl), []);
});

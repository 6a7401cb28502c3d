import assert from 'node:assert/strict';
import { test } from 'node:test';
import { testContext } from '#cli/testing/context.ts';
import { printUrls } from './stack.ts';

test('the note about HTTPS is printed only for a new URL', () => {
  const shop = 'https://shop.example.org';
  const www = 'https://www.example.org';
  const { printed, terminal } = testContext();
  printUrls(terminal, 'shop', [shop], [shop]);
  assert.deepEqual([printed.out, printed.err], [`shop is at ${shop}\n`, '']);

  printUrls(terminal, 'shop', [shop, www], [shop]);
  assert.match(printed.err, /^HTTPS needs the name to point at an ingress node/);
});

// Files run beside each other: two clusters on the same loopback addresses would answer each other's calls.
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';

test('clusters in different test files use different addresses', () => {
  const owners = new Map<string, string>();
  for (const name of readdirSync(import.meta.dirname, { recursive: true, encoding: 'utf8' })) {
    if (!name.endsWith('.test.ts')) continue;
    const text = readFileSync(join(import.meta.dirname, name), 'utf8');
    for (const [, first = ''] of text.matchAll(/\bfirstHost: (\d+)/g)) {
      assert.ok(
        (owners.get(first) ?? name) === name,
        `${name} and ${owners.get(first)} both begin at 127.0.0.${first}`,
      );
      owners.set(first, name);
    }
  }
  assert.ok(owners.size > 5);
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Secret } from '#model/core/generated.ts';
import { spaceRefusal } from './size-limits.ts';

const secretOf = (scope: string, name: string, ...sizes: number[]): Secret => ({
  scope,
  name,
  versions: sizes.map((blocks, at) => ({
    version: String(at),
    created_at: '',
    created_by: '',
    ...(blocks > 1 && { blocks }),
  })),
});

function refusal(stored: Secret[], next: Secret): string {
  const values = stored.flatMap(({ versions, ...id }) => versions.map(({ version }) => ({ ...id, version })));
  return spaceRefusal({ values, large: stored }, next)?.message ?? 'none';
}

test('secrets get a fixed part of the store, for each stack and for the cluster', () => {
  const almost = [secretOf('shop', 'a', 4094, 1)];
  assert.equal(refusal(almost, secretOf('shop', 'b', 1)), 'none');
  assert.match(refusal(almost, secretOf('shop', 'b', 2)), /share of the stack shop, 64 MiB of secrets/);
  assert.equal(refusal(almost, secretOf('blog', 'b', 2)), 'none');
  const full = ['a', 'b', 'c', 'd'].map((scope) => secretOf(scope, 'a', 4096));
  assert.match(refusal(full, secretOf('shop', 'b', 1)), /of the cluster would use more than 256 MiB/);
  assert.equal(refusal(full, secretOf('_cluster', 'tls-ca', 1)), 'none');
  assert.match(refusal([], secretOf('shop', 'a', ...Array.from({ length: 101 }, () => 1))), /more than 100 versions/);
});

test('beyond a limit, a secret can still change if it does not grow', () => {
  const stored = [secretOf('shop', 'a', 5000), secretOf('shop', 'b', 1, 1)];
  assert.equal(refusal(stored, secretOf('shop', 'b', 1, 1)), 'none');
  assert.match(refusal(stored, secretOf('shop', 'b', 1, 1, 1)), /64 MiB/);
});

test('the histories of stacks leave half of the room to other secrets', () => {
  const stored = ['a', 'b'].map((scope) => secretOf(scope, 'stack:deployments', 4096));
  assert.match(
    refusal(stored, secretOf('shop', 'stack:deployments', 1)),
    /histories of all stacks would use more than 128 MiB/,
  );
  assert.equal(refusal(stored, secretOf('shop', 'compose.env.web', 1)), 'none');
  assert.equal(refusal(stored, secretOf('a', 'stack:deployments', 4096)), 'none');
});

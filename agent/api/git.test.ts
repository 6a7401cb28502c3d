// agent/git/git.real.test.ts has the questions about repositories.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { noFunctions } from '#agent/testing/no-functions.ts';
import type { ClusterLogin } from '#platform/ports.ts';
import { RegistryClient } from '#registry/client.ts';
import { type GitSource, volumesOf } from './git.ts';

test("the volumes of an image are read with the stack's login, and only from a registry that the node's policy allows", async (t) => {
  const read = t.mock.method(
    RegistryClient.prototype,
    'configurationOf',
    async (_image: string, { login }: ClusterLogin = {}) => {
      assert.equal(login?.username, 'shop');
      return JSON.stringify({ config: { Volumes: { '/data': {} } } });
    },
  );
  const source: GitSource = {
    ...noFunctions,
    policy: () => ({ registries: ['private.example'] }),
    askLogin: async ({ stack }) => ({ login: { username: stack, password: 'secret' } }),
  };
  assert.deepEqual(await volumesOf(source, 'shop', 'other.example/db:1', t.signal), []);
  assert.equal(read.mock.callCount(), 0);
  assert.deepEqual(await volumesOf(source, 'shop', 'private.example/db:1', t.signal), [
    ['private.example/db:1', ['/data']],
  ]);
  assert.deepEqual(await volumesOf(source, 'blog', 'private.example/db:1', t.signal), []);
});

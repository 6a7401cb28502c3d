import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeVariables } from '#model/secrets/secrets.ts';
import { textsToHide } from './printed-secrets.ts';

test("of an app's own environment, passwords and tokens are hidden, and plain settings are not", () => {
  const own = { DB_PASSWORD: 'swordfish', HOOK: 'T0x9Zk11', URL: 'redis://:s3cret@db', MODE: 'production', PORT: '80' };
  const variables = Object.fromEntries(Object.keys(own).map((name) => [name, '0'.repeat(16)]));
  const value = encodeVariables({ ...own, TOKEN_OF_ANOTHER_SERVICE: 'unknown-here' });
  assert.deepEqual(textsToHide({ name: 'env', variables }, value).sort(), [
    'T0x9Zk11',
    'redis://:s3cret@db',
    's3cret',
    'swordfish',
  ]);
});

test('of a file, each line and each password in it is hidden', () => {
  const file = Buffer.from('[db]\r\n  password="two words"\r\n');
  assert.deepEqual(new Set(textsToHide({ name: 'conf' }, file)), new Set(['password="two words"', 'two words']));
});

test('the address that an app fails to reach is not hidden', () => {
  const own = { HOST: '127.0.0.1', CACHE: '10.0.0.2:6379', AUTH: 'admin:12345' };
  const variables = Object.fromEntries(Object.keys(own).map((name) => [name, '0'.repeat(16)]));
  assert.deepEqual(textsToHide({ name: 'env', variables }, encodeVariables(own)), ['admin:12345']);
});

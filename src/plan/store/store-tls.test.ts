import assert from 'node:assert/strict';
import { test } from 'node:test';
import { exposedEndpoint } from './store-tls.ts';

test('plaintext is exposed at every address that other machines may reach', () => {
  const exposed = [
    'http://10.0.0.1:2379',
    'http://0.0.0.0:2379',
    'http://[::]:2379',
    'http://:2379',
    'http://store:2379',
  ];
  for (const endpoint of exposed) assert.equal(exposedEndpoint(['http://127.0.0.1:2379', endpoint]), endpoint);
  const others = [
    'https://10.0.0.1:2379',
    'http://127.0.0.1:2379',
    'http://127.1.2.3:2379',
    'http://[::1]:2379',
    'http://localhost:2379',
  ];
  assert.equal(exposedEndpoint(others), undefined);
});

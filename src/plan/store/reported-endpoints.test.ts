import assert from 'node:assert/strict';
import { test } from 'node:test';
import { reportedEndpoints } from './reported-endpoints.ts';

const at = (...hosts: string[]): string[] => hosts.map((host) => `https://${host}:2379`);
const controller = (host: string, endpoints: string[]) => ({ api: [`https://${host}:8443`], endpoints });

test('while controllers restart with other members, a client knows those of all', () => {
  assert.deepEqual(
    reportedEndpoints(at('a'), [controller('c', at('c', 'a', 'b')), controller('a', at('a'))]),
    at('a', 'c', 'b'),
  );
});

test('a member without a running controller comes last', () => {
  const running = [controller('b', at('b', 'a', 'c')), controller('c', at('c', 'a', 'b'))];
  assert.deepEqual(reportedEndpoints(at('a', 'b', 'c'), running), at('b', 'c', 'a'));
});

test('a client that reaches the store another way keeps its endpoints', () => {
  assert.equal(reportedEndpoints(at('tunnel'), [controller('a', at('a', 'b'))]), undefined);
  assert.equal(reportedEndpoints(at('a'), []), undefined);
});

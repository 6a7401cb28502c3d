import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterMeta } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import type { KeyValue } from '#platform/ports.ts';
import { CallRulesReader } from './call-rules.ts';

const meta = { cluster_id: 'demo', environment: 'prod' } as ClusterMeta;
const deny = { policy_id: 'a', environment: 'prod', source_service: 'web', target_service: 'db', access: 'deny' };

function storeWith(value: string, key = keyOf('demo', 'policy', 'a')): { entries: (prefix: string) => KeyValue[] } {
  const kv = { key, value, modRevision: 1, createRevision: 1 } as KeyValue;
  return { entries: (prefix) => (key.startsWith(prefix) ? [kv] : []) };
}

test('the rules change with the networks of an address, and not with its other fields or an unreadable version', () => {
  const reader = new CallRulesReader('demo');
  const address = { address: '10.211.0.2', service: 'shop-db', stack: 'shop' };
  const readText = (text: string) =>
    reader.read(storeWith(text, keyOf('demo', 'service-address', address.address)), meta);
  const read = (fields: object) => readText(JSON.stringify({ ...address, ...fields }));
  assert.deepEqual(readText('{').networksOf('shop-db'), []);
  const first = read({});
  assert.equal(read({ aliases: ['main'] }), first);
  assert.equal(readText('{'), first);
  assert.deepEqual(read({ networks: ['proxy'] }).networksOf('shop-db'), ['proxy']);
  assert.deepEqual(read({ released_at: '2026-12-01T00:00:00Z' }).networksOf('shop-db'), []);
  assert.deepEqual(first.networksOf('shop-db'), ['shop_default']);
});

test('an unreadable policy keeps its last valid version; without one, the rules are incomplete', () => {
  const reader = new CallRulesReader('demo');
  const valid = storeWith(JSON.stringify(deny));
  const damaged = storeWith('{');
  assert.equal(reader.read(damaged, meta).hasUnknown, true);
  assert.equal(reader.read(valid, meta), reader.read(valid, meta));
  const { hasUnknown, policies } = reader.read(damaged, meta);
  assert.deepEqual([hasUnknown, policies.map(({ access }) => access)], [false, ['deny']]);
});

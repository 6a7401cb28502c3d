import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterMeta } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import type { KeyValue } from '#platform/ports.ts';
import { CallRulesReader } from './call-rules.ts';

const meta = { cluster_id: 'demo', environment: 'prod' } as ClusterMeta;
const deny = { policy_id: 'a', environment: 'prod', source_service: 'web', target_service: 'db', access: 'deny' };

function storeWith(value: string): { entries: () => KeyValue[] } {
  const kv = { key: keyOf('demo', 'policy', 'a'), value, modRevision: 1, createRevision: 1 } as KeyValue;
  return { entries: () => [kv] };
}

test('an unreadable policy keeps its last valid version; without one, the rules are incomplete', () => {
  const reader = new CallRulesReader('demo');
  const [valid, damaged] = [storeWith(JSON.stringify(deny)), storeWith('{')];
  assert.equal(reader.read(damaged, meta).hasUnknown, true);
  assert.equal(reader.read(valid, meta), reader.read(valid, meta));
  const { hasUnknown, policies } = reader.read(damaged, meta);
  assert.deepEqual([hasUnknown, policies.map(({ access }) => access)], [false, ['deny']]);
});

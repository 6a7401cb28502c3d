import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clusterIn } from '#model/core/keys.ts';
import { compareLateRecords, isChainAhead, isWrittenLast, kindOfKey, withRaisedEpoch } from './copy-order.ts';
import { trustStore } from './store-trust.ts';

const epochOf = (text: string): number => (JSON.parse(text) as { epoch: number }).epoch;

test('after an import a store is trusted at a lower revision, even if the same backup is imported twice', () => {
  const backup = JSON.stringify({ cluster_id: 'demo', uid: 'one', epoch: 3 });
  let memory = { uid: 'one', epoch: 3, revision: 418 };
  for (const nowMs of [Date.UTC(2026, 0, 1), Date.UTC(2026, 0, 2)]) {
    const epoch = epochOf(withRaisedEpoch(backup, nowMs));
    assert.ok(trustStore(memory, { revision: 8, meta: { uid: 'one', epoch }, history: 'absent' }).trusted);
    memory = { ...memory, epoch, revision: 418 };
  }
});

test('an epoch is raised whatever the clock shows, and a value that is not a record stays unchanged', () => {
  assert.equal(epochOf(withRaisedEpoch('{}', 0)), 1);
  assert.equal(epochOf(withRaisedEpoch('{"epoch":5000}', 1000)), 5001);
  for (const text of ['', 'hello', '7', 'null', '[1]']) assert.equal(withRaisedEpoch(text, 0), text);
});

test('services and job runs are written by age, a service before its runs if the age is unknown, a cluster last', () => {
  const at = (path: string, created?: number) => {
    const kind = kindOfKey(`photoncloud/clusters/demo/${path}`);
    return { path, kind, ...(created !== undefined && { created }) };
  };
  const late = [
    at('meta', 1),
    at('jobs/b/new'),
    at('services/b'),
    at('jobs/a/1', 9),
    at('services/a', 5),
    at('jobs/a/old', 4),
  ];
  assert.ok(late.every(({ kind }) => isWrittenLast(kind)));
  assert.deepEqual(
    late.sort(compareLateRecords).map(({ path }) => path),
    ['jobs/a/old', 'services/a', 'jobs/a/1', 'services/b', 'jobs/b/new', 'meta'],
  );
  for (const key of ['photoncloud/clusters/demo/nodes/a', 'photoncloud/clusters/demo', 'other/meta', ''])
    assert.equal(isWrittenLast(kindOfKey(key)), false, key);
});

test('the cluster of a key', () => {
  assert.equal(clusterIn('photoncloud/clusters/demo/meta'), 'demo');
  assert.equal(clusterIn('deployer/clusters/demo/audit/a/1'), 'demo');
  for (const key of ['photoncloud/clusters/', 'photoncloud/clusters', 'photoncloud/clustersx/demo/meta', '/registry/x'])
    assert.equal(clusterIn(key), undefined, key);
});

test('the end of an audit chain is replaced only by a later one', () => {
  const end = (seq: string): string => JSON.stringify({ seq });
  assert.equal(isChainAhead(end('0000000009'), end('0000000008')), true);
  assert.equal(isChainAhead(end('0000000009'), end('0000000010')), false);
  assert.equal(isChainAhead(undefined, end('0000000001')), false);
  assert.equal(isChainAhead('broken', end('0000000001')), false);
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ServiceInstance } from '#model/core/generated.ts';
import { callsByRevision, describeCalls, parseCallCount } from './error-rates.ts';

const instance = (instance_id: string, node_id: string, revision: string) =>
  ({ instance_id, node_id, revision }) as ServiceInstance;
const counted = (instance_id: string, calls: number, failed: number) => ({ instance_id, calls, failed });

test('a node speaks only for its own instances, and cannot hide the errors of another one; silence is not zero', () => {
  const instances = [instance('c1', 'good', 'new'), instance('c2', 'liar', 'new'), instance('o1', 'silent', 'old')];
  const answers = new Map([
    ['liar', [counted('c1', 100, 0), counted('c2', 1e9, 0), counted('c2', 1e9, 0), counted('o1', 100, 100)]],
    ['good', [counted('c1', 10, 5)]],
  ]);
  assert.deepEqual(callsByRevision(instances, 'new', answers).map(describeCalls), [
    'old old, 1 instance: no figures',
    'canary new, 2 instances: 0.1% errors, 5 of 1000000010 calls in the last 5m; most at c1 on good: 50.0%',
  ]);
});

test('figures that no sidecar can have counted are dropped', () => {
  assert.deepEqual(parseCallCount({ calls: 2, failed: 2, more: 1 }), { calls: 2, failed: 2 });
  for (const [calls, failed] of [
    [1, 2],
    [1, -1],
    [1.5, 0],
    ['1', 0],
    [1e300, 0],
    [1, undefined],
  ])
    assert.equal(parseCallCount({ calls, failed }), undefined);
});

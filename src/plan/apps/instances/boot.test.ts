// The addresses that an agent tries after a boot.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ServiceInstance } from '#model/core/generated.ts';
import { calledAddressOf } from './boot.ts';

test('the port of a dependency is tried only if it is ready: until then another program may have it', () => {
  const record: ServiceInstance = {
    instance_id: 'db-0',
    service: 'db',
    node_id: 'node-2',
    ip: '10.0.0.2',
    port: 22,
    state: 'ready',
  };
  assert.deepEqual(calledAddressOf(record), { addr: '10.0.0.2', port: 22 });
  for (const state of ['starting', 'unhealthy', 'completed', 'draining', 'gone'] as const)
    assert.equal(calledAddressOf({ ...record, state }), undefined, state);
});

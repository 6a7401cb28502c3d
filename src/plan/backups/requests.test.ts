import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timestamp } from '#model/core/time.ts';
import { ModelCluster } from '#plan/loops/cluster/testing/model-cluster.ts';
import { createContext } from '#plan/placement/context.ts';
import { endRequests } from './requests.ts';

// No service is there that the guard of the planner could freeze.
test('ending many requests for a service that does not exist reads no earlier action again', () => {
  const cluster = new ModelCluster();
  for (let at = 0; at < 200; at++) {
    const request = { service: 'none', request_id: `r${at}`, task: 'backup' as const };
    cluster.put('backup-request', { ...request, created_at: timestamp(cluster.nowMs) }, 'none', request.request_id);
  }
  const context = createContext(cluster.snapshot());
  let reads = 0;
  context.actions.push({
    kind: 'backup_request',
    key: 'earlier',
    reason: '',
    guards: [],
    get writes() {
      reads++;
      return [];
    },
  });

  endRequests(context, []);
  assert.deepEqual([context.actions.length, reads], [201, 1]);
});

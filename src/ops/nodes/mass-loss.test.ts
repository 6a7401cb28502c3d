import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { explain } from '#model/explain/reasons.ts';
import { restartService } from '#ops/apps/rollouts.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { collect, opContext, putAs } from '#ops/testing/context.ts';
import { deleteNode, leaveNode } from './delete.ts';
import { drainNode } from './intent.ts';

test('a mass loss refuses drains and restarts, but no forced drain and no deletion of a lost node', async () => {
  const context = { ...opContext(), openAgents: new MemoryAgents().openAgents };
  const conditions = [{ type: 'mass_loss', ...explain('mass_loss', { nodes: 3 }), since: '2026-12-01T00:00:00Z' }];
  await putAs(context, keyOf('demo', 'node', 'lost'), { node_id: 'lost', ip: '10.0.0.1', state: 'active', conditions });
  await putAs(context, keyOf('demo', 'node', 'well'), { node_id: 'well', ip: '10.0.0.2', state: 'active' });
  await putAs(context, keyOf('demo', 'service', 'web'), {
    name: 'web',
    protocol: 'http',
    ports: { http: 80 },
    run: { image: 'app:1' },
  });
  const status = { observed_mod_revision: 1, desired: 1, ready: 1, updated: 1, blocked: [], conditions };
  await putAs(context, keyOf('demo', 'service-status', 'web'), status);
  const refusal = { code: 'conflict', message: /3 nodes lost their agents/ };
  await assert.rejects(drainNode(context, { node: 'well' }), refusal);
  await assert.rejects(collect(leaveNode(context, { node: 'well', timeoutMs: 1000 })), refusal);
  await assert.rejects(restartService(context, { service: 'web' }), refusal);
  assert.equal((await drainNode(context, { node: 'well', force: true })).changed, true);
  assert.equal((await drainNode(context, { node: 'well' })).changed, false);
  assert.equal((await deleteNode(context, { node: 'lost' })).action, 'deleted');
});

import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { explain } from '#model/explain/reasons.ts';
import { putAlive } from '#ops/testing/agents.ts';
import { collect, putAs, settle } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

const since = '2026-12-01T00:00:00Z';
const revision = '0123456789abcdef';

export const tour: Tour = async (ops, context) => {
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'dev', created_at: since });
  assert.deepEqual(await ops.startRebalance(context, {}), { steps: [], stays: [], under_way: false });
  assert.deepEqual(await ops.cancelActivity(context, { kind: 'rebalance' }), { changed: false });
  for (const [at, id] of ['n1', 'n2'].entries()) {
    await putAs(context, keyOf('demo', 'node', id), { node_id: id, ip: `10.0.0.${at + 1}` });
    await putAlive(context, id);
  }
  await putAs(context, keyOf('demo', 'service', 'web'), {
    name: 'web',
    protocol: 'http',
    ports: { http: 80 },
    replicas: 2,
    run: { image: 'app:1' },
  });
  const status = { observed_mod_revision: 1000, desired: 2, ready: 2, updated: 2, blocked: [], conditions: [] };
  await putAs(context, keyOf('demo', 'service-status', 'web'), {
    ...status,
    rollout: { state: 'complete', revision, since },
  });
  for (const slot of [0, 1]) {
    const instance = {
      instance_id: `web-${slot}`,
      service: 'web',
      node_id: 'n1',
      ip: '10.0.0.1',
      port: 20_000 + slot,
      state: 'ready',
      slot,
    };
    await putAs(context, keyOf('demo', 'instance', 'web', instance.instance_id), instance);
  }
  await assert.rejects(ops.startRebalance(context, { services: ['other'] }), { code: 'not_found' });
  await assert.rejects(ops.startRebalance(context, { withPaths: true }), { code: 'invalid_argument' });

  const steps = [{ service: 'web', slot: 1, from: 'n1', to: 'n2' }];
  assert.deepEqual(await ops.previewRebalance(context, { services: ['web'] }), { steps, stays: [], under_way: false });
  for (const isUnderWay of [false, true])
    assert.deepEqual(await ops.startRebalance(context, {}), { steps, stays: [], under_way: isUnderWay });
  const { blocked } = await ops.diffDocuments(context, {
    sources: [{ file: 'node.yaml', text: '{kind: Node, node_id: n3, ip: 10.0.0.3}' }],
  });
  assert.match(blocked.find(({ reason }) => reason === 'rebalancing')?.message ?? '', /moves web\/1 from n1 to n2/);
  const wait = async () =>
    (await settle(context, collect(ops.followActivity(context, { kind: 'rebalance', timeoutMs: 1000 })))).result
      .outcome;
  assert.equal(await wait(), 'timed_out');
  for (const changed of [true, false])
    assert.deepEqual(await ops.cancelActivity(context, { kind: 'rebalance' }), { changed });
  for (const [state, outcome] of [
    ['skipped', 'failed'],
    ['done', 'done'],
  ]) {
    await putAs(context, keyOf('demo', 'rebalance'), {
      requested_at: since,
      steps: steps.map((step) => ({ ...step, state })),
    });
    assert.equal(await wait(), outcome);
  }

  const conditions = [{ type: 'mass_loss', ...explain('mass_loss', { nodes: 3 }), since }];
  await putAs(context, keyOf('demo', 'node', 'lost'), { node_id: 'lost', ip: '10.0.0.9', state: 'active', conditions });
  await assert.rejects(ops.startRebalance(context, {}), { code: 'conflict', message: /3 nodes lost their agents/ });
};

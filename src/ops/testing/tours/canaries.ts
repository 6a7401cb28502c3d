import assert from 'node:assert/strict';
import { revisionOf } from '#model/apps/revision.ts';
import type { Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { readValid } from '#ops/store/change.ts';
import { MemoryAgents, putWebOn } from '#ops/testing/agents.ts';
import { collect, putAs, settle } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

const since = '2026-12-01T00:00:00Z';
const specOf = (image: string) => ({ ports: { http: 80 }, protocol: 'http', run: { image } }) as const;

export const tour: Tour = async (ops, cluster) => {
  const service = 'web';
  const agents = new MemoryAgents({ n2: { calls: [{ instance_id: 'web-n2', calls: 10, failed: 4 }] } });
  const context = { ...cluster, openAgents: agents.openAgents };
  await putWebOn(context, 'n1', 'n2');
  const [old = '', revision = ''] = ['app:1', 'app:2'].map((image) => revisionOf(specOf(image)));
  for (const [at, id] of [old, revision].entries()) {
    const spec = specOf(`app:${at + 1}`);
    const node = `n${at + 1}`;
    const record: Service = { name: service, ...spec, update: { canary: 1 } };
    await putAs(context, keyOf('demo', 'service', service), record);
    await putAs(context, keyOf('demo', 'revision', service, id), {
      service,
      revision: id,
      number: at + 1,
      created_at: since,
      spec,
    });
    const instance = {
      instance_id: `web-${node}`,
      service,
      node_id: node,
      ip: '10.0.0.1',
      port: 1,
      state: 'ready',
      revision: id,
    };
    await putAs(context, keyOf('demo', 'instance', service, instance.instance_id), instance);
  }
  assert.deepEqual(await ops.compareCanary(context, { service }), { revisions: [], unanswered: [] });
  await assert.rejects(ops.promoteRollout(context, { service }), /no canaries to promote/);

  const rollout = { state: 'paused', revision, from_revision: old, since, canary: { instances: 1, ready_at: since } };
  const counts = { observed_mod_revision: 1, revision, desired: 1, ready: 2, updated: 1, blocked: [], conditions: [] };
  await putAs(context, keyOf('demo', 'service-status', service), { ...counts, rollout });
  const waited = await settle(
    context,
    collect(ops.waitServices(context, { targets: [{ service, modRevision: 1 }], timeoutMs: 1000 })),
  );
  assert.equal(waited.result.outcome, 'done');
  assert.match(JSON.stringify(waited.events), /1\/1 canaries ready; next: photoncloud-ctl rollout promote web/);
  const { revisions, unanswered } = await ops.compareCanary(context, { service });
  assert.deepEqual(
    [revisions.map((revision) => revision.error_rate), unanswered.map((node) => node.node_id)],
    [[undefined, 0.4], ['n1']],
  );

  assert.equal((await ops.rolloutHistory(context, { service })).find(({ current }) => current)?.revision, old);

  const promoted = async () => (await readValid(context, 'service', [service])).record.promoted;
  await assert.rejects(ops.resumeRollout(context, { service }), /waits for the promotion/);
  await assert.rejects(ops.promoteRollout(context, { service, revision: old }), /requests revision/);
  assert.equal((await ops.promoteRollout(context, { service })).changed, true);
  assert.equal((await ops.promoteRollout(context, { service })).changed, false);
  assert.deepEqual(await promoted(), { revision, after_number: 2 });
  await ops.undoRollout(context, { service });
  assert.deepEqual(await promoted(), { revision: old, after_number: 2 });
  // The status still shows the canaries of the undone revision.
  await assert.rejects(ops.promoteRollout(context, { service }), /requests revision/);
};

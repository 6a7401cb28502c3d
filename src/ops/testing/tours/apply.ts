import assert from 'node:assert/strict';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { keyOf } from '#model/core/keys.ts';
import { putAs } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

const sourceOf = (document: unknown) => ({ file: 'shop.yaml', text: JSON.stringify(document) });
const web = { kind: 'Service', name: 'web', protocol: 'http', ports: { http: 80 }, run: { image: 'web:1' } };

export const tour: Tour = async (ops, context) => {
  await assert.rejects(ops.applyDocuments(context, { sources: [sourceOf(web)] }), /cluster demo has no meta record/);
  await assert.rejects(ops.applyDocuments(context, { sources: [null as never] }), { code: 'invalid_argument' });
  const sources = [sourceOf([{ kind: 'Cluster', cluster_id: 'demo', environment: 'dev' }, web])];
  const actions = (records: readonly { action: string }[]): string[] => records.map(({ action }) => action);
  assert.deepEqual(actions((await ops.diffDocuments(context, { sources })).changes), ['create', 'create']);
  assert.deepEqual(actions(await ops.applyDocuments(context, { sources })), ['created', 'created']);

  const target = { kind: 'service', id: 'web' };
  const { base, document } = await ops.readForEdit(context, target);
  assert.deepEqual(document, web);
  assert.deepEqual(actions(await ops.putRecord(context, { ...target, sources: [sourceOf({ ...web, replicas: 3 })] })), [
    'updated',
  ]);
  assert.equal(
    (await ops.writeEdit(context, { ...target, base, source: sourceOf({ ...web, drain_s: 5 }) })).changed,
    true,
  );
  assert.deepEqual((await ops.readForEdit(context, target)).document, { ...web, replicas: 3, drain_s: 5 });

  await assert.rejects(ops.deleteRecords(context, { kind: 'cluster', ids: [] }), { code: 'unsupported' });
  assert.deepEqual(actions(await ops.deleteRecords(context, { kind: 'service', ids: ['web'] })), ['deleted']);
  await assert.rejects(ops.readForEdit(context, target), { code: 'not_found' });

  const volume = { service: 'web', slot: '0', node_id: 'n1', sources: ['data'], created_at: '2026-12-01T00:00:00Z' };
  await putAs(context, keyOf('demo', 'volume', 'web', '0'), volume);
  assert.deepEqual(actions(await ops.releaseVolumes(context, { slots: ['web/0'] })), ['released']);
  assert.equal((await context.store.get(keyOf('demo', 'volume', 'web', '0'))).kv, undefined);

  const run = { image: 'db:1', volumes: [{ source: 'data', target: '/data', per_slot: true }] };
  await putAs(context, keyOf('demo', 'service', 'db'), { name: 'db', protocol: 'tcp', ports: { tcp: 1 }, run });
  await putAs(context, keyOf('demo', 'node', 'n1'), { node_id: 'n1', ip: '10.0.0.1' });
  const asking = { ...context, openAgents: new MemoryAgents().openAgents };
  await ops.bindVolume(asking, { slot: 'db/1', node: 'n1', force: true });
  assert.match((await context.store.get(keyOf('demo', 'volume', 'db', '1'))).kv?.value ?? '', /"data.slot-1"/);
  await assert.rejects(ops.bindVolume(asking, { slot: 'db/1', node: 'n1' }), /could not bind db\/1/);
};

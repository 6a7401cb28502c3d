import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { putAs } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

const at = '2026-12-01T00:00:00Z';

export const tour: Tour = async (ops, context) => {
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'prod',
    created_at: at,
    mesh_access: 'deny',
  });
  for (const name of ['web', 'db'])
    await putAs(context, keyOf('demo', 'service', name), {
      name,
      ports: { http: 80 },
      protocol: 'http',
      run: { image: 'app:1' },
    });
  const calls = [{ source: 'web', target: 'db', last_seen: at }];
  await putAs(context, keyOf('demo', 'calls', 'node-1'), { node_id: 'node-1', since: at, updated_at: at, calls });
  const { warnings } = await ops.explainPolicy(context, { source: 'wep', target: 'db' });
  assert.deepEqual(warnings, ['there is no service wep; did you mean web?']);
  const { policies } = await ops.suggestMissingPolicies(context);
  assert.deepEqual(
    policies.map(({ record, nodes }) => [record.source_service, record.target_service, nodes]),
    [['web', 'db', ['node-1']]],
  );

  await ops.pauseRollout(context, { service: 'web' });
  assert.equal((await ops.listAudit(context, { subject: 'web' }))[0]?.['action'], 'record_updated');
  assert.deepEqual(await ops.verifyAudit(context), { intact: true, chains: 1, records: 1, findings: [] });

  const shop = {
    name: 'shop-web',
    stack: 'shop',
    ports: { http: 80 },
    protocol: 'http',
    run: { image: 'app:1' },
    after: ['db'],
  };
  await putAs(context, keyOf('demo', 'service', shop.name), shop);
  const [refused] = await ops.listCalls(context, { stack: 'shop' });
  assert.deepEqual([refused?.source, refused?.security], ['shop-web', 'refused']);
  await ops.applyDocuments(context, { sources: [{ file: 'policy.json', text: JSON.stringify(refused?.allowing) }] });
  assert.deepEqual(
    (await ops.listCalls(context, { stack: 'shop' })).map(({ security }) => security),
    ['mtls'],
  );
  assert.deepEqual(await ops.listCalls(context, { stack: 'other' }), []);
};

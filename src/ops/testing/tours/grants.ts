import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { GrantNeeded } from '#ops/write/grant-requests.ts';
import { putAs } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

export const tour: Tour = async (ops, context) => {
  const web = { name: 'web', protocol: 'http', ports: { http: 80 }, run: { image: 'web:1', privileged: true } };
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'dev',
    created_at: '2026-12-01T00:00:00Z',
  });
  await putAs(context, keyOf('demo', 'service', 'web'), web);
  const needed: unknown = await ops.addGrant(context, { services: ['web'] }).catch((thrown: unknown) => thrown);
  assert.ok(needed instanceof GrantNeeded);
  await ops.addGrant(context, { services: ['web'], confirmed: needed.requests.map(({ id }) => id) });
  const [grant] = await ops.listGrants(context);
  assert.deepEqual([grant?.access, grant?.state], [['privileged'], 'covers']);
  assert.deepEqual(await ops.readForRevocation(context, { service: 'web' }), grant);
  await ops.revokeGrant(context, { service: 'web' });
  assert.deepEqual(await ops.listGrants(context), []);
};

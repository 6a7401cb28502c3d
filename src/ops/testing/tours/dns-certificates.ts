import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { writeNamed } from '#ops/store/change.ts';
import { collect, putAs } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

export const tour: Tour = async (ops, context) => {
  const meta = { cluster_id: 'demo', environment: 'prod', created_at: '2026-12-01T00:00:00Z' };
  await putAs(context, keyOf('demo', 'cluster'), { ...meta, dashboard_host: 'cloud.example.org' });
  const domain = '*.example.org';
  const input = { domains: [domain], provider: 'hetzner', variables: { HETZNER_API_TOKEN: 'swordfish' } };
  await assert.rejects(ops.addDnsCertificate(context, input), /no node has the role ingress/);
  await putAs(context, keyOf('demo', 'node', 'n1'), { node_id: 'n1', ip: '10.0.0.1', roles: ['ingress'] });

  for (const wrong of [
    { domains: [] },
    { domains: ['*.org'] },
    { domains: ['10.0.0.1'] },
    { domains: ['notes.txt', 'README.md'] },
    { provider: '--http' },
    { variables: {} },
    { variables: { CERTIFICATE_REQUEST: 'other' } },
  ])
    await assert.rejects(ops.addDnsCertificate(context, { ...input, ...wrong }), { code: 'invalid_argument' });
  assert.deepEqual(await ops.listDnsCertificates(context), []);

  const squatter = { name: 'photoncloud-tls-web', stack: 'photoncloud-tls', protocol: 'http', ports: { http: 80 } };
  await putAs(context, keyOf('demo', 'service', squatter.name), squatter);
  await assert.rejects(ops.addDnsCertificate(context, input), /could read the credentials/);
  await writeNamed(context, 'service', squatter.name);

  const added = await ops.addDnsCertificate(context, input);
  assert.match(added.warnings.join(), /pose as the dashboard/);
  assert.deepEqual([added.changed, (await ops.addDnsCertificate(context, input)).changed], [true, false]);
  assert.ok((await ops.addDnsCertificate(context, { ...input, variables: { HETZNER_API_TOKEN: 'new' } })).changed);
  assert.partialDeepStrictEqual(await ops.listDnsCertificates(context), [{ domains: [domain], provider: 'hetzner' }]);
  assert.deepEqual(await ops.listStacks(context), []);

  await ops.deleteDnsCertificate(context, { domain });
  await assert.rejects(ops.deleteDnsCertificate(context, { domain }), { code: 'not_found' });
  const { result } = await collect(ops.waitDnsCertificate(context, { domain, timeoutMs: 60_000 }));
  assert.equal(result.outcome, 'failed');
};

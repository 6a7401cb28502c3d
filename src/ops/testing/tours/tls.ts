import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { putAs } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

export const tour: Tour = async (ops, context) => {
  const now = context.clock.now();
  const past = timestamp(now - 1000);
  const future = timestamp(now + 1000);
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'prod', created_at: past });
  const failed = { problem: 'refused', addresses: ['192.0.2.1'] };
  const reports = {
    n1: [
      { host: 'a.org', expires_at: future },
      { host: 'b.org', expires_at: past, ...failed },
      { host: 'invented.org', ...failed },
    ],
    n2: [
      { host: 'a.org', ...failed },
      { host: 'b.org', ...failed, addresses: ['10.0.0.1'] },
    ],
    n3: [{ host: 'a.org', expires_at: past }],
  };
  for (const [at, [node, hosts]] of Object.entries(reports).entries()) {
    const https = { hosts: ['a.org', 'b.org', 'c.org'].map((host) => ({ host, tls: 'acme' })), peers: [] };
    await putAs(context, keyOf('demo', 'node', node), { node_id: node, ip: `10.0.0.${at + 1}` });
    await putAs(context, keyOf('demo', 'ingress', node), { revision: 1, listen: [], routes: [], https });
    await putAs(context, keyOf('demo', 'tls-report', node), { node_id: node, hosts });
    const liveness = {
      session: '0123456789abcdef',
      agent_uid: '0123456789abcdef',
      machine_id: node,
      boot_id: 'boot',
      version: '1',
    };
    if (node !== 'n3') await putAs(context, keyOf('demo', 'liveness', node), liveness);
  }
  assert.deepEqual(await ops.readInternalRoot(context), { root_pem: 'the root' });
  const rows = await ops.listHostCertificates(context);
  assert.deepEqual(
    rows.map(({ host, node_id: node, problems, state }) =>
      [host, node, state, ...problems.map(({ reason }) => reason)].join(' '),
    ),
    [
      'a.org n1 valid',
      'a.org n2 failed https_failed',
      'a.org n3 unknown',
      'b.org n1 expired https_expired host_elsewhere https_failed',
      'b.org n2 failed https_failed',
      'b.org n3 unknown',
      'c.org n1 pending https_pending',
      'c.org n2 pending https_pending',
      'c.org n3 unknown',
    ],
  );
};

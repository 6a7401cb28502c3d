import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { follow } from '#ops/core/stream.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { putAs } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

export const tour: Tour = async (ops, context) => {
  const key = (letter: string): string => `${letter.repeat(42)}A=`;
  const laptop = { name: 'laptop', publicKey: key('b') };
  const meta = { cluster_id: 'demo', environment: 'dev', created_at: '2026-12-01T00:00:00Z' };
  await putAs(context, keyOf('demo', 'cluster'), meta);
  await assert.rejects(ops.addDevice(context, laptop), { code: 'unsupported' });

  await putAs(context, keyOf('demo', 'cluster'), { ...meta, network: 'wireguard' });
  assert.deepEqual(await ops.enableNetwork(context, {}), {
    changed: false,
    since_install: true,
    range: '10.212.0.0/16',
  });
  await assert.rejects(ops.enableNetwork(context, { range: '10.99.0.0/16' }), { code: 'invalid_argument' });
  const node = { address: '10.212.0.1', type: 'node', name: 'one', public_key: key('a'), endpoint: '203.0.113.7' };
  await putAs(context, keyOf('demo', 'peer', node.address), node);
  const api = ['https://10.212.0.1:8443', 'https://203.0.113.7:8443'];
  await putAs(context, keyOf('demo', 'controller', 'c'), {
    controller_id: 'c',
    api,
    master_key_ids: [],
    endpoints: [],
    node_addresses: [],
    ca_ids: [],
    version: '1',
  });
  for (const wrong of [{ publicKey: node.public_key }, { publicKey: 'short' }, { name: 'My laptop' }])
    await assert.rejects(ops.addDevice(context, { ...laptop, ...wrong }), { code: 'invalid_argument' });
  const { address, dashboards, via } = await ops.addDevice(context, laptop);
  assert.deepEqual([address, dashboards, via.endpoint], ['10.212.255.254', [api[0]], '203.0.113.7:51830']);
  await assert.rejects(ops.addDevice(context, { ...laptop, publicKey: key('c') }), { code: 'already_exists' });

  await assert.rejects(ops.deleteDevice(context, { name: 'one' }), { code: 'not_found' });
  await assert.rejects(ops.deleteRecords(context, { kind: 'peer', ids: [node.address] }), { code: 'unsupported' });
  const { revocation } = await ops.deleteDevice(context, { name: 'laptop' });
  assert.deepEqual(revocation.nodes, ['one']);
  await putAs(context, keyOf('demo', 'node', 'one'), { node_id: 'one', ip: node.address, state: 'active' });
  const withAgents = { ...context, openAgents: new MemoryAgents().openAgents };
  const enforced = await follow(ops.waitEnforced(withAgents, { ...revocation, timeoutMs: 1000 }), () => undefined);
  assert.deepEqual([enforced.outcome, enforced.unenforced?.[0]?.subject], ['failed', 'node/one']);
  assert.equal((await context.store.get(keyOf('demo', 'peer', address))).kv, undefined);
};

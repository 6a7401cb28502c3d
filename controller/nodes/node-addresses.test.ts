import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseNetworkPath } from '#api/agent-protocol.ts';
import { keyOf } from '#model/core/keys.ts';
import { opContext, putAs } from '#ops/testing/context.ts';
import { readAddresses, withSource } from './node-addresses.ts';

test('an agent gets only verified addresses of nodes, and only the ports of their own programs', async () => {
  const context = opContext();
  await putAs(context, keyOf('demo', 'node', 'a'), { node_id: 'a', ip: '10.0.0.1', api_port: 9102 });
  await putAs(context, keyOf('demo', 'node', 'b'), { node_id: 'b', ip: '10.0.0.2' });
  await putAs(context, keyOf('demo', 'node', 'new'), {
    node_id: 'new',
    ip: '10.9.9.9',
    api_port: 22,
    joined_from: '10.0.0.3',
  });
  const instance = {
    instance_id: 'web-1',
    service: 'web',
    node_id: 'a',
    ip: '10.9.9.9',
    port: 1,
    mesh_port: 20_001,
    state: 'ready',
  };
  await putAs(context, keyOf('demo', 'instance', 'web', 'web-1'), instance);
  assert.deepEqual(
    await readAddresses({ store: context.store, clusterId: 'demo' }, [
      'a/web/web-1',
      'b/web/web-1',
      'new',
      '169.254.169.254',
    ]),
    [
      { node_id: 'a', ip: '10.0.0.1', ports: [9102, 20_001] },
      { node_id: 'b', ip: '10.0.0.2', ports: [] },
    ],
  );
  for (const peers of ['a:22', 'a/web', '../x/y', Array.from({ length: 32 }, () => 'a').join()])
    assert.equal(parseNetworkPath(`/v1/network?peers=${peers}`), undefined);
});

test("a node's record has the address from which it connects only while that is another one than its own", () => {
  const node = { node_id: 'a', ip: '10.0.0.1' };
  const moved = { ...node, source_ip: '10.0.0.9' };
  assert.deepEqual([withSource(node, '10.0.0.9'), withSource(moved, '10.0.0.1')], [moved, node]);
  for (const remote of ['10.0.0.1', '127.0.0.1', 'unknown']) assert.equal(withSource(node, remote), undefined);
  assert.equal(withSource(moved, '10.0.0.9'), undefined);
});

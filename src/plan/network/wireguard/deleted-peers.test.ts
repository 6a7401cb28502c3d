import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ModelCluster } from '#plan/loops/cluster/testing/model-cluster.ts';

test('a deleted node leaves the WireGuard mesh; a device, a node with an unreadable record and the machine of a controller stay', () => {
  const cluster = new ModelCluster();
  for (const [at, name] of ['kept', 'deleted', 'unreadable', 'laptop', 'first'].entries()) {
    const address = `10.212.0.${at + 1}`;
    const type = name === 'laptop' ? 'device' : 'node';
    cluster.put('peer', { address, type, name, public_key: `${String(at).repeat(42)}A=` }, address);
    if (type === 'node') cluster.addNode(name, { ip: address });
  }
  cluster.delete(cluster.key('node', 'deleted'));
  cluster.put(
    'controller',
    {
      controller_id: 'c',
      api: ['https://10.212.0.5:8443'],
      master_key_ids: [],
      endpoints: [],
      node_addresses: [],
      ca_ids: [],
      version: '1',
    },
    'c',
  );
  cluster.delete(cluster.key('node', 'first'));
  cluster.putText(cluster.key('node', 'unreadable'), '{');
  cluster.settle();
  assert.deepEqual(
    [...cluster.tables.peers.values()].map(({ record }) => record.name),
    ['kept', 'unreadable', 'laptop', 'first'],
  );
});

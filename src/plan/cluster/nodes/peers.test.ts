import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ModelCluster } from '#plan/cluster/testing/model-cluster.ts';

test('a deleted node leaves the WireGuard mesh; a device and a node with an unreadable record stay', () => {
  const cluster = new ModelCluster();
  for (const [at, name] of ['kept', 'deleted', 'unreadable', 'laptop'].entries()) {
    const address = `10.212.0.${at + 1}`;
    const type = name === 'laptop' ? 'device' : 'node';
    cluster.put('peer', { address, type, name, public_key: `${String(at).repeat(42)}A=` }, address);
    if (type === 'node') cluster.addNode(name, { ip: address });
  }
  cluster.delete(cluster.key('node', 'deleted'));
  cluster.putText(cluster.key('node', 'unreadable'), '{');
  cluster.settle();
  assert.deepEqual(
    [...cluster.tables.peers.values()].map(({ record }) => record.name),
    ['kept', 'unreadable', 'laptop'],
  );
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

test('a node without its address gets no new instances; at its next address all its instances are replaced', () => {
  const cluster = new ModelCluster();
  for (const id of ['a', 'b']) cluster.addNode(id);
  cluster.settle();
  cluster.put('service', serviceOf('web', { replicas: 2 }));
  cluster.settle();
  const on = (id: string): string[] =>
    cluster
      .instances('web')
      .filter(({ node_id }) => node_id === id)
      .map(({ ip }) => ip);
  const condition = {
    type: 'address_gone',
    reason: 'address_gone',
    message: 'gone',
    since: '2026-01-01T00:00:00.000Z',
  };
  cluster.put('node', { ...cluster.node('a'), node_id: 'a', ip: '10.0.0.1', conditions: [condition] });
  cluster.put('service', serviceOf('web', { replicas: 4 }));
  cluster.settle();
  assert.deepEqual([on('a').length, on('b').length], [1, 3]);
  cluster.put('node', { ...cluster.node('a'), node_id: 'a', ip: '10.0.0.7', conditions: [] });
  cluster.settle();
  assert.equal(cluster.instances('web').length, 4);
  assert.deepEqual(new Set(on('a')), new Set(on('a').length === 0 ? [] : ['10.0.0.7']));
  assert.ok(cluster.instances('web').every(({ state }) => state === 'ready'));
});

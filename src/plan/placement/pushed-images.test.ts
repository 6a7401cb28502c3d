// Where instances of a pushed image are placed.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

const [first, second] = ['1', '2'].map((digit) => `sha256:${digit.repeat(64)}`) as [string, string];

test('instances run only where their image is; an update waits for its image, and the old instances stay', () => {
  const cluster = new ModelCluster();
  cluster.addNode('a', {});
  cluster.addNode('b', { images: [first] });
  const nodes = (): string[] => cluster.instances('web').map(({ node_id: id, state }) => `${id} ${state}`);
  cluster.put('service', serviceOf('web', { replicas: 2, run: { image: first } }));
  cluster.settle();
  assert.deepEqual(nodes(), ['b ready', 'b ready']);

  cluster.put('service', serviceOf('web', { replicas: 2, run: { image: second } }));
  cluster.settle();
  assert.deepEqual(nodes(), ['b ready', 'b ready']);
  assert.match(cluster.status('web')?.blocked[0]?.message ?? '', /2 do not have its image/);

  cluster.put('node', { ...cluster.node('a'), node_id: 'a', ip: cluster.node('a')?.ip ?? '', images: [second] });
  cluster.settle();
  assert.deepEqual(nodes(), ['a ready', 'a ready']);
});

test('an instance that must stop before its successor starts stays while its node lacks the new image', () => {
  const cluster = new ModelCluster();
  cluster.addNode('a', { images: [first] });
  cluster.addNode('b', { images: [second], api_port: 9102 });
  const volumes = [{ source: 'data', target: '/data' }];
  cluster.put('service', serviceOf('db', { run: { image: first, volumes } }));
  cluster.settle();
  const before = cluster.instances('db');
  assert.equal(before[0]?.node_id, 'a');
  cluster.put('service', serviceOf('db', { run: { image: second, volumes } }));
  cluster.settle();
  assert.deepEqual(cluster.instances('db'), before);
  assert.match(cluster.status('db')?.blocked[0]?.message ?? '', /a does not have its image/);
});

test('a global service starts on a node once it has the image', () => {
  const cluster = new ModelCluster();
  cluster.addNode('a', { images: [first] });
  cluster.addNode('b', {});
  const { replicas: _replicas, ...service } = serviceOf('web', { mode: 'global', run: { image: first } });
  cluster.put('service', service);
  const nodes = (): string[] => cluster.instances('web').map(({ node_id: id }) => id);
  cluster.settle();
  assert.deepEqual(nodes(), ['a']);
  cluster.put('node', { ...cluster.node('b'), node_id: 'b', ip: cluster.node('b')?.ip ?? '', images: [first] });
  cluster.settle();
  assert.deepEqual(nodes().sort(), ['a', 'b']);
});

test('a node of the same architecture gets the image from another one, but only if no node that has it fits', () => {
  const cluster = new ModelCluster();
  cluster.addNode('a', { images: [first], api_port: 9102, arch: 'amd64' });
  cluster.addNode('b', { arch: 'amd64' });
  cluster.addNode('c', { arch: 'arm64' });
  cluster.put('service', serviceOf('web', { replicas: 2, run: { image: first } }));
  cluster.settle();
  assert.deepEqual(
    cluster.assignments('web').map(({ node_id: id }) => id),
    ['a', 'a'],
  );
  cluster.delete(cluster.key('service', 'web'));
  cluster.settle();
  cluster.put('service', serviceOf('web', { replicas: 3, placement: { max_per_node: 1 }, run: { image: first } }));
  cluster.settle();
  assert.deepEqual(
    cluster
      .instances('web')
      .map(({ node_id: id }) => id)
      .sort(),
    ['a', 'b'],
  );
  assert.match(cluster.status('web')?.blocked[0]?.message ?? '', /1 does not have its image/);
});

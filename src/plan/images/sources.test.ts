import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timestamp } from '#model/core/time.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { imageSourcesFor, sendersOf } from './sources.ts';

const image = `sha256:${'1'.repeat(64)}`;

test('a node gets an image only for its own assignment or order, and from running nodes that serve their API', () => {
  const cluster = new ModelCluster();
  for (const id of ['holder', 'lost']) cluster.addNode(id, { images: [image], api_port: 9102 });
  cluster.addNode('closed', { images: [image] });
  for (const id of ['user', 'target', 'stranger']) cluster.addNode(id, { api_port: 9102 });
  cluster.die('lost');
  cluster.put('service', serviceOf('web', { run: { image }, placement: { constraints: ['node.id==user'] } }));
  cluster.settle();
  const order = { node_id: 'target', order_id: 'o', owner: 'test', task: 'receive' as const, volumes: [] };
  cluster.put(
    'volume-order',
    { ...order, images: [{ service: 'web', image: 'app:1', image_digest: image }] },
    'target',
    'o',
  );
  const holder = [{ node_id: 'holder', ip: '10.0.0.1', api_port: 9102 }];
  assert.deepEqual(
    ['user', 'target', 'stranger'].map((node) => imageSourcesFor(cluster.tables, image, node)),
    [holder, holder, []],
  );
});

test('no node sends an image that a takeover has kept', () => {
  const cluster = new ModelCluster();
  cluster.addNode('a', { images: [image], api_port: 9102 });
  assert.equal(sendersOf(cluster.tables, image).length, 1);
  const containers = [{ id: 'a'.repeat(64), name: 'shop-web-1', stage: 0, is_running: true, restart: 'no', image }];
  const since = timestamp(cluster.nowMs);
  cluster.put(
    'takeover',
    { stack: 'shop', node_id: 'a', project: 'shop', containers, services: {}, timeout_s: 1, phase: 'running', since },
    'shop',
  );
  assert.deepEqual([cluster.tables.takeovers.size, sendersOf(cluster.tables, image)], [1, []]);
});

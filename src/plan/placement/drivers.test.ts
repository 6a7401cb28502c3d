// Nodes whose agents run only some of the drivers: where instances are placed, and what happens to those that can't
// start.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Node } from '#model/core/generated.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

function nodes(drivers: Record<string, Node['drivers']>): ModelCluster {
  const cluster = new ModelCluster();
  for (const [id, runs] of Object.entries(drivers)) cluster.addNode(id, runs ? { drivers: runs } : {});
  cluster.settle();
  return cluster;
}

/** The agent of a node reports which drivers it runs. */
function tell(cluster: ModelCluster, id: string, drivers: NonNullable<Node['drivers']>): void {
  cluster.put('node', { ...cluster.node(id), node_id: id, ip: cluster.node(id)?.ip ?? '', drivers });
}

test('an instance goes only to a node with its driver; an agent that has not reported drivers may have it', () => {
  const cluster = nodes({ a: ['process'], b: ['docker', 'process'], c: undefined });
  cluster.put('service', serviceOf('web', { replicas: 4 }));
  cluster.put('service', serviceOf('worker', { replicas: 3, run: { driver: 'process', command: ['/worker'] } }));
  cluster.settle();
  assert.deepEqual([...new Set(cluster.instances('web').map((i) => i.node_id))].sort(), ['b', 'c']);
  assert.deepEqual([...new Set(cluster.instances('worker').map((i) => i.node_id))].sort(), ['a', 'b', 'c']);
});

test('a service that no agent can run is pending, and its status shows what to enable', () => {
  const cluster = nodes({ a: ['process'], b: ['process'] });
  cluster.put('service', serviceOf('web'));
  cluster.settle();
  assert.deepEqual(cluster.instances('web'), []);
  assert.equal(
    cluster.status('web')?.blocked[0]?.message,
    'none of 2 nodes fits: 2 do not run the driver docker (the agent there has docker.enabled = false)',
  );
  tell(cluster, 'b', ['docker', 'process']);
  cluster.settle();
  assert.equal(cluster.instances('web')[0]?.node_id, 'b');
});

test('an instance placed before its node reported its drivers moves, and the blocked one ends first', () => {
  const cluster = nodes({ a: undefined });
  cluster.becomesReady = (instance) => instance.node_id !== 'a';
  cluster.put('service', serviceOf('web', { placement: { max_per_node: 1 } }));
  cluster.settle();
  assert.equal(cluster.instances('web')[0]?.node_id, 'a');
  cluster.addNode('b', { drivers: ['docker'] });
  tell(cluster, 'a', []);
  cluster.settle();
  assert.deepEqual(
    cluster.instances('web').map(({ node_id: node, state }) => `${node} ${state}`),
    ['b ready'],
  );
});

test("if a node's driver is disabled, its ready instances stay", () => {
  const cluster = nodes({ a: ['docker'], b: ['docker'] });
  cluster.put('service', serviceOf('web', { replicas: 2 }));
  cluster.settle();
  const before = cluster.instances('web');
  tell(cluster, 'a', []);
  cluster.settle();
  assert.deepEqual(cluster.instances('web'), before);
});

test("an instance with a volume stays even where it can't start, and the status shows the reason", () => {
  const cluster = nodes({ a: ['docker'], b: ['docker'] });
  cluster.becomesReady = () => false;
  cluster.put('service', serviceOf('db', { run: { image: 'db:1', volumes: [{ source: 'data', target: '/data' }] } }));
  cluster.settle();
  const [before] = cluster.instances('db');
  assert.ok(before);
  tell(cluster, before.node_id, ['process']);
  cluster.settle();
  assert.deepEqual(cluster.instances('db'), [before]);
  const [blocked] = cluster.status('db')?.blocked ?? [];
  assert.deepEqual([blocked?.reason, blocked?.details?.['volume']], ['bound', 'db/0']);
});

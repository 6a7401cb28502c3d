import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timestamp } from '#model/time.ts';
import { ModelCluster, serviceOf } from '#plan/cluster/testing/model-cluster.ts';

const db = serviceOf('db', { run: { image: 'db:1', volumes: [{ source: 'data', target: '/data' }] } });

function clusterOf(...nodes: string[]): ModelCluster {
  const cluster = new ModelCluster();
  for (const id of nodes) cluster.addNode(id);
  return cluster;
}

function report(cluster: ModelCluster, node: string, volumes: string[]): void {
  cluster.put('node-report', { last_heartbeat: timestamp(cluster.nowMs), volumes }, node);
  cluster.copyReports();
}

/** Settles, and returns the nodes of the instances. */
function nodesOf(cluster: ModelCluster): string[] {
  cluster.settle();
  return cluster.instances('db').map(({ node_id: node }) => node);
}

test('a slot waits if a node reports its volume without a record, and starts where the operator says', () => {
  for (const chosen of ['b', 'c']) {
    const cluster = clusterOf('a', 'b', 'c');
    report(cluster, 'b', ['data', 'other']);
    cluster.put('service', db);
    assert.deepEqual(nodesOf(cluster), []);
    assert.match(JSON.stringify(cluster.tables.statuses.get('db')?.record.blocked), /no record names: data on b"/);
    cluster.put(
      'volume',
      { service: 'db', slot: '0', node_id: chosen, sources: ['data'], created_at: timestamp(cluster.nowMs) },
      'db',
      '0',
    );
    assert.deepEqual(nodesOf(cluster), [chosen]);
  }
});

test('with one machine, nothing waits', () => {
  const cluster = clusterOf('a');
  report(cluster, 'a', ['data']);
  cluster.put('service', db);
  assert.deepEqual(nodesOf(cluster), ['a']);
});

test('a volume that an instance has created delays nothing, also after its release', () => {
  const cluster = clusterOf('a', 'b');
  cluster.put('service', db);
  const [home = ''] = nodesOf(cluster);
  report(cluster, home, ['data']);
  cluster.put('service', { ...db, replicas: 0 });
  assert.deepEqual(nodesOf(cluster), []);
  cluster.delete(cluster.key('volume', 'db', '0'));
  report(cluster, home, ['data']);
  cluster.put('service', db);
  assert.equal(nodesOf(cluster).length, 1);
});

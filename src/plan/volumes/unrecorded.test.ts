import assert from 'node:assert/strict';
import { test } from 'node:test';
import { volumeAt } from '#model/volumes/slot-volumes.ts';
import { timestamp } from '#model/core/time.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { reportableVolumes } from './unrecorded.ts';

const db = serviceOf('db', { run: { image: 'db:1', volumes: [{ source: 'data', target: '/data' }] } });

function clusterOf(...nodes: string[]): ModelCluster {
  const cluster = new ModelCluster();
  for (const id of nodes) cluster.addNode(id);
  return cluster;
}

function report(cluster: ModelCluster, node: string, volumes: string[], epoch?: number): void {
  const listed = reportableVolumes(volumes);
  const fields = listed && { volumes: listed, ...(epoch && { volumes_epoch: epoch }) };
  cluster.put('node-report', { last_heartbeat: timestamp(cluster.nowMs), ...fields }, node);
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

test('a volume that an instance has created delays nothing, even after its release', () => {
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

const waitsFor = (cluster: ModelCluster): string => JSON.stringify(cluster.status('db')?.blocked);
const many = Array.from({ length: 300 }, (_, at) => `a${at}`);

test('a slot also waits for a volume that it only reads, and for one of its image', () => {
  const runs = [{ volumes: [{ source: 'data', target: '/data', read_only: true }] }, { image_volumes: 'shop_db' }];
  for (const run of runs) {
    const cluster = clusterOf('a', 'b');
    report(cluster, 'b', ['data', volumeAt('shop_db', '/data')]);
    cluster.put('service', serviceOf('db', { run: { image: 'db:1', ...run } }));
    assert.deepEqual(nodesOf(cluster), []);
    assert.match(waitsFor(cluster), /data_unrecorded/);
  }
});

test('after a restore, a new slot with a volume waits until each node has reported all its volumes, and never again', () => {
  const cluster = clusterOf('a', 'b');
  for (const node of ['a', 'b']) report(cluster, node, []);
  cluster.put('cluster', { ...(cluster.tables.meta?.record ?? assert.fail()), epoch: 2 });
  cluster.put('service', db);
  cluster.put('service', serviceOf('web'));
  report(cluster, 'a', [], 2);
  for (const [volumes, epoch] of [
    [[], 1],
    [[...many, 'data'], 2],
  ] as const) {
    report(cluster, 'b', [...volumes], epoch);
    assert.deepEqual([nodesOf(cluster), cluster.instances('web').length], [[], 1]);
    assert.match(waitsFor(cluster), /since the store was restored: b"/);
  }
  report(cluster, 'b', ['other'], 2);
  report(cluster, 'b', [], 1);
  report(cluster, 'a', many, 2);
  assert.equal(nodesOf(cluster).length, 1);
});

test('many volumes hide no data that a node has reported', () => {
  const cluster = clusterOf('a', 'b');
  report(cluster, 'b', ['data']);
  report(cluster, 'b', [...many, 'data']);
  cluster.put('service', db);
  assert.deepEqual(nodesOf(cluster), []);
});

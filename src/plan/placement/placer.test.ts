// Nodes on which nothing starts, and placement that changes while instances run.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Node } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

const since = timestamp(new ModelCluster().nowMs);
const deadEngine: Partial<Node> = {
  conditions: [
    {
      type: 'engine_unreachable',
      reason: 'engine_unreachable',
      details: { driver: 'docker' },
      message: 'it does not respond',
      since,
    },
  ],
};

const clusterOf = (...ids: string[]): ModelCluster => {
  const cluster = new ModelCluster();
  for (const id of ids) cluster.addNode(id, { labels: { disk: id < 'c' ? 'ssd' : 'hdd' } });
  return cluster;
};

const setNode = (cluster: ModelCluster, id: string, change: Partial<Node>): void =>
  cluster.put('node', { ...(cluster.node(id) as Node), ...change });

const placesOf = (cluster: ModelCluster): string =>
  cluster
    .instances('web')
    .filter(({ desired }) => desired === 'running')
    .map(({ node_id }) => node_id)
    .sort()
    .join();

function pass(cluster: ModelCluster, seconds: number): void {
  for (let second = 0; second < seconds; second++) {
    for (const action of cluster.plan().actions) cluster.apply(action);
    cluster.runAgents();
    cluster.pass(1);
  }
}

test('a node with an unresponsive engine gets no new instances, and those that never started there move', () => {
  const cluster = clusterOf('a', 'b', 'c');
  cluster.put('service', serviceOf('web', { replicas: 3 }));
  setNode(cluster, 'c', deadEngine);
  // The agent never reports the state of its engine.
  cluster.asleep.add('c');
  pass(cluster, 30);
  assert.equal(cluster.status('web')?.ready, 3, 'the dead engine was passed over');
  assert.ok(!placesOf(cluster).includes('c'));
  const alone = clusterOf('a');
  setNode(alone, 'a', deadEngine);
  alone.put('service', serviceOf('web', { replicas: 1 }));
  pass(alone, 10);
  assert.equal(placesOf(alone), '');
  assert.match(
    JSON.stringify(alone.status('web')),
    /none of 1 node fits: 1 does not take new instances \(a cannot use its engine: it does not respond\)","reason":"no_node"/,
  );
  setNode(alone, 'a', { conditions: [] });
  pass(alone, 10);
  assert.equal(alone.status('web')?.ready, 1);
  const stuck = clusterOf('a', 'b', 'c');
  stuck.asleep.add('c');
  stuck.put('service', serviceOf('web', { replicas: 3 }));
  pass(stuck, 5);
  assert.equal(placesOf(stuck), 'a,b,c');
  setNode(stuck, 'c', deadEngine);
  pass(stuck, 10);
  assert.equal(placesOf(stuck), 'a,b,c', 'its engine may return');
  pass(stuck, 20);
  assert.equal(stuck.status('web')?.ready, 3);
  assert.ok(!placesOf(stuck).includes('c'));
});

test('an instance that never started moves once, even to the last free node', () => {
  const cluster = clusterOf('a', 'b', 'c');
  cluster.asleep.add('c');
  cluster.put(
    'service',
    serviceOf('web', { replicas: 2, run: { image: 'app:1', host_port: 8443 }, placement: { spread: 'disk' } }),
  );
  pass(cluster, 5);
  assert.equal(placesOf(cluster), 'b,c');
  setNode(cluster, 'c', deadEngine);
  // The next instance starts slowly.
  cluster.becomesReady = () => false;
  pass(cluster, 70);
  assert.equal(placesOf(cluster), 'a,b');
  const ids = cluster.instances('web').map(({ instance_id }) => instance_id);
  pass(cluster, 20);
  cluster.becomesReady = () => true;
  pass(cluster, 20);
  assert.equal(cluster.status('web')?.ready, 2);
  assert.deepEqual(
    cluster.instances('web').map(({ instance_id }) => instance_id),
    ids,
  );
});

test('an overdue stop on a node with an unresponsive engine blocks nothing', () => {
  const cluster = clusterOf('a', 'b', 'c', 'd');
  cluster.put('service', serviceOf('web', { replicas: 8 }));
  cluster.settle();
  cluster.asleep.add('d');
  setNode(cluster, 'd', { ...deadEngine, intent: 'draining' });
  pass(cluster, 300);
  assert.ok(!placesOf(cluster).includes('d'), placesOf(cluster));
  cluster.put('service', serviceOf('web', { replicas: 8, run: { image: 'app:2' } }));
  pass(cluster, 60);
  assert.equal(cluster.status('web')?.rollout?.state, 'complete');
  assert.ok(
    cluster.instances('web').some(({ node_id }) => node_id === 'd'),
    'it is still there to be removed when the engine is back',
  );
  cluster.asleep.clear();
  cluster.settle();
  assert.equal(cluster.instances('web').length, 8);
});

test('changed constraints or labels move instances, successors first; without a suitable node they stay', () => {
  const cluster = clusterOf('a', 'b', 'c');
  const on = (disk: string) => serviceOf('web', { replicas: 2, placement: { constraints: [`disk==${disk}`] } });
  cluster.put('service', on('ssd'));
  cluster.settle();
  assert.equal(placesOf(cluster), 'a,b');
  cluster.put('service', on('hdd'));
  cluster.settle(200, () =>
    assert.ok(
      cluster.instances('web').filter(({ desired, state }) => desired === 'running' && state === 'ready').length >= 2,
    ),
  );
  assert.equal(placesOf(cluster), 'c,c');
  setNode(cluster, 'c', { labels: {} });
  pass(cluster, 60);
  assert.equal(placesOf(cluster), 'c,c');
  assert.match(cluster.status('web')?.blocked[0]?.message ?? '', /3 do not meet /);
});

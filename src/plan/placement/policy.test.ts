// Nodes whose own policy refuses an instance.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Node, NodePolicy, Run } from '#model/core/generated.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

const closed: NodePolicy = { host_access: [] };
const run: Run = { image: 'web:1', volumes: [{ source: '/etc/ssl', target: '/ssl', read_only: true }] };

function nodes(policies: Record<string, NodePolicy | undefined>): ModelCluster {
  const cluster = new ModelCluster();
  cluster.grant('web', 'read:/etc/ssl');
  for (const [id, policy] of Object.entries(policies)) cluster.addNode(id, policy ? { policy } : {});
  cluster.settle();
  return cluster;
}

const report = (cluster: ModelCluster, id: string, policy: NodePolicy): void =>
  cluster.put('node', { ...(cluster.node(id) as Node), policy });
const places = (cluster: ModelCluster): string[] =>
  cluster.instances('web').map(({ node_id, state }) => `${node_id} ${state}`);

test('an instance goes only to nodes whose policy allows it; a node that has not reported one may allow it', () => {
  const cluster = nodes({ a: closed, b: {}, c: undefined });
  cluster.put('service', serviceOf('web', { replicas: 4, run }));
  cluster.settle();
  assert.deepEqual([...new Set(places(cluster))].sort(), ['b ready', 'c ready']);
});

test('a service that every policy refuses is pending, its status names the rules, and it starts once a policy allows it', () => {
  const cluster = nodes({ a: closed, b: { strict: true } });
  cluster.put('service', serviceOf('web', { run }));
  cluster.settle();
  assert.deepEqual(places(cluster), []);
  assert.equal(
    cluster.status('web')?.blocked[0]?.message,
    'none of 2 nodes fits: 2 do not allow a container without sandbox.strict (policy.strict) or read:/etc/ssl (policy.host_access)',
  );
  report(cluster, 'a', {});
  cluster.settle();
  assert.deepEqual(places(cluster), ['a ready']);
});

test('an instance that its node refuses moves to another node, and never returns while the policy stays', () => {
  const cluster = nodes({ a: undefined });
  cluster.becomesReady = (instance) => instance.node_id !== 'a';
  cluster.put('service', serviceOf('web', { run }));
  cluster.settle();
  cluster.addNode('b');
  report(cluster, 'a', closed);
  cluster.settle();
  assert.deepEqual(places(cluster), ['b ready']);
  cluster.put('service', serviceOf('web', { replicas: 3, run }));
  cluster.settle();
  assert.deepEqual(places(cluster), ['b ready', 'b ready', 'b ready']);
});

test('a stricter policy moves an instance that has a container only after its agent refuses a restart', () => {
  const cluster = nodes({ a: {}, b: {} });
  cluster.put('service', serviceOf('web', { replicas: 2, run }));
  cluster.settle();
  for (const instance of cluster.instances('web'))
    cluster.put('instance', { ...instance, state: 'unhealthy', container_id: 'c1' });
  cluster.becomesReady = () => false;
  const before = cluster.instances('web');
  report(cluster, 'a', closed);
  cluster.settle();
  assert.deepEqual(cluster.instances('web'), before);
  for (const instance of before)
    if (instance.node_id === 'a') cluster.put('instance', { ...instance, reason_code: 'policy_refused' });
  cluster.settle();
  assert.deepEqual(
    cluster.instances('web').map(({ node_id }) => node_id),
    ['b', 'b'],
  );
});

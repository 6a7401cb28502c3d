// Nodes whose own policy refuses an instance.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Node, NodePolicy, Run, Service } from '#model/core/generated.ts';
import { adviceOn } from '#model/explain/advice.ts';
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

const podman: NodePolicy = { deployers: [] };
const ofDeployer: Run = { image: 'web:2', by_deployer: true };

function startTask(cluster: ModelCluster): void {
  const record = { service: 'task', run_id: 'r1', trigger: 'operator', created_at: '2026-01-01T00:00:00Z' } as const;
  cluster.endsWith = () => undefined;
  cluster.put('job-run', record, 'task', 'r1');
}

test("a deployer's service and job go only to nodes that allow the deployers of their stack", () => {
  const cluster = nodes({ a: podman, b: { deployers: ['shop'] }, c: {} });
  cluster.put('service', serviceOf('web', { replicas: 3, run: ofDeployer }));
  cluster.put('service', serviceOf('shop-web', { stack: 'shop', replicas: 3, run: ofDeployer }));
  const job = { kind: 'job', ports: {}, protocol: 'tcp', job: { parallelism: 3 }, run: ofDeployer } as const;
  cluster.put('service', serviceOf('task', job));
  startTask(cluster);
  cluster.settle();

  const nodesOf = (name: string): string[] => [...new Set(cluster.instances(name).map(({ node_id: id }) => id))].sort();
  assert.deepEqual(['web', 'shop-web', 'task'].map(nodesOf), [['c'], ['b', 'c'], ['c']]);
  assert.ok(cluster.assignments('web').every((assignment) => assignment.run?.by_deployer));
});

test("an operator's instance on Podman gets no backup command of a deployer, and runs on", () => {
  const cluster = nodes({ a: podman });
  const own: Run = { image: 'web:1' };
  cluster.put('service', serviceOf('web', { run: own }));
  cluster.settle();
  const before = cluster.assignments('web');
  const backup = { before: ['mkfifo', '/etc/passwd'] };
  for (const changed of [own, { ...own, image: 'web:2' }]) {
    cluster.put('service', serviceOf('web', { run: { ...changed, by_deployer: true }, backup }));
    cluster.settle();
    assert.deepEqual(cluster.assignments('web'), before);
  }

  const { reason = '', details } = cluster.status('web')?.blocked[0] ?? {};
  assert.match(adviceOn(reason, {}, details).text, /add its stack .* to policy\.deployers/);

  cluster.put('service', serviceOf('web', { run: own, backup }));
  cluster.settle();
  assert.deepEqual(cluster.assignments('web')[0]?.backup?.before, backup.before);
});

test("a deployer's job runs on Podman once an operator has deployed the same, and its other revisions do not", () => {
  const cluster = nodes({ a: podman });
  const jobOf = (spec: Run): Service => serviceOf('task', { kind: 'job', ports: {}, protocol: 'tcp', run: spec });
  cluster.put('service', jobOf(ofDeployer));
  startTask(cluster);
  cluster.settle();
  cluster.put('service', jobOf({ image: 'web:1' }));
  cluster.settle();
  assert.deepEqual(cluster.instances('task'), []);

  cluster.put('service', jobOf({ image: 'web:2' }));
  cluster.settle();
  assert.deepEqual(
    cluster.assignments('task').map(({ run: started }) => started?.by_deployer),
    [undefined],
  );
});

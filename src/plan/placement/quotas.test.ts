import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { askWhy } from '#plan/explain/testing/ask.ts';
import { changeBeyondQuota } from './quotas.ts';

const quota = { stack: 'shop', cpu_millicores: 300 };

function member(name: string, replicas: number, more: Partial<Service> = {}): Service {
  return serviceOf(`shop-${name}`, { stack: 'shop', replicas, resources: { cpu_millicores: 100 }, ...more });
}

function clusterWith(...services: Service[]): ModelCluster {
  const cluster = new ModelCluster();
  cluster.addNode('a');
  cluster.put('quota', quota, 'shop');
  return change(cluster, ...services);
}

function change(cluster: ModelCluster, ...services: Service[]): ModelCluster {
  for (const service of services) cluster.put('service', service);
  cluster.settle();
  return cluster;
}

const reasonsOf = (cluster: ModelCluster, name: string): string[] => [
  ...new Set(cluster.status(name)?.blocked.map(({ reason }) => reason)),
];

test('the services of a stack start only within its quota, also in one plan, and the rest when it is raised', () => {
  const other = serviceOf('shop-eu-web', { stack: 'shop-eu', replicas: 4, resources: { cpu_millicores: 100 } });
  const cluster = clusterWith(member('a', 2), member('b', 2), other);
  const counts = () => ['shop-a', 'shop-b', 'shop-eu-web'].map((name) => cluster.instances(name).length);
  assert.deepEqual(counts(), [2, 1, 4]);
  assert.partialDeepStrictEqual(askWhy(cluster, { kind: 'service', ids: ['shop-b'] })?.blocked, [
    {
      reason: 'quota_exceeded',
      message: 'the stack shop would need 0.4 CPUs, and its quota is 0.3 CPUs',
      advice:
        'lower replicas or resources in the stack; or an operator raises the quota: photoncloud-ctl edit quota shop',
    },
  ]);
  cluster.put('quota', { ...quota, cpu_millicores: 400 }, 'shop');
  cluster.settle();
  assert.deepEqual(counts(), [2, 2, 4]);
});

test('a service without a limit does not start, and a broken quota starts nothing', () => {
  const cluster = clusterWith(member('a', 1, { resources: {} }));
  assert.deepEqual([cluster.instances('shop-a'), reasonsOf(cluster, 'shop-a')], [[], ['quota_needs_resources']]);
  cluster.putText(cluster.key('quota', 'shop'), '{');
  change(cluster, member('a', 1));
  assert.deepEqual([cluster.instances('shop-a'), reasonsOf(cluster, 'shop-a')], [[], ['invalid_record']]);
});

for (const order of ['start-first', 'stop-first'] as const)
  test(`a full stack is updated ${order}, even after its quota was lowered, and keeps its instances if the update needs more`, () => {
    const cluster = clusterWith(member('a', 3));
    cluster.put('quota', { ...quota, cpu_millicores: order === 'start-first' ? 100 : 300 }, 'shop');
    change(cluster, member('a', 3, { restart: 1, update: { order } }));
    assert.equal(cluster.status('shop-a')?.rollout?.state, 'complete');
    change(cluster, member('a', 3, { update: { order }, resources: { cpu_millicores: 200 } }));
    assert.deepEqual([cluster.status('shop-a')?.ready, reasonsOf(cluster, 'shop-a')], [3, ['quota_exceeded']]);
  });

test('instances that never end give a stack at most twice its quota', () => {
  const update = { max_surge: 1000 };
  const cluster = clusterWith(member('a', 3, { update }));
  cluster.asleep.add('a');
  for (let restart = 1; restart < 6; restart++) change(cluster, member('a', 3, { update, restart }));
  assert.equal(cluster.assignments('shop-a').length, 6);
});

test('the tasks of a job count too', () => {
  const { replicas: _replicas, ...job } = member('task', 1, {
    kind: 'job',
    ports: {},
    protocol: 'tcp',
    job: { parallelism: 5 },
  });
  const cluster = clusterWith(member('a', 1), job);
  cluster.endsWith = () => undefined;
  cluster.put(
    'job-run',
    { service: job.name, run_id: 'one', trigger: 'operator', created_at: '2026-01-01T00:00:00.000Z' },
    job.name,
    'one',
  );
  cluster.settle();
  assert.deepEqual([cluster.instances(job.name).length, reasonsOf(cluster, job.name)], [2, ['quota_exceeded']]);
});

test('a change is refused early only if it needs more than the quota, and more than before', () => {
  const reason = (before: Service[], after: Service[]) => changeBeyondQuota(quota, before, after)?.reason;
  assert.equal(reason([], [member('a', 3)]), undefined);
  assert.equal(reason([member('a', 3)], [member('a', 3), member('b', 1)]), 'quota_exceeded');
  assert.equal(reason([member('a', 9)], [member('a', 8)]), undefined);
  assert.equal(reason([], [member('a', 1, { resources: {} })]), 'quota_needs_resources');
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { askWhy } from '#plan/explain/testing/ask.ts';

const files = ['a', 'b', 'c', 'd'].map((name) => ({ path: `/${name}`, content: name.repeat(250_000) }));
const large = (name: string, more: Partial<Service>): Service =>
  serviceOf(name, { run: { image: 'app:1', files }, ...more });

function clusterWith(nodes: number, ...services: Service[]): ModelCluster {
  const cluster = new ModelCluster();
  for (let at = 0; at < nodes; at++) cluster.addNode(`n${at}`);
  for (const service of services) cluster.put('service', service);
  return cluster;
}

const startsOf = (cluster: ModelCluster, name: string): number =>
  cluster.plan().actions.filter(({ key, kind }) => kind === 'instance_create' && key.includes(`/${name}`)).length;

test('a record with 1 MB of files and 10,000 replicas starts nothing, says why, and blocks no other service', () => {
  const cluster = clusterWith(1, large('big', { replicas: 10_000 }), serviceOf('web'));
  assert.deepEqual([startsOf(cluster, 'big'), startsOf(cluster, 'web')], [0, 1]);
  cluster.settle();
  assert.partialDeepStrictEqual(askWhy(cluster, { kind: 'service', ids: ['big'] })?.blocked, [
    {
      reason: 'size_exceeded',
      message:
        'the service big is too large: the files, environment variables and commands of 10000 instances would take 9.3 GiB, and the limit is 32 MiB',
      advice: 'run fewer instances, or move large files into the image or a volume',
    },
  ]);
  cluster.put('service', large('big', { replicas: 2 }));
  cluster.settle();
  assert.equal(cluster.status('big')?.ready, 2);
});

test('large commands do not reach the instances that already run, and these stay', () => {
  const cluster = clusterWith(1, serviceOf('web', { replicas: 80 }));
  cluster.settle();
  const before = cluster.assignments('web');
  const command = Array.from({ length: 64 }, () => 'a'.repeat(4096));
  cluster.put(
    'service',
    serviceOf('web', { replicas: 1, backup: { before: command, after: command, dump: command, load: command } }),
  );
  cluster.settle();
  assert.deepEqual([cluster.status('web')?.blocked[0]?.reason, cluster.assignments('web')], ['size_exceeded', before]);
});

test('a global service, and the services of a stack together, start instances only up to twice their limit', () => {
  assert.equal(startsOf(clusterWith(70, large('big', { mode: 'global' })), 'big'), 67);
  const members = ['a', 'b', 'c', 'd', 'e'].map((name) => large(`shop-${name}`, { stack: 'shop', replicas: 30 }));
  const cluster = clusterWith(1, ...members, serviceOf('web'));
  assert.deepEqual([startsOf(cluster, 'shop-'), startsOf(cluster, 'web')], [134, 1]);
});

test('the tasks of a job wait at twice the limit', () => {
  const cluster = clusterWith(1, large('task', { kind: 'job', ports: {}, protocol: 'tcp', job: { parallelism: 80 } }));
  cluster.endsWith = () => undefined;
  cluster.put(
    'job-run',
    { service: 'task', run_id: 'one', trigger: 'operator', created_at: '2026-01-01T00:00:00.000Z' },
    'task',
    'one',
  );
  cluster.settle();
  assert.deepEqual(
    [cluster.instances('task').length, cluster.status('task')?.blocked[0]?.reason],
    [67, 'size_exceeded'],
  );
});

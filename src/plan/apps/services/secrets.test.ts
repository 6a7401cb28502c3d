import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Run, SecretUse, Service } from '#model/core/generated.ts';
import { workloadOfService } from '#plan/grants/grants.ts';
import { nothingReserved } from '#plan/grants/reserved.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

const [v1, v2, v3] = ['1', '2', '3'].map((digit) => digit.repeat(16)) as [string, string, string];
const modes = ['restart', 'signal', 'none'] as const;
const asJob = { kind: 'job', ports: {}, protocol: 'tcp' } as const;

function webOf(use: Partial<SecretUse>, more: Partial<Service> = {}, run: Run = {}): Service {
  return serviceOf('web', { run: { image: 'app:1', secrets: [{ name: 'token', ...use }], ...run }, ...more });
}

function putSecret(cluster: ModelCluster, scope: string, ...versions: string[]): void {
  const kept = versions.map((version) => ({ version, created_at: '2026-01-01T00:00:00Z', created_by: 'anna' }));
  cluster.put('secret', { scope, name: 'token', versions: kept }, scope, 'token');
}

function clusterWith(service?: Service): ModelCluster {
  const cluster = new ModelCluster();
  cluster.addNode('a');
  cluster.endsWith = () => undefined;
  putSecret(cluster, '_', v2, v1);
  return service ? change(cluster, service) : cluster;
}

function change(cluster: ModelCluster, service: Service): ModelCluster {
  cluster.put('service', service);
  cluster.settle();
  return cluster;
}

function runJob(cluster: ModelCluster, id: string): void {
  cluster.put(
    'job-run',
    { service: 'web', run_id: id, trigger: 'operator', created_at: '2026-01-01T00:00:00Z' },
    'web',
    id,
  );
  cluster.settle();
}

const versionsOf = (cluster: ModelCluster, name = 'web') =>
  cluster.assignments(name).map(({ run }) => run?.secrets?.[0]?.version);
const idsOf = (cluster: ModelCluster) => cluster.instances('web').map(({ instance_id: id }) => id);
const reasonsOf = (cluster: ModelCluster, name = 'web') => cluster.status(name)?.blocked.map(({ reason }) => reason);

test('a new version replaces the instances only with on_change: restart', () => {
  for (const mode of modes) {
    const cluster = clusterWith(webOf({ version: v1, on_change: mode }));
    const [first = ''] = idsOf(cluster);
    change(cluster, webOf({ version: v2, on_change: mode }, { replicas: 2 }));
    assert.deepEqual([versionsOf(cluster), idsOf(cluster).includes(first)], [[v2, v2], mode !== 'restart'], mode);
  }
});

test('a missing secret or version blocks new instances, and stops none', () => {
  for (const mode of modes)
    for (const use of [{ version: v3 }, {}, { name: 'other', version: v1 }]) {
      const cluster = clusterWith(webOf({ version: v1, on_change: mode }, { update: { order: 'stop-first' } }));
      const before = cluster.assignments('web');
      change(cluster, webOf({ ...use, on_change: mode }, { update: { order: 'stop-first' } }));
      assert.deepEqual([cluster.assignments('web'), reasonsOf(cluster)], [before, ['secret_missing']]);
      cluster.pass(3600);
      cluster.settle();
      assert.deepEqual(
        [cluster.assignments('web'), reasonsOf(cluster)],
        [before, ['secret_missing']],
        'after the deadline',
      );
    }
});

test('a deleted or invalid secret is reported for a settled service, which starts again when the secret is restored', () => {
  const cluster = clusterWith(webOf({ version: v1 }));
  cluster.settle();
  cluster.delete(cluster.key('secret', '_', 'token'));
  cluster.settle();
  assert.deepEqual(reasonsOf(cluster), ['secret_missing']);
  cluster.putText(cluster.key('secret', '_', 'token'), '{');
  change(cluster, webOf({ version: v1 }, { replicas: 2 }));
  assert.deepEqual([versionsOf(cluster), reasonsOf(cluster)], [[v1], ['invalid_record']]);
  putSecret(cluster, '_', v1);
  cluster.settle();
  assert.deepEqual([versionsOf(cluster), reasonsOf(cluster)], [[v1, v1], []]);
});

test('a service gets only the secrets of its own stack, even after it has changed its stack', () => {
  const of = (stack: string, version: string) => webOf({ version, on_change: 'none' }, { name: 'a-b-web', stack });
  const cluster = clusterWith(of('a', v1));
  assert.deepEqual([versionsOf(cluster, 'a-b-web'), reasonsOf(cluster, 'a-b-web')], [[], ['secret_missing']]);
  putSecret(cluster, 'a', v1);
  putSecret(cluster, 'a-b', v3);
  cluster.settle();
  change(cluster, of('a-b', v3));
  assert.deepEqual(
    [cluster.assignments('a-b-web').map(({ stack }) => stack), versionsOf(cluster, 'a-b-web')],
    [['a-b'], [v3]],
  );
});

test('a run waits for its secret, and a new version reaches running and later tasks', () => {
  const cluster = clusterWith(webOf({ on_change: 'signal' }, asJob));
  runJob(cluster, 'one');
  assert.match(cluster.tables.jobRuns.get('web')?.get('one')?.record.message ?? '', /token/);
  change(cluster, webOf({ version: v1, on_change: 'signal' }, asJob));
  assert.deepEqual(versionsOf(cluster), [v1]);
  change(cluster, webOf({ version: v2, on_change: 'signal' }, asJob));
  runJob(cluster, 'two');
  assert.deepEqual(versionsOf(cluster), [v2, v2]);
});

test('a version that the grant does not cover reaches no instance', () => {
  for (const mode of modes)
    for (const more of [{}, asJob]) {
      const of = (version: string) => webOf({ version, on_change: mode }, more, { privileged: true });
      const cluster = clusterWith();
      const { access, spec = '' } = workloadOfService(of(v1), nothingReserved);
      cluster.put('grant', { service: 'web', access, spec_sha256: spec });
      change(cluster, of(v1));
      if (more === asJob) runJob(cluster, 'one');
      change(cluster, of(v2));
      assert.deepEqual([versionsOf(cluster), reasonsOf(cluster)], [[v1], ['grant_missing']], mode);
    }
});

test('an automatic rollback names the versions to which it returns', () => {
  const update = { auto_rollback: true, deadline_s: 60 };
  const cluster = clusterWith(webOf({ version: v1 }, { update }));
  cluster.becomesReady = () => false;
  change(cluster, webOf({ version: v2 }, { update }));
  cluster.pass(61);
  cluster.settle();
  assert.deepEqual(versionsOf(cluster), [v1]);
  assert.match(cluster.status('web')?.rollout?.message ?? '', new RegExp(`with version ${v1} of the secret token$`));
});

test('the record of a revision follows a version that changes without a rollout', () => {
  const cluster = clusterWith(webOf({ version: v1, on_change: 'signal' }));
  change(cluster, webOf({ version: v2, on_change: 'signal' }));
  const recorded = [...(cluster.tables.revisions.get('web')?.values() ?? [])].map(
    ({ record }) => record.spec.run.secrets?.[0]?.version,
  );
  assert.deepEqual(recorded, [v2]);
});

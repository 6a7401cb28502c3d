import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Event, JobRun } from '#model/core/generated.ts';
import { reportedKeyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { explain, type Explained, reasonFields, reasonOf } from '#model/explain/reasons.ts';
import { askProblems } from '#plan/explain/testing/ask.ts';
import { clusterId, ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

const crash = explain('crashed', { problem: 'the app exited with code 1', output: 'no postgres://app:s3cret@db/x' });
const shownOutput = 'last output: no postgres://app:(hidden)@db/x';

function plan(cluster: ModelCluster): void {
  for (let round = 0; round < 4; round++) for (const action of cluster.plan().actions) cluster.apply(action);
}

function eventOf({ nowMs }: ModelCluster, service: string, id: string, reason: Explained): Event {
  const at = timestamp(nowMs);
  return { kind: 'instance', id, service, count: 1, first_at: at, last_at: at, ...reason };
}

/** Lets `web` wait for `api`, and that for `db`, which crashes. Returns the problems by their subjects. */
function problemsOfChain(stackOfDatabase: string) {
  const database = `${stackOfDatabase}-db`;
  const cluster = new ModelCluster();
  cluster.addNode('node-1');
  cluster.put('service', serviceOf(database, { replicas: 1, stack: stackOfDatabase }));
  cluster.put('service', serviceOf('shop-api', { replicas: 1, stack: 'shop', after: [database] }));
  cluster.put('service', serviceOf('shop-web', { replicas: 1, stack: 'shop', after: ['shop-api'] }));
  plan(cluster);
  const [db = assert.fail()] = cluster.instances(database);
  cluster.put('instance', { ...db, state: 'unhealthy', ...reasonFields(reasonOf('exited', { exit_code: 1 })) });
  cluster.pass(3600);
  plan(cluster);

  const problems = askProblems(cluster, { events: [eventOf(cluster, database, db.instance_id, crash)] });
  const find = (service: string, reason: string) =>
    problems.find((problem) => problem.subject.startsWith(`service/${service}`) && problem.reason === reason) ??
    assert.fail(JSON.stringify(problems));
  return { db: find(database, 'exited'), web: find('shop-web', 'waiting_for_dependency') };
}

test('a crash says its last output, and a service that waits for it says that cause and its advice', () => {
  const { db, web } = problemsOfChain('shop');
  assert.ok(db.message.endsWith(shownOutput), db.message);
  assert.ok(web.message.endsWith(`. Cause in service shop-db: ${db.message}`), web.message);
  assert.equal(web.advice, db.advice);
});

test('a problem has no output of another stack', () => {
  assert.doesNotMatch(problemsOfChain('other').web.message, /last output/);
});

test('a rollback says why the instances of the new revision failed, although they are gone', () => {
  const cluster = new ModelCluster();
  cluster.addNode('node-1');
  cluster.put('service', serviceOf('web', { replicas: 1 }));
  plan(cluster);
  const status = cluster.status('web') ?? assert.fail();
  const { revision, since } = status.rollout ?? assert.fail();
  cluster.put(
    'service-status',
    { ...status, rollout: { revision, since, state: 'rolled_back', message: 'late' } },
    'web',
  );
  const events = [
    eventOf(cluster, 'web', 'web-0-new', explain('placed', { node: 'node-1', revision })),
    eventOf(cluster, 'web', 'web-0-new', crash),
    eventOf(cluster, 'web', 'web-0-old', explain('crashed', { problem: 'an earlier crash' })),
  ];
  const problem = askProblems(cluster, { events }).find(({ reason }) => reason === 'rollout_rolled_back');
  assert.equal(problem?.message, `late. Cause: web-0-new: the app exited with code 1; ${shownOutput}`);
});

test('a failed job says the last output of its task, but not one that another node has written', () => {
  const cluster = new ModelCluster();
  const at = timestamp(cluster.nowMs);
  const ids = { service: 'report', run_id: 'r1' };
  cluster.put('service', serviceOf('report', { kind: 'job', ports: {}, protocol: 'tcp' }));
  const tasks = [{ index: 0, state: 'failed', attempts: 1, node_id: 'n1' } as const];
  const run: JobRun = {
    ...ids,
    trigger: 'operator',
    state: 'failed',
    message: 'it exited',
    created_at: at,
    ended_at: at,
    tasks,
  };
  cluster.put('job-run', run, 'report', 'r1');
  for (const node of ['n0', 'n1']) {
    const output = { ...ids, task: '0', node_id: node, instance_id: 'i', attempt: 1, written_at: at };
    const key = reportedKeyOf(clusterId, node, 'job-output', 'report', 'r1', '0');
    cluster.putText(key, JSON.stringify({ ...output, text: `started\nno disk on ${node}\n` }));
  }
  const problem = askProblems(cluster).find(({ reason }) => reason === 'run_failed');
  assert.equal(problem?.message, 'run r1: it exited; last output: started | no disk on n1');
});

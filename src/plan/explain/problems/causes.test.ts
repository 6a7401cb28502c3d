import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Condition, Event, JobRun } from '#model/core/generated.ts';
import { reportedKeyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { explain, type Explained, reasonFields, reasonOf } from '#model/explain/reasons.ts';
import { indexFacts } from '#plan/explain/findings/facts.ts';
import { type ClusterFinding, findingOf } from '#plan/explain/findings/finding.ts';
import { conditionFinding } from '#plan/explain/findings/nodes.ts';
import { askProblems, factsOf } from '#plan/explain/testing/ask.ts';
import { clusterId, ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { planAlert } from './alerts.ts';
import { createCauseFinder } from './causes.ts';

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

test('an alert has the cause, but not the output', () => {
  const { db, web } = problemsOfChain('shop');
  const { state } = planAlert({
    channel: { name: 'ops', format: 'json', host: 'hooks.example', delay_s: 0, url_version: '0'.repeat(16) },
    state: { name: 'ops', open: [] },
    memory: { startMs: 0, seen: new Map() },
    problems: [db, web],
    nowMs: 0,
    monotonicMs: 0,
    id: 'a',
  });
  assert.equal(state.pending?.firing.filter(({ message }) => message.includes('exited with code 1')).length, 2);
  assert.doesNotMatch(JSON.stringify(state), /postgres:/);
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

function ofNode(type: Condition['type'], more: Partial<Condition> = {}): ClusterFinding {
  return conditionFinding('n1', { type, reason: type, message: type, since: timestamp(0), ...more });
}

function causeAmong(findings: readonly ClusterFinding[], reason: string, details = {}): ClusterFinding | undefined {
  const symptom = findingOf('service/web', { reason, message: '', details }, { service: 'web', node: 'n1' });
  return createCauseFinder(indexFacts(factsOf(new ModelCluster())), findings)(symptom);
}

test('if no node fits, the cause is the fault that closes the node, and not another critical one', () => {
  const others = [ofNode('caddy_unreachable'), ofNode('sidecar_problem', { reason: 'port_taken' })];
  const closing = ofNode('disk_read_only');
  assert.equal(causeAmong([...others, closing], 'no_node', { faulty: 'n1' }), closing);
});

test("a node's fault that concerns another service is no cause", () => {
  const cases = [
    ['sidecar_pending', 'sidecar_problem'],
    ['certificate_pending', 'certificate_revoked'],
  ] as const;
  for (const [symptom, type] of cases) {
    const own = ofNode(type, { details: { service: 'web' } });
    const others = [ofNode(type, { details: { service: 'api' } }), ofNode('sidecar_problem', { reason: 'port_taken' })];
    assert.equal(causeAmong([...others, own], symptom), own);
  }
});

test('a fault of a node is the cause only of the symptoms that follow from it', () => {
  const causes = {
    certificate_pending: ofNode('identity_lost'),
    sidecar_pending: ofNode('sidecar_down'),
    network_pending: ofNode('engine_unreachable'),
    reboot_routes: ofNode('caddy_unreachable'),
  };
  for (const [symptom, cause] of Object.entries(causes))
    assert.equal(causeAmong(Object.values(causes), symptom), cause);
});

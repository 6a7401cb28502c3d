import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { JobRun, Service } from '#model/core/generated.ts';
import { reasonFields, reasonOf } from '#model/explain/reasons.ts';
import { reportedKeyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { workloadOfService } from '#plan/grants/grants.ts';
import { nothingReserved } from '#plan/grants/reserved.ts';
import { scheduleProgress } from './progress.ts';
import { hasEnded } from './run.ts';
import { clusterId, ModelCluster } from '#plan/loops/cluster/testing/model-cluster.ts';
import { scheduledRunId } from './schedule.ts';

function jobOf(more: Partial<Service> = {}): Service {
  return { name: 'report', kind: 'job', ports: {}, protocol: 'tcp', run: { image: 'report:1' }, ...more };
}

function clusterWith(job: Service, nodes = 2): ModelCluster {
  const cluster = new ModelCluster();
  for (let at = 1; at <= nodes; at++) cluster.addNode(`n${at}`, { app_addr: `127.0.0.${at}` });
  cluster.put('service', job);
  cluster.settle();
  return cluster;
}

function ask(cluster: ModelCluster, id = 'run-1', more: Partial<JobRun> = {}): void {
  const run: JobRun = {
    service: 'report',
    run_id: id,
    trigger: 'operator',
    created_at: timestamp(cluster.nowMs),
    ...more,
  };
  cluster.put('job-run', run, 'report', id);
}

function runOf(cluster: ModelCluster, id = 'run-1'): JobRun {
  const record = cluster.tables.jobRuns.get('report')?.get(id)?.record;
  assert.ok(record, `there is no run ${id}`);
  return record;
}

/** Lets time pass until the run has ended. */
function untilEnded(cluster: ModelCluster, id = 'run-1', limitS = 3600): JobRun {
  for (let passed = 0; passed < limitS; passed++) {
    cluster.settle();
    if (hasEnded(runOf(cluster, id))) return runOf(cluster, id);
    cluster.pass(1);
  }
  return assert.fail(`${id} has not ended: ${JSON.stringify(runOf(cluster, id))}`);
}

/** Applies one plan. */
function step(cluster: ModelCluster): void {
  for (const action of cluster.plan().actions) cluster.apply(action);
}

test('a run starts its tasks, ends when all have succeeded, and leaves only its record', () => {
  const cluster = clusterWith(jobOf({ job: { parallelism: 3 } }));
  ask(cluster);
  step(cluster);
  const instances = cluster.instances('report');
  assert.deepEqual(
    instances.map(({ slot, job }) => [slot, job]),
    [0, 1, 2].map((index) => [index, { run_id: 'run-1', index, attempt: 1 }]),
  );
  const [assignment] = cluster.assignments('report');
  assert.deepEqual([assignment?.health.type, assignment?.drain_s, assignment?.protocol], ['none', 0, undefined]);
  assert.equal(assignment?.app?.container_port, assignment?.app?.port);
  assert.equal(runOf(cluster).state, 'running');
  const run = untilEnded(cluster);
  assert.deepEqual([run.state, run.exit_code, run.message], ['succeeded', 0, undefined]);
  assert.deepEqual(
    run.tasks?.map(({ state, attempts, exit_code }) => [state, attempts, exit_code]),
    [0, 1, 2].map(() => ['succeeded', 1, 0]),
  );
  cluster.settle();
  assert.deepEqual([cluster.instances('report'), cluster.assignments('report')], [[], []]);
  assert.equal(cluster.plan().actions.length, 0);
});

test('a failed attempt is retried after a growing pause; the last one fails the run with its exit code', () => {
  const cluster = clusterWith(jobOf({ job: { retries: 2 } }));
  const started: number[] = [];
  cluster.endsWith = () => 7;
  ask(cluster);
  for (let seconds = 0; seconds < 60 && !hasEnded(runOf(cluster)); seconds++) {
    const before = runOf(cluster).tasks?.[0]?.attempts ?? 0;
    step(cluster);
    if ((runOf(cluster).tasks?.[0]?.attempts ?? 0) > before) started.push(cluster.nowMs);
    cluster.runAgents();
    cluster.pass(0.25);
  }
  const run = runOf(cluster);
  assert.deepEqual([run.state, run.ending, run.exit_code], ['failed', 'task_failed', 7]);
  assert.equal(run.tasks?.[0]?.reason_code, 'exited');
  assert.equal(run.tasks?.[0]?.attempts, 3);
  const [first = 0, second = 0, third = 0] = started;
  assert.ok(second - first >= 1000 && second - first < 4000, `first pause ${second - first}`);
  assert.ok(third - second >= 2000 && third - second < 6000, `second pause ${third - second}`);
});

test('a task that fails permanently ends the others', () => {
  const cluster = clusterWith(jobOf({ job: { parallelism: 2 } }));
  cluster.endsWith = ({ slot }) => (slot === 1 ? 3 : undefined);
  ask(cluster);
  const run = untilEnded(cluster);
  assert.deepEqual(
    run.tasks?.map(({ state }) => state),
    ['stopped', 'failed'],
  );
  assert.deepEqual([run.state, run.exit_code], ['failed', 3]);
});

test('the deadline ends a run, also while it waits for a node', () => {
  for (const placement of [{}, { roles: ['nowhere'] }]) {
    const cluster = clusterWith(jobOf({ job: { deadline_s: 20, retries: 5 }, placement }));
    cluster.endsWith = () => undefined;
    ask(cluster);
    const startMs = cluster.nowMs;
    const run = untilEnded(cluster);
    assert.deepEqual(
      [run.state, run.ending, run.exit_code, run.message],
      ['failed', 'deadline', undefined, 'it did not end before its deadline'],
    );
    assert.ok(cluster.nowMs - startMs >= 20_000 && cluster.nowMs - startMs < 30_000);
  }
});

test('a waiting run shows the reason', () => {
  const cluster = clusterWith(jobOf({ placement: { roles: ['nowhere'] } }));
  ask(cluster);
  cluster.settle();
  assert.equal(runOf(cluster).state, 'pending');
  assert.match(runOf(cluster).message ?? '', /^task 0: /);
  const [blocked] = cluster.status('report')?.blocked ?? [];
  assert.deepEqual([blocked?.reason, blocked?.details?.['task']], ['no_node', 0]);
});

test('if the operator stops a run, its tasks end, and the run is stopped even if no task has started', () => {
  const cluster = clusterWith(jobOf({ job: { parallelism: 2, retries: 3 } }));
  cluster.endsWith = () => undefined;
  ask(cluster);
  cluster.settle();
  cluster.put('job-run', { ...runOf(cluster), desired: 'stopped' }, 'report', 'run-1');
  const run = untilEnded(cluster);
  assert.deepEqual([run.state, run.ending, run.message], ['stopped', 'stopped', 'stopped by the operator']);
  assert.deepEqual(cluster.instances('report'), []);
  ask(cluster, 'run-2', { desired: 'stopped' });
  assert.equal(untilEnded(cluster, 'run-2').started_at, undefined);
});

test('a task that ends with 0 after a stop request has not succeeded', () => {
  const cluster = clusterWith(jobOf({ job: { deadline_s: 5, parallelism: 2 } }));
  cluster.endsWith = () => undefined;
  ask(cluster);
  cluster.settle();
  cluster.pass(6);
  step(cluster);
  step(cluster);
  for (const instance of cluster.instances('report')) {
    assert.equal(instance.desired, 'draining');
    cluster.put('instance', { ...instance, state: 'gone', exit_code: 0 });
  }
  const run = untilEnded(cluster);
  assert.deepEqual([run.state, run.ending, run.exit_code], ['failed', 'deadline', undefined]);
  assert.deepEqual(
    run.tasks?.map(({ state, exit_code, reason_code }) => [state, exit_code, reason_code]),
    [0, 1].map(() => ['stopped', 0, 'task_stopped']),
  );
});

test('a run keeps its initial spec, and the revision is not deleted meanwhile', () => {
  const cluster = clusterWith(jobOf({ job: { retries: 1 } }));
  let fails = true;
  cluster.endsWith = () => (fails ? 1 : 0);
  ask(cluster);
  step(cluster);
  const [first] = cluster.assignments('report');
  for (let version = 2; version < 16; version++) {
    cluster.put('service', jobOf({ job: { retries: 1 }, run: { image: `report:${version}` } }));
    ask(cluster, `other-${version}`);
    step(cluster);
  }
  // The task is ready first, then it ends.
  cluster.runAgents();
  cluster.runAgents();
  fails = false;
  for (
    let seconds = 0;
    seconds < 20 && cluster.instances('report').every(({ job }) => job?.run_id !== 'run-1' || job.attempt === 1);
    seconds++
  ) {
    step(cluster);
    cluster.pass(1);
  }
  const again = cluster.assignments('report').find(({ job }) => job?.run_id === 'run-1');
  assert.deepEqual([again?.job?.attempt, again?.run], [2, first?.run]);
});

test('a task continues on a lost node; if the node fails, the attempt fails and the next one runs elsewhere', () => {
  const cluster = clusterWith(jobOf({ job: { retries: 1 } }));
  cluster.endsWith = () => undefined;
  ask(cluster);
  cluster.settle();
  const [first] = cluster.instances('report');
  assert.ok(first);
  cluster.die(first.node_id);
  cluster.pass(10);
  cluster.settle();
  assert.deepEqual(
    cluster.instances('report').map(({ instance_id }) => instance_id),
    [first.instance_id],
  );
  assert.match(runOf(cluster).message ?? '', /^task 0: /);
  cluster.pass(31);
  cluster.settle();
  cluster.pass(5);
  cluster.settle();
  const [second, ...more] = cluster.instances('report');
  assert.deepEqual([more.length, second?.job?.attempt], [0, 2]);
  assert.notEqual(second?.node_id, first.node_id);
  cluster.endsWith = () => 0;
  assert.equal(untilEnded(cluster).state, 'succeeded');
});

test('a draining node keeps its task until the task ends', () => {
  const cluster = clusterWith(jobOf());
  cluster.endsWith = () => undefined;
  ask(cluster);
  cluster.settle();
  const [first] = cluster.instances('report');
  cluster.put('node', {
    ...cluster.node(first?.node_id ?? ''),
    node_id: first?.node_id ?? '',
    ip: first?.ip ?? '',
    intent: 'draining',
  });
  cluster.settle();
  cluster.pass(60);
  cluster.settle();
  assert.deepEqual(
    cluster.instances('report').map(({ instance_id, desired }) => [instance_id, desired]),
    [[first?.instance_id, 'running']],
  );
});

test('ended runs beyond the configured number are deleted with their output', () => {
  const cluster = clusterWith(jobOf({ job: { keep: 2 } }));
  for (let at = 1; at <= 4; at++) {
    ask(cluster, `run-${at}`);
    const output = {
      service: 'report',
      run_id: `run-${at}`,
      task: '0',
      node_id: 'n1',
      instance_id: 'i',
      text: 'x',
      written_at: timestamp(cluster.nowMs),
    };
    cluster.putText(reportedKeyOf(clusterId, 'n1', 'job-output', 'report', `run-${at}`, '0'), JSON.stringify(output));
    untilEnded(cluster, `run-${at}`);
  }
  cluster.settle();
  assert.deepEqual([...(cluster.tables.jobRuns.get('report')?.keys() ?? [])], ['run-3', 'run-4']);
  cluster.copyReports();
  assert.deepEqual(
    [...(cluster.tables.reports.get('n1')?.outputs.values() ?? [])].map(({ runId }) => runId),
    ['run-3', 'run-4'],
  );
});

test('a task continues if its instance record is deleted by hand; without the assignment too, the attempt fails', () => {
  const cluster = clusterWith(jobOf({ job: { retries: 1 } }));
  cluster.endsWith = () => undefined;
  ask(cluster);
  cluster.settle();
  const [first] = cluster.instances('report');
  assert.ok(first);
  cluster.delete(cluster.key('instance', 'report', first.instance_id));
  cluster.settle();
  assert.deepEqual(
    cluster.instances('report').map(({ instance_id, job }) => [instance_id, job]),
    [[first.instance_id, first.job]],
  );
  cluster.delete(cluster.key('instance', 'report', first.instance_id));
  cluster.delete(cluster.key('assignment', first.node_id, 'report', first.instance_id));
  step(cluster);
  const assigned = (): unknown[] =>
    cluster.assignments('report').map(({ instance_id, desired }) => [instance_id, desired]);
  assert.deepEqual(assigned(), [[first.instance_id, 'draining']]);
  const instanceKey = cluster.key('instance', 'report', first.instance_id);
  const written = cluster.store.get(instanceKey)?.modRevision;
  cluster.delete(cluster.key('assignment', first.node_id, 'report', first.instance_id));
  step(cluster);
  assert.deepEqual(assigned(), [[first.instance_id, 'draining']]);
  assert.equal(cluster.store.get(instanceKey)?.modRevision, written, 'its instance says all that already');
  cluster.settle();
  assert.match(runOf(cluster).tasks?.[0]?.reason ?? '', /^deleted_by_hand/);
  cluster.endsWith = () => 0;
  assert.deepEqual([untilEnded(cluster).state, runOf(cluster).tasks?.[0]?.attempts], ['succeeded', 2]);
});

test('a run that names the instance of another service gets no record with its id', () => {
  const cluster = clusterWith(jobOf());
  const tasks = [{ index: 0, state: 'running' as const, attempts: 1, instance_id: 'db-0-abcdef', node_id: 'n1' }];
  ask(cluster, 'run-1', { state: 'running', revision: '0123456789abcdef', tasks });
  step(cluster);
  assert.deepEqual([cluster.instances('report'), cluster.assignments('report')], [[], []]);
  assert.equal(untilEnded(cluster).state, 'failed');
});

test("a run that can't continue ends with a reason, whatever its record contains, and can be stopped", () => {
  const revision = '0123456789abcdef';
  const task = { index: 0, state: 'running', attempts: 1 } as const;
  const cases: [string, Partial<JobRun>, string][] = [
    ['no-instance', { tasks: [{ ...task, instance_id: 'report-0-none', node_id: 'n1' }] }, 'deleted_by_hand'],
    ['no-attempt', { tasks: [{ ...task, attempts: 0, instance_id: 'none', node_id: 'n1' }] }, 'revision_lost'],
    ['no-node', { tasks: [{ ...task, instance_id: 'report-0-none', node_id: 'n9' }] }, 'node_lost'],
    ['no-names', { tasks: [task] }, 'deleted_by_hand'],
    ['not-started', { tasks: [{ ...task, state: 'pending' }] }, 'revision_lost'],
  ];
  for (const [id, more, reason] of cases) {
    for (const desired of ['running', 'stopped'] as const) {
      const cluster = clusterWith(jobOf());
      ask(cluster, id, { state: 'running', revision, desired, ...more });
      const run = untilEnded(cluster, id, 300);
      assert.equal(run.state, desired === 'running' ? 'failed' : 'stopped', id);
      if (desired === 'running')
        assert.deepEqual([run.tasks?.[0]?.reason_code, run.message?.slice(0, 15)], [reason, 'task 0 failed: '], id);
      assert.deepEqual([cluster.instances('report'), cluster.assignments('report')], [[], []], id);
    }
  }
  // A broken record does not count as absent.
  for (const [kind, id, more] of [
    ['instance', 'x', { instance_id: 'x', node_id: 'n1' }],
    ['revision', revision, { state: 'pending' }],
  ] as const) {
    const cluster = clusterWith(jobOf());
    const broken = cluster.key(kind, 'report', id);
    cluster.putText(broken, '{');
    ask(cluster, 'run-1', { revision, tasks: [{ ...task, ...more }] });
    for (let passed = 0; passed < 60; passed++) cluster.pass(10);
    assert.equal(hasEnded(runOf(cluster)), false, kind);
    cluster.delete(broken);
    assert.equal(untilEnded(cluster).state, 'failed', kind);
  }
  const cluster = clusterWith(jobOf());
  ask(cluster, 'no-tasks', { revision });
  assert.deepEqual([untilEnded(cluster, 'no-tasks').state, runOf(cluster, 'no-tasks').tasks?.length], ['succeeded', 1]);
});

test("an attempt that can't start is cancelled after a while, and counts as failed", () => {
  const cluster = clusterWith(jobOf());
  cluster.becomesReady = () => false;
  ask(cluster);
  step(cluster);
  const [instance] = cluster.instances('report');
  assert.ok(instance);
  cluster.put('instance', {
    ...instance,
    ...reasonFields(reasonOf('process_failed', { problem: 'no executable program x on this node' })),
    last_heartbeat: timestamp(cluster.nowMs),
  });
  step(cluster);
  assert.match(runOf(cluster).message ?? '', /no executable program/);
  const run = untilEnded(cluster);
  assert.deepEqual([run.state, run.exit_code], ['failed', undefined]);
  assert.equal(run.tasks?.[0]?.reason_code, 'process_failed');
});

test('an attempt whose command does not exist fails at once, and is retried', () => {
  const cluster = clusterWith(jobOf({ job: { retries: 1 } }));
  cluster.becomesReady = () => false;
  ask(cluster);
  step(cluster);
  const began = cluster.nowMs;
  for (const attempt of [1, 2]) {
    const [instance] = cluster.instances('report');
    assert.equal(instance?.job?.attempt, attempt);
    const reason = reasonFields(
      reasonOf('process_failed', { problem: 'no executable program x on this node', command: 'x' }),
    );
    cluster.put('instance', { ...instance, ...reason });
    cluster.settle();
    cluster.pass(5);
    cluster.settle();
  }
  assert.equal(runOf(cluster).state, 'failed');
  assert.equal(runOf(cluster).tasks?.[0]?.reason_details?.['command'], 'x');
  assert.ok(cluster.nowMs - began < 30_000);
});

test("an attempt that waits too long for its engine is cancelled, but only if it can't have started", () => {
  for (const begun of [false, true]) {
    const cluster = clusterWith(jobOf({ job: { retries: 1 } }));
    cluster.becomesReady = () => false;
    ask(cluster);
    step(cluster);
    const [first] = cluster.instances('report');
    assert.ok(first);
    const node = cluster.node(first.node_id);
    assert.ok(node);
    const since = timestamp(cluster.nowMs);
    cluster.put('node', {
      ...node,
      conditions: [
        {
          type: 'engine_unreachable',
          reason: 'engine_unreachable',
          details: { driver: 'docker' },
          message: 'no response',
          since,
        },
      ],
    });
    // The image pull before that took long.
    cluster.pass(300);
    const reason = reasonFields(reasonOf('engine_unreachable', { problem: 'no response' }));
    const reported = {
      ...first,
      ...reason,
      last_heartbeat: timestamp(cluster.nowMs),
      ...(begun && { container_id: 'c1' }),
    };
    cluster.put('instance', reported);
    cluster.settle();
    cluster.pass(50);
    cluster.settle();
    assert.deepEqual(cluster.instances('report')[0], reported, 'it may pass yet');
    cluster.pass(10);
    cluster.settle();
    cluster.pass(5);
    cluster.settle();
    const [next] = cluster.instances('report');
    assert.equal(next?.job?.attempt, begun ? 1 : 2);
    assert.equal(next?.node_id === first.node_id, begun, 'it is tried again elsewhere');
  }
});

test('while the record of a run or of its job is broken, the run does not change and its tasks continue', () => {
  const cluster = clusterWith(jobOf());
  cluster.endsWith = () => undefined;
  ask(cluster);
  cluster.settle();
  const text = JSON.stringify(runOf(cluster));
  cluster.putText(cluster.key('job-run', 'report', 'run-1'), '{');
  cluster.settle();
  assert.equal(cluster.instances('report')[0]?.desired, 'running');
  assert.ok(cluster.status('report')?.conditions.some(({ type }) => type === 'invalid_record'));
  cluster.putText(cluster.key('job-run', 'report', 'run-1'), text);
  cluster.putText(cluster.key('service', 'report'), '{');
  cluster.endsWith = () => 0;
  cluster.settle();
  assert.deepEqual(
    cluster.instances('report').map(({ state, exit_code }) => [state, exit_code]),
    [['gone', 0]],
  );
  cluster.put('service', jobOf());
  assert.equal(untilEnded(cluster).state, 'succeeded');
});

test('a deleted job ends its runs, and all its records are deleted', () => {
  const cluster = clusterWith(jobOf());
  cluster.endsWith = () => undefined;
  ask(cluster);
  cluster.settle();
  cluster.delete(cluster.key('service', 'report'));
  cluster.settle();
  assert.deepEqual(
    [...cluster.store.keys()].filter((key) => key.includes('report')),
    [],
  );
});

test('a run of a deleted job does not continue under a new job of the same name', () => {
  const key = 'report';
  const meanwhile: Record<string, (cluster: ModelCluster) => void> = {
    'deleted, and seen': (cluster) => cluster.delete(cluster.key('service', key)),
    'deleted, and not seen': (cluster) => cluster.delete(cluster.key('service', key)),
    'a service for a while': (cluster) =>
      cluster.put('service', { name: key, ports: { http: 80 }, protocol: 'http', run: { image: 'web:1' } }),
  };
  for (const [how, change] of Object.entries(meanwhile)) {
    const job = { parallelism: 2, retries: 3 };
    const cluster = clusterWith(jobOf({ job }));
    cluster.endsWith = () => undefined;
    ask(cluster);
    cluster.settle();
    const slow = cluster.instances(key)[1]?.node_id ?? '';
    assert.notEqual(slow, cluster.instances(key)[0]?.node_id);
    // Its task stops slowly.
    cluster.asleep.add(slow);
    change(cluster);
    if (how !== 'deleted, and not seen') cluster.settle();
    cluster.put('service', jobOf({ job, run: { image: 'report:2' } }));
    cluster.settle();
    cluster.asleep.delete(slow);
    const run = untilEnded(cluster);
    assert.deepEqual(
      [run.state, run.ending, run.message],
      ['stopped', 'job_deleted', 'its job was deleted, or became a service'],
      how,
    );
    assert.deepEqual(
      run.tasks?.map(({ state, attempts, reason_code }) => [state, attempts, reason_code]),
      [0, 1].map(() => ['stopped', 1, 'task_stopped']),
      how,
    );
  }
});

test('a job that becomes a service ends its runs first; a service that becomes a job ends its instances first', () => {
  const cluster = clusterWith(jobOf());
  cluster.endsWith = () => undefined;
  ask(cluster);
  cluster.settle();
  const service: Service = {
    name: 'report',
    ports: { http: 80 },
    protocol: 'http',
    run: { image: 'report:1' },
    replicas: 2,
  };
  cluster.put('service', service);
  step(cluster);
  assert.equal(cluster.instances('report').length, 1);
  assert.equal(cluster.status('report')?.blocked[0]?.reason, 'previous_job');
  cluster.settle();
  assert.deepEqual(
    cluster.instances('report').map(({ job, state }) => [job, state]),
    [
      [undefined, 'ready'],
      [undefined, 'ready'],
    ],
  );
  assert.equal(cluster.tables.jobRuns.size, 0);
  cluster.put('service', jobOf());
  cluster.settle();
  assert.deepEqual(cluster.instances('report'), []);
});

// ---------------------------------------------------------------- schedules

const everyMinute = { cron: '60' };

test('each scheduled time starts a run, but only after the schedule was written', () => {
  const cluster = clusterWith(jobOf({ schedule: everyMinute }));
  assert.equal(cluster.tables.jobRuns.size, 0);
  const first = cluster.status('report')?.next_run_at;
  assert.equal(first, timestamp((Math.floor(cluster.nowMs / 60_000) + 1) * 60_000));
  for (let minute = 0; minute < 3; minute++) {
    cluster.pass(60);
    cluster.settle();
  }
  const runs = [...(cluster.tables.jobRuns.get('report')?.values() ?? [])].map(({ record }) => record);
  assert.equal(runs.length, 3);
  for (const run of runs) {
    const atMs = Date.parse(run.scheduled_at ?? '');
    assert.equal(run.run_id, scheduledRunId('report', atMs));
    assert.equal(atMs % 60_000, 0);
    assert.equal(run.trigger, 'schedule');
  }
  assert.equal(runs[0]?.scheduled_at, first);
});

test('after a time without a controller only the latest missed run starts, unless it is too old', () => {
  for (const [outageS, within, expected] of [
    [600, 300, 1],
    [650, 20, 0],
  ] as const) {
    const cluster = clusterWith(jobOf({ schedule: { ...everyMinute, start_within_s: within } }));
    cluster.nowMs = Math.floor(cluster.nowMs / 60_000) * 60_000 + 1000;
    cluster.pass(outageS);
    cluster.settle();
    const runs = [...(cluster.tables.jobRuns.get('report')?.values() ?? [])];
    assert.equal(runs.length, expected, `away for ${outageS} s`);
    if (expected === 1)
      assert.equal(runs[0]?.record.scheduled_at, timestamp(Math.floor(cluster.nowMs / 60_000) * 60_000));
  }
});

test('a run that started under a clock that was ahead neither delays the schedule nor starts again', () => {
  const cluster = clusterWith(jobOf({ schedule: { ...everyMinute, concurrency: 'allow' } }));
  const runsAfter = (minutes: number): number => {
    for (let minute = 0; minute < minutes; minute++) {
      cluster.pass(60);
      cluster.settle();
    }
    return cluster.tables.jobRuns.get('report')?.size ?? 0;
  };
  cluster.jump(300);
  assert.equal(runsAfter(1), 1);
  cluster.jump(-300);
  cluster.settle();
  assert.deepEqual([runsAfter(4), runsAfter(1), runsAfter(1)], [5, 5, 6]);
});

test('a jump of the clock neither ends a run nor puts off its deadline', () => {
  const cluster = clusterWith(jobOf({ job: { deadline_s: 600 } }));
  cluster.endsWith = () => undefined;
  cluster.jump(70 * 86_400);
  const run = { service: 'report', run_id: 'one', trigger: 'operator', created_at: timestamp(cluster.nowMs) } as const;
  cluster.put('job-run', run, 'report', 'one');
  const endingAfter = (jumpS: number, seconds: number) => {
    cluster.jump(jumpS);
    cluster.settle();
    cluster.pass(seconds);
    cluster.settle();
    return cluster.tables.jobRuns.get('report')?.get('one')?.record.ending;
  };
  assert.equal(endingAfter(0, 10), undefined);
  assert.equal(endingAfter(86_400, 10), undefined);
  assert.equal(endingAfter(-71 * 86_400, 600), 'deadline');
});

test('after the correction of a clock that was days ahead, the schedule continues at once', () => {
  const cluster = clusterWith(jobOf({ schedule: everyMinute }));
  const rightMs = cluster.nowMs;
  cluster.nowMs += 7 * 86_400_000;
  cluster.settle();
  cluster.nowMs = rightMs;
  cluster.pass(60);
  cluster.settle();
  assert.ok(Date.parse(cluster.status('report')?.next_run_at ?? '') - cluster.nowMs <= 60_000);
});

test('forbid waits for the current run, allow does not, replace ends it first', () => {
  for (const concurrency of ['forbid', 'allow', 'replace'] as const) {
    const cluster = clusterWith(jobOf({ schedule: { ...everyMinute, concurrency } }));
    cluster.endsWith = () => undefined;
    cluster.pass(60);
    cluster.settle();
    const [first] = [...(cluster.tables.jobRuns.get('report')?.keys() ?? [])];
    cluster.pass(60);
    cluster.settle();
    const runs = [...(cluster.tables.jobRuns.get('report')?.values() ?? [])].map(({ record }) => record);
    const running = runs.filter(({ state }) => state === 'running');
    if (concurrency === 'forbid') {
      assert.equal(runs.length, 1);
      assert.match(cluster.status('report')?.blocked[0]?.message ?? '', /waits for .* to end, and is missed after/);
      cluster.endsWith = () => 0;
      cluster.settle();
      assert.equal(cluster.tables.jobRuns.get('report')?.size, 2, 'it begins after all');
    } else if (concurrency === 'allow') assert.equal(running.length, 2);
    else {
      assert.equal(running.length, 1);
      const previous = cluster.tables.jobRuns.get('report')?.get(first ?? '')?.record;
      assert.deepEqual([previous?.state, previous?.ending], ['stopped', 'replaced']);
      assert.equal(previous?.message, `${running[0]?.run_id} replaces it`);
    }
  }
});

test('a paused schedule has no next time; after a resume the next time counts from then', () => {
  const cluster = clusterWith(jobOf({ schedule: { ...everyMinute, paused: true } }));
  assert.equal(cluster.status('report')?.next_run_at, undefined);
  cluster.pass(200);
  cluster.settle();
  cluster.put('service', jobOf({ schedule: everyMinute }));
  cluster.settle();
  assert.equal(cluster.tables.jobRuns.size, 0);
});

function progressIn(cluster: ModelCluster): string {
  const entry = cluster.tables.services.get('report') ?? assert.fail('no job');
  const { state, text } = scheduleProgress(entry, cluster.status('report'), cluster.instances('report'));
  return `${state}: ${text}`;
}

const absent = { problem: 'no such image', isAbsent: true } as const;

test('a cron job reports before its first run what would keep that from starting', () => {
  const found = { digest: 'report@sha256:one' };
  const secrets = [{ name: 'token', env: 'TOKEN', version: '0'.repeat(16) }];
  const cases: [Partial<Service>, ReturnType<NonNullable<ModelCluster['registry']>>, RegExp][] = [
    [{}, found, /^done: next run at \S+$/],
    [{}, { problem: 'it is down' }, /^done: next run at \S+; its image is not checked$/],
    [{}, undefined, /^waiting: image_pending/],
    [{}, absent, /^failed: image_not_found: could not find report:1: no such image$/],
    [{ run: { image: `report@sha256:${'0'.repeat(64)}` } }, absent, /^failed: image_not_found/],
    [{}, { refusal: 'it requires a login', advice: undefined }, /^waiting: login_needed/],
    [{ run: { image: 'report:1', secrets } }, found, /^waiting: secret_missing/],
    [{ run: { image: 'report:1', volumes: [{ source: '/etc', target: '/etc' }] } }, found, /^waiting: grant_missing/],
    [{ after: ['nope'] }, found, /^waiting: waiting_for_dependency: .*no such service/],
    [{ placement: { roles: ['gpu'] } }, found, /^waiting: no_node: .*gpu/],
    [{ schedule: { cron: 'never' } }, found, /^failed: invalid_schedule/],
    [{ schedule: { ...everyMinute, paused: true } }, absent, /^done: its schedule is paused$/],
  ];
  for (const [fields, answer, expected] of cases) {
    const cluster = new ModelCluster();
    cluster.addNode('n1');
    cluster.registry = () => answer;
    cluster.put('service', jobOf({ schedule: everyMinute, ...fields }));
    cluster.settle();
    assert.match(progressIn(cluster), expected);
    assert.deepEqual([cluster.tables.jobRuns.size, cluster.instances('report')], [0, []]);
  }
});

test("a cron job's image is missing even if a grant names its tag, until a run shows that a node has it", () => {
  const cluster = new ModelCluster();
  cluster.addNode('n1');
  cluster.registry = () => absent;
  const job = jobOf({
    schedule: { cron: '86400' },
    run: { image: 'report:1', volumes: [{ source: '/etc', target: '/etc' }] },
  });
  const { access, spec } = workloadOfService(job, nothingReserved);
  cluster.put('grant', { service: 'report', access, spec_sha256: spec, placement: { constraints: [] } });
  cluster.put('service', job);
  cluster.settle();
  assert.equal(cluster.tables.grants.get('report')?.record.image, 'report:1');
  assert.match(progressIn(cluster), /^failed: image_not_found/);
  ask(cluster);
  assert.equal(untilEnded(cluster).state, 'succeeded');
  cluster.settle();
  assert.match(progressIn(cluster), /^done/);
});

test('a stopped cron job ends its scheduled run and starts no other, but runs on request', () => {
  const cluster = clusterWith(jobOf({ schedule: everyMinute }));
  const states = () => [...(cluster.tables.jobRuns.get('report')?.values() ?? [])].map(({ record }) => record.state);
  cluster.pass(60);
  step(cluster);
  step(cluster);
  assert.deepEqual(states(), ['running']);
  cluster.put('service', jobOf({ schedule: everyMinute, stopped: true }));
  step(cluster);
  step(cluster);
  cluster.settle();
  cluster.pass(200);
  cluster.settle();
  assert.deepEqual([states(), cluster.status('report')?.next_run_at], [['stopped'], undefined]);
  ask(cluster);
  assert.equal(untilEnded(cluster).state, 'succeeded');
});

test('a changed schedule applies at once; an unreadable one is reported and blocks nothing else', () => {
  const cluster = clusterWith(jobOf({ schedule: { cron: '86400' } }));
  cluster.put('service', jobOf({ schedule: everyMinute }));
  cluster.settle();
  assert.equal(cluster.status('report')?.next_run_at, timestamp((Math.floor(cluster.nowMs / 60_000) + 1) * 60_000));
  cluster.put('service', jobOf({ schedule: { cron: 'never' } }));
  ask(cluster);
  assert.equal(untilEnded(cluster).state, 'succeeded');
  const condition = cluster.status('report')?.conditions.find(({ type }) => type === 'invalid_schedule');
  assert.deepEqual([condition?.path, cluster.status('report')?.next_run_at], ['$.schedule.cron', undefined]);
});

test('the id of a run fits a long name, and distinguishes the hours that a clock change repeats', () => {
  const long = scheduledRunId('a'.repeat(63), Date.UTC(2026, 9, 25, 0, 30));
  assert.ok(long.length <= 63 && long.endsWith('-20261025-0030'));
  assert.notEqual(long, scheduledRunId('a'.repeat(63), Date.UTC(2026, 9, 25, 1, 30)));
});

const stopped: Service = { name: 'web', ports: { http: 80 }, protocol: 'http', replicas: 2, run: { image: 'web:1' } };

test('with job.stops, no instance of that service exists beside a task, and the service starts again after the run', () => {
  const cluster = clusterWith(jobOf({ job: { stops: 'web' } }));
  cluster.put('service', stopped);
  cluster.settle();
  const count = (service: string): number => cluster.instances(service).filter(({ state }) => state !== 'gone').length;
  assert.equal(count('web'), 2);
  ask(cluster);
  for (let plans = 0; plans < 5; plans++) {
    step(cluster);
    assert.deepEqual([count('web'), count('report')], [2, 0], 'its agents have not stopped it yet');
  }
  assert.deepEqual(
    cluster.instances('web').map(({ desired }) => desired),
    ['draining', 'draining'],
  );
  assert.equal(untilEnded(cluster).state, 'succeeded');
  cluster.settle();
  assert.equal(cluster.instances('web').filter(({ state }) => state === 'ready').length, 2);
});

test('a run that still waits for another service stops nothing, and no job stops a service of another stack', () => {
  for (const more of [{ after: ['missing'] }, { name: 'report', stack: 'other' }]) {
    const cluster = clusterWith(jobOf({ job: { stops: 'web' } }));
    cluster.put('service', stopped);
    cluster.settle();
    const before = cluster.instances('web');
    cluster.put('service', jobOf({ job: { stops: 'web' }, ...more }));
    ask(cluster);
    cluster.settle();
    assert.deepEqual(cluster.instances('web'), before);
  }
});

test('a run of a corrected job ends the run that hangs, and the stopped service starts again', () => {
  const cluster = clusterWith(jobOf({ job: { stops: 'web' } }));
  cluster.put('service', stopped);
  cluster.endsWith = ({ job }) => (job?.run_id === 'run-1' ? undefined : 0);
  ask(cluster);
  cluster.settle();
  assert.equal(cluster.instances('web').filter(({ state }) => state !== 'gone').length, 0);
  cluster.put('service', jobOf({ job: { stops: 'web' }, run: { image: 'report:2' } }));
  ask(cluster, 'run-2');
  assert.equal(untilEnded(cluster, 'run-2').state, 'succeeded');
  assert.deepEqual([runOf(cluster).state, runOf(cluster).ending], ['stopped', 'replaced']);
  cluster.settle();
  assert.equal(cluster.instances('web').filter(({ state }) => state === 'ready').length, 2);
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { revisionOf } from '#model/apps/revision.ts';
import type { DeploymentStatus, JobRun, Service, ServiceInstance, Stack } from '#model/core/generated.ts';
import type { KeptDeployment } from '#model/stacks/deployments.ts';
import { textsOf } from './deployment-records.ts';
import {
  beginDeployment,
  jobsToRun,
  nextStep,
  outdatedRuns,
  type StackRecords,
  verifyLimitMs,
} from './deployment-steps.ts';
import { historyOf } from './testing/history.ts';
import { instanceOf, runOf, serviceOf } from './testing/plans.ts';

const web = serviceOf('web');
const newWeb = serviceOf('web', { run: { image: 'web:2' } });
const db = serviceOf('db');
const succeeded = { status: { applied: true } };

/** Returns the next step as `NUMBER TYPE`, for deployments in these states. By default, the last one is current. */
function stepOf(states: (DeploymentStatus['state'] | null)[], fields: Partial<Stack> = {}): string | undefined {
  const history = historyOf(...states.map((state) => ({ status: state && { state } })));
  const step = nextStep({ stack: 'shop', deployment: states.length, ...fields }, history);
  return step && `${step.deployment.number} ${step.type}`;
}

test('a queued deployment begins, one that prepares waits for the nodes, and an outcome stays', () => {
  assert.equal(stepOf(['succeeded', null]), '2 begin');
  assert.equal(stepOf(['succeeded', 'preparing']), undefined);
  assert.equal(stepOf(['failed', 'rolled_back', 'superseded', 'cancelled', 'succeeded']), undefined);
});

test('a later deployment supersedes one that waits, but lets one that writes end its writes', () => {
  for (const state of [null, 'preparing', 'verifying', 'paused', 'verifying_rollback'] as const)
    assert.equal(stepOf([state, null]), '1 supersede');
  for (const state of ['rolling_out', 'rolling_back'] as const) assert.equal(stepOf([state, null]), `1 ${state}`);
});

test('a rollback continues after it has pointed the stack at the previous deployment', () => {
  for (const state of ['rolling_back', 'verifying_rollback'] as const)
    assert.equal(stepOf(['succeeded', state], { deployment: 1 }), `2 ${state}`);
});

test('the deletion of a stack cancels even a deployment that writes, but no later one', () => {
  assert.equal(stepOf(['rolling_out', null], { cancelled: 1 }), '1 cancel');
  assert.equal(stepOf(['cancelled', null], { cancelled: 1 }), '2 begin');
  assert.equal(nextStep(undefined, historyOf({ status: { state: 'verifying' } }))?.type, 'cancel');
});

function recordsOf(services: readonly Service[]): StackRecords {
  return { services: new Map(services.map((service) => [service.name, service])), policies: new Map() };
}

/** Begins the last of these deployments. */
function begin(history: KeptDeployment[], desired: Service[], stored: Service[], instances: ServiceInstance[] = []) {
  const facts = { ...recordsOf(stored), grants: [], instances, nodes: [{ node_id: 'a', ip: '10.0.0.1' }], history };
  return beginDeployment(history[0] ?? assert.fail(), recordsOf(desired), facts);
}

test('a first deployment pulls nothing first, and has nothing to roll back to', () => {
  const { baseline, state } = begin(historyOf({ status: null }), [web], []);
  assert.equal(state, 'rolling_out');
  assert.deepEqual(baseline, { services: { web: '' }, policies: {}, grants: {}, instances: {} });
});

test('the baseline has the changed and the dropped services, and the instances of those with data', () => {
  const worker = serviceOf('worker');
  const history = historyOf(succeeded, { status: null, dropped: ['worker'], uses_data: ['web'] });
  const { baseline, state } = begin(history, [newWeb, db], [web, db, worker], [instanceOf('web'), instanceOf('db')]);

  assert.equal(state, 'preparing');
  assert.deepEqual(baseline?.services, textsOf([web, worker]));
  assert.partialDeepStrictEqual(baseline, { has_worked: true });
  assert.deepEqual(baseline?.instances, { web: ['web-0'] });
});

test('a deployment also waits for the services of an earlier one that has not succeeded', () => {
  const awaitedAfter = (state: DeploymentStatus['state']) =>
    begin(historyOf({ status: { state, applied: true, services: ['db'] } }, { status: null }), [newWeb, db], [web, db])
      .services;
  assert.deepEqual(awaitedAfter('superseded'), ['web', 'db']);
  assert.deepEqual(awaitedAfter('succeeded'), ['web']);
});

test('a service counts as having data after the files have dropped it, and until it has worked without data', () => {
  const withDataAfter = (state: DeploymentStatus['state'], desired: Service[], stored: Service[]) => {
    const status = { state, applied: true, services: ['db'], uses_data: ['db'] };
    return begin(historyOf({ status }, { status: null }), desired, stored).uses_data;
  };
  assert.deepEqual(withDataAfter('succeeded', [web], [web, db]), ['db']);
  assert.deepEqual(withDataAfter('failed', [web, db], [web, db]), ['db']);
  assert.deepEqual(withDataAfter('succeeded', [web, db], [web, db]), []);
  assert.deepEqual(withDataAfter('failed', [web], [web]), []);
});

const migrate = serviceOf('migrate', { kind: 'job' });

test('a job that a service waits for runs if its record changes, even if the plan has not asked for that', () => {
  const report = serviceOf('report', { kind: 'job' });
  const desired = recordsOf([{ ...web, after: ['migrate'] }, migrate, report]);
  const [unplanned = assert.fail()] = historyOf({});

  assert.deepEqual(jobsToRun(unplanned, desired, [migrate, report]), [migrate]);
  assert.deepEqual(jobsToRun(unplanned, desired, []), []);
  assert.deepEqual(jobsToRun({ ...unplanned, jobs: ['report'] }, desired, []), [report]);
});

test('the run of an older revision is outdated unless it executes or has ended', () => {
  const older = runOf('migrate', { revision: '0123456789abcdef', state: 'running' });
  const task = instanceOf('migrate', { job: { run_id: older.run_id, index: 0, attempt: 1 } });
  const isOutdated = (run: JobRun, ...instances: ServiceInstance[]): boolean =>
    outdatedRuns(migrate, [run], instances).length > 0;

  assert.equal(isOutdated(older, { ...task, state: 'starting' }), true);
  assert.equal(isOutdated(older, task), false);
  assert.equal(isOutdated({ ...older, state: 'failed' }), false);
  assert.equal(isOutdated({ ...older, revision: revisionOf(migrate) ?? '' }), false);
  assert.equal(isOutdated(runOf('migrate')), false);
});

test('a deployment waits for 30 minutes, or for as long as its rollouts and jobs may take', () => {
  const minutesFor = (fields: Partial<Service>): number => verifyLimitMs([serviceOf('app', fields)]) / 60_000;
  assert.equal(minutesFor({ replicas: 1 }), 30);
  assert.equal(minutesFor({ replicas: 20, update: { deadline_s: 540, min_ready_s: 60 } }), 200);
  assert.equal(minutesFor({ kind: 'job', job: { deadline_s: 7200 } }), 120);
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { revisionOf } from '#model/apps/revision.ts';
import type { DeploymentStatus, Run, Service, ServiceInstance } from '#model/core/generated.ts';
import { decideRollback, type RollbackFacts, servicesWithData, undoneDeployments } from './automatic-rollback.ts';
import { textsOf } from './deployment-records.ts';
import { historyOf } from './testing/history.ts';
import { instanceOf, runOf, serviceOf } from './testing/plans.ts';

const app = serviceOf('app');
const newApp = serviceOf('app', { run: { image: 'app:2' } });
const old = instanceOf('app');
const withData = { uses_data: ['app'] };

const byName = (...services: Service[]) => new Map(services.map((service) => [service.name, service]));

/** Decides for a deployment that has replaced the record `before` by `after`. By default, no old instance is left. */
function decide(
  before: Service,
  after: Service,
  fields: Partial<DeploymentStatus> = {},
  facts: Partial<RollbackFacts> = {},
) {
  const services = { [after.name]: '', ...textsOf([before]) };
  const baseline = {
    services,
    policies: {},
    grants: {},
    instances: { [before.name]: [old.instance_id] },
    has_worked: true,
  };
  const [deployment] = historyOf({ status: { state: 'verifying', baseline, ...fields } });
  const records = { baseline: byName(before), desired: byName(after), stored: byName(after) };
  return decideRollback(deployment?.status ?? assert.fail(), {
    ...records,
    instances: [],
    revisions: [],
    runs: [],
    ...facts,
  });
}

test('a new image without data rolls back, unless the stack has never worked or the service forbids it', () => {
  assert.deepEqual(decide(app, newApp), { mustNotChange: [] });

  const baseline = { services: textsOf([app]), policies: {}, grants: {}, instances: {} };
  assert.deepEqual(decide(app, newApp, { baseline }), { blockedBy: 'the stack has not worked before' });
  assert.deepEqual(decide(app, { ...newApp, update: { auto_rollback: false } }), {
    blockedBy: 'app has turned off automatic rollbacks',
  });
});

test('a new image with data rolls back only while its old instances are all to keep running', () => {
  const blocked = { blockedBy: 'the new image of app may have changed its data', isForData: true };
  assert.deepEqual(decide(app, newApp, withData, { instances: [old] }), { mustNotChange: [old] });
  assert.deepEqual(decide(app, newApp, withData, { instances: [{ ...old, desired: 'draining' }] }), blocked);
  assert.deepEqual(decide(app, newApp, withData, { instances: [{ ...old, instance_id: 'app-new' }] }), blocked);
});

test('a new image that has started on the volume of an added replica blocks the rollback', () => {
  const volumes = [{ source: 'data', target: '/data', per_slot: true }];
  const [before, after] = ['app:1', 'app:2'].map((image) => serviceOf('app', { run: { image, volumes } }));
  const added = instanceOf('app', { instance_id: 'app-1' });
  const decideWith = (...instances: ServiceInstance[]) =>
    decide(before ?? assert.fail(), after ?? assert.fail(), withData, { instances });

  assert.deepEqual(decideWith(old), { mustNotChange: [old] });
  assert.ok('blockedBy' in decideWith(old, added));
});

test('another setting of the same image rolls back, even with data', () => {
  assert.deepEqual(decide(app, serviceOf('app', { run: { image: 'app:1', args: ['-x'] } }), withData), {
    mustNotChange: [],
  });
});

test('a service that a previous leader has restored does not block the rest of the rollback', () => {
  assert.deepEqual(decide(app, newApp, withData, { stored: byName(app) }), { mustNotChange: [] });
});

test('a new service with another image blocks the return of the deleted one that had its data', () => {
  const renamed = serviceOf('renamed', { run: { image: 'app:2' } });
  assert.ok('blockedBy' in decide(app, renamed, { uses_data: ['renamed'] }));
  assert.deepEqual(decide(app, renamed, { uses_data: ['renamed'] }, { stored: byName(app, renamed) }), {
    mustNotChange: [],
  });
});

test('a new migration blocks the rollback once it has begun, and must not begin during it', () => {
  const [job, newJob] = [
    { ...app, kind: 'job' },
    { ...newApp, kind: 'job' },
  ] as const;
  const earlier = runOf('app', { revision: revisionOf(job) ?? '' });
  const waiting = runOf('app');
  assert.deepEqual(decide(job, newJob, {}, { runs: [earlier, waiting] }), { mustNotChange: [waiting] });
  assert.ok('blockedBy' in decide(job, newJob, {}, { runs: [earlier] }), 'its run was deleted');
  assert.deepEqual(decide(job, newJob, {}, { runs: [runOf('app', { revision: revisionOf(newJob) ?? '' })] }), {
    blockedBy: 'the job app has run, and may have changed the data',
    isForData: true,
  });
});

test('a volume and the address of a database count as data, and so does a database in the stack', () => {
  const hasData = (run: Partial<Run>, ...others: Service[]): boolean =>
    servicesWithData([serviceOf('app', { run: { image: 'app:1', ...run } }), ...others]).includes('app');
  const volumes = [{ source: 'data', target: '/var/lib/postgresql/data' }];

  assert.equal(hasData({ env: { LOG: 'debug' } }, serviceOf('cache')), false);
  assert.equal(hasData({ volumes }), true);
  assert.equal(hasData({ env: { DB_HOST: 'db.example' } }), true);
  assert.equal(hasData({ env: { STORE: 'postgres://db.example/app' } }), true);
  assert.equal(hasData({}, serviceOf('db', { run: { image: 'postgres:17', volumes } })), true);
});

test('a rollback passes over the deployments that never took effect, and over no other', () => {
  const targetsAfter = (status: Partial<DeploymentStatus>) => {
    const history = historyOf({ status: { applied: true } }, { status }, { status: { state: 'rolling_back' } });
    return undoneDeployments(history[0] ?? assert.fail(), history).map(({ previous }) => previous?.deployment);
  };
  assert.deepEqual(targetsAfter({ state: 'superseded' }), [2, 1]);
  assert.deepEqual(targetsAfter({ state: 'failed', applied: true }), [2]);
});

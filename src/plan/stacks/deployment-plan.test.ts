import assert from 'node:assert/strict';
import { test } from 'node:test';
import { revisionOf } from '#model/apps/revision.ts';
import type { JobRun, MTLSPolicy, Service } from '#model/core/generated.ts';
import { type DeploymentFacts, type FilesPlan, planDeployment, planWithSameFiles } from './deployment-plan.ts';
import type { DeploymentRequest, Message } from './deployment-request.ts';
import { changesOf, serviceOf, stateWith } from './testing/plans.ts';

const web = serviceOf('shop-web');
const newWeb = serviceOf('shop-web', { run: { image: 'web:2' } });
const worker = serviceOf('shop-worker');
const migrate = serviceOf('shop-migrate', { kind: 'job' });
const edit = { basis: { type: 'edit' } } as const;

/** Plans files with the `desired` services. By default, the stack runs what its deployment has. */
function planFiles(
  desired: Service[],
  stored: Service[],
  request: Partial<DeploymentRequest> = {},
  facts: Partial<DeploymentFacts> = {},
): FilesPlan {
  return planDeployment(
    { stack: 'shop', basis: { type: 'own' }, bundle: {}, isPreview: false, ...request },
    {
      state: stateWith(stored),
      services: stored,
      policies: [],
      variables: { values: {}, of_operators: [], changed: [] },
      overrides: {},
      conversion: { services: desired, inactive: [], builds: [], usedVariables: [] },
      changes: changesOf(desired, stored),
      runs: new Map(),
      ...facts,
    },
  );
}

const textsIn = (messages: readonly Message[]): string[] => messages.map(({ message }) => message);

test('an edit keeps what a user has changed, and remembers the service of the files', () => {
  const changed = { ...web, replicas: 5, stopped: true };
  const plan = planFiles([newWeb, worker], [changed, worker], edit, { state: stateWith([web, worker]) });

  assert.deepEqual([...plan.withDrift], [['shop-web', { ...newWeb, replicas: 5, stopped: true }]]);
  assert.deepEqual(plan.conversions, [newWeb]);
  assert.deepEqual(plan.warnings, []);
});

test('files replace what a user has changed, and name it', () => {
  const plan = planFiles([newWeb], [{ ...web, replicas: 5, stopped: true }], {}, { state: stateWith([web]) });

  assert.deepEqual([plan.withDrift.size, plan.conversions], [0, []]);
  assert.deepEqual(textsIn(plan.warnings), [
    'This replaces what was changed in shop-web since deployment 1: replicas, stopped',
    'shop-web is stopped, and this deployment starts it again',
  ]);
});

test('files that have what a user has changed cause no warning', () => {
  const scaled = { ...web, replicas: 5 };
  assert.deepEqual(planFiles([scaled], [scaled], {}, { state: stateWith([web]) }).warnings, []);
});

test('an edit of the field that a user has changed replaces it, and names it', () => {
  const plan = planFiles([{ ...web, replicas: 2 }], [{ ...web, replicas: 5 }], edit, { state: stateWith([web]) });

  assert.equal(plan.withDrift.size, 0);
  assert.deepEqual(textsIn(plan.warnings), ['This replaces what was changed in shop-web since deployment 1: replicas']);
});

test('a service that the files lack stays with its policy, unless the user prunes', () => {
  const policy: MTLSPolicy = {
    policy_id: 'worker-to-web',
    environment: 'test',
    source_service: 'shop-worker',
    target_service: 'shop-web',
    access: 'allow',
  };
  const kept = planFiles([web], [web, worker], {}, { policies: [policy] });
  assert.deepEqual(kept.deleted, { replaced: [], dropped: [], policies: [] });
  assert.match(textsIn(kept.effects.leftovers).join(), /: shop-worker; to delete them, add --prune$/);

  const pruned = planFiles([web], [web, worker], { prune: true }, { policies: [policy] });
  assert.deepEqual(pruned.deleted, { replaced: [], dropped: [worker], policies: [policy] });
  assert.match(textsIn(pruned.effects.leftovers).join(), /^[^,]*: shop-worker; .* when the others are ready$/);
});

test('a pruned service is deleted first if another one needs its port', () => {
  const run = { image: 'proxy:1', host_port: 80 };
  const nginx = serviceOf('shop-nginx', { run });
  const { deleted } = planFiles([serviceOf('shop-caddy', { run })], [nginx, worker], { prune: true });
  assert.deepEqual([deleted.replaced, deleted.dropped], [[nginx], [worker]]);
});

test('a service of a profile that is not enabled is not pruned', () => {
  const conversion = { services: [web], inactive: ['shop-worker'], builds: [], usedVariables: [] };
  const plan = planFiles([web], [web, worker], { prune: true }, { conversion });
  assert.deepEqual([plan.deleted.dropped, plan.effects.leftovers], [[], []]);
});

test('a change of a variable continues the deletions of the deployment that it supersedes', () => {
  const droppedAfter = (state: 'verifying' | 'succeeded', type: 'variables' | 'files'): Service[] => {
    const facts = { state: stateWith([web], { dropped: ['shop-worker'], status: { state } }) };
    return planFiles([web], [web, worker], { origin: { type } }, facts).deleted.dropped;
  };
  assert.deepEqual(droppedAfter('verifying', 'variables'), [worker]);
  assert.deepEqual(droppedAfter('succeeded', 'variables'), []);
  assert.deepEqual(droppedAfter('verifying', 'files'), []);
});

test('a record of another stack, or of none, is refused', () => {
  const { stack: _stack, ...standalone } = web;
  const planOver = (stored: Service) => () => planFiles([web], [], {}, { changes: changesOf([web], [stored]) });
  assert.throws(planOver({ ...web, stack: 'blog' }), /service\/shop-web exists already and belongs to the stack blog/);
  assert.throws(planOver(standalone), /belongs to no stack/);
});

test('a deployment needs its jobs, except for those with a schedule', () => {
  const nightly = serviceOf('shop-nightly', { kind: 'job', schedule: { cron: '0 3 * * *' } });
  assert.deepEqual(planFiles([web, migrate, nightly], []).jobs, ['shop-migrate']);
});

test('a rollback warns of a job that runs again', () => {
  const warningsAfter = (revision = ''): string[] => {
    const created = { run_id: '1', trigger: 'operator', created_at: '2026-12-01T00:00:00Z' } as const;
    const run: JobRun = { ...created, service: 'shop-migrate', state: 'succeeded', revision };
    const runs = new Map([['shop-migrate', [run]]]);
    return textsIn(planFiles([migrate], [migrate], { basis: { type: 'rollback' } }, { runs }).warnings);
  };
  assert.deepEqual(warningsAfter(revisionOf(migrate)), []);
  assert.match(warningsAfter('0'.repeat(16)).join(), /^shop-migrate runs again/);
});

test('a deployment that keeps the files has the other services as they run', () => {
  const scaled = { ...worker, replicas: 5 };
  const running = [web, scaled, serviceOf('shop-orphan')];
  const state = stateWith([web, worker], { uses_data: ['shop-worker'] });
  const plan = planWithSameFiles(state, running, changesOf([newWeb], running));

  assert.deepEqual([plan.unchanged, plan.conversions, plan.usesData], [[scaled], [worker], ['shop-worker']]);
});

test('if the files stay, a job runs only if it has changed and a service waits for it', () => {
  const jobsOf = (app: Service, job: Service): string[] =>
    planWithSameFiles(stateWith([app, migrate]), [app, migrate], changesOf([job], [migrate])).jobs;
  const waiting = { ...web, after: ['shop-migrate'] };
  const changed = { ...migrate, run: { image: 'migrate:2' } };

  assert.deepEqual(jobsOf(waiting, changed), ['shop-migrate']);
  assert.deepEqual(jobsOf(waiting, migrate), []);
  assert.deepEqual(jobsOf(web, changed), []);
});

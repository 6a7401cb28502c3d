import assert from 'node:assert/strict';
import { test } from 'node:test';
import { revisionOf } from '#model/apps/revision.ts';
import type { Deployment, GitSource, JobRun, Service } from '#model/core/generated.ts';
import type { DeploymentPlan } from './deployment-plan.ts';
import { textsOf } from './deployment-records.ts';
import { type Draft, type DraftFiles, newDeployment, type RecordFacts } from './new-deployment.ts';
import { changesOf, serviceOf, stateWith } from './testing/plans.ts';

const time = '2026-12-02T00:00:00Z';
const web = serviceOf('shop-web');
const newWeb = serviceOf('shop-web', { run: { image: 'web:2' } });
const migrate = serviceOf('shop-migrate', { kind: 'job' });

const plan: DeploymentPlan = {
  unchanged: [],
  conversions: [],
  deleted: { replaced: [], dropped: [], policies: [] },
  jobs: [],
  usesData: [],
};

const files: DraftFiles = {
  isForeign: false,
  source: undefined,
  backup: undefined,
  overrides: {},
  builtImages: [],
  secrets: [],
  takeover: undefined,
};

const author: RecordFacts['author'] = { uid: 'f'.repeat(16), created_at: time, created_by: 'ben', roles: [] };

/** Returns the deployment of the `desired` services. By default, it has the files of the current one. */
function deploy(
  desired: Service[],
  stored: Service[],
  draft: Partial<Draft> = {},
  facts: Partial<RecordFacts> = {},
): Deployment | undefined {
  return newDeployment(
    {
      state: stateWith(stored),
      origin: { type: 'files' },
      changes: changesOf(desired, stored),
      plan,
      grants: [],
      laterRevisions: undefined,
      files,
      ...draft,
    },
    { author, version: '0', variables: undefined, runs: new Map(), revisions: new Map(), secrets: [], ...facts },
  );
}

test('a deployment has all its services, what it changes and deletes, and the images that ran before', () => {
  const pin = `web:1@sha256:${'a'.repeat(64)}`;
  const pinned = serviceOf('shop-web', { run: { image: 'web:1', pinned_image: pin } });
  const api = serviceOf('shop-api');
  const worker = serviceOf('shop-worker');
  const deleted = { ...plan.deleted, dropped: [worker] };

  assert.deepEqual(deploy([newWeb, api], [pinned, api, worker], { plan: { ...plan, deleted } }), {
    ...author,
    stack: 'shop',
    number: 2,
    origin: { type: 'files' },
    version: '0',
    services: textsOf([newWeb, api]),
    changed: ['shop-web', 'shop-worker'],
    dropped: ['shop-worker'],
    settings: '{}',
    previous: { deployment: 1, settings: '{}' },
    previous_images: { 'shop-web': pin },
  });
});

test('the same files, commit and backup settings make no deployment', () => {
  assert.equal(deploy([web], [web]), undefined);
  assert.ok(deploy([web], [web], {}, { version: 'other' }));
  assert.ok(deploy([web], [web], { origin: { type: 'commit', commit: 'c'.repeat(40) } }));
  assert.ok(deploy([web], [web], { files: { ...files, backup: { schedule: '0 3 * * *' } } }));
});

test('the same files are deployed again after a failure', () => {
  assert.ok(deploy([web], [web], { state: stateWith([web], { status: { state: 'failed' } }) }));
});

test('the files from before a mistake are deployed again, so that the latest deployment is no longer a failure', () => {
  const state = stateWith([web]);
  const failed = stateWith([newWeb], { status: { state: 'failed', failure: { message: 'could not pull web:2' } } });
  const mistakes = failed.history.map((kept) => ({ ...kept, number: 2 }));

  const history = [...mistakes, ...state.history];

  const deployment = deploy([web], [web], { state: { ...state, history } });

  assert.equal(deployment?.number, 3);
  assert.equal(deployment.changed, undefined);

  const git = { url: 'https://git.example/shop.git', ref: 'main' } as GitSource;
  const record = { ...state.record, source: { git } };
  assert.equal(deploy([web], [web], { state: { ...state, history, record } }), undefined, 'it would pause the commits');
});

test('a deployment that is under way is not repeated, even before it has written its services', () => {
  const state = stateWith([newWeb], { status: { state: 'preparing' } });
  assert.equal(deploy([newWeb], [web], { state }), undefined);
  assert.ok(deploy([web], [web], { state }), 'the stored services supersede it');
});

test('a job starts unless its revision has succeeded, and a new job ignores the runs of a deleted one', () => {
  const jobsAfter = (state: 'succeeded' | 'failed', stored: Service[]) => {
    const revision = revisionOf(migrate) ?? assert.fail('a job has a revision');
    const run: JobRun = {
      service: 'shop-migrate',
      run_id: '1',
      trigger: 'operator',
      created_at: time,
      revision,
      state,
    };
    const runs = new Map([['shop-migrate', [run]]]);
    return deploy([newWeb, migrate], stored, { plan: { ...plan, jobs: ['shop-migrate'] } }, { runs })?.jobs;
  };
  assert.equal(jobsAfter('succeeded', [web, migrate]), undefined);
  assert.deepEqual(jobsAfter('failed', [web, migrate]), ['shop-migrate']);
  assert.deepEqual(jobsAfter('succeeded', [web]), ['shop-migrate']);
});

test('a change of variables is rehearsed too while the files that it deploys have not passed their rehearsal', () => {
  const rehearsesAfter = (rehearsed: string | undefined, type: 'files' | 'variables'): boolean | undefined => {
    const state = stateWith([web]);
    Object.assign(state.lineage[0] ?? {}, { rehearses: true, status: { ...state.lineage[0]?.status, rehearsed } });
    return deploy([newWeb], [web], { state, origin: { type } })?.rehearses;
  };
  assert.equal(rehearsesAfter(undefined, 'variables'), true);
  assert.equal(rehearsesAfter('it has passed', 'variables'), undefined);
  assert.equal(rehearsesAfter(undefined, 'files'), undefined);
});

test('a backup precedes another image for a service with data, and no other change', () => {
  const [pinned, moved] = ['a', 'b'].map((digit) => `app:1@sha256:${digit.repeat(64)}`) as [string, string];
  const app = (run: Service['run'], fields: Partial<Service> = {}) => [
    serviceOf('app', { run: { image: 'app:1', ...run }, ...fields }),
  ];
  const withData = new Set(['app']);
  const backsUp = (
    desired: Service[],
    stored: Service[],
    draft: Partial<Draft> = {},
    facts: Partial<RecordFacts> = { withData },
  ) => deploy(desired, stored, draft, facts)?.backs_up !== undefined;

  const updated = app({ image: 'app:2' });
  assert.ok(backsUp(updated, app({})));
  assert.ok(backsUp(app({ pinned_image: moved }), app({ pinned_image: pinned })));
  assert.ok(backsUp(app({}, { restart: 1 }), app({})));
  assert.ok(backsUp(updated, app({}), { plan: { ...plan, usesData: ['app'] } }, { withData: new Set() }));

  const renames = (image: string) => {
    const deleted = { ...plan.deleted, dropped: [serviceOf('old', { run: { image } })] };
    return backsUp(updated, [], { plan: { ...plan, deleted, usesData: ['app'] } }, { withData: new Set(['old']) });
  };
  assert.deepEqual(['app:1', 'app:2'].map(renames), [true, false]);

  assert.ok(!backsUp(updated, app({}), { noBackup: true }));
  assert.ok(!backsUp(updated, app({}), {}, { withData: new Set() }));
  assert.ok(!backsUp(updated, app({}), {}, {}));
  assert.ok(!backsUp(updated, []));
  assert.ok(!backsUp(app({ pinned_image: pinned, args: ['-v'] }), app({ pinned_image: pinned })));
  assert.ok(!backsUp(app({}, { restart: 1 }), app({}), { origin: { type: 'redeploy' } }));
});

test('the same files without a backup replace a deployment that waits for its backup', () => {
  const [stored, desired] = [[serviceOf('app')], [serviceOf('app', { run: { image: 'app:2' } })]];
  const state = stateWith(desired, { backs_up: ['app'], status: { state: 'backing_up' } });
  assert.equal(deploy(desired, stored, { state }), undefined);
  assert.equal(deploy(desired, stored, { state, noBackup: true })?.number, 2);
});

test('the same files replace a deployment under way if only one of the two is rehearsed', () => {
  const underWay = (fields: Partial<Deployment>) => stateWith([newWeb], { ...fields, status: { state: 'preparing' } });
  assert.equal(deploy([newWeb], [web], { state: underWay({}), rehearse: true })?.rehearses, true);
  assert.ok(deploy([newWeb], [web], { state: underWay({ rehearses: true }) }));
  assert.equal(deploy([newWeb], [web], { state: underWay({ rehearses: true }), rehearse: true }), undefined);
});

test('a commit that changes no record is not rehearsed', () => {
  const draft = { origin: { type: 'commit', commit: 'c'.repeat(40) }, rehearse: true } as const;
  assert.equal((deploy([web], [web], draft) ?? assert.fail()).rehearses, undefined);
  assert.equal(deploy([newWeb], [web], draft)?.rehearses, true);
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { workloadOfService } from '#plan/grants/grants.ts';
import { nothingReserved } from '#plan/grants/reserved.ts';
import { recordedRevisions } from '#plan/apps/rollouts/requested-revision.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

const hourS = 3600;
const withData = { run: { image: 'app:1', volumes: [{ source: 'data', target: '/data' }] } };

/** A service that checks its tag each hour. Images with `bad` in their digest never become ready. */
class Scene extends ModelCluster {
  tag = 'one';
  readonly service: Service;
  /** Ends each request for a backup; undefined leaves them open. */
  backupResult: { snapshot: string } | { problem: string } | undefined;

  constructor(more: Partial<Service> = {}, prepare?: (scene: Scene) => void) {
    super();
    this.addNode('a');
    this.registry = () => (this.tag === 'down' ? { problem: 'timed out' } : { digest: `app@${this.tag}` });
    this.becomesReady = ({ instance_id: id }) =>
      !this.assignments('web').some(
        (assignment) => assignment.instance_id === id && assignment.image_digest?.includes('bad'),
      );
    this.service = serviceOf('web', {
      ...more,
      update: { deadline_s: 60, follow: { schedule: `${hourS}` }, ...more.update },
    });
    prepare?.(this);
    this.edit({});
  }

  /** In place of the planner of backups. */
  override apply(action: Parameters<ModelCluster['apply']>[0]): boolean {
    if (action.kind !== 'backup_request') return super.apply(action);
    const { expect, key, record } = action.writes[0] ?? assert.fail();
    if (expect !== 0) return false;
    const end = this.backupResult && {
      results: [{ slot: '0', ...this.backupResult }],
      ended_at: timestamp(this.nowMs),
    };
    this.putText(key, JSON.stringify({ ...record, ...end }));
    return true;
  }

  edit(more: Partial<Service>): void {
    this.put('service', { ...this.service, ...more });
    this.settle();
  }

  after(seconds: number, tag = this.tag): void {
    this.tag = tag;
    this.pass(seconds);
    this.settle();
  }

  get images(): string[] {
    return this.assignments('web')
      .map(({ image_digest: digest = '' }) => digest.slice('app@'.length))
      .sort();
  }

  get conditions(): string[] {
    return (this.status('web')?.conditions ?? []).map(({ type }) => type).filter((type) => type.startsWith('update_'));
  }

  undo(image: string): void {
    const revisions = recordedRevisions(this.tables, 'web');
    const { revision = '' } = revisions.find((revision) => revision.image_digest === `app@${image}`) ?? {};
    this.edit({
      returned_to: { revision, after_number: Math.max(...revisions.map(({ number = 0, order = number }) => order)) },
    });
  }
}

test('a tag that has moved is rolled out on schedule, without a write to the service', () => {
  const scene = new Scene({ replicas: 2 });
  const written = scene.tables.services.get('web')?.modRevision;
  scene.after(60, 'two');
  assert.deepEqual(scene.images, ['one', 'one']);
  scene.after(hourS);
  assert.deepEqual(scene.images, ['two', 'two']);
  assert.equal(scene.tables.services.get('web')?.modRevision, written);
  scene.after(hourS);
  assert.equal(recordedRevisions(scene.tables, 'web').length, 2);
  scene.edit({ update: {} });
  assert.deepEqual(scene.images, ['two', 'two'], 'the end of following returns to no older image');
});

test('more updates than kept revisions, and a tag that moves back, are followed', () => {
  const scene = new Scene();
  for (const tag of 'a b c d e f g h i j k l k'.split(' ')) {
    scene.after(hourS, tag);
    assert.deepEqual(scene.images, [tag]);
  }
});

test('without data, a failed update is rolled back, and neither an edit nor a later check tries its image again', () => {
  const scene = new Scene();
  scene.after(hourS, 'bad');
  assert.deepEqual(scene.images, ['bad', 'one']);
  scene.after(60);
  assert.deepEqual(
    [scene.images, scene.conditions, scene.status('web')?.rollout?.state],
    [['one'], ['update_returned'], 'complete'],
  );
  scene.edit({ replicas: 2 });
  scene.after(hourS);
  assert.deepEqual(scene.images, ['one', 'one']);
  scene.after(hourS, 'fixed');
  assert.deepEqual([scene.images, scene.conditions], [['fixed', 'fixed'], []]);
  scene.after(hourS, 'bad');
  assert.deepEqual(scene.images, ['fixed', 'fixed']);
});

test('an undone image stays undone until the tag moves again', () => {
  const scene = new Scene();
  scene.after(hourS, 'two');
  scene.undo('one');
  scene.after(hourS);
  assert.deepEqual(scene.images, ['one']);
  scene.after(hourS, 'three');
  assert.deepEqual(scene.images, ['three']);
});

test('a registry that does not respond is a condition until the next check succeeds', () => {
  const scene = new Scene();
  scene.after(hourS, 'down');
  assert.deepEqual([scene.images, scene.conditions], [['one'], ['update_skipped']]);
  scene.after(hourS, 'one');
  assert.deepEqual(scene.conditions, []);
});

test('a grant for one image prevents the update; one for later revisions allows it', () => {
  const scene = new Scene({ run: { image: 'app:1', privileged: true } }, (cluster) => {
    const { access, spec = '' } = workloadOfService(cluster.service, nothingReserved);
    cluster.put('grant', { service: 'web', access, spec_sha256: spec });
  });
  const pinned = scene.tables.grants.get('web')?.record ?? assert.fail();
  scene.after(hourS, 'two');
  assert.deepEqual([scene.images, scene.conditions], [['one'], ['update_skipped']]);
  scene.grant('web', 'privileged');
  scene.after(hourS);
  assert.deepEqual([scene.images, scene.conditions], [['two'], []]);
  scene.put('grant', { ...pinned, image: 'app@two' });
  scene.undo('one');
  assert.deepEqual([scene.images, scene.status('web')?.blocked[0]?.reason], [['two'], 'grant_missing']);
});

test('with data, the update waits for its backup, and does not begin after a failed one', () => {
  const scene = new Scene(withData);
  scene.backupResult = { problem: 'no target' };
  scene.after(hourS, 'two');
  assert.deepEqual([scene.images, scene.conditions], [['one'], ['update_skipped']]);
  scene.backupResult = { snapshot: '0123abcd' };
  scene.after(hourS);
  assert.deepEqual([scene.images, scene.conditions], [['two'], []]);
  scene.backupResult = undefined;
  scene.after(hourS, 'three');
  assert.deepEqual(scene.images, ['two']);
});

function failedWithData(more: Partial<Service> = {}): Scene {
  const scene = new Scene({ ...withData, ...more });
  scene.backupResult = { snapshot: '0123abcd' };
  scene.after(hourS, 'bad');
  scene.after(60);
  return scene;
}

test('with data, a failed update stays, also with auto_rollback, and reaches no further replica', () => {
  const scene = failedWithData({ replicas: 2, update: { auto_rollback: true } });
  const expected = [['bad', 'one'], ['update_failed']];
  assert.deepEqual([scene.images, scene.conditions], expected);
  scene.edit({ drain_s: 5 });
  scene.after(hourS, 'three');
  assert.deepEqual([scene.images, scene.conditions], expected);
  scene.undo('one');
  assert.deepEqual([scene.images, scene.conditions], [['three', 'three'], []]);
});

test('after a failed update with data, neither a lost record nor another failure starts the previous image', () => {
  const scene = failedWithData();
  const key = scene.key('revision', 'web', scene.status('web')?.revision ?? '');
  scene.putText(key, '{');
  scene.after(1);
  assert.deepEqual(scene.images, ['bad']);
  scene.delete(key);
  scene.after(1);
  assert.deepEqual(scene.images, ['bad']);
  scene.edit({ restart: 1 });
  scene.after(120);
  assert.deepEqual(scene.images, ['bad']);
});

for (const [condition, status] of [
  ['fails', { state: 'running', problem: 'it has no signature', attempt: 2 }],
  ['misses the deadline', { state: 'running' }],
] as const)
  test(`with data, an update whose pull ${condition} is rolled back, and advises no restore`, () => {
    const scene = new Scene(withData);
    const old = scene.instances('web');
    scene.backupResult = { snapshot: '0123abcd' };
    scene.pulls = () => status;
    scene.after(hourS, 'two');
    scene.after(60);
    assert.deepEqual([scene.instances('web'), scene.conditions], [old, ['update_returned']]);

    scene.edit({ replicas: 0 });
    scene.edit({ replicas: 1 });
    assert.deepEqual(scene.images, ['one']);

    scene.pulls = () => ({ state: 'done' });
    scene.after(hourS, 'three');
    assert.deepEqual([scene.images, scene.conditions], [['three'], []]);
  });

test('with data, an update that has reached one replica stays if the pull for another fails', () => {
  const scene = new Scene({ ...withData, replicas: 2 });
  scene.backupResult = { snapshot: '0123abcd' };
  scene.after(hourS, 'bad');
  scene.pulls = () => ({ state: 'running', problem: 'timed out', attempt: 2 });
  scene.after(1);
  assert.equal(scene.status('web')?.blocked[0]?.reason, 'pull_failed');

  scene.after(60);
  assert.deepEqual([scene.images, scene.conditions], [['bad', 'one'], ['update_failed']]);
});

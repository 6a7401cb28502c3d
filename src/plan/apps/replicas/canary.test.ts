import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { validateRecord } from '#model/validation/validate.ts';
import { recordedRevisions, withPromotion } from '#plan/apps/rollouts/requested-revision.ts';
import { previousRevision } from '#plan/apps/rollouts/rollback-target.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

/** Three replicas of `v1` with one canary. Instances of the image `bad` never become ready. */
class Web extends ModelCluster {
  constructor(change: Partial<Service> = {}) {
    super();
    for (const id of ['a', 'b', 'c']) this.addNode(id);
    this.becomesReady = ({ instance_id: id }) =>
      this.assignments('web').find((assignment) => assignment.instance_id === id)?.run?.image !== 'bad';
    this.put('service', serviceOf('web', { replicas: 3, run: { image: 'v1' }, update: { canary: 1 }, ...change }));
    this.settle();
  }

  get record(): Service {
    return this.tables.services.get('web')?.record ?? assert.fail('no service');
  }

  get rollout() {
    return this.status('web')?.rollout;
  }

  get images(): string {
    const running = this.assignments('web').filter(({ desired }) => desired === 'running');
    return running
      .map(({ run }) => run?.image ?? '')
      .sort()
      .join(' ');
  }

  idsOf(image: string): string[] {
    return this.assignments('web').flatMap(({ instance_id: id, run }) => (run?.image === image ? [id] : []));
  }

  edit(change: Partial<Service>): void {
    this.put('service', { ...this.record, ...change });
    this.settle();
  }

  deploy(image: string): void {
    this.edit({ run: { ...this.record.run, image } });
  }

  promote(): void {
    this.edit(withPromotion(this.record, this.rollout?.revision ?? '', recordedRevisions(this.tables, 'web')));
  }

  wait(seconds: number): void {
    this.pass(seconds);
    this.settle();
  }
}

test('a first deployment needs no promotion; the next revision waits beside all replicas without a deadline, and continues with its canary', () => {
  const web = new Web({ update: { canary: 1, deadline_s: 60, auto_rollback: true } });
  assert.deepEqual([web.images, web.rollout?.state], ['v1 v1 v1', 'complete']);
  const old = web.idsOf('v1');
  web.deploy('v2');
  web.wait(3600);
  assert.deepEqual([web.images, web.idsOf('v1'), web.rollout?.state], ['v1 v1 v1 v2', old, 'paused']);
  assert.deepEqual(
    web.status('web')?.blocked.map(({ reason }) => reason),
    ['canary_waiting'],
  );
  const [canary = ''] = web.idsOf('v2');
  web.promote();
  assert.deepEqual([web.images, web.rollout?.state, web.rollout?.canary], ['v2 v2 v2', 'complete', undefined]);
  assert.ok(web.idsOf('v2').includes(canary));
});

test('a single replica keeps running beside its canary, also with max_per_node on full nodes', () => {
  const single = new Web({ replicas: 1, update: { canary: 5 } });
  single.deploy('v2');
  assert.deepEqual([single.images, single.rollout?.state], ['v1 v2', 'paused']);
  const full = new Web({ placement: { max_per_node: 1 }, update: { canary: 2 } });
  full.deploy('v2');
  assert.equal(full.images, 'v1 v1 v1 v2 v2');
});

test('a canary that is not ready by the deadline fails the rollout; after a promotion the deadline begins again', () => {
  for (const [isAsked, state] of [
    [false, 'failed'],
    [true, 'rolled_back'],
  ] as const) {
    const web = new Web({ update: { canary: 1, deadline_s: 60, auto_rollback: isAsked } });
    web.deploy('bad');
    assert.deepEqual([web.images, web.rollout?.state], ['bad v1 v1 v1', 'progressing']);
    web.wait(61);
    assert.deepEqual([web.images, web.rollout?.state, web.rollout?.canary], ['v1 v1 v1', state, undefined]);
    web.deploy('v2');
    web.wait(3600);
    web.becomesReady = () => false;
    web.promote();
    assert.equal(Date.parse(web.rollout?.deadline ?? '') > web.nowMs, true);
  }
});

test('a third revision replaces the canaries, and the old one ends them; neither touches a replica', () => {
  const web = new Web();
  const old = web.idsOf('v1');
  web.deploy('v2');
  web.deploy('v3');
  assert.equal(web.images, 'v1 v1 v1 v3');
  web.deploy('v1');
  assert.deepEqual([web.images, web.idsOf('v1'), web.rollout?.state], ['v1 v1 v1', old, 'complete']);
  assert.equal(
    previousRevision(web.record, recordedRevisions(web.tables, 'web'), web.status('web')),
    undefined,
    'no undo leads to them',
  );
});

test('a promotion does not hold for a later return of its revision', () => {
  const web = new Web();
  web.deploy('v2');
  web.promote();
  web.edit({ run: { image: 'v1' }, update: {} });
  web.edit({ run: { image: 'v2' }, update: { canary: 1 } });
  assert.equal(web.images, 'v1 v1 v1 v2');
});

test('scaling changes only the old revision, and a stop does not end the wait', () => {
  const web = new Web();
  web.deploy('v2');
  for (const [replicas, images] of [
    [5, 'v1 v1 v1 v1 v1 v2'],
    [1, 'v1 v2'],
    [0, ''],
    [2, 'v1 v1 v2'],
  ] as const) {
    web.edit({ replicas });
    assert.deepEqual([web.images, web.rollout?.state], [images, 'paused']);
  }
});

for (const fault of ['drained', 'lost'])
  test(`if the node of a canary and a replica is ${fault}, each is replaced by its own revision`, () => {
    const web = new Web();
    web.deploy('v2');
    const { node_id: id = '' } = web.assignments('web').find(({ run }) => run?.image === 'v2') ?? {};
    if (fault === 'lost') web.die(id);
    else web.put('node', { ...(web.node(id) ?? assert.fail('no node')), intent: 'draining' });
    for (const seconds of [1, 40, 40]) web.wait(seconds);
    assert.deepEqual([web.images, web.rollout?.state], ['v1 v1 v1 v2', 'paused']);
    assert.ok(
      web.assignments('web').every((assignment) => assignment.node_id !== id || assignment.desired !== 'running'),
    );
  });

test('a pause starts no canary and keeps those that run; without update.canary the rollout continues', () => {
  const web = new Web({ update: { canary: 1, paused: true } });
  web.deploy('v2');
  assert.equal(web.images, 'v1 v1 v1');
  web.edit({ update: { canary: 1 } });
  web.edit({ update: { canary: 2, paused: true } });
  assert.equal(web.images, 'v1 v1 v1 v2');
  web.edit({ update: {} });
  assert.equal(web.images, 'v2 v2 v2');
});

test('a lost status does not promote the canaries', () => {
  const web = new Web({ replicas: 1 });
  web.deploy('v2');
  web.delete(web.key('service-status', 'web'));
  web.settle();
  assert.deepEqual([web.images, web.rollout?.state], ['v1 v2', 'paused']);
});

test('a replica whose record is unreadable or missing does not promote the next revision', () => {
  for (const text of ['[]', undefined]) {
    const web = new Web({ replicas: 1 });
    const key = web.key('instance', 'web', web.idsOf('v1')[0] ?? '');
    if (text === undefined) web.delete(key);
    else web.putText(key, text);
    web.deploy('v2');
    assert.equal(web.rollout?.canary?.instances, 1);
  }
});

test('a revision that is deployed while the last replica ends needs no promotion', () => {
  const web = new Web({ replicas: 1 });
  for (const id of ['a', 'b', 'c']) web.asleep.add(id);
  web.edit({ replicas: 0 });
  web.deploy('v2');
  web.asleep.clear();
  web.edit({ replicas: 1 });
  assert.deepEqual([web.images, web.rollout?.state], ['v2', 'complete']);
});

test('a third revision waits for its promotion although the service is stopped', () => {
  const web = new Web({ replicas: 1 });
  web.deploy('v2');
  web.edit({ replicas: 0 });
  web.wait(60);
  web.edit({ replicas: 1, run: { image: 'v3' } });
  assert.deepEqual([web.images, web.rollout?.state], ['v1 v3', 'paused']);
});

test('no canary starts beside an instance that writes to the volumes of its image', () => {
  const web = new Web({ replicas: 1, run: { image: 'v1', image_volumes: 'web' } });
  for (const instance of web.instances('web'))
    web.put('instance', { ...instance, container_id: 'c1', has_image_volumes: true });
  web.deploy('v2');
  assert.deepEqual([web.images, web.status('web')?.blocked[0]?.reason], ['v1', 'canary_impossible']);
});

test('a service whose revisions cannot run side by side is refused with the reason', () => {
  const cases: [Partial<Service>, RegExp][] = [
    [{ mode: 'global' }, /global service/],
    [{ run: { image: 'v1', volumes: [{ source: 'data', target: '/data' }] } }, /the volume data/],
    [{ run: { image: 'v1', host_port: 8080 } }, /port 8080 of a machine/],
    [{ update: { canary: 1, order: 'stop-first' } }, /stop-first/],
    [{ kind: 'job', ports: {}, protocol: 'tcp' }, /update.*job/],
  ];
  for (const [change, reason] of cases) {
    const result = validateRecord('service', serviceOf('web', { update: { canary: 1 }, ...change }), {
      unknownFields: 'refuse',
    });
    assert.match(result.ok ? '' : JSON.stringify(result.problems), reason);
  }
});

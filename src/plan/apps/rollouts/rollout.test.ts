import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { statusAfter } from '#model/stacks/deployments.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

function clusterOf(count: number): ModelCluster {
  const cluster = new ModelCluster();
  for (const id of ['a', 'b', 'c', 'd'].slice(0, count)) cluster.addNode(id);
  return cluster;
}

function web(image: string, change: Partial<Service> = {}): Service {
  return serviceOf('web', { replicas: 3, run: { image }, ...change });
}

const imagesOf = (cluster: ModelCluster): string[] =>
  cluster
    .assignments('web')
    .filter(({ desired }) => desired === 'running')
    .map(({ run }) => run?.image ?? '')
    .sort();
const idsOf = (cluster: ModelCluster): string[] => cluster.instances('web').map(({ instance_id }) => instance_id);
const rolloutOf = (cluster: ModelCluster) => cluster.status('web')?.rollout;

/** Instances of the image `bad` never become ready. */
function refuseBad(cluster: ModelCluster): void {
  cluster.becomesReady = ({ instance_id }) =>
    cluster.assignments('web').find((assignment) => assignment.instance_id === instance_id)?.run?.image !== 'bad';
}

/** Several passes, in which some work may be left. */
function pass(cluster: ModelCluster, times: number): void {
  for (let round = 0; round < times; round++) {
    for (const action of cluster.plan().actions) cluster.apply(action);
    cluster.runAgents();
    cluster.pass(1);
  }
}

test('a paused service accepts a new revision and replaces nothing; after the resume it has its whole deadline', () => {
  const cluster = clusterOf(3);
  cluster.put('service', web('app:1'));
  cluster.settle();
  const before = idsOf(cluster);
  cluster.put('service', web('app:2', { update: { paused: true, deadline_s: 60 } }));
  cluster.settle();
  assert.deepEqual(idsOf(cluster), before);
  const { state, deadline } = rolloutOf(cluster) ?? {};
  assert.deepEqual({ state, deadline }, { state: 'paused', deadline: undefined });
  assert.equal(cluster.status('web')?.blocked[0]?.reason, 'rollout_paused');
  cluster.pass(3600);
  cluster.settle();
  assert.equal(rolloutOf(cluster)?.state, 'paused', 'no deadline fires in a pause');
  cluster.put('service', web('app:2', { update: { deadline_s: 60 } }));
  pass(cluster, 1);
  assert.equal(Date.parse(rolloutOf(cluster)?.deadline ?? ''), cluster.nowMs - 1000 + 60_000);
  cluster.settle();
  assert.deepEqual(imagesOf(cluster), ['app:2', 'app:2', 'app:2']);
  assert.equal(rolloutOf(cluster)?.state, 'complete');
});

test('a rollout paused halfway keeps new instances, restores missing ones as the previous revision, and can scale', () => {
  const cluster = clusterOf(4);
  cluster.put('service', web('app:1'));
  cluster.settle();
  cluster.put('service', web('app:2', { update: { min_ready_s: 3 } }));
  for (let round = 0; round < 60 && imagesOf(cluster).filter((image) => image === 'app:2').length < 2; round++)
    pass(cluster, 1);
  cluster.put('service', web('app:2', { update: { paused: true } }));
  cluster.settle();
  const half = imagesOf(cluster);
  assert.equal(half.length, 3);
  assert.ok(half.includes('app:1') && half.includes('app:2'), half.join());
  cluster.put('service', web('app:2', { replicas: 5, update: { paused: true } }));
  cluster.settle();
  assert.deepEqual(imagesOf(cluster), [...half, 'app:1', 'app:1'].sort());
  cluster.put('service', web('app:2', { replicas: 2 }));
  cluster.settle();
  assert.deepEqual(imagesOf(cluster), ['app:2', 'app:2']);
});

test('a pause does not delay a first deployment', () => {
  const cluster = clusterOf(3);
  cluster.put('service', web('app:1', { update: { paused: true } }));
  cluster.settle();
  assert.deepEqual(imagesOf(cluster), ['app:1', 'app:1', 'app:1']);
  assert.equal(rolloutOf(cluster)?.state, 'complete');
});

test('a failed rollout that is paused, then replaced by another revision, continues after the resume', () => {
  const cluster = clusterOf(3);
  cluster.put('service', web('app:1', { update: { deadline_s: 10 } }));
  cluster.settle();
  refuseBad(cluster);
  cluster.put('service', web('bad', { update: { deadline_s: 10 } }));
  pass(cluster, 30);
  assert.equal(rolloutOf(cluster)?.state, 'failed');
  cluster.put('service', web('bad', { update: { deadline_s: 10, paused: true } }));
  pass(cluster, 5);
  assert.equal(rolloutOf(cluster)?.state, 'paused');
  assert.deepEqual(imagesOf(cluster), ['app:1', 'app:1', 'app:1']);
  cluster.put('service', web('app:3', { update: { paused: true } }));
  pass(cluster, 5);
  assert.equal(rolloutOf(cluster)?.state, 'paused');
  cluster.put('service', web('app:3'));
  cluster.settle();
  assert.deepEqual(imagesOf(cluster), ['app:3', 'app:3', 'app:3']);
});

test('a higher restart counter replaces every instance within the limits; undo restores the previous revision', () => {
  const cluster = clusterOf(3);
  cluster.put('service', web('app:1'));
  cluster.settle();
  const before = idsOf(cluster);
  const first = cluster.status('web')?.revision;
  cluster.put('service', web('app:1', { restart: 1 }));
  cluster.settle(200, () => {
    assert.ok(
      cluster.instances('web').filter((instance) => instance.state === 'ready' && instance.desired === 'running')
        .length >= 3,
    );
  });
  assert.ok(idsOf(cluster).every((id) => !before.includes(id)));
  assert.deepEqual(imagesOf(cluster), ['app:1', 'app:1', 'app:1']);
  assert.notEqual(cluster.status('web')?.revision, first);
  cluster.put('service', web('app:1'));
  cluster.settle();
  assert.equal(cluster.status('web')?.revision, first);
});

test('a revision keeps its number after a rollback, numbers have no gap, and those that were requested longest ago are deleted', () => {
  const cluster = clusterOf(3);
  for (let version = 1; version <= 4; version++) {
    cluster.put('service', web(`app:${version}`));
    cluster.settle();
  }
  cluster.put('service', web('app:2'));
  cluster.settle();
  const numbered = (): [number | undefined, string | undefined][] =>
    [...(cluster.tables.revisions.get('web')?.values() ?? [])]
      .map(({ record }): [number | undefined, string | undefined] => [record.number, record.spec.run.image])
      .sort(([a = 0], [b = 0]) => a - b);
  assert.deepEqual(numbered(), [
    [1, 'app:1'],
    [2, 'app:2'],
    [3, 'app:3'],
    [4, 'app:4'],
  ]);
  for (let version = 5; version <= 12; version++) {
    cluster.put('service', web(`app:${version}`));
    cluster.settle();
  }
  const recordOf = (image: string) =>
    [...(cluster.tables.revisions.get('web')?.values() ?? [])].find(({ record }) => record.spec.run.image === image)
      ?.record;
  assert.partialDeepStrictEqual(recordOf('app:5'), { number: 5, based_on: 2 });
  assert.deepEqual(
    ['app:2', 'app:4'].map((image) => recordOf(image)?.requested_again_at !== undefined),
    [true, false],
  );
  const images = numbered().map(([, image]) => image);
  assert.equal(images.length, 10);
  assert.ok(images.includes('app:2') && !images.includes('app:1') && !images.includes('app:3'), images.join());
});

test('an instance on a restored node serves until its successor is ready, even if a rollout began meanwhile', () => {
  for (const replicas of [1, 3]) {
    const cluster = clusterOf(3);
    cluster.put('service', web('app:1', { replicas }));
    cluster.settle();
    const node = cluster.instances('web')[0]?.node_id ?? '';
    cluster.die(node);
    pass(cluster, 5);
    cluster.becomesReady = () => false;
    cluster.put('service', web('app:2', { replicas }));
    pass(cluster, 2);
    cluster.live(node);
    const drained = cluster.plan().actions.filter(({ kind }) => kind === 'instance_drain');
    assert.deepEqual(drained, [], 'its agent has not reported yet');
    cluster.becomesReady = () => true;
    cluster.settle();
    assert.deepEqual(imagesOf(cluster), Array(replicas).fill('app:2'));
  }
});

test('a rollout whose only instance waits for a lost node is not complete, and can still be rolled back', () => {
  const cluster = clusterOf(3);
  const change = { replicas: 1, update: { deadline_s: 60, auto_rollback: true }, disconnect: { replace_after_s: 600 } };
  cluster.put('service', web('app:1', change));
  cluster.settle();
  const node = cluster.instances('web')[0]?.node_id ?? '';
  cluster.die(node);
  pass(cluster, 60);
  refuseBad(cluster);
  cluster.put('service', web('bad', change));
  pass(cluster, 3);
  assert.equal(rolloutOf(cluster)?.state, 'progressing');
  cluster.live(node);
  pass(cluster, 100);
  assert.equal(rolloutOf(cluster)?.state, 'rolled_back');
  assert.deepEqual(imagesOf(cluster), ['app:1']);
});

test('a revision without replicas is unproven: after scaling up it can still be rolled back', () => {
  const cluster = clusterOf(3);
  const update = { deadline_s: 30, auto_rollback: true };
  cluster.put('service', web('app:1', { update }));
  cluster.settle();
  refuseBad(cluster);
  for (const [replicas, seconds] of [
    [3, 5],
    [0, 10],
    [3, 100],
  ] as const) {
    cluster.put('service', web('bad', { replicas, update }));
    pass(cluster, seconds);
    if (replicas === 0) assert.equal(rolloutOf(cluster)?.state, 'complete', 'nothing is left to be waited for');
  }
  assert.equal(rolloutOf(cluster)?.state, 'rolled_back');
  assert.deepEqual(imagesOf(cluster), ['app:1', 'app:1', 'app:1']);
});

test('a pause persists without replicas, and with a broken or lost status or revision', () => {
  const paused = (replicas = 1): Service => web('app:2', { replicas, update: { paused: true } });
  const start = (): ModelCluster => {
    const cluster = clusterOf(3);
    cluster.put('service', web('app:1', { replicas: 1 }));
    cluster.settle();
    cluster.put('service', paused());
    pass(cluster, 10);
    return cluster;
  };
  const scaled = start();
  for (const replicas of [0, 1]) {
    scaled.put('service', paused(replicas));
    pass(scaled, 10);
  }
  assert.deepEqual(imagesOf(scaled), ['app:1']);
  for (const lose of ['break', 'delete'] as const) {
    for (const kind of ['service-status', 'revision'] as const) {
      const cluster = start();
      const previous = cluster.instances('web')[0]?.revision ?? '';
      const key = cluster.key(kind, 'web', ...(kind === 'revision' ? [previous] : []));
      if (lose === 'break') cluster.putText(key, '{');
      else cluster.delete(key);
      pass(cluster, 20);
      assert.deepEqual(imagesOf(cluster), ['app:1'], `${lose} ${kind}`);
      assert.equal(rolloutOf(cluster)?.state, 'paused', `${lose} ${kind}`);
      cluster.put('service', paused(2));
      pass(cluster, 10);
      const missing = kind === 'revision';
      assert.equal(cluster.instances('web').length, missing ? 1 : 2, 'new instances run the previous revision');
      if (missing) assert.ok(cluster.status('web')?.blocked.some(({ reason }) => reason === 'invalid_record'));
      cluster.put('service', web('app:2', { replicas: 1 }));
      pass(cluster, 20);
      assert.deepEqual(imagesOf(cluster), ['app:2'], 'resumed');
    }
  }
});

test('a revision that waits for an old instance to end reports it, and its deadline starts afterwards', () => {
  const cluster = clusterOf(3);
  const change = { replicas: 1, drain_s: 60, update: { max_surge: 0, deadline_s: 15, auto_rollback: true } };
  cluster.put('service', web('app:1', change));
  cluster.settle();
  cluster.put('service', web('app:2', change));
  const leaving = (): string | undefined =>
    cluster.instances('web').find(({ desired }) => desired === 'draining')?.node_id;
  for (let round = 0; round < 20 && leaving() === undefined; round++) {
    for (const action of cluster.plan().actions) cluster.apply(action);
    if (leaving() === undefined) cluster.runAgents();
  }
  const node = leaving() ?? '';
  // Its connections stay open.
  cluster.asleep.add(node);
  cluster.put('service', web('app:3', change));
  pass(cluster, 40);
  assert.equal(rolloutOf(cluster)?.state, 'progressing', 'not held against what was never started');
  assert.equal(cluster.status('web')?.blocked[0]?.reason, 'waiting_for_drain');
  cluster.asleep.delete(node);
  cluster.settle();
  assert.deepEqual(imagesOf(cluster), ['app:3']);
});

test('if a new image with a database has replaced one of two replicas and fails, the old image does not start', () => {
  const cluster = clusterOf(2);
  const since = '2026-01-01T00:00:00.000Z';
  const status = { stack: 'shop', number: 1, uid: 'uid00001', started_at: since, since, uses_data: ['shop-web'] };
  cluster.put('stack', { stack: 'shop', deployment: 1 }, 'shop');
  cluster.put('deployment-status', { ...status, state: 'failed' }, 'shop', '1');

  const update = { order: 'stop-first', deadline_s: 60 } as const;
  const deploy = (image: string): void =>
    cluster.put('service', serviceOf('shop-web', { stack: 'shop', replicas: 2, run: { image }, update }));
  const assigned = () => cluster.assignments('shop-web').filter(({ desired }) => desired === 'running');
  const images = () => assigned().map(({ run }) => run?.image ?? '');
  const failing = () => assigned().find(({ run }) => run?.image === 'bad');
  cluster.becomesReady = ({ instance_id: id }) => id !== failing()?.instance_id;
  deploy('app:1');
  cluster.settle();

  deploy('bad');
  pass(cluster, 120);
  assert.equal(cluster.status('shop-web')?.rollout?.state, 'failed');
  assert.deepEqual(images().sort(), ['app:1', 'bad']);

  const lostNode = failing()?.node_id ?? '';
  cluster.die(lostNode);
  pass(cluster, 120);
  assert.notEqual(failing()?.node_id, lostNode);
  assert.deepEqual(images().sort(), ['app:1', 'bad']);
});

test('if a new image with a database has replaced no instance and fails, an added replica gets the old image', () => {
  for (const isScaledLater of [false, true]) {
    const cluster = clusterOf(3);
    const deploy = (image: string, replicas: number): void =>
      cluster.put(
        'service',
        serviceOf('shop-web', { stack: 'shop', replicas, run: { image }, update: { deadline_s: 60 } }),
      );
    const assigned = () => cluster.assignments('shop-web').filter(({ desired }) => desired === 'running');
    cluster.becomesReady = ({ instance_id: id }) =>
      assigned().some(({ instance_id, run }) => instance_id === id && run?.image !== 'bad');
    deploy('app:1', 2);
    cluster.settle();

    const since = '2026-01-01T00:00:00.000Z';
    const status = { stack: 'shop', number: 1, uid: 'uid00001', started_at: since, since, uses_data: ['shop-web'] };
    const baseline = {
      services: {},
      policies: {},
      grants: {},
      instances: { 'shop-web': assigned().map(({ instance_id: id }) => id) },
    };
    cluster.put('stack', { stack: 'shop', deployment: 1 }, 'shop');
    const verifying = { ...status, baseline, applied: true, state: 'verifying' } as const;
    const failed = statusAfter({ ...status, status: verifying }, { state: 'failed' }, cluster.nowMs);
    cluster.put('deployment-status', failed, 'shop', '1');
    if (isScaledLater) {
      deploy('bad', 2);
      pass(cluster, 120);
    }

    deploy('bad', 3);
    pass(cluster, 120);
    assert.equal(cluster.status('shop-web')?.rollout?.state, 'failed');
    assert.deepEqual(
      assigned().map(({ run }) => run?.image),
      ['app:1', 'app:1', 'app:1'],
    );
  }
});

test('a jump of the clock neither fails a rollout nor puts off its deadline', () => {
  const cluster = clusterOf(3);
  refuseBad(cluster);
  cluster.put('service', web('app:1'));
  cluster.settle();
  cluster.put('service', web('bad', { update: { deadline_s: 60, auto_rollback: false } }));
  pass(cluster, 3);
  cluster.jump(70 * 86_400);
  pass(cluster, 3);
  assert.equal(rolloutOf(cluster)?.state, 'progressing');

  cluster.jump(-70 * 86_400);
  pass(cluster, 65);
  assert.equal(rolloutOf(cluster)?.state, 'failed');
});

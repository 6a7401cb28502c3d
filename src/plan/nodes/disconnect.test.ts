import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { duplicateInstancesWarning } from './disconnect.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

function threeNodes(): ModelCluster {
  const cluster = new ModelCluster();
  for (const id of ['a', 'b', 'c']) cluster.addNode(id);
  cluster.settle();
  return cluster;
}

/**
 * `web` waits ten minutes for a lost node, `api` only as long as the cluster does. Node `a` has one instance of each,
 * and is lost.
 */
function lostNode(): ModelCluster {
  const cluster = threeNodes();
  cluster.put('service', serviceOf('web', { replicas: 3, disconnect: { replace_after_s: 600, stop_after_s: 100 } }));
  cluster.put('service', serviceOf('api', { replicas: 3 }));
  cluster.settle();
  cluster.die('a');
  cluster.settle();
  cluster.pass(31);
  cluster.settle();
  assert.equal(cluster.node('a')?.state, 'failed');
  return cluster;
}

const on = (cluster: ModelCluster, service: string, node: string): number =>
  cluster.instances(service).filter((instance) => instance.node_id === node).length;

test('with replace_after_s an instance stays on a failed node until then, reports it, and is then replaced', () => {
  const cluster = lostNode();
  assert.equal(on(cluster, 'api', 'a'), 0, 'others are replaced after the grace');
  assert.equal(on(cluster, 'web', 'a'), 1);
  const [held] = cluster.instances('web').filter(({ node_id }) => node_id === 'a');
  assert.equal(held?.state, 'unhealthy');
  assert.ok(cluster.assignments('web').every(({ stop_after_s }) => stop_after_s === 100));
  const [blocked] = cluster.status('web')?.blocked ?? [];
  assert.equal(blocked?.reason, 'node_lost');
  assert.deepEqual([blocked.details?.['node'], blocked.details?.['replace_after_s']], ['a', 600]);
  const leftMs = Date.parse(blocked.retry_at ?? '') - cluster.nowMs;
  assert.ok(leftMs > 500_000 && leftMs < 600_000, `${leftMs} ms`);
  assert.equal(cluster.plan().blocked.find(({ reason }) => reason === 'node_lost')?.retryAt, cluster.nowMs + leftMs);

  // A new leader continues the wait from the recorded time.
  cluster.leaderSinceMs = cluster.monotonicMs;
  cluster.absentSinceMs.set('a', cluster.monotonicMs);
  cluster.pass(leftMs / 1000 - 1);
  cluster.settle();
  assert.equal(on(cluster, 'web', 'a'), 1);
  cluster.pass(2);
  cluster.settle();
  assert.equal(on(cluster, 'web', 'a'), 0);
  assert.equal(cluster.status('web')?.ready, 3);
  cluster.live('a');
  cluster.settle();
  assert.equal(cluster.instances('web').length, 3);
});

test('if a node returns while no controller leads and is lost again, the wait starts at the second loss', () => {
  const cluster = lostNode();
  const first = cluster.node('a')?.conditions?.find(({ type }) => type === 'node_lost')?.since ?? '';
  cluster.live('a');
  cluster.pass(400);
  cluster.die('a');
  cluster.settle();
  const second = cluster.node('a')?.conditions?.find(({ type }) => type === 'node_lost')?.since ?? '';
  assert.ok(Date.parse(second) - Date.parse(first) >= 400_000, `${first}, then ${second}`);
  cluster.leaderSinceMs = cluster.monotonicMs;
  cluster.absentSinceMs.set('a', cluster.monotonicMs);
  cluster.pass(300);
  cluster.settle();
  assert.equal(on(cluster, 'web', 'a'), 1, 'not counted from the first loss');
  cluster.pass(301);
  cluster.settle();
  assert.equal(on(cluster, 'web', 'a'), 0);
});

test('a changed clock does not change how long a leader waits for a lost node', () => {
  for (const setByMs of [-3_600_000, 3_600_000]) {
    const cluster = lostNode();
    cluster.nowMs += setByMs;
    cluster.pass(500);
    cluster.settle();
    assert.equal(on(cluster, 'web', 'a'), 1);
    cluster.pass(100);
    cluster.settle();
    assert.equal(on(cluster, 'web', 'a'), 0);
  }
});

test('a node that returns in time keeps its instances, and none is duplicated', () => {
  const cluster = lostNode();
  const before = cluster.instances('web').map(({ instance_id }) => instance_id);
  cluster.live('a');
  cluster.settle();
  assert.deepEqual(
    cluster.instances('web').map(({ instance_id }) => instance_id),
    before,
  );
  assert.equal(cluster.status('web')?.ready, 3);
});

test('the wait for an instance ends if it is no longer needed: scaled down, deleted by hand, its service deleted', () => {
  const scaled = lostNode();
  scaled.put('service', serviceOf('web', { replicas: 2, disconnect: { replace_after_s: 600 } }));
  scaled.settle();
  assert.equal(on(scaled, 'web', 'a'), 0);
  assert.equal(scaled.status('web')?.ready, 2);
  const byHand = lostNode();
  const held = byHand.instances('web').find(({ node_id }) => node_id === 'a');
  byHand.delete(byHand.key('instance', 'web', held?.instance_id ?? ''));
  byHand.settle();
  assert.equal(on(byHand, 'web', 'a'), 0);
  assert.equal(byHand.status('web')?.ready, 3);
  const deleted = lostNode();
  deleted.delete(deleted.key('service', 'web'));
  deleted.settle();
  assert.deepEqual(deleted.instances('web'), []);
});

test('a rollout within max_unavailable skips an instance on a lost node, and updates it when the node returns', () => {
  const cluster = lostNode();
  const update = { max_unavailable: 1 };
  const next: Partial<Service> = { replicas: 3, run: { image: 'app:2' }, disconnect: { replace_after_s: 600 }, update };
  cluster.put('service', serviceOf('web', next));
  cluster.settle();
  assert.equal(cluster.status('web')?.rollout?.state, 'complete');
  assert.equal(on(cluster, 'web', 'a'), 1);
  assert.equal(cluster.assignments('web').filter(({ run }) => run?.image === 'app:2').length, 2);
  cluster.live('a');
  cluster.settle();
  assert.ok(cluster.assignments('web').every(({ run }) => run?.image === 'app:2'));
  assert.equal(cluster.instances('web').length, 3);
});

test('an instance on a lost node drains only after its record says that it is not ready', () => {
  const cluster = threeNodes();
  cluster.put('service', serviceOf('web', { replicas: 1 }));
  cluster.settle();
  const [old] = cluster.instances('web');
  assert.ok(old);
  cluster.put('service', serviceOf('web', { replicas: 1, run: { image: 'app:2' } }));
  const step = (): string[] => cluster.plan().actions.flatMap((action) => (cluster.apply(action) ? action.kind : []));
  const drains = (): boolean => cluster.plan().actions.some(({ kind }) => kind === 'instance_drain');
  while (cluster.instances('web').length < 2) assert.notDeepEqual(step(), []);
  cluster.runAgents();
  cluster.die(old.node_id);
  assert.equal(drains(), false);
  step();
  assert.equal(drains(), true);
});

test('stop_after_s and pre_stop of a service change without new instances, and can be removed', () => {
  const cluster = threeNodes();
  cluster.put('service', serviceOf('web', { disconnect: { stop_after_s: 60 }, pre_stop: { path: '/bye' } }));
  cluster.settle();
  const [before] = cluster.assignments('web');
  assert.deepEqual([before?.stop_after_s, before?.pre_stop], [60, { path: '/bye' }]);
  cluster.put('service', serviceOf('web', { pre_stop: { path: '/bye', timeout_s: 3 } }));
  cluster.settle();
  const [after] = cluster.assignments('web');
  assert.equal(after?.instance_id, before?.instance_id);
  assert.deepEqual([after?.stop_after_s, after?.pre_stop], [undefined, { path: '/bye', timeout_s: 3 }]);
  cluster.put('service', serviceOf('web'));
  cluster.settle();
  assert.equal(cluster.assignments('web')[0]?.pre_stop, undefined);
});

test('duplicates are possible if the stop may end only after the replacement has started', () => {
  const of = (disconnect: Service['disconnect'], more: Partial<Service> = {}): Service =>
    serviceOf('web', {
      drain_s: 5,
      run: { image: 'a', stop_timeout_s: 5 },
      ...(disconnect && { disconnect }),
      ...more,
    });
  assert.equal(duplicateInstancesWarning(of(undefined), 30), undefined);
  assert.equal(duplicateInstancesWarning(of({ replace_after_s: 100 }), 30), undefined, 'nothing is promised of one');
  assert.equal(duplicateInstancesWarning(of({ stop_after_s: 20 }), 30), undefined);
  assert.match(duplicateInstancesWarning(of({ stop_after_s: 21 }), 30) ?? '', /may run for 31 s .*after 30 s/);
  assert.equal(duplicateInstancesWarning(of({ stop_after_s: 90, replace_after_s: 100 }), 30), undefined);
  assert.match(
    duplicateInstancesWarning(of({ stop_after_s: 100, replace_after_s: 100 }), 30) ?? '',
    /^two copies of an instance may run at once/,
  );
  assert.match(
    duplicateInstancesWarning(of({ stop_after_s: 90, replace_after_s: 100 }, { pre_stop: { path: '/x' } }), 30) ?? '',
    /pre_stop 10/,
  );
});

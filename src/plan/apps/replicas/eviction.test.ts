// Nodes that can't do their work.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Condition, Node, Service, ServiceInstance } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { withNodeReport } from '#plan/reports/copy.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

type Cause = Pick<Condition, 'type' | 'reason' | 'details'>;

const deadEngine: Cause = { type: 'engine_unreachable', reason: 'engine_unreachable', details: { driver: 'docker' } };
const fullDisk: Cause = { type: 'disk_full', reason: 'no_space' };
const noFilter: Cause = { type: 'isolation_off', reason: 'filter_failed' };
const noSidecar: Cause = { type: 'sidecar_down', reason: 'crashed' };
const noAddress: Cause = { type: 'address_gone', reason: 'address_gone' };
const total = [deadEngine, fullDisk, noFilter, noAddress, { type: 'disk_read_only', reason: 'disk_read_only' }];
const lost = { state: 'unhealthy', reason: 'm', reason_code: 'engine_lost' } as const;

/** The instance of `web` runs on node a, whose agent then does nothing. */
function scene(fields: Partial<Service> = {}, state: Partial<ServiceInstance> = {}): ModelCluster {
  const cluster = new ModelCluster();
  cluster.addNode('a');
  cluster.put('service', serviceOf('web', { replicas: 1, ...fields }));
  cluster.settle();
  cluster.addNode('b');
  cluster.asleep.add('a');
  cluster.put('instance', {
    ...(cluster.instances('web')[0] as ServiceInstance),
    container_id: 'c0',
    started: true,
    ...state,
  });
  pass(cluster, 30);
  return cluster;
}

/** As a node with a wrong clock reports them. */
function report(cluster: ModelCluster, id: string, ...causes: Cause[]): void {
  const since = timestamp(0);
  const conditions = causes.map((cause) => ({ ...cause, message: 'm', since }));
  cluster.put(
    'node',
    withNodeReport(cluster.node(id) as Node, { last_heartbeat: since, conditions }, () => false, cluster.nowMs),
  );
}

const running = (cluster: ModelCluster): ServiceInstance[] =>
  cluster.instances('web').filter(({ desired }) => desired === 'running');
const placesOf = (cluster: ModelCluster): string =>
  running(cluster)
    .map(({ node_id: id }) => id)
    .join();

function pass(cluster: ModelCluster, seconds: number, check?: () => void): void {
  for (let second = 0; second < seconds; second++) {
    for (const action of cluster.plan().actions) cluster.apply(action);
    check?.();
    cluster.runAgents();
    cluster.pass(1);
  }
}

test('a fault that lasts moves a ready instance, successor first', () => {
  for (const cause of total) {
    const cluster = scene();
    report(cluster, 'a', cause);
    pass(cluster, 19);
    assert.equal(placesOf(cluster), 'a');
    assert.equal(cluster.status('web')?.blocked[0]?.reason, 'moves_soon');
    pass(cluster, 10, () => assert.ok(running(cluster).some(({ state }) => state === 'ready')));
    assert.equal(placesOf(cluster), 'b', cause.type);
  }
});

test('short faults, and faults of another engine or of a single write, move no ready instance', () => {
  const cluster = scene();
  for (let restart = 0; restart < 3; restart++) {
    report(cluster, 'a', deadEngine);
    pass(cluster, 15);
    report(cluster, 'a');
  }
  report(
    cluster,
    'a',
    { ...deadEngine, details: { driver: 'process' } },
    { ...fullDisk, reason: 'disk_full' },
    noSidecar,
  );
  pass(cluster, 100);
  assert.equal(placesOf(cluster), 'a');
});

test('without its sidecar an instance moves, but not if its own app fails', () => {
  for (const [code, place] of [
    ['sidecar_down', 'b'],
    ['probe_failed', 'a'],
  ] as const) {
    const cluster = scene({}, { ...lost, reason_code: code });
    report(cluster, 'a', noSidecar);
    pass(cluster, 30);
    assert.equal(placesOf(cluster), place);
  }
});

test('if all nodes are unfit, nothing stops until one recovers', () => {
  for (const cause of total) {
    const cluster = scene();
    const before = cluster.instances('web');
    for (const id of ['a', 'b']) report(cluster, id, cause);
    pass(cluster, 60);
    assert.deepEqual(cluster.instances('web'), before);
    report(cluster, 'b');
    pass(cluster, 10);
    assert.equal(placesOf(cluster), 'b');
  }
});

const withData = { run: { image: 'app:1', volumes: [{ source: 'data', target: '/data' }] } };

test('an update stops no instance whose successor has only a full disk to start on', () => {
  const cluster = scene(withData);
  report(cluster, 'a', fullDisk);
  cluster.put('service', serviceOf('web', { replicas: 1, run: { ...withData.run, image: 'app:2' } }));
  pass(cluster, 60);
  assert.equal(placesOf(cluster), 'a');
  assert.match(cluster.status('web')?.blocked[0]?.message ?? '', /a has a full disk/);
});

test('an instance stays if it has data, or may have some that only its engine knows', () => {
  const ofImage = scene({ run: { image: 'app:1', image_volumes: 'web' } }, { ...lost, has_image_volumes: true });
  for (const cluster of [scene(withData), scene(withData, lost), ofImage]) {
    report(cluster, 'a', deadEngine);
    pass(cluster, 200);
    assert.equal(placesOf(cluster), 'a');
  }
});

test('an instance that must never run twice moves only if it is known not to run', () => {
  for (const fields of [
    { update: { order: 'stop-first' } },
    { update: { max_surge: 0, max_unavailable: 1 } },
  ] as const) {
    for (const [state, place] of [
      [{}, 'a'],
      [{ ...lost, reason_code: 'probe_failed' }, 'a'],
      [lost, 'b'],
    ] as const) {
      const cluster = scene(fields, state);
      report(cluster, 'a', deadEngine);
      pass(cluster, 30);
      assert.equal(placesOf(cluster), place);
    }
  }
});

test('with stop-first, an app that still runs without its sidecar or its disk ends before its successor starts', () => {
  for (const cause of [noSidecar, fullDisk]) {
    const cluster = scene({ update: { order: 'stop-first' } }, { ...lost, reason_code: 'sidecar_down' });
    const isAlone = (): void => assert.ok(cluster.instances('web').filter(({ state }) => state !== 'gone').length <= 1);
    report(cluster, 'a', cause);
    pass(cluster, 30, isAlone);
    cluster.asleep.delete('a');
    pass(cluster, 30, isAlone);
    assert.equal(placesOf(cluster), 'b');
  }
});

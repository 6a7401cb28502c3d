import assert from 'node:assert/strict';
import { test } from 'node:test';
import { updateSettingsOf } from '#model/apps/defaults.ts';
import type { Service, ServiceInstance } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { explain } from '#model/explain/reasons.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { recovering, RestoringCluster, withData } from '#plan/moves/testing/restoring-cluster.ts';

const shared = { source: 'nas', target: '/nas', local: false };
const stopping = { disconnect: { stop_after_s: 200 } };
const writerOf = (more: Partial<Service> = {}, volume: object = {}): Service =>
  serviceOf('db', { run: { image: 'app:1', volumes: [{ ...shared, ...volume }] }, ...more });

function changeInstances(cluster: RestoringCluster, change: Partial<ServiceInstance>): void {
  const instances = [...(cluster.tables.instances.get('db')?.values() ?? [])];
  for (const { record } of instances) cluster.put('instance', { ...record, ...change }, 'db', record.instance_id);
}

/** Runs a service on n0, and loses that node. */
function lose(service: Service, fenceS?: number): RestoringCluster {
  const cluster = new RestoringCluster([service]);
  if (fenceS !== undefined) changeInstances(cluster, { fence_s: fenceS });
  cluster.die('n0');
  cluster.wait(60);
  assert.equal(cluster.node('n0')?.state, 'failed');
  return cluster;
}

const reasonOf = (cluster: RestoringCluster): string | undefined => cluster.status('db')?.blocked[0]?.reason;

test('a writer of shared storage is replaced once its fence has passed, and never has two assignments', () => {
  // The agent has missed that stop_after_s was lowered.
  const cluster = lose(writerOf(stopping), 400);
  cluster.wait(340);
  assert.deepEqual([cluster.placesOf(), reasonOf(cluster)], [['n0'], 'waiting_for_fence']);

  // The successor does not become ready.
  cluster.asleep.add('n1').add('n2');
  cluster.wait(10);
  assert.match(cluster.placesOf().join(), /^n[12]$/);
});

test('without a fence, the only writer stays until an operator deletes it', () => {
  for (const service of [writerOf(), writerOf(stopping)]) {
    const cluster = lose(service);
    cluster.wait(3600);
    assert.deepEqual([cluster.placesOf(), reasonOf(cluster)], [['n0'], 'not_fenced']);

    changeInstances(cluster, { desired: 'draining' });
    cluster.settle();
    assert.match(cluster.placesOf().join(), /^n[12]$/);
  }
});

test('readers, replicas that write at once, and a service with only replace_after_s need no fence', () => {
  const services = [
    writerOf({}, { read_only: true }),
    writerOf({ replicas: 2 }),
    writerOf({ disconnect: { replace_after_s: 40 } }),
  ];
  for (const service of services) assert.ok(!lose(service).placesOf().includes('n0'), JSON.stringify(service));
});

test('a writer whose node dies during an update has no successor before its fence has passed', () => {
  const cluster = new RestoringCluster([writerOf(stopping)]);
  changeInstances(cluster, { fence_s: 220, desired: 'draining' });
  cluster.die('n0');
  cluster.wait(200);
  assert.deepEqual(cluster.placesOf(), []);
  cluster.wait(100);
  assert.match(cluster.placesOf().join(), /^n[12]$/);
});

test('the only writer stops before its successor starts, in an update and in a drain', () => {
  const drain = (cluster: RestoringCluster): void =>
    void cluster.put('node', { ...(cluster.node('n0') ?? assert.fail()), intent: 'draining' }, 'n0');
  const update = (cluster: RestoringCluster, service: Service): void =>
    void cluster.put('service', { ...service, restart: 1 }, 'db');

  for (const service of [writerOf(), writerOf(stopping)])
    for (const change of [drain, update]) {
      const cluster = new RestoringCluster([service]);
      cluster.asleep.add('n0');
      change(cluster, service);
      cluster.wait(5);
      assert.deepEqual(cluster.placesOf(), [], change.name);
      cluster.asleep.clear();
      cluster.wait(5);
      assert.match(cluster.placesOf().join(), change === drain ? /^n[12]$/ : /^n\d$/);
    }
});

test('a writer starts first only if its settings ask for two instances, and never with stop_after_s', () => {
  const orderOf = (more: Partial<Service>): string => updateSettingsOf(writerOf(more)).order;
  const withTwo: Partial<Service>[] = [
    { replicas: 2 },
    { mode: 'global' },
    { update: { order: 'start-first' } },
    { update: { max_unavailable: 0 } },
    { update: { canary: 1 } },
  ];
  for (const settings of withTwo) assert.equal(orderOf(settings), 'start-first', JSON.stringify(settings));
  assert.equal(orderOf({ disconnect: { replace_after_s: 40 } }), 'stop-first');
  assert.equal(orderOf({ ...stopping, update: { order: 'start-first' } }), 'stop-first');
});

test('recover waits for a fence, but not for a machine that still responds', () => {
  const cluster = new RestoringCluster([withData('db', recovering)]);
  changeInstances(cluster, { fence_s: 100 });
  cluster.silentForMs.set('n0', 'answers');
  cluster.die('n0');
  cluster.wait(20);
  assert.deepEqual(cluster.moves(), []);
  cluster.wait(70);
  assert.deepEqual([cluster.moves()[0]?.phase, cluster.homeOf(), cluster.placesOf()], ['copying', 'n0', ['n0']]);
  cluster.wait(20);
  assert.equal(cluster.moves()[0]?.phase, 'done');
  assert.match(cluster.placesOf().join(), /^n[12]$/);
});

test('the only writer stays on a node whose Docker does not respond, and a reader moves', () => {
  for (const isReader of [false, true]) {
    const cluster = new RestoringCluster([writerOf({}, { read_only: isReader })]);
    const hung = explain('engine_unreachable', { problem: 'it hangs', driver: 'docker' });
    const conditions = [{ type: 'engine_unreachable', ...hung, since: timestamp(cluster.nowMs) }];
    cluster.put('node', { ...(cluster.node('n0') ?? assert.fail()), conditions }, 'n0');
    cluster.wait(60);
    assert.equal(cluster.placesOf().join() === 'n0', !isReader);
  }
});

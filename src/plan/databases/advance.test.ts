import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { DatabaseChange, Service } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { ModelCluster } from '#plan/loops/cluster/testing/model-cluster.ts';
import { explain } from '#plan/explain/why/why.ts';
import { withVersions } from '#plan/secrets/versions.ts';
import { newServer, type Server, serverOf } from './records.ts';
import { planUpgrade } from './upgrade.ts';

const versionOf = (digit: number): string => String(digit).repeat(16);
const serviceIn = (cluster: ModelCluster, name: string): Service => cluster.tables.services.get(name)?.record ?? assert.fail(name);
const changeIn = (cluster: ModelCluster): DatabaseChange => cluster.tables.databaseChanges.get('main')?.record ?? assert.fail();
const serverIn = (cluster: ModelCluster): Server => serverOf(serviceIn(cluster, 'main')) ?? assert.fail();

function putSecret(cluster: ModelCluster, name: string, ...digits: number[]): void {
  const versions = digits.map((digit) => ({ version: versionOf(digit), created_at: timestamp(cluster.nowMs), created_by: 'anna' }));
  cluster.put('secret', { scope: '_', name, versions }, '_', name);
}

const putService = (cluster: ModelCluster, service: Service): void =>
  cluster.put(
    'service',
    withVersions(service, () => versionOf(1)),
  );

function request(cluster: ModelCluster, fields: Partial<DatabaseChange>): void {
  cluster.put('database-change', { service: 'main', request_id: 'abcdef', since: timestamp(cluster.nowMs), ...fields }, 'main');
}

function clusterWithServer(): ModelCluster {
  const cluster = new ModelCluster();
  cluster.addNode('a');
  putSecret(cluster, 'database.main.admin', 1);
  putService(cluster, newServer({ name: 'main' }, 'postgres:17', {})?.service ?? assert.fail());
  cluster.settle();
  return cluster;
}

function requestUpgrade(cluster: ModelCluster, image = 'postgres:18'): void {
  const from = serverIn(cluster);
  const to = serverOf({ ...from.service, run: { ...from.service.run, image } }) ?? assert.fail();
  const { dump, load } = planUpgrade(from, to, { id: 'abcdef', node: 'a' }) ?? assert.fail();
  for (const job of [dump, load]) cluster.put('service', job);
  request(cluster, { upgrade: { image } });
}

function blockedOf(cluster: ModelCluster): string[] {
  const input = { snapshot: cluster.snapshot(), plan: cluster.plan(), events: [], leader: 'one' };
  return explain(input, { kind: 'service', ids: ['main'] })?.blocked.map(({ reason }) => reason) ?? [];
}

test('an upgrade dumps only once the server has stopped, and leaves the new image without its jobs', () => {
  const cluster = clusterWithServer();
  requestUpgrade(cluster);
  cluster.asleep.add('a');
  cluster.settle();
  assert.deepEqual([changeIn(cluster).phase, cluster.tables.jobRuns.size], ['stopping', 0]);
  cluster.asleep.clear();
  // Each step has a new leader.
  cluster.settle(200, () => (cluster.leaderSinceMs = cluster.monotonicMs));
  assert.partialDeepStrictEqual(changeIn(cluster), { outcome: 'done', upgrade: { previous_volume: 'main-data' } });
  const { after, placement, run } = serviceIn(cluster, 'main');
  assert.deepEqual([after, placement, run?.image, [...cluster.tables.services.keys()]], [undefined, undefined, 'postgres:18', ['main']]);
  assert.equal(cluster.instances('main')[0]?.state, 'ready');
  cluster.delete(cluster.key('service', 'main'));
  cluster.settle();
  assert.equal(cluster.tables.databaseChanges.size, 0);
});

const cancel = (cluster: ModelCluster): void => request(cluster, { ...changeIn(cluster), cancelled: true });

function crash(cluster: ModelCluster): void {
  const instance = cluster.instances('main')[0] ?? assert.fail();
  cluster.put('instance', { ...instance, state: 'unhealthy', restarts: 30, reason_code: 'exited', reason: 'it has exited' });
}

/** `before` makes the upgrade fail or wait, and `later` acts while it waits. */
const failures: Record<string, { before: (cluster: ModelCluster) => void; later?: (cluster: ModelCluster) => void }> = {
  'it did not stop': { before: (cluster) => cluster.asleep.add('a'), later: (cluster) => cluster.pass(180) },
  'main-dump-abcdef has failed': { before: (cluster) => (cluster.endsWith = () => 1) },
  'main-load-abcdef has failed': { before: (cluster) => (cluster.endsWith = ({ service }) => Number(service.includes('load'))) },
  'it was cancelled': { before: (cluster) => (cluster.endsWith = () => undefined), later: cancel },
  'the new version has failed': { before: (cluster) => (cluster.becomesReady = ({ job }) => !!job), later: crash },
};

for (const [why, { before, later }] of Object.entries(failures))
  test(`if ${why}, the server has its previous record, and why shows a failure until it is acknowledged`, () => {
    const cluster = clusterWithServer();
    const previous = serviceIn(cluster, 'main');
    requestUpgrade(cluster);
    before(cluster);
    cluster.settle();
    later?.(cluster);
    for (const action of cluster.plan().actions) cluster.apply(action);
    cluster.asleep.clear();
    cluster.becomesReady = () => true;
    cluster.settle();
    assert.deepEqual([changeIn(cluster).outcome, changeIn(cluster).problem?.includes(why)], ['failed', true], changeIn(cluster).problem);
    assert.deepEqual([serviceIn(cluster, 'main'), cluster.tables.services.size], [previous, 1]);
    assert.equal(cluster.instances('main')[0]?.state, 'ready');
    assert.deepEqual(blockedOf(cluster), later === cancel ? [] : ['database_change_failed']);
    cancel(cluster);
    assert.deepEqual(blockedOf(cluster), []);
  });

test('a new leader keeps the new version although it fails, because it may have taken writes', () => {
  const cluster = clusterWithServer();
  requestUpgrade(cluster);
  cluster.becomesReady = ({ job }) => !!job;
  cluster.settle();
  cluster.pass(3600);
  cluster.leaderSinceMs = cluster.monotonicMs;
  crash(cluster);
  cluster.settle();
  assert.match(changeIn(cluster).problem ?? '', /its data is upgraded to postgres:18, but it is not ready.* The volume main-data/);
  assert.equal(serviceIn(cluster, 'main').run?.image, 'postgres:18');
});

test('a request without the jobs that its writer may write, or for another stack, changes no server', () => {
  for (const forge of [
    (cluster: ModelCluster) => request(cluster, { ...changeIn(cluster), stack: 'shop' }),
    (cluster: ModelCluster) => request(cluster, { ...changeIn(cluster), upgrade: { image: 'evil/postgres:18' } }),
    (cluster: ModelCluster) => cluster.put('service', { ...serviceIn(cluster, 'main-load-abcdef'), stack: 'main' }),
    (cluster: ModelCluster) => cluster.delete(cluster.key('service', 'main-dump-abcdef')),
  ]) {
    const cluster = clusterWithServer();
    const before = cluster.tables.services.get('main');
    requestUpgrade(cluster);
    forge(cluster);
    cluster.settle();
    assert.deepEqual([changeIn(cluster).outcome, cluster.tables.services.get('main'), cluster.tables.jobRuns.size], ['failed', before, 0]);
  }
});

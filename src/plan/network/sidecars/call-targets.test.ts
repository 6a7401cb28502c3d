import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { CallTarget } from '#model/core/generated.ts';
import { planCallTargets } from './call-targets.ts';
import { withNodeReport } from '#plan/reports/copy.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

/** Applies the plan, checks that no second one follows, and returns the record. */
function derived(cluster: ModelCluster): CallTarget | undefined {
  for (const action of planCallTargets(cluster.tables)) assert.ok(cluster.apply(action));
  assert.deepEqual(planCallTargets(cluster.tables), []);
  return cluster.tables.targets.get('web')?.record;
}

const strict = { service: 'web', spec: { protocol: 'http', ports: { http: 8080 }, mtls_required: true } };
const instance = {
  instance_id: 'web-a',
  service: 'web',
  node_id: 'a',
  ip: '10.0.0.1',
  port: 80,
  state: 'ready',
} as const;

test('the record has nothing of run, metadata or unknown fields, and a change of these writes nothing', () => {
  const cluster = new ModelCluster();
  cluster.put('service', serviceOf('web', { mtls_required: true, traffic: { retries: 0 } }));
  const first = derived(cluster);
  assert.equal(first?.spec?.traffic?.retries, 0);
  const run = { image: 'app:2', env: { PASSWORD: 'hunter2' }, args: ['hunter2'] };
  const changed = serviceOf('web', { mtls_required: true, run, metadata: { note: 'hunter2' }, replicas: 3 });
  cluster.putText(
    cluster.key('service', 'web'),
    JSON.stringify({ ...changed, later: 'hunter2', traffic: { retries: 0, later: 'hunter2' } }),
  );
  assert.ok(cluster.tables.services.has('web'));
  assert.deepEqual(planCallTargets(cluster.tables), []);
});

test('an invalid service keeps its record; one that was never valid is marked, also over the record of its registered instance', () => {
  const cluster = new ModelCluster();
  cluster.put('instance', instance);
  assert.deepEqual(derived(cluster), { service: 'web' });
  cluster.putText(cluster.key('service', 'web'), '{');
  assert.deepEqual(derived(cluster), { service: 'web', invalid: true });
  cluster.put('service', serviceOf('web', { mtls_required: true }));
  assert.deepEqual(derived(cluster), strict);
  cluster.putText(cluster.key('service', 'web'), '{');
  assert.deepEqual(derived(cluster), strict);
});

test('a deleted service keeps its record until its last instance is deleted', () => {
  const cluster = new ModelCluster();
  cluster.put('service', serviceOf('web', { mtls_required: true }));
  cluster.put('instance', instance);
  derived(cluster);
  cluster.delete(cluster.key('service', 'web'));
  assert.deepEqual(derived(cluster), strict);
  cluster.delete(cluster.key('instance', 'web', 'web-a'));
  assert.equal(derived(cluster), undefined);
});

test('a record that was changed, damaged or deleted by hand is written again, but not without a valid service', () => {
  const cluster = new ModelCluster();
  const key = cluster.key('call-target', 'web');
  cluster.put('service', serviceOf('web', { mtls_required: true }));
  for (const change of [
    () => cluster.putText(key, '{"service":"web"}'),
    () => cluster.putText(key, '{'),
    () => cluster.delete(key),
  ]) {
    derived(cluster);
    change();
    assert.deepEqual(derived(cluster), strict);
  }
  for (const broken of [key, cluster.key('service', 'web')]) cluster.putText(broken, '{');
  assert.deepEqual(planCallTargets(cluster.tables), []);
  cluster.delete(cluster.key('service', 'web'));
  derived(cluster);
  assert.equal(cluster.store.has(key), false);
});

test('a site comes from the label of a node, and from no report', () => {
  const cluster = new ModelCluster();
  const label = (id: string, site: string): void =>
    cluster.put('node', { node_id: id, ip: '10.0.0.1', labels: { site } });
  cluster.put('service', serviceOf('web'));
  cluster.put('instance', instance);
  for (const id of ['a', 'b']) label(id, 'office');
  assert.equal(derived(cluster)?.sites, undefined);
  label('b', 'cloud');
  assert.deepEqual(derived(cluster)?.sites, { a: 'office' });
  cluster.put('instance', { ...instance, instance_id: 'web-b', node_id: 'b' });
  const report = { last_heartbeat: '2026-12-01T00:00:00Z', labels: { site: 'office' } };
  cluster.put(
    'node',
    withNodeReport(cluster.node('b') ?? assert.fail(), report, () => false, 0),
  );
  assert.deepEqual(derived(cluster)?.sites, { a: 'office', b: 'cloud' });
  cluster.putText(cluster.key('node', 'b'), '{');
  assert.deepEqual(derived(cluster)?.sites, { a: 'office', b: 'cloud' });
  label('b', 'office');
  assert.equal(derived(cluster)?.sites, undefined);
});

test('a service that no longer declares a port keeps it until each live ingress node has applied the route that names it', () => {
  const cluster = new ModelCluster();
  const ports = () => {
    derived(cluster);
    return cluster.tables.targets.get('shop-web')?.record.spec?.ports;
  };
  const declared = serviceOf('shop-web', { stack: 'shop', routes: [{ host: 'shop.example' }] });
  cluster.addNode('a', { roles: ['worker', 'ingress'] });
  cluster.addNode('lost', { roles: ['ingress'] });
  cluster.put('service', { ...declared, placement: { roles: ['worker'] } });
  cluster.settle();
  cluster.die('lost');
  assert.deepEqual(ports(), { http: 8080 });

  cluster.put('service', { ...declared, protocol: 'tcp', ports: {}, routes: [{ host: 'shop.example', port: 8080 }] });
  for (let pass = 0; pass < 3; pass++) {
    assert.deepEqual(ports(), { http: 8080 });
    for (const action of cluster.plan().actions) cluster.apply(action);
  }
  assert.equal(cluster.tables.ingress.get('a')?.record.routes[0]?.port, 8080);

  cluster.settle();
  assert.deepEqual(ports(), {});
});

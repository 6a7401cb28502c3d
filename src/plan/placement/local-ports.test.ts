// Ports for the local calls of services: unique at an address. Services in containers have their own address.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

const postgres = { service: 'db', bind: 5432 };

const inContainer = (name: string, more: Partial<Service> = {}): Service =>
  serviceOf(name, { upstreams: [postgres], ...more });
const asProcess = (name: string, more: Partial<Service> = {}): Service =>
  inContainer(name, { run: { driver: 'process', command: ['/app'] }, ...more });

function clusterOf(...nodes: string[]): ModelCluster {
  const cluster = new ModelCluster();
  for (const id of nodes) cluster.addNode(id);
  return cluster;
}

const bindsOf = (cluster: ModelCluster, name: string): (number | undefined)[] =>
  cluster.assignments(name).map(({ mesh }) => mesh.upstreams?.[0]?.bind);

test('services in containers share a node although they call a service at the same local port', () => {
  const cluster = clusterOf('a');
  for (const name of ['web', 'worker', 'mailer']) cluster.put('service', inContainer(name, { replicas: 2 }));
  cluster.settle();
  for (const name of ['web', 'worker', 'mailer']) {
    assert.equal(cluster.status(name)?.ready, 2, name);
    assert.deepEqual(bindsOf(cluster, name), [5432, 5432]);
  }
});

test('a worker goes to the only free node, although another service there uses the same local port', () => {
  const cluster = clusterOf('a', 'b');
  for (const name of ['web', 'worker']) cluster.put('service', inContainer(name));
  cluster.settle();
  const [home] = cluster.instances('worker').map(({ node_id }) => node_id);
  cluster.die(home ?? '');
  cluster.pass(31);
  cluster.settle();
  for (const name of ['web', 'worker'])
    assert.deepEqual([cluster.status(name)?.ready, cluster.instances(name).length], [1, 1], name);
});

test('processes on one node share its address: one gets the port, the others run elsewhere or wait', () => {
  const cluster = clusterOf('a', 'b');
  for (const name of ['web', 'worker']) cluster.put('service', asProcess(name));
  cluster.put('service', inContainer('boxed', { replicas: 2 }));
  cluster.settle();
  assert.notEqual(cluster.instances('web')[0]?.node_id, cluster.instances('worker')[0]?.node_id);
  assert.equal(cluster.status('boxed')?.ready, 2);
  cluster.put('service', asProcess('mailer'));
  cluster.settle();
  assert.deepEqual(cluster.instances('mailer'), []);
  assert.match(cluster.status('mailer')?.blocked[0]?.message ?? '', /2 do not have port \d+ free/);
});

test('a service that changes from containers to processes takes no port from another process', () => {
  const cluster = clusterOf('a');
  cluster.put('service', asProcess('web'));
  cluster.put('service', inContainer('worker'));
  cluster.settle();
  cluster.put('service', asProcess('worker'));
  cluster.settle();
  assert.deepEqual(
    cluster.assignments('worker').map(({ run }) => run?.driver),
    ['docker'],
  );
  assert.equal(cluster.status('worker')?.blocked[0]?.reason, 'no_node');
});

test('an instance keeps its local port while its assignment is broken', () => {
  const cluster = clusterOf('a');
  cluster.put('service', asProcess('web'));
  cluster.settle();
  const [instance] = cluster.instances('web');
  cluster.putText(cluster.key('assignment', 'a', 'web', instance?.instance_id ?? ''), '{}');
  cluster.recall.assignments.clear();
  cluster.put('service', asProcess('worker'));
  cluster.put('service', inContainer('boxed'));
  cluster.settle();
  assert.deepEqual(cluster.instances('worker'), []);
  assert.equal(cluster.status('boxed')?.ready, 1);
});

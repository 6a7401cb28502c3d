import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Node } from '#model/generated.ts';
import { ModelCluster, serviceOf } from './testing/model-cluster.ts';

const onLan = { ingress_revision: 1, local_names: { lan: { address: '192.168.1.2', subnet: '192.168.1.0/24' } } };

function serving(): ModelCluster {
  const cluster = new ModelCluster();
  // The first node reports no local network, like an agent of 1.0.0.
  cluster.addNode('n0', { roles: ['ingress'] });
  for (const id of ['n1', 'n2']) cluster.addNode(id, { roles: ['ingress'], ...onLan });
  cluster.put('service', serviceOf('web', { routes: [{ host: 'shop.local' }] }));
  return cluster;
}

function announcers(cluster: ModelCluster, id = 'n1', change: Partial<Node> = {}): string[] {
  cluster.put('node', { ...(cluster.node(id) ?? assert.fail()), ...change });
  cluster.settle();
  return [...cluster.tables.ingress].flatMap(([node, { record }]) => (record.announces ? node : [])).sort();
}

test('one node of each site announces, and keeps the task until it is drained or lost', () => {
  const cluster = serving();
  assert.deepEqual(announcers(cluster), ['n1']);
  assert.deepEqual(announcers(cluster, 'n1', { intent: 'draining' }), ['n2']);
  assert.deepEqual(announcers(cluster, 'n1', { intent: 'active' }), ['n2']);
  cluster.pass(600);
  cluster.die('n2');
  assert.deepEqual(announcers(cluster), ['n1']);
  cluster.live('n2');
  assert.deepEqual(announcers(cluster), ['n1']);
  assert.deepEqual(announcers(cluster, 'n2', { labels: { site: 'home' } }), ['n1', 'n2']);
});

test('a private CA gets no order for a local name, unless the name already has HTTPS from it', () => {
  const cluster = serving();
  cluster.put('cluster', { ...(cluster.tables.meta?.record ?? assert.fail()), acme: { directory: 'https://ca.internal/dir' } });
  const hostsWith = (route: object): unknown => {
    cluster.put('service', serviceOf('web', { routes: [{ host: 'shop.local', ...route }] }));
    cluster.settle();
    return cluster.tables.ingress.get('n1')?.record.https?.hosts.length;
  };
  assert.deepEqual([{}, { tls: 'acme' }, {}, { tls: 'off' }].map(hostsWith), [undefined, 1, 1, undefined]);
});

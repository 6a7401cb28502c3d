import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Node } from '#model/core/generated.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

const onLan = { ingress_revision: 1, local_names: { lan: { address: '192.168.1.2', subnet: '192.168.1.0/24' } } };

function serving(): ModelCluster {
  const cluster = new ModelCluster();
  // The first node reports no local network.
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

test('one node of each site announces, and keeps the task until it is drained, lost or without Caddy', () => {
  const cluster = serving();
  assert.deepEqual(announcers(cluster), ['n1']);
  assert.deepEqual(announcers(cluster, 'n1', { intent: 'draining' }), ['n2']);
  assert.deepEqual(announcers(cluster, 'n1', { intent: 'active' }), ['n2']);
  cluster.die('n2');
  assert.deepEqual(announcers(cluster), ['n1']);
  cluster.live('n2');
  assert.deepEqual(announcers(cluster), ['n1']);
  const down = {
    type: 'caddy_unreachable',
    reason: 'caddy_unreachable',
    message: 'down',
    since: '2026-12-01T00:00:00Z',
  };
  assert.deepEqual(announcers(cluster, 'n1', { conditions: [down] }), ['n2']);
  assert.deepEqual(announcers(cluster, 'n2', { labels: { site: 'home' } }), ['n1', 'n2']);
});

function namesWith(cluster: ModelCluster, service: string, hosts: string[]): unknown {
  cluster.put('service', serviceOf(service, { routes: hosts.map((host) => ({ host })) }));
  cluster.settle();
  return ['n1', 'n2'].map((id) => cluster.tables.ingress.get(id)?.record.announces);
}

test('only a node itself announces its name', () => {
  const cluster = serving();
  cluster.addNode('n3', { hostname: 'store.example' });
  assert.deepEqual(namesWith(cluster, 'thief', ['n0.local', 'n2.local', 'n3.local', 'store.local']), [
    ['shop.local'],
    ['n2.local'],
  ]);
});

test('neither further names nor one that DNS cannot carry displace an announced name', () => {
  const cluster = serving();
  assert.deepEqual(namesWith(cluster, 'long', [`${'a'.repeat(64)}.local`, '*.all.local']), [['shop.local'], undefined]);
  const hostsOf = (service: string): string[] => Array.from({ length: 16 }, (_, at) => `${service}${at}.local`);
  for (const service of ['a', 'b', 'c', 'd', 'e']) namesWith(cluster, service, hostsOf(service));
  const names = cluster.tables.ingress.get('n1')?.record.announces ?? [];
  assert.deepEqual([names.length, names.includes('shop.local')], [64, true]);
});

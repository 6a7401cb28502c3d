import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterMeta, Node } from '#model/core/generated.ts';
import { ModelCluster } from '#plan/loops/cluster/testing/model-cluster.ts';
import { planContainerMesh, stateInContainerMesh } from './container-mesh.ts';
import { meshProgressOf } from './progress.ts';

const keyOf = (letter: string): string => `${letter.repeat(42)}A=`;
const offering = (letter: string, ...connected: string[]): Partial<Node> => ({
  wireguard: { public_key: keyOf(letter), connected },
});

function change(cluster: ModelCluster, fields: Partial<ClusterMeta>): void {
  cluster.put('cluster', { ...(cluster.tables.meta?.record ?? assert.fail()), ...fields });
}

function begin(): ModelCluster {
  const cluster = new ModelCluster();
  change(cluster, { container_network: 'wireguard' });
  cluster.addNode('a', { ip: '192.0.2.1', ...offering('a') });
  cluster.addNode('b', { ip: '192.0.2.2', ...offering('b') });
  return cluster;
}

/** Applies plans until none has an action, and describes the peers. */
function settle(cluster: ModelCluster): string[] {
  for (let plans = 0; planContainerMesh(cluster.tables).length > 0; plans++) {
    assert.ok(plans < 3, 'the plans end');
    for (const action of planContainerMesh(cluster.tables)) cluster.apply(action);
  }
  return [...cluster.tables.peers.values()]
    .map(({ record: peer }) => `${peer.name} ${peer.address} ${peer.public_key[0]} ${peer.endpoint}`)
    .sort();
}

const both = ['a 10.212.0.1 a 192.0.2.1', 'b 10.212.0.2 b 192.0.2.2'];

test("each node with a key gets a peer at its own address, which follows the node's key and address", () => {
  const cluster = begin();
  cluster.addNode('unverified', { ip: '192.0.2.9', joined_from: '192.0.2.3', ...offering('c') });
  cluster.addNode('without-tools');
  assert.deepEqual(settle(cluster), both);
  cluster.put('node', { node_id: 'a', ip: '192.0.2.7', ...offering('d') });
  cluster.put('node', { node_id: 'b', ip: '192.0.2.2' });
  assert.deepEqual(settle(cluster), ['a 10.212.0.1 d 192.0.2.7']);
});

test('a node that reports the key of another takes neither its peer nor its key, and a node whose key is taken replaces it', () => {
  const cluster = begin();
  cluster.addNode('c', offering('b'));
  assert.deepEqual(settle(cluster), both);
  cluster.put('node', { node_id: 'a', ip: '192.0.2.1', ...offering('b') });
  assert.deepEqual(settle(cluster), both);
  const peers = [...cluster.tables.peers.values()].map(({ record }) => record);
  const stateOf = (id: string, letter: string) => stateInContainerMesh('10.212.0.0/16', peers, id, keyOf(letter));
  assert.deepEqual([stateOf('c', 'b'), stateOf('c', 'c')], ['taken', undefined]);
  assert.partialDeepStrictEqual(stateOf('b', 'b'), { address: '10.212.0.2', isForContainers: true });
});

test('the peers follow another range, and go when the mesh is turned off; in the mesh of install, a reported key changes nothing', () => {
  const cluster = begin();
  settle(cluster);
  change(cluster, { wireguard_range: '10.99.0.0/24' });
  assert.deepEqual(settle(cluster), ['a 10.99.0.1 a 192.0.2.1', 'b 10.99.0.2 b 192.0.2.2']);
  change(cluster, { container_network: 'none' });
  assert.deepEqual(settle(cluster), []);
  change(cluster, { container_network: 'wireguard', network: 'wireguard' });
  assert.deepEqual(settle(cluster), []);
});

test('a device stays when the mesh is turned off, and dials no node of a later one', () => {
  const cluster = begin();
  settle(cluster);
  const phone = { address: '10.212.255.254', type: 'device', name: 'phone', public_key: keyOf('p') } as const;
  const storedPhone = () => cluster.tables.peers.get(phone.address)?.record;
  cluster.put('peer', { ...phone, via: '10.212.0.1' }, phone.address);
  settle(cluster);
  assert.equal(storedPhone()?.via, '10.212.0.1');

  change(cluster, { container_network: 'none' });
  settle(cluster);
  assert.deepEqual(storedPhone(), phone);

  change(cluster, { container_network: 'wireguard' });
  assert.deepEqual(settle(cluster).slice(0, 2), both);
  assert.deepEqual(storedPhone(), phone);
});

test('a node counts as connected only if both ends are alive and say so', () => {
  const cluster = begin();
  const progress = (): string => Object.values(meshProgressOf(cluster.tables, 'a')).join(' | ');
  assert.equal(progress(), 'waiting | waiting for its address in the mesh');
  settle(cluster);
  cluster.put('node', { node_id: 'a', ip: '192.0.2.1', ...offering('a', 'b') });
  assert.match(progress(), /^waiting \| not connected to b \| .*UDP port 51830/);
  cluster.put('node', { node_id: 'b', ip: '192.0.2.2', ...offering('b', 'a') });
  assert.equal(progress(), 'done | connected to b');
  cluster.put('node', { node_id: 'a', ip: '192.0.2.1', ...offering('a', 'b'), policy: { local_calls: false } });
  assert.match(progress(), /^done \| connected to b; its containers are not routed/);
  const conditions = [
    { type: 'outside_range', reason: 'outside_range', message: 'web is not routed', since: '2026-12-01T00:00:00Z' },
  ];
  cluster.put('node', { node_id: 'a', ip: '192.0.2.1', ...offering('a', 'b'), conditions });
  assert.match(progress(), /^failed \| connected to b, but web is not routed \| .*why node\/a/);
  cluster.die('b');
  assert.equal(progress(), 'waiting | not connected to b');
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Run, Service } from '#model/core/generated.ts';
import { branchesOf } from '#plan/grants/new-directories.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { desiredDisks, type Disks, type Pool, steadyPools } from './pools.ts';

const gib = 1024 ** 3;
const pool = (name: string, free: number, size = 100): Pool => ({
  name,
  size_bytes: size * gib,
  free_bytes: free * gib,
});

function clusterWith(nodes: Record<string, Pool[]>): ModelCluster {
  const cluster = new ModelCluster();
  for (const [id, pools] of Object.entries(nodes)) cluster.addNode(id, { pools });
  return cluster;
}

function put(
  cluster: ModelCluster,
  name: string,
  disk: Disks[string] & { source?: string; per_slot?: true },
  more: Partial<Service> = {},
): void {
  cluster.put(
    'service',
    serviceOf(name, { run: { image: 'app:1', volumes: [{ source: name, target: '/data', ...disk }] }, ...more }),
  );
}

const nodesOf = (cluster: ModelCluster, ...names: string[]): string[] =>
  names.flatMap((name) => cluster.instances(name).map(({ node_id: node }) => node));

test('a volume goes only to a node whose pool is mounted and has room', () => {
  const cluster = clusterWith({
    a: [],
    b: [{ name: 'fast' }],
    c: [pool('fast', 5), pool('default', 90)],
    d: [pool('fast', 20)],
  });
  put(cluster, 'db', { pool: 'fast', size_bytes: 10 * gib });
  put(cluster, 'plain', { size_bytes: 95 * gib }, { placement: { constraints: ['node.id==c'] } });
  cluster.settle();
  assert.deepEqual(nodesOf(cluster, 'db', 'plain'), ['d']);
  assert.match(cluster.status('plain')?.blocked[0]?.message ?? '', /1 does not have room in the pool default/);
});

test('a pool that no node has is reported as missing, not as full', () => {
  const cluster = clusterWith({ a: [pool('fast', 100)] });
  put(cluster, 'films', { pool: 'bulk' });
  cluster.settle();
  assert.match(cluster.status('films')?.blocked[0]?.message ?? '', /1 does not have the pool bulk/);
});

test('stated sizes count within one plan, and after the deletion of their service', () => {
  const cluster = clusterWith({ a: [pool('fast', 100)] });
  put(cluster, 'db', { pool: 'fast', size_bytes: 40 * gib, per_slot: true }, { replicas: 3 });
  put(cluster, 'other', { pool: 'fast', size_bytes: 30 * gib });
  cluster.settle();
  assert.deepEqual(nodesOf(cluster, 'db', 'other'), ['a', 'a']);
  cluster.delete(cluster.key('service', 'db'));
  cluster.settle();
  assert.deepEqual(nodesOf(cluster, 'db', 'other'), []);
});

test('a volume that exists needs no room, and its record keeps its pool', () => {
  const cluster = clusterWith({ a: [pool('fast', 100)] });
  put(cluster, 'db', { pool: 'fast', size_bytes: 80 * gib });
  put(cluster, 'reader', { source: 'db', pool: 'fast', size_bytes: 80 * gib });
  cluster.settle();
  put(cluster, 'db', { pool: 'bulk', size_bytes: 200 * gib });
  cluster.settle();
  assert.deepEqual(nodesOf(cluster, 'db', 'reader'), ['a', 'a']);
  assert.equal(cluster.status('db')?.rollout?.state, 'complete');
  const record = cluster.tables.volumes.get('db')?.get('0')?.record ?? assert.fail();
  assert.deepEqual(record.disks, { db: { pool: 'fast', size_bytes: 200 * gib } });
  assert.equal(desiredDisks(cluster.tables, record)?.['db']?.pool, 'bulk');
  assert.equal(desiredDisks({ services: new Map() }, record)?.['db']?.pool, 'fast');
});

const union: Pool = { ...pool('bulk', 100), is_union: true };
const postgresData = '/var/lib/postgresql/data';

function putWith(cluster: ModelCluster, name: string, image: string, ...volumes: NonNullable<Run['volumes']>): void {
  cluster.put('service', serviceOf(name, { run: { image, volumes } }));
}

test('a database server gets a union only for other files than its data', () => {
  const cluster = clusterWith({ a: [union] });
  putWith(cluster, 'named', 'postgres:18', { source: 'named', target: postgresData, pool: 'bulk' });
  putWith(cluster, 'bound', 'redis:8', { source: '/mnt/photoncloud/bulk/redis', target: '/data' });
  const dumps = { source: 'dumps', target: '/dumps', pool: 'bulk' };
  putWith(cluster, 'dumping', 'postgres:18', { source: 'own', target: postgresData }, dumps);
  cluster.settle();
  assert.deepEqual(nodesOf(cluster, 'named', 'bound'), []);
  assert.deepEqual(nodesOf(cluster, 'dumping'), ['a']);
  assert.match(cluster.status('named')?.blocked[0]?.message ?? '', /allow a database in the mergerfs pool bulk/);
});

test('a volume that another service has created in a union takes no database, but a server keeps its own', () => {
  const cluster = clusterWith({ a: [union] });
  for (const name of ['helper', 'old'])
    putWith(cluster, name, 'app:1', { source: name, target: '/data', pool: 'bulk' });
  cluster.settle();
  putWith(cluster, 'new', 'postgres:18', { source: 'helper', target: postgresData, pool: 'bulk' });
  putWith(cluster, 'old', 'postgres:18', { source: 'old', target: postgresData, pool: 'bulk' });
  cluster.settle();
  assert.deepEqual(nodesOf(cluster, 'new'), []);
  assert.equal(cluster.status('old')?.rollout?.state, 'complete');
});

test('a small change of free space changes no report', () => {
  const reported = [pool('fast', 50)];
  assert.deepEqual(steadyPools(reported, [pool('fast', 48)]), reported);
  for (const now of [pool('fast', 47), { name: 'fast' }]) assert.deepEqual(steadyPools(reported, [now]), [now]);
});

test('the branches of a union are found by name and by pattern', () => {
  const table =
    '/mnt/disk*:/mnt/ssd/cache=NC /mnt/union fuse.mergerfs defaults\n#/mnt/old /mnt/union mergerfs defaults';
  const points = ['/mnt/disk1', '/mnt/disk1/below', '/mnt/ssd', '/mnt/old', '/mnt/union'];
  assert.deepEqual(branchesOf(table, '/mnt/union/volumes', points), ['/mnt/disk1', '/mnt/ssd']);
  assert.deepEqual(branchesOf(table, '/mnt/ssd', points), []);
});

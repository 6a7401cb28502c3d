import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseEntry } from '#model/validation/parse-entry.ts';
import type { Service } from '#model/core/generated.ts';
import { emptyTables, putParsed } from '#plan/core/cluster/snapshot.ts';
import { clusterId, ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

const web = (content: string, replicas = 6): Service =>
  serviceOf('web', { replicas, run: { image: 'app:1', files: [{ path: '/a', content }] } });

function clusterWith(service: Service, cluster = new ModelCluster()): ModelCluster {
  for (const node of ['a', 'b']) cluster.addNode(node);
  cluster.put('service', service);
  cluster.settle();
  return cluster;
}

/** The keys below assignments/ whose values have this text. */
const holders = ({ store }: ModelCluster, text: string): string[] =>
  [...store].flatMap(([key, { value }]) => (key.includes('/assignments/') && value.includes(text) ? key : [])).sort();

/** Reads the store as a new controller does, here with each assignment before its run spec. */
function restart(cluster: ModelCluster): void {
  cluster.tables = emptyTables(clusterId);
  for (const [key, stored] of [...cluster.store].sort(([a], [b]) => (a < b ? 1 : -1)))
    putParsed(cluster.tables, parseEntry(clusterId, { key, ...stored, lease: '1' }) ?? assert.fail(key));
}

test('a revision is in the store and in memory once for each node, until its last instance there has ended', () => {
  const cluster = clusterWith(web('first'));
  assert.deepEqual(
    holders(cluster, 'first').map((key) => key.split('/').slice(4, 7).join('/')),
    ['a/_specs/web', 'b/_specs/web'],
  );
  const runs = cluster.assignments('web').map(({ run }) => run);
  assert.deepEqual([runs.length, new Set(runs).size, runs[0]?.files?.[0]?.content], [6, 2, 'first']);
  cluster.put('service', web('second'));
  cluster.settle(200, () => assert.deepEqual([...cluster.tables.invalid.keys()], []));
  assert.deepEqual([holders(cluster, 'first').length, holders(cluster, 'second').length], [0, 2]);
  cluster.delete(cluster.key('service', 'web'));
  cluster.settle();
  assert.deepEqual(holders(cluster, ''), []);
});

test('an assignment is not written if its run spec was deleted after the plan', () => {
  const cluster = clusterWith(web('first', 2));
  cluster.put('service', web('first', 3));
  const create = cluster.plan().actions.find(({ kind }) => kind === 'instance_create') ?? assert.fail();
  for (const key of holders(cluster, 'first')) cluster.delete(key);
  assert.equal(cluster.apply(create), false);
});

test('a run spec that is deleted or edited by hand is written again, and no instance changes', () => {
  const cluster = clusterWith(web('first'));
  const before = cluster.instances('web');
  const keys = holders(cluster, 'first');
  const [deleted = '', edited = ''] = keys;
  cluster.delete(deleted);
  cluster.putText(edited, cluster.store.get(edited)?.value.replace('first', 'other') ?? '');
  cluster.settle();
  assert.deepEqual([holders(cluster, 'first'), cluster.instances('web')], [keys, before]);
});

test('a new controller leaves the assignments of a lost run spec alone, and repairs all once one of them is deleted', () => {
  const cluster = clusterWith(web('first'));
  const before = cluster.instances('web');
  const keys = holders(cluster, 'first');
  cluster.delete(keys[0] ?? '');
  restart(cluster);
  cluster.settle();
  const invalid = [...cluster.tables.invalid.keys()];
  assert.deepEqual([invalid.length, cluster.instances('web')], [3, before]);
  assert.match(
    cluster.status('web')?.conditions[0]?.message ?? '',
    /names the run spec .*, which is missing; delete the assignment/,
  );
  cluster.delete(invalid[0] ?? '');
  cluster.settle();
  assert.deepEqual(
    [cluster.tables.invalid.size, holders(cluster, 'first'), cluster.instances('web')],
    [0, keys, before],
  );
});

test('the run spec of an invalid assignment stays', () => {
  const cluster = clusterWith(web('first', 1));
  cluster.putText(holders(cluster, 'instance_id')[0] ?? '', '{}');
  cluster.settle();
  assert.equal(holders(cluster, 'first').length, 1);
});

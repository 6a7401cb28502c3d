// Which databases the record of a slot and its assignments expect.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { KnownDatabase, ServiceInstance, Volume } from '#model/core/generated.ts';
import { MovingCluster, serviceWith } from '#plan/moves/testing/moving-cluster.ts';
import { startingWithout, withoutCopies } from './copies.ts';
import { acceptingNextDatabase, acceptingRestoredDatabases, awaitsMadeDecision } from './database-ids.ts';
import { reportedDataWrites } from './placement.ts';

const first = { id: 'postgres.1', volume: 'data', path: '/data' };
const second = { id: 'postgres.2', volume: 'other', path: '/other' };

const recordOf = ({ tables }: MovingCluster): Volume => tables.volumes.get('db')?.get('0')?.record ?? assert.fail();
const expected = (cluster: MovingCluster) => cluster.assignments('db')[0]?.databases;

function report(cluster: MovingCluster, databases: KnownDatabase[]): void {
  const { tables } = cluster;
  const [assignment = assert.fail()] = tables.assignments.get('db')?.values() ?? [];
  const [before = assert.fail()] = tables.instances.get('db')?.values() ?? [];
  const after = { ...before.record, copies: { data: 'copy' }, databases };
  const writes = reportedDataWrites(tables, { assignment, before, after }, cluster.nowMs);
  if (writes.length > 0)
    cluster.apply({ kind: 'report_copy', key: before.key, reason: 'reported', writes, guards: [] });
}

function started(): MovingCluster {
  const cluster = new MovingCluster(['a', 'b']);
  cluster.deploy(serviceWith('db', ['data']));
  report(cluster, [first]);
  cluster.open();
  return cluster;
}

test('the next instance expects the database of its slot, even without its volume', () => {
  const cluster = started();
  assert.deepEqual(expected(cluster), [first]);
  for (const volumes of [['other'], []]) {
    cluster.deploy(serviceWith('db', volumes));
    assert.deepEqual(
      [cluster.assignments('db')[0]?.run?.volumes?.length ?? 0, expected(cluster)],
      [volumes.length, [first]],
    );
  }
});

test('a decision ends the hold, and only the next instance uses it up', () => {
  const cluster = started();
  const [instance = assert.fail()] = cluster.instances('db');
  const held: ServiceInstance = { ...instance, reason_code: 'database_new' };
  const isReplaced = (): boolean => awaitsMadeDecision(cluster.tables, held, cluster.assignments('db')[0]);
  assert.equal(isReplaced(), false);
  cluster.put('volume', acceptingNextDatabase(recordOf(cluster)), 'db', '0');
  report(cluster, [first]);
  assert.equal(isReplaced(), true);

  cluster.deploy(serviceWith('db', ['other']));
  assert.equal(isReplaced(), false);
  report(cluster, [second]);
  assert.deepEqual(
    [recordOf(cluster).databases, expected(cluster)],
    [
      [first, second],
      [first, second],
    ],
  );
});

test('no report accepts a database in advance', () => {
  const cluster = started();
  report(cluster, [{ id: 'any' }]);
  assert.deepEqual(recordOf(cluster).databases, [first]);
});

test('a user who abandons the missing volume of a database need not accept the new one too', () => {
  const record = { ...recordOf(started()), databases: [second, first] };
  assert.deepEqual(startingWithout(record, ['data']).databases, [second, { id: 'any' }]);
  assert.deepEqual(startingWithout(record, ['cache']).databases, [second, first]);
});

test('a restore accepts a database only in its volumes, and a deleted volume takes its database along', () => {
  const record = recordOf(started());
  assert.deepEqual(acceptingRestoredDatabases(record, ['data']).databases, [first, { id: 'any', volume: 'data' }]);
  assert.equal(withoutCopies(record, ['data']).databases, undefined);
});

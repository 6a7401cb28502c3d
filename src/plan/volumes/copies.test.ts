// Which copies the records, assignments and orders expect.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Assignment, Volume } from '#model/core/generated.ts';
import type { CopyIds } from '#plan/core/node/snapshot.ts';
import { awaitsAbandonedCopy, withoutCopies } from './copies.ts';
import { MovingCluster, serviceWith } from '#plan/moves/testing/moving-cluster.ts';
import { reportedDataWrites } from './placement.ts';
import { RestoringCluster } from '#plan/moves/testing/restoring-cluster.ts';

const recordOf = ({ tables }: Pick<MovingCluster, 'tables'>): Volume =>
  tables.volumes.get('db')?.get('0')?.record ?? assert.fail();
const expectedBy = (cluster: Pick<MovingCluster, 'assignments'>, service: string): Assignment['copies'] =>
  cluster.assignments(service)[0]?.copies;

function report(cluster: MovingCluster, copies: CopyIds): void {
  const { tables } = cluster;
  const [assignment] = tables.assignments.get('db')?.values() ?? [];
  const [before] = tables.instances.get('db')?.values() ?? [];
  assert.ok(assignment && before);
  const writes = reportedDataWrites(tables, { assignment, before, after: { ...before.record, copies } }, cluster.nowMs);
  if (writes.length > 0)
    cluster.apply({ kind: 'report_copy', key: before.key, reason: 'reported', writes, guards: [] });
}

/** db has started on node a. */
function started(): MovingCluster {
  const cluster = new MovingCluster(['a', 'b']);
  cluster.deploy(serviceWith('db', ['data']));
  for (const id of ['any', 'first']) report(cluster, { data: id });
  cluster.open();
  return cluster;
}

test('no report changes a recorded identity, or records one for a volume that the instance does not use', () => {
  const cluster = started();
  report(cluster, { data: 'second', foreign: 'x' });
  assert.deepEqual([recordOf(cluster).copies, expectedBy(cluster, 'db')], [{ data: 'first' }, { data: 'first' }]);
});

test('an instance that still runs on a copy that an operator has abandoned does not record it again', () => {
  const cluster = started();
  cluster.put('volume', withoutCopies(recordOf(cluster), ['data']), 'db', '0');
  report(cluster, { data: 'first' });
  assert.equal(recordOf(cluster).copies, undefined);
});

test('a service that shares the volume needs the same copy, and a change in place keeps it', () => {
  const cluster = started();
  cluster.deploy(serviceWith('cron', ['data']), { ...serviceWith('db', ['data']), drain_s: 7 });
  for (const service of ['cron', 'db']) assert.deepEqual(expectedBy(cluster, service), { data: 'first' });
});

test('a move sends only the recorded copy, and the target must have one afterwards', () => {
  const cluster = started();
  cluster.request('db', 'b');
  cluster.reach('preparing');
  assert.equal(cluster.orders()[0]?.volumes[0]?.copy, 'first');
  cluster.settle();
  assert.deepEqual([cluster.homeOf('db'), expectedBy(cluster, 'db')], ['b', { data: 'any' }]);
  report(cluster, { data: 'second' });
  assert.deepEqual(recordOf(cluster).copies, { data: 'second' });
});

test('a chosen copy becomes current only after the app has stopped on the other one', () => {
  const cluster = started();
  cluster.put('volume', { ...recordOf(cluster), previous_node_id: 'b' }, 'db', '0');
  cluster.asleep.add('a');
  cluster.request('db', 'b', { trigger: 'choose' });
  cluster.settle();
  assert.deepEqual([cluster.moves()[0]?.phase, cluster.homeOf('db')], ['stopping', 'a']);
  cluster.asleep.clear();
  cluster.reach('starting');
  assert.equal(cluster.homeOf('db'), 'b');
});

test('after a restore, the app still needs its copy of a volume that the backup lacks', () => {
  const cluster = new RestoringCluster([serviceWith('db', ['data'])]);
  cluster.put('service', serviceWith('db', ['data', 'media']));
  cluster.settle();
  cluster.put('volume', { ...recordOf(cluster), copies: { data: 'first', media: 'films' } }, 'db', '0');
  cluster.ends = () => undefined;
  cluster.restore();
  cluster.settle();
  const order = cluster.orders().find(({ task }) => task === 'restore') ?? assert.fail();
  const backup = cluster.tables.backups.get('db')?.get('0')?.record ?? assert.fail();
  cluster.put('backup', { ...backup, saved_sources: ['data'] }, 'db', '0');
  cluster.put(
    'volume-order',
    { ...order, status: { step: 'prepare', state: 'done', problem: 'it lacks media' } },
    'n0',
    order.order_id,
  );
  cluster.settle();
  assert.deepEqual(recordOf(cluster).copies, { data: 'any', media: 'films' });
});

test('a report adds that the recorded copy holds a database, and none takes that back', () => {
  const cluster = started();
  for (const id of ['second.db', 'first.db', 'first', 'first.db.db']) report(cluster, { data: id });
  assert.deepEqual([recordOf(cluster).copies, expectedBy(cluster, 'db')], [{ data: 'first.db' }, { data: 'first.db' }]);
});

test('an instance waits for a directory that it only reads until an operator abandons it', () => {
  const cluster = started();
  const [assignment] = cluster.assignments('db');
  const [instance] = cluster.tables.instances.get('db')?.values() ?? [];
  assert.ok(assignment && instance);
  const isReplaced = (source: string, id: string): boolean =>
    awaitsAbandonedCopy(
      cluster.tables,
      { ...instance.record, reason_code: 'copy_missing', reason_details: { problem: 'missing', volumes: [source] } },
      {
        ...assignment,
        run: { image: 'app', volumes: [{ source, target: '/in', read_only: true }] },
        copies: { [source]: id },
      },
    );
  assert.deepEqual(
    [isReplaced('/srv/media', 'a.b'), isReplaced('/srv/media', 'unchecked'), isReplaced('/var/log', 'a.b')],
    [false, true, true],
  );
});

test('a move does not need the volume of an earlier revision', () => {
  const cluster = started();
  cluster.put(
    'volume',
    { ...recordOf(cluster), sources: ['data', 'old'], copies: { data: 'first', old: 'pruned' } },
    'db',
    '0',
  );
  cluster.request('db', 'b');
  cluster.reach('preparing');
  assert.deepEqual(
    cluster.orders()[0]?.volumes.map(({ copy }) => copy),
    ['first', undefined],
  );
});

test('after a restore on another node, an excluded volume starts empty', () => {
  const cluster = new RestoringCluster([{ ...serviceWith('db', ['data', 'cache']), backup: { exclude: ['cache'] } }]);
  cluster.put('volume', { ...recordOf(cluster), copies: { data: 'first', cache: 'warm' } }, 'db', '0');
  assert.equal(cluster.restore({ to: 'n1' }), undefined);
  cluster.settle();
  assert.deepEqual([cluster.homeOf(), expectedBy(cluster, 'db')], ['n1', { data: 'any' }]);
});

for (const [what, ofService, ofCluster, id] of [
  ['a volume whose lack of backups is only acknowledged', [], ['rows'], 'full'],
  ['an excluded volume that has held a database', ['rows'], [], 'full.db'],
] as const)
  test(`no restore on another node starts ${what} empty`, () => {
    const cluster = new RestoringCluster([
      { ...serviceWith('db', ['data', 'rows']), backup: { exclude: [...ofService] } },
    ]);
    cluster.put('cluster', { ...(cluster.tables.meta?.record ?? assert.fail()), backup: { exclude: [...ofCluster] } });
    cluster.put('volume', { ...recordOf(cluster), copies: { data: 'first', rows: id } }, 'db', '0');
    cluster.settle();
    cluster.ends = () => undefined;
    assert.equal(cluster.restore({ to: 'n1' }), undefined);
    cluster.settle();
    assert.deepEqual(cluster.orders().find(({ task }) => task === 'restore')?.volumes[1], {
      service: 'db',
      source: 'rows',
    });
  });

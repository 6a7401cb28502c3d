import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timestamp } from '#model/core/time.ts';
import { runOf } from '#plan/backups/stack-backups.ts';
import { StackCluster } from '#plan/backups/testing/stack-cluster.ts';
import { chosenAfterLoss, type Listings, stackWarnings } from './stacks.ts';

const failsForDb: StackCluster['ends'] = ({ app, task }) =>
  task === 'backup' && app?.service === 'shop-db' ? 'failed' : 'done';

function chosenIds(cluster: StackCluster, listings: Listings = new Map()): string[] {
  return chosenAfterLoss(cluster.tables, 'shop', listings).map(({ snapshot }) => snapshot);
}

function makeRemote(cluster: StackCluster): void {
  const storage = { type: 's3', location: 'https://s3.example/b' } as const;
  cluster.put('backup-target', { name: 'far', storage, created_at: timestamp(cluster.nowMs) }, 'far');
}

test('after a total loss, a stack gets its last complete backup, unless a slot was saved alone since', () => {
  const cluster = new StackCluster();
  const complete = cluster.newest();
  cluster.ends = failsForDb;
  cluster.backUp();
  assert.deepEqual(chosenIds(cluster), [], 'a directory may have newer backups');

  makeRemote(cluster);
  assert.deepEqual(
    chosenIds(cluster),
    complete.parts.map(({ snapshot }) => snapshot?.id),
  );

  const record = cluster.tables.backups.get('shop-web')?.get('0')?.record ?? assert.fail();
  const alone = { id: 'aaaaaaaa', target: 'far', at: timestamp(cluster.nowMs) };
  cluster.put('backup', { ...record, snapshots: [alone, ...record.snapshots] }, 'shop-web', '0');
  assert.deepEqual(chosenIds(cluster), []);
});

test('if one part has failed for hours, each part gets its newest backup', () => {
  const cluster = new StackCluster();
  cluster.ends = failsForDb;
  cluster.wait(2 * 3600);
  makeRemote(cluster);
  assert.ok(cluster.snapshotsOf('shop-web').every(({ run }) => run));
  assert.deepEqual(chosenIds(cluster), []);
});

test('in a directory, a stack gets the newest run that has all parts, even if the store does not know it', () => {
  const cluster = new StackCluster();
  const saved = (id: string, run: string, minute: number) => ({
    id,
    content: 'dump' as const,
    run: `shop/${run}`,
    at: timestamp(cluster.nowMs + 60_000 * minute),
  });
  const cutAt = (minute: number): Listings =>
    new Map([
      ['shop-db/0', [saved('d2', 'whole', 10), saved('d1', 'early', 5)]],
      ['shop-web/0', [saved('e3', 'cut', minute), saved('e2', 'whole', 10), saved('e1', 'early', 5)]],
    ]);
  assert.deepEqual(chosenIds(cluster, cutAt(15)), ['d2', 'e2']);
  assert.deepEqual(chosenIds(cluster, cutAt(75)), []);
});

test('a stack that is restored from different runs gets a warning with the time between them', () => {
  const cluster = new StackCluster();
  const run = runOf(cluster.newest().record);
  const restored = (service: string, atMs: number, tag: string): void => {
    const snapshot = { id: '4bba301e', at: timestamp(atMs), content: 'dump', run: tag } as const;
    const move = { service, move_id: 'm', slot: 0, to: 'n0', trigger: 'operator', phase: 'done' } as const;
    cluster.put(
      'move',
      { ...move, created_at: timestamp(cluster.nowMs), restore: { parts: [], snapshot } },
      service,
      'm',
    );
  };
  restored('shop-db', cluster.nowMs, run);
  restored('shop-web', cluster.nowMs, run);
  assert.deepEqual(stackWarnings(cluster.tables), []);

  restored('shop-db', cluster.nowMs + 18 * 60_000, 'shop/later');
  assert.match(stackWarnings(cluster.tables).join(), /different backups, 18m apart.*backup restore shop/);
});

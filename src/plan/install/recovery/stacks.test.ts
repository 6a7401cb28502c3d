import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timestamp } from '#model/core/time.ts';
import { runOf } from '#plan/backups/stack-backups.ts';
import { StackCluster } from '#plan/backups/testing/stack-cluster.ts';
import { chosenAfterLoss, stackWarnings } from './stacks.ts';

test('after a total loss, a stack gets its last complete backup, unless a slot was saved alone since', () => {
  const cluster = new StackCluster();
  const complete = cluster.newest();
  cluster.ends = ({ app, task }) => (task === 'backup' && app?.service === 'shop-db' ? 'failed' : 'done');
  cluster.backUp();
  assert.deepEqual(chosenAfterLoss(cluster.tables, 'shop'), [], 'a directory may have newer backups');

  const storage = { type: 's3', location: 'https://s3.example/b' } as const;
  cluster.put('backup-target', { name: 'far', storage, created_at: timestamp(cluster.nowMs) }, 'far');
  assert.deepEqual(
    chosenAfterLoss(cluster.tables, 'shop').map(({ snapshot }) => snapshot),
    complete.parts.map(({ snapshot }) => snapshot?.id),
  );

  const record = cluster.tables.backups.get('shop-web')?.get('0')?.record ?? assert.fail();
  const alone = { id: 'aaaaaaaa', target: 'far', at: timestamp(cluster.nowMs) };
  cluster.put('backup', { ...record, snapshots: [alone, ...record.snapshots] }, 'shop-web', '0');
  assert.deepEqual(chosenAfterLoss(cluster.tables, 'shop'), []);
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

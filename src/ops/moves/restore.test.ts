import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { GrantNeeded } from '#ops/write/grant-requests.ts';
import { cancelActivity } from '#ops/activities/cancel.ts';
import { readRecords } from '#ops/store/read.ts';
import { drainNode } from '#ops/nodes/intent.ts';
import { collect, opContext, putAs, settle } from '#ops/testing/context.ts';
import { putUpdatedService, restoreReaches } from '#ops/testing/restores.ts';
import { readValid } from '#ops/store/change.ts';
import { clusterId } from '#plan/loops/cluster/testing/model-cluster.ts';
import { RestoringCluster, withData } from '#plan/moves/testing/restoring-cluster.ts';
import { restoreBackup, type RestoreInput, restoreRevision } from './restore.ts';

const input = { slots: 'notes', toRevision: '1', confirm: true };

test('a restore that fails leaves the revision as it is', async () => {
  const context = opContext();
  await putUpdatedService(context);
  const restoring = collect(restoreRevision(context, input));
  await restoreReaches(context, 'failed');
  assert.equal((await settle(context, restoring)).result.outcome, 'failed');
  assert.equal((await readValid(context, 'service', ['notes'])).record.run?.image, 'notes:2');
});

test('a restore that lacks some data returns to the revision, and then fails', async () => {
  const context = opContext();
  await putUpdatedService(context);
  const restoring = collect(restoreRevision(context, input));
  await restoreReaches(context, 'done', 'the database shop is left out');
  assert.equal((await settle(context, restoring)).result.outcome, 'failed');
  assert.equal((await readValid(context, 'service', ['notes'])).record.run?.image, 'notes:1');
});

test('a revision that needs a grant starts no restore until the operator has confirmed it', async () => {
  const context = opContext();
  await putUpdatedService(context, { privileged: true });
  const needed = await collect(restoreRevision(context, input)).catch((thrown: unknown) => thrown);
  assert.ok(needed instanceof GrantNeeded);
  assert.deepEqual(await readRecords(context, 'move'), []);
  const restoring = collect(restoreRevision(context, { ...input, confirmed: needed.requests.map(({ id }) => id) }));
  await restoreReaches(context, 'done');
  assert.equal((await settle(context, restoring)).result.outcome, 'done');
  assert.deepEqual((await readValid(context, 'grant', ['notes'])).record.access, needed.requests[0]?.access);
});

test('a drain keeps the record of a cancelled restore', async () => {
  const context = opContext();
  await putUpdatedService(context);
  await restoreBackup(context, { slots: 'notes', confirm: true });
  await cancelActivity(context, { kind: 'move', name: 'notes/0' });
  await restoreReaches(context, 'cancelled');
  await drainNode(context, { node: 'home' });
  assert.deepEqual(
    (await readRecords(context, 'move')).map(({ from, phase }) => [from, phase]),
    [['home', 'cancelled']],
  );
});

test('the question before a restore has the time of the backup, and says if that is uncertain', async () => {
  const context = opContext();
  await putUpdatedService(context);
  const first = '2026-12-01T00:00:00Z';
  const second = '2026-12-02T00:00:00Z';
  const asks = (more: Partial<RestoreInput>, text: string) =>
    assert.rejects(restoreBackup(context, { slots: 'notes', ...more }), ({ message }: Error) => message.includes(text));
  await asks({}, 'its newest backup (time unknown: ');
  const snapshots = [
    { id: 'bbbbbbbb', target: 'far', at: second },
    { id: 'aaaaaaaa', target: 'far', at: first },
  ];
  const slot = {
    service: 'notes',
    slot: '0',
    node_id: 'home',
    sources: ['notes'],
    repository: 'demo-5f0c1a2e/_/notes/0',
  };
  const key = keyOf('demo', 'backup', 'notes', '0');
  const record = { ...slot, created_at: first, saved_at: second, snapshots };
  await putAs(context, key, { ...record, saved_sources: [] });
  await asks({}, `(from ${second} if the directory on home has that one)`);
  await putAs(context, key, record);
  await asks({}, `its newest backup (from ${second})`);
  await asks({ at: '2026-12-01T12:00:00Z' }, `Z (from ${first})`);
  await asks({ snapshot: 'aaaaaaaa' }, `the backup aaaaaaaa (from ${first})`);
  await asks({ snapshot: 'cccccccc' }, 'the backup cccccccc (time unknown)');
  const restore = { backup_at: second, restored_at: '2026-12-03T00:00:00Z', confirmed: true };
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'dev',
    created_at: first,
    restore,
  });
  await asks({}, `(from ${second}, or a later one that the restored cluster does not know)`);
});

test('a backup that ends after the confirmation is not restored in place of the confirmed one', async () => {
  const cluster = new RestoringCluster([withData('db')]);
  const context = { ...opContext(), clusterId };
  const lease = await context.store.leaseGrant(3600);
  for (const [key, { value }] of cluster.store)
    await context.store.transact([], [{ type: 'put', key, value, ...(key.includes('/liveness/') && { lease }) }]);
  const [{ move } = assert.fail()] = (await restoreBackup(context, { slots: 'db', confirm: true })).moves;

  const record = cluster.tables.backups.get('db')?.get('0')?.record ?? assert.fail();
  const later = { id: 'ffffffff', target: 'far', at: '2099-01-01T00:00:00Z' };
  cluster.put('backup', { ...record, snapshots: [later, ...record.snapshots] }, 'db', '0');
  cluster.put('move', move, 'db', move.move_id);
  cluster.ends = () => undefined;
  cluster.settle();
  assert.deepEqual(
    cluster.orders().flatMap(({ snapshot, task }) => (task === 'restore' ? [snapshot] : [])),
    ['4bba301e'],
  );
});

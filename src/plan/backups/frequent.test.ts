import assert from 'node:assert/strict';
import { test } from 'node:test';
import { databaseJobOf } from '#plan/databases/records.ts';
import { isFrequent, withFrequentDefaults } from './frequent.ts';
import { spreadOf } from './stack-backups.ts';
import { frequentCluster, serverNamed, shopService, type StackCluster } from './testing/stack-cluster.ts';

function waitMinutes(cluster: StackCluster, minutes: number): void {
  for (let minute = 0; minute < minutes; minute++) cluster.wait(60);
}

test('a schedule is frequent if its first field names several minutes', () => {
  const crons = ['* * * * *', ' */5 * * * *', '0,30 * * * *', '0-9 3 * * *', '0 * * * *', '5 */2 * * *', '@hourly'];
  assert.deepEqual(
    crons.map((cron) => isFrequent({ cron })),
    [true, true, true, true, false, false, false],
  );
});

test('a retention without hourly gets that for a frequent schedule, and each set field stays', () => {
  const schedule = '* * * * *';
  assert.deepEqual(withFrequentDefaults({ schedule, keep: { daily: 2 } }).keep, { hourly: 24, daily: 2 });
  const chosen = { keep: { hourly: 0 }, verify: '@hourly' };
  assert.deepEqual(withFrequentDefaults({ schedule, ...chosen }), chosen);
  assert.deepEqual(withFrequentDefaults({ keep: { daily: 2 } }), { keep: { daily: 2 }, verify: undefined });
});

test('a backup that takes longer than a minute is overlapped by none, and followed by one', () => {
  const cluster = frequentCluster();
  const before = cluster.backups().length;
  cluster.ends = ({ app }) => (app?.service === 'shop-db' ? undefined : 'done');
  waitMinutes(cluster, 5);
  assert.deepEqual([cluster.backups().length - before, cluster.orders().length], [1, 1]);

  cluster.ends = () => 'done';
  cluster.settle();
  assert.equal(cluster.backups().length - before, 2);
});

test('backups of each minute keep one of each hour, are pruned in batches, and are verified once a day', () => {
  const cluster = frequentCluster();
  const work = { verify: 0, prune: 0 };
  cluster.ends = ({ app, forget = [], task }) => {
    if (app?.service === 'shop-db' && task === 'verify') work.verify++;
    if (app?.service === 'shop-db' && forget.length > 0) work.prune++;
    return 'done';
  };
  for (let hour = 0; hour < 3; hour++) {
    cluster.wait(3600 - 15 * 60);
    waitMinutes(cluster, 15);
  }
  const hours = new Set(cluster.backups().flatMap(({ at, isComplete }) => (isComplete ? at.slice(11, 13) : [])));
  assert.deepEqual([...hours], ['03', '02', '01', '00']);
  assert.ok(cluster.backups().length < 16);
  assert.deepEqual(work, { verify: 0, prune: 2 });

  cluster.wait(86_400);
  waitMinutes(cluster, 3);
  assert.equal(work.verify, 1);
});

test('a shared server that a stack saves each minute is also pruned in batches, and verified daily beside its backups', () => {
  const server = serverNamed('main');
  const web = shopService('web', { databases: [{ server: 'main', env: 'URL' }] });
  const cluster = frequentCluster([
    server.service,
    web,
    databaseJobOf(server, { server: 'main', stack: 'shop', name: 'web' }),
  ]);
  const work = { verify: 0, prune: 0 };
  cluster.ends = ({ app, forget = [], task }) => {
    if (app?.service === 'main' && task === 'verify') work.verify++;
    if (app?.service === 'main' && forget.length > 0) work.prune++;
    return 'done';
  };
  waitMinutes(cluster, 40);
  assert.deepEqual(work, { verify: 0, prune: 1 });

  cluster.ends = ({ task }) => (task === 'verify' ? undefined : 'done');
  cluster.wait(86_400);
  waitMinutes(cluster, 5);
  assert.ok(cluster.newest().isComplete && cluster.nowMs - Date.parse(cluster.newest().at) <= 60_000);

  cluster.ends = () => 'done';
  waitMinutes(cluster, 1);
  const verified = cluster.backups().find(({ parts }) => parts.every(({ snapshot }) => snapshot?.readable_at));
  assert.ok(cluster.nowMs - Date.parse(verified?.at ?? '') < 2 * 86_400_000 && verified?.parts.length === 2);
});

test('a verification that keeps failing is not repeated for each frequent backup', () => {
  const cluster = frequentCluster([shopService('db')]);
  let verifications = 0;
  cluster.ends = ({ task }) => {
    if (task !== 'verify') return 'done';
    verifications++;
    return 'failed';
  };
  cluster.wait(86_400);
  waitMinutes(cluster, 40);
  assert.equal(verifications, 6);
});

test('the daily verification checks all parts of one backup, although newer ones are made meanwhile', () => {
  const cluster = frequentCluster(['db', 'files', 'web'].map((name) => shopService(name)));
  waitMinutes(cluster, 1);
  const runs = new Map<string, string | undefined>();
  const startedMs = new Map<string, number>();
  cluster.ends = ({ app, order_id: id, snapshot, task }) => {
    if (task !== 'verify') return 'done';
    const service = app?.service ?? '';
    runs.set(service, cluster.snapshotsOf(service).find((candidate) => candidate.id === snapshot)?.run);
    return cluster.nowMs - startedMs.getOrInsert(id, cluster.nowMs) > 90_000 ? 'done' : undefined;
  };
  cluster.wait(86_400);
  waitMinutes(cluster, 8);
  assert.deepEqual([runs.size, new Set(runs.values()).size], [3, 1]);
});

test('a slow verification delays no backup at a remote target, and its backup stays until all parts are verified', () => {
  const cluster = frequentCluster();
  const startedMs = new Map<string, number>();
  cluster.ends = ({ order_id: id, task }) =>
    task !== 'verify' || cluster.nowMs - startedMs.getOrInsert(id, cluster.nowMs) > 900_000 ? 'done' : undefined;
  const dueMs = Date.parse(cluster.tables.backups.get('shop-web')?.get('0')?.record.verify_due_at ?? '');
  cluster.wait((dueMs - cluster.nowMs) / 1000 - 120);
  for (let minute = 0; minute < 40; minute++) {
    cluster.wait(60);
    assert.ok(cluster.newest().isComplete && cluster.nowMs - Date.parse(cluster.newest().at) <= 60_000);
  }

  const verified = cluster.backups().filter(({ parts }) => parts.every(({ snapshot }) => snapshot?.readable_at));
  assert.equal(startedMs.size, 2);
  assert.ok(cluster.nowMs - Date.parse(verified[0]?.at ?? '') < 3_600_000);
});

test('in a directory, a backup does not begin during the verification of one of its slots, so its parts stay close', () => {
  const cluster = frequentCluster();
  const target = cluster.tables.backupTargets.get('far')?.record ?? assert.fail();
  cluster.put('backup-target', { ...target, storage: { type: 'directory', location: '/far' } }, 'far');
  const dueMs = Date.parse(cluster.tables.backups.get('shop-web')?.get('0')?.record.verify_due_at ?? '');
  cluster.wait((dueMs - cluster.nowMs) / 1000 - 120);
  cluster.ends = ({ app, task }) => (task === 'verify' && app?.service === 'shop-web' ? undefined : 'done');
  waitMinutes(cluster, 5);
  cluster.ends = () => 'done';
  waitMinutes(cluster, 1);
  assert.ok(cluster.newest().isComplete && Date.parse(cluster.newest().at) > dueMs + 120_000);
  assert.ok(cluster.backups().every((backup) => spreadOf(backup) < 30));
});

test('frequent backups continue within minutes after a long outage of their target', () => {
  const cluster = frequentCluster();
  cluster.ends = () => 'failed';
  for (let turn = 0; turn < 8; turn++) cluster.wait(3600);
  cluster.ends = () => 'done';
  waitMinutes(cluster, 7);
  assert.ok(cluster.newest().isComplete);
});

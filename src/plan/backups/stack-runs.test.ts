import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service, VolumeOrder } from '#model/core/generated.ts';
import { dayMs, timestamp } from '#model/core/time.ts';
import { stackBackupActivity } from '#plan/activities/backups.ts';
import { databaseJobOf } from '#plan/databases/records.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { historyOf } from '#plan/stacks/testing/history.ts';
import { expiriesOf } from './expired.ts';
import { newestWhole, partsOf, runOf, wholeBackupOf } from './stack-backups.ts';
import { keptRuns } from './stack-retention.ts';
import { serverNamed, shopService, StackCluster } from './testing/stack-cluster.ts';

const hourS = 3600;
const failsFor = (service: string) => (order: VolumeOrder) =>
  order.task === 'backup' && order.app?.service === service ? ('failed' as const) : ('done' as const);

test('the schedule saves all slots of a stack in one run, and none alone', () => {
  const cluster = new StackCluster();
  cluster.wait(hourS);

  const runs = cluster.backups();
  assert.deepEqual(
    runs.map(({ isComplete, parts, record }) => [record.trigger, isComplete, parts.length]),
    [
      ['schedule', true, 2],
      ['schedule', true, 2],
    ],
  );
  for (const service of ['shop-db', 'shop-web'])
    assert.deepEqual(
      cluster.snapshotsOf(service).map(({ run }) => run),
      runs.map(({ record }) => runOf(record)),
    );
  assert.match(stackBackupActivity(cluster.tables, cluster.newest().record).message, /not from one instant/);
});

test('runs of a stack follow each other, and one that waits says so', () => {
  const cluster = new StackCluster();
  cluster.ends = () => undefined;
  cluster.backUp();
  cluster.backUp();
  assert.equal(new Set(cluster.orders().map(({ run }) => run)).size, 1);
  assert.match(stackBackupActivity(cluster.tables, cluster.newest().record).message, /an earlier backup/);

  cluster.ends = () => 'done';
  cluster.settle();
  assert.deepEqual(
    cluster
      .backups()
      .map(({ isComplete }) => isComplete)
      .slice(0, 2),
    [true, true],
  );
});

test('while one part keeps failing, the last complete backup stays whole, and retries end up saving only that part', () => {
  const cluster = new StackCluster();
  const complete = runOf(cluster.newest().record);
  cluster.ends = failsFor('shop-db');
  cluster.wait(hourS);
  const { message, state } = stackBackupActivity(cluster.tables, cluster.newest().record);
  assert.deepEqual([state, message], ['failed', 'incomplete: shop-db/0: the disk is full']);

  for (let hour = 0; hour < 12; hour++) cluster.wait(hourS);
  assert.equal(runOf(newestWhole(cluster.tables, 'shop')?.record ?? assert.fail()), complete);
  assert.equal(cluster.snapshotsOf('shop-web').length, 3);
  assert.ok(cluster.backups().length <= 12);

  cluster.put('stack', { stack: 'shop', backup: { schedule: String(24 * hourS) } }, 'shop');
  cluster.settle();
  const newest = cluster.newest().record;
  cluster.wait(2 * hourS);
  assert.equal(cluster.newest().record, newest);
});

test('the retention drops whole runs', () => {
  const cluster = new StackCluster();
  for (let hour = 0; hour < 6; hour++) cluster.wait(hourS);

  assert.deepEqual(
    cluster.backups().map(({ isComplete, record }) => isComplete && record.trigger),
    ['schedule', 'schedule', 'schedule'],
  );
  assert.equal(cluster.snapshotsOf('shop-db').length, 3);
});

test('the retention keeps the backup of a clone that has not got its data yet', () => {
  const cluster = new StackCluster();
  cluster.backUp({ trigger: 'clone' });
  const { record } = cluster.newest();
  const clone = { of: 'shop', backup: runOf(record), awaits_data: true };
  cluster.put('stack', { stack: 'shop-pr-1', clone }, 'shop-pr-1');
  for (let hour = 0; hour < 6; hour++) cluster.wait(hourS);

  assert.equal(cluster.backups().find((backup) => runOf(backup.record) === clone.backup)?.isComplete, true);
});

test('a part on a lost node fails its run, and the other parts keep their schedule', () => {
  const cluster = new StackCluster([shopService('db')]);
  cluster.addNode('n1');
  cluster.put('service', shopService('web', { placement: { constraints: ['node.id==n1'] } }));
  cluster.settle();
  assert.equal(cluster.newest().parts.length, 2);

  cluster.die('n1');
  cluster.wait(600);
  cluster.wait(hourS);
  const failed = cluster.newest().record;
  assert.match(failed.problem ?? '', /^shop-web\/0: the node n1, which has the data, is not alive$/);
  assert.equal(cluster.snapshotsOf('shop-db')[0]?.run, runOf(failed));
  cluster.wait(600);
  assert.equal(cluster.newest().record, failed);
});

test('a run stops an app only at the times of its own schedule', () => {
  const cluster = new StackCluster([
    shopService('db'),
    shopService('web', { backup: { stop: true, schedule: '7200' } }),
  ]);
  const counts = () => ['shop-db', 'shop-web'].map((service) => cluster.snapshotsOf(service)[0]?.run !== undefined);
  const first = cluster.newest().record;
  cluster.wait(hourS);
  assert.deepEqual([cluster.newest().record, counts()], [first, [false, true]]);
  cluster.wait(hourS);
  assert.notEqual(cluster.newest().record, first);
  assert.ok(cluster.newest().isComplete);
});

test("a run has the stack's databases on another server, and never stops that or saves one that it only names", () => {
  const server = serverNamed('main');
  const databases = [{ server: 'main', env: 'DATABASE_URL' }];
  const cluster = new StackCluster([{ ...server.service, backup: { stop: true } }, shopService('web')]);
  cluster.put('service', shopService('web', { databases }));
  assert.deepEqual(
    partsOf(cluster.tables, 'shop').map(({ service }) => service),
    ['shop-web'],
  );

  cluster.put('service', databaseJobOf(server, { server: 'main', stack: 'shop', name: 'web' }));
  const steps: unknown[] = [];
  cluster.ends = ({ step }) => {
    steps.push(step);
    return 'done';
  };
  cluster.backUp();
  const { isComplete, parts, record } = cluster.newest();
  assert.deepEqual([isComplete, parts[0]?.service, parts[0]?.databases], [true, 'main', ['web']]);
  assert.deepEqual([...new Set(steps)], [undefined]);

  const visible = new Map([...cluster.tables.backups].filter(([service]) => service !== 'main'));
  assert.ok(wholeBackupOf({ backups: visible }, record).isComplete);
});

/** Returns a cluster whose stacks `shop` and `blog` have a database on the server `shop-main` of the stack `owner`. */
function withSharedServer(owner?: string): StackCluster {
  const server = serverNamed('shop-main', owner);
  const web = shopService('web', { databases: [{ server: 'shop-main', env: 'URL' }] });
  const cluster = new StackCluster([server.service, web]);
  for (const stack of ['shop', 'blog'])
    cluster.put('service', databaseJobOf(server, { server: 'shop-main', stack, name: 'web' }));
  return cluster;
}

test('the backup of a stack needs only its own databases of a shared server', () => {
  const isCompleteWithout = (missing: string[], owner?: string): boolean => {
    const cluster = withSharedServer(owner);
    cluster.missing = ({ app }) => (app?.service === 'shop-main' ? missing : undefined);
    cluster.ends = ({ app, task }) => (app?.service === 'shop-main' && task === 'verify' ? 'failed' : 'done');
    cluster.backUp();
    assert.match(cluster.tables.backups.get('shop-main')?.get('0')?.record.backup?.problem ?? '', /is incomplete/);
    return cluster.newest().isComplete;
  };

  assert.equal(isCompleteWithout(['app_blog_web', 'manual']), true);
  assert.equal(isCompleteWithout(['app_blog_web', 'app_shop_web']), false);
  assert.equal(isCompleteWithout([]), false);
  assert.equal(isCompleteWithout(['app_blog_web'], 'shop'), true);
  assert.equal(isCompleteWithout(['manual'], 'shop'), false);
});

test('the failed verification of a shared server counts for a stack unless only databases of others do not load', () => {
  const isCompleteAfter = (missing: string[] | undefined): boolean => {
    const cluster = withSharedServer();
    cluster.backUp();
    cluster.missing = () => missing;
    cluster.ends = () => 'failed';
    const request = { service: 'shop-main', slot: '0', request_id: 'a', task: 'verify' } as const;
    cluster.put('backup-request', { ...request, created_at: timestamp(cluster.nowMs) }, 'shop-main', 'a');
    cluster.settle();
    assert.notEqual(cluster.snapshotsOf('shop-main')[0]?.failed_at, undefined);
    return cluster.newest().isComplete;
  };

  assert.deepEqual([['app_blog_web'], ['app_shop_web'], undefined].map(isCompleteAfter), [true, false, false]);
});

test('a damaged part, or one that only a node has reported, makes its backup incomplete', () => {
  for (const flaw of [{ failed_at: '2026-12-01T00:00:00Z' }, { found_at: '2026-12-01T00:00:00Z' }]) {
    const cluster = new StackCluster();
    const record = cluster.tables.backups.get('shop-db')?.get('0')?.record ?? assert.fail();
    cluster.put(
      'backup',
      { ...record, snapshots: record.snapshots.map((snapshot) => ({ ...snapshot, ...flaw })) },
      'shop-db',
      '0',
    );
    assert.equal(newestWhole(cluster.tables, 'shop'), undefined);
  }
});

test('a run does not start while another stack saves their server, so that its parts stay close', () => {
  const server = serverNamed('main');
  const databases = [{ server: 'main', env: 'URL' }];
  const blog = serviceOf('blog-web', { stack: 'blog', databases });
  const cluster = new StackCluster([server.service, shopService('web', { databases }), blog]);
  for (const stack of ['shop', 'blog'])
    cluster.put('service', databaseJobOf(server, { server: 'main', stack, name: 'web' }));

  cluster.ends = () => undefined;
  const request = { stack: 'blog', backup_id: 'aaaaaaaa', trigger: 'user', created_at: cluster.newest().at } as const;
  cluster.put('stack-backup', request, 'blog', request.backup_id);
  cluster.backUp();
  assert.deepEqual(
    cluster.orders().map(({ run }) => run),
    ['blog/aaaaaaaa'],
  );

  cluster.ends = () => 'done';
  cluster.settle();
  assert.ok(cluster.newest().isComplete);
});

test('if a run cannot start, the slots that are due are saved alone', () => {
  const cluster = new StackCluster([shopService('db'), shopService('web'), shopService('old')]);
  cluster.putText(cluster.key('service', 'shop-old'), '{}');
  cluster.wait(hourS);

  assert.match(cluster.newest().record.problem ?? '', /shop-old is invalid/);
  assert.deepEqual([cluster.snapshotsOf('shop-db').length, cluster.snapshotsOf('shop-web').length], [2, 2]);
});

test("the backups that stacks keep of their server leave room in its record for each other's", () => {
  const server = serverNamed('main');
  const cluster = new StackCluster([server.service]);
  const parts = [{ service: 'main', slot: 0, sources: ['main-data'] }];
  const at = timestamp(cluster.nowMs);
  const record = cluster.tables.backups.get('main')?.get('0')?.record ?? assert.fail();

  // The recent backups of a deleted stack stay.
  const runs = Array.from({ length: 990 }, (_, index) => ({ stack: index === 0 ? 'blog' : 'gone', id: `a${index}` }));
  for (const { id, stack } of runs)
    cluster.put(
      'stack-backup',
      { stack, backup_id: id, trigger: 'user', created_at: at, ended_at: at, parts },
      stack,
      id,
    );
  const snapshots = runs.map(({ id, stack }) => ({ id: id.padEnd(8, 'f'), target: 'far', at, run: `${stack}/${id}` }));
  cluster.put('backup', { ...record, snapshots: snapshots.reverse() }, 'main', '0');
  cluster.wait(24 * hourS);

  assert.ok(cluster.snapshotsOf('main').length < 700);
  assert.deepEqual(
    ['blog', 'gone'].map((stack) => newestWhole(cluster.tables, stack)?.record.backup_id),
    ['a0', 'a989'],
  );
});

test('a deployer who names another target does not end the minimum retention of the backups so far', () => {
  const cluster = new StackCluster();
  const target = cluster.tables.backupTargets.get('far')?.record ?? assert.fail();
  cluster.put('backup-target', { ...target, min_retention_days: 7 }, 'far');
  const first = runOf(cluster.newest().record);
  for (let hour = 0; hour < 3; hour++) cluster.wait(hourS);

  cluster.put('stack', { stack: 'shop', backup: { target: 'none', keep: { last: 1 } } }, 'shop');
  cluster.backUp();
  assert.ok(cluster.backups().some(({ isComplete, record }) => isComplete && runOf(record) === first));
});

test('the keep that all services with data share replaces that of their stack', () => {
  const cluster = new StackCluster([shopService('db', { backup: { keep: { last: 2 } } })]);
  cluster.put('stack', { stack: 'shop' }, 'shop');
  for (let day = 0; day < 6; day++) cluster.wait(24 * hourS);
  assert.equal(cluster.snapshotsOf('shop-db').length, 3);
});

/** Creates the stack with no volume, and a database on the server `main`. */
function withOnlyDatabase(more: Partial<Service> = {}): StackCluster {
  const server = serverNamed('main');
  const web = serviceOf('shop-web', { stack: 'shop', databases: [{ server: 'main', env: 'URL' }], ...more });
  return new StackCluster([server.service, web, databaseJobOf(server, { server: 'main', stack: 'shop', name: 'web' })]);
}

function deleteShop(cluster: StackCluster): void {
  for (const { key, record } of cluster.tables.services.values().toArray())
    if (record.stack === 'shop') cluster.delete(key);
  cluster.delete(cluster.key('stack', 'shop'));
}

test('a stack whose only data is an attached database follows its schedule and its retention', () => {
  const cluster = withOnlyDatabase();
  for (let hour = 0; hour < 5; hour++) cluster.wait(hourS);
  assert.deepEqual(
    cluster.backups().map(({ at, isComplete, record }) => [at.slice(11, 13), isComplete, record.trigger]),
    ['05', '04', '03'].map((hour) => [hour, true, 'schedule']),
  );
  assert.deepEqual(withOnlyDatabase({ backup: { enabled: false } }).backups(), []);
});

test('such a stack keeps its schedule while a deployment is under way or paused', () => {
  for (const state of ['verifying', 'paused'] as const) {
    const cluster = withOnlyDatabase();
    const [{ status, version: _version, ...deployment } = assert.fail()] = historyOf({ status: { state } });
    cluster.put('stack', { ...cluster.tables.stacks.get('shop')?.record, stack: 'shop', deployment: 1 }, 'shop');
    cluster.put('deployment', deployment, 'shop', '1');
    cluster.put('deployment-status', status ?? assert.fail(), 'shop', '1');
    // Only the first backup waits for a deployment, and not for a paused one.
    if (state === 'paused') cluster.delete(cluster.key('stack-backup', 'shop', cluster.newest().record.backup_id));

    cluster.wait(hourS);
    assert.equal(cluster.backups()[0]?.at.slice(11, 13), '01', state);
  }
});

test('such a stack retries a failed run a few times, and requests none while its server is lost', () => {
  const cluster = withOnlyDatabase();
  cluster.ends = () => 'failed';
  cluster.wait(hourS);
  for (let minute = 0; minute < 40; minute++) cluster.wait(60);
  assert.equal(cluster.backups().filter(({ isComplete }) => !isComplete).length, 5);

  const last = cluster.newest().record;
  cluster.die('n0');
  for (let hour = 0; hour < 2; hour++) cluster.wait(hourS);
  assert.equal(cluster.newest().record, last);
});

test("if no service has the stack's schedule, runs follow the least frequent one of theirs", () => {
  for (const stop of [false, true]) {
    const cluster = new StackCluster([
      shopService('db', { backup: { schedule: '1800', stop } }),
      shopService('web', { backup: { schedule: '7200', stop } }),
    ]);
    const hours = new Set<string>();
    for (let turn = 0; turn < 8; turn++) {
      cluster.wait(1800);
      if (cluster.newest().isComplete) hours.add(cluster.newest().at.slice(11, 15));
    }
    assert.deepEqual([...hours], ['00:0', '02:0', '04:0']);
  }
});

test('the schedule of one service neither saves nor stops another one, whose stack has turned backups off', () => {
  for (const stop of [false, true]) {
    const cluster = new StackCluster([
      shopService('db', { backup: { enabled: true, schedule: '3600', stop } }),
      shopService('web', { backup: { stop } }),
    ]);
    cluster.put('stack', { stack: 'shop', backup: { enabled: false } }, 'shop');
    const newestOf = (service: string) => cluster.snapshotsOf(service)[0]?.id;
    const [db, web] = [newestOf('shop-db'), newestOf('shop-web')];
    cluster.wait(hourS);
    assert.notEqual(newestOf('shop-db'), db);
    assert.equal(newestOf('shop-web'), web);
  }
});

test('after six months, a deleted stack keeps only its newest backup of a shared server', () => {
  const cluster = withOnlyDatabase();
  cluster.backUp();
  cluster.backUp();
  const runs = cluster.backups().map(({ record }) => runOf(record));
  assert.ok(runs.length > 1);
  const remaining = () => [
    cluster.backups().map(({ record }) => runOf(record)),
    cluster.snapshotsOf('main').flatMap(({ run }) => run ?? []),
  ];
  deleteShop(cluster);
  for (let month = 0; month < 5; month++) cluster.wait(30 * 24 * hourS);
  assert.deepEqual(remaining(), [runs, runs]);

  for (let month = 0; month < 3; month++) cluster.wait(30 * 24 * hourS);
  assert.deepEqual(remaining(), [runs.slice(0, 1), runs.slice(0, 1)]);
});

test('the backups of a deleted stack stay as long as its keep reaches back', () => {
  for (const backup of [{ keep: { monthly: 12 } }, { keep: { last: 12 }, schedule: String(30 * 24 * hourS) }]) {
    const cluster = withOnlyDatabase({ backup });
    for (let month = 0; month < 2; month++) cluster.wait(31 * 24 * hourS);
    const runs = (): string[] => cluster.snapshotsOf('main').flatMap(({ run }) => run ?? []);
    const before = runs();
    assert.equal(before.length, 3);

    deleteShop(cluster);
    for (let month = 0; month < 9; month++) cluster.wait(30 * 24 * hourS);
    assert.deepEqual(runs(), before);
    assert.equal(cluster.backups().filter(({ isComplete }) => isComplete).length, 3);

    for (let month = 0; month < 5; month++) cluster.wait(30 * 24 * hourS);
    assert.deepEqual(runs(), before.slice(0, 1));
  }
});

test('the keep of its services still counts while a stack that is being deleted has only its record', () => {
  const cluster = withOnlyDatabase({ backup: { keep: { last: 5 } } });
  for (let hour = 0; hour < 4; hour++) cluster.wait(hourS);
  cluster.delete(cluster.key('service', 'shop-web'));
  assert.equal(keptRuns(cluster.tables, 'shop', cluster.nowMs).size, 5);
});

test("an operator deletes no backup of a deleted stack's volumes that its keep still reaches", () => {
  const cluster = new StackCluster([shopService('db', { backup: { keep: { monthly: 12 } } })]);
  for (let month = 0; month < 2; month++) cluster.wait(31 * 24 * hourS);
  deleteShop(cluster);
  cluster.wait(270 * 24 * hourS);
  const record = cluster.tables.backups.get('shop-db')?.get('0')?.record ?? assert.fail();
  assert.deepEqual(expiriesOf(cluster.tables, record, cluster.nowMs), []);
});

test('a recent backup of a deleted stack keeps its other parts if one is lost', () => {
  const cluster = new StackCluster();
  const run = runOf(cluster.newest().record);
  deleteShop(cluster);
  const record = cluster.tables.backups.get('shop-web')?.get('0')?.record ?? assert.fail();
  cluster.put('backup', { ...record, snapshots: [] }, 'shop-web', '0');
  assert.deepEqual([...keptRuns(cluster.tables, 'shop', cluster.nowMs)], [run]);
  assert.deepEqual([...keptRuns(cluster.tables, 'shop', cluster.nowMs + 184 * dayMs)], []);
});

test('an operator can delete the old backups of the volumes of a deleted stack, except the newest', () => {
  const cluster = new StackCluster();
  for (let hour = 0; hour < 2; hour++) cluster.wait(hourS);
  deleteShop(cluster);
  const expired = (): string[] => {
    const record = cluster.tables.backups.get('shop-db')?.get('0')?.record ?? assert.fail();
    return expiriesOf(cluster.tables, record, cluster.nowMs).flatMap((expiry) => expiry.expired.forget);
  };
  cluster.wait(180 * 24 * hourS);
  assert.deepEqual(expired(), []);

  cluster.wait(5 * 24 * hourS);
  const [, ...earlier] = cluster.snapshotsOf('shop-db').map(({ id }) => id);
  assert.deepEqual([expired(), earlier.length], [earlier, 2]);
});

test('the backup for a clone is verified only after the clone has had time to restore it', () => {
  const cluster = new StackCluster();
  cluster.put('stack', { stack: 'shop', backup: { enabled: false } }, 'shop');
  const isVerified = (): boolean => cluster.snapshotsOf('shop-web')[0]?.readable_at !== undefined;

  cluster.backUp({ trigger: 'clone' });
  cluster.wait(60);
  assert.equal(isVerified(), false);
  cluster.wait(600);
  assert.equal(isVerified(), true);

  cluster.backUp();
  assert.equal(isVerified(), true);
});

test('a clone every five minutes does not postpone the verification for ever', () => {
  const cluster = new StackCluster();
  cluster.put('stack', { stack: 'shop', backup: { enabled: false } }, 'shop');
  let verifications = 0;
  cluster.ends = ({ app, task }) => {
    if (task === 'verify' && app?.service === 'shop-web') verifications++;
    return 'done';
  };
  for (let clones = 0; clones < 6; clones++) {
    cluster.backUp({ trigger: 'clone' });
    cluster.wait(300);
  }
  assert.equal(verifications, 3);
});

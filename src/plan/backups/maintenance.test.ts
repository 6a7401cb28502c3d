import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { MaintenanceResult } from '#model/backups/backups.ts';
import type { Backup, BackupStorage, ClusterMeta, VolumeOrder } from '#model/core/generated.ts';
import { dayMs, timestamp } from '#model/core/time.ts';
import type { OrderStatus } from '#model/volumes/orders.ts';
import { RestoringCluster, withData } from '#plan/moves/testing/restoring-cluster.ts';
import { dueMsOf, unchecked, withWork } from './damage.ts';
import { expiriesOf, withDeletion } from './expired.ts';
import { agesOf, backupFindings } from './findings.ts';
import { askProblems } from '#plan/explain/testing/ask.ts';
import { choosePart } from '#plan/moves/restore-request.ts';
import { laterSnapshotsOf, unlistedTargets, withoutPlace } from './inherited.ts';
import { foldersAfterRestore } from './repository.ts';

const remote: BackupStorage = { type: 's3', location: 'https://s3.example/b' };
const directory: BackupStorage = { type: 'directory', location: '/far' };
const first = '4bba301e';
const original = 'test-uid00000/_/db/0';
const dayS = 86_400;
const damage = { state: 'failed', problem: 'it is damaged', is_damaged: true, inconclusive: false } as const;

/** It has the readable backup `first`, and keeps only its last backups. */
class Cluster extends RestoringCluster {
  /** The paths and ids that the controller or the node was to delete. */
  forgotten: string[] = [];

  constructor(storage = remote) {
    super([withData('db', { backup: { keep: { last: 1 } } })], 1);
    this.ends = () => undefined;
    this.put('backup', { ...this.record, repository: original }, 'db', '0');
    this.put('backup-target', { name: 'far', storage, created_at: timestamp(0), min_retention_days: 0 }, 'far');
    this.settle();
  }

  get record(): Backup {
    return this.tables.backups.get('db')?.get('0')?.record ?? assert.fail('no record');
  }

  get order(): VolumeOrder {
    return this.orders().find(({ step }) => step !== 'abort') ?? assert.fail('no order');
  }

  get findings(): string[] {
    return backupFindings(this.record, this.nowMs).map(({ reason }) => reason);
  }

  /** What the controller is asked to do itself. */
  get asked(): string[] {
    return [...this.plan().maintenance.values()].map(({ repository, work }) => `${work} ${repository.path}`);
  }

  report(status: Partial<OrderStatus> = {}): void {
    const { order } = this;
    const ended = { ...(order.step && { step: order.step }), state: 'done', ...status } as const;
    this.put('volume-order', { ...order, status: ended }, order.node_id, order.order_id);
    this.settle();
  }

  endMaintenance(result: MaintenanceResult): void {
    const [id = assert.fail('no maintenance')] = this.plan().maintenance.keys();
    this.maintained.set(id, result);
    this.settle();
  }

  /** Ends a backup that has started, and its prune. */
  save(id: string, unknown: string[] = []): void {
    const { forget = [], repository } = this.order;
    const isRemote = repository?.storage.type !== 'directory';
    const snapshot = { id, at: timestamp(this.nowMs), content: 'files' } as const;
    const own = () => this.record.snapshots.filter((snapshot) => snapshot.repository === undefined);
    const snapshots = [
      snapshot,
      ...unknown.map((other) => ({ ...snapshot, id: other })),
      ...own().filter((snapshot) => isRemote || !forget.includes(snapshot.id)),
    ];
    this.report({ snapshot, snapshots: snapshots.map(({ at, id: listed }) => ({ id: listed, at, content: 'files' })) });

    const deleted = this.record.prune?.forget ?? forget;
    this.forgotten.push(...deleted.map((old) => `${repository?.path} ${old}`));
    const staying = own().flatMap((snapshot) => (deleted.includes(snapshot.id) ? [] : snapshot.id));
    for (const prune of this.plan().prunes.keys()) this.pruned.set(prune, { staying });
    this.settle();
  }

  /** As `install --restore`. Returns the path of the slot's new repository. */
  restoreCluster(nonce: string, more: Partial<ClusterMeta['restore']> = {}, { endsListing = true } = {}): string {
    this.pass(60);
    const meta = this.tables.meta?.record ?? assert.fail();
    const now = timestamp(this.nowMs);
    const restore = { backup_at: now, restored_at: now, confirmed: true, ...foldersAfterRestore(meta, nonce) };
    this.put('cluster', { ...meta, restore: { ...restore, ...more } });
    this.settle();
    const listing = this.orders().find(({ maintenance }) => maintenance?.work === 'list');
    if (listing && endsListing) {
      this.put(
        'volume-order',
        { ...listing, status: { state: 'done', damaged: [] } },
        listing.node_id,
        listing.order_id,
      );
      this.settle();
    }
    return `${restore.folder}/_/db/0`;
  }
}

function withFailedCheck(storage = remote): Cluster {
  const cluster = new Cluster(storage);
  cluster.wait(dayS);
  cluster.save('00000001');
  cluster.report(damage);
  return cluster;
}

test('a failed check shows as failed, the controller repairs, and a new backup replaces the damaged one', () => {
  const cluster = withFailedCheck();
  assert.equal(agesOf([cluster.record]).has_backup_failed, true);
  cluster.wait(600);
  assert.deepEqual([cluster.asked, cluster.orders()], [[`repair ${original}`], []]);

  cluster.endMaintenance({ damaged: ['00000001', first] });
  assert.deepEqual(
    [
      cluster.record.snapshots.map((snapshot) => [!!snapshot.failed_at, !!snapshot.readable_at]),
      cluster.findings,
      cluster.order.task,
    ],
    [
      [
        [true, false],
        [true, false],
      ],
      ['backups_damaged'],
      'backup',
    ],
  );

  cluster.save('00000002');
  assert.deepEqual(cluster.asked, [`recheck ${original}`]);
  cluster.endMaintenance({ damaged: [] });
  cluster.report();
  assert.deepEqual([cluster.findings, agesOf([cluster.record]).has_backup_failed], [[], undefined]);
});

test("a node's false report of damage changes no other backup, and the next check waits for an hour", () => {
  const cluster = withFailedCheck();
  cluster.endMaintenance({ damaged: [], isIntact: true });
  cluster.wait(60);
  cluster.report({ ...damage, damaged: [first], deleted: [first] });
  assert.deepEqual([cluster.asked, !!cluster.record.snapshots.at(-1)?.readable_at], [[], true]);
  cluster.wait(3600);
  assert.deepEqual(cluster.asked, [`repair ${original}`]);
});

test('a node repairs its own directory; if that fails, it is a problem, and backups continue', () => {
  const cluster = withFailedCheck(directory);
  assert.deepEqual([cluster.asked, cluster.order.maintenance?.work], [[], 'repair']);
  cluster.report({ state: 'failed', problem: 'that needs restic 0.17 or newer' });
  assert.ok(cluster.findings.includes('backups_not_repaired'));
  assert.deepEqual(cluster.orders(), []);
  cluster.wait(60);
  cluster.report({ damaged: [] });
  assert.deepEqual([cluster.findings, cluster.order.snapshot], [['data_verify_failed'], '00000001']);
});

test('a backup whose restore fails is no longer readable, unless the node was the cause', () => {
  const snapshot = { id: first, at: timestamp(0), content: 'files' } as const;
  for (const inconclusive of [true, false]) {
    const cluster = new Cluster();
    cluster.restore();
    cluster.settle();
    cluster.report({ state: 'failed', problem: 'no', snapshot, inconclusive });
    const [{ failed_at: failedAt, readable_at: readableAt } = assert.fail()] = cluster.record.snapshots;
    assert.deepEqual([!!readableAt, !!failedAt, cluster.asked], [inconclusive, !inconclusive, []]);
  }
});

test('a restore of the undamaged files waits for the repair that a failed restore has started', () => {
  const cluster = new Cluster();
  cluster.restore({ as: 'whole' });
  cluster.settle();
  cluster.report(damage);
  cluster.restore({ as: 'rest', skips_damaged: true });
  cluster.settle();
  assert.throws(() => cluster.order, /no order/);
  cluster.endMaintenance({ damaged: [first] });
  assert.deepEqual([cluster.order.skips_damaged, cluster.order.snapshot], [true, first]);
});

test('a restore of another backup interrupts a repair, which would replace its packs', () => {
  const cluster = withFailedCheck();
  cluster.restore({ as: 'earlier', snapshot: first });
  cluster.settle();
  assert.deepEqual([cluster.order.snapshot, cluster.asked], [first, []]);
  cluster.cancel();
  cluster.settle();
  assert.deepEqual(cluster.asked, [`repair ${original}`]);
});

test('a restore of the undamaged files waits neither in a drill, which repairs nothing, nor for a deletion', () => {
  const drill = new Cluster();
  drill.restoreCluster('aaaaaaaa', { is_drill: true });
  drill.restore({ as: 'whole' });
  drill.settle();
  drill.report(damage);
  assert.deepEqual(drill.asked, []);

  const deleting = new Cluster();
  const place = { target: 'far', repository: original };
  deleting.put('backup', withWork(deleting.record, 'delete_damaged', place, deleting.nowMs), 'db', '0');
  for (const cluster of [drill, deleting]) {
    cluster.restore({ as: 'rest', skips_damaged: true });
    cluster.settle();
    assert.equal(cluster.order.skips_damaged, true);
  }
});

test('a repair that keeps failing downloads the repository only once a day', () => {
  const cluster = withFailedCheck();
  const [work = assert.fail()] = cluster.record.maintenance ?? [];
  cluster.put('backup', { ...cluster.record, maintenance: [{ ...work, failures: 20 }] }, 'db', '0');
  cluster.endMaintenance({ problem: 'that needs restic 0.17 or newer' });
  const [retry = assert.fail()] = cluster.record.maintenance ?? [];
  assert.equal(Math.round((dueMsOf(retry) - cluster.nowMs) / 3_600_000), 24);
});

test('the repairs that one node has caused run in turn, and delay none of another node', () => {
  const cluster = new Cluster();
  for (const [slot, node] of Object.entries({ 1: 'hostile', 2: 'hostile', 3: 'other' })) {
    const place = { target: 'far', repository: `test/_/db/${slot}`, node_id: node };
    const record = { ...cluster.record, slot, repository: place.repository };
    cluster.put('backup', withWork(record, 'repair', place, cluster.nowMs), 'db', slot);
  }
  assert.deepEqual(cluster.asked, ['repair test/_/db/1', 'repair test/_/db/3']);
});

test('a backup that a controller has missed at its target is a critical problem, until the next backup', () => {
  const cluster = new Cluster();
  const controller = {
    controller_id: 'c1',
    name: 'c1',
    api: [],
    ca_ids: [],
    master_key_ids: [],
    endpoints: [],
    node_addresses: [],
    version: '1',
    lost_backups: [first],
  };
  cluster.put('controller', controller, 'c1');
  const severities = () =>
    askProblems(cluster).flatMap(({ reason, severity }) => (reason === 'backup_lost' ? severity : []));
  assert.deepEqual(severities(), ['critical']);

  cluster.wait(dayS);
  cluster.save('00000001');
  assert.deepEqual(severities(), []);
});

test('a backup that its node has missed in a directory is a critical problem, and no other node can claim that', () => {
  const cluster = new Cluster(directory);
  cluster.addNode('n1');
  for (const [id, expected] of [
    ['n1', []],
    ['n0', ['critical']],
  ] as const) {
    cluster.put('node', { ...(cluster.node(id) ?? assert.fail()), lost_backups: [first] });
    const lost = askProblems(cluster).filter(({ reason }) => reason === 'backup_lost');
    assert.deepEqual(
      lost.map(({ severity }) => severity),
      expected,
    );
  }
});

test('a restored cluster lists the later backups at once, and takes none of them for its newest', () => {
  const cluster = new Cluster();
  cluster.restoreCluster('aaaaaaaa', {}, { endsListing: false });
  assert.deepEqual([cluster.order.maintenance?.work, cluster.order.repository?.path], ['list', original]);

  const [recorded = assert.fail()] = cluster.record.snapshots;
  const later = { id: 'f0f0f0f0', at: timestamp(cluster.nowMs - 1000), content: 'files' } as const;
  cluster.report({ damaged: [], snapshots: [later, { ...later, id: first, at: recorded.at }] });
  assert.partialDeepStrictEqual(laterSnapshotsOf(cluster.record), [{ ...later, target: 'far', repository: original }]);
  assert.deepEqual([laterSnapshotsOf(cluster.record).length, cluster.record.snapshots], [1, [recorded]]);
  assert.deepEqual(laterSnapshotsOf(withoutPlace(cluster.record, { target: 'far', repository: original })), []);

  cluster.wait(dayS);
  cluster.save('00000001');
  assert.deepEqual(laterSnapshotsOf(cluster.record), []);
});

test('a restored cluster lists each target, and an operator restores the newest backup of any', () => {
  const cluster = new Cluster();
  const targets = ['far', 'other', 'unused'];
  for (const name of targets.slice(1))
    cluster.put('backup-target', { name, storage: remote, created_at: timestamp(1000) }, name);
  cluster.restoreCluster('aaaaaaaa', {}, { endsListing: false });

  const laterBy = (id: string, ageMs: number) => ({
    id,
    at: timestamp(cluster.nowMs - ageMs),
    content: 'files' as const,
  });
  cluster.report({ damaged: [], snapshots: [laterBy('f0f0f0f0', 5000)] });
  assert.deepEqual(unlistedTargets(cluster.record, targets), ['other', 'unused']);
  cluster.report({ damaged: [], snapshots: [laterBy('0a0a0a0a', 1000)] });
  cluster.report({ damaged: [] });
  assert.deepEqual(unlistedTargets(cluster.record, targets), []);
  assert.deepEqual(
    laterSnapshotsOf(cluster.record).map(({ id, target }) => `${target} ${id}`),
    ['other 0a0a0a0a', 'far f0f0f0f0'],
  );

  const service = cluster.tables.services.get('db')?.record ?? assert.fail();
  const subject = { hasSavedSource: true, isRequested: true, service, slot: 0, sources: ['data'] };
  for (const [trigger, target] of [
    ['operator', 'other'],
    ['recover', 'far'],
  ] as const)
    assert.partialDeepStrictEqual(choosePart(cluster.tables, { service: 'db', slot: 0, trigger }, subject), { target });

  cluster.wait(dayS);
  cluster.save('00000001');
  assert.deepEqual(
    cluster.record.maintenance?.map(({ target }) => target),
    ['far', 'other'],
  );
});

test('a listing that finds no backup at all does not show that there are no later ones', () => {
  const cluster = new Cluster(directory);
  cluster.restoreCluster('aaaaaaaa');
  assert.deepEqual([cluster.record.maintenance ?? [], cluster.record.later_snapshots], [[], undefined]);
});

test('a restored cluster does not finish a backup that the original had started', () => {
  const cluster = new Cluster(directory);
  cluster.wait(dayS);
  assert.equal(cluster.order.repository?.path, original);
  const own = cluster.restoreCluster('aaaaaaaa');
  assert.deepEqual(
    cluster.orders().map(({ repository }) => repository?.path),
    [own],
  );
});

test('the first backup after two restores lists the repositories of both earlier clusters', () => {
  const cluster = new Cluster();
  const second = cluster.restoreCluster('aaaaaaaa');
  cluster.restoreCluster('bbbbbbbb');
  cluster.wait(dayS);
  cluster.save('00000001');
  assert.deepEqual(
    cluster.record.maintenance?.map(({ repository, work }) => `${work} ${repository}`),
    [`list ${original}`, `list ${second}`],
  );
});

test('two clusters that are restored from one backup write and delete only in repositories of their own', () => {
  for (const [nonce, storage] of Object.entries({ aaaaaaaa: remote, bbbbbbbb: directory })) {
    const cluster = new Cluster(storage);
    const own = cluster.restoreCluster(nonce);
    cluster.wait(dayS);
    cluster.save('00000001');
    const list = cluster.orders().find(({ maintenance }) => maintenance) ?? assert.fail('no list');
    assert.deepEqual([list.maintenance?.work, list.repository?.path], ['list', original]);
    const found = { id: 'f0f0f0f0', at: timestamp(cluster.nowMs + 1e9), content: 'files' } as const;
    cluster.put(
      'volume-order',
      { ...list, status: { state: 'done', damaged: [], snapshots: [found] } },
      'n0',
      list.order_id,
    );
    cluster.settle();
    for (const id of ['00000002', '00000003']) {
      cluster.report();
      cluster.wait(dayS);
      cluster.save(id);
    }
    assert.deepEqual(cluster.forgotten, [`${own} 00000001`]);
    assert.deepEqual(
      cluster.record.snapshots.map(({ id, repository = own }) => `${repository} ${id}`),
      [`${own} 00000003`, `${own} 00000002`, `${original} f0f0f0f0`, `${original} ${first}`],
    );
    assert.equal(cluster.record.backup?.warning, undefined);
  }
});

test('a cluster that is restored twice reads each backup from the repository that has it', () => {
  const cluster = new Cluster();
  const second = cluster.restoreCluster('aaaaaaaa');
  cluster.wait(dayS);
  cluster.save('00000001');
  while (cluster.orders().length > 0) cluster.report({ damaged: [] });
  cluster.restoreCluster('bbbbbbbb');
  const paths = [undefined, first, 'f0f0f0f0'].map((snapshot, at) => {
    cluster.restore({ snapshot, as: `copy-${at}` });
    cluster.settle();
    const path = cluster.order.repository?.path;
    cluster.cancel();
    cluster.settle();
    return path;
  });
  assert.deepEqual(paths, [second, original, second]);
});

test('a deletion of inherited backups is not retried, and no restored copy carries it out', () => {
  const cluster = new Cluster();
  cluster.restoreCluster('aaaaaaaa');
  const request = (): void => {
    const place = { target: 'far', repository: original };
    cluster.put('backup', withWork(cluster.record, 'delete_inherited', place, cluster.nowMs), 'db', '0');
    cluster.settle();
  };
  request();
  cluster.endMaintenance({ problem: 'another cluster still uses the repository' });
  cluster.wait(3600);
  assert.deepEqual(cluster.asked, []);

  request();
  cluster.restoreCluster('bbbbbbbb');
  assert.deepEqual([cluster.asked, cluster.record.snapshots.length], [[], 1]);

  request();
  cluster.endMaintenance({ damaged: [] });
  assert.deepEqual(cluster.record.snapshots, []);
});

/** Saves and checks the next backup. `unknown`: snapshots that have appeared in the repository. */
function saveNext(cluster: Cluster, id: string, unknown: string[] = [], days = 1): void {
  cluster.wait(days * dayS);
  cluster.save(id, unknown);
  cluster.report();
}

for (const storage of [remote, directory])
  test(`in a ${storage.type} target, the backups of a copy with the same records stay until it is silent for long`, () => {
    const cluster = new Cluster(storage);
    for (const day of [1, 2, 3, 4]) saveNext(cluster, `0000000${day}`, [`cccccc0${day}`]);
    assert.deepEqual([cluster.forgotten, cluster.findings], [[], ['backups_shared']]);

    for (const day of [5, 6, 7]) saveNext(cluster, `0000000${day}`);
    assert.deepEqual([cluster.forgotten, cluster.findings], [[`${original} 00000005`], []]);

    saveNext(cluster, '00000008', [], 90);
    assert.deepEqual(
      cluster.record.snapshots.map(({ id }) => id),
      ['00000008', '00000007'],
    );
  });

test('the snapshot of a failed attempt is not taken for that of another cluster', () => {
  const cluster = new Cluster();
  cluster.wait(dayS);
  cluster.report({ state: 'failed', problem: 'the hook backup.after has failed' });
  saveNext(cluster, '00000001', ['ffffffff']);
  saveNext(cluster, '00000002');
  assert.deepEqual([cluster.forgotten, cluster.findings], [[`${original} ${first}`], []]);
});

/** It has four readable backups of the last hours, and a retention of one. Its next backup is due in a day. */
function withLoweredRetention(storage = remote): Cluster {
  const cluster = new Cluster(storage);
  const snapshots = [4, 3, 2, 1].map((number, age) => {
    const at = timestamp(cluster.nowMs - age * 3_600_000);
    return { id: `0000000${number}`, target: 'far', at, readable_at: at };
  });
  cluster.put('backup', { ...cluster.record, snapshots }, 'db', '0');
  cluster.settle();
  return cluster;
}

/** As `backup delete --expired`. */
function requestDeletion(cluster: Cluster): void {
  const [expiry = assert.fail('nothing has expired')] = expiriesOf(cluster.tables, cluster.record, cluster.nowMs);
  cluster.put('backup', withDeletion(cluster.record, expiry, cluster.nowMs), 'db', '0');
  cluster.settle();
}

const idsIn = ({ record }: Cluster): string[] => record.snapshots.map(({ id }) => id);

test('after a failed backup, a lower retention deletes nothing until an operator applies it', () => {
  for (const storage of [remote, directory]) {
    const cluster = withLoweredRetention(storage);
    cluster.wait(dayS);
    cluster.report({ state: 'failed', problem: 'no space left on device' });
    assert.deepEqual([idsIn(cluster).length, cluster.asked, cluster.orders()], [4, [], []]);

    requestDeletion(cluster);
    const [work] = storage === remote ? cluster.plan().maintenance.values() : [cluster.order.maintenance];
    assert.deepEqual(work?.expired, { saved: '00000004', forget: ['00000003', '00000002', '00000001'] });
    if (storage === remote) cluster.endMaintenance({ damaged: [] });
    else cluster.report({ damaged: [], deleted: ['00000004'] });
    assert.deepEqual(idsIn(cluster), ['00000004']);
  }
});

test('without a new backup, the last readable one, the minimum retention and those of a second writer stay', () => {
  const cluster = withLoweredRetention();
  const { record } = cluster;
  const expired = (change: Partial<Backup>) =>
    expiriesOf(cluster.tables, { ...record, ...change }, cluster.nowMs).flatMap((expiry) => expiry.expired.forget);
  const [newest = assert.fail(), ...earlier] = record.snapshots;

  assert.deepEqual(expired({ snapshots: [unchecked(newest), ...earlier] }), ['00000002', '00000001']);
  assert.deepEqual(expired({ snapshots: [{ ...newest, failed_at: newest.at }, ...earlier] }), ['00000002', '00000001']);
  assert.deepEqual(expired({ second_writer_at: newest.at }), []);
  assert.deepEqual(expired({ service: 'deleted' }), []);

  const daily = record.snapshots.map((backup, age) => ({ ...backup, at: timestamp(cluster.nowMs - age * dayMs) }));
  cluster.put(
    'backup-target',
    { name: 'far', storage: remote, created_at: timestamp(0), min_retention_days: 3 },
    'far',
  );
  assert.deepEqual(expired({ snapshots: daily }), ['00000001']);
});

test('no backup starts while a deletion has left the index stale, and that deletion is retried until it succeeds', () => {
  const cluster = withLoweredRetention();
  requestDeletion(cluster);
  cluster.endMaintenance({ problem: 'the target is full', isIndexStale: true });
  cluster.wait(dayS);
  cluster.endMaintenance({ problem: 'the target is unreachable' });
  assert.deepEqual([cluster.orders(), cluster.record.obstacle], [[], 'the target is unreachable']);

  requestDeletion(cluster);
  cluster.endMaintenance({ problem: 'the target is unreachable' });
  assert.deepEqual(cluster.orders(), []);
  cluster.wait(3600);
  cluster.endMaintenance({ damaged: [] });
  assert.deepEqual([idsIn(cluster), cluster.order.task], [['00000004'], 'backup']);
});

test('any other failed deletion is not retried, and delays no backup', () => {
  const cluster = withLoweredRetention();
  requestDeletion(cluster);
  cluster.endMaintenance({ problem: 'the target refuses to delete' });
  cluster.wait(dayS);
  assert.deepEqual([cluster.asked, cluster.order.task], [[], 'backup']);
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { PruneResult } from '#model/backups/backups.ts';
import type { Backup, BackupRequest, BackupTarget, Service, VolumeOrder } from '#model/core/generated.ts';
import type { OrderStatus } from '#model/volumes/orders.ts';
import { volumeAt } from '#model/volumes/slot-volumes.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { workloadOfService } from '#plan/grants/grants.ts';
import { nothingReserved } from '#plan/grants/reserved.ts';
import { clusterId, ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { agesOf, backupFindings } from '#plan/backups/findings.ts';
import { volumeRows } from '#plan/explain/usage/volume-rows.ts';
import { askProblems, askWhy } from '#plan/explain/testing/ask.ts';
import { isSameApp } from './dumps.ts';
import { backupEvents } from './findings.ts';
import { surplusSnapshots } from './retention.ts';
import { backupSettingsOf, copiesChangingFiles } from './settings.ts';

const hourS = 3600;
const run = { image: 'app:1', volumes: [{ source: 'data', target: '/data' }] };

class Cluster extends ModelCluster {
  events: string[] = [];
  #saved = 0;

  constructor(more: Partial<Service> = {}) {
    super();
    this.addNode('n1');
    this.addTarget('far');
    this.put('service', serviceOf('db', { run, backup: { schedule: String(hourS) }, ...more }));
    this.run();
  }

  addTarget(name: string, more: Partial<BackupTarget> = {}): void {
    this.put(
      'backup-target',
      { name, storage: { type: 'directory', location: `/${name}` }, created_at: timestamp(this.nowMs), ...more },
      name,
    );
  }

  run(seconds = 0): void {
    this.pass(seconds);
    for (const action of this.plan().actions)
      if (action.kind === 'backup_advance')
        this.events.push(...backupEvents({ action, tables: this.tables }).map(({ message }) => message));
    this.settle();
  }

  orders(): VolumeOrder[] {
    return [...this.tables.orders.values()].flatMap((row) => [...row.values()].map(({ record }) => record));
  }

  tasks(): string[] {
    return this.orders().map(({ step, task }) => (step ? `${task}:${step}` : task));
  }

  record(service = 'db'): Backup {
    return this.tables.backups.get(service)?.get('0')?.record ?? assert.fail('no record');
  }

  /** The agent ends the step of the first order. */
  report(more: Partial<OrderStatus> = {}): void {
    const [order = assert.fail('no order')] = this.orders();
    const saves = order.task === 'backup' && more.state !== 'failed' && (order.step ?? 'final') === 'final';
    const snapshot = saves && {
      id: String(++this.#saved).padStart(8, '0'),
      at: timestamp(this.nowMs),
      content: order.content ?? 'files',
    };
    const status: OrderStatus = {
      ...(order.step && { step: order.step }),
      state: 'done',
      opened: true,
      ...(snapshot && { snapshot }),
      ...more,
    };
    this.put('volume-order', { ...order, status }, order.node_id, order.order_id);
    this.run();
  }

  finish(): void {
    while (this.orders().length > 0) this.report();
  }

  request(id: string, more: Partial<BackupRequest> = {}): () => BackupRequest['results'] {
    const record: BackupRequest = {
      service: 'db',
      request_id: id,
      task: 'backup',
      created_at: timestamp(this.nowMs),
      ...more,
    };
    this.put('backup-request', record, record.service, id);
    this.run();
    return () => {
      const { ended_at: endedAt, results } = this.tables.backupRequests.get(record.service)?.get(id)?.record ?? {};
      return endedAt === undefined ? undefined : results;
    };
  }

  /** Those that send an alert. */
  problems(of = 'backup/'): string[] {
    const found = askProblems(this);
    return found
      .filter(({ severity, subject }) => severity !== 'notice' && subject.startsWith(of))
      .map(({ reason }) => reason);
  }
}

test("an image's volume is listed as not backed up while it is empty, and is backed up once it has data", () => {
  const cluster = new Cluster({ run: { image: 'app:1', image_volumes: 'shop_db' } });
  const source = volumeAt('shop_db', '/data');
  const row = () => volumeRows(cluster.tables, new Map([['n1', [{ source, is_own: true }]]]))[0];
  assert.deepEqual(
    [cluster.tasks(), cluster.problems(), row()?.no_backups],
    [[], [], 'its node has found no data in it yet'],
  );
  const now = timestamp(cluster.nowMs);
  const id = cluster.instances('db')[0]?.instance_id ?? '';
  const written = { has_image_volumes: true, written_volumes: [source] };
  cluster.put(
    'instance-report',
    { state: 'ready', container_id: 'abcdef123456', reported_at: now, ...written },
    'n1',
    'db',
    id,
  );
  cluster.put('node-report', { last_heartbeat: now }, 'n1');
  cluster.copyReports();
  cluster.run();
  assert.deepEqual(cluster.orders()[0]?.volumes, [{ source, service: 'db' }]);
  cluster.report();
  assert.deepEqual([row()?.no_backups, !!row()?.backup_at], [undefined, true]);
});

test('each volume that no schedule backs up says why', () => {
  const volumes = [
    ...['data', 'cache', '/srv/media'].map((source, at) => ({ source, target: `/${at}` })),
    { source: 'fonts', target: '/fonts', read_only: true },
  ];
  const cluster = new Cluster({ run: { image: 'app:1', volumes }, backup: { exclude: ['cache'] } });
  const { access, spec = '' } = workloadOfService(
    cluster.tables.services.get('db')?.record ?? assert.fail(),
    nothingReserved,
  );
  cluster.put('grant', { service: 'db', access, spec_sha256: spec });
  cluster.run();
  const reports = new Map([['n1', [{ source: 'left', is_own: true }]]]);
  const reasons = () =>
    Object.fromEntries(volumeRows(cluster.tables, reports).map((row) => [row.volume, row.no_backups]));
  assert.deepEqual(reasons(), {
    '/srv/media': 'it is a bind mount, which is backed up only on request',
    cache: 'it is excluded from backups',
    data: undefined,
    fonts: 'it is only read, or is not the current copy of any service',
    left: 'no service uses it',
  });
  cluster.delete(cluster.key('backup-target', 'far'));
  assert.equal(reasons()['data'], 'the cluster has no backup target');
});

test('a new slot is backed up at once, and its backup counts as verified only after its own order', () => {
  const cluster = new Cluster();
  const [order] = cluster.orders();
  assert.deepEqual(
    [order?.content, order?.volumes, order?.repository?.path],
    ['dump', [{ source: 'data', service: 'db' }], 'test-uid00000/_/db/0'],
  );
  cluster.report();
  const ages = () => volumeRows(cluster.tables, new Map()).map((row) => [!!row.backup_at, !!row.verified_backup_at]);
  assert.deepEqual([cluster.tasks(), cluster.orders()[0]?.snapshot, ages()], [['verify'], '00000001', [[true, false]]]);
  cluster.report();
  assert.deepEqual([cluster.tasks(), ages(), cluster.problems()], [[], [[true, true]], []]);
  assert.deepEqual(cluster.events, ['saved the backup 00000001 of db/0', 'verified the backup 00000001 of db/0']);
});

test('data without a target is one problem; with the first target, its volumes are backed up, and a bind mount is reported', () => {
  const cluster = new Cluster({ backup: { enabled: false } });
  cluster.delete(cluster.key('backup-target', 'far'));
  const volumes = [
    { source: 'config', target: '/config' },
    { source: '/srv/media', target: '/media' },
  ];
  const films = serviceOf('films', { run: { ...run, volumes } });
  const { access, spec } = workloadOfService(films, nothingReserved);
  cluster.put('grant', { service: 'films', access, spec_sha256: spec });
  for (const service of [films, serviceOf('db', { run })]) cluster.put('service', service);
  cluster.run(2 * hourS);
  assert.deepEqual([cluster.problems('cluster'), cluster.problems()], [['no_backup_target'], []]);
  cluster.addTarget('far');
  cluster.run();
  cluster.finish();
  assert.deepEqual([cluster.record().saved_sources, cluster.record('films').saved_sources], [['data'], ['config']]);
  assert.deepEqual(cluster.problems(), ['bind_mount_no_backup']);
  cluster.put('service', { ...films, backup: { include: ['/srv/media'] } });
  cluster.run();
  cluster.finish();
  assert.deepEqual(
    [cluster.record('films').saved_sources?.toSorted(), cluster.problems()],
    [['/srv/media', 'config'], []],
  );
});

test('the first remote target replaces a directory as the default, and gets a backup at once', () => {
  const cluster = new Cluster();
  cluster.finish();
  cluster.pass(1);
  cluster.addTarget('s3', { storage: { type: 's3', location: 'https://s3.example/bucket' } });
  cluster.run();
  assert.deepEqual(
    cluster.orders().map(({ repository, task }) => [task, repository?.target]),
    [['backup', 's3']],
  );
});

test('the last backup of an excluded volume stays until a later one has that volume', () => {
  const fields = (exclude: string[]) => ({
    run: { ...run, volumes: [...run.volumes, { source: 'junk', target: '/junk' }] },
    backup: { keep: { last: 1 }, exclude },
  });
  const cluster = new Cluster(fields([]));
  const oldestAfterTenDays = (exclude: string[]): number => {
    cluster.finish();
    cluster.put('service', serviceOf('db', fields(exclude)));
    for (let day = 0; day < 10; day++) {
      cluster.run(24 * hourS);
      cluster.finish();
    }
    return Number(cluster.record().snapshots.at(-1)?.id);
  };
  assert.deepEqual([oldestAfterTenDays(['data']), oldestAfterTenDays([])], [1, 15]);
});

test('a backup in which no database opens is only readable, and is not checked again', () => {
  const cluster = new Cluster();
  cluster.report();
  cluster.report({ opened: false });
  const [row] = volumeRows(cluster.tables, new Map());
  assert.deepEqual(
    [!!row?.readable_backup_at, row?.verified_backup_at, cluster.tasks(), cluster.problems()],
    [true, undefined, [], []],
  );
  assert.equal(cluster.events.at(-1), 'the backup 00000001 of db/0 is readable');
  const results = cluster.request('a', { task: 'verify' });
  cluster.report({ opened: false });
  assert.match(results()?.[0]?.warning ?? '', /no database has checked/);
  const named = cluster.request('b', { task: 'verify' });
  cluster.report({ opened: false, problem: 'SQLite cannot open app.db' });
  assert.equal(named()?.[0]?.warning, 'SQLite cannot open app.db');
});

test('a new backup is checked at once, even after a failed check', () => {
  const cluster = new Cluster();
  cluster.report();
  cluster.report({ state: 'failed', problem: 'no directory' });
  cluster.request('a');
  cluster.report();
  assert.deepEqual([cluster.tasks(), cluster.problems()], [['verify'], ['data_verify_failed']]);
});

test("neither a service's keep nor many new backups delete those of the target's minimum retention", () => {
  const cluster = new Cluster({ backup: { schedule: String(24 * hourS), keep: { last: 1 } } });
  cluster.finish();
  for (let day = 2; day <= 9; day++) {
    cluster.run(24 * hourS);
    cluster.finish();
  }
  for (let attack = 0; attack < 10; attack++) {
    cluster.request(`attack-${attack}`);
    cluster.finish();
  }
  assert.deepEqual(
    cluster.record().snapshots.map(({ id }) => Number(id)),
    [19, 18, 9, 8, 7, 6, 5, 4, 3],
  );
});

test('only scheduled backups without a dump or a stop copy changing files', () => {
  const copies = (backup: NonNullable<Service['backup']>, image = 'app:1') =>
    copiesChangingFiles(serviceOf('db', { run: { ...run, image }, backup }), new Cluster().tables);
  assert.deepEqual(
    [copies({}), copies({ before: ['flush'] }), copies({ dump: [] }, 'postgres:17')],
    [true, true, true],
  );
  assert.deepEqual(
    [
      copies({ stop: true }),
      copies({ enabled: false }),
      copies({ dump: ['export'], load: ['import'] }),
      copies({}, 'postgres:17'),
    ],
    [false, false, false, false],
  );
  assert.ok(copies({ dump: ['pg_dumpall'] }, 'postgres:17'), 'a restore can not use a dump without a load');
});

test('missed times of a schedule give one backup, and verification follows its own schedule', () => {
  const cluster = new Cluster({ backup: { schedule: String(hourS), verify: String(24 * hourS) } });
  cluster.finish();
  cluster.run(hourS / 2);
  assert.deepEqual(cluster.tasks(), []);
  cluster.run(5 * hourS);
  cluster.finish();
  assert.deepEqual(
    cluster.record().snapshots.map((snapshot) => !!snapshot.verified_at),
    [false, true],
  );
  cluster.run(20 * hourS);
  cluster.finish();
  assert.deepEqual(
    cluster.record().snapshots.map((snapshot) => !!snapshot.verified_at),
    [true, false, true],
  );
});

test('a failed backup is a problem, and is retried with growing pauses until one succeeds', () => {
  const cluster = new Cluster();
  for (const pauseS of [60, 120, 240]) {
    cluster.report({ state: 'failed', problem: 'no bucket' });
    cluster.run(pauseS - 10);
    assert.deepEqual(
      [cluster.tasks(), cluster.problems(), cluster.record().snapshots],
      [[], ['data_backup_failed'], []],
    );
    cluster.run(10);
  }
  cluster.finish();
  assert.deepEqual([cluster.problems(), cluster.events[0]], [[], 'could not back up db/0: no bucket']);
});

test('a requested backup that fails is retried before the next scheduled one', () => {
  const cluster = new Cluster();
  cluster.finish();
  cluster.request('a');
  cluster.report({ state: 'failed', problem: 'no bucket' });
  assert.deepEqual([cluster.tasks(), cluster.problems()], [[], ['data_backup_failed']]);
  cluster.run(60);
  cluster.finish();
  assert.deepEqual([cluster.problems(), cluster.record().snapshots.length], [[], 2]);
});

test('a backup that stops the app is retried only once it is due, and its problem names that time', () => {
  const cluster = new Cluster({ backup: { schedule: String(24 * hourS), stop: true } });
  const advice = (): string =>
    backupFindings(cluster.record(), cluster.nowMs)
      .map(({ details, reason }) => adviceOn(reason, {}, details).text)
      .join();
  while (cluster.tasks().length > 0) cluster.report();
  cluster.request('a');
  cluster.report({ state: 'failed', problem: 'no bucket' });
  cluster.run(23 * hourS);
  assert.deepEqual([cluster.tasks(), cluster.problems()], [[], ['data_backup_failed']]);
  assert.match(advice(), new RegExp(`does not retry it before it is due at ${cluster.record().due_at}$`));
  cluster.run(hourS);
  assert.deepEqual(cluster.tasks(), ['backup:prepare']);
  cluster.report({ state: 'failed', problem: 'no bucket' });
  assert.match(advice(), /the controller retries/);
  cluster.run(120);
  assert.deepEqual(cluster.tasks(), ['backup:prepare']);
});

test('a backup that fails a later verification no longer counts as verified', () => {
  const cluster = new Cluster();
  cluster.finish();
  const results = cluster.request('a', { task: 'verify' });
  cluster.report({ state: 'failed', problem: 'damaged' });
  assert.deepEqual(
    [results(), cluster.record().snapshots[0]?.verified_at],
    [[{ slot: '0', problem: 'damaged' }], undefined],
  );
  assert.deepEqual(cluster.problems(), ['data_verify_failed']);
});

test('a verification that its node does not finish is a failure, but casts no doubt on the backup', () => {
  const lose = (cluster: Cluster): void => {
    cluster.die('n1');
    cluster.run(20);
  };
  const lock = (cluster: Cluster): void => cluster.report({ state: 'failed', problem: 'locked', inconclusive: true });
  for (const [interrupt, problem] of [
    [lose, 'the node n1 is lost'],
    [lock, 'locked'],
  ] as const) {
    const cluster = new Cluster();
    cluster.finish();
    const results = cluster.request('a', { task: 'verify' });
    interrupt(cluster);
    assert.deepEqual([results(), !!cluster.record().snapshots[0]?.verified_at], [[{ slot: '0', problem }], true]);
    assert.equal(cluster.events.at(-1), `could not finish the verification of db/0: ${problem}`);
    assert.ok(!cluster.problems().includes('data_verify_failed'));
  }
});

test('the first verification of a backup is retried after an interruption, which never hides an earlier finding', () => {
  const cluster = new Cluster();
  cluster.report();
  for (const [inconclusive, code] of [
    [true, 'data_verify_inconclusive'],
    [false, 'data_verify_failed'],
    [true, 'data_verify_failed'],
  ] as const) {
    cluster.report({ state: 'failed', problem: 'a problem', inconclusive });
    assert.deepEqual(cluster.problems(), [code]);
    cluster.run(300);
  }
  cluster.report();
  assert.deepEqual(cluster.problems(), []);
});

test('a request is answered by a backup that starts after it, also without a schedule', () => {
  const cluster = new Cluster({ backup: { enabled: false } });
  assert.deepEqual(cluster.tasks(), []);
  const first = cluster.request('a');
  const second = cluster.request('b');
  cluster.report();
  assert.deepEqual([first(), second()], [[{ slot: '0', snapshot: '00000001' }], undefined]);
  cluster.finish();
  assert.deepEqual(second(), [{ slot: '0', snapshot: '00000002' }]);
  assert.match(
    cluster.request('c', { service: 'none' })()?.[0]?.problem ?? '',
    /no data in a volume that is backed up/,
  );
});

test('a request for several slots ends with the last one, and scheduled backups of a stack on a node run in turn', () => {
  const cluster = new Cluster({
    replicas: 2,
    run: { ...run, volumes: [{ source: 'data', target: '/data', per_slot: true }] },
  });
  assert.deepEqual(cluster.tasks(), ['backup']);
  cluster.finish();
  const results = cluster.request('a');
  cluster.report();
  assert.equal(results(), undefined);
  cluster.finish();
  assert.deepEqual(
    results()?.map(({ slot }) => slot),
    ['0', '1'],
  );
});

test('without a target a request fails at once, and the schedule is overdue after an hour', () => {
  const cluster = new Cluster({ backup: { schedule: String(hourS), target: 'other' } });
  assert.match(cluster.request('a')()?.[0]?.problem ?? '', /no backup target other/);
  assert.deepEqual(cluster.problems(), []);
  cluster.run(hourS + 1);
  assert.deepEqual(cluster.problems(), ['data_backup_overdue']);
  cluster.addTarget('other');
  cluster.run();
  assert.deepEqual([cluster.orders()[0]?.repository?.target, cluster.problems()], ['other', []]);
});

test('with stop, all users of the volume stop only for the last pass', () => {
  const cluster = new Cluster({ backup: { schedule: String(hourS), stop: true } });
  cluster.put('service', serviceOf('cron', { run }));
  cluster.run();
  const running = () =>
    [...cluster.instances('db'), ...cluster.instances('cron')].filter(({ state }) => state !== 'gone').length;
  assert.deepEqual([cluster.tasks(), running()], [['backup:prepare'], 2]);
  cluster.asleep.add('n1');
  cluster.report();
  assert.deepEqual(cluster.tasks(), ['backup:prepare']);
  cluster.asleep.clear();
  cluster.run();
  assert.deepEqual([cluster.tasks(), running()], [['backup:final'], 0]);
  assert.deepEqual(cluster.problems('service/'), []);
  cluster.report();
  assert.deepEqual([cluster.tasks(), running()], [['backup:delete'], 2]);
  cluster.report({ state: 'failed', problem: 'denied' });
  assert.deepEqual([cluster.record().snapshots.length, cluster.problems()], [1, ['data_backup_warning']]);
});

test('if the last pass finds a backup of another cluster, the step after it deletes nothing', () => {
  const cluster = new Cluster({ backup: { schedule: String(hourS), stop: true, keep: { last: 1 } } });
  cluster.addTarget('far', { min_retention_days: 0 });
  const forget = () => cluster.orders()[0]?.forget ?? [];
  while (forget().length === 0) {
    while (cluster.tasks().length > 0) cluster.report();
    cluster.run(hourS);
  }
  cluster.report();
  cluster.run(1);
  const foreign = { id: 'cccccccc', at: timestamp(cluster.nowMs), content: 'stopped' as const };
  const listed = cluster.record().snapshots.map(({ at, id }) => ({ ...foreign, at, id }));
  cluster.report({ snapshots: [foreign, ...listed] });
  assert.deepEqual([cluster.tasks(), forget()], [['backup:delete'], []]);
});

test('a last pass that fails or hangs releases the users', () => {
  for (const end of [
    (cluster: Cluster) => cluster.report({ state: 'failed', problem: 'x' }),
    (cluster: Cluster) => cluster.run(hourS + 1),
  ]) {
    const cluster = new Cluster({ backup: { schedule: String(hourS), stop: true } });
    cluster.report();
    end(cluster);
    assert.deepEqual(
      [cluster.tasks(), cluster.instances('db')[0]?.state, cluster.problems()],
      [[], 'ready', ['data_backup_failed']],
    );
  }
});

test('a move ends a running backup without a failure, and none starts during it', () => {
  const cluster = new Cluster();
  cluster.addNode('n2');
  cluster.put('node', { ...(cluster.node('n1') ?? assert.fail()), api_port: 7443 });
  cluster.put('node', { ...(cluster.node('n2') ?? assert.fail()), api_port: 7443 });
  cluster.put(
    'move',
    {
      service: 'db',
      move_id: 'm',
      slot: 0,
      from: 'n1',
      to: 'n2',
      trigger: 'operator',
      created_at: timestamp(cluster.nowMs),
    },
    'db',
    'm',
  );
  cluster.run();
  assert.deepEqual(
    [cluster.tasks(), cluster.record().backup, cluster.record().obstacle],
    [['send:prepare'], undefined, 'its data is being moved or restored'],
  );
});

test('a lost node loses its order, and the backups outlive the node and the service', () => {
  const cluster = new Cluster();
  cluster.finish();
  const results = cluster.request('a');
  cluster.die('n1');
  cluster.run(20);
  assert.deepEqual([cluster.tasks(), results()], [[], [{ slot: '0', problem: 'the node n1 is lost' }]]);
  cluster.delete(cluster.key('service', 'db'));
  cluster.delete(cluster.key('node', 'n1'));
  cluster.run(48 * hourS);
  assert.deepEqual(
    [cluster.record().snapshots.length, cluster.problems(), cluster.tables.backupRequests.size],
    [1, [], 0],
  );
});

test('a slot that starts again without its data waits for the next time of its schedule', () => {
  const cluster = new Cluster();
  cluster.finish();
  const service = cluster.tables.services.get('db')?.record ?? assert.fail();
  cluster.delete(cluster.key('service', 'db'));
  cluster.run();
  cluster.delete(cluster.key('volume', 'db', '0'));
  cluster.run(48 * hourS);
  cluster.put('service', service);
  cluster.run();
  assert.deepEqual([cluster.tasks(), cluster.instances('db')[0]?.state], [[], 'ready']);
  cluster.run(hourS);
  assert.deepEqual(cluster.tasks(), ['backup']);
});

test('an app that gets another volume is backed up at once, and only once', () => {
  const cluster = new Cluster();
  cluster.finish();
  for (const source of ['upgraded', 'data']) {
    cluster.put(
      'service',
      serviceOf('db', { run: { ...run, volumes: [{ source, target: '/data' }] }, backup: { schedule: String(hourS) } }),
    );
    for (let round = 0; round < 3; round++) cluster.run(60);
    assert.deepEqual([cluster.tasks(), cluster.orders()[0]?.volumes], [['backup'], [{ source, service: 'db' }]]);
    cluster.report();
    cluster.report();
    cluster.run(60);
    assert.deepEqual([cluster.tasks(), cluster.problems()], [[], []]);
  }
});

test('data on another node is backed up at once if its target is a directory', () => {
  const cluster = new Cluster();
  cluster.finish();
  cluster.put('backup', { ...cluster.record(), node_id: 'previous' }, 'db', '0');
  cluster.run(60);
  assert.deepEqual(cluster.tasks(), ['backup']);
  cluster.finish();
  cluster.run(60);
  assert.deepEqual(cluster.tasks(), []);
});

test('a database gets a dump while it is ready, and its files while it is stopped', () => {
  const service = { run: { ...run, image: 'postgres:17' }, backup: { schedule: String(hourS) } };
  const cluster = new Cluster(service);
  assert.equal(cluster.orders()[0]?.content, 'dump');
  cluster.finish();
  cluster.put('service', serviceOf('db', { ...service, replicas: 0 }));
  cluster.run();
  cluster.run(hourS);
  assert.equal(cluster.orders()[0]?.content, 'files');
  cluster.becomesReady = () => false;
  cluster.put('service', serviceOf('db', service));
  cluster.run();
  assert.deepEqual([cluster.tasks(), cluster.record().obstacle], [[], 'its instance is not ready']);
});

test('hooks add to the dump, and only a stop or an empty dump replaces it', () => {
  const contentOf = (backup: NonNullable<Service['backup']>) =>
    new Cluster({ run: { ...run, image: 'postgres:17' }, backup }).orders()[0]?.content;
  assert.deepEqual([{ after: ['ping'] }, { before: ['ping'] }, { stop: true }, { dump: [] }].map(contentOf), [
    'dump',
    'dump',
    'files',
    'files',
  ]);
});

test('a command that the grant does not cover reaches no order', () => {
  const service = serviceOf('db', {
    run: { ...run, privileged: true },
    backup: { schedule: String(hourS), before: ['sync'] },
  });
  const cluster = new Cluster(service);
  const { access, spec = '' } = workloadOfService(service, nothingReserved);
  cluster.put('grant', { service: 'db', access, spec_sha256: spec });
  cluster.run();
  cluster.finish();
  cluster.put('service', { ...service, backup: { schedule: String(hourS), before: ['evil'] } });
  cluster.run();
  cluster.request('a');
  assert.deepEqual(cluster.orders()[0]?.app?.backup, { before: ['sync'] });
});

test('a confined revision does not load a backup that a granted one has made', () => {
  const service = serviceOf('db', { run: { ...run, privileged: true }, backup: { schedule: String(hourS) } });
  const cluster = new Cluster(service);
  const { access, spec = '' } = workloadOfService(service, nothingReserved);
  cluster.put('grant', { service: 'db', access, spec_sha256: spec });
  cluster.run();
  cluster.finish();
  cluster.put('service', {
    ...service,
    run: { ...run, volumes: [{ source: 'other', target: '/data' }] },
    backup: { schedule: String(hourS), dump: ['true'], load: ['evil'] },
  });
  for (let round = 0; round < 3; round++) cluster.run(60);
  cluster.finish();
  const results = cluster.request('a', { task: 'verify', snapshot: '00000001' });
  assert.deepEqual(cluster.tasks(), []);
  assert.match(results()?.[0]?.problem ?? '', /an earlier revision made the backup/);
});

test('a service of another stack takes over neither the repository nor the backups of its name', () => {
  const cluster = new Cluster();
  cluster.finish();
  const { repository } = cluster.record();
  cluster.put('backup', { ...cluster.record(), stack: 'other', repository: 'test/other/db/0' }, 'db', '0');
  cluster.run();
  assert.equal(cluster.record().repository, repository);
  assert.deepEqual(cluster.record().snapshots, []);
});

test('the hooks of an order join only an instance that runs what the order names', () => {
  const cluster = new Cluster();
  const app = cluster.orders()[0]?.app ?? assert.fail();
  const assignment = cluster.assignments('db')[0] ?? assert.fail();
  assert.ok(isSameApp(app, assignment));
  assert.ok(!isSameApp(app, { ...assignment, run: { ...assignment.run, network: 'host' } }));
});

test('the record follows the repository, and an order names what keep no longer wants', () => {
  const cluster = new Cluster({ backup: { schedule: String(hourS), keep: { last: 2 } } });
  cluster.addTarget('far', { min_retention_days: 0 });
  const found = { id: 'aaaaaaaa', at: timestamp(cluster.nowMs - 60_000), content: 'files' } as const;
  cluster.report({ snapshots: [{ ...found, id: '00000001', at: timestamp(cluster.nowMs) }, found] });
  cluster.finish();
  cluster.run(hourS);
  assert.deepEqual(cluster.orders()[0]?.forget, ['aaaaaaaa']);
  cluster.finish();
  assert.deepEqual(
    cluster.record().snapshots.map(({ id }) => id),
    ['00000002', '00000001'],
  );
});

/** Its target is a bucket, and has the first backup. */
class RemoteCluster extends Cluster {
  deleted: string[] = [];

  constructor() {
    super({ backup: { schedule: String(24 * hourS), keep: { last: 1 }, target: 's3' } });
    this.addTarget('s3', {
      storage: { type: 's3', location: 'https://s3.example.com/backups' },
      min_retention_days: 3,
    });
    this.run();
    this.save();
  }

  ids(): string[] {
    return this.record().snapshots.map(({ id }) => id);
  }

  /** Ends the backup, its prune and its verification. */
  save(status: Partial<OrderStatus> = {}, result?: PruneResult): void {
    this.report(status);
    assert.deepEqual(this.tasks(), [], 'no order runs during a prune');
    const [id, { forget }] = [...this.plan().prunes][0] ?? assert.fail('no prune');
    this.deleted.push(...forget);
    this.pruned.set(id, result ?? { staying: this.ids().filter((id) => !forget.includes(id)) });
    this.run();
    this.finish();
  }
}

test('a dump that lacks a database is a failure, and the last backup with each database stays', () => {
  const cluster = new RemoteCluster();
  const save = (id: string, lacks?: string): void => {
    const snapshot = { id: id.repeat(8), at: timestamp(cluster.nowMs), content: 'dump' } as const;
    const problem = 'the database shop is left out';
    cluster.report(lacks ? { snapshot: { ...snapshot, lacks: lacks.repeat(16) }, problem } : { snapshot });
    const [key, { forget }] = [...cluster.plan().prunes][0] ?? assert.fail('no prune');
    cluster.pruned.set(key, { staying: cluster.ids().filter((id) => !forget.includes(id)) });
    cluster.run();
    while (cluster.tasks()[0] === 'verify') cluster.report({ state: 'failed', problem });
  };
  const saveNextDay = (id: string, lacks?: string): void => {
    cluster.run(24 * hourS);
    while (cluster.tasks()[0] === 'verify') cluster.report({ state: 'failed', problem: 'no' });
    save(id, lacks);
  };
  cluster.addTarget('s3', {
    storage: { type: 's3', location: 'https://s3.example.com/backups' },
    min_retention_days: 0,
  });

  saveNextDay('1');
  const results = cluster.request('a');
  save('2', 'a');
  assert.deepEqual(results(), [
    { slot: '0', problem: 'the backup 22222222 is incomplete: the database shop is left out' },
  ]);
  assert.ok(cluster.problems().includes('data_backup_failed'));
  const newest = cluster
    .record()
    .snapshots.slice(0, 1)
    .map(({ failed_at: _failed, ...unchecked }) => unchecked);
  assert.equal(agesOf([{ ...cluster.record(), snapshots: newest }]).has_backup_failed, true);

  saveNextDay('3', 'a');
  for (const id of '456') saveNextDay(id, 'b');
  assert.deepEqual(cluster.ids(), ['66666666', '33333333', '11111111', '00000001']);
  cluster.run(2 * hourS);
  while (cluster.tasks()[0] === 'verify') cluster.report({ state: 'failed', problem: 'no' });
  assert.deepEqual(cluster.tasks(), [], 'the retries have ended');

  saveNextDay('7');
  assert.deepEqual(cluster.ids(), ['77777777', '00000001']);
  assert.ok(!cluster.problems().includes('data_backup_failed'));
});

test('while a restore has left out a database, the backups from before it stay, and later ones expire', () => {
  const cluster = new RemoteCluster();
  const missing = { databases: ['shop'], since: timestamp(cluster.nowMs) };
  const saveDaily = (days: number): void => {
    for (let day = 0; day < days; day++) {
      cluster.run(24 * hourS);
      cluster.save();
    }
  };
  cluster.put('backup', { ...cluster.record(), missing }, 'db', '0');
  saveDaily(6);
  assert.deepEqual([cluster.problems(), cluster.ids().at(-1)], [['databases_not_restored'], '00000001']);
  assert.ok(cluster.deleted.includes('00000002'));

  const { missing: _missing, ...decided } = cluster.record();
  cluster.put('backup', decided, 'db', '0');
  saveDaily(1);
  assert.deepEqual([cluster.problems(), cluster.deleted.includes('00000001')], [[], true]);
});

test('why says that a failed verification is retried, also once the retry is due and while it runs', () => {
  const cluster = new Cluster();
  const next = (): string => {
    const steps = askWhy(cluster, { kind: 'service', ids: ['db'] })?.next ?? [];
    return steps.map(({ action, when }) => `${action}: ${when}`).join('\n');
  };
  cluster.report();
  cluster.report({ state: 'failed', problem: 'no' });
  cluster.pass(120);
  assert.match(next(), /^the controller verifies the backup of db\/0: now$/m);
  cluster.run();
  assert.equal(next(), 'node n1 verifies the backup of db/0: now');
});

test("a node's forged times and lists neither delete nor hide the backups of the minimum retention", () => {
  const cluster = new RemoteCluster();
  for (const days of [10, 10]) {
    cluster.run(days * 24 * hourS);
    cluster.save();
  }
  let count = 0;
  const forge = (hours: number) => ({
    id: String(++count).padStart(8, 'f'),
    at: timestamp(cluster.nowMs - hours * 3_600_000),
    content: 'files' as const,
  });
  for (const hours of [-1000, 24, 48, 72, 96]) {
    cluster.request(`attack${hours}`);
    cluster.save({ snapshot: forge(hours), snapshots: Array.from({ length: 99 }, (_, at) => forge(3 * at)) });
  }
  const good = (ids: string[]) => ids.filter((id) => id.startsWith('0')).map(Number);
  assert.deepEqual([good(cluster.deleted), good(cluster.ids())], [[], [3, 2, 1]]);
  cluster.request('again');
  cluster.report({ snapshot: { ...forge(0), id: '00000001' } });
  assert.deepEqual([cluster.problems(), cluster.plan().prunes.size], [['backups_shared', 'data_backup_failed'], 0]);
});

test('a backup that the controller did not record stays until all recorded ones are newer than its discovery', () => {
  const cluster = new RemoteCluster();
  const isListed = [1, 2, 3, 4].map((day) => {
    cluster.run(24 * hourS);
    cluster.save(day === 1 ? { snapshots: [{ id: 'aaaaaaaa', at: timestamp(0), content: 'files' }] } : {});
    return cluster.ids().includes('aaaaaaaa');
  });
  assert.deepEqual(isListed, [true, true, true, false]);
});

const onlySecond = { snapshots: [{ id: '00000002', at: timestamp(0), content: 'files' as const }] };
const loss = /^the target \w+ has lost 1 of the earlier backups, up to that of \S+$/;

test('backups that a bucket has lost are a problem; the node can only revoke their checks, and the controller drops them', () => {
  for (const [report, staying] of [
    [onlySecond, ['00000002']],
    [onlySecond, ['00000002', '00000001']],
    [{}, ['00000002']],
  ] as const) {
    const cluster = new RemoteCluster();
    const results = cluster.request('a');
    cluster.report(report);
    const [id, { forget }] = [...cluster.plan().prunes][0] ?? assert.fail('no prune');
    assert.deepEqual([cluster.ids(), forget], [['00000002', '00000001'], []]);
    if (report === onlySecond) {
      assert.match(results()?.[0]?.warning ?? '', loss);
      assert.ok(cluster.record().snapshots.every((snapshot) => !snapshot.verified_at && !snapshot.readable_at));
    }
    cluster.pruned.set(id, { staying });
    cluster.run();
    cluster.finish();
    assert.deepEqual([cluster.ids(), cluster.problems()], [staying, ['data_backup_warning']]);
    assert.match(cluster.record().backup?.warning ?? '', loss);
    cluster.request('b');
    cluster.save();
    assert.deepEqual(cluster.problems(), []);
  }
});

test('backups that a directory has lost are a problem, also with a stop, but not those that stayed on the previous node', () => {
  for (const stop of [false, true])
    for (const hasMoved of [false, true]) {
      const cluster = new Cluster({ backup: { schedule: String(hourS), stop } });
      cluster.finish();
      if (hasMoved) cluster.put('backup', { ...cluster.record(), node_id: 'n0' }, 'db', '0');
      cluster.request('a');
      while (cluster.orders().length > 0) cluster.report(onlySecond);
      assert.deepEqual(
        [cluster.record().snapshots.map(({ id }) => id), cluster.problems()],
        [['00000002'], hasMoved ? [] : ['data_backup_warning']],
      );
    }
});

test('a restored store drops the prune that its backup had, without a warning', () => {
  const cluster = new RemoteCluster();
  cluster.request('a');
  cluster.report();
  cluster.pass(7 * hourS);
  const restore = { backup_at: timestamp(0), restored_at: timestamp(cluster.nowMs), confirmed: true };
  cluster.put('cluster', { ...(cluster.tables.meta?.record ?? assert.fail()), restore });
  cluster.run();
  assert.deepEqual([cluster.record().prune, cluster.problems()], [undefined, []]);
});

test('a prune that fails, hangs or does not find the new backup is a problem', () => {
  for (const result of [{ problem: 'it is damaged' }, { staying: ['00000001'] }, undefined]) {
    const cluster = new RemoteCluster();
    cluster.request('a');
    if (result) cluster.save({}, result);
    else cluster.report();
    cluster.run(7 * hourS);
    assert.deepEqual(
      [cluster.problems(), cluster.ids().length],
      result?.staying ? [['data_backup_failed'], 1] : [['data_backup_warning'], 2],
    );
  }
});

test('keep retains the newest backup of each period, and the last verified one', () => {
  const nowMs = Date.UTC(2026, 11, 16, 12);
  const snapshots = Array.from({ length: 100 }, (_, index) => {
    const at = timestamp(nowMs - (index + 1) * 12 * hourS * 1000);
    return { id: at.slice(5, 13), target: 'far', at, ...(index >= 20 && { verified_at: at }) };
  });
  const surplus = surplusSnapshots(
    snapshots,
    { keep: { last: 2, daily: 3, weekly: 3, monthly: 3 }, minDays: 0, trustedMs: nowMs },
    nowMs,
  );
  assert.deepEqual(
    snapshots.filter((snapshot) => !surplus.includes(snapshot)).map(({ id }) => id),
    ['12-16T00', '12-15T12', '12-14T12', '12-13T12', '12-06T12', '12-06T00', '11-30T12', '10-31T12'],
  );
  const beforeUpdate = surplusSnapshots(snapshots, { keep: { last: 1 }, minDays: 0, trustedMs: nowMs }, nowMs, [
    timestamp(nowMs - 30 * hourS * 1000),
  ]);
  assert.deepEqual(
    snapshots.filter((snapshot) => !beforeUpdate.includes(snapshot)).map(({ id }) => id),
    ['12-15T00', '12-06T00'],
  );
});

test('the settings of a stack hold between those of the cluster and a service, and no backup starts while they are unknown', () => {
  const cluster = new Cluster();
  cluster.put('stack', { stack: 'shop', backup: { schedule: '@weekly', keep: { last: 9 } } }, 'shop');
  const { keep, schedule } = backupSettingsOf({ stack: 'shop', backup: { schedule: '60' } }, cluster.tables);
  assert.deepEqual([keep, schedule?.cron], [{ last: 9 }, '60']);
  cluster.putText(keyOf(clusterId, 'stack', 'shop'), '{');
  cluster.put(
    'service',
    serviceOf('shop-db', { stack: 'shop', run: { ...run, volumes: [{ source: 'shop_data', target: '/data' }] } }),
  );
  cluster.run();
  assert.equal(cluster.tables.backups.has('shop-db'), false);
  cluster.put('stack', { stack: 'shop', backup: { exclude: ['data'] } }, 'shop');
  cluster.run();
  assert.equal(cluster.tables.backups.has('shop-db'), false);
  cluster.put('stack', { stack: 'shop' }, 'shop');
  cluster.run();
  assert.equal(cluster.tables.backups.has('shop-db'), true);
});

test("a field of a service replaces the cluster's, and the oldest target is the default", () => {
  const cluster = new Cluster();
  cluster.pass(1);
  cluster.addTarget('added');
  const settings = (backup?: Service['backup']) => {
    const { schedule, target } = backupSettingsOf(backup ? { backup } : {}, cluster.tables);
    return [schedule?.cron, target?.name];
  };
  assert.deepEqual(
    [settings(), settings({})],
    [
      ['@daily', 'far'],
      ['@daily', 'far'],
    ],
  );
  cluster.put('cluster', {
    ...(cluster.tables.meta?.record ?? assert.fail()),
    backup: { schedule: '60', target: 'added' },
  });
  assert.deepEqual(
    [settings(), settings({ target: 'far' }), settings({ enabled: false })],
    [
      ['60', 'added'],
      ['60', 'far'],
      [undefined, 'added'],
    ],
  );
});

const dayS = 24 * hourS;
const idsOf = (cluster: Cluster): string[] => cluster.record().snapshots.map(({ id }) => id);

/** Has a full set of daily backups. */
function withDailyBackups(): Cluster {
  const cluster = new Cluster({ backup: { schedule: String(dayS), keep: { daily: 7 } } });
  for (let day = 0; day < 10; day++) {
    cluster.finish();
    cluster.run(dayS);
  }
  cluster.finish();
  return cluster;
}

for (const days of [70, -365])
  test(`a clock that is off by ${days} days deletes no backup, and its correction is followed by the newest one`, () => {
    const cluster = withDailyBackups();
    const before = idsOf(cluster);
    cluster.jump(days * dayS);
    cluster.run();
    assert.deepEqual([cluster.tasks(), cluster.orders()[0]?.forget], [['backup'], []]);
    cluster.finish();
    assert.deepEqual(idsOf(cluster).slice(1), before);

    cluster.jump(-days * dayS);
    cluster.run(40);
    assert.deepEqual(cluster.tasks(), ['backup']);
    const now = timestamp(cluster.nowMs);
    cluster.finish();
    const { backup_at: newest, verified_backup_at: verified } = agesOf([cluster.record()]);
    assert.deepEqual([cluster.record().snapshots[0]?.at, newest, verified, cluster.problems()], [now, now, now, []]);
    assert.ok((cluster.record().due_at ?? '') <= timestamp(cluster.nowMs + 1000 * dayS));
  });

test('a failure that is dated in the future does not delay the retry', () => {
  const cluster = withDailyBackups();
  cluster.jump(70 * dayS);
  cluster.run();
  cluster.report({ state: 'failed', problem: 'the target does not respond' });
  cluster.jump(-70 * dayS);
  cluster.run(60);
  assert.deepEqual(cluster.tasks(), ['backup']);
});

test('a jump of the clock neither ends a running backup nor lets it run without a timeout', () => {
  const running = new Cluster();
  running.jump(70 * dayS);
  running.run(40);
  assert.equal(running.record().backup?.problem, undefined);

  const hung = withDailyBackups();
  hung.jump(70 * dayS);
  hung.run();
  hung.jump(-70 * dayS);
  hung.run();
  hung.run(dayS - 60);
  assert.equal(hung.record().backup?.problem, undefined);
  hung.run(120);
  assert.equal(hung.record().backup?.problem, 'timed out after 24 hours');
});

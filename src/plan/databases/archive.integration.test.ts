import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Archive, DatabaseChange, Service, VolumeOrder } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import type { OrderStatus } from '#model/volumes/orders.ts';
import { archivesOf, msOf, pointOf, type RestoreWindow, windowsOf } from '#plan/backups/archives.ts';
import { foldersAfterRestore } from '#plan/backups/repository.ts';
import { restoredContent } from '#plan/install/recovery/cluster-backups.ts';
import { lossWrites, passwordJobs, planRestores } from '#plan/install/recovery/total-loss.ts';
import { ModelCluster } from '#plan/loops/cluster/testing/model-cluster.ts';
import { requestRestore, type RestoreRequest } from '#plan/moves/restore-request.ts';
import { createContext } from '#plan/placement/context.ts';
import { withVersions } from '#plan/secrets/versions.ts';
import { movesOf } from '#plan/volumes/move-record.ts';
import { retained } from './archive-results.ts';
import { databaseRestoreFrom } from './from-backup.ts';
import { databaseJobOf, newServer, serverOf } from './records.ts';
import { backupSettingsOf } from '#plan/backups/settings.ts';
import { askProblems } from '#plan/explain/testing/ask.ts';
import { withReplicas } from './replicas.ts';
import { restoringSlotsOf } from './restore-steps.ts';

const version = '1'.repeat(16);
const hourS = 3600;
const dayS = 86_400;
type Answer = Partial<OrderStatus> | 'never';

class Cluster extends ModelCluster {
  /** By the work of an order. */
  answers: Record<string, Answer> = {};
  /** The orders on archives that have ended. */
  seen: VolumeOrder[] = [];
  #saved = 0;

  constructor(more: Partial<Service> = {}, image = 'postgres:17') {
    super();
    for (const id of ['a', 'b']) this.addNode(id, { api_port: 9102 });
    const target = {
      name: 'far',
      storage: { type: 's3', location: 'https://s3.example/b' },
      created_at: timestamp(this.nowMs),
    } as const;
    this.put('backup-target', target, 'far');
    this.addServer('main', more, image);
    this.wait(30, 3);
  }

  addServer(name: string, more: Partial<Service>, image = 'postgres:17'): void {
    this.addService({ ...(newServer({ name }, image, {})?.service ?? assert.fail()), ...more });
  }

  addService(service: Service): void {
    const versions = [{ version, created_at: timestamp(this.nowMs), created_by: 'anna' }];
    for (const { name } of service.run?.secrets ?? []) this.put('secret', { scope: '_', name, versions }, '_', name);
    this.put(
      'service',
      withVersions(service, () => version),
    );
  }

  orders(): VolumeOrder[] {
    return [...this.tables.orders.values()].flatMap((row) => [...row.values()].map(({ record }) => record));
  }

  override runAgents(): void {
    super.runAgents();
    for (const [id, { saved, keep = [saved] }] of this.plan().prunes)
      if (this.answers['prune'] !== 'never' && !this.pruned.has(id)) this.pruned.set(id, { staying: keep });
    for (const order of this.orders()) {
      const { archive, node_id: node, order_id: id, status, step } = order;
      const answer = this.answers[archive?.work ?? ''];
      if ((status && status.step === step) || answer === 'never' || !this.tables.liveness.has(node)) continue;
      const now = timestamp(this.nowMs);
      const snapshot = { id: String(++this.#saved).padStart(8, '0'), at: now, content: 'dump' } as const;
      const result = {
        segment: String(this.#saved).padStart(24, '0'),
        ...(archive?.after !== undefined && { until: now }),
      };
      if (archive) this.seen.push(order);
      this.put(
        'volume-order',
        { ...order, status: { ...(step && { step }), state: 'done', snapshot, archive: result, ...answer } },
        node,
        id,
      );
    }
  }

  wait(seconds: number, times = 1): void {
    for (let turn = 0; turn < times; turn++) {
      this.pass(seconds);
      this.settle();
      this.settle();
    }
  }

  /** Returns the work that ends within this time. */
  workIn(seconds: number, times = 1): string[] {
    this.seen = [];
    this.wait(seconds, times);
    return this.seen.map(({ archive }) => archive?.work ?? '');
  }

  get record(): Archive {
    return archivesOf(this.tables, 'main')[0] ?? assert.fail('no archive');
  }

  get windows(): RestoreWindow[] {
    return windowsOf(archivesOf(this.tables, 'main'), this.tables);
  }

  get behindS(): number {
    return (this.nowMs - msOf(this.windows.at(-1)?.until)) / 1000;
  }

  get problems(): string[] {
    const found = askProblems(this);
    return found.map(({ reason }) => reason).filter((reason) => /^(archive|backups|restore|database)_/.test(reason));
  }

  change(service = 'main'): DatabaseChange {
    return this.tables.databaseChanges.get(service)?.record ?? assert.fail('no change');
  }

  /** As the command does. */
  restore(service: string, more: Partial<DatabaseChange['restore']> = {}, other: Partial<RestoreRequest> = {}): void {
    const at = this.windows[0]?.until ?? assert.fail();
    const request = {
      service,
      slot: 0,
      at,
      target: 'far',
      archive: { service: 'main', slot: '0' },
      trigger: 'operator',
    } as const;
    const move =
      more.database === undefined
        ? requestRestore(createContext(this.snapshot()), { ...request, ...other }, [])
        : undefined;
    if (move && 'advice' in move) assert.fail(move.problem);
    const restore = { at, ...more, ...(move && { move_id: move.move_id }) };
    this.put('database-change', { service, request_id: 'abcdef', since: timestamp(this.nowMs), restore }, service);
    if (move) this.put('move', move, service, move.move_id);
    this.wait(1, 2);
  }
}

const failure = { state: 'failed', problem: 'the target does not respond' } as const;

test('with a target, a server gets a base backup, its WAL and a verification, and its record does not change', () => {
  const cluster = new Cluster();
  assert.deepEqual([...new Set(cluster.seen.map(({ archive }) => archive?.work))], ['find', 'base', 'wal', 'verify']);
  assert.deepEqual(
    [cluster.windows.length, cluster.problems, cluster.record.repository],
    [1, [], 'test-uid00000/_/main/0-wal'],
  );
  assert.ok(cluster.record.bases[0]?.verified_until);
  const { createRevision, modRevision } = cluster.tables.services.get('main') ?? assert.fail();
  assert.equal(modRevision, createRevision);
});

test('an older PostgreSQL, another program, and a server that has opted out have no archive', () => {
  for (const [more, image] of [
    [{}, 'postgres:14'],
    [{}, 'mariadb:11'],
    [{ backup: { point_in_time: false } }, undefined],
    [{ backup: { enabled: false } }, undefined],
  ] as const)
    assert.equal(new Cluster(more, image).tables.archives.size, 0);
});

test('after an opt-out, one order frees the disk, and the window stays', () => {
  const cluster = new Cluster();
  cluster.addServer('main', { backup: { point_in_time: false } });
  assert.deepEqual([cluster.workIn(hourS, 3), cluster.seen[0]?.archive?.after], [['wal'], undefined]);
  assert.deepEqual([cluster.windows.length, cluster.problems], [1, []]);
});

test('the WAL continues during a base backup and a verification, and the next base backup leaves no gap', () => {
  const cluster = new Cluster();
  for (const work of ['base', 'verify']) {
    cluster.answers = { [work]: 'never' };
    cluster.wait(work === 'base' ? dayS : 30, 2);
    cluster.wait(30, 3);
    assert.ok(cluster.orders().some(({ archive }) => archive?.work === work));
    assert.ok(cluster.behindS < 30);
    assert.equal(cluster.plan().prunes.size, 0);
  }
  cluster.answers = {};
  cluster.wait(30, 3);
  const [newer, older] = cluster.record.bases;
  assert.deepEqual(
    [cluster.windows.length, older?.segment, older?.verified_until],
    [1, undefined, older?.wal[0]?.until],
  );
  assert.equal(cluster.seen.at(-1)?.archive?.segment, newer?.segment);
});

test('a large spool starts one early base backup', () => {
  const cluster = new Cluster();
  cluster.answers = { wal: { archive: { until: '2100-01-01T00:00:00Z', is_large: true } } };
  cluster.wait(30);
  assert.ok(cluster.behindS >= 0, 'a node has moved the window into the future');
  cluster.wait(30);
  cluster.answers = {};
  cluster.wait(30, 4);
  assert.equal(cluster.record.bases.length, 2);
});

test('a stalled archive alerts after five minutes, and lost WAL shows as a gap that no restore can choose', () => {
  const cluster = new Cluster();
  cluster.answers = { wal: failure };
  cluster.wait(60, 3);
  assert.deepEqual(cluster.problems, []);
  cluster.wait(60, 3);
  assert.deepEqual([cluster.problems, cluster.seen.at(-1)?.archive?.is_retry], [['archive_stalled'], true]);
  const inGap = timestamp(cluster.nowMs);
  cluster.answers = { wal: { archive: {}, problem: 'the server has deleted WAL' }, base: 'never' };
  cluster.wait(30);
  cluster.answers = {};
  cluster.wait(30, 2);
  assert.deepEqual([cluster.windows.length, cluster.problems], [2, ['archive_gap']]);
  assert.equal(pointOf([cluster.record], cluster.tables, inGap), undefined);
  cluster.wait(dayS);
  assert.deepEqual(cluster.problems, []);
});

test('if the WAL never continues, base backups wait ever longer', () => {
  const cluster = new Cluster();
  cluster.answers = { wal: { archive: {}, problem: 'the server has deleted WAL' } };
  assert.ok(cluster.workIn(60, 30).filter((work) => work === 'base').length <= 6);
  assert.ok(cluster.problems.includes('archive_failed'));
});

test('a server that was stopped for days has no stalled archive', () => {
  const cluster = new Cluster();
  cluster.addServer('main', { stopped: true });
  cluster.wait(dayS, 2);
  assert.deepEqual(cluster.problems, []);
  cluster.answers = { wal: 'never' };
  cluster.addServer('main', {});
  cluster.wait(30);
  assert.deepEqual(cluster.problems, []);
});

test('the window covers the days to keep, and a prune keeps the first WAL of each hour, which a restore prefers', () => {
  const cluster = new Cluster();
  cluster.wait(12 * hourS, 20);
  const [{ from } = assert.fail(), gap] = cluster.windows;
  const days = (cluster.nowMs - msOf(from)) / 1000 / dayS;
  assert.ok(!gap && days >= 7 && days <= 9, String(days));
  cluster.wait(hourS - ((cluster.nowMs / 1000) % hourS));
  const first = cluster.record.bases[0]?.wal[0] ?? assert.fail();
  cluster.wait(30, 3);
  assert.equal(pointOf([cluster.record], cluster.tables, first.until)?.wal, first.id);
  cluster.answers = { prune: 'never' };
  cluster.wait(hourS);
  const [[id, { keep = [] }] = assert.fail()] = cluster.plan().prunes;
  assert.deepEqual([keep.includes(first.id), cluster.workIn(30, 2)], [true, []]);
  const lost = cluster.record.bases[3]?.id;
  cluster.pruned.set(id, { staying: keep.filter((id) => id !== lost) });
  cluster.wait(30);
  assert.deepEqual([cluster.windows.length, cluster.problems], [2, ['archive_gap']]);
});

test('a second writer that a prune has found is a problem, and later prunes spare its snapshots', () => {
  const cluster = new Cluster();
  cluster.answers = { prune: 'never' };
  cluster.wait(hourS, 2);
  const [[id, { keep = [] }] = assert.fail()] = cluster.plan().prunes;
  cluster.pruned.set(id, { staying: keep, hasSecondWriter: true });
  cluster.wait(30);
  const seenAt = cluster.record.second_writer_at ?? assert.fail('not recorded');
  assert.deepEqual(cluster.problems, ['backups_shared']);
  cluster.wait(hourS, 2);
  assert.equal([...cluster.plan().prunes.values()][0]?.second_writer_at, seenAt);
});

test('a flood of base backups displaces neither the first of a day nor the verified one', () => {
  const base = (minute: number, at = timestamp((dayS + minute * 60) * 1000)) => ({
    id: String(minute),
    target: 'far',
    image: '',
    at,
    wal: [{ id: '', until: at }],
  });
  const bases = [
    ...Array.from({ length: 200 }, (_one, at) => base(1700 - at)),
    { ...base(2), verified_until: '' },
    base(1),
  ];
  const kept = retained({ service: 'main', slot: '0', repository: '', bases }, 'far', 7, Infinity).bases.map(
    ({ id }) => id,
  );
  assert.deepEqual([kept.length, kept[0], kept.slice(-3)], [200, '1700', ['1501', '2', '1']]);
});

test('neither a long outage nor another target makes the earlier archive expire', () => {
  const cluster = new Cluster();
  cluster.wait(12 * hourS, 8);
  const from = cluster.windows[0]?.from;
  cluster.addServer('main', { stopped: true });
  cluster.wait(15 * dayS, 2);
  cluster.addServer('main', {});
  cluster.wait(30, 4);
  const storage = { type: 'directory', location: '/near' } as const;
  cluster.put(
    'backup-target',
    { name: 'near', storage, min_retention_days: 0, created_at: timestamp(cluster.nowMs) },
    'near',
  );
  cluster.addServer('main', { backup: { target: 'near', keep: { last: 1 } } });
  cluster.wait(12 * hourS, 6);
  assert.deepEqual([cluster.record.bases[0]?.target, cluster.windows[0]?.from], ['near', from]);
});

test('a base backup that fails its replay leaves the window, and a new one follows', () => {
  const cluster = new Cluster();
  const [{ id, verified_until: verified } = assert.fail()] = cluster.record.bases;
  cluster.answers = { verify: failure, base: 'never' };
  cluster.put(
    'backup-request',
    { service: 'main', request_id: 'r', task: 'verify', created_at: timestamp(cluster.nowMs) },
    'main',
    'r',
  );
  cluster.wait(30);
  assert.deepEqual([cluster.windows.map(({ until }) => until), cluster.problems], [[verified], ['archive_failed']]);
  cluster.answers = {};
  cluster.wait(1, 2);
  cluster.wait(30, 4);
  cluster.workIn(hourS, 3);
  assert.deepEqual(
    [cluster.windows.length, cluster.problems, cluster.seen.some(({ snapshot }) => snapshot === id)],
    [2, [], false],
  );
});

test('after the loss of its machine, the advice and recover use the archive instead of the dump', () => {
  for (const more of [{}, { recover: { max_age_s: dayS }, disconnect: { stop_after_s: 60 } }]) {
    const cluster = new Cluster(more);
    const [{ node_id: node } = assert.fail()] = cluster.instances('main');
    const until = cluster.windows[0]?.until ?? '';
    cluster.die(node);
    cluster.silentForMs.set(node, 1000 * hourS);
    cluster.wait(300, 3);
    if ('recover' in more) assert.equal(cluster.seen.find(({ task }) => task === 'restore')?.at, until);
    else assert.ok(JSON.stringify(cluster.status('main')).includes(`its WAL is archived up to ${until}`));
  }
});

test('recover takes the dump after two failed replays, unless their cause is the node, or the dump is too old', () => {
  for (const [limitS, inconclusive, expected] of [
    [dayS, false, [true, true, false]],
    [dayS, true, [true, true, true]],
    [1800, false, [true, true, true]],
  ] as const) {
    const cluster = new Cluster({ recover: { max_age_s: limitS }, disconnect: { stop_after_s: 60 } });
    cluster.wait(600, 6);
    const [{ node_id: node } = assert.fail()] = cluster.instances('main');
    cluster.answers = { restore: { ...failure, inconclusive } };
    cluster.die(node);
    cluster.silentForMs.set(node, 1000 * hourS);
    cluster.wait(300, 6);
    const attempts = movesOf(cluster.tables).sort((a, b) => a.createRevision - b.createRevision);
    assert.deepEqual(
      attempts.slice(0, 3).map(({ record }) => record.restore?.archive !== undefined),
      expected,
    );
  }
});

for (const condition of ['a minute later', 'two days later', 'after the loss of another machine'])
  test(`recover does not undo the restore of an earlier time, ${condition}`, () => {
    const cluster = new Cluster({ recover: { max_age_s: 7 * dayS }, disconnect: { stop_after_s: 60 } });
    const lose = (): void => {
      const { node_id: node } = cluster.tables.volumes.get('main')?.get('0')?.record ?? assert.fail();
      cluster.die(node);
      cluster.silentForMs.set(node, 1000 * hourS);
    };
    cluster.addNode('c', { api_port: 9102 });
    cluster.answers = { '': 'never', base: 'never', wal: 'never' };
    if (condition.includes('loss')) lose();
    cluster.restore('main', {}, { is_source_off: true });
    cluster.wait(30, 2);
    if (condition.includes('days')) cluster.wait(dayS, 2);
    lose();
    cluster.wait(300, 3);
    assert.match(JSON.stringify(cluster.status('main')), /an operator has restored earlier data of main\/0/);
  });

test('a stack without backups leaves those of its database server on', () => {
  const cluster = new Cluster();
  cluster.put('stack', { stack: 'shop', backup: { enabled: false } }, 'shop');
  const server = { ...(cluster.tables.services.get('main')?.record ?? assert.fail()), stack: 'shop' };
  const isEnabled = (service: Service): boolean => backupSettingsOf(service, cluster.tables).isEnabled;
  assert.deepEqual([isEnabled(server), isEnabled({ ...server, metadata: {} })], [true, false]);
});

test('the node of a new slot cannot add times that another slot has archived', () => {
  const { run } = newServer({ name: 'main' }, 'postgres:17', {})?.service ?? assert.fail();
  const more = {
    placement: { max_per_node: 1 },
    run: { ...run, volumes: run?.volumes?.map((volume) => ({ ...volume, per_slot: true })) ?? [] },
  };
  const cluster = new Cluster(more);
  const [{ from, until } = assert.fail()] = cluster.windows;
  cluster.answers = { find: { archive: { found: [{ id: 'ffffffff', at: from, wal: { id: 'eeeeeeee', until } }] } } };
  cluster.addServer('main', { ...more, replicas: 2 });
  cluster.wait(30, 3);
  const [, added = assert.fail()] = archivesOf(cluster.tables, 'main');
  assert.equal(pointOf([added], cluster.tables, from), undefined);
});

test('after a restore of the store, nothing is deleted before a search, whose result counts only after the recorded times', () => {
  const cluster = new Cluster();
  const [base = assert.fail()] = cluster.record.bases;
  const recorded = base.wal[0]?.until ?? '';
  cluster.put('cluster', { ...(cluster.tables.meta?.record ?? assert.fail()), epoch: 1 });
  cluster.answers = { find: 'never' };
  assert.deepEqual([cluster.workIn(hourS, 2), cluster.plan().prunes.size], [[], 0]);
  const until = timestamp(cluster.nowMs - 60_000);
  const found = [{ id: 'ffffffff', at: base.at, wal: { id: 'eeeeeeee', until } }];
  cluster.answers = { find: { archive: { found } }, wal: 'never' };
  cluster.wait(1);
  assert.deepEqual(cluster.windows, [{ from: base.at, until }]);
  assert.equal(pointOf([cluster.record], cluster.tables, timestamp(msOf(recorded) - 1))?.base.id, base.id);
});

test('a drill only searches the archive', () => {
  const cluster = new Cluster();
  const at = timestamp(cluster.nowMs);
  const restore = { backup_at: at, restored_at: at, confirmed: true, is_drill: true };
  cluster.put('cluster', { ...(cluster.tables.meta?.record ?? assert.fail()), epoch: 1, restore });
  assert.deepEqual([cluster.workIn(dayS, 2), cluster.seen[0]?.task, cluster.problems], [['find'], 'replay', []]);
});

test('each slot has an archive, so the loss of a machine leaves no gap and no alert', () => {
  const { run } = newServer({ name: 'main' }, 'postgres:17', {})?.service ?? assert.fail();
  const volumes = run?.volumes?.map((volume) => ({ ...volume, per_slot: true })) ?? [];
  const cluster = new Cluster({ replicas: 2, placement: { max_per_node: 1 }, run: { ...run, volumes } });
  assert.deepEqual(
    new Set(cluster.seen.map(({ archive }) => archive?.source)),
    new Set(['main-data', 'main-data.slot-1']),
  );
  cluster.die(cluster.instances('main')[0]?.node_id ?? '');
  cluster.wait(60, 10);
  assert.deepEqual([cluster.windows.length, cluster.behindS < 60, cluster.problems], [1, true, []]);
  cluster.answers = { wal: failure };
  cluster.wait(60, 6);
  assert.ok(cluster.problems.includes('archive_stalled'));
});

test('a request for a verification ends only after the WAL is replayed, and has its failure', () => {
  const cluster = new Cluster();
  cluster.answers = { verify: 'never' };
  cluster.put(
    'backup-request',
    { service: 'main', request_id: 'r', task: 'verify', created_at: timestamp(cluster.nowMs) },
    'main',
    'r',
  );
  const request = () => cluster.tables.backupRequests.get('main')?.get('r')?.record;
  cluster.wait(1);
  assert.deepEqual([request()?.results?.length, request()?.ended_at], [1, undefined]);
  cluster.answers = { verify: { ...failure, inconclusive: true } };
  cluster.wait(1);
  assert.deepEqual(
    [request()?.results?.[1], !!request()?.ended_at],
    [{ slot: '0-wal', problem: failure.problem }, true],
  );
  assert.deepEqual(cluster.problems, ['archive_failed']);
  cluster.answers = {};
  cluster.wait(60);
  assert.deepEqual(cluster.problems, []);
});

test('a restore in place replays while the server runs, and succeeds only after the jobs have set the present passwords', () => {
  const cluster = new Cluster();
  const job = databaseJobOf(serverOf(cluster.tables.services.get('main')?.record) ?? assert.fail(), {
    server: 'main',
    name: 'web',
  });
  cluster.addService(job);
  const { id, wal } = cluster.record.bases[0] ?? assert.fail();
  cluster.answers = { restore: 'never' };
  cluster.restore('main');
  const order = cluster.orders().find(({ task }) => task === 'restore');
  assert.partialDeepStrictEqual(order, {
    snapshot: id,
    at: wal[0]?.until,
    archive: { wal: wal[0]?.id, source: 'main-data' },
  });
  assert.equal(order?.repository?.path, cluster.record.repository);
  assert.deepEqual([cluster.workIn(hourS), cluster.plan().prunes.size, cluster.tables.jobRuns.size], [['wal'], 0, 0]);
  cluster.answers = {};
  cluster.endsWith = () => undefined;
  cluster.wait(1, 2);
  assert.deepEqual([cluster.change().outcome, cluster.tables.jobRuns.get(job.name)?.size], [undefined, 1]);
  cluster.endsWith = () => 0;
  cluster.wait(1);
  assert.equal(cluster.change().outcome, 'done');
});

test('a new server starts only with its data, and a failed replay is one problem', () => {
  for (const [answer, outcome, instances, problems] of [
    [{}, 'done', 1, []],
    [failure, 'failed', 0, ['database_change_failed']],
  ] as const) {
    const cluster = new Cluster();
    cluster.addServer('old', { stopped: true });
    cluster.answers = { restore: 'never' };
    cluster.restore('old', { from: 'main' });
    assert.deepEqual(cluster.instances('old'), []);
    cluster.answers = { restore: answer };
    cluster.wait(1, 2);
    assert.deepEqual(
      [cluster.change('old').outcome, cluster.instances('old').length, cluster.problems],
      [outcome, instances, problems],
    );
  }
});

test('one database is restored while a single server waits for the image of its replicas', () => {
  const cluster = new Cluster();
  cluster.answers[''] = 'never';
  const single = cluster.tables.services.get('main')?.record ?? assert.fail();
  const volumes = (single.run?.volumes ?? []).map((volume) => ({ ...volume, per_slot: true, replicated: true }));
  const members = { replicas: 3, placement: { max_per_node: 1 }, subsets: [{ name: 'primary', path: '/primary' }] };
  cluster.put('service', { ...single, ...members, run: { ...single.run, volumes, build: { script: 'false' } } });
  cluster.settle();
  cluster.restore('main', { database: 'app_web' });
  cluster.wait(1);
  assert.deepEqual([cluster.change().outcome, cluster.instances('main').length], ['done', 1]);
});

test('a cancelled restore leaves the server running, and no order', () => {
  for (const more of [{}, { database: 'app_web' }]) {
    const cluster = new Cluster();
    const [instance] = cluster.instances('main');
    cluster.answers = { restore: 'never' };
    cluster.restore('main', more);
    cluster.put('database-change', { ...cluster.change(), cancelled: true }, 'main');
    cluster.settle(200, () => (cluster.answers = cluster.change().outcome ? {} : cluster.answers));
    assert.deepEqual(
      [cluster.change().outcome, cluster.orders(), cluster.instances('main')],
      ['failed', [], [instance]],
    );
  }
});

test('the order of a restore stays while the record of its change is invalid', () => {
  const cluster = new Cluster();
  cluster.answers = { restore: 'never' };
  cluster.restore('main', { database: 'app_web' });
  const before = cluster.orders();
  assert.ok(before.some(({ owner }) => owner === 'database-change/main'));
  cluster.putText(cluster.key('database-change', 'main'), '{');
  cluster.wait(10, 2);
  assert.deepEqual(cluster.orders(), before);
});

test('one database is restored by an order that can only read the archive', () => {
  const cluster = new Cluster();
  cluster.restore('main', { database: 'app_web' });
  const order = cluster.seen.find(({ archive }) => archive?.work === 'restore');
  assert.partialDeepStrictEqual(order, {
    task: 'replay',
    archive: { database: 'app_web', kept_as: 'before_abcdef_app_web' },
  });
  assert.deepEqual([cluster.change().outcome, cluster.tables.moves.size], ['done', 0]);
});

/** Requests the restore of `app_web` from the newest dump of `main`. */
function restoreFromDump(cluster: Cluster, server: string, database: string, id?: string): string {
  const newest = cluster.tables.backups.get('main')?.get('0')?.record.snapshots[0] ?? assert.fail('no dump');
  const from = { service: 'main', database: 'app_web', snapshot: { ...newest, ...(id && { id }) } };
  const change = databaseRestoreFrom({ server: { name: server }, database, from }, 'abcdef', cluster.nowMs);
  cluster.put('database-change', change, server);
  return newest.id;
}

const replacingOrders = (cluster: Cluster): VolumeOrder[] => cluster.orders().filter(({ task }) => task === 'replace');

test('a new server gets one database from the dump of another one, once it runs', () => {
  const cluster = new Cluster({}, 'mariadb:11');
  cluster.answers[''] = 'never';
  cluster.addServer('copy', { backup: { enabled: false } }, 'mariadb:11');
  const snapshot = restoreFromDump(cluster, 'copy', 'app_copy');
  cluster.wait(5, 2);
  assert.partialDeepStrictEqual(replacingOrders(cluster), [
    {
      snapshot,
      app: { service: 'copy' },
      repository: { path: cluster.tables.backups.get('main')?.get('0')?.record.repository },
      database: { name: 'app_copy', original: 'app_web', kept_as: 'before_abcdef_app_copy' },
    },
  ]);
  assert.equal(cluster.change('copy').outcome, undefined);

  cluster.answers = {};
  cluster.wait(5);
  assert.deepEqual([cluster.change('copy').outcome, replacingOrders(cluster)], ['done', []]);
});

test('a backup that no record lists is not read', () => {
  const cluster = new Cluster();
  restoreFromDump(cluster, 'main', 'app_web', 'ffffffff');
  cluster.wait(5);
  assert.match(cluster.change().problem ?? '', /main no longer has the backup ffffffff/);
});

test('the order that replaces a database ends with the record of its change', () => {
  const cluster = new Cluster({}, 'mariadb:11');
  cluster.answers[''] = 'never';
  restoreFromDump(cluster, 'main', 'app_web');
  cluster.wait(5);
  assert.equal(replacingOrders(cluster).length, 1);
  cluster.put('database-change', { ...cluster.change(), outcome: 'failed' }, 'main');
  cluster.wait(5);
  assert.deepEqual(replacingOrders(cluster), []);
});

/** Three members, which elect the first ready one. */
class Members extends Cluster {
  /** The last slot that was the seed. */
  seed: number | undefined;

  constructor() {
    super();
    this.addNode('c', { api_port: 9102 });
    const service = withReplicas(serverOf(this.tables.services.get('main')?.record) ?? assert.fail(), 3);
    const { build: _build, ...run } = service.run ?? {};
    this.addService({ ...service, run });
    this.wait(30, 4);
  }

  override runAgents(): void {
    super.runAgents();
    this.seed = this.assignments('main').find(({ is_seed: isSeed }) => isSeed)?.slot ?? this.seed;
    const ready = this.instances('main').filter(
      (instance) => instance.extra_ports && instance.state === 'ready' && this.tables.liveness.has(instance.node_id),
    );
    if (ready[0] && !ready.some(({ subset }) => subset)) this.put('instance', { ...ready[0], subset: 'primary' });
  }

  nodeOf = (slot: number): string => this.instances('main').find((instance) => instance.slot === slot)?.node_id ?? '';
}

test('while the machine of slot 0 is lost, another member gets the restored data, and the restore ends without a third node', () => {
  const cluster = new Members();
  const lost = cluster.nodeOf(0);
  cluster.die(lost);
  cluster.wait(60, 2);
  assert.deepEqual(restoringSlotsOf(createContext(cluster.snapshot()), 'main'), ['1', '2']);
  assert.throws(
    () => cluster.restore('main', {}, { slot: 1 }),
    new RegExp(`node ${lost}, which has the data, does not report`),
  );
  cluster.restore('main', {}, { slot: 1, archive: { service: 'main', slot: '1' }, is_source_off: true });
  assert.deepEqual(
    [cluster.change().outcome, cluster.seed, cluster.status('main')?.ready, cluster.problems],
    ['done', 1, 2, []],
  );
  cluster.live(lost);
  cluster.wait(30, 3);
  assert.deepEqual([cluster.status('main')?.ready, cluster.problems], [3, []]);
});

test('after the loss of the other machines, one node searches the archives of all members', () => {
  const cluster = new Members();
  const own = cluster.nodeOf(0);
  const lost = [cluster.nodeOf(1), cluster.nodeOf(2)];
  for (const id of lost) cluster.die(id);
  cluster.put('cluster', { ...(cluster.tables.meta?.record ?? assert.fail()), epoch: 1 });
  for (const { key, record } of lossWrites(cluster.tables, new Set(lost), { nodeId: own, isIngress: false }))
    if (!record) cluster.delete(key);
  cluster.workIn(30, 3);
  const searches = cluster.seen.filter(({ archive }) => archive?.work === 'find');
  assert.deepEqual(
    searches.map(({ node_id: id, repository }) => `${id} ${repository?.path.split('/').at(-1)}`).sort(),
    [0, 1, 2].map((slot) => `${own} ${slot}-wal`),
  );
  assert.deepEqual([cluster.workIn(30), cluster.problems], [['wal'], []]);
});

/** Loses all nodes as `install --restore` does. Returns the time of WAL that only the target knows. */
function loseAll(cluster: Cluster, successor: string): string {
  cluster.wait(60, 2);
  const lost = new Set(cluster.tables.nodes.keys());
  for (const id of lost) if (id !== successor) cluster.die(id);
  if (!lost.has(successor)) cluster.addNode(successor, { api_port: 9102 });
  cluster.pass(600);
  const at = timestamp(cluster.nowMs);
  const meta = cluster.tables.meta?.record ?? assert.fail();
  const restore = { backup_at: at, restored_at: at, confirmed: true, ...foldersAfterRestore(meta, 'aaaaaaaa') };
  cluster.put('cluster', { ...meta, epoch: 1, restore });
  for (const { key, record } of lossWrites(cluster.tables, lost, { nodeId: successor, isIngress: false }))
    if (record) cluster.putText(key, JSON.stringify(record));
    else cluster.delete(key);
  const until = timestamp(cluster.nowMs - 60_000);
  const found = [{ id: 'ffffffff', at: timestamp(cluster.nowMs - 120_000), wal: { id: 'eeeeeeee', until } }];
  cluster.answers = { find: { archive: { found } } };
  return until;
}

function restoreAll(cluster: Cluster, successor: string): void {
  cluster.pass(1);
  const { start } = planRestores(createContext({ ...cluster.snapshot(), nonce: String(cluster.nowMs) }), successor);
  for (const move of start) cluster.put('move', move, move.service, move.move_id);
  cluster.wait(1, 4);
}

const lastMove = ({ tables }: Cluster) => movesOf(tables).at(-1)?.record ?? assert.fail('no move');

for (const [name, create] of Object.entries({
  'a server': () => new Cluster(),
  'one with replicas': () => new Members(),
}))
  for (const isReplaced of [false, true])
    test(`after a total loss, ${name} starts ${isReplaced ? 'in the place of its node' : 'elsewhere'} with the end of its WAL`, () => {
      const cluster = create();
      const successor = isReplaced ? (cluster.tables.volumes.get('main')?.get('0')?.record.node_id ?? '') : 'new';
      const until = loseAll(cluster, successor);
      restoreAll(cluster, successor);
      const replay = cluster.seen.find(({ task }) => task === 'restore');
      assert.deepEqual([replay?.at, replay?.archive?.wal, lastMove(cluster).phase], [until, 'eeeeeeee', 'done']);
      assert.match(replay?.repository?.path ?? '', /^test-uid00000\//);
      assert.match(cluster.record.repository, /^test-uid00000_aaaaaaaa\//);
    });

test('the search for a restore does not create a missing repository, which would have no later WAL', () => {
  const cluster = new Cluster();
  loseAll(cluster, 'new');
  restoreAll(cluster, 'new');
  assert.equal(cluster.seen.findLast(({ archive }) => archive?.work === 'find')?.task, 'replay');
});

test('if the later WAL is of another version, nothing starts on the older dump', () => {
  const cluster = new Cluster();
  loseAll(cluster, 'new');
  const { record } = cluster;
  cluster.put(
    'archive',
    { ...record, bases: record.bases.map((base) => ({ ...base, image: 'postgres:16' })) },
    'main',
    '0',
  );
  const found = record.bases.map(({ at, id }) => ({
    id,
    at,
    wal: { id: 'eeeeeeee', until: timestamp(cluster.nowMs) },
  }));
  cluster.answers = { find: { archive: { found } } };
  restoreAll(cluster, 'new');
  assert.match(lastMove(cluster).problem ?? '', /WAL is newer than its last dump, .* but is from postgres:16/);
  assert.deepEqual(cluster.instances('main'), []);
});

test('an archive that continues in another repository makes a backup of the cluster due, and its WAL does not', () => {
  const cluster = new Cluster();
  const before = restoredContent(cluster.tables);
  assert.ok(cluster.workIn(30, 2).includes('wal'));
  assert.deepEqual(restoredContent(cluster.tables), before);
  cluster.put('archive', { ...cluster.record, repository: 'test-uid00000_aaaaaaaa/_/main/0-wal' }, 'main', '0');
  assert.notDeepEqual(restoredContent(cluster.tables), before);
});

test('if the archive cannot be searched, nothing starts, and the next run searches again at once', () => {
  const cluster = new Cluster();
  const until = loseAll(cluster, 'new');
  const { answers } = cluster;
  cluster.answers = { find: failure };
  restoreAll(cluster, 'new');
  assert.match(lastMove(cluster).problem ?? '', /could not search its archive of WAL: the target does not respond/);
  assert.deepEqual(cluster.instances('main'), []);
  cluster.answers = answers;
  restoreAll(cluster, 'new');
  assert.deepEqual([lastMove(cluster).restore?.at, lastMove(cluster).phase], [until, 'done']);
});

test('backup restore of a lost server in a restored cluster takes the WAL too, unless it names a backup', () => {
  for (const snapshot of [undefined, '00000001']) {
    const cluster = new Cluster();
    const until = loseAll(cluster, 'new');
    cluster.wait(1);
    const request = { service: 'main', slot: 0, trigger: 'operator', is_source_off: true, snapshot } as const;
    const move = requestRestore(createContext(cluster.snapshot()), request, []);
    if ('advice' in move) assert.fail(move.problem);
    cluster.put('move', move, 'main', move.move_id);
    cluster.wait(1, 4);
    assert.equal(lastMove(cluster).restore?.at, snapshot ? undefined : until);
  }
});

test('after a replay, the job of each database sets the password that its apps have', () => {
  const cluster = new Cluster();
  loseAll(cluster, 'new');
  const server = serverOf(cluster.tables.services.get('main')?.record) ?? assert.fail();
  cluster.addService(databaseJobOf(server, { server: 'main', name: 'web' }));
  assert.deepEqual(passwordJobs(cluster.tables), []);
  restoreAll(cluster, 'new');
  assert.equal(passwordJobs(cluster.tables).length, 1);
});

test('a restored cluster searches the inherited archive, restores its times, and continues in one of its own', () => {
  const cluster = new Cluster();
  const { repository: inherited } = cluster.record;
  const [window = assert.fail()] = cluster.windows;
  const meta = cluster.tables.meta?.record ?? assert.fail();
  const now = timestamp(cluster.nowMs);
  const restore = { backup_at: now, restored_at: now, confirmed: true, ...foldersAfterRestore(meta, 'aaaaaaaa') };
  cluster.put('cluster', { ...meta, epoch: 1, restore });
  const pruned = cluster.pruned.size;
  cluster.workIn(30, 3);
  cluster.wait(dayS, 10);

  const [found, ...others] = cluster.seen.map(({ archive, repository }) => `${archive?.work} ${repository?.path}`);
  assert.deepEqual([found, others.filter((line) => line.endsWith(inherited))], [`find ${inherited}`, []]);
  assert.deepEqual([cluster.record.repository, cluster.pruned.size > pruned], [`${restore.folder}/_/main/0-wal`, true]);
  assert.equal(pointOf([cluster.record], cluster.tables, window.until)?.base.repository, inherited);
});

test('a damaged archive is repaired while it gets no WAL; a damaged base backup restores no time, and is replaced', () => {
  const cluster = new Cluster();
  const { id } = cluster.record.bases[0] ?? assert.fail();
  const window = cluster.windows[0] ?? assert.fail();
  cluster.answers['wal'] = { state: 'failed', problem: 'it is damaged', is_damaged: true };
  cluster.wait(30);
  cluster.answers = {};
  assert.deepEqual(cluster.workIn(30, 2), []);

  const [[key, { work }] = assert.fail()] = cluster.plan().maintenance;
  cluster.maintained.set(key, { damaged: [id] });
  assert.deepEqual([work, cluster.workIn(30)[0]], ['repair', 'base']);
  assert.equal(pointOf([cluster.record], cluster.tables, window.until), undefined);
  assert.ok(cluster.record.bases.some((base) => base.id === id));
});

for (const days of [70, -365])
  test(`after a clock that was off by ${days} days, the archive continues, and restores the earlier times`, () => {
    const cluster = new Cluster();
    passDays(cluster, 10);
    const pointAt = (at = '') => pointOf([cluster.record], cluster.tables, at)?.base.id;
    const earlier = [cluster.windows[0]?.from, timestamp(cluster.nowMs - 1000 * dayS)];
    const before = earlier.map(pointAt);

    cluster.jump(days * dayS);
    cluster.wait(30, 5);
    cluster.jump(-days * dayS);
    cluster.wait(30, 5);
    assert.ok(cluster.behindS >= 0 && cluster.behindS <= 60, `the archive is ${cluster.behindS} s behind`);
    assert.equal(pointAt(cluster.windows.at(-1)?.until), cluster.record.bases[0]?.id);
    assert.deepEqual([earlier.map(pointAt), cluster.problems], [before, []]);
    assert.equal(cluster.windows[0]?.from, earlier[0]);
    assert.equal(pointAt(timestamp(cluster.nowMs - 100 * 1000 * dayS)), undefined);
  });

function passDays(cluster: Cluster, days: number): void {
  for (let day = 0; day < days; day++) {
    cluster.wait(dayS);
    cluster.wait(30, 4);
  }
}

test('WAL of a clock that was ahead restores nothing, even after its date has come', () => {
  const cluster = new Cluster();
  passDays(cluster, 3);
  cluster.jump(20 * dayS);
  cluster.wait(20, 2);
  cluster.jump(-20 * dayS);
  cluster.wait(30, 5);
  const expired = timestamp(cluster.nowMs + 7000 * dayS);

  passDays(cluster, 22);
  assert.equal(pointOf([cluster.record], cluster.tables, expired), undefined);
});

test('base backups of a clock that was ahead from the start hide no later one when their date comes', () => {
  const cluster = new Cluster();
  cluster.wait(hourS, 26);
  cluster.jump(-20 * dayS);
  cluster.wait(30, 5);

  passDays(cluster, 18);
  cluster.wait(hourS, 72);
  assert.ok(pointOf([cluster.record], cluster.tables, timestamp(cluster.nowMs - 5000 * dayS)));
});

test('a base backup of a clock that was behind by hours restores no time before it was taken', () => {
  const cluster = new Cluster();
  passDays(cluster, 3);
  cluster.wait(600, 36);
  const anHourAgo = timestamp(cluster.nowMs - 1000 * hourS);
  const baseOf = () => pointOf([cluster.record], cluster.tables, anHourAgo)?.base.id;
  const before = baseOf();

  cluster.jump(-2 * hourS);
  cluster.wait(30, 5);
  cluster.jump(2 * hourS);
  cluster.wait(30, 5);
  assert.equal(baseOf(), before ?? assert.fail());
});

test('a step back of five minutes leaves no hole in the times that can be restored', () => {
  const cluster = new Cluster();
  cluster.wait(600, 36);
  cluster.jump(-300);
  cluster.wait(30, 30);
  assert.equal(cluster.windows.length, 1);
});

test('after a clock that stayed behind for hours, no time is restored with later data', () => {
  const cluster = new Cluster();
  cluster.wait(600, 36);
  const stepMs = cluster.nowMs;
  const baseAt = (hours: number) =>
    pointOf([cluster.record], cluster.tables, timestamp(stepMs + hours * 1000 * hourS))?.base.id;
  const before = baseAt(-1);

  cluster.jump(-3 * hourS);
  cluster.wait(300, 48);
  assert.equal(baseAt(0.5), cluster.record.bases[0]?.id, 'the present time of the clock counts');
  cluster.jump(3 * hourS);
  cluster.wait(300, 6);

  assert.deepEqual([-2.5, -1, 0.5, 2].map(baseAt), [before, before, undefined, undefined]);
  assert.ok(cluster.behindS <= 300, `the archive is ${cluster.behindS} s behind`);
  assert.deepEqual([cluster.record.step_back, cluster.problems], [undefined, []]);
});

test('a clock that was set back into an outage hides no time once it is corrected', () => {
  const cluster = new Cluster();
  cluster.wait(600, 6);
  cluster.wait(3 * hourS);
  cluster.wait(600, 24);
  const pointBefore = timestamp(cluster.nowMs - 1000 * hourS);
  const baseOf = () => pointOf([cluster.record], cluster.tables, pointBefore)?.base.id;
  const before = baseOf();

  cluster.jump(-5 * hourS);
  cluster.wait(30, 5);
  cluster.jump(5 * hourS);
  cluster.wait(30, 5);
  assert.equal(baseOf(), before ?? assert.fail());
});

test('after a clock that was ahead, neither an outage nor a longer suspension hides a time', () => {
  const cluster = new Cluster();
  cluster.wait(600, 3);
  cluster.jump(-2 * hourS);
  cluster.wait(600, 24);
  const earlier = timestamp(cluster.nowMs - 1000 * hourS);

  cluster.wait(3 * hourS);
  cluster.wait(30, 4);
  cluster.jump(9 * hourS);
  cluster.wait(30, 4);
  assert.ok(pointOf([cluster.record], cluster.tables, earlier));
});

for (const [name, backS, pauseS] of [
  ['a suspension days after a clock was ahead', 2 * hourS, 3 * hourS],
  ['the correction of a clock that was five minutes behind for days', 300, 300],
] as const)
  test(`${name} hides no time`, () => {
    const cluster = new Cluster();
    cluster.wait(600, 3);
    cluster.jump(-backS);
    cluster.wait(30, 5);
    passDays(cluster, 3);
    const earlier = timestamp(cluster.nowMs - 1000 * dayS);

    cluster.jump(pauseS);
    cluster.wait(30, 5);
    assert.ok(pointOf([cluster.record], cluster.tables, earlier));
  });

test('if no WAL follows the correction of a clock, the newest data can still be restored', () => {
  const cluster = new Cluster();
  cluster.wait(600, 3);
  cluster.jump(-365 * dayS);
  cluster.wait(30, 5);
  const newest = cluster.record.bases[0]?.id;

  cluster.answers = { wal: 'never', base: 'never' };
  cluster.jump(365 * dayS);
  cluster.wait(30, 5);
  assert.equal(pointOf([cluster.record], cluster.tables, cluster.windows.at(-1)?.until ?? '')?.base.id, newest);
});

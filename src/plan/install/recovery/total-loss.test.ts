import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Backup, Service } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { workloadOfService } from '#plan/grants/grants.ts';
import { nothingReserved } from '#plan/grants/reserved.ts';
import { planBackups } from '#plan/backups/schedule.ts';
import { createContext } from '#plan/placement/context.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { databaseJobOf, serverOf } from '#plan/databases/records.ts';
import { marker } from '#model/databases/marker.ts';
import { RestoringCluster, withData } from '#plan/moves/testing/restoring-cluster.ts';
import { clusterTargetOf, restoredContent } from './cluster-backups.ts';
import type { Restore } from './restore.ts';
import {
  emptyLostNodes,
  hasNoNode,
  lossWrites,
  missingData,
  planRestores,
  type Rerun,
  restoreWarnings,
  unsavedPaths,
  whyNotContinued,
} from './total-loss.ts';

/** Five machines, whose services run on n0. */
class LostCluster extends RestoringCluster {
  readonly successor: string;

  constructor(successor: string, services: Service[]) {
    super(services, 5);
    this.successor = successor;
  }

  lose(): void {
    const lost = new Set(this.tables.nodes.keys());
    for (const id of lost) if (id !== this.successor) this.die(id);
    if (!lost.has(this.successor)) this.addNode(this.successor, { api_port: 9102 });
    this.lack(unsavedPaths(this.tables));
    for (const { key, record } of lossWrites(this.tables, lost, { nodeId: this.successor, isIngress: false }))
      if (record) this.putText(key, JSON.stringify(record));
      else this.delete(key);
    assert.equal(this.tables.invalid.size, 0);
    this.settle();
  }

  lack(paths: string[], more: Partial<Restore> = {}): void {
    const at = timestamp(this.nowMs);
    const restore = {
      backup_at: at,
      restored_at: at,
      confirmed: true,
      missing: { node_id: this.successor, paths },
      ...more,
    };
    this.put('cluster', { ...(this.tables.meta?.record ?? assert.fail()), restore });
  }

  changeBackup(service: string, more: Partial<Backup>): void {
    this.put(
      'backup',
      { ...(this.tables.backups.get(service)?.get('0')?.record ?? assert.fail()), ...more },
      service,
      '0',
    );
  }

  putGranted(service: Service): void {
    const { access, spec = '' } = workloadOfService(service, nothingReserved);
    this.put('grant', { service: service.name, access, spec_sha256: spec });
    this.put('service', service);
    this.wait(60);
  }

  useBucket(): void {
    const storage = { type: 's3', location: 'https://s3.example/b' } as const;
    this.put('backup-target', { name: 'far', storage, created_at: timestamp(this.nowMs) }, 'far');
  }

  /** Returns the number of new restores. */
  run(): number {
    this.pass(1);
    const { start } = planRestores(createContext({ ...this.snapshot(), nonce: String(this.nowMs) }), this.successor);
    for (const move of start) this.put('move', move, move.service, move.move_id);
    this.settle();
    return start.length;
  }

  missing(): string[] {
    return missingData(createContext(this.snapshot()), this.successor).map(
      ({ name, problem }) => `${name}: ${problem}`,
    );
  }
}

const pinned = { placement: { constraints: ['node.id==n0'] } };

for (const [successor, which] of [
  ['new', 'a new node'],
  ['n0', 'a machine in the place of a lost one'],
] as const) {
  test(`on ${which}, services wait for their data, and then all run without a mass loss`, () => {
    const cluster = new LostCluster(successor, [
      withData('db', pinned),
      withData('cron', {}, ['data', 'own']),
      serviceOf('web'),
    ]);
    const places = (): string[] => ['db', 'cron', 'web'].map((name) => cluster.placesOf(name).join());
    cluster.lose();
    assert.deepEqual(places(), ['', '', successor]);
    cluster.ends = () => undefined;
    assert.deepEqual([cluster.run(), cluster.run(), places()], [1, 0, ['', '', successor]]);
    assert.deepEqual(cluster.moves()[0]?.volumes?.toSorted(), ['data', 'own']);
    cluster.ends = () => 'done';
    cluster.wait(600);
    assert.deepEqual([places(), cluster.missing(), cluster.run()], [[successor, successor, successor], [], 0]);
    assert.equal(emptyLostNodes(cluster.tables).length, cluster.tables.nodes.size - 1);
  });

  test(`on ${which}, a backup that lacks a volume starts nothing, and the next run retries it`, () => {
    const cluster = new LostCluster(successor, [withData('db')]);
    cluster.lose();
    cluster.ends = () => undefined;
    cluster.run();
    for (const order of cluster.orders())
      cluster.put(
        'volume-order',
        { ...order, status: { step: 'prepare', state: 'done', problem: 'no logs' } },
        order.node_id,
        order.order_id,
      );
    cluster.ends = () => 'done';
    cluster.wait(600);
    assert.deepEqual([cluster.placesOf(), cluster.missing()], [[], ['db/0: no logs']]);
    assert.ok(!emptyLostNodes(cluster.tables).includes('n0'));
    assert.deepEqual([cluster.run(), cluster.placesOf(), cluster.missing()], [1, [successor], []]);
  });

  test(`on ${which}, excluded volumes and those of jobs start empty, with a warning`, () => {
    const backup = { exclude: ['tmp', 'cache'] };
    const cluster = new LostCluster(successor, [
      withData('db', { backup }, ['data', 'tmp']),
      withData('web', { backup }, ['cache']),
    ]);
    cluster.delete(cluster.tables.backups.get('web')?.get('0')?.key ?? '');
    cluster.put('service', withData('report', { kind: 'job' }, ['out']));
    cluster.lose();
    cluster.run();
    cluster.wait(600);
    assert.deepEqual([cluster.placesOf(), cluster.placesOf('web'), cluster.missing()], [[successor], [successor], []]);
    assert.equal(cluster.assignments('db')[0]?.copies?.['tmp'], undefined);
    assert.deepEqual(
      restoreWarnings(cluster.tables).map((text) => /volume (\w+) .* starts empty/.exec(text)?.[1]),
      ['tmp', 'cache', 'out'],
    );
  });

  test(`on ${which}, an excluded database waits for the operator`, () => {
    const cluster = new LostCluster(successor, [withData('db', { backup: { exclude: ['data'] } })]);
    cluster.delete(cluster.tables.backups.get('db')?.get('0')?.key ?? '');
    cluster.put(
      'volume',
      { ...(cluster.tables.volumes.get('db')?.get('0')?.record ?? assert.fail()), copies: { data: 'a.db' } },
      'db',
      '0',
    );
    cluster.lose();
    cluster.run();
    cluster.wait(600);
    assert.deepEqual([cluster.placesOf(), cluster.missing()], [[], ['db/0: data is not backed up']]);
  });

  test(`on ${which}, a service waits for a bind mount that is in no backup, but not for a socket`, () => {
    const cluster = new LostCluster(successor, [withData('db')]);
    const mounts = { db: ['data', '/srv/media'], films: ['/srv/films'], proxy: ['/run/docker.sock'] };
    for (const [name, sources] of Object.entries(mounts)) {
      const volumes = sources.map((source, at) => ({ source, target: `/v${at}` }));
      cluster.put('service', serviceOf(name, { ...pinned, run: { image: 'app:1', volumes } }));
      cluster.grant(name, ...sources.map((source) => `${source === 'data' ? 'data' : 'write'}:${source}`));
    }
    const saved = cluster.tables.backups.get('db')?.get('0')?.record ?? assert.fail();
    cluster.wait(600);
    cluster.put('backup', saved, 'db', '0');
    const places = (): string[] => Object.keys(mounts).map((name) => cluster.placesOf(name).join());
    assert.deepEqual(places(), ['n0', 'n0', 'n0']);
    cluster.lose();
    cluster.run();
    assert.deepEqual(places(), ['', '', successor]);
    assert.match(
      cluster.missing().join('\n'),
      /^films: \/srv\/films is in no backup.*\ndb: \/srv\/media is in no backup.*$/,
    );
    cluster.lack([]);
    assert.deepEqual([cluster.run(), places(), cluster.missing()], [0, [successor, successor, successor], []]);
  });
}

test('a drill starts no backup, even on request, and does not continue a prune', () => {
  const planned = [false, true].map((isDrill) => {
    const cluster = new LostCluster(
      'new',
      ['due', 'asked', 'pruned'].map((name) => withData(name, {}, [name])),
    );
    cluster.useBucket();
    cluster.lose();
    cluster.run();
    cluster.wait(600);
    cluster.lack([], { is_drill: isDrill });
    const now = timestamp(cluster.nowMs + 2 * 86_400_000);
    cluster.changeBackup('pruned', { prune: { target: 'far', saved: '4bba301e', forget: [], since: now } });
    cluster.put('backup-request', { service: 'asked', request_id: 'a', task: 'backup', created_at: now }, 'asked', 'a');
    const context = createContext({ ...cluster.snapshot(), nowMs: Date.parse(now) });
    planBackups(context);
    return [
      context.actions.some(({ writes }) => writes.some(({ key }) => key.includes('/orders/'))),
      context.prunes.size,
    ];
  });
  assert.deepEqual(planned, [
    [true, 1],
    [false, 0],
  ]);
});

test('the recorded backup is ordered, and a newer one or a substitute is named', () => {
  const at = '2099-01-01T00:00:00Z';
  const recorded = { id: '4bba301e', at, content: 'files' } as const;
  const other = { id: 'ffffffff', at, content: 'files' } as const;
  for (const [found, expected] of [
    [{ snapshot: recorded }, /^$/],
    [
      { snapshot: recorded, snapshots: Array.of(other) },
      /^db\/0: the target has newer, unconfirmed backups: ffffffff of 2099/,
    ],
    [{ snapshot: other }, /the unconfirmed ffffffff .* is restored$/],
  ] as const) {
    const cluster = new LostCluster('new', [withData('db')]);
    cluster.useBucket();
    cluster.pass(1);
    cluster.lose();
    cluster.ends = ({ step }) => (step === 'prepare' ? undefined : 'done');
    cluster.run();
    const order = cluster.orders()[0] ?? assert.fail();
    assert.deepEqual([order.snapshot, order.at], [recorded.id, cluster.moves()[0]?.created_at]);
    cluster.put(
      'volume-order',
      { ...order, status: { step: 'prepare', state: 'done', ...found } },
      order.node_id,
      order.order_id,
    );
    cluster.settle();
    assert.match(restoreWarnings(cluster.tables).join(), expected);
  }
});

test('a shared volume is restored from the slot that backs it up', () => {
  for (const isOff of [false, true]) {
    const a = withData('a', { backup: { exclude: ['up'] } }, ['own', 'up']);
    const cluster = new LostCluster('new', [
      a,
      withData('b', { backup: { enabled: !isOff } }, ['up']),
      withData('c', { backup: { exclude: ['tmp'] } }, ['up', 'tmp']),
    ]);
    if (isOff) cluster.delete(cluster.tables.backups.get('b')?.get('0')?.key ?? '');
    cluster.lose();
    cluster.run();
    const parts = cluster
      .moves()
      .flatMap(({ restore }) => restore?.parts.map(({ service, sources }) => `${service}:${sources.join()}`));
    assert.deepEqual([parts, cluster.missing()], [['a:own', isOff ? 'c:up,tmp' : 'b:up'], []]);
  }
});

test("on a new node, a restore needs no image, and only a stack's directory may have files", () => {
  const cluster = new LostCluster('new', [withData('db')]);
  const sources = ['/srv/shop/data', '/srv/media'];
  const volumes = sources.map((source, at) => ({ source, target: source, ...(at === 0 && { origin: 'shop:./data' }) }));
  cluster.putGranted(serviceOf('db', { backup: { include: sources }, run: { image: 'app:1', volumes } }));
  cluster.changeBackup('db', { sources });
  cluster.lose();
  cluster.ends = () => undefined;
  cluster.run();
  const order = cluster.orders().find(({ task }) => task === 'restore') ?? assert.fail(cluster.missing().join());
  assert.deepEqual([order.images, order.volumes.map((volume) => volume.must_be_empty)], [[], [undefined, true]]);
});

test('on a new node, a directory is restored inside one that has no backup', () => {
  const cluster = new LostCluster('new', [withData('db')]);
  const sources = ['/srv/data/pg'];
  cluster.putGranted(withData('db', { backup: { include: sources } }, sources));
  cluster.putGranted(withData('web', pinned, ['/srv/data']));
  cluster.changeBackup('db', { sources });
  cluster.lose();
  cluster.run();
  cluster.wait(600);
  assert.deepEqual([cluster.placesOf(), cluster.placesOf('web')], [['new'], []]);
  assert.match(cluster.missing().join(), /^web: \/srv\/data is in no backup/);
});

test('a removable disk is awaited, and so is a path that only a deleted service or a released slot has backed up', () => {
  for (const isDeleted of [true, false]) {
    const cluster = new LostCluster('new', [withData('db')]);
    const volume = cluster.tables.volumes.get('db')?.get('0') ?? assert.fail();
    const sources = ['/srv/a'];
    for (const [name, source] of Object.entries({ db: '/srv/a', web: '/srv/a', films: '/run/media/me/disk' }))
      cluster.put('service', serviceOf(name, { run: { image: 'app:1', volumes: [{ source, target: '/v' }] } }));
    cluster.put('volume', { ...volume.record, sources }, 'db', '0');
    cluster.changeBackup('db', { sources });
    assert.deepEqual(unsavedPaths(cluster.tables), ['/run/media/me/disk']);
    cluster.delete(isDeleted ? (cluster.tables.services.get('db')?.key ?? '') : volume.key);
    assert.deepEqual(unsavedPaths(cluster.tables), ['/run/media/me/disk', '/srv/a']);
  }
});

test('a later run continues only a restore that has not ended, and deletes no node that has failed since', () => {
  const cluster = new LostCluster('new', [withData('db')]);
  const why = (days: number, more: Partial<Rerun> = {}): string => {
    const nowMs = cluster.nowMs + days * 86_400_000;
    const rerun = { backupAt: timestamp(nowMs), mode: 'loss', isLossRecorded: true, ...more } as const;
    return (
      /ended|drill|older/.exec(
        whyNotContinued(createContext({ ...cluster.snapshot(), nowMs }), 'new', rerun) ?? '',
      )?.[0] ?? ''
    );
  };
  cluster.lose();
  assert.deepEqual([why(90), why(0, { isLossRecorded: false }), why(0, { mode: 'drill' })], ['', 'ended', 'drill']);
  cluster.run();
  assert.deepEqual([why(0), why(90)], ['', 'ended']);
  cluster.addNode('later', { last_heartbeat: timestamp(cluster.nowMs) });
  cluster.settle();
  cluster.die('later');
  cluster.wait(600);
  assert.deepEqual(
    [cluster.tables.nodes.get('later')?.record.state, emptyLostNodes(cluster.tables).includes('later')],
    ['failed', false],
  );
  cluster.lack([], { confirmed: false });
  assert.deepEqual([why(0, { mode: 'drill' }), why(90)], ['', 'older']);
  cluster.lack([], { is_drill: true });
  assert.deepEqual([why(0, { mode: 'drill' }), why(0)], ['', 'drill']);
});

test('the data of a lost node without an agent API is restored', () => {
  const cluster = new LostCluster('new', [withData('db')]);
  cluster.lose();
  const { api_port: _port, ...node } = cluster.tables.nodes.get('n0')?.record ?? assert.fail();
  cluster.putText(cluster.tables.nodes.get('n0')?.key ?? '', JSON.stringify(node));
  assert.deepEqual([cluster.run(), cluster.placesOf()], [1, ['new']]);
});

test('a database that is newer than the backup of its server is named until its job runs again', () => {
  const main = withData('main', { metadata: { [marker]: 'server' } }, ['data'], 'postgres:17');
  const cluster = new LostCluster('new', [main]);
  const ran = (name: string, id: string): void => {
    const job = databaseJobOf(serverOf(main) ?? assert.fail(), { server: 'main', name });
    const at = timestamp(cluster.nowMs);
    cluster.put('service', job);
    cluster.put(
      'job-run',
      { service: job.name, run_id: id, trigger: 'operator', created_at: at, ended_at: at, state: 'succeeded' },
      job.name,
      id,
    );
    cluster.pass(1);
  };
  ran('old', 'a');
  const snapshot = { id: '4bba301e', at: timestamp(cluster.nowMs), content: 'dump' } as const;
  cluster.pass(1);
  ran('young', 'b');
  cluster.lose();
  cluster.run();
  for (const move of cluster.moves())
    cluster.put(
      'move',
      { ...move, restore: { ...(move.restore ?? assert.fail()), snapshot } },
      move.service,
      move.move_id,
    );
  assert.match(cluster.missing().join('\n'), /^database app_young: it was created.*$/);
  cluster.pass(1);
  ran('young', 'c');
  assert.deepEqual(cluster.missing(), []);
});

test('the backup of the cluster goes to the oldest target that is no directory, and is due after a change of a service', () => {
  const cluster = new RestoringCluster([serviceOf('web')]);
  assert.equal(clusterTargetOf(cluster.tables), undefined);
  for (const name of ['old', 'new']) {
    cluster.pass(1);
    cluster.put(
      'backup-target',
      { name, storage: { type: 's3', location: 'https://s3.example/b' }, created_at: timestamp(cluster.nowMs) },
      name,
    );
  }
  assert.deepEqual(
    [undefined, 'far'].map((name) => clusterTargetOf(cluster.tables, name)?.name),
    ['old', 'far'],
  );
  const before = restoredContent(cluster.tables);
  cluster.die('n0');
  cluster.wait(600);
  assert.deepEqual(restoredContent(cluster.tables), before);
  cluster.put('service', serviceOf('web', { replicas: 2 }));
  assert.notDeepEqual(restoredContent(cluster.tables), before);
});

test('a directory of a stack below /tmp is restored', () => {
  const cluster = new LostCluster('new', [withData('db')]);
  const source = '/tmp/shop/pgdata';
  const volume = cluster.tables.volumes.get('db')?.get('0')?.record ?? assert.fail();
  cluster.put(
    'service',
    serviceOf('db', { run: { image: 'app:1', volumes: [{ source, target: '/v', origin: 'shop:./pgdata' }] } }),
  );
  cluster.grant('db', `write:${source}`);
  cluster.wait(600);
  cluster.put('volume', { ...volume, sources: [source] }, 'db', '0');
  cluster.changeBackup('db', { sources: [source] });
  cluster.lose();
  assert.deepEqual(cluster.placesOf(), []);
  assert.deepEqual([cluster.run(), cluster.moves()[0]?.volumes, cluster.placesOf()], [1, [source], ['new']]);
});

test('a writable volume on a network file system is named as not backed up', () => {
  const cluster = new LostCluster('new', []);
  const volumes = ['nas', 'films'].map((source) => ({
    source,
    target: `/${source}`,
    local: false,
    read_only: source === 'films',
  }));
  cluster.put('service', serviceOf('db', { run: { image: 'app:1', volumes } }));
  cluster.lose();
  assert.match(
    restoreWarnings(cluster.tables).join('\n'),
    /^db: the volume nas is not backed up, .* file server still has$/,
  );
});

test('the data of a deleted service is not missed, and is restored once the service is applied again', () => {
  const cluster = new LostCluster('new', [withData('db')]);
  const { key, record } = cluster.tables.services.get('db') ?? assert.fail();
  cluster.delete(key);
  cluster.wait(600);
  cluster.lose();
  assert.deepEqual([cluster.run(), cluster.missing(), emptyLostNodes(cluster.tables).includes('n0')], [0, [], true]);
  cluster.put('service', record);
  cluster.wait(60);
  assert.deepEqual([cluster.placesOf(), cluster.run(), cluster.placesOf()], [[], 1, ['new']]);
});

test('a replica that fits on no node is named, and a service without any has failed', () => {
  const pair = serviceOf('pair', { replicas: 3, placement: { max_per_node: 1 } });
  const cluster = new LostCluster('new', [pair, serviceOf('tied', pinned)]);
  cluster.lose();
  cluster.wait(60);
  assert.deepEqual(restoreWarnings(cluster.tables), [
    'pair has 1 of 3 replicas. For the others: photoncloud-ctl node add',
  ]);
  assert.deepEqual(
    ['pair', 'tied'].map((name) => hasNoNode(cluster.status(name) ?? assert.fail())),
    [false, true],
  );
});

test('replicas that fit on no node count even if the status has no room to list them', () => {
  const many = serviceOf('many', { replicas: 300, placement: { max_per_node: 1 } });
  const cluster = new LostCluster('new', [many, serviceOf('tied', { ...pinned, replicas: 300 })]);
  cluster.lose();
  cluster.wait(60);
  assert.deepEqual(restoreWarnings(cluster.tables), [
    'many has 1 of 300 replicas. For the others: photoncloud-ctl node add',
  ]);
  assert.deepEqual(
    ['many', 'tied'].map((name) => hasNoNode(cluster.status(name) ?? assert.fail())),
    [false, true],
  );
});

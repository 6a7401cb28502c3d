import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { timestamp } from '#model/core/time.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { workloadOfService } from '#plan/grants/grants.ts';
import { nothingReserved } from '#plan/grants/reserved.ts';
import { explainMove } from '#plan/volumes/move-record.ts';
import { recovering, RestoringCluster, withData } from '#plan/moves/testing/restoring-cluster.ts';
import { askWhy } from '#plan/explain/testing/ask.ts';

const phases = (cluster: RestoringCluster): unknown[] => cluster.moves().map(({ phase }) => phase);
const blocked = (cluster: RestoringCluster, service = 'db'): string =>
  cluster.status(service)?.blocked[0]?.message ?? '';

/** n0 is failed, and its machine is silent. */
function lost(services: Service[], { afterS = 200, nodes = 3 } = {}): RestoringCluster {
  const cluster = new RestoringCluster(services, nodes);
  cluster.die('n0');
  cluster.silentForMs.set('n0', 20_000);
  cluster.wait(afterS);
  return cluster;
}

test('in place, all users run until the backup is read, and stay stopped until it is in place', () => {
  const cluster = new RestoringCluster([withData('db'), withData('cron')]);
  const places = (): string[] => [...cluster.placesOf('db'), ...cluster.placesOf('cron')];
  cluster.ends = () => undefined;
  cluster.restore({ at: '2026-01-01T00:00:00Z' });
  cluster.settle();
  const [order] = cluster.orders();
  assert.deepEqual(
    [order?.node_id, order?.at, order?.repository?.path, places()],
    ['n0', '2026-01-01T00:00:00Z', 'test/_/db/0', ['n0', 'n0']],
  );
  cluster.ends = ({ step }) => (step === 'prepare' ? 'done' : undefined);
  cluster.wait(3600);
  assert.deepEqual([cluster.orders()[0]?.step, places()], ['commit', []]);
  cluster.ends = () => 'done';
  cluster.settle();
  assert.deepEqual([phases(cluster), places(), cluster.orders()], [['done'], ['n0', 'n0'], []]);
});

test('a restore from a bucket reads the newest recorded backup, unless the record is from a restored store', () => {
  const chosen = [false, true].map((isRestored) => {
    const cluster = new RestoringCluster([withData('db')]);
    const record = cluster.tables.backups.get('db')?.get('0')?.record ?? assert.fail();
    const at = record.created_at;
    cluster.put(
      'backup-target',
      { name: 'far', storage: { type: 's3', location: 'https://s3.example.com/b' }, created_at: at },
      'far',
    );
    const snapshots = [{ id: 'ffffffff', target: 'far', at, found_at: at }, ...record.snapshots];
    cluster.put('backup', { ...record, snapshots, saved_at: at }, 'db', '0');
    const restore = { backup_at: at, restored_at: '2099-01-01T00:00:00Z', confirmed: true };
    if (isRestored) cluster.put('cluster', { ...(cluster.tables.meta?.record ?? assert.fail()), restore });
    cluster.ends = () => undefined;
    cluster.restore();
    cluster.settle();
    return cluster.orders().flatMap(({ snapshot, task }) => (task === 'restore' ? [snapshot] : []));
  });
  assert.deepEqual(chosen, [['4bba301e'], [undefined]]);
});

test('a restore that fails, or goes to a new volume, stops nothing and changes no volume record', () => {
  const cluster = new RestoringCluster([withData('db')]);
  const state = (): unknown => [cluster.assignments('db'), cluster.tables.volumes.get('db')?.get('0')];
  const before = state();
  cluster.restore({ as: 'copy', to: 'n1' });
  cluster.apply(cluster.plan().actions.find(({ kind }) => kind === 'move_advance') ?? assert.fail());
  assert.deepEqual(cluster.orders()[0]?.volumes, [{ service: 'db', source: 'copy', from: 'data' }]);
  cluster.settle();
  cluster.ends = ({ step }) => (step === 'prepare' ? 'failed' : 'done');
  cluster.restore();
  cluster.settle();
  assert.deepEqual([phases(cluster), state(), cluster.orders()], [['done', 'failed'], before, []]);
});

test('a database that a restore leaves out is missing for its app, until an earlier backup is restored in place', () => {
  const appOf = (name: string) => serviceOf(name, { databases: [{ server: 'db', env: 'URL' }] });
  const cluster = new RestoringCluster([withData('db'), appOf('shop'), appOf('wiki')]);
  const restore = (at: string, missing: string[], request = {}): unknown[] => {
    cluster.result = { snapshot: { id: '4bba301e', at, content: 'dump' }, missing_databases: missing };
    cluster.restore(request);
    cluster.wait(60);
    return ['shop', 'wiki'].map((name) => cluster.status(name)?.conditions[0]?.type);
  };
  const earlier = timestamp(cluster.nowMs);
  const none = [undefined, undefined];
  const ofShop = ['database_missing', undefined];
  assert.deepEqual(restore(earlier, ['app_shop'], { as: 'copy' }), none);
  assert.deepEqual(restore(earlier, ['app_shop']), ofShop);
  assert.deepEqual(restore(timestamp(cluster.nowMs), []), ofShop, 'a later backup lacks it too');
  assert.deepEqual(restore(earlier, [], { as: 'other' }), ofShop);

  const between = timestamp(cluster.nowMs);
  assert.deepEqual(restore(earlier, ['app_shop']), ofShop);
  assert.deepEqual(restore(between, []), ofShop, 'so does one from between two such restores');
  assert.deepEqual(restore(earlier, []), none);
});

test('with a revision, its image loads the data, and the newer one never starts on it', () => {
  const cluster = new RestoringCluster([withData('db')]);
  const revision = cluster.status('db')?.revision;
  cluster.put('service', withData('db', {}, ['data'], 'app:2'));
  cluster.settle();
  cluster.ends = ({ app }) => (app?.run.image === 'app:1' ? 'done' : 'failed');
  cluster.restore({ revision });
  cluster.wait(3600);
  assert.deepEqual([phases(cluster), cluster.placesOf()], [['starting'], []]);
  assert.match(blocked(cluster), /until db has rolled back to revision/);
  cluster.put('service', withData('db'));
  cluster.settle(200, () =>
    assert.ok(cluster.assignments('db').every(({ desired, run }) => desired !== 'running' || run?.image === 'app:1')),
  );
  assert.deepEqual([phases(cluster), cluster.placesOf()], [['done'], ['n0']]);
});

test('a service that was deleted with its volume record, and is applied again, starts only on the restored data', () => {
  const cluster = new RestoringCluster([withData('db')]);
  for (const key of [cluster.key('service', 'db'), cluster.key('volume', 'db', '0')]) cluster.delete(key);
  cluster.settle();
  cluster.put('service', withData('db'));
  cluster.ends = () => undefined;
  cluster.restore({ to: 'n2' });
  cluster.settle();
  assert.deepEqual([phases(cluster), cluster.placesOf()], [['copying'], []]);
  cluster.ends = () => 'done';
  cluster.settle();
  assert.deepEqual([cluster.homeOf(), cluster.placesOf()], ['n2', ['n2']]);
});

test('a service does not get the backups that another stack has made under its name', () => {
  const cluster = new RestoringCluster([withData('db')]);
  const backup = cluster.tables.backups.get('db')?.get('0')?.record ?? assert.fail();
  cluster.put('backup', { ...backup, stack: 'other', repository: 'test/other/db/0' }, 'db', '0');
  cluster.ends = () => undefined;
  cluster.restore();
  cluster.settle();
  assert.match(cluster.orders()[0]?.repository?.path ?? '', /^test-uid00000\/_\w*\/db\/0$/);
});

test('the data of a failed node is restored only after a confirmation; its order to mark the copy outlives the node', () => {
  const cluster = lost([withData('db'), withData('cron', {}, ['data', 'logs'])]);
  const [{ details, reason } = assert.fail()] = cluster.status('db')?.blocked ?? [];
  assert.match(blocked(cluster), /is on node n0, which is failed; its last backup is from 2025-12-01/);
  assert.match(adviceOn(reason, {}, details).text, /backup restore \w+\/0 --machine-is-off$/);
  assert.match(cluster.restore()?.problem ?? '', /may still run/);
  cluster.restore({ is_source_off: true, to: 'n1' });
  cluster.settle();
  assert.deepEqual(
    cluster.moves()[0]?.restore?.parts.map(({ sources }) => sources),
    [['data'], ['logs']],
  );
  assert.deepEqual([phases(cluster), cluster.placesOf('db'), cluster.placesOf('cron')], [['done'], ['n1'], ['n1']]);
  cluster.delete(cluster.key('node', 'n0'));
  cluster.wait(7 * 86_400);
  const left = cluster
    .orders()
    .filter(({ task }) => task !== 'backup')
    .map(({ node_id: node, step, volumes }) => [node, step, volumes.map(({ source }) => source)]);
  assert.deepEqual(left, [['n0', 'mark', ['data', 'logs']]]);
});

test('a node that is deleted during the restore lets no instance start without data', () => {
  const cluster = lost([withData('db')]);
  cluster.ends = () => undefined;
  cluster.restore({ is_source_off: true, to: 'n2' });
  cluster.delete(cluster.key('node', 'n0'));
  cluster.wait(60);
  assert.deepEqual(cluster.placesOf(), []);
  cluster.ends = () => 'done';
  cluster.settle();
  assert.deepEqual([cluster.placesOf(), cluster.orders()[0]?.task], [['n2'], 'outdate']);
});

test('a source that is lost without a confirmation fails the restore, and one that returns cancels it', () => {
  const cluster = new RestoringCluster([withData('db')]);
  cluster.ends = ({ step }) => (step === 'prepare' ? undefined : 'done');
  cluster.restore({ to: 'n1' });
  cluster.die('n0');
  cluster.wait(60);
  cluster.restore({ is_source_off: true });
  cluster.settle();
  cluster.live('n0');
  cluster.settle();
  assert.deepEqual([phases(cluster), cluster.placesOf(), cluster.orders()], [['failed', 'cancelled'], ['n0'], []]);
});

test('a restore to another node fails if the backup lacks a volume that the source still has', () => {
  const cluster = new RestoringCluster([withData('db', {}, ['data', 'uploads'])]);
  cluster.ends = () => undefined;
  cluster.restore({ to: 'n1' });
  cluster.settle();
  const order = cluster.orders()[0] ?? assert.fail();
  const status = { step: 'prepare', state: 'done', problem: 'the backup 4bba301e does not have uploads' } as const;
  cluster.put('volume-order', { ...order, status }, order.node_id, order.order_id);
  cluster.ends = () => 'done';
  cluster.settle();
  assert.deepEqual([phases(cluster), cluster.homeOf()], [['failed'], 'n0']);
});

test('if the machine is off, a backup that lacks a volume is restored, and the result names that volume', () => {
  const cluster = lost([withData('db', {}, ['data', 'uploads'])]);
  cluster.ends = () => undefined;
  cluster.restore({ is_source_off: true });
  cluster.settle();
  const order = cluster.orders()[0] ?? assert.fail();
  const status = { step: 'prepare', state: 'done', problem: 'the backup 4bba301e does not have uploads' } as const;
  cluster.put('volume-order', { ...order, status }, order.node_id, order.order_id);
  cluster.ends = () => 'done';
  cluster.settle();
  const { message } = explainMove(cluster.tables, cluster.moves()[0] ?? assert.fail());
  assert.match(message, /^db\/0 is only partly restored \(the backup 4bba301e does not have uploads\) on n\d/);
});

/** It writes to a directory of its machine. */
function withDirectory(): RestoringCluster {
  const service = withData('db', { ...recovering, backup: { include: ['/srv/db'] } }, ['/srv/db']);
  const cluster = new RestoringCluster([withData('db', recovering)]);
  const { access, spec = '' } = workloadOfService(service, nothingReserved);
  cluster.put('grant', { service: 'db', access, spec_sha256: spec });
  cluster.put('service', service);
  cluster.wait(60);
  cluster.ends = () => undefined;
  return cluster;
}

test('a directory must be empty on another machine, and not on its own', () => {
  for (const to of ['n0', 'n1']) {
    const cluster = withDirectory();
    cluster.restore({ to });
    cluster.settle();
    assert.deepEqual(cluster.orders()[0]?.volumes, [
      { service: 'db', source: '/srv/db', ...(to === 'n1' && { must_be_empty: true }) },
    ]);
  }
});

function withNestedDirectories(): RestoringCluster {
  const cluster = new RestoringCluster([]);
  for (const [name, source] of Object.entries({ web: '/srv/data', db: '/srv/data/pg' })) {
    const service = withData(name, { backup: { include: [source] }, placement: { constraints: ['node.id==n0'] } }, [
      source,
    ]);
    const { access, spec = '' } = workloadOfService(service, nothingReserved);
    cluster.put('grant', { service: name, access, spec_sha256: spec });
    cluster.put('service', service);
  }
  cluster.wait(60);
  return cluster;
}

test('the restore of an outer directory includes the inner one of another service if that is missing', () => {
  const cluster = withNestedDirectories();
  const [instance] = cluster.tables.instances.get('db')?.values() ?? [];
  const details = { problem: 'missing', volumes: ['/srv/data/pg'] };
  cluster.put('instance', {
    ...(instance ?? assert.fail()).record,
    reason_code: 'copy_missing',
    reason_details: details,
  });
  assert.equal(cluster.restore({ service: 'web' }), undefined);
  assert.deepEqual(
    cluster.moves()[0]?.restore?.parts.map(({ sources }) => sources),
    [['/srv/data'], ['/srv/data/pg']],
  );
});

test('a restore in place is refused if it would replace the directory of another service', () => {
  const cluster = withNestedDirectories();
  const { advice, problem } = cluster.restore({ service: 'web' }) ?? assert.fail('it is accepted');
  assert.match(
    `${problem}; ${advice}`,
    /^\/srv\/data contains \/srv\/data\/pg, the data of db\/0.*restore web\/0 --as NAME$/,
  );
  assert.equal(cluster.restore({ service: 'web', as: 'old' }), undefined);
  cluster.wait(60);
  assert.equal(cluster.restore(), undefined);
});

test('recover restores no directory of the machine', () => {
  const cluster = withDirectory();
  cluster.die('n0');
  cluster.silentForMs.set('n0', 20_000);
  cluster.wait(200);
  assert.deepEqual(cluster.moves(), []);
  assert.match(blocked(cluster), /\/srv\/db belongs to the machine/);
});

test('if a service has a grant, recover gives a confined revision only its own backup', () => {
  for (const isOwn of [true, false]) {
    const cluster = new RestoringCluster([withData('db', recovering)]);
    const backup = cluster.tables.backups.get('db')?.get('0')?.record ?? assert.fail();
    const revision = isOwn ? (cluster.status('db')?.revision ?? '') : '0123456789abcdef';
    cluster.put(
      'backup',
      { ...backup, snapshots: backup.snapshots.map((snapshot) => ({ ...snapshot, revision })) },
      'db',
      '0',
    );
    cluster.put('grant', { service: 'db', access: ['privileged'], later_revisions: true });
    cluster.die('n0');
    cluster.silentForMs.set('n0', 20_000);
    cluster.wait(200);
    assert.deepEqual(phases(cluster), [isOwn ? 'done' : 'failed']);
    if (!isOwn)
      assert.match(
        blocked(cluster),
        /an earlier revision made the backup 4bba301e.*backup restore db\/0 --machine-is-off/,
      );
  }
});

test('recover waits for the stop, the drain and the stop timeout, and then restores the backup that it has checked', () => {
  const cluster = lost([withData('db', { ...recovering, drain_s: 20 })], { afterS: 80 });
  assert.match(blocked(cluster), /may not have stopped yet/);
  assert.deepEqual(cluster.plan().probes, new Map([['n0', { host: '10.0.0.1', port: 9102 }]]));
  cluster.wait(10);
  assert.deepEqual([phases(cluster), cluster.moves()[0]?.restore?.parts[0]?.snapshot], [['done'], '4bba301e']);
  assert.deepEqual([cluster.placesOf(), cluster.plan().probes.size], [[cluster.moves()[0]?.to], 0]);
});

test('recover starts nothing while two writers or a large loss of data are possible, and says why', () => {
  const db = withData('db', recovering);
  const job = withData('import', { kind: 'job', ports: {}, protocol: 'tcp' });
  const cases: [RegExp, Service[], (cluster: RestoringCluster) => unknown][] = [
    [/still responds/, [db], (cluster) => cluster.silentForMs.set('n0', 'answers')],
    [/may not have stopped/, [db], (cluster) => cluster.silentForMs.delete('n0')],
    [/may not have stopped/, [db], (cluster) => cluster.silentForMs.set('n0', 3000)],
    [/many nodes/, [db], (cluster) => (cluster.wait(31), ['n1', 'n2', 'n3'].map((id) => cluster.die(id)))],
    [/without disconnect.stop_after_s/, [withData('db')], (cluster) => cluster.put('service', db)],
    [/cron\/0 was lost without/, [db, withData('cron')], () => undefined],
    [
      /cron runs with it, and has no recover/,
      [db, withData('cron', { disconnect: recovering.disconnect }, ['data', 'logs'])],
      () => undefined,
    ],
    [/job import writes/, [db], (cluster) => cluster.put('service', job)],
    [/was 10s old at the loss/, [{ ...db, recover: { max_age_s: 5 } }], () => undefined],
    [/has no backup/, [db], (cluster) => cluster.delete(cluster.key('backup', 'db', '0'))],
  ];
  for (const [why, services, change] of cases) {
    const cluster = new RestoringCluster(services, 5);
    cluster.nowMs = Date.parse(cluster.tables.backups.get('db')?.get('0')?.record.created_at ?? '') + 10_000;
    cluster.die('n0');
    cluster.silentForMs.set('n0', 20_000);
    change(cluster);
    cluster.wait(3600);
    assert.deepEqual(cluster.moves(), [], why.source);
    assert.match(blocked(cluster), why);
  }
});

test('in a restored cluster, recover waits while a node reports a copy, unless a later backup confirms the record', () => {
  const recoveryAfter = (restoredAt: string): RestoringCluster => {
    const cluster = new RestoringCluster([withData('db', recovering)]);
    const restore = { backup_at: restoredAt, restored_at: restoredAt, confirmed: true };
    cluster.put('cluster', { ...(cluster.tables.meta?.record ?? assert.fail()), restore });
    cluster.put('node', { ...(cluster.node('n1') ?? assert.fail()), volumes: ['data'] });
    cluster.die('n0');
    cluster.silentForMs.set('n0', 20_000);
    cluster.wait(600);
    return cluster;
  };
  const waiting = recoveryAfter('2099-01-01T00:00:00Z');
  assert.deepEqual(waiting.moves(), []);
  assert.match(blocked(waiting), /node n1 reports a copy that may be newer than the backup/);
  assert.deepEqual(phases(recoveryAfter('2001-01-01T00:00:00Z')), ['done']);
});

test('a recovery ends if the machine responds again, is repeated after a failure, and not after a cancel', () => {
  const cluster = lost([withData('db', recovering)], { afterS: 31 });
  cluster.ends = ({ step }) => (step === 'prepare' ? undefined : 'done');
  cluster.wait(200);
  cluster.silentForMs.set('n0', 'answers');
  cluster.settle();
  cluster.silentForMs.set('n0', 20_000);
  cluster.ends = ({ step }) => (step === 'prepare' ? 'failed' : 'done');
  cluster.settle();
  assert.match(blocked(cluster), /has failed, and is repeated: node n\d: the repository is damaged/);
  cluster.ends = ({ step }) => (step === 'prepare' ? undefined : 'done');
  cluster.wait(120);
  cluster.cancel();
  cluster.wait(3 * 86_400);
  assert.deepEqual([phases(cluster), cluster.homeOf()], [['cancelled'], 'n0']);
  assert.match(blocked(cluster), /an operator has cancelled/);
});

test('why says where the data of a failed node is, and how old its last backup is', () => {
  const cluster = lost([withData('db')], { afterS: 3 * 3600 });
  const [first] = askWhy(cluster, { kind: 'service', ids: ['db'] })?.blocked ?? [];
  assert.match(first?.message ?? '', /is on node n0, which is failed; its last backup is from \S+, 3h ago$/);
});

test('a cancelled restore does not keep a drain from moving the data', () => {
  const cluster = new RestoringCluster([withData('db')]);
  cluster.ends = () => undefined;
  cluster.restore();
  cluster.settle();
  cluster.cancel();
  cluster.ends = ({ step }) => (step === 'abort' ? 'done' : undefined);
  cluster.wait(1);
  cluster.put('node', { ...(cluster.node('n0') ?? assert.fail()), intent: 'draining' });
  cluster.wait(1);
  assert.deepEqual(phases(cluster), ['cancelled', 'preparing']);
});

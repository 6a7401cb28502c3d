import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Deployment, Move, Service, VolumeOrder } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { moveActivity } from '#plan/activities/moves.ts';
import { newestParts, newestWhole } from '#plan/backups/stack-backups.ts';
import { serverNamed, shopService, StackCluster } from '#plan/backups/testing/stack-cluster.ts';
import { databaseJobOf } from '#plan/databases/records.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { createContext } from '#plan/placement/context.ts';
import { movesOf, withoutHold } from '#plan/volumes/move-record.ts';
import { requestRestore } from './restore-request.ts';
import { requestStackRestore, type StackData, type StackRestoreOptions } from './restore-stack.ts';

class Cluster extends StackCluster {
  restore(backup: StackData = this.newest(), withDeployment = false, more: Partial<StackRestoreOptions> = {}): Move[] {
    const moves = requestStackRestore(
      createContext(this.snapshot()),
      backup,
      { trigger: 'operator', withDeployment, ...more },
      [],
    );
    if ('advice' in moves) assert.fail(moves.problem);
    for (const move of moves) this.put('move', move, move.service, move.move_id);
    this.settle();
    return moves;
  }

  phases(): (string | undefined)[] {
    return movesOf(this.tables).map(({ record }) => record.phase);
  }

  running(): string[] {
    return [...this.tables.services.keys()]
      .filter((name) => this.assignments(name).some(({ desired, job }) => desired === 'running' && !job))
      .sort();
  }

  /** Returns the advice of the move that has failed. */
  advice(): string {
    const failed = movesOf(this.tables).find(({ record }) => record.phase === 'failed') ?? assert.fail();
    return moveActivity(this.tables, failed.record).advice ?? '';
  }

  deploy(number: number): void {
    const deployment: Deployment = {
      stack: 'shop',
      number,
      uid: String(number).padStart(16, '0'),
      created_at: timestamp(this.nowMs),
      created_by: 'anna',
      roles: [{ role: 'operator' }],
      origin: { type: 'files' },
      services: {},
      is_written: true,
    };
    this.put('deployment', deployment, 'shop', String(number));
    this.put('stack', { ...(this.tables.stacks.get('shop')?.record ?? assert.fail()), deployment: number }, 'shop');
    this.settle();
  }

  endDatabaseChange(): void {
    const change = this.tables.databaseChanges.get('main')?.record ?? assert.fail('no database is being replaced');
    this.put('database-change', { ...change, outcome: 'done' }, 'main');
    this.settle();
  }
}

const worker = serviceOf('shop-worker', { stack: 'shop' });
const services = [shopService('db'), shopService('web'), worker, serviceOf('other')];
const all = ['other', 'shop-db', 'shop-web', 'shop-worker'];

test('a restore stops nothing until all parts are copied, and starts nothing until all are in place', () => {
  const cluster = new Cluster(services);
  const backup = cluster.newest();
  cluster.backUp();

  cluster.ends = ({ app }) => (app?.service === 'shop-db' ? undefined : 'done');
  cluster.restore(backup);
  assert.deepEqual([cluster.phases(), cluster.running()], [['copying', 'copying'], all]);
  assert.deepEqual(
    cluster
      .orders()
      .map(({ snapshot }) => String(snapshot))
      .sort(),
    backup.parts.map(({ snapshot }) => snapshot?.id ?? 'none').sort(),
  );

  cluster.ends = ({ app, step }) => (app?.service === 'shop-db' && step === 'commit' ? undefined : 'done');
  cluster.wait(60);
  assert.deepEqual([cluster.phases(), cluster.running()], [['starting', 'starting'], ['other']]);

  cluster.ends = () => 'done';
  cluster.wait(60);
  assert.deepEqual([cluster.phases(), cluster.running()], [['done', 'done'], all]);
});

test('if one part fails, no part is replaced', () => {
  const cluster = new Cluster(services);
  cluster.ends = ({ app, step }) => (app?.service === 'shop-db' && step === 'prepare' ? 'failed' : 'done');
  cluster.restore();
  assert.deepEqual([cluster.phases(), cluster.running()], [['failed', 'cancelled'], all]);
});

test('if a server loads only some of its databases, no part is replaced', () => {
  const cluster = new Cluster(services);
  const isLoad = ({ app, task }: VolumeOrder): boolean => task === 'restore' && app?.service === 'shop-db';
  cluster.missing = (order) => (isLoad(order) ? ['shop'] : undefined);
  cluster.restore();
  cluster.wait(60);
  assert.deepEqual([cluster.phases(), cluster.running()], [['failed', 'cancelled'], all]);
});

test('services that share a volume are restored by one move', () => {
  const cluster = new Cluster([shopService('web'), { ...shopService('web'), name: 'shop-cron' }]);
  assert.deepEqual(
    cluster.restore().map(({ volumes }) => volumes),
    [['shop_web']],
  );
  cluster.wait(60);
  assert.deepEqual(cluster.phases(), ['done']);
});

test('with its deployment, the restored stack stays stopped until another deployment is written', () => {
  const cluster = new Cluster(services);
  cluster.deploy(1);
  cluster.backUp();
  const backup = cluster.newest();
  assert.equal(backup.record.deployment, 1);
  cluster.put('service', shopService('db', { run: { ...shopService('db').run, image: 'db:2' } }));
  cluster.deploy(2);
  cluster.wait(60);

  cluster.ends = () => undefined;
  cluster.restore(backup, true);
  assert.ok(cluster.orders().some(({ app, task }) => task === 'restore' && app?.run.image === 'db:1'));
  cluster.ends = () => 'done';
  cluster.wait(600);
  assert.deepEqual(cluster.running(), ['other']);

  cluster.deploy(3);
  cluster.wait(60);
  assert.deepEqual(cluster.running(), all);
});

/** Returns a cluster in which `shop-web` and another stack have a database on the server `main`. */
function withSharedServer(web: Service, names = ['web'], more: Service[] = []): Cluster {
  const databases = names.map((name) => ({ server: 'main', name, env: name.toUpperCase() }));
  const server = serverNamed('main');
  const cluster = new Cluster([server.service, { ...web, databases }, ...more]);
  for (const stack of ['shop', 'blog'])
    for (const name of names) cluster.put('service', databaseJobOf(server, { server: 'main', stack, name }));
  cluster.backUp();
  cluster.ends = ({ task }) => (task === 'replace' ? undefined : 'done');
  return cluster;
}

test('a database on a shared server is replaced while its stack is stopped, even if the stack has no volume', () => {
  for (const web of [shopService('web'), serviceOf('shop-web', { stack: 'shop' })]) {
    const cluster = withSharedServer(web);
    cluster.restore();
    cluster.wait(60);
    assert.deepEqual([new Set(cluster.phases()), cluster.running()], [new Set(['stopping']), ['main']]);
    assert.equal(cluster.tables.databaseChanges.get('main')?.record.restore?.database, 'app_shop_web');

    cluster.endDatabaseChange();
    cluster.wait(60);
    assert.deepEqual([new Set(cluster.phases()), cluster.running()], [new Set(['done']), ['main', 'shop-web']]);
  }
});

test('if a database does not load, no volume is replaced', () => {
  const cluster = withSharedServer(shopService('web'));
  cluster.restore();
  cluster.ends = ({ task }) => (task === 'replace' ? 'failed' : 'done');
  cluster.wait(60);
  cluster.wait(60);
  assert.deepEqual(
    [cluster.phases(), cluster.running()],
    [
      ['cancelled', 'failed'],
      ['main', 'shop-web'],
    ],
  );
});

/** Returns a cluster whose restore has replaced its first database, and has failed at the second. */
function withMixedDatabases(): Cluster {
  const cluster = withSharedServer(shopService('web'), ['first', 'second']);
  cluster.ends = ({ database }) => (database?.name === 'app_shop_second' ? 'failed' : 'done');
  cluster.restore();
  assert.deepEqual(cluster.phases(), ['cancelled', 'failed']);
  return cluster;
}

test('if the second database fails, the stack stays stopped until the restore that the advice names has succeeded', () => {
  const cluster = withMixedDatabases();
  const backup = cluster.newest();
  assert.deepEqual(cluster.running(), ['main']);
  assert.match(cluster.advice(), new RegExp(`backup restore shop ${backup.record.backup_id}\\b`));
  assert.equal(cluster.status('shop-web')?.blocked[0]?.reason, 'restore_mixed');

  cluster.ends = ({ task }) => (task === 'restore' ? 'failed' : 'done');
  cluster.restore(backup);
  cluster.wait(3 * 86_400);
  assert.deepEqual(cluster.running(), ['main']);

  cluster.ends = () => 'done';
  cluster.restore(backup);
  cluster.wait(60);
  assert.deepEqual(cluster.running(), ['main', 'shop-web']);
  cluster.wait(3 * 86_400);
  assert.deepEqual(cluster.phases(), []);
});

/** Lets the agents end each order with `state` for the second database, and returns the databases that they load. */
function recordLoads(cluster: Cluster, state: 'done' | 'failed'): string[] {
  const loads: string[] = [];
  cluster.ends = ({ database }) => {
    if (database) loads.push(database.name);
    return database?.name === 'app_shop_second' ? state : 'done';
  };
  return loads;
}

test('a restore that has left mixed data is retried with growing pauses, and replaces no database twice', () => {
  const cluster = withMixedDatabases();
  const failedLoads = recordLoads(cluster, 'failed');
  for (let minute = 0; minute < 20; minute++) cluster.wait(60);
  assert.deepEqual(failedLoads, Array(4).fill('app_shop_second'));
  assert.deepEqual([cluster.phases().length, cluster.running()], [4, ['main']]);
  assert.match(cluster.advice(), /retries the restore by itself/);

  const loads = recordLoads(cluster, 'done');
  cluster.wait(3600);
  cluster.wait(60);
  assert.deepEqual([loads, cluster.running()], [['app_shop_second'], ['main', 'shop-web']]);
  assert.deepEqual(cluster.phases().slice(-2), ['done', 'done']);
});

test('a node that is lost between two databases finishes the restore when it returns', () => {
  const cluster = withSharedServer(shopService('web'), ['first', 'second']);
  cluster.ends = ({ database }) => (database?.name === 'app_shop_second' ? undefined : 'done');
  cluster.restore();
  cluster.wait(60);
  const liveness = cluster.tables.liveness.get('n0') ?? assert.fail();
  cluster.delete(liveness.key);
  cluster.wait(60);
  cluster.wait(7200);
  assert.deepEqual(cluster.phases(), ['failed', 'failed']);

  const loads = recordLoads(cluster, 'done');
  cluster.put('liveness', liveness.record, 'n0');
  for (let minute = 0; minute < 3; minute++) cluster.wait(60);
  assert.deepEqual([loads, cluster.running()], [['app_shop_second'], ['main', 'shop-web']]);
});

/** Returns a cluster with mixed data, whose retry still downloads the volume. */
function withOpenRetry(): Cluster {
  const cluster = withMixedDatabases();
  cluster.ends = ({ step }) => (step === 'prepare' ? undefined : 'done');
  cluster.wait(60);
  assert.deepEqual(cluster.phases(), ['cancelled', 'failed', 'copying', 'copying']);
  return cluster;
}

test("an operator's restore replaces a retry that is under way", () => {
  const cluster = withOpenRetry();
  cluster.restore();
  const loads = recordLoads(cluster, 'done');
  cluster.wait(60);
  assert.deepEqual(cluster.phases(), ['cancelled', 'failed', 'cancelled', 'cancelled', 'done', 'done']);
  assert.deepEqual(
    [loads, cluster.running()],
    [
      ['app_shop_first', 'app_shop_second'],
      ['main', 'shop-web'],
    ],
  );
});

test('no retry replaces data that an operator has accepted', () => {
  const cluster = withOpenRetry();
  for (const { record: move } of movesOf(cluster.tables).slice(0, 2))
    cluster.put('move', { ...withoutHold(move), desired: 'cancelled' }, move.service, move.move_id);
  cluster.settle();
  const loads = recordLoads(cluster, 'done');
  cluster.wait(7200);
  assert.deepEqual([loads, cluster.running()], [[], ['main', 'shop-web']]);
});

test('no retry replaces a volume that an operator has restored alone since, even days later', () => {
  const cluster = withMixedDatabases();
  const request = { service: 'shop-web', slot: 0, trigger: 'operator' } as const;
  const move = requestRestore(createContext(cluster.snapshot()), request, []);
  if ('advice' in move) assert.fail(move.problem);
  cluster.put('move', move, move.service, move.move_id);

  const loads = recordLoads(cluster, 'done');
  for (let day = 0; day < 3; day++) cluster.wait(86_400);
  assert.deepEqual([loads, cluster.running()], [[], ['main']]);
});

test('no retry replaces a database whose server an operator has restored since, even days later', () => {
  const cluster = withMixedDatabases();
  const request = { service: 'main', slot: 0, trigger: 'operator' } as const;
  const move = requestRestore(createContext(cluster.snapshot()), request, []);
  if ('advice' in move) assert.fail(move.problem);
  cluster.put('move', move, move.service, move.move_id);

  const loads = recordLoads(cluster, 'done');
  for (let day = 0; day < 3; day++) cluster.wait(86_400);
  assert.deepEqual([loads, cluster.running()], [[], ['main']]);
  assert.match(cluster.advice(), /^fix the cause, and finish the restore/);
});

test("the restore of a database to a point in time ends the retries, unless it is another stack's", () => {
  const loadsAfterRestoreOf = (database: string): string[] => {
    const cluster = withOpenRetry();
    const at = timestamp(cluster.nowMs);
    const change = { service: 'main', request_id: 'abcdef', since: at, outcome: 'done' } as const;
    cluster.put('database-change', { ...change, restore: { at, database } }, 'main');
    cluster.settle();
    // A server has only the record of its last change.
    cluster.delete(cluster.key('database-change', 'main'));

    const loads = recordLoads(cluster, 'done');
    cluster.wait(7200);
    return loads;
  };
  assert.deepEqual(loadsAfterRestoreOf('app_shop_second'), []);
  assert.deepEqual(loadsAfterRestoreOf('app_blog_second'), ['app_shop_second']);
});

test("no retry replaces the stack's own server once another stack has a database on it", () => {
  const server = serverNamed('shop-main', 'shop');
  const cluster = withSharedServer(shopService('web'), ['first', 'second'], [server.service]);
  recordLoads(cluster, 'failed');
  assert.ok(cluster.restore().some(({ service }) => service === 'shop-main'));
  cluster.put('service', databaseJobOf(server, { server: 'shop-main', stack: 'blog', name: 'web' }));

  recordLoads(cluster, 'done');
  cluster.wait(7200);
  assert.deepEqual(cluster.phases(), ['cancelled', 'cancelled', 'failed']);
});

test('no retry restores a volume that its service no longer uses, as the app would start on the other one', () => {
  const cluster = withMixedDatabases();
  const web = cluster.tables.services.get('shop-web')?.record ?? assert.fail();
  cluster.put('service', { ...web, run: shopService('other').run ?? assert.fail() });

  recordLoads(cluster, 'done');
  cluster.wait(7200);
  assert.deepEqual([cluster.phases(), cluster.running()], [['cancelled', 'failed'], ['main']]);
});

test('a service that was created again gets no retry, and the advice promises none', () => {
  const cluster = withMixedDatabases();
  const web = cluster.tables.services.get('shop-web') ?? assert.fail();
  cluster.delete(web.key);
  cluster.put('service', web.record);

  const loads = recordLoads(cluster, 'done');
  cluster.wait(7200);
  assert.deepEqual(loads, []);
  assert.match(cluster.advice(), /^fix the cause, and finish the restore/);
});

test('the confirmation that a machine is off holds for no retry once its node has returned', () => {
  const cluster = withMixedDatabases();
  const move = movesOf(cluster.tables)[0]?.record ?? assert.fail();
  const restore = { parts: [], ...move.restore, is_source_off: true };
  const volume = cluster.tables.volumes.get('shop-web')?.get('0')?.record ?? assert.fail();
  cluster.put('volume', { ...volume, node_id: 'n1' }, 'shop-web', '0');
  cluster.put('move', { ...move, from: 'n1', restore }, move.service, move.move_id);
  cluster.settle();
  assert.match(cluster.advice(), /retries the restore by itself/);

  cluster.addNode('n1');
  cluster.settle();
  cluster.delete(cluster.key('liveness', 'n1'));
  cluster.wait(7200);
  assert.deepEqual(cluster.phases(), ['cancelled', 'failed']);
});

test('a restored store retries no restore, as the app may have run since', () => {
  const cluster = withMixedDatabases();
  const meta = cluster.tables.meta?.record ?? assert.fail();
  const at = timestamp(cluster.nowMs);
  cluster.put('cluster', { ...meta, restore: { backup_at: at, restored_at: at, confirmed: true } });
  const loads = recordLoads(cluster, 'done');
  cluster.wait(7200);
  assert.deepEqual(loads, []);
  assert.match(cluster.advice(), /^fix the cause, and finish the restore/);
});

test('the advice for separate backups names their time, as a later backup of a server has the mixed data', () => {
  const cluster = withSharedServer(shopService('web'), ['first', 'second']);
  cluster.ends = ({ database }) => (database?.name === 'app_shop_second' ? 'failed' : 'done');
  const { parts } = cluster.newest();
  cluster.restore({ record: { stack: 'shop' }, parts });
  cluster.wait(60);
  const times = parts.map(({ snapshot }) => snapshot?.at ?? assert.fail()).sort();
  assert.match(cluster.advice(), new RegExp(`backup restore shop --at[ =]${times.at(-1)}`));
});

test('a restore trusts only the named databases, on its own servers and on shared ones', () => {
  const cluster = withSharedServer(shopService('web'), ['first', 'second']);
  const loads = new Map<unknown, unknown>();
  cluster.ends = ({ database, task, trusted_databases: trusted }) => {
    if (task === 'restore' || task === 'replace') loads.set(database?.name ?? 'own', trusted);
    return 'done';
  };
  cluster.restore(undefined, false, { trusted_databases: ['app_shop_second'] });
  cluster.wait(60);
  assert.deepEqual(Object.fromEntries(loads), {
    own: ['app_shop_second'],
    app_shop_first: undefined,
    app_shop_second: ['app_shop_second'],
  });
});

test('mixed data is not backed up as a whole', () => {
  const cluster = withMixedDatabases();
  cluster.backUp();
  assert.match(cluster.newest().record.problem ?? '', /replaced only a part of its data/);
});

test('the stack stays stopped if its only database may be replaced, although that has failed', () => {
  const interruptions = [
    (cluster: Cluster) => {
      cluster.reports = () => ({ may_be_replaced: true });
      cluster.ends = ({ task }) => (task === 'replace' ? 'failed' : 'done');
    },
    (cluster: Cluster) => {
      const change = cluster.tables.databaseChanges.get('main')?.record ?? assert.fail();
      cluster.put('database-change', { ...change, cancelled: true }, 'main');
    },
  ];
  for (const interrupt of interruptions) {
    const cluster = withSharedServer(shopService('web'));
    cluster.restore();
    cluster.wait(60);
    interrupt(cluster);
    cluster.settle();
    assert.deepEqual([cluster.phases().at(-1), cluster.running()], ['failed', ['main']]);
  }
});

/** Returns a cluster in which one move of a restore has switched, and the other one has failed. */
function withMixedVolumes({ withDeployment = true } = {}): { cluster: Cluster; backup: StackData } {
  const cluster = new Cluster(services);
  cluster.deploy(1);
  cluster.backUp();
  const backup = cluster.newest();
  cluster.deploy(2);

  // The order of one move is gone in the plan in which both would switch.
  const runAgents = cluster.runAgents.bind(cluster);
  cluster.runAgents = () => {
    runAgents();
    const order = cluster.orders().find(({ app, task }) => task === 'restore' && app?.service === 'shop-web');
    if (order && cluster.phases().join() === 'stopping,stopping' && cluster.running().join() === 'other')
      cluster.delete(cluster.key('volume-order', order.node_id, order.order_id));
  };
  cluster.restore(backup, withDeployment);
  cluster.runAgents = runAgents;
  assert.deepEqual([cluster.phases(), cluster.running()], [['done', 'failed'], ['other']]);
  return { cluster, backup };
}

test('a retry restores only the volume that has not switched', () => {
  const { cluster } = withMixedVolumes({ withDeployment: false });
  cluster.wait(60);
  cluster.wait(60);
  assert.deepEqual([cluster.phases(), cluster.running()], [['done', 'failed', 'done'], all]);
});

test('a restore with its deployment is not retried, so a later deployment does not start on the old data', () => {
  const { cluster } = withMixedVolumes();
  cluster.deploy(3);
  cluster.wait(7200);
  cluster.wait(60);
  assert.deepEqual([cluster.phases(), cluster.running()], [['done', 'failed'], ['other']]);
  assert.match(cluster.advice(), /does not retry it.*--with-deployment.*may migrate the restored data/);
});

/** Checks that the restore of `withMixedVolumes` gets no retry, and that its advice promises none. */
function assertNoRetry(cluster: Cluster): void {
  cluster.wait(7200);
  assert.deepEqual([cluster.phases(), cluster.running().includes('shop-worker')], [['done', 'failed'], false]);
  assert.doesNotMatch(cluster.advice(), /by itself/);
}

/** Checks that a restore of this backup starts the stack. */
function assertFinishes(cluster: Cluster, backup: StackData | undefined, isMachineOff = false): void {
  cluster.restore(backup ?? assert.fail('there is no backup'), false, { is_source_off: isMachineOff });
  cluster.wait(60);
  cluster.wait(60);
  assert.ok(cluster.running().includes('shop-worker'));
}

test('the retries end if the data has moved, and a new restore finishes it there', () => {
  const { backup, cluster } = withMixedVolumes({ withDeployment: false });
  cluster.addNode('n1', { api_port: 9102 });
  const volume = cluster.tables.volumes.get('shop-web')?.get('0')?.record ?? assert.fail();
  cluster.put('volume', { ...volume, node_id: 'n1' }, 'shop-web', '0');
  assertNoRetry(cluster);
  assertFinishes(cluster, backup);
});

test('the retries end if the backup is deleted, and the advice names a time with another one', () => {
  const { backup, cluster } = withMixedVolumes({ withDeployment: false });
  const record = cluster.tables.backups.get('shop-web')?.get('0')?.record ?? assert.fail();
  const snapshots = record.snapshots.filter(({ run }) => run !== `shop/${backup.record.backup_id}`);
  cluster.put('backup', { ...record, snapshots }, 'shop-web', '0');
  assertNoRetry(cluster);

  const [, at] = /restore another backup.*backup restore shop --at[ =](\S+Z)/.exec(cluster.advice()) ?? assert.fail();
  assertFinishes(cluster, newestWhole(cluster.tables, 'shop', at));
});

test('the retries continue if only the backup of a database that is already replaced is deleted', () => {
  const cluster = withMixedDatabases();
  const move = movesOf(cluster.tables).find(({ record }) => record.restore?.databases)?.record ?? assert.fail();
  const databases = (move.restore?.databases ?? []).map((database) =>
    database.kept_as === undefined ? database : { ...database, snapshot: 'deadbeef' },
  );
  cluster.put('move', { ...move, restore: { parts: [], ...move.restore, databases } }, move.service, move.move_id);

  const loads = recordLoads(cluster, 'done');
  cluster.wait(3600);
  cluster.wait(60);
  assert.deepEqual([loads, cluster.running()], [['app_shop_second'], ['main', 'shop-web']]);
});

test('the retries end if the node is deleted, and the advice has the confirmation that its machine is off', () => {
  const { backup, cluster } = withMixedVolumes({ withDeployment: false });
  cluster.addNode('n1', { api_port: 9102 });
  for (const kind of ['liveness', 'node'] as const) cluster.delete(cluster.key(kind, 'n0'));
  assertNoRetry(cluster);
  assert.match(cluster.advice(), /deleted node n0 is off.*backup restore shop \w+ --machine-is-off/);
  assertFinishes(cluster, backup, true);
});

test('the retries end if the service is deleted, and a new restore finishes the rest', () => {
  const { backup, cluster } = withMixedVolumes({ withDeployment: false });
  cluster.delete(cluster.key('service', 'shop-web'));
  assertNoRetry(cluster);
  assertFinishes(cluster, backup);
});

test('if all services are deleted, the advice names no restore, as that would be refused', () => {
  const { cluster } = withMixedVolumes({ withDeployment: false });
  for (const name of ['shop-db', 'shop-web', 'shop-worker']) cluster.delete(cluster.key('service', name));
  assertNoRetry(cluster);
  assert.match(cluster.advice(), /^deploy the stack again.*activity cancel move shop-web/);
  assert.doesNotMatch(cluster.advice(), /backup restore/);
});

test('the retention keeps the separate backups that a retry needs, until it has succeeded', () => {
  const cluster = withSharedServer(shopService('web'), ['first', 'second']);
  const server = cluster.tables.services.get('main')?.record ?? assert.fail();
  cluster.put('service', { ...server, backup: { schedule: '600', keep: { last: 1 } } });
  cluster.wait(600);
  const parts = newestParts(cluster.tables, 'shop');
  const dump = parts.find(({ service }) => service === 'main')?.snapshot ?? assert.fail();
  assert.equal(dump.run, undefined);
  const isKeptLater = (): boolean => {
    for (let backup = 0; backup < 8; backup++) cluster.wait(600);
    return cluster.snapshotsOf('main').some(({ id }) => id === dump.id);
  };

  recordLoads(cluster, 'failed');
  cluster.restore({ record: { stack: 'shop' }, parts });
  assert.equal(isKeptLater(), true);

  recordLoads(cluster, 'done');
  cluster.wait(3600);
  assert.deepEqual([isKeptLater(), cluster.running()], [false, ['main', 'shop-web']]);
});

test('if a move fails while another one switches, the stack stays stopped, and the restore can be repeated', () => {
  const { backup, cluster } = withMixedVolumes();
  assert.match(cluster.advice(), /backup restore shop \w+ --with-deployment/);

  cluster.restore(backup, true);
  cluster.wait(60);
  cluster.deploy(3);
  cluster.wait(60);
  assert.deepEqual(cluster.running(), all);
});

test("the stack's own server is not replaced if another stack has a database on it", () => {
  const server = serverNamed('shop-main', 'shop');
  const cluster = new Cluster([server.service, shopService('web')]);
  cluster.put('service', databaseJobOf(server, { server: 'shop-main', stack: 'blog', name: 'web' }));
  assert.deepEqual(
    cluster.restore().map(({ service }) => service),
    ['shop-web'],
  );
});

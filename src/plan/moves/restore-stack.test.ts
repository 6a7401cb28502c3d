import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Deployment, Move, Service, VolumeOrder } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { moveActivity } from '#plan/activities/moves.ts';
import { serverNamed, shopService, StackCluster } from '#plan/backups/testing/stack-cluster.ts';
import { databaseJobOf } from '#plan/databases/records.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { createContext } from '#plan/placement/context.ts';
import { movesOf } from '#plan/volumes/move-record.ts';
import { requestStackRestore, type StackData } from './restore-stack.ts';

class Cluster extends StackCluster {
  restore(backup: StackData = this.newest(), withDeployment = false, trusted?: string[]): Move[] {
    const moves = requestStackRestore(
      createContext(this.snapshot()),
      backup,
      { trigger: 'operator', withDeployment, trusted_databases: trusted },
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
function withSharedServer(web: Service, names = ['web']): Cluster {
  const databases = names.map((name) => ({ server: 'main', name, env: name.toUpperCase() }));
  const server = serverNamed('main');
  const cluster = new Cluster([server.service, { ...web, databases }]);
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
  cluster.wait(60);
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
  cluster.restore(undefined, false, ['app_shop_second']);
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
    cluster.wait(60);
    assert.deepEqual([cluster.phases().at(-1), cluster.running()], ['failed', ['main']]);
  }
});

test('if a move fails while another one switches, the stack stays stopped, and the restore can be repeated', () => {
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
  cluster.restore(backup, true);
  cluster.wait(60);
  assert.deepEqual([cluster.phases(), cluster.running()], [['done', 'failed'], ['other']]);
  assert.match(cluster.advice(), /backup restore shop \w+ --with-deployment/);

  cluster.runAgents = runAgents;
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

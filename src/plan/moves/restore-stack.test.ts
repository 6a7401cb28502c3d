import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Deployment, Move, Service } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { serverNamed, shopService, StackCluster } from '#plan/backups/testing/stack-cluster.ts';
import { databaseJobOf } from '#plan/databases/records.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { createContext } from '#plan/placement/context.ts';
import { movesOf } from '#plan/volumes/move-record.ts';
import { requestStackRestore } from './restore-stack.ts';

class Cluster extends StackCluster {
  restore(backup = this.newest(), withDeployment = false): Move[] {
    const moves = requestStackRestore(
      createContext(this.snapshot()),
      backup,
      { trigger: 'operator', withDeployment },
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

  endDatabaseChange(outcome: 'done' | 'failed'): void {
    const change = this.tables.databaseChanges.get('main')?.record ?? assert.fail('no database is being replaced');
    this.put('database-change', { ...change, outcome, ...(outcome === 'failed' && { problem: 'no room' }) }, 'main');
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
function withSharedServer(web: Service): Cluster {
  const server = serverNamed('main');
  const cluster = new Cluster([server.service, { ...web, databases: [{ server: 'main', env: 'URL' }] }]);
  for (const stack of ['shop', 'blog'])
    cluster.put('service', databaseJobOf(server, { server: 'main', stack, name: 'web' }));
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

    cluster.endDatabaseChange('done');
    cluster.wait(60);
    assert.deepEqual([new Set(cluster.phases()), cluster.running()], [new Set(['done']), ['main', 'shop-web']]);
  }
});

test('if a database does not load, no volume is replaced', () => {
  const cluster = withSharedServer(shopService('web'));
  cluster.restore();
  cluster.wait(60);
  cluster.endDatabaseChange('failed');
  cluster.wait(60);
  assert.deepEqual(
    [cluster.phases(), cluster.running()],
    [
      ['cancelled', 'failed'],
      ['main', 'shop-web'],
    ],
  );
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

// How the controller gives a clone its data, in the model cluster.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { DatabaseChange, Service, Stack, StackBackup, VolumeOrder } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { partsOf } from '#plan/backups/stack-backups.ts';
import { newServer } from '#plan/databases/records.ts';
import { RestoringCluster, withData } from '#plan/moves/testing/restoring-cluster.ts';

const run = 'shop/0a0a0a0a';

function appOf(stack: string, name: string, more: Partial<Service> = {}): Service {
  const service = withData(`${stack}-${name}`, { stack, ...more });
  return { ...service, run: { ...service.run, volumes: [{ source: `${stack}_${name}`, target: '/data' }] } };
}

/** Runs the stack `shop` on n0, with a complete backup in a directory. */
class CloningCluster extends RestoringCluster {
  /** Each order of a restore, when its agent first saw it. */
  readonly restores: VolumeOrder[] = [];
  statusUid = 'aaaaaaaa';
  /** Of the clone. */
  name = 'staging';

  constructor(services = [appOf('shop', 'web'), appOf('shop', 'db')]) {
    super(services);
    this.ends = (order) => {
      if (order.task !== 'restore') return undefined;
      if (order.step === 'prepare') this.restores.push(order);
      return 'done';
    };
    const at = timestamp(this.nowMs);
    for (const { name, stack } of services) {
      const sources = this.tables.volumes.get(name)?.get('0')?.record.sources ?? [];
      const ids = { service: name, slot: '0', node_id: 'n0', repository: `test/_/${name}/0`, ...(stack && { stack }) };
      const snapshots = [{ id: '4bba301e', target: 'far', at, readable_at: at, run }];
      this.put('backup', { ...ids, created_at: at, saved_at: at, sources, snapshots }, name, '0');
    }
    this.putBackup({ ended_at: timestamp(this.nowMs) });
  }

  putBackup(more: Partial<StackBackup>): void {
    const ids = { stack: 'shop', backup_id: '0a0a0a0a', created_at: timestamp(this.nowMs) };
    this.put(
      'stack-backup',
      { ...ids, trigger: 'clone', parts: partsOf(this.tables, 'shop'), ...more },
      'shop',
      ids.backup_id,
    );
  }

  /** Writes what the first deployment of a clone does, and lets the controller work. */
  clone(services = [appOf('staging', 'web'), appOf('staging', 'db')], more: Partial<Stack['clone']> = {}): void {
    const clone = { of: 'shop', backup: run, awaits_data: true, ...more };
    this.put('stack', { stack: this.name, deployment: 1, clone }, this.name);
    for (const service of services) this.put('service', service);

    const since = timestamp(this.nowMs);
    const status = { stack: this.name, number: 1, uid: this.statusUid, started_at: since, since, uses_data: [] };
    const author = { uid: 'aaaaaaaa', created_at: since, created_by: 'anna', roles: [{ role: 'operator' as const }] };
    const deployment = { stack: this.name, number: 1, ...author, origin: { type: 'clone' as const }, services: {} };
    this.put('deployment', deployment, this.name, '1');
    this.put('deployment-status', { ...status, state: 'verifying', applied: true }, this.name, '1');
    this.settle();
  }

  state(): Stack['clone'] {
    return this.tables.stacks.get(this.name)?.record.clone;
  }

  running(service: string): string[] {
    return this.instances(service).flatMap(({ instance_id: id, state }) => (state === 'ready' ? id : []));
  }
}

test("a clone starts on the original's backups in its own volumes, and the original keeps running", () => {
  const cluster = new CloningCluster();
  const originals = () =>
    ['shop-web', 'shop-db'].map((name) => [cluster.running(name), cluster.tables.volumes.get(name)?.get('0')]);
  const before = originals();
  cluster.clone();

  assert.deepEqual(cluster.state(), { of: 'shop', backup: run });
  assert.partialDeepStrictEqual(cluster.restores, [
    {
      node_id: 'n0',
      snapshot: '4bba301e',
      repository: { path: 'test/_/shop-db/0' },
      app: { service: 'staging-db' },
      volumes: [{ source: 'staging_db', from: 'shop_db', must_be_empty: true }],
    },
    { repository: { path: 'test/_/shop-web/0' }, volumes: [{ source: 'staging_web', from: 'shop_web' }] },
  ]);
  assert.partialDeepStrictEqual(cluster.instances('staging-db'), [{ node_id: 'n0', state: 'ready' }]);
  assert.deepEqual(cluster.tables.volumes.get('staging-db')?.get('0')?.record.sources, ['staging_db']);
  assert.deepEqual(originals(), before);
});

test('a clone gets the data of a server that was upgraded after the deployment of the backup', () => {
  const upgradedIn = (stack: string): Service => {
    const service = appOf(stack, 'db');
    return { ...service, run: { ...service.run, volumes: [{ source: `${stack}_db-pg18-61e4da`, target: '/new' }] } };
  };
  const cluster = new CloningCluster([upgradedIn('shop')]);
  const author = { uid: 'bbbbbbbb', created_at: timestamp(cluster.nowMs), created_by: 'anna', roles: [] };
  const services = { 'shop-db': JSON.stringify(appOf('shop', 'db')) };
  cluster.put('deployment', { stack: 'shop', number: 1, ...author, origin: { type: 'files' }, services }, 'shop', '1');
  cluster.putBackup({ ended_at: timestamp(cluster.nowMs), deployment: 1 });
  cluster.clone([upgradedIn('staging')]);

  assert.deepEqual(cluster.state(), { of: 'shop', backup: run });
  assert.partialDeepStrictEqual(cluster.restores, [
    { volumes: [{ source: 'staging_db-pg18-61e4da', from: 'shop_db-pg18-61e4da' }] },
  ]);
});

test('no app of a clone runs before the data is there, even if that takes hours', () => {
  const cluster = new CloningCluster();
  const { ends } = cluster;
  cluster.ends = () => undefined;
  cluster.clone([
    appOf('staging', 'web'),
    appOf('staging', 'db'),
    withData('staging-mailer', { stack: 'staging' }, []),
  ]);
  cluster.pass(7200);
  cluster.settle();
  assert.deepEqual(
    ['web', 'db', 'mailer'].flatMap((name) => cluster.assignments(`staging-${name}`)),
    [],
  );

  cluster.ends = ends;
  assert.partialDeepStrictEqual(cluster.status('staging-mailer'), {
    rollout: { state: 'paused' },
    blocked: [{ reason: 'held_for_clone' }],
  });
  assert.doesNotMatch(JSON.stringify(cluster.status('staging-mailer')), /rollout_paused/);
  cluster.settle();
  assert.equal(['web', 'db', 'mailer'].flatMap((name) => cluster.running(`staging-${name}`)).length, 3);
});

test("after a failed restore the clone never runs, and the original's backup does not count as damaged", () => {
  const cluster = new CloningCluster();
  cluster.ends = ({ step, task }) => (task !== 'restore' ? undefined : step === 'prepare' ? 'failed' : 'done');
  cluster.result = { inconclusive: false };
  cluster.clone();

  assert.match(cluster.state()?.problem ?? '', /^could not restore staging-db\/0: .*the repository is damaged/);
  assert.deepEqual(cluster.running('staging-web'), []);
  assert.equal(cluster.tables.backups.get('shop-db')?.get('0')?.record.snapshots[0]?.failed_at, undefined);
});

test('a backup that has failed, or lacks a volume, fills no clone', () => {
  const failed = new CloningCluster();
  failed.putBackup({ ended_at: timestamp(failed.nowMs), problem: 'the target is full' });
  failed.clone();
  assert.match(failed.state()?.problem ?? '', /has failed: the target is full/);

  const lacking = new CloningCluster();
  lacking.result = { problem: 'the backup does not have shop_db' };
  lacking.clone();
  assert.match(lacking.state()?.problem ?? '', /does not have shop_db/);
});

test('data that was written with a grant goes only to the clone of an operator', () => {
  for (const isByOperator of [false, true]) {
    const cluster = new CloningCluster();
    cluster.grant('shop-db', 'privileged');
    cluster.clone(undefined, isByOperator ? { by_operator: true } : {});
    assert.equal(cluster.restores.length, isByOperator ? 2 : 0);
    assert.equal(cluster.state()?.problem?.startsWith('only an operator'), isByOperator ? undefined : true);
  }
});

test("each load of a clone trusts the databases that its record names, unless it is a preview or a deployer's", () => {
  const trustedWith = (more: Partial<Stack['clone']>) => {
    const cluster = new CloningCluster();
    cluster.clone(undefined, { trusted_databases: ['shop'], ...more });
    return cluster.restores.map((order) => order.trusted_databases);
  };
  assert.deepEqual(trustedWith({ by_operator: true }), [['shop'], ['shop']]);
  assert.deepEqual(trustedWith({}), [undefined, undefined]);
  assert.deepEqual(trustedWith({ by_operator: true, is_disposable: true }), [undefined, undefined]);
});

test('the status that an earlier clone has left does not end the wait for the data', () => {
  const cluster = new CloningCluster();
  cluster.statusUid = 'bbbbbbbb';
  cluster.clone([]);
  assert.equal(cluster.state()?.awaits_data, true);
});

test('a slot that has data is not overwritten', () => {
  const cluster = new CloningCluster();
  cluster.put('service', appOf('staging', 'db'));
  cluster.settle();
  cluster.clone();
  assert.equal(cluster.state()?.problem, 'staging-db/0 has data already');
  assert.deepEqual(cluster.restores, []);
});

test('the restore of a deleted clone is cancelled, and leaves no record of data', () => {
  const cluster = new CloningCluster();
  cluster.ends = () => undefined;
  cluster.clone();
  for (const name of ['staging-web', 'staging-db']) cluster.delete(cluster.key('service', name));
  cluster.settle();
  assert.partialDeepStrictEqual(cluster.moves(), [{ phase: 'cancelled' }]);
  assert.equal(cluster.tables.volumes.get('staging-db')?.size ?? 0, 0);
});

test('a deployment that lists a shared server among its services gets no volume of that server', () => {
  const server = withData('main');
  const cluster = new CloningCluster([appOf('shop', 'web'), server]);
  const at = timestamp(cluster.nowMs);
  const author = { uid: 'cccccccc', created_at: at, created_by: 'eve', roles: [{ role: 'deployer' as const }] };
  const services = { main: JSON.stringify(server) };
  cluster.put('deployment', { stack: 'shop', number: 1, ...author, origin: { type: 'files' }, services }, 'shop', '1');
  const parts = [{ service: 'main', slot: 0, sources: ['data'], databases: ['web'] }];
  cluster.putBackup({ ended_at: at, deployment: 1, parts });

  cluster.clone([appOf('staging', 'main')]);
  assert.deepEqual(cluster.restores, []);
});

test("the databases of a shared server are restored one by one into the clone's own server", () => {
  const serverOf = (names: Pick<Service, 'name' | 'stack'>): Service => {
    const { service } = newServer(names, 'postgres:17', {}) ?? assert.fail();
    return { ...service, run: { ...service.run, secrets: [] } };
  };
  const databasesOn = (server: string) => ({ databases: ['a', 'b'].map((name) => ({ server, name, env: name })) });
  const cluster = new CloningCluster([appOf('shop', 'web', databasesOn('main')), serverOf({ name: 'main' })]);
  const parts = [{ service: 'main', slot: 0, sources: ['main-data'], databases: ['a', 'b'] }];
  cluster.putBackup({ ended_at: timestamp(cluster.nowMs), parts });

  const started: DatabaseChange[] = [];
  const apply = cluster.apply.bind(cluster);
  // Each change succeeds at once.
  cluster.apply = (action) => {
    const [write] = action.kind === 'database_advance' ? action.writes : [];
    if (!write) return apply(action);
    assert.deepEqual(cluster.assignments('staging-web'), []);
    started.push(write.record as DatabaseChange);
    return apply({
      ...action,
      writes: [{ ...write, record: { ...(write.record as DatabaseChange), outcome: 'done' } }],
    });
  };
  cluster.clone(
    [appOf('staging', 'web', databasesOn('staging-main')), serverOf({ name: 'staging-main', stack: 'staging' })],
    { by_operator: true, trusted_databases: ['app_shop_b'] },
  );

  assert.partialDeepStrictEqual(started, [
    { service: 'staging-main', restore: { from: 'main', from_database: 'app_shop_a', database: 'app_staging_a' } },
    { service: 'staging-main', restore: { from: 'main', from_database: 'app_shop_b', database: 'app_staging_b' } },
  ]);
  assert.deepEqual(
    started.map(({ restore }) => restore?.is_trusted),
    [undefined, true],
  );
  assert.equal(cluster.running('staging-web').length, 1);
  assert.deepEqual(cluster.restores, []);
});

test("if the backup lacks a shared server's database, a rehearsal gets no data, and another clone starts empty", () => {
  const stateOf = (name: string, more: Partial<Stack['clone']>, image = 'postgres:17'): Stack['clone'] => {
    const server = withData('main', { backup: { enabled: false } });
    const web = appOf('shop', 'web', { databases: [{ server: 'main', env: 'URL' }] });
    const cluster = new CloningCluster([web, { ...server, run: { ...server.run, image } }]);
    cluster.name = name;
    cluster.clone([appOf(name, 'web', { databases: [{ server: `${name}-main`, env: 'URL' }] })], more);
    return cluster.state();
  };

  const rehearsal = { is_disposable: true, created_for: 'aaaaaaaa' };
  assert.match(stateOf('shop-rehearsal', rehearsal)?.problem ?? '', /lacks the database app_shop_web of main/);
  assert.deepEqual(stateOf('shop-rehearsal', rehearsal, 'redis:8'), { of: 'shop', backup: run, ...rehearsal });
  assert.deepEqual(stateOf('staging', {}), { of: 'shop', backup: run });
});

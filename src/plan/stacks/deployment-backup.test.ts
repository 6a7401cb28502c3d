import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Deployment, Service, Stack } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { describeFailure } from '#model/stacks/deployments.ts';
import { serverNamed, shopService, StackCluster } from '#plan/backups/testing/stack-cluster.ts';
import { databaseJobOf } from '#plan/databases/records.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { textsOf } from './deployment-records.ts';
import { historyOf } from './testing/history.ts';

const postgres = shopService('db', {
  run: { image: 'postgres:17', volumes: [{ source: 'shop_db', target: '/data' }] },
});

/** Stores deployment 2, which waits for its backup, and returns a function that reads its status. */
function deploy(
  cluster: StackCluster,
  { backup = {}, web = {}, ...fields }: { backup?: Stack['backup']; web?: Partial<Service> } & Partial<Deployment> = {},
) {
  const history = historyOf(
    { status: { applied: true } },
    {
      services: textsOf([shopService('web', web)]),
      backs_up: ['shop-web'],
      ...fields,
      status: { state: 'backing_up', since: timestamp(cluster.nowMs) },
    },
  );
  cluster.put('stack', { stack: 'shop', deployment: 2, backup }, 'shop');
  for (const { status, version: _version, ...deployment } of history) {
    cluster.put('deployment', deployment, 'shop', String(deployment.number));
    cluster.put('deployment-status', status ?? assert.fail(), 'shop', String(deployment.number));
  }

  return () => {
    cluster.settle();
    return cluster.tables.deploymentStatuses.get('shop')?.get('2')?.record ?? assert.fail();
  };
}

function crash(cluster: StackCluster, service: string): void {
  cluster.becomesReady = (instance) => instance.service !== service;
  cluster.put('instance', { ...(cluster.instances(service)[0] ?? assert.fail()), state: 'starting', restarts: 9 });
}

test('a deployment rolls out only once all parts of its backup are saved', () => {
  const cluster = new StackCluster();
  cluster.ends = ({ app }) => (app?.service === 'shop-db' ? undefined : 'done');
  const status = deploy(cluster);
  status();
  cluster.wait(3000);
  assert.equal(status().state, 'backing_up');

  cluster.ends = () => 'done';
  const { backup_id: id, state } = status();
  assert.equal(state, 'rolling_out');
  assert.partialDeepStrictEqual(cluster.newest(), {
    isComplete: true,
    record: { backup_id: id, before: 2, deployment: 1 },
  });
});

test('the backup outlasts the retention, until 20 further deployments have followed', () => {
  const cluster = new StackCluster();
  const { backup_id: id } = deploy(cluster, { backup: { keep: { last: 1 } } })();
  const isKeptAfter = (number: number): boolean => {
    const { status: _status, version: _version, ...deployment } = historyOf({ number })[0] ?? assert.fail();
    cluster.put('deployment', deployment, 'shop', String(number));
    for (let run = 0; run < 4; run++) {
      cluster.wait(60);
      cluster.backUp();
    }
    return cluster.backups().some(({ isComplete, record }) => isComplete && record.backup_id === id);
  };
  assert.deepEqual([isKeptAfter(21), isKeptAfter(22)], [true, false]);
});

test('an automatic update backs up the whole stack, and that backup stays while the update has failed', () => {
  const web = shopService('web', { update: { deadline_s: 60, follow: { schedule: '3600' } } });
  const cluster = new StackCluster([shopService('db')]);
  cluster.registry = () => ({ digest: 'web@one' });
  cluster.put('service', web);
  cluster.settle();

  cluster.registry = () => ({ digest: 'web@bad' });
  cluster.becomesReady = ({ service }) => service !== 'shop-web';
  cluster.wait(3600);
  cluster.wait(60);
  const update = () => cluster.backups().find(({ record }) => record.trigger === 'update');
  assert.deepEqual(
    update()?.parts.map(({ service }) => service),
    ['shop-db', 'shop-web'],
  );
  assert.equal(cluster.assignments('shop-web')[0]?.image_digest, 'web@bad');

  cluster.put('instance', { ...(cluster.instances('shop-web')[0] ?? assert.fail()), state: 'unhealthy' });
  for (let run = 0; run < 5; run++) cluster.wait(3600);
  assert.ok(cluster.backups().filter(({ isComplete }) => isComplete).length >= 3);
  assert.equal(update()?.isComplete, true);
});

test('if the backup fails, the deployment is withdrawn, and names the flag and the setting', () => {
  const cluster = new StackCluster();
  cluster.ends = ({ app }) => (app?.service === 'shop-db' ? 'failed' : 'done');
  const { advice = '', applied, failure, state } = deploy(cluster)();
  assert.deepEqual([state, applied], ['rolling_back', undefined]);
  assert.match(failure?.message ?? '', /shop-db.*the disk is full/);
  assert.match(advice, /--no-backup.*before_update: false/);
});

test('no backup is taken if a setting turns it off, or if all data is excluded', () => {
  for (const settings of [
    { backup: { before_update: false } },
    { web: { backup: { before_update: false } } },
    { backup: { enabled: false } },
    { backup: { exclude: ['db', 'web'] } },
  ]) {
    const cluster = new StackCluster();
    assert.equal(deploy(cluster, settings)().state, 'rolling_out');
    assert.ok(
      cluster.backups().every(({ record }) => record.before === undefined),
      JSON.stringify(settings),
    );
  }
});

test('a stopped service is saved at once', () => {
  const cluster = new StackCluster();
  cluster.put('service', shopService('db', { stopped: true }));
  cluster.settle();
  assert.notEqual(deploy(cluster)().backup_id, undefined);
});

test('a database that does not get ready is saved as files, after a short wait', () => {
  const cluster = new StackCluster([postgres, shopService('web')]);
  crash(cluster, 'shop-db');
  const contents = new Map<unknown, unknown>();
  cluster.ends = ({ app, content, task }) => {
    if (task === 'backup') contents.set(app?.service, content);
    return 'done';
  };
  const status = deploy(cluster);
  assert.equal(status().state, 'backing_up');

  cluster.wait(20);
  assert.notEqual(status().backup_id, undefined);
  assert.deepEqual(Object.fromEntries(contents), { 'shop-db': 'files', 'shop-web': 'dump' });
});

test('a broken database is saved without the pause that its stack asks for', () => {
  const cluster = new StackCluster([postgres, shopService('web')]);
  crash(cluster, 'shop-db');
  // No part is saved while the run prepares its pause.
  cluster.ends = () => (cluster.newest().record.phase === 'preparing' ? undefined : 'done');
  const status = deploy(cluster, { backup: { pause: true } });
  status();
  cluster.wait(20);
  assert.notEqual(status().backup_id, undefined);
  assert.match(cluster.newest().record.why_apart ?? '', /shop-db\/0: its instance is not ready/);
});

test('the failure of a commit names the setting', () => {
  const cluster = new StackCluster();
  cluster.ends = () => 'failed';
  const status = deploy(cluster, { origin: { type: 'commit', commit: 'a'.repeat(40) } })();
  assert.match(describeFailure(status), /before_update: false.*the disk is full/);
});

/** Returns a cluster in which `shop-web` does not work, and each of its backups fails. */
function withUnsavedWeb(others: readonly Service[]): StackCluster {
  const cluster = new StackCluster(others);
  cluster.ends = ({ app }) => (app?.service === 'shop-web' ? 'failed' : 'done');
  cluster.put('service', shopService('web'));
  cluster.settle();
  crash(cluster, 'shop-web');
  return cluster;
}

test('a failed backup stops the deployment of a service that does not work, and has never been saved', () => {
  const cluster = withUnsavedWeb([shopService('db')]);
  const status = deploy(cluster);
  cluster.wait(20);
  assert.equal(status().state, 'rolling_back');
});

test('a slot that never had a volume needs no backup, and the other slots get a complete one', () => {
  for (const others of [[shopService('db')], []]) {
    const cluster = withUnsavedWeb(others);
    cluster.reports = ({ app }) => (app?.service === 'shop-web' ? { has_no_volumes: true } : {});
    const status = deploy(cluster);
    cluster.wait(20);
    const { backup_id: id, state } = status();
    const backup = cluster.backups().find(({ isComplete, record }) => isComplete && record.backup_id === id);
    assert.deepEqual([state, backup?.parts[0]?.service], ['rolling_out', others[0]?.name]);
  }
});

test('a missing volume stops the deployment if an app has started on it, or if it has a backup', () => {
  const started = withUnsavedWeb([]);
  const volume = started.tables.volumes.get('shop-web')?.get('0')?.record ?? assert.fail();
  started.put('volume', { ...volume, copies: { shop_web: 'any' } }, 'shop-web', '0');
  const saved = new StackCluster([shopService('web')]);
  crash(saved, 'shop-web');

  for (const cluster of [started, saved]) {
    cluster.ends = () => 'failed';
    cluster.reports = () => ({ has_no_volumes: true });
    const status = deploy(cluster);
    cluster.wait(20);
    assert.equal(status().state, 'rolling_back');
  }
});

test('an invalid record of a target, a volume, a server or a database does not mean that there is nothing to save', () => {
  const server = serverNamed('main');
  const job = databaseJobOf(server, { server: 'main', stack: 'shop', name: 'web' });
  const web = serviceOf('shop-web', { stack: 'shop', databases: [{ server: 'main', env: 'URL' }] });
  for (const [kind, ...ids] of [
    ['backup-target', 'far'],
    ['volume', 'main', '0'],
    ['service', 'main'],
    ['service', job.name],
  ] as const) {
    const cluster = new StackCluster([server.service, web, job]);
    cluster.putText(cluster.key(kind, ...ids), '{}');
    const { failure, state } = deploy(cluster)();
    assert.equal(state, 'rolling_back', ids[0]);
    assert.match(failure?.message ?? '', /invalid/);
  }
});

test('a failed backup stops the deployment of a service that has broken since its last backup', () => {
  const cluster = new StackCluster([shopService('web')]);
  crash(cluster, 'shop-web');
  cluster.ends = () => 'failed';
  const status = deploy(cluster);
  cluster.wait(20);
  assert.equal(status().state, 'rolling_back');
});

test('a lost node with any data of the stack stops a deployment', () => {
  const stateAfterLoss = (lost: Service): string => {
    const cluster = new StackCluster([shopService(lost.name === 'shop-web' ? 'files' : 'web')]);
    cluster.addNode('n1');
    cluster.put('service', { ...lost, placement: { constraints: ['node.id==n1'] } });
    cluster.settle();
    cluster.die('n1');
    cluster.wait(600);
    cluster.wait(600);
    return deploy(cluster)().state;
  };
  assert.deepEqual([shopService('other'), shopService('web'), postgres].map(stateAfterLoss), [
    'rolling_back',
    'rolling_back',
    'rolling_back',
  ]);
});

/** Returns a cluster with a replicated database, whose member 0 has the part of a backup. */
function withMembers(): StackCluster {
  const volumes = [{ source: 'shop_db', target: '/data', per_slot: true, replicated: true }];
  const subsets = [{ name: 'primary', path: '/primary' }];
  const cluster = new StackCluster([shopService('web')]);
  cluster.put('service', shopService('web', { placement: { constraints: ['node.id==n0'] } }));
  for (const node of ['n1', 'n2', 'n3']) cluster.addNode(node, { api_port: 9102 });
  const placement = { constraints: ['node.id!=n0'] };
  cluster.put(
    'service',
    shopService('db', { replicas: 3, placement, subsets, run: { image: 'postgres:17', volumes } }),
  );
  cluster.settle();
  cluster.put('instance', { ...(cluster.instances('shop-db')[0] ?? assert.fail()), subset: 'primary' });
  cluster.settle();
  assert.equal(cluster.instances('shop-db').length, 3);
  return cluster;
}

test('a deployment fails if member 0 of a replicated database is on a lost node', () => {
  const cluster = withMembers();
  cluster.die(cluster.tables.volumes.get('shop-db')?.get('0')?.record.node_id ?? assert.fail());
  cluster.wait(600);
  cluster.wait(600);
  const { advice = '', state } = deploy(cluster)();
  assert.equal(state, 'rolling_back');
  assert.match(advice, /--no-backup/);
});

test('the files of a member that is not ready are no backup of a replicated database', () => {
  const cluster = withMembers();
  const member = cluster.instances('shop-db').find(({ slot }) => slot === 0) ?? assert.fail();
  cluster.becomesReady = ({ service, slot }) => service !== 'shop-db' || slot !== 0;
  cluster.put('instance', { ...member, state: 'starting' });
  const status = deploy(cluster);
  cluster.wait(20);
  assert.equal(status().state, 'backing_up');
  cluster.wait(600);
  assert.equal(status().state, 'rolling_back');
});

test('a deployment names the flag while it waits for another backup or a prune, but not for its own backup', () => {
  const messageOf = (occupy: (cluster: StackCluster) => void): string => {
    const cluster = new StackCluster();
    cluster.ends = () => undefined;
    occupy(cluster);
    return deploy(cluster)().message ?? '';
  };
  const prune = (cluster: StackCluster): void => {
    const target = cluster.tables.backupTargets.get('far')?.record ?? assert.fail();
    cluster.put('backup-target', { ...target, storage: { type: 's3', location: 'https://s3.example/b' } }, 'far');
    cluster.endsPrunes = false;
    cluster.ends = () => 'done';
    cluster.backUp();
  };

  assert.match(
    messageOf(() => {}),
    /^waiting for the backup [\w-]+$/,
  );
  assert.match(
    messageOf((cluster) => cluster.backUp()),
    /another backup or a prune.*--no-backup/,
  );
  assert.match(messageOf(prune), /another backup or a prune.*--no-backup/);
});

test('a deployment does not wait for a scheduled verification, which is repeated after its backup', () => {
  const cluster = new StackCluster();
  cluster.ends = ({ task }) => (task === 'verify' ? undefined : 'done');
  cluster.backUp();
  const isVerifying = (): boolean => cluster.orders().some(({ task }) => task === 'verify');
  assert.ok(isVerifying());

  assert.equal(deploy(cluster)().state, 'rolling_out');
  assert.ok(isVerifying());
});

test('the backup for a superseded deployment is dropped unless it has started', () => {
  const cluster = new StackCluster();
  cluster.ends = () => undefined;
  cluster.backUp();
  const status = deploy(cluster);
  cluster.put('deployment-status', { ...status(), state: 'superseded' }, 'shop', '2');
  assert.equal(cluster.newest().record.trigger, 'deployment');

  cluster.ends = () => 'done';
  cluster.settle();
  assert.equal(cluster.newest().record.trigger, 'user');
});

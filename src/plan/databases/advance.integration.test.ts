import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { DatabaseChange, Service, ServiceInstance } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { workloadOfService } from '#plan/grants/grants.ts';
import { nothingReserved } from '#plan/grants/reserved.ts';
import { eventsOfAction } from '#plan/loops/cluster/events.ts';
import type { Explanation } from '#plan/explain/why/parts.ts';
import { withVersions } from '#plan/secrets/versions.ts';
import { askWhy } from '#plan/explain/testing/ask.ts';
import { jobNameOf, databaseJobOf, newServer, type Server, serverOf, withDatabases } from './records.ts';
import { describePreviousData, planDatabaseUpgrade } from './upgrade.ts';

const versionOf = (digit: number): string => String(digit).repeat(16);
const serviceIn = (cluster: ModelCluster, name: string): Service =>
  cluster.tables.services.get(name)?.record ?? assert.fail(name);
const changeIn = (cluster: ModelCluster): DatabaseChange =>
  cluster.tables.databaseChanges.get('main')?.record ?? assert.fail();
const serverIn = (cluster: ModelCluster): Server => serverOf(serviceIn(cluster, 'main')) ?? assert.fail();

function putSecret(cluster: ModelCluster, name: string, ...digits: number[]): void {
  const versions = digits.map((digit) => ({
    version: versionOf(digit),
    created_at: timestamp(cluster.nowMs),
    created_by: 'anna',
  }));
  cluster.put('secret', { scope: '_', name, versions }, '_', name);
}

const putService = (cluster: ModelCluster, service: Service): void =>
  cluster.put(
    'service',
    withVersions(service, () => versionOf(1)),
  );

function request(cluster: ModelCluster, fields: Partial<DatabaseChange>): void {
  cluster.put(
    'database-change',
    { service: 'main', request_id: 'abcdef', since: timestamp(cluster.nowMs), ...fields },
    'main',
  );
}

function clusterWithServer(): ModelCluster {
  const cluster = new ModelCluster();
  cluster.addNode('a');
  putSecret(cluster, 'database.main.admin', 1);
  putService(cluster, newServer({ name: 'main' }, 'postgres:17', {})?.service ?? assert.fail());
  cluster.settle();
  return cluster;
}

function requestUpgrade(cluster: ModelCluster, image = 'postgres:18'): void {
  const from = serverIn(cluster);
  const to = serverOf({ ...from.service, run: { ...from.service.run, image } }) ?? assert.fail();
  const slot = cluster.tables.volumes.get('main')?.get('0')?.record ?? assert.fail();
  const { dump, load } = planDatabaseUpgrade(from, to, { id: 'abcdef', slot }) ?? assert.fail();
  for (const job of [dump, load]) cluster.put('service', job);
  request(cluster, { upgrade: { image } });
}

function whyOf(cluster: ModelCluster): Explanation {
  return askWhy(cluster, { kind: 'service', ids: ['main'] }) ?? assert.fail();
}

const blockedOf = (cluster: ModelCluster): string[] => whyOf(cluster).blocked.map(({ reason }) => reason);

test('an upgrade dumps only once the server has stopped, and leaves the new image without its jobs', () => {
  const cluster = clusterWithServer();
  requestUpgrade(cluster);
  cluster.asleep.add('a');
  cluster.settle();
  assert.deepEqual([changeIn(cluster).phase, cluster.tables.jobRuns.size], ['stopping', 0]);
  cluster.asleep.clear();
  // Each step has a new leader.
  cluster.settle(200, () => (cluster.leaderSinceMs = cluster.monotonicMs));
  assert.partialDeepStrictEqual(changeIn(cluster), { outcome: 'done', upgrade: { previous_volume: 'main-data' } });
  const { after, placement, run } = serviceIn(cluster, 'main');
  assert.deepEqual(
    [after, placement, run?.image, [...cluster.tables.services.keys()]],
    [undefined, undefined, 'postgres:18', ['main']],
  );
  assert.equal(cluster.instances('main')[0]?.state, 'ready');
  cluster.delete(cluster.key('service', 'main'));
  cluster.settle();
  assert.equal(cluster.tables.databaseChanges.size, 0);
});

const cancel = (cluster: ModelCluster): void => request(cluster, { ...changeIn(cluster), cancelled: true });

function crash(cluster: ModelCluster): void {
  const instance = cluster.instances('main')[0] ?? assert.fail();
  cluster.put('instance', {
    ...instance,
    state: 'unhealthy',
    restarts: 30,
    reason_code: 'exited',
    reason: 'it has exited',
  });
}

/** `before` makes the upgrade fail or wait, and `later` acts while it waits. */
const failures: Record<string, { before: (cluster: ModelCluster) => void; later?: (cluster: ModelCluster) => void }> = {
  'it did not stop': { before: (cluster) => cluster.asleep.add('a'), later: (cluster) => cluster.pass(180) },
  'main-dump-abcdef has failed': { before: (cluster) => (cluster.endsWith = () => 1) },
  'main-load-abcdef has failed': {
    before: (cluster) => (cluster.endsWith = ({ service }) => Number(service.includes('load'))),
  },
  'it was cancelled': { before: (cluster) => (cluster.endsWith = () => undefined), later: cancel },
  'the new version has failed': { before: (cluster) => (cluster.becomesReady = ({ job }) => !!job), later: crash },
};

for (const [why, { before, later }] of Object.entries(failures))
  test(`if ${why}, the server has its previous record, and why shows a failure until it is acknowledged`, () => {
    const cluster = clusterWithServer();
    const previous = serviceIn(cluster, 'main');
    requestUpgrade(cluster);
    before(cluster);
    cluster.settle();
    later?.(cluster);
    planOnce(cluster);
    planOnce(cluster);
    cluster.asleep.clear();
    cluster.becomesReady = () => true;
    cluster.settle();
    assert.deepEqual(
      [changeIn(cluster).outcome, changeIn(cluster).problem?.includes(why)],
      ['failed', true],
      changeIn(cluster).problem,
    );
    assert.deepEqual([serviceIn(cluster, 'main'), cluster.tables.services.size], [previous, 1]);
    assert.equal(cluster.instances('main')[0]?.state, 'ready');
    assert.deepEqual(blockedOf(cluster), later === cancel ? [] : ['database_change_failed']);
    cancel(cluster);
    assert.deepEqual(blockedOf(cluster), []);
  });

test("a rollback to the image of a deployer's dump job marks the server", () => {
  const cluster = clusterWithServer();
  requestUpgrade(cluster);
  cluster.endsWith = () => undefined;
  cluster.settle();

  const dump = serviceIn(cluster, 'main-dump-abcdef');
  cluster.put('service', { ...dump, run: { ...dump.run, image: 'attack/postgres:17', by_deployer: true } });
  cancel(cluster);
  cluster.settle();
  assert.partialDeepStrictEqual(serviceIn(cluster, 'main').run, { image: 'attack/postgres:17', by_deployer: true });
});

test("another job with the marker of an upgrade does not become the server's image", () => {
  const cluster = clusterWithServer();
  requestUpgrade(cluster);
  cluster.endsWith = () => undefined;
  cluster.settle();

  const dump = serviceIn(cluster, 'main-dump-abcdef');
  cluster.put('service', { ...dump, name: 'other', run: { ...dump.run, image: 'other/postgres:17' } });
  cluster.put('service', { ...serviceIn(cluster, 'main-load-abcdef'), after: ['other'] });
  cancel(cluster);
  cluster.settle();
  assert.notEqual(serviceIn(cluster, 'main').run?.image, 'other/postgres:17');
});

test('why names an upgrade among the next steps, also before the controller has changed anything', () => {
  const cluster = clusterWithServer();
  requestUpgrade(cluster);
  assert.ok(whyOf(cluster).next.some(({ action }) => action.endsWith('continues the upgrade')));
});

test('a new leader keeps the new version although it fails, because it may have taken writes', () => {
  const cluster = clusterWithServer();
  requestUpgrade(cluster);
  cluster.becomesReady = ({ job }) => !!job;
  cluster.settle();
  cluster.pass(3600);
  cluster.leaderSinceMs = cluster.monotonicMs;
  crash(cluster);
  cluster.settle();
  assert.match(
    changeIn(cluster).problem ?? '',
    /its data is upgraded to postgres:18, but it is not ready.* The volume main-data/,
  );
  assert.equal(serviceIn(cluster, 'main').run?.image, 'postgres:18');
});

/** Returns a cluster whose upgrade runs its dump, and the record that the server had before. */
function whileDumping(): { cluster: ModelCluster; previous: Service } {
  const cluster = clusterWithServer();
  const previous = serviceIn(cluster, 'main');
  requestUpgrade(cluster);
  cluster.endsWith = () => undefined;
  cluster.settle();
  return { cluster, previous };
}

test('if the previous record is applied during the dump, the jobs are deleted, and the server starts only after their instances', () => {
  const { cluster, previous } = whileDumping();
  cluster.asleep.add('a');
  cluster.put('service', previous);
  cluster.settle();
  assert.deepEqual([cluster.instances('main-dump-abcdef').length, cluster.instances('main')], [1, []]);
  cluster.asleep.clear();
  cluster.settle();
  assert.deepEqual(
    [changeIn(cluster).outcome, cluster.tables.services.size, cluster.tables.jobRuns.size],
    ['failed', 1, 0],
  );
  assert.equal(cluster.instances('main')[0]?.state, 'ready');
});

test('if the previous record is applied just before the dump starts, the server does not start with it', () => {
  const cluster = clusterWithServer();
  const previous = serviceIn(cluster, 'main');
  requestUpgrade(cluster);
  while (changeIn(cluster).phase !== 'loading') {
    cluster.runAgents();
    planOnce(cluster);
  }
  cluster.put('service', previous);
  planOnce(cluster);
  assert.deepEqual(cluster.instances('main'), []);
});

test('a rollback during the dump fails the upgrade, and the server has its previous record', () => {
  const { cluster, previous } = whileDumping();
  cluster.put('service', { ...serviceIn(cluster, 'main'), run: previous.run ?? assert.fail() });
  cluster.endsWith = () => 0;
  cluster.settle();
  assert.match(changeIn(cluster).problem ?? '', /its image or its volume was changed meanwhile/);
  assert.deepEqual([changeIn(cluster).upgrade, serviceIn(cluster, 'main')], [{ image: 'postgres:18' }, previous]);
});

/**
 * Returns a cluster whose new version has an instance that is not ready yet. Its rollout needs a minute more than that.
 */
function whileStarting(): { cluster: ModelCluster; previous: Service } {
  const cluster = clusterWithServer();
  const previous = { ...serviceIn(cluster, 'main'), update: { min_ready_s: 60 } };
  cluster.put('service', previous);
  requestUpgrade(cluster);
  cluster.becomesReady = ({ job }) => !!job;
  cluster.settle();
  return { cluster, previous };
}

function becomeReady(cluster: ModelCluster): void {
  cluster.becomesReady = () => true;
  cluster.runAgents();
}

function planOnce(cluster: ModelCluster): void {
  for (const action of cluster.plan().actions) cluster.apply(action);
}

const deleteRun = (cluster: ModelCluster): void =>
  cluster.delete([...(cluster.tables.jobRuns.get('main-dump-abcdef')?.values() ?? [])][0]?.key ?? assert.fail());

function cutOff(cluster: ModelCluster): void {
  cluster.asleep.add('a');
  cluster.settle();
}

const report =
  (fields: Partial<ServiceInstance>) =>
  (cluster: ModelCluster): void =>
    cluster.put('instance', { ...(cluster.instances('main')[0] ?? assert.fail()), ...fields });

const afterWrites: Record<string, ((cluster: ModelCluster) => void)[]> = {
  'it is ready and the upgrade is cancelled': [becomeReady, cancel],
  'it is ready just after a cancellation': [cancel, planOnce, becomeReady],
  'it is ready and then crashes': [becomeReady, planOnce, crash, planOnce],
  'it is ready and a run is deleted': [becomeReady, deleteRun],
  'its node is lost and the upgrade is cancelled': [(cluster) => cluster.die('a'), cancel],
  'its node is cut off but has its lease, and the upgrade is cancelled': [(cluster) => cluster.asleep.add('a'), cancel],
  'it has failed on a node that is cut off just then': [crash, cutOff, (cluster) => cluster.die('a')],
  'it has failed, and is ready before it stops': [crash, planOnce, planOnce, report({ state: 'ready' })],
  'it has failed, and its node reports after an outage that it has listened': [
    crash,
    cutOff,
    report({ listening_ports: [5432] }),
  ],
  'it has failed after a reboot, during which sidecars call it': [
    report({ state: 'unhealthy', reason_code: 'rebooting' }),
    planOnce,
    crash,
  ],
};

for (const [when, steps] of Object.entries(afterWrites))
  test(`the new version may have taken writes, and stays, if ${when}`, () => {
    const { cluster } = whileStarting();
    for (const step of steps) step(cluster);
    cluster.settle();
    assert.deepEqual(
      [serviceIn(cluster, 'main').run?.image, changeIn(cluster).upgrade?.previous_volume],
      ['postgres:18', 'main-data'],
    );
    assert.doesNotMatch(changeIn(cluster).problem ?? '', /could not upgrade/);
    assert.equal(serviceIn(cluster, 'main').stopped, undefined);
  });

test('a new version with a published port stays although it fails, because clients need no sidecar', () => {
  const cluster = clusterWithServer();
  const server = serviceIn(cluster, 'main');
  cluster.put('service', { ...server, run: { ...server.run, publish: [{ port: 5432, host_port: 5432 }] } });
  cluster.grant('main', ...workloadOfService(serviceIn(cluster, 'main'), nothingReserved).access);
  cluster.settle();
  requestUpgrade(cluster);
  cluster.becomesReady = ({ job }) => !!job;
  cluster.settle();
  crash(cluster);
  cluster.settle();
  assert.match(changeIn(cluster).problem ?? '', /its data is upgraded to postgres:18, but it is not ready/);
});

for (const change of [{}, { update: { auto_rollback: true } }, { update: { paused: true } }, { restart: 1 }])
  test(`if the rollout of a new version that was ready never completes, the version stays, also with ${JSON.stringify(change)}`, () => {
    const { cluster } = whileStarting();
    becomeReady(cluster);
    planOnce(cluster);
    cluster.becomesReady = () => false;
    crash(cluster);
    cluster.put('service', { ...serviceIn(cluster, 'main'), ...change });
    cluster.settle();
    cluster.pass(2 * 86_400);
    cluster.settle();
    assert.deepEqual(
      [cluster.status('main')?.rollout?.state, cluster.assignments('main').map(({ run }) => run?.volumes?.[0]?.source)],
      ['failed', ['main-data-18-abcdef']],
    );
  });

test('a server that keeps its volume is rolled back like any service, even if it gets a volume that it cannot write', () => {
  const cluster = clusterWithServer();
  cluster.becomesReady = () => false;
  const server = serviceIn(cluster, 'main');
  const volumes = [...(server.run?.volumes ?? []), { source: 'settings', target: '/etc/postgresql', read_only: true }];
  cluster.put('service', { ...server, run: { ...server.run, volumes }, update: { auto_rollback: true } });
  cluster.settle();
  cluster.pass(3600);
  cluster.settle();
  assert.equal(cluster.status('main')?.rollout?.state, 'rolled_back');
});

test('a rollback after the new version was ready fails the upgrade', () => {
  const { cluster, previous } = whileStarting();
  becomeReady(cluster);
  planOnce(cluster);
  cluster.put('service', previous);
  cluster.settle();
  assert.match(
    changeIn(cluster).problem ?? '',
    /its data is upgraded to postgres:18, but its image was changed to postgres:17/,
  );
});

test('an upgrade does not start a server that a user has stopped', () => {
  const cluster = clusterWithServer();
  requestUpgrade(cluster);
  const stopped = { ...serviceIn(cluster, 'main'), stopped: true };
  cluster.put('service', stopped);
  cluster.settle();
  assert.deepEqual(
    [changeIn(cluster).outcome, serviceIn(cluster, 'main'), cluster.tables.services.size],
    ['failed', stopped, 1],
  );
});

test('a request without the jobs that its writer may write, or for another stack, changes no server', () => {
  for (const forge of [
    (cluster: ModelCluster) => request(cluster, { ...changeIn(cluster), stack: 'shop' }),
    (cluster: ModelCluster) => request(cluster, { ...changeIn(cluster), upgrade: { image: 'evil/postgres:18' } }),
    (cluster: ModelCluster) => cluster.put('service', { ...serviceIn(cluster, 'main-load-abcdef'), stack: 'main' }),
    (cluster: ModelCluster) => cluster.delete(cluster.key('service', 'main-dump-abcdef')),
  ]) {
    const cluster = clusterWithServer();
    const before = cluster.tables.services.get('main');
    requestUpgrade(cluster);
    forge(cluster);
    cluster.settle();
    assert.deepEqual(
      [changeIn(cluster).outcome, cluster.tables.services.get('main'), cluster.tables.jobRuns.size],
      ['failed', before, 0],
    );
  }
});

const database = { server: 'main', name: 'web' };
const job = jobNameOf(database);
const logins = 'database.main.app_web.logins';
const url = 'database.main.web.url';

/** The apps run with version 1 of each secret. The rotation has the logins 2 and 4, and the URL 3. */
function clusterWithApps(apps: Service[], grants = false): ModelCluster {
  const cluster = clusterWithServer();
  putSecret(cluster, logins, 1, 4, 2);
  putSecret(cluster, url, 1, 3);
  putService(cluster, databaseJobOf(serverIn(cluster), database));
  cluster.put(
    'job-run',
    { service: job, run_id: 'first', trigger: 'operator', created_at: timestamp(cluster.nowMs) },
    job,
    'first',
  );
  for (const app of apps) {
    putService(cluster, withDatabases({ ...app, databases: [{ ...database, env: 'URL' }] }));
    const { access, spec = '' } = workloadOfService(serviceIn(cluster, app.name), nothingReserved);
    if (grants) cluster.put('grant', { service: app.name, access, spec_sha256: spec });
  }
  cluster.settle();
  return cluster;
}

function requestRotation(cluster: ModelCluster, more = {}): void {
  const versions = { adding: versionOf(2), switching: versionOf(3), removing: versionOf(4) };
  request(cluster, { rotation: { databases: [{ name: 'web', ...versions, ...more }], done: 0 } });
}

/** Returns the current versions of the logins and the URL. */
const currentIn = (cluster: ModelCluster): string =>
  [logins, url].map((name) => cluster.tables.secrets.get(`_/${name}`)?.record.versions[0]?.version[0]).join(' ');

test('a rotation adds a password, restarts each app once, and removes the previous password only when no instance has it', () => {
  const cluster = clusterWithApps(Array.from({ length: 22 }, (_, at) => serviceOf(`web${at}`)));
  const previous = cluster.instances('web9')[0]?.instance_id;
  requestRotation(cluster);
  cluster.endsWith = () => undefined;
  cluster.settle();
  assert.equal(currentIn(cluster), '2 1');
  cluster.endsWith = () => 0;
  cluster.becomesReady = ({ instance_id: id, service }) => service !== 'web9' || id === previous;
  cluster.settle();
  assert.equal(currentIn(cluster), '2 3');
  assert.match(changeIn(cluster).message ?? '', /^app_web: web9: /);
  cluster.becomesReady = () => true;
  cluster.settle();
  assert.deepEqual([currentIn(cluster), changeIn(cluster).outcome], ['4 3', 'done']);
  const apps = [...cluster.tables.services.values()].filter(({ record }) => record.name.startsWith('web'));
  assert.deepEqual(
    new Set(apps.map(({ record }) => `${record.restart} ${record.run?.secrets?.[0]?.version?.[0]}`)),
    new Set(['1 3']),
  );
});

/** Rotates the password of `web` to a URL that a deployer has stored. */
function rotateAsDeployer(cluster: ModelCluster): void {
  const { record } = cluster.tables.secrets.get(`_/${url}`) ?? assert.fail();
  const versions = record.versions.map((version) => ({ ...version, by_deployer: version.version === versionOf(3) }));
  cluster.put('secret', { ...record, versions }, '_', url);
  requestRotation(cluster);
  cluster.settle();
}

test("a rotation to a deployer's value marks the app", () => {
  const cluster = clusterWithApps([serviceOf('web')]);
  rotateAsDeployer(cluster);
  assert.deepEqual([changeIn(cluster).outcome, serviceIn(cluster, 'web').run?.by_deployer], ['done', true]);
});

test("a rotation to a deployer's value fails if the node of the app refuses deployers", () => {
  const cluster = clusterWithApps([serviceOf('web')]);
  const before = serviceIn(cluster, 'web');
  cluster.put('node', { ...(cluster.tables.nodes.get('a')?.record ?? assert.fail()), policy: { deployers: [] } });
  rotateAsDeployer(cluster);
  assert.match(changeIn(cluster).problem ?? '', /an operator must run the command for web: the policy of a refuses/);
  assert.deepEqual([currentIn(cluster), serviceIn(cluster, 'web')], ['2 1', before]);
});

test('the end of a change has an event, and why shows a success for a day', () => {
  const cluster = clusterWithApps([serviceOf('web')]);
  const events: string[] = [];
  const settle = () =>
    cluster.settle(200, (action) => {
      if (action.kind === 'database_advance')
        events.push(...eventsOfAction(action, cluster.tables).map((note) => `${note.id} ${note.reason}`));
    });
  requestRotation(cluster, { stack: 'shop' });
  settle();
  requestRotation(cluster);
  settle();
  assert.deepEqual(events, ['main database_change_failed', 'main database_changed']);
  assert.match(whyOf(cluster).actual.join('\n'), /^the rotation of main has succeeded, \w+ ago$/m);
  cluster.pass(86_400);
  assert.doesNotMatch(whyOf(cluster).actual.join(), /rotation/);
});

test('a failed rollout or a cancellation ends a rotation while the server accepts both passwords', () => {
  for (const end of [cancel, (cluster: ModelCluster) => cluster.pass(86_400)]) {
    const cluster = clusterWithApps([serviceOf('web')]);
    const previous = cluster.instances('web')[0]?.instance_id;
    cluster.becomesReady = ({ instance_id: id, service }) => service !== 'web' || id === previous;
    requestRotation(cluster);
    cluster.settle();
    end(cluster);
    cluster.settle();
    assert.deepEqual([currentIn(cluster), changeIn(cluster).outcome], ['2 3', 'failed']);
  }
});

test('if an app is written with the previous URL, the rotation fails while the server accepts both passwords', () => {
  const cluster = clusterWithApps([serviceOf('web')]);
  const record = serviceIn(cluster, 'web');
  const previous = cluster.instances('web')[0]?.instance_id;
  cluster.becomesReady = ({ instance_id: id, service }) => service !== 'web' || id === previous;
  requestRotation(cluster);
  cluster.settle();
  cluster.put('service', record);
  cluster.becomesReady = () => true;
  cluster.settle();
  assert.deepEqual([currentIn(cluster), changeIn(cluster).outcome], ['2 3', 'failed']);
});

/**
 * Starts a rollout of `web` to app:2 that stays unfinished, then a rotation. `settle` checks that no instance loses its
 * password.
 */
function rotatingDuringRollout(update: Service['update'] = {}) {
  const cluster = clusterWithApps([serviceOf('web', { replicas: 2, update })]);
  const previous = cluster.instances('web').map(({ instance_id: id }) => id);
  /** An instance keeps the URL with which it has started. */
  const urls = new Map<string, string | undefined>();
  const check = (): void => {
    for (const { instance_id: id, run } of cluster.assignments('web'))
      if (!urls.has(id)) urls.set(id, run?.secrets?.[0]?.version?.[0]);
    const running = cluster.instances('web').filter(({ state }) => state !== 'gone');
    if (currentIn(cluster).startsWith('4'))
      assert.deepEqual(new Set(running.map(({ instance_id: id }) => urls.get(id))), new Set(['3']));
  };
  const settle = () => cluster.settle(200, check);
  check();
  cluster.becomesReady = ({ instance_id: id, service }) => service !== 'web' || previous.includes(id);
  const web = serviceIn(cluster, 'web');
  cluster.put('service', { ...web, run: { ...web.run, image: 'app:2' } });
  settle();
  assert.ok(cluster.assignments('web').some(({ run }) => run?.image === 'app:2'));
  requestRotation(cluster);
  settle();
  assert.deepEqual([currentIn(cluster), changeIn(cluster).outcome], ['2 3', undefined]);
  return { cluster, settle };
}

test('a rotation during a rollout keeps the new image, and the previous password until no instance of either revision has it', () => {
  const { cluster, settle } = rotatingDuringRollout();
  cluster.becomesReady = () => true;
  settle();
  assert.deepEqual([currentIn(cluster), changeIn(cluster).outcome], ['4 3', 'done']);
  assert.deepEqual(
    cluster.assignments('web').map(({ run }) => run?.image),
    ['app:2', 'app:2'],
  );
});

test('if the rollout that a rotation meets fails or is rolled back, the server still accepts the previous password', () => {
  for (const update of [{ auto_rollback: false }, { auto_rollback: true }]) {
    const { cluster, settle } = rotatingDuringRollout(update);
    cluster.pass(86_400);
    settle();
    assert.deepEqual([currentIn(cluster), changeIn(cluster).outcome], ['2 3', 'failed']);
  }
});

test('the controller renews a grant only for a version that the grant names, and rotates no database that the server lacks', () => {
  const cluster = clusterWithApps([serviceOf('web', { run: { image: 'app:1', network: 'host' } })], true);
  const grant = cluster.tables.grants.get('web') ?? assert.fail();
  requestRotation(cluster, { stack: 'shop' });
  cluster.settle();
  assert.deepEqual([changeIn(cluster).outcome, currentIn(cluster)], ['failed', '1 1']);
  requestRotation(cluster);
  cluster.settle();
  assert.match(changeIn(cluster).problem ?? '', /the grant of web does not cover the new password/);
  assert.deepEqual([currentIn(cluster), cluster.tables.grants.get('web')], ['2 1', grant]);
  cluster.put('grant', { ...grant.record, next_versions: [versionOf(3)] });
  requestRotation(cluster);
  cluster.settle();
  assert.deepEqual(
    [changeIn(cluster).outcome, cluster.instances('web').map(({ state }) => state)],
    ['done', ['ready']],
  );
});

test('the result of an upgrade names the previous volume of each member', () => {
  assert.match(describePreviousData('main-data'), /^the volume main-data keeps/);
  assert.match(
    describePreviousData('main-data', 3),
    /^the volumes main-data, main-data.slot-1, main-data.slot-2 keep /,
  );
});

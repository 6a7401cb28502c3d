import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import type { JobRun, Service } from '#model/core/generated.ts';
import { cycleOf } from './dependencies.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

function twoNodes(): ModelCluster {
  const cluster = new ModelCluster();
  for (const id of ['a', 'b']) cluster.addNode(id);
  cluster.settle();
  return cluster;
}

function waitOf(cluster: ModelCluster, service: string): string | undefined {
  const blocked = cluster.status(service)?.blocked.find(({ reason }) => reason === 'waiting_for_dependency');
  return blocked?.message;
}

test('an instance starts only if all dependencies have a ready instance, and continues to run without them', () => {
  const cluster = twoNodes();
  cluster.becomesReady = (instance) => instance.service !== 'db' || cluster.nowMs > readyMs;
  const readyMs = cluster.nowMs + 20_000;
  cluster.put('service', serviceOf('web', { replicas: 2, after: ['db', 'iam'] }));
  cluster.settle();
  assert.deepEqual(cluster.instances('web'), []);
  assert.equal(waitOf(cluster, 'web'), 'waits for db: there is no such service; iam: there is no such service');
  cluster.put('service', serviceOf('iam'));
  cluster.put('service', serviceOf('db'));
  cluster.settle();
  assert.deepEqual(cluster.instances('web'), []);
  assert.equal(waitOf(cluster, 'web'), 'waits for db: it has no ready instance');
  cluster.pass(30);
  cluster.runAgents();
  cluster.settle();
  assert.equal(cluster.status('web')?.ready, 2);
  assert.equal(waitOf(cluster, 'web'), undefined);

  cluster.put('service', serviceOf('db', { replicas: 0 }));
  cluster.settle();
  assert.equal(cluster.status('web')?.ready, 2, 'what runs is not stopped');
  // If a dependency is missing, a rollout waits and stops nothing that it can't replace, even with stop-first.
  const update = { order: 'stop-first', max_unavailable: 2 } as const;
  const before = cluster.instances('web').map((instance) => instance.instance_id);
  cluster.put('service', serviceOf('web', { replicas: 2, after: ['db'], run: { image: 'app:2' }, update }));
  cluster.settle();
  assert.deepEqual(
    cluster.instances('web').map((instance) => instance.instance_id),
    before,
  );
  assert.match(waitOf(cluster, 'web') ?? '', /^waits for db/);
  cluster.put('service', serviceOf('db', { replicas: 1 }));
  cluster.settle();
  assert.ok(cluster.assignments('web').every(({ run }) => run?.image === 'app:2'));
});

test('after_started waits for the start of an app, and not for its readiness', () => {
  const cluster = twoNodes();
  cluster.becomesReady = ({ service }) => service !== 'db';
  cluster.put('service', serviceOf('db'));
  cluster.put('service', serviceOf('web', { after_started: ['db'] }));
  cluster.put('service', serviceOf('api', { after: ['db'] }));
  cluster.settle();
  assert.equal(waitOf(cluster, 'web'), 'waits for db: its app has not started');
  for (const record of cluster.instances('db')) cluster.put('instance', { ...record, started: true });
  cluster.settle();
  assert.deepEqual([cluster.status('web')?.ready, cluster.instances('api')], [1, []]);
});

test('a completed instance ends its rollout, lets dependent services start, and is replaced only by another revision', () => {
  const cluster = twoNodes();
  cluster.becomesReady = ({ service }) => service !== 'init';
  cluster.put('service', serviceOf('web', { after: ['init'] }));
  for (const restart of [0, 1]) {
    cluster.put('service', serviceOf('init', { restart, update: { min_ready_s: 60 } }));
    cluster.settle();
    const fresh = cluster.instances('init').filter(({ state }) => state === 'starting');
    for (const record of fresh) cluster.put('instance', { ...record, state: 'completed' });
    cluster.settle();
    const { completed, ready, rollout, updated } = cluster.status('init') ?? {};
    assert.deepEqual([ready, completed, updated, rollout?.state], [0, 1, 1, 'complete']);
    assert.deepEqual(
      cluster.instances('init').map(({ instance_id: id }) => id),
      fresh.map(({ instance_id: id }) => id),
    );
  }
  assert.equal(cluster.status('web')?.ready, 1);
});

test('ready instances of a dependency with a broken record count; without any, the status names the broken record', () => {
  const cluster = twoNodes();
  cluster.put('service', serviceOf('db'));
  cluster.settle();
  cluster.putText(cluster.key('service', 'db'), '{"replicas":"many"}');
  cluster.put('service', serviceOf('web', { after: ['db'] }));
  cluster.settle();
  assert.equal(cluster.status('web')?.ready, 1);
  cluster.putText(cluster.key('service', 'iam'), '{"replicas":"many"}');
  cluster.put('service', serviceOf('api', { after: ['iam'] }));
  cluster.settle();
  assert.equal(waitOf(cluster, 'api'), 'waits for iam: it has no ready instance, and its record is invalid');
});

test('an instance on a lost node does not count as ready for dependent services', () => {
  const cluster = twoNodes();
  cluster.put('service', serviceOf('db', { placement: { max_per_node: 1 } }));
  cluster.settle();
  const node = cluster.instances('db')[0]?.node_id ?? '';
  const other = cluster.tables.nodes.get(node === 'a' ? 'b' : 'a')?.record;
  assert.ok(other);
  cluster.put('node', { ...other, intent: 'cordoned' });
  cluster.die(node);
  cluster.put('service', serviceOf('web', { after: ['db'] }));
  cluster.settle();
  assert.deepEqual(cluster.instances('web'), []);
  assert.equal(waitOf(cluster, 'web'), 'waits for db: it has no ready instance');
});

test('a service that depends on a job waits until the last requested run has succeeded', () => {
  const cluster = twoNodes();
  const job: Service = { name: 'migrate', kind: 'job', ports: {}, protocol: 'tcp', run: { image: 'app:1' } };
  cluster.put('service', job);
  cluster.put('service', serviceOf('web', { after: ['migrate'] }));
  // The controller does not create the job's runs here: the test writes them.
  const reported = (...runs: Partial<JobRun>[]): string | undefined => {
    for (const [at, run] of runs.entries()) {
      const record: JobRun = {
        service: 'migrate',
        run_id: `r${at}`,
        trigger: 'operator',
        created_at: `2026-12-01T00:00:0${at}Z`,
        ...run,
      };
      cluster.put('job-run', record, 'migrate', record.run_id);
    }
    const { blocked } = cluster.plan();
    return blocked.find(({ reason, key }) => reason === 'waiting_for_dependency' && key.endsWith('/web'))?.message;
  };
  assert.equal(reported(), 'waits for migrate: the job has not run yet');
  assert.equal(reported({ state: 'running' }), 'waits for migrate: its run r0 has not ended yet');
  assert.equal(reported({ state: 'failed' }), 'waits for migrate: its last run, r0, failed');
  assert.equal(
    reported({ state: 'succeeded' }, { state: 'stopped' }),
    'waits for migrate: its last run, r1, was stopped',
  );
  assert.equal(reported({ state: 'failed' }, { state: 'succeeded' }), undefined);
});

test('services in a dependency cycle report it; services that only wait for them do not', () => {
  const cluster = twoNodes();
  cluster.put('service', serviceOf('a', { after: ['b'] }));
  cluster.put('service', serviceOf('b', { after: ['c'] }));
  cluster.put('service', serviceOf('c', { after: ['a'] }));
  cluster.put('service', serviceOf('web', { after: ['a'] }));
  cluster.settle();
  const reported = (service: string): unknown =>
    cluster.status(service)?.conditions.find(({ type }) => type === 'dependency_cycle')?.details?.['services'];
  assert.deepEqual(reported('a'), ['a', 'b', 'c', 'a']);
  assert.deepEqual(reported('c'), ['c', 'a', 'b', 'c']);
  assert.equal(reported('web'), undefined);
  assert.equal(waitOf(cluster, 'web'), 'waits for a: it has no ready instance');
  cluster.put('service', serviceOf('b'));
  cluster.settle();
  assert.equal(reported('a'), undefined);
  for (const service of ['a', 'b', 'c', 'web']) assert.equal(cluster.status(service)?.ready, 1, service);
});

test('a dependency cycle is found exactly if there is one, and the path is correct', async () => {
  const graph = fc.array(fc.uniqueArray(fc.nat(7), { maxLength: 3 }), { minLength: 8, maxLength: 8 });
  await fc.assert(
    fc.property(graph, (edges) => {
      const afterOf = (name: string): string[] => (edges[Number(name)] ?? []).map(String);
      for (let at = 0; at < edges.length; at++) {
        const reached = new Set<string>();
        const open = afterOf(String(at));
        for (let next = open.pop(); next !== undefined; next = open.pop()) {
          if (reached.has(next)) continue;
          reached.add(next);
          open.push(...afterOf(next));
        }
        const way = cycleOf(String(at), afterOf);
        assert.equal(way !== undefined, reached.has(String(at)));
        if (!way) continue;
        assert.equal(way[0], String(at));
        assert.equal(way.at(-1), String(at));
        for (let step = 1; step < way.length; step++)
          assert.ok(afterOf(way[step - 1] ?? '').includes(way[step] ?? ''), way.join());
      }
    }),
  );
});

/**
 * A cluster with a ready `db` and a `web` that depends on it. Later instances of `db` do not become ready by
 * themselves.
 */
function withDatabase(): ModelCluster {
  const cluster = twoNodes();
  cluster.put('service', serviceOf('db'));
  cluster.put('service', serviceOf('web', { after: ['db'] }));
  cluster.settle();
  cluster.becomesReady = ({ service }) => service !== 'db';
  return cluster;
}

/** Requests a run of a job that depends on `db`. Returns a function that checks whether it has begun. */
function requestMigration(cluster: ModelCluster): () => boolean {
  cluster.put('service', {
    name: 'migrate',
    kind: 'job',
    ports: {},
    protocol: 'tcp',
    after: ['db'],
    run: { image: 'web:2' },
  });
  cluster.put(
    'job-run',
    { service: 'migrate', run_id: 'r', trigger: 'operator', created_at: '2026-12-01T00:00:00Z' },
    'migrate',
    'r',
  );
  return () => cluster.tables.jobRuns.get('migrate')?.get('r')?.record.revision !== undefined;
}

for (const order of ['start-first', 'stop-first'] as const)
  test(`a job waits for the revision that its dependency rolls out with ${order}, even before its status has it`, () => {
    const cluster = withDatabase();
    cluster.put('service', serviceOf('db', { run: { image: 'db:2' }, update: { order } }));
    const hasBegun = requestMigration(cluster);
    cluster.settle();
    assert.equal(hasBegun(), false);
    cluster.becomesReady = () => true;
    cluster.runAgents();
    cluster.settle();
    assert.equal(hasBegun(), true);
  });

test('a service does not wait for the rollout of a dependency that still serves', () => {
  const cluster = withDatabase();
  cluster.put('service', serviceOf('db', { run: { image: 'db:2' } }));
  cluster.settle();
  cluster.put('service', serviceOf('web', { after: ['db'], replicas: 2, run: { image: 'web:2' } }));
  cluster.settle();
  assert.deepEqual(
    [cluster.status('db')?.rollout?.state, cluster.status('web')?.rollout?.state],
    ['progressing', 'complete'],
  );
});

for (const [state, update] of [
  ['paused', { paused: true }],
  ['failed', { deadline_s: 30 }],
  ['rolled_back', { deadline_s: 30, auto_rollback: true }],
] as const)
  test(`a dependency whose rollout is ${state} delays no job`, () => {
    const cluster = withDatabase();
    cluster.put('service', serviceOf('db', { run: { image: 'db:2' }, update }));
    const hasBegun = requestMigration(cluster);
    cluster.settle();
    cluster.pass(31);
    cluster.settle();
    assert.deepEqual([cluster.status('db')?.rollout?.state, hasBegun()], [state, true]);
  });

test('a service that waits for a job releases a port to the dependency of that job, but only if that has no other place', () => {
  const on = (port: number) => ({ publish: [{ host_port: port, port: 80 }] });
  const update = (volumes: { source: string; target: string }[], webPort: number) => {
    const cluster = new ModelCluster();
    cluster.addNode('a');
    cluster.put('service', serviceOf('db', { run: { image: 'db:1', volumes } }));
    cluster.put('service', serviceOf('web', { run: { image: 'web:1', ...on(8080) } }));
    cluster.settle();
    cluster.addNode('b');
    cluster.put('service', serviceOf('db', { run: { image: 'db:2', volumes, ...on(8080) } }));
    const hasBegun = requestMigration(cluster);
    cluster.put('service', serviceOf('web', { after: ['migrate'], run: { image: 'web:2', ...on(webPort) } }));
    let stopsEarly = false;
    cluster.settle(200, ({ reason }) => (stopsEarly ||= reason.includes('db needs its port')));
    return { db: cluster.assignments('db').map(({ node_id: node }) => node), stopsEarly, hasBegun: hasBegun() };
  };
  const data = [{ source: 'data', target: '/data' }];
  assert.deepEqual(update(data, 8081), { db: ['a'], stopsEarly: true, hasBegun: true });
  assert.deepEqual(update([], 8081), { db: ['b'], stopsEarly: false, hasBegun: true });
  assert.partialDeepStrictEqual(update(data, 8080), { stopsEarly: false, hasBegun: false });
});

/** Moves the port 8080 from three replicas of `web` to `db`. Returns the nodes on which `web` stops for that. */
function handOverPort(db: Partial<Service>, web: Partial<Service> = {}, nextWeb = web) {
  const on = (port: number) => ({ publish: [{ host_port: port, port: 80 }] });
  const cluster = new ModelCluster();
  for (const id of ['a', 'b', 'c']) cluster.addNode(id, { labels: { zone: id } });
  cluster.put('service', serviceOf('web', { replicas: 3, run: { image: 'web:1', ...on(8080) }, ...web }));
  cluster.settle();
  const nodeOfInstance = new Map(cluster.assignments('web').map((record) => [record.instance_id, record.node_id]));

  cluster.put('service', serviceOf('db', { run: { image: 'db:1', ...on(8080) }, ...db }));
  cluster.put(
    'service',
    serviceOf('web', { replicas: 3, after: ['db'], run: { image: 'web:2', ...on(8081) }, ...nextWeb }),
  );
  const stopped: unknown[] = [];
  cluster.settle(200, ({ key, reason }) => {
    if (reason.includes('db needs its port')) stopped.push(nodeOfInstance.get(key.split('/').at(-1) ?? ''));
  });
  return { stopped, db: cluster.assignments('db').map(({ node_id: node }) => node) };
}

test('only one replica stops for the port of a dependency, even if the disruption budget allows all', () => {
  assert.deepEqual(handOverPort({}, { update: { max_unavailable: 3 } }), { stopped: ['a'], db: ['a'] });
});

test('a service that no longer publishes any port releases it too, unless the user allows no unavailable replica', () => {
  const run = { image: 'web:2' };
  assert.deepEqual(handOverPort({}, {}, { run }), { stopped: ['a'], db: ['a'] });
  assert.deepEqual(handOverPort({}, {}, { run, update: { max_unavailable: 0 } }), { stopped: [], db: [] });
});

test('the replica that stops for the port of a dependency is on a node that can take it', () => {
  for (const node of ['a', 'b', 'c'])
    assert.deepEqual(handOverPort({ placement: { constraints: [`zone==${node}`] } }), { stopped: [node], db: [node] });
});

test('no replica stops for a dependency that lacks more than the port', () => {
  assert.deepEqual(handOverPort({ placement: { roles: ['missing'] } }), { stopped: [], db: [] });
});

// What the controller and the agent decide for a service with subsets.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { revisionOf } from '#model/apps/revision.ts';
import { calledName } from '#model/core/address.ts';
import type { Service } from '#model/core/generated.ts';
import { checkRules } from '#model/validation/rules.ts';
import { progressOf } from '#plan/apps/rollouts/progress.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { planAddresses } from '#plan/network/names/plan.ts';
import { networksInAddresses } from '#plan/network/policies/networks.ts';
import { withInstanceReport } from '#plan/reports/copy.ts';
import { planCallTargets } from './call-targets.ts';

const subsets = [
  { name: 'primary', port: 8008, path: '/primary' },
  { name: 'standby', port: 8008, path: '/replica' },
];
const plain = serviceOf('shop-db', {
  stack: 'shop',
  protocol: 'tcp',
  ports: { tcp: 5432 },
  extra_ports: [{ port: 8008 }],
  replicas: 2,
});
const db: Service = { ...plain, subsets };

function clusterWith(service: Service): ModelCluster {
  const cluster = new ModelCluster();
  for (const id of ['a', 'b']) cluster.addNode(id);
  cluster.put('service', service);
  cluster.settle();
  return cluster;
}

test('subsets are refused if a sidecar could not run their checks, or a slot could have no name', () => {
  const refused = (fields: Partial<Service>): string[] =>
    checkRules('service', { ...db, ...fields }).map(({ path }) => path);
  const send = { name: 'a', send: 'ROLE', expect: 'master' };
  assert.deepEqual([refused({}), refused({ subsets: [send] })], [[], []]);
  for (const check of [{ name: 'a' }, { name: 'a', send: 'ROLE' }, { ...send, path: '/' }, { ...send, port: 22 }])
    assert.deepEqual(refused({ subsets: [check] }), ['$.subsets[0]']);
  assert.deepEqual(refused({ subsets: [send], protocol: 'http', ports: { http: 80 } }), ['$.subsets[0]']);
  assert.deepEqual(refused({ subsets: [send, send] }), ['$.subsets[1].name']);
  assert.deepEqual(refused({ routes: [{ listen: 8008, port: 8008 }] }), ['$.routes[0].port']);
  const ports = Array.from({ length: 25 }, (_, at) => ({ port: 8008 + at }));
  assert.deepEqual(refused({ extra_ports: ports }), ['$.subsets']);
  assert.deepEqual(refused({ update: { canary: 1 } }), ['$.update.canary']);
  for (const fields of [
    { replicas: 17 },
    { mode: 'global' },
    { mesh_mode: 'none' },
    { kind: 'job' },
    { ports: {} },
  ] as const)
    assert.ok(refused(fields).includes('$.subsets'), JSON.stringify(fields));
});

test('each subset and slot gets an address for each port, and the service keeps its networks', () => {
  const cluster = new ModelCluster();
  cluster.put('cluster', {
    cluster_id: 'test',
    environment: 'test',
    created_at: '2026-01-01T00:00:00Z',
    uid: 'uid00000',
  });
  cluster.put('service', db);
  for (const action of planAddresses(cluster.snapshot())) cluster.apply(action);
  assert.deepEqual(planAddresses(cluster.snapshot()), []);
  const records = [...cluster.tables.addresses.values()].map(({ record }) => record);
  const hosts = ['', '.0', '.1', '.primary', '.standby'].map((part) => `shop-db${part}`);
  assert.deepEqual(records.map(calledName).sort(), hosts.flatMap((host) => [host, `${host}:8008`]).sort());
  assert.deepEqual([...networksInAddresses(records)], [['shop-db', ['shop_default']]]);
});

test('subsets are part of the revision: running instances do not get them, and leave the kernel', () => {
  assert.notEqual(revisionOf(db), revisionOf(plain));
  const cluster = clusterWith(plain);
  const ways = () =>
    cluster
      .assignments(db.name)
      .map((assignment) => [assignment.subsets, assignment.mesh.needs_sidecars, assignment.mesh.every_port]);
  cluster.put('service', { ...db, update: { paused: true } });
  cluster.settle();
  assert.deepEqual(
    ways(),
    [0, 1].map(() => [undefined, true, undefined]),
  );
  assert.deepEqual(cluster.status(db.name)?.conditions, []);
  cluster.put('service', db);
  cluster.settle();
  assert.deepEqual(
    ways(),
    [0, 1].map(() => [subsets, true, undefined]),
  );
});

test('while no instance is in the first subset, the service has a condition, and a wait does not end', () => {
  const cluster = clusterWith(db);
  const state = (subset?: string): unknown[] => {
    const [first = assert.fail()] = cluster.instances(db.name);
    const report = { state: 'ready', reported_at: '2026-01-01T00:00:00Z', ...(subset && { subset }) } as const;
    cluster.put('instance', withInstanceReport(first, report));
    cluster.settle();
    const status = cluster.status(db.name);
    const observed = { service: 1, status, instances: cluster.instances(db.name), unreadable: 0 };
    return [
      progressOf({ service: db.name, modRevision: 1 }, observed).state,
      ...(status?.conditions ?? []).map(({ type }) => type),
    ];
  };
  assert.deepEqual(state('standby'), ['waiting', 'subset_empty']);
  assert.deepEqual(state('primary'), ['done']);
  assert.deepEqual(state(), ['waiting', 'subset_empty']);
});

test('a rollout does not complete while the first subset is empty, which is unknown while an agent is lost', () => {
  const cluster = clusterWith(db);
  assert.equal(cluster.status(db.name)?.rollout?.state, 'progressing');
  cluster.addNode('c');
  cluster.die('a');
  cluster.settle();
  cluster.pass(20);
  cluster.settle();
  assert.ok(!cluster.status(db.name)?.conditions.some(({ type }) => type === 'subset_empty'));
});

test('new checks that leave the first subset empty for a minute are rolled back, unless the app has changed too, or it was empty before', () => {
  const typo = { ...db, subsets: [{ name: 'primary', port: 8008, path: '/primry' }] };
  const statesAfter = (next: Service, before = 'primary'): unknown[] => {
    const cluster = clusterWith(db);
    for (const subset of ['primary', before]) {
      cluster.put('instance', { ...(cluster.instances(db.name)[0] ?? assert.fail()), subset });
      cluster.settle();
    }
    cluster.pass(5);
    cluster.put('service', next);
    cluster.settle();
    const states = [35, 25].map((seconds) => {
      cluster.pass(seconds);
      cluster.settle();
      return cluster.status(db.name)?.rollout?.state;
    });
    return [...states, ...new Set(cluster.assignments(db.name).map((assignment) => assignment.subsets?.[0]?.path))];
  };
  assert.deepEqual(statesAfter(typo), ['progressing', 'rolled_back', '/primary']);
  const stays = ['progressing', 'progressing', '/primry'];
  assert.deepEqual(statesAfter({ ...typo, run: { image: 'app:2' } }), stays);
  assert.deepEqual(statesAfter({ ...typo, update: { auto_rollback: false } }), stays);
  assert.deepEqual(statesAfter(typo, 'standby'), stays);
});

test('while instances with subsets remain, their slots keep their names, and their calls keep the sidecars', () => {
  for (const next of [{ ...db, replicas: 0 }, plain]) {
    const cluster = clusterWith(db);
    cluster.put('cluster', {
      cluster_id: 'test',
      environment: 'test',
      created_at: '2026-01-01T00:00:00Z',
      uid: 'uid00000',
    });
    for (const id of ['a', 'b']) cluster.asleep.add(id);
    cluster.put('service', next);
    const state = (): unknown[] => {
      cluster.settle();
      for (const action of [...planAddresses(cluster.snapshot()), ...planCallTargets(cluster.tables)])
        cluster.apply(action);
      const names = [...cluster.tables.addresses.values()].flatMap(({ record }) =>
        record.released_at ? [] : calledName(record),
      );
      const sidecars = cluster.assignments(db.name).filter(({ mesh }) => mesh.needs_sidecars && !mesh.every_port);
      return [
        names.includes('shop-db.1:8008'),
        sidecars.length,
        cluster.tables.targets.get(db.name)?.record.spec?.subsets,
      ];
    };
    assert.deepEqual(state(), [true, 2, ['primary', 'standby']]);
    cluster.asleep.clear();
    assert.deepEqual(state(), [false, 0, next.subsets?.map(({ name }) => name)]);
  }
});

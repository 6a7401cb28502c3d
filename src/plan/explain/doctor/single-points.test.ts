import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Controller, Node } from '#model/core/generated.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import type { Voter } from '#plan/reboots/impact.ts';
import { singlePointsOf } from './single-points.ts';

const voter = (host: string, isHealthy = true): Voter => ({ hosts: [host], isHealthy });
const three = [voter('a'), voter('b'), voter('c')];
const spread = { replicas: 2, placement: { max_per_node: 1 } };

function putController(cluster: ModelCluster, id: string, host: string, more: Partial<Controller> = {}): void {
  const lists = { api: [`https://${host}:8443`], ca_ids: [], master_key_ids: [], endpoints: [], node_addresses: [] };
  cluster.put('controller', { controller_id: id, name: 'debian:7', version: '1', ...lists, ...more }, id);
}

function changeNode(cluster: ModelCluster, id: string, fields: Partial<Node>): void {
  cluster.put('node', { ...(cluster.node(id) ?? assert.fail()), ...fields });
}

function changeMeta(cluster: ModelCluster, fields: object): void {
  cluster.put('cluster', { ...(cluster.tables.meta?.record ?? assert.fail()), ...fields });
}

/** Has no single point of failure. */
function redundant(): ModelCluster {
  const cluster = new ModelCluster();
  changeMeta(cluster, { ingress: { trusted_proxies: ['192.0.2.1'] } });
  for (const id of ['a', 'b']) cluster.addNode(id, { roles: ['ingress'] });
  cluster.addNode('c', { roles: ['big'] });
  putController(cluster, 'c-1', '10.0.0.1');
  putController(cluster, 'c-2', '10.0.0.2');
  cluster.put('service', serviceOf('web', { ...spread, routes: [{ host: 'web.example' }] }));
  cluster.settle();
  return cluster;
}

const pointsOf = (cluster: ModelCluster, voters = three): string[] =>
  singlePointsOf(cluster.snapshot(), { value: voters }, []).map(({ message, part }) => `${part}: ${message}`);

test('with everything on two machines, the list is empty; jobs and stopped services are not in it', () => {
  const cluster = redundant();
  cluster.put('service', serviceOf('each', { mode: 'global' }));
  cluster.put('service', serviceOf('off', { stopped: true }));
  cluster.put('service', serviceOf('nightly', { kind: 'job' }));
  cluster.settle();
  assert.deepEqual(pointsOf(cluster), []);
});

test('the store is listed unless a healthy majority remains without any one machine', () => {
  const cluster = redundant();
  assert.deepEqual(pointsOf(cluster, [voter('a')]), ['store: the store has one member']);
  for (const [voters, text] of [
    [[voter('a'), voter('b')], 'a or b; healthy members: 2 of 2'],
    [[voter('a'), voter('b'), voter('c', false)], 'a or b; healthy members: 2 of 3'],
    [[voter('a'), voter('a'), voter('c')], 'a; healthy members: 3 of 3'],
  ] as const)
    assert.deepEqual(pointsOf(cluster, [...voters]), [`store: the store has no quorum without ${text}`]);
  assert.equal(pointsOf(cluster, [voter('a', false), voter('b', false)]).length, 1);
  assert.deepEqual(pointsOf(cluster, [...three, voter('d'), voter('e', false)]), []);
});

test('a controller on the same machine, without an API, or without trust in the store is no second one', () => {
  const distrust = { reason: 'store_foreign', message: 'another store' };
  for (const more of [{ api: ['https://10.0.0.1:9443'] }, { api: [] }, { distrust }]) {
    const cluster = redundant();
    putController(cluster, 'c-2', '10.0.0.2', more);
    assert.equal(cluster.tables.controllers.size, 2);
    assert.deepEqual(pointsOf(cluster), ['controllers: only one machine has a working controller']);
  }
});

test('a controller without the master key is no second one', () => {
  const cluster = redundant();
  const current = '0123456789abcdef';
  cluster.put('master-keys', { current });
  putController(cluster, 'c-1', '10.0.0.1', { master_key_ids: [current] });
  assert.deepEqual(pointsOf(cluster), ['controllers: only one machine has a working controller']);
});

test('a host name is listed while only one node has its certificate', () => {
  const row = (host: string, id: string, state: 'valid' | 'pending') => ({
    host,
    node_id: id,
    state,
    tls: 'acme' as const,
    problems: [],
  });
  const rows = [
    row('old', 'a', 'valid'),
    row('old', 'b', 'valid'),
    row('new', 'a', 'valid'),
    row('new', 'b', 'pending'),
  ];
  const [point, ...others] = singlePointsOf(redundant().snapshot(), { value: three }, rows);
  assert.deepEqual([point?.message, others], ['these host names have a certificate on one machine only: new (a)', []]);
});

test('a published port is listed, even with a load balancer for routes, unless only its machine reaches it', () => {
  const cluster = redundant();
  for (const [name, address] of Object.entries({ open: '0.0.0.0', local: '127.0.0.1' }))
    cluster.put(
      'service',
      serviceOf(name, { run: { image: 'app:1', publish: [{ address, host_port: 8080, port: 8080 }] } }),
    );
  assert.ok(pointsOf(cluster).includes('address: these services publish ports at the address of their machine: open'));
});

test('an ingress node counts only while it is alive and its Caddy works', () => {
  const faulty = (type: string, reason = type) => ({
    conditions: [{ type, reason, message: 'm', since: '2026-01-01T00:00:00Z' }],
  });
  const faults = [
    faulty('caddy_unreachable'),
    faulty('sidecar_down', 'crashed'),
    faulty('sidecar_problem', 'port_taken'),
  ];
  for (const fields of [{ roles: [] }, ...faults]) {
    const cluster = redundant();
    changeNode(cluster, 'b', fields);
    assert.deepEqual(pointsOf(cluster), ['ingress: only a serves routes']);
  }
  const cluster = redundant();
  cluster.die('b');
  cluster.addNode('new', { roles: ['ingress'] });
  assert.ok(pointsOf(cluster).includes('ingress: only a serves routes'));
});

test("the dashboard's host name needs two ingress nodes with a controller", () => {
  const cluster = redundant();
  changeMeta(cluster, { dashboard_host: 'cloud.example.com' });
  cluster.settle();
  assert.deepEqual(pointsOf(cluster), []);
  putController(cluster, 'c-2', '10.0.0.3');
  cluster.settle();
  assert.deepEqual(pointsOf(cluster), ['ingress: only a serves cloud.example.com']);
});

test('without a load balancer the address is listed, and without routes and ingress nodes nothing is', () => {
  const cluster = redundant();
  changeMeta(cluster, { ingress: undefined });
  assert.match(pointsOf(cluster).join(), /^address: no address moves[^,]*$/);
  for (const id of ['a', 'b']) changeNode(cluster, id, { roles: [] });
  assert.deepEqual(pointsOf(cluster), ['ingress: no node serves routes']);
  cluster.put('service', serviceOf('web', spread));
  assert.deepEqual(pointsOf(cluster), []);
});

test('a floating address counts once two machines can hold it', () => {
  const cluster = redundant();
  const address = '10.0.0.100';
  changeMeta(cluster, { ingress: undefined, floating_address: address });
  const since = '2026-12-01T00:00:00Z';
  changeNode(cluster, 'a', { floating: { address, state: 'holding', since } });
  changeNode(cluster, 'b', { floating: { address, state: 'waiting', since } });
  assert.deepEqual(pointsOf(cluster), [`address: only a can hold the floating address ${address}`]);
  changeNode(cluster, 'b', { floating: { address, state: 'standby', since } });
  assert.deepEqual(pointsOf(cluster), []);
  changeNode(cluster, 'b', {
    conditions: [{ type: 'floating_command_failed', reason: 'floating_command_failed', message: 'm', since }],
  });
  assert.deepEqual(pointsOf(cluster), [`address: only a can hold the floating address ${address}`]);
});

test('a floating address without a holder is listed, also without ingress nodes', () => {
  const cluster = redundant();
  const address = '10.0.0.100';
  changeMeta(cluster, { floating_address: address });
  for (const fields of [
    { floating: { address, state: 'moving', since: '2026-12-01T00:00:00Z' } } as const,
    { roles: [] },
  ]) {
    for (const id of ['a', 'b']) changeNode(cluster, id, fields);
    assert.match(pointsOf(cluster).join(), /address: no node reports that it holds/);
  }
});

test('services are listed by their ready instances, and those with volumes only as data', () => {
  const cluster = redundant();
  const onBig = { placement: { roles: ['big'] } };
  const runWith = (source: string) => ({ run: { image: 'app:1', volumes: [{ source, target: '/data' }] } });
  cluster.becomesReady = ({ service }) => service !== 'broken';
  cluster.put('service', serviceOf('one', onBig));
  cluster.put('service', serviceOf('together', { ...onBig, replicas: 2 }));
  cluster.put('service', serviceOf('broken', spread));
  cluster.put('service', serviceOf('db', { ...onBig, ...runWith('db') }));
  cluster.put('service', serviceOf('migration'));
  cluster.settle();
  for (const instance of cluster.instances('migration')) cluster.put('instance', { ...instance, state: 'completed' });
  assert.deepEqual(pointsOf(cluster), [
    'replicas: these services have no ready instance on a second machine: broken (not ready), one (c), together (c)',
    'data: these services have volumes that exist on one machine only: db (c)',
  ]);
  cluster.put('service', serviceOf('db', spread));
  cluster.settle();
  assert.doesNotMatch(pointsOf(cluster).join(), /data:/);
});

test('the services of a clone are not listed', () => {
  const cluster = redundant();
  cluster.put('stack', { stack: 'staging', clone: { of: 'shop' } }, 'staging');
  cluster.put('service', serviceOf('staging-web', { stack: 'staging' }));
  assert.deepEqual(pointsOf(cluster), []);
});

test('two nodes on one machine are one machine', () => {
  const cluster = redundant();
  for (const id of ['a', 'b', 'c']) changeNode(cluster, id, { machine_id: 'same' });
  assert.match(pointsOf(cluster).join('\n'), /^ingress: .*\nreplicas: .*web \(\w, \w\)$/);
});

test('what could not be read is listed as not checked', () => {
  const cluster = redundant();
  const messagesOf = (...input: Parameters<typeof singlePointsOf>): string =>
    singlePointsOf(...input).reduce((all, point) => all + point.message, '');
  assert.equal(
    messagesOf(cluster.snapshot(), { unknown: 'no response', next: 'retry' }, []),
    'not checked: no response',
  );
  assert.match(
    messagesOf({ ...cluster.snapshot(), isPartial: true }, { value: three }, []),
    /^not checked: your roles/,
  );
  assert.match(
    messagesOf({ ...cluster.snapshot(), storeFull: true }, { value: three }, []),
    /^not checked: the store is full/,
  );
  cluster.putText(cluster.key('service', 'web'), '{');
  assert.match(pointsOf(cluster).join(), /^records: not checked: .*services\/web is invalid$/);
});

test('replicated data is listed unless a ready majority remains without any one machine', () => {
  const cluster = redundant();
  const run = { image: 'db:1', volumes: [{ source: 'data', target: '/data', per_slot: true, replicated: true }] };
  cluster.put(
    'service',
    serviceOf('db', { replicas: 3, placement: { max_per_node: 1 }, subsets: [{ name: 'primary', path: '/' }], run }),
  );
  cluster.settle();
  assert.deepEqual(pointsOf(cluster), ['data: db would have no majority of its members; ready: 1 of 3']);
  cluster.put('instance', { ...(cluster.instances('db')[0] ?? assert.fail()), subset: 'primary' });
  cluster.settle();
  assert.deepEqual(pointsOf(cluster), []);
  const noted = (note: string): string[] => {
    for (const instance of cluster.instances('db')) cluster.put('instance', { ...instance, health_note: note });
    cluster.settle();
    return pointsOf(cluster);
  };
  assert.deepEqual(noted('accepts writes; warning: it is paused'), ['data: db: its health check warns: it is paused']);
  assert.deepEqual(noted('accepts writes'), []);
  cluster.die('c');
  assert.deepEqual(pointsOf(cluster), ['data: db would have no majority of its members; ready: 2 of 3']);
  assert.match(singlePointsOf(cluster.snapshot(), { value: three }, [])[0]?.advice ?? '', /^bring back c\. /);
});

test('while a machine is off, the advice is to bring it back', () => {
  const cluster = redundant();
  const { node_id: off } = cluster.instances('web')[0] ?? assert.fail();
  cluster.die(off);
  const points = singlePointsOf(cluster.snapshot(), { value: ['a', 'b', 'c'].map((id) => voter(id, id !== off)) }, []);
  const advice = points.flatMap((point) =>
    point.part === 'ingress' ? [] : `${point.part}: ${point.advice.split(';')[0]}`,
  );
  assert.deepEqual(advice, [`store: bring back ${off}`, `replicas: bring back ${off}`]);
});

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { InstanceReport, NodeReport, OrderReport, ServiceInstance } from '#model/core/generated.ts';
import { reportedKeyOf } from '#model/core/keys.ts';
import { reasonFields, reasonOf } from '#model/explain/reasons.ts';
import { timestamp } from '#model/core/time.ts';
import { clusterId, ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

/** A cluster with an instance of `web` on node `a` that its agent has not reported yet. */
function begin(): { cluster: ModelCluster; id: string; instance: () => ServiceInstance } {
  const cluster = new ModelCluster();
  cluster.addNode('a');
  cluster.asleep.add('a');
  cluster.put('service', serviceOf('web'));
  cluster.settle();
  const [{ instance_id: id } = assert.fail()] = cluster.instances('web');
  return { cluster, id, instance: () => cluster.instances('web')[0] ?? assert.fail() };
}

function report(
  cluster: ModelCluster,
  id: string,
  state: InstanceReport['state'],
  more: Partial<InstanceReport> = {},
  node = 'a',
): void {
  cluster.put('instance-report', { state, reported_at: timestamp(cluster.nowMs), ...more }, node, 'web', id);
}

function confirm(cluster: ModelCluster, more: Partial<NodeReport> = {}, node = 'a'): void {
  cluster.put('node-report', { last_heartbeat: timestamp(cluster.nowMs), ...more }, node);
}

const copied = (cluster: ModelCluster): string[] =>
  cluster.copyReports().map(({ key }) => key.split('/').slice(3).join('/'));

describe('reports of instances', () => {
  test('count after the node has confirmed them in its session', () => {
    const { cluster, id, instance } = begin();
    report(cluster, id, 'ready', { container_id: 'c1' });
    assert.deepEqual(copied(cluster), []);
    confirm(cluster);
    assert.deepEqual(copied(cluster), ['nodes/a', `instances/web/${id}`]);
    assert.deepEqual(
      [instance().state, instance().container_id, instance().last_heartbeat],
      ['ready', 'c1', timestamp(cluster.nowMs)],
    );
    assert.deepEqual(copied(cluster), [], 'unchanged records are not written');
  });

  test("give a container's address only if it lies in the range of the node, and only for as long as they name it", () => {
    const { cluster, id, instance } = begin();
    for (const [address, node] of Object.entries({ '10.208.0.0': 'a', '10.208.64.0': 'b' }))
      cluster.put('container-range', { address, range: `${address}/18`, node_id: node }, address);
    confirm(cluster);
    const after = (address?: string): unknown[] => {
      report(cluster, id, 'ready', address === undefined ? {} : { container_address: address });
      cluster.copyReports();
      return [instance().container_address, instance().container_port];
    };
    for (const refused of ['10.208.64.2', '10.0.0.1', undefined]) {
      assert.deepEqual(after('10.208.63.2'), ['10.208.63.2', 8080]);
      assert.deepEqual(after(refused), [undefined, undefined]);
    }
  });

  test('wait until the controller has recorded what a new registration grants', () => {
    const { cluster } = begin();
    const direct = { name: 'web', protocol: 'tcp', ports: { tcp: 22 }, mesh_mode: 'none' } as const;
    const written = {
      service: 'web',
      instance_id: 'own',
      node_id: 'a',
      ip: '10.0.0.1',
      port: 22,
      state: 'starting',
    } as const;
    cluster.put('service', direct);
    cluster.put('instance', written);
    cluster.settle();
    report(cluster, 'own', 'ready');
    confirm(cluster);
    cluster.put('instance', written);
    // After a copy, the instance would seem to be newer than this change of a deployer.
    cluster.put('service', { ...direct, mesh_mode: 'agent' });
    cluster.copyReports();
    cluster.settle();
    cluster.copyReports();
    const own = cluster.instances('web').find(({ instance_id: id }) => id === 'own');
    assert.deepEqual([own?.granted_for, own?.state], ['none', 'ready']);
  });

  test('of a lost node stay without effect until its agent has checked them again', () => {
    const { cluster, id, instance } = begin();
    report(cluster, id, 'ready');
    confirm(cluster);
    cluster.settle();
    cluster.copyReports();
    cluster.die('a');
    cluster.pass(5);
    for (const action of cluster.plan().actions) cluster.apply(action);
    assert.deepEqual([instance().state, instance().reason_code], ['unhealthy', 'node_lost']);
    cluster.live('a');
    assert.deepEqual(copied(cluster), []);
    confirm(cluster);
    cluster.copyReports();
    assert.deepEqual([instance().state, instance().reason_code], ['ready', undefined]);
  });

  test('change only the observed fields of an instance that is assigned to the node', () => {
    const { cluster, id, instance } = begin();
    cluster.addNode('b');
    const before = instance();
    for (const node of ['a', 'b']) {
      const foreign = { desired: 'stopped', node_id: 'b', port: 1, revision: 'ffffffffffffffff', pinned: true };
      report(cluster, id, 'unhealthy', foreign as object, node);
      confirm(cluster, { roles: ['ingress'], labels: { zone: 'x' }, state: 'failed' } as object, node);
    }
    cluster.copyReports();
    assert.deepEqual(instance(), { ...before, state: 'unhealthy', last_heartbeat: timestamp(cluster.nowMs) });
    assert.deepEqual(
      [cluster.node('b')?.roles, cluster.node('b')?.labels, cluster.node('b')?.state],
      [undefined, undefined, undefined],
    );
    assert.equal(cluster.tables.reports.get('b')?.instances.size, 0, 'the report about a foreign instance is deleted');
  });

  test('never take a state back, except between ready and unhealthy', () => {
    const { cluster, id, instance } = begin();
    confirm(cluster);
    const states: [InstanceReport['state'], ServiceInstance['state']][] = [
      ['unhealthy', 'unhealthy'],
      ['starting', 'unhealthy'],
      ['ready', 'ready'],
      ['starting', 'ready'],
      ['unhealthy', 'unhealthy'],
      ['draining', 'draining'],
      ['ready', 'draining'],
      ['gone', 'gone'],
      ['ready', 'gone'],
    ];
    for (const [reported, expected] of states) {
      report(cluster, id, reported, reasonFields(reasonOf('exited')));
      cluster.copyReports();
      assert.equal(instance().state, expected, reported);
    }
  });

  test('are deleted with the instance, and all reports with the node', () => {
    const { cluster, id } = begin();
    report(cluster, id, 'ready');
    confirm(cluster);
    cluster.put(
      'job-run',
      { service: 'web', run_id: 'r', trigger: 'operator', created_at: timestamp(cluster.nowMs) },
      'web',
      'r',
    );
    const outputs = ['r', 'deleted'].map((run) => reportedKeyOf(clusterId, 'a', 'job-output', 'web', run, '0'));
    const others = [cluster.key('tls-report', 'a'), cluster.key('calls', 'a')];
    cluster.put('tls-report', { node_id: 'a', hosts: [] }, 'a');
    for (const key of [...outputs, cluster.key('calls', 'a')]) cluster.putText(key, '{}');
    cluster.copyReports();
    assert.deepEqual(
      outputs.map((key) => cluster.store.has(key)),
      [true, false],
    );
    cluster.delete(cluster.key('instance', 'web', id));
    cluster.delete(cluster.key('assignment', 'a', 'web', id));
    cluster.copyReports();
    assert.equal(cluster.store.has(cluster.key('instance-report', 'a', 'web', id)), false);
    assert.ok(others.every((key) => cluster.store.has(key)));
    cluster.delete(cluster.key('node', 'a'));
    cluster.copyReports();
    assert.equal(cluster.tables.reports.size, 0);
    assert.ok(others.every((key) => !cluster.store.has(key)));
  });
});

describe('the report of a node', () => {
  test('sets host name and capacity once, replaces the rest, and takes nothing that another node has', () => {
    const cluster = new ModelCluster();
    cluster.put('node', { node_id: 'a', ip: '10.0.0.1', app_addr: '10.0.0.1' });
    cluster.put('node', { node_id: 'b', ip: '10.0.0.2', machine_id: 'other' });
    cluster.live('a');
    const full = { type: 'disk_full', reason: 'disk_full', message: 'm', since: timestamp(cluster.nowMs) };
    const capacity = { cpu_millicores: 4000 };
    const own = { drivers: ['docker' as const], trusted_cas: ['ca'], ingress_revision: 3 };
    confirm(cluster, {
      machine_id: 'm',
      hostname: 'h',
      capacity,
      conditions: [full, { ...full, type: 'node_lost' }],
      ...own,
    });
    cluster.copyReports();
    const last_heartbeat = timestamp(cluster.nowMs);
    const first = {
      node_id: 'a',
      ip: '10.0.0.1',
      app_addr: '10.0.0.1',
      machine_id: 'm',
      hostname: 'h',
      capacity,
      last_heartbeat,
    };
    assert.deepEqual(cluster.node('a'), { ...first, ...own, conditions: [full] });
    confirm(cluster, { machine_id: 'other', hostname: 'other', capacity: {} });
    cluster.copyReports();
    assert.deepEqual(cluster.node('a'), first);
    confirm(cluster, { machine_id: 'new', api_port: 9102, moved: { from: '10.0.0.1', to: '10.0.0.7' } });
    cluster.copyReports({ connections: new Map([['a', { host: '10.0.0.7', port: 9102, isThere: true }]]) });
    const { app_addr, ip, machine_id } = cluster.node('a') ?? {};
    assert.deepEqual([app_addr, ip, machine_id], ['10.0.0.7', '10.0.0.7', 'new']);
  });

  test('has a heartbeat that is copied to the node and its instances every five minutes', () => {
    const { cluster, id } = begin();
    report(cluster, id, 'ready');
    confirm(cluster);
    cluster.copyReports();
    const writes: string[][] = [];
    for (let at = 0; at < 20; at++) {
      cluster.pass(30);
      confirm(cluster);
      writes.push(copied(cluster));
    }
    const expected = ['nodes/a', `instances/web/${id}`];
    assert.deepEqual(
      writes.filter((keys) => keys.length > 0),
      [expected, expected],
    );
  });
});

test('the report of an order is copied only for its node and step, never after the end of the step, and is deleted with the order', () => {
  const { cluster } = begin();
  cluster.addNode('b');
  const key = cluster.key('volume-order', 'a', 'o');
  cluster.put(
    'volume-order',
    { node_id: 'a', order_id: 'o', owner: 'move/x', task: 'send', step: 'copy', volumes: [] },
    'a',
    'o',
  );
  const isCopied = (status: OrderReport['status'], node = 'a'): boolean => {
    cluster.put('order-report', { node_id: node, order_id: 'o', status }, node, 'o');
    confirm(cluster, {}, node);
    return cluster.copyReports().some((action) => action.key === key);
  };
  const done = { step: 'copy', state: 'done' } as const;
  const large = { ...done, padding: 'x'.repeat(20_000) };
  assert.deepEqual([isCopied(done, 'b'), isCopied({ ...done, step: 'final' }), isCopied(large)], [false, false, false]);
  assert.deepEqual(
    [isCopied({ ...done, state: 'running' }), isCopied(done), isCopied({ ...done, state: 'failed' })],
    [true, true, false],
  );
  cluster.delete(key);
  cluster.copyReports();
  assert.equal(cluster.store.has(cluster.key('order-report', 'a', 'o')), false);
});

test('a node states its architecture once, and its system and devices as they change', () => {
  const { cluster } = begin();
  const after = (more: Partial<NodeReport>): unknown[] => {
    confirm(cluster, more);
    cluster.copyReports();
    const { arch, devices, system } = cluster.node('a') ?? {};
    return [arch, system, devices];
  };
  assert.deepEqual(after({ arch: 'arm64', system: 'debian 12', devices: ['/dev/kvm'] }), [
    'arm64',
    'debian 12',
    ['/dev/kvm'],
  ]);
  assert.deepEqual(after({ arch: 'amd64', system: 'debian 13' }), ['arm64', 'debian 13', undefined]);
});

test('the record of a node has its unusable routes and certificates while it reports them, and no unknown field', () => {
  const { cluster } = begin();
  const after = (caddy: NonNullable<NodeReport['caddy']>): unknown => {
    confirm(cluster, { caddy });
    cluster.copyReports();
    return cluster.node('a')?.caddy;
  };
  const healthy = { listen: [':443'], features: [] };
  const expired = { host: 'shop.example', problem: 'it has expired' };
  // A new field of the schema fails the compilation here.
  const faulty: Required<NonNullable<NodeReport['caddy']>> = {
    ...healthy,
    unusable_certificates: [expired],
    unusable_routes: ['shop'],
  };
  assert.deepEqual(after(faulty), faulty);
  assert.deepEqual(after(healthy), healthy);

  const unknown = { padding: 'x' };
  assert.deepEqual(after({ ...faulty, ...unknown, unusable_certificates: [{ ...expired, ...unknown }] }), faulty);
});

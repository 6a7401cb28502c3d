import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ServiceAddress, ServiceInstance } from '#model/core/generated.ts';
import { withInstanceReport } from '#plan/reports/copy.ts';
import { clusterId, ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { planAddresses } from './plan.ts';

const instance: ServiceInstance = {
  instance_id: 'mq-0',
  service: 'shop-mq',
  node_id: 'n',
  ip: '10.0.0.1',
  port: 20_000,
  state: 'ready',
};
const portsFrom = (first: number): number[] => Array.from({ length: 64 }, (_, at) => first + at);

function clusterWith(range = '10.211.0.0/16'): ModelCluster {
  const cluster = new ModelCluster();
  cluster.put('cluster', {
    cluster_id: clusterId,
    environment: 'test',
    created_at: '2026-01-01T00:00:00Z',
    service_range: range,
  });
  cluster.put('service', serviceOf('shop-mq', { stack: 'shop' }));
  return cluster;
}

/** All address records after the instance has reported these ports. */
function addressesAfter(cluster: ModelCluster, ports: number[], service = 'shop-mq'): ServiceAddress[] {
  cluster.put('instance', { ...instance, service, listening_ports: ports });
  for (const action of planAddresses(cluster.snapshot())) assert.ok(cluster.apply(action));
  assert.deepEqual(planAddresses(cluster.snapshot()), []);
  return [...cluster.tables.addresses.values()]
    .map(({ record }) => record)
    .filter((address) => address.service === service);
}

test('in a stack, each declared and each reported port gets an address; elsewhere a report changes nothing', () => {
  const cluster = clusterWith();
  cluster.put('service', serviceOf('other'));
  const before = cluster.tables.nameChanges;
  cluster.put('instance', { ...instance, listening_ports: [5672] });
  assert.ok(cluster.tables.nameChanges > before, 'the controller must not wait for its next full pass');
  const described = (all: ServiceAddress[]): unknown[] => all.map(({ every_port: isExact, port }) => port ?? isExact);
  assert.deepEqual(new Set(described(addressesAfter(cluster, [5672]))), new Set([true, 5672, 8080]));
  assert.deepEqual(described(addressesAfter(cluster, [5672], 'other')), [undefined]);
});

test('ever new ports take a limited number of addresses, and the known ports keep theirs', () => {
  const cluster = clusterWith();
  addressesAfter(cluster, [5672]);
  for (let round = 0; round < 5; round++) addressesAfter(cluster, portsFrom(30_000 + 64 * round));
  const addresses = addressesAfter(cluster, [5672]);
  assert.equal(addresses.length, 128);
  assert.ok(addresses.some(({ port, released_at: released }) => port === 5672 && released === undefined));
});

test('reported ports leave half of the range to services', () => {
  const cluster = clusterWith('10.211.0.0/25');
  addressesAfter(cluster, [5672]);
  assert.equal(addressesAfter(cluster, portsFrom(30_000)).length, 62);
});

const hasPort = (addresses: ServiceAddress[]): boolean => addresses.some(({ port }) => port === 5672);

test('the ports that a stack reports beyond its share take no address from the ports of another', () => {
  const cluster = clusterWith('10.211.0.0/22');
  for (let at = 0; at < 10; at++) {
    cluster.put('service', serviceOf(`greedy-${at}`, { stack: 'greedy' }));
    addressesAfter(cluster, portsFrom(30_000), `greedy-${at}`);
  }
  assert.ok(hasPort(addressesAfter(cluster, [5672])));
});

test('the addresses that a stack has released take none from the ports of another', () => {
  const cluster = clusterWith('10.211.0.0/22');
  for (let round = 0; round < 6; round++) {
    const upstreams = portsFrom(0).map((at) => ({ service: `missing-${round}-${at}` }));
    for (const name of ['a', 'b']) {
      const own = upstreams.map(({ service }) => ({ service: `${service}-${name}` }));
      cluster.put('service', serviceOf(`greedy-${name}`, { stack: 'greedy', upstreams: own }));
    }
    for (let pass = 0; pass < 3; pass++) for (const action of planAddresses(cluster.snapshot())) cluster.apply(action);
  }
  assert.ok(hasPort(addressesAfter(cluster, [5672])));
});

test('reports only add ports to an instance, up to a limit', () => {
  const report = (record: ServiceInstance, ports: number[]): ServiceInstance =>
    withInstanceReport(record, { state: 'ready', reported_at: '2026-01-01T00:00:00Z', listening_ports: ports });
  const two = report(report(instance, [80]), [22]);
  assert.deepEqual(two.listening_ports, [80, 22]);
  assert.equal(report(two, []), two);
  const full = report(two, portsFrom(1000));
  assert.equal(report(full, portsFrom(2000)), full);
});

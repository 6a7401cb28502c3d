import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Node, NodeReport } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import type { AddressFacts } from './stated-address.ts';

const own = '10.0.0.1';
const other = '10.0.0.2';
const store = '10.0.0.3';
const controller = '10.0.0.4';
const free = '10.0.0.7';
const port = 9102;

/** Node `a` with these fields, beside another node and a controller. */
function begin(fields: Partial<Node> = {}): ModelCluster {
  const cluster = new ModelCluster();
  cluster.put('node', { node_id: 'a', ip: own, ...fields });
  cluster.put('node', { node_id: 'b', ip: `::ffff:${other}` });
  const api = [`https://${controller}:9443`, 'https://172.17.0.1:9443'];
  cluster.put(
    'controller',
    { controller_id: 'c', api, master_key_ids: [], endpoints: [], node_addresses: [], ca_ids: [], version: '1' },
    'c',
  );
  cluster.put('container-range', { address: '10.208.0.0', range: '10.208.0.0/18', node_id: 'b' }, '10.208.0.0');
  cluster.live('a');
  return cluster;
}

/** Reports for `a`, with the result of a connection. Returns its address, and the cause of a refusal. */
function state(
  cluster: ModelCluster,
  report: Partial<NodeReport>,
  host?: string,
  isThere = true,
): [string | undefined, unknown] {
  cluster.put('node-report', { last_heartbeat: timestamp(cluster.nowMs), api_port: port, ...report }, 'a');
  const connections: AddressFacts['connections'] = new Map(host === undefined ? [] : [['a', { host, port, isThere }]]);
  cluster.copyReports({
    storeEndpoints: [`https://${store}:2379`, 'https://[fd00::3]:2379'],
    ownAddresses: ['10.9.0.1'],
    connections,
  });
  const { conditions = [], ip } = cluster.node('a') ?? {};
  return [ip, conditions.find(({ type }) => type === 'address_refused')?.details?.['cause']];
}

const move = (to: string): Partial<NodeReport> => ({ moved: { from: own, to } });

test('a node moves to no special address and to none of others, in any spelling, even if it answers there', () => {
  const refused: [to: string, normal: string, cause: string][] = [
    ['127.0.0.1', '127.0.0.1', 'not_unicast'],
    ['::ffff:7f00:1', '127.0.0.1', 'not_unicast'],
    ['::ffff:0.0.0.0', '0.0.0.0', 'not_unicast'],
    ['169.254.169.254', '169.254.169.254', 'not_unicast'],
    ['ff02::1', 'ff02::1', 'not_unicast'],
    ['10.211.0.9', '10.211.0.9', 'service_range'],
    ['::ffff:10.210.3.1', '10.210.3.1', 'container_range'],
    ['10.208.3.1', '10.208.3.1', 'container_range'],
    ['172.17.0.2', '172.17.0.2', 'container_range'],
    [other, other, 'other_node'],
    ['::FFFF:a00:2', other, 'other_node'],
    [`::ffff:${store}`, store, 'server'],
    ['FD00:0::0003', 'fd00::3', 'server'],
    [controller, controller, 'server'],
    ['10.9.0.1', '10.9.0.1', 'server'],
  ];
  for (const [to, normal, cause] of refused) assert.deepEqual(state(begin(), move(to), normal), [own, cause], to);
  assert.deepEqual(state(begin(), move(`::ffff:${free}`), free), [free, undefined]);
});

test('a node in a WireGuard mesh keeps its address, even if it answers at another', () => {
  const cluster = begin();
  cluster.put('cluster', { ...(cluster.tables.meta?.record ?? assert.fail()), network: 'wireguard' });
  assert.deepEqual(state(cluster, move(free), free), [own, 'assigned']);
});

test('a node moves only after a connection to that address and port has shown it there', () => {
  const cluster = begin();
  assert.deepEqual(state(cluster, move(free)), [own, undefined]);
  assert.deepEqual(state(cluster, move(free), '10.0.0.8'), [own, undefined]);
  assert.deepEqual(state(cluster, { ...move(free), api_port: 1 }, free), [own, undefined]);
  assert.deepEqual(state(cluster, move(free), free, false), [own, 'not_there']);
  assert.deepEqual(state(cluster, move(free)), [own, 'not_there'], 'another controller has no result yet');
  assert.deepEqual(state(cluster, {}), [own, undefined]);
  cluster.put('node-report', { last_heartbeat: timestamp(cluster.nowMs), ...move(free) }, 'a');
  cluster.copyReports();
  assert.equal(cluster.node('a')?.conditions?.[0]?.details?.['cause'], 'no_api');
  assert.deepEqual(state(cluster, move(free), free), [free, undefined]);
});

test('a network of containers with a node of the cluster is a network of machines', () => {
  assert.deepEqual(
    state(begin({ ip: '10.210.0.1' }), { moved: { from: '10.210.0.1', to: '10.210.0.2' } }, '10.210.0.2'),
    ['10.210.0.2', undefined],
  );
});

test('the address of a new node counts if it joined from there or answers there, and is not that of another node', () => {
  const cases: [ip: string, from: string, isThere: boolean, cause: string | undefined][] = [
    [free, free, false, undefined],
    [free, '10.0.0.8', true, undefined],
    [free, '10.0.0.8', false, 'not_there'],
    [other, other, true, 'other_node'],
    ['172.17.0.2', '172.17.0.2', true, 'container_range'],
    [store, store, false, undefined],
    [controller, '127.0.0.1', true, undefined],
    [controller, '127.0.0.1', false, 'not_there'],
    [controller, free, true, 'server'],
  ];
  for (const [ip, from, isThere, cause] of cases) {
    const cluster = begin({ ip, joined_from: from });
    assert.deepEqual(state(cluster, {}, ip, isThere), [ip, cause], `${ip} from ${from}`);
    assert.equal(cluster.node('a')?.joined_from, cause && from);
  }
});

test('an address that is not verified keeps no other node from it', () => {
  const cluster = begin();
  cluster.put('node', { node_id: 'squatter', ip: free, joined_from: '10.0.0.8' });
  assert.deepEqual(state(cluster, move(free), free), [free, undefined]);
});

test('a node gets no instances until its address is verified', () => {
  const cluster = begin({ joined_from: free });
  cluster.put('service', serviceOf('web'));
  cluster.settle();
  assert.equal(cluster.instances('web').length, 0);
  state(cluster, {}, own);
  cluster.settle();
  assert.equal(cluster.instances('web').length, 1);
});

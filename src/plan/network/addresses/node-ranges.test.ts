import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterMeta } from '#model/core/generated.ts';
import { validateRecord } from '#model/validation/validate.ts';
import { parseSubnet } from '#plan/core/subnet.ts';
import { ModelCluster } from '#plan/loops/cluster/testing/model-cluster.ts';
import { planRanges } from './node-ranges.ts';
import { containerRangesOf, type RangeFacts } from './routed-containers.ts';

/** Applies plans until none has an action, and returns the ranges by node. */
function settle(cluster: ModelCluster): Record<string, string> {
  for (let plans = 0; planRanges(cluster.tables).length > 0; plans++) {
    assert.ok(plans < 3, 'the plans end');
    for (const action of planRanges(cluster.tables)) cluster.apply(action);
  }
  const all = [...cluster.tables.ranges.values()].map(({ record }) => [record.node_id, record.range] as const);
  assert.equal(new Map(all).size, all.length, 'no node has two');
  return Object.fromEntries(all);
}

function change(cluster: ModelCluster, fields: Partial<ClusterMeta>): void {
  cluster.put('cluster', { ...(cluster.tables.meta?.record ?? assert.fail()), ...fields });
}

test('by default 52 nodes get a range, none in the pool, among virtual addresses or in the mesh; the next gets that of a deleted node', () => {
  const cluster = new ModelCluster();
  for (let at = 0; at < 53; at++) cluster.addNode(`n${at}`);
  const ranges = settle(cluster);
  assert.deepEqual(
    [ranges['n0'], ranges['n1'], ranges['n8'], ranges['n52']],
    ['10.208.0.0/18', '10.208.64.0/18', '10.213.0.0/18', undefined],
  );
  assert.equal(new Set(Object.values(ranges)).size, 52);
  cluster.delete(cluster.key('node', 'n1'));
  const { n1: freed, ...rest } = ranges;
  assert.deepEqual(settle(cluster), { ...rest, n52: freed });
});

test("no new range has a node's address, and an address that a node states later takes none away", () => {
  const cluster = new ModelCluster();
  cluster.addNode('a', { ip: '10.208.0.7', source_ip: '::ffff:10.208.64.7' });
  assert.deepEqual(settle(cluster), { a: '10.208.128.0/18' });
  cluster.addNode('b', { ip: '10.208.128.9', joined_from: '192.0.2.1' });
  assert.deepEqual(settle(cluster), { a: '10.208.128.0/18', b: '10.208.192.0/18' });
});

test("a range stays in a larger container_range, and is replaced if it no longer fits the cluster's networks", () => {
  const cluster = new ModelCluster();
  cluster.addNode('a');
  const before = settle(cluster);
  change(cluster, { container_range: '10.192.0.0/10' });
  assert.deepEqual(settle(cluster), before);
  change(cluster, { service_range: '10.208.0.0/24' });
  assert.equal(planRanges(cluster.tables)[0]?.writes.length, 2, 'in one transaction');
  assert.deepEqual(settle(cluster), { a: '10.192.0.0/18' });
});

test('an unreadable node keeps its range; an unreadable range goes to no other node, and its node gets no second one', () => {
  const cluster = new ModelCluster();
  for (const id of ['a', 'b']) cluster.addNode(id);
  settle(cluster);
  cluster.putText(cluster.key('container-range', '10.208.0.0'), '{');
  cluster.putText(cluster.key('node', 'b'), '{');
  cluster.addNode('c');
  assert.deepEqual(settle(cluster), { b: '10.208.64.0/18', c: '10.208.128.0/18' });
});

test('a range that could overlap another one is invalid, and so is a container_range without room for a node', () => {
  const isValid = (address: string, range: string): boolean =>
    validateRecord('container-range', { address, range, node_id: 'a' }, { unknownFields: 'refuse' }).ok;
  assert.deepEqual(
    [
      isValid('10.208.0.0', '10.208.0.0/18'),
      isValid('10.208.0.0', '10.208.0.0/16'),
      isValid('10.208.1.0', '10.208.1.0/18'),
    ],
    [true, false, false],
  );
  const meta = { ...new ModelCluster().tables.meta?.record, container_range: '10.208.0.0/19' };
  assert.equal(validateRecord('cluster', meta, { unknownFields: 'refuse' }).ok, false);
});

test("a node routes no range that would hide one of its machine's networks, and its own only without a pool", () => {
  const records = ['c', 'b', 'a'].map((id, at) => ({
    node_id: id,
    address: `10.208.${at * 64}.0`,
    range: `10.208.${at * 64}.0/18`,
  }));
  const b = { node: 'b', range: '10.208.64.0/18' };
  const c = { node: 'c', range: '10.208.0.0/18' };
  const facts: RangeFacts = {
    records,
    nodeId: 'a',
    pool: undefined,
    networks: [],
    direct: [c, { ...b, node: 'previous' }],
  };
  assert.deepEqual(containerRangesOf(facts), {
    own: '10.208.128.0/18',
    others: [
      { ...b, isDirect: false },
      { ...c, isDirect: true },
    ],
    hasWireguard: true,
  });
  const networks = ['10.208.3.0/24', '0.0.0.0/1'].flatMap((cidr) => parseSubnet(cidr) ?? []);
  assert.deepEqual(containerRangesOf({ ...facts, networks, pool: '172.30.0.0/16', direct: undefined }), {
    others: [{ ...b, isDirect: false }],
    hasWireguard: false,
    inUse: [c],
  });
});

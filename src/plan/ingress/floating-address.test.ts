import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterMeta, Node } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { validateRecord } from '#model/validation/validate.ts';
import { ModelCluster } from '#plan/loops/cluster/testing/model-cluster.ts';
import { emptyText } from '#plan/placement/drain.ts';
import { floatingProblemOf, floatingProgressOf, floatingStateOf } from './floating-address.ts';

const address = '10.0.0.100';
type State = NonNullable<Node['floating']>['state'];

const meta: ClusterMeta = { cluster_id: 'c', environment: 'dev', created_at: timestamp(0), floating_address: address };
const reporting = (state: State, sinceS = 0): Partial<Node> => ({
  floating: { address, state, since: timestamp(sinceS * 1000) },
});

/** The holders and the problem, at second 100, for nodes named by their index. */
function seen(reports: readonly Partial<Node>[], absent: readonly string[] = []): unknown {
  const nodes = reports.map((report, at) => ({ node_id: `n${at}`, ip: `10.0.0.${at + 1}`, ...report }));
  const alive = { has: (id: string) => !absent.includes(id) };
  const state = floatingStateOf(meta, nodes, alive, 100_000) ?? assert.fail();
  return [state.holders, floatingProblemOf(state, nodes, alive)?.code];
}

test('two holders are a problem only once the lease of a dead one would have ended', () => {
  assert.deepEqual(seen([reporting('holding'), reporting('holding', 90)]), [['n1'], undefined]);
  for (const sinceS of [60, 9000])
    assert.deepEqual(seen([reporting('holding'), reporting('holding', sinceS)]), [['n0', 'n1'], 'floating_split']);
});

test('no holder is a problem, unless a node whose agent is absent may hold the address', () => {
  assert.deepEqual(seen([reporting('holding'), reporting('standby')], ['n0']), [[], undefined]);
  assert.deepEqual(seen([reporting('holding'), reporting('waiting')], ['n0']), [[], 'floating_unheld']);
  assert.deepEqual(seen([reporting('standby'), reporting('standby')]), [[], 'floating_unheld']);
  assert.deepEqual(seen([reporting('holding'), reporting('moving'), reporting('standby')], ['n0']), [
    [],
    'floating_unheld',
  ]);
  assert.deepEqual(seen([{ ip: address }]), [[], 'floating_of_node']);
  assert.deepEqual(seen([reporting('outside'), {}]), [[], 'floating_outside']);
  assert.deepEqual(seen([{ floating: { address: '10.0.0.99', state: 'holding', since: timestamp(0) } }]), [
    [],
    'floating_unheld',
  ]);
});

test('an address that clients cannot reach is invalid', () => {
  const isValid = (text: string): boolean =>
    validateRecord('cluster', { ...meta, floating_address: text }, { unknownFields: 'keep' }).ok;
  const invalid = [
    '127.0.0.1',
    '224.0.0.18',
    '10.211.0.5',
    '10.0.0.256',
    '10.0.0',
    '10.0.0.5/24',
    'fd00::1',
    '*.a.example',
    'a b.example',
  ];
  assert.deepEqual([address, 'shop.example', ...invalid].filter(isValid), [address, 'shop.example']);
});

function serving() {
  const cluster = new ModelCluster();
  for (const id of ['n1', 'n2', 'n3']) cluster.addNode(id, { roles: ['ingress'] });
  cluster.addNode('worker');
  const setMeta = (change: Partial<ClusterMeta>): void =>
    cluster.put('cluster', { ...(cluster.tables.meta?.record ?? assert.fail()), ...change });
  setMeta({ floating_address: address });
  const change = (id: string, fields: Partial<Node>): void =>
    cluster.put('node', { ...(cluster.node(id) ?? assert.fail()), ...fields });
  const floatingOf = (id: string) => {
    cluster.settle();
    return cluster.tables.ingress.get(id)?.record.floating;
  };
  return { change, cluster, floatingOf, ipOf: (id: string) => cluster.node(id)?.ip ?? '', setMeta };
}

test('the peers are the verified ingress nodes, whatever their health, and a drill has none', () => {
  const { change, cluster, floatingOf, ipOf, setMeta } = serving();
  const all = { address, ip: ipOf('n1'), peers: [ipOf('n2'), ipOf('n3')].sort() };
  assert.deepEqual(floatingOf('n1'), all);
  change('worker', reporting('holding'));
  cluster.die('n2');
  assert.deepEqual(floatingOf('n1'), all);
  cluster.putText(cluster.key('node', 'n2'), '{');
  assert.deepEqual(floatingOf('n1'), all);
  change('n3', { joined_from: '192.0.2.1' });
  assert.deepEqual([floatingOf('n1')?.peers.length, floatingOf('n3')], [1, undefined]);
  setMeta({ restore: { backup_at: timestamp(0), restored_at: timestamp(0), confirmed: true, is_drill: true } });
  assert.equal(floatingOf('n1'), undefined);
});

test('no node takes the own address of another one, even if that is off', () => {
  const { cluster, floatingOf, ipOf, setMeta } = serving();
  cluster.die('worker');
  setMeta({ floating_address: ipOf('worker') });
  assert.equal(floatingOf('n1'), undefined);
});

test('an address stays claimed once a node has held it, and another one is checked again', () => {
  const { change, floatingOf, setMeta } = serving();
  change('n2', reporting('holding'));
  assert.equal(floatingOf('n1')?.is_claimed, true);
  change('n2', reporting('waiting'));
  assert.equal(floatingOf('n1')?.is_claimed, true);
  setMeta({ floating_address: '10.0.0.101' });
  assert.equal(floatingOf('n1')?.is_claimed, undefined);
});

test('a drain waits until another node holds the address, unless no other can', () => {
  const { change, cluster, floatingOf } = serving();
  const drainAfter = (id: string, fields: Partial<Node>): string | undefined => {
    change(id, fields);
    cluster.settle();
    return cluster.node('n1')?.conditions?.find(({ type }) => type === 'draining')?.reason;
  };
  assert.equal(drainAfter('n1', { ...reporting('holding'), intent: 'draining' }), 'done');
  assert.equal(floatingOf('n1')?.is_draining, true);
  assert.equal(drainAfter('n2', reporting('standby')), 'floating_not_moved');
  assert.equal(drainAfter('n2', reporting('holding', 4)), 'floating_not_moved');
  change('n2', reporting('moving', 5));
  assert.equal(drainAfter('n1', reporting('standby', 5)), 'floating_not_moved');
  assert.equal(drainAfter('n2', reporting('holding', 6)), 'done');
});

const faulty = (type: string, reason = type): Partial<Node> => ({
  conditions: [{ type, reason, message: 'broken', since: timestamp(0) }],
});

test('a drain does not wait for a standby that cannot win the address, and says that the address has stayed', () => {
  for (const fault of [
    faulty('floating_command_failed'),
    faulty('sidecar_down', 'crashed'),
    faulty('sidecar_problem', 'port_taken'),
  ]) {
    const { change, cluster } = serving();
    change('n1', { ...reporting('holding'), intent: 'draining' });
    change('n2', { ...reporting('standby'), ...fault });
    cluster.settle();
    assert.equal(cluster.node('n1')?.conditions?.find(({ type }) => type === 'draining')?.reason, 'done');
    assert.match(emptyText(cluster.tables, 'n1'), /no other node has taken the floating address/);
  }
});

test('a new address is done only once one node holds it, and the others can take over or are outside', () => {
  const { change, cluster } = serving();
  const after = (id: string, fields: Partial<Node>): string => {
    change(id, fields);
    return Object.values(floatingProgressOf(cluster.tables, 0)).join(' | ');
  };
  assert.match(after('n3', reporting('outside')), /^waiting \| waiting for n1, n2 /);
  assert.match(after('n2', reporting('outside')), /^waiting \| waiting for n1 /);
  assert.match(after('n1', reporting('outside')), /^failed \| .*in no subnet/);
  assert.match(after('n1', reporting('standby')), /^waiting \| waiting for a holder/);
  change('n1', reporting('holding'));
  assert.match(
    after('n2', { ...reporting('waiting'), ...faulty('floating_failed') }),
    /^waiting \| n2: broken \| .*package keepalived/,
  );
  assert.match(after('n2', faulty('caddy_refused')), /^waiting \| n2: broken/);
  assert.match(after('n2', { ...reporting('holding', 1), conditions: [] }), /^waiting \| .*only one of n1, n2 .*VRRP/);
  assert.equal(after('n2', reporting('standby')), `done | ${address} is held by n1; n2 can take over`);
});

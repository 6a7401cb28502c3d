import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Node, Service } from '#model/core/generated.ts';
import fc from '#model/testing/fast-check.ts';
import { whyStillOnNode, leftOnNodes } from '#plan/placement/drain.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

const withData = (image: string): NonNullable<Service['run']> => ({
  image,
  volumes: [{ source: 'data', target: '/data' }],
});

function clusterWith(more: Partial<Service> = {}): ModelCluster {
  const cluster = new ModelCluster();
  for (const id of ['a', 'b', 'c']) cluster.addNode(id, { labels: { zone: 'x' } });
  put(cluster, more);
  return cluster;
}

function put(cluster: ModelCluster, more: Partial<Service>): void {
  cluster.put('service', serviceOf('logs', { mode: 'global', ...more }));
  cluster.settle();
}

function edit(cluster: ModelCluster, id: string, change: Partial<Node>): void {
  cluster.put('node', { ...(cluster.node(id) ?? assert.fail(id)), ...change });
}

function fail(cluster: ModelCluster, id: string): void {
  cluster.die(id);
  cluster.settle();
  cluster.pass(60);
  cluster.settle();
}

const nodesOf = (cluster: ModelCluster): string[] =>
  cluster
    .instances('logs')
    .map(({ node_id: id }) => id)
    .sort();
const idsOf = (cluster: ModelCluster): string[] => cluster.instances('logs').map(({ instance_id: id }) => id);
const blockedOf = (cluster: ModelCluster): string[] | undefined =>
  cluster.status('logs')?.blocked.map(({ reason }) => reason);

test('a global service follows nodes that join and labels that change, and keeps its other instances', () => {
  const cluster = clusterWith({ placement: { constraints: ['zone==x'] } });
  const before = idsOf(cluster);
  cluster.addNode('d', { labels: { zone: 'x' } });
  cluster.addNode('e');
  cluster.settle();
  assert.deepEqual([nodesOf(cluster), cluster.status('logs')?.desired], [['a', 'b', 'c', 'd'], 4]);
  edit(cluster, 'd', { labels: {} });
  cluster.settle();
  assert.deepEqual(idsOf(cluster), before);
  put(cluster, { placement: { constraints: ['zone==y'] } });
  assert.deepEqual([nodesOf(cluster), blockedOf(cluster)], [[], ['no_matching_node']]);
});

test('in a drain it leaves after the other instances, even if it is not ready on another node, and returns after the drain', () => {
  const cluster = clusterWith();
  cluster.becomesReady = ({ node_id: id }) => id === 'a';
  cluster.put('service', serviceOf('web', { replicas: 1, placement: { constraints: ['name==a'] } }));
  edit(cluster, 'a', { labels: { name: 'a' } });
  cluster.addNode('d');
  cluster.settle();
  edit(cluster, 'a', { intent: 'draining' });
  cluster.settle();
  const own = leftOnNodes(cluster.tables, new Set(['a']))
    .get('a')
    ?.find(({ service }) => service === 'logs');
  assert.equal(own && whyStillOnNode(cluster.tables, own).reason, 'leaves_last');
  cluster.delete(cluster.key('service', 'web'));
  cluster.settle(200, ({ key, kind }) =>
    assert.ok(kind !== 'instance_drain' || !key.includes('/logs/') || cluster.instances('web').length === 0),
  );
  assert.deepEqual(nodesOf(cluster), ['b', 'c', 'd']);
  edit(cluster, 'a', { intent: 'active' });
  cluster.settle();
  assert.deepEqual(nodesOf(cluster), ['a', 'b', 'c', 'd']);
});

test('a rollout replaces each instance on its own node, also on a cordoned one, one after another', () => {
  for (const run of [(image: string) => ({ image }), withData]) {
    const cluster = clusterWith({ run: run('app:1') });
    const slots = (): unknown => cluster.instances('logs').map(({ node_id: id, slot }) => [slot, id]);
    const before = slots();
    edit(cluster, 'b', { intent: 'cordoned' });
    cluster.put('service', serviceOf('logs', { mode: 'global', run: run('app:2') }));
    const ready = (): number =>
      cluster.instances('logs').filter(({ desired, state }) => state === 'ready' && desired === 'running').length;
    cluster.settle(200, () => assert.ok(ready() >= (run === withData ? 2 : 3)));
    assert.deepEqual(
      [slots(), cluster.status('logs')?.updated, cluster.status('logs')?.rollout?.state],
      [before, 3, 'complete'],
    );
  }
});

test('the instance of a failed node is not replaced elsewhere; with data, it stays for the return of the node', () => {
  const plain = clusterWith();
  fail(plain, 'a');
  assert.deepEqual([nodesOf(plain), plain.status('logs')?.desired, blockedOf(plain)], [['b', 'c'], 2, []]);
  const cluster = clusterWith({ run: withData('app:1') });
  const before = idsOf(cluster);
  fail(cluster, 'a');
  cluster.addNode('d');
  cluster.settle();
  cluster.live('a');
  cluster.settle();
  assert.deepEqual(
    [idsOf(cluster).slice(0, 3), nodesOf(cluster), cluster.status('logs')?.ready],
    [before, ['a', 'b', 'c', 'd'], 4],
  );
});

test('a node without room is named in the status, and its instance starts nowhere else', () => {
  const cluster = clusterWith({ resources: { cpu_millicores: 1000 } });
  cluster.addNode('d', { capacity: { cpu_millicores: 500 } });
  cluster.settle();
  assert.deepEqual([nodesOf(cluster), blockedOf(cluster)], [['a', 'b', 'c'], ['node_unfit']]);
  assert.equal(cluster.status('logs')?.blocked[0]?.details?.['node'], 'd');
});

test('a stopped global service has no instance', () => {
  const cluster = clusterWith();
  put(cluster, { stopped: true });
  assert.deepEqual([nodesOf(cluster), blockedOf(cluster)], [[], []]);
});

test('after any changes, each matching node has exactly one instance, and the data of a slot stays on its node', async () => {
  const node = fc.constantFrom('a', 'b', 'c');
  const step = fc.oneof(
    fc.record({ node, intent: fc.constantFrom('active', 'cordoned', 'draining'), zone: fc.constantFrom('x', 'y') }),
    fc.record({ node, isAlive: fc.boolean() }),
    fc.record({ image: fc.constantFrom('app:1', 'app:2'), replicas: fc.constantFrom(undefined, undefined, 1, 4) }),
    fc.record({ rounds: fc.integer({ min: 1, max: 4 }), seconds: fc.constantFrom(1, 40) }),
  );
  await fc.assert(
    fc.property(fc.boolean(), fc.array(step, { maxLength: 20 }), (hasData, steps) => {
      const specOf = (image: string): Partial<Service> => ({
        run: hasData ? withData(image) : { image },
        placement: { constraints: ['zone==x'] },
      });
      const cluster = clusterWith(specOf('app:1'));
      const homes = new Map<string, string>();
      const checkData = (): void => {
        for (const { record } of cluster.tables.volumes.get('logs')?.values() ?? []) {
          assert.equal(homes.get(record.slot) ?? record.node_id, record.node_id);
          homes.set(record.slot, record.node_id);
        }
      };
      checkData();
      for (const step of steps) {
        if ('zone' in step) edit(cluster, step.node, { intent: step.intent, labels: { zone: step.zone } });
        else if ('isAlive' in step) cluster[step.isAlive ? 'live' : 'die'](step.node);
        else if ('image' in step)
          cluster.put(
            'service',
            serviceOf('logs', {
              ...specOf(step.image),
              ...(step.replicas ? { replicas: step.replicas } : { mode: 'global' }),
            }),
          );
        else
          for (let round = 0; round < step.rounds; round++) {
            for (const action of cluster.plan().actions) cluster.apply(action);
            checkData();
            cluster.runAgents();
            cluster.pass(step.seconds);
          }
      }
      for (const id of ['a', 'b', 'c']) cluster.live(id);
      put(cluster, specOf('app:3'));
      checkData();
      const matching = ['a', 'b', 'c'].filter(
        (id) => cluster.node(id)?.labels?.['zone'] === 'x' && cluster.node(id)?.intent !== 'draining',
      );
      assert.deepEqual([nodesOf(cluster), cluster.status('logs')?.updated], [matching, matching.length]);
    }),
  );
});

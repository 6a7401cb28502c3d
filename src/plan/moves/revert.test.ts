// After the loss of a move's target, the outdated copy on its source becomes current again.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createContext } from '#plan/placement/context.ts';
import { ModelCluster } from '#plan/loops/cluster/testing/model-cluster.ts';
import { nodesWithOldCopy } from './revert.ts';
import { MovingCluster, serviceWith } from '#plan/moves/testing/moving-cluster.ts';
import { askWhy } from '#plan/explain/testing/ask.ts';

/** The data has moved from a to b, and b is failed. */
function lost(): MovingCluster {
  const cluster = new MovingCluster(['a', 'b', 'c']);
  cluster.deploy(serviceWith('db', ['data']), serviceWith('cron', ['data']));
  cluster.open();
  cluster.request('db', 'b');
  cluster.settle();
  cluster.die('b');
  for (const seconds of [1, 300]) {
    cluster.pass(seconds);
    cluster.settle();
  }
  cluster.change('a', { marked_volumes: ['data'] });
  return cluster;
}

const ordersOf = (cluster: MovingCluster): string[] =>
  cluster.orders().map(({ node_id: node, step, task }) => `${node} ${task} ${step}`);
const revert = (cluster: MovingCluster): void => cluster.request('db', 'a', { trigger: 'revert' });

test('why names the command only for a node with a marked copy', () => {
  const cluster = lost();
  const advice = (): string | undefined =>
    askWhy(cluster, { kind: 'service', ids: ['db'] })
      ?.blocked.map((obstacle) => obstacle.advice)
      .join('\n');
  assert.match(
    advice() ?? '',
    /volume release .* without the later writes: photoncloud-ctl volume move db\/0 --to a --machine-is-off$/m,
  );
  cluster.change('a', { marked_volumes: ['other'] });
  assert.doesNotMatch(advice() ?? '', /--machine-is-off/);
});

test('a revert starts all users on the old node, and the lost node keeps the order to mark its copy', () => {
  const cluster = lost();
  revert(cluster);
  cluster.reach('starting');
  assert.deepEqual([cluster.homeOf('db'), cluster.homeOf('cron')], ['a', 'a']);
  assert.deepEqual(ordersOf(cluster).sort(), ['a revert commit', 'b outdate mark']);
  // A revert loses writes, against the laws of the model.
  cluster.runAgents = () => ModelCluster.prototype.runAgents.call(cluster);
  const finish = (node: string): void => {
    for (const order of cluster.orders().filter(({ node_id: id }) => id === node))
      cluster.put(
        'volume-order',
        { ...order, status: { step: order.step ?? 'mark', state: 'done' } },
        node,
        order.order_id,
      );
    cluster.settle();
  };
  const places = (): string[] =>
    ['db', 'cron'].flatMap((name) =>
      cluster.instances(name).map((instance) => `${instance.node_id} ${instance.state}`),
    );
  finish('a');
  assert.deepEqual(
    [places(), cluster.moves().at(-1)?.phase, ordersOf(cluster)],
    [['a ready', 'a ready'], 'done', ['b outdate mark']],
  );
  cluster.live('b');
  finish('b');
  assert.deepEqual([places(), ordersOf(cluster)], [['a ready', 'a ready'], []]);
});

test('a revert switches nothing if the old node lacks the copy', () => {
  const cluster = lost();
  cluster.answer = ({ step }) => (step === 'prepare' ? { state: 'failed', problem: 'no copy' } : { state: 'done' });
  revert(cluster);
  cluster.settle();
  assert.deepEqual(
    [cluster.moves().at(-1)?.problem, cluster.homeOf('db'), ordersOf(cluster)],
    ['node a: no copy', 'b', []],
  );
});

test('a revert is cancelled if the lost node returns, even between the plan and the switch', () => {
  const cluster = lost();
  revert(cluster);
  cluster.reach('preparing');
  cluster.runAgents();
  const action = cluster.plan().actions.find(({ kind }) => kind === 'move_advance') ?? assert.fail();
  cluster.live('b');
  assert.equal(cluster.apply(action), false);
  cluster.settle();
  assert.deepEqual([cluster.moves().at(-1)?.phase, cluster.homeOf('db'), ordersOf(cluster)], ['cancelled', 'b', []]);
});

test('a marked copy on a node that the data has not left is neither advised nor used', () => {
  const cluster = lost();
  cluster.change('c', { marked_volumes: ['data'] });
  assert.deepEqual(nodesWithOldCopy(createContext(cluster.snapshot()), { service: 'db', slot: 0 }), ['a']);
  cluster.request('db', 'c', { trigger: 'revert' });
  cluster.settle();
  assert.deepEqual(
    [cluster.moves().at(-1)?.problem, cluster.homeOf('db')],
    ['its last move has left no copy on node c', 'b'],
  );
});

test('a slot loses its way back when another one leaves a volume of the same name there', () => {
  const cluster = new MovingCluster(['a', 'b', 'c']);
  cluster.deploy(serviceWith('db', ['data']));
  cluster.open();
  const record = cluster.tables.volumes.get('db')?.get('0')?.record ?? assert.fail();
  cluster.put('volume', { ...record, service: 'other', node_id: 'c', previous_node_id: 'a' }, 'other', '0');
  cluster.request('db', 'b');
  cluster.settle();
  const previous = ['db', 'other'].map((name) => cluster.tables.volumes.get(name)?.get('0')?.record.previous_node_id);
  assert.deepEqual(previous, ['a', undefined]);
});

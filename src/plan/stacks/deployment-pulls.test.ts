import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { DeploymentPull, Run, ServiceInstance, Stack } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { maxStepMs } from '#model/stacks/deployments.ts';
import { entriesOf } from '#plan/core/cluster/snapshot.ts';
import { ModelCluster } from '#plan/loops/cluster/testing/model-cluster.ts';
import { pullsBefore } from './deployment-pulls.ts';
import { historyOf } from './testing/history.ts';
import { instanceOf, serviceOf } from './testing/plans.ts';

/** Returns the nodes of each pull for an update of `web:1`. */
function nodesFor(run: Run, ...instances: ServiceInstance[]): string[][] {
  const nodes = ['a', 'b', 'c'].map((id) => ({ node_id: id, ip: '10.0.0.1' }));
  const services = new Map([['web', serviceOf('web')]]);
  return pullsBefore([serviceOf('web', { run })], { instances, nodes, services }).map((pull) => pull.nodes);
}

test('each node with an instance pulls a new image, and none pulls the one that runs', () => {
  const instances = [instanceOf('web'), instanceOf('web', { node_id: 'c' })];
  assert.deepEqual(nodesFor({ image: 'web:2' }, ...instances), [['a'], ['c']]);
  assert.deepEqual(nodesFor({ image: 'web:1', args: ['-x'] }, ...instances), []);
});

test('without an instance, any node shows that the image exists, unless a registry has', () => {
  assert.deepEqual(nodesFor({ image: 'web:2' }), [['a', 'b', 'c']]);
  assert.deepEqual(nodesFor({ image: 'web:2', pinned_image: `web:2@sha256:${'a'.repeat(64)}` }), []);
});

/** Returns a cluster in which deployment 1 waits for pulls of `web:2` on these nodes. */
function preparing(nodes: DeploymentPull['nodes'][], stack: Partial<Stack> = {}) {
  const cluster = new ModelCluster();
  for (const id of ['a', 'b']) cluster.addNode(id);
  cluster.settle();
  const pulls = nodes.map((ids) => ({ service: 'web', image: 'web:2', nodes: ids }));
  const [deployment] = historyOf({ status: { state: 'preparing', since: timestamp(cluster.nowMs), pulls } });
  cluster.put('stack', { stack: 'shop', deployment: 1, ...stack }, 'shop');
  cluster.put('deployment-status', deployment?.status ?? assert.fail(), 'shop', '1');

  const settle = () => {
    cluster.settle();
    return cluster.tables.deploymentStatuses.get('shop')?.get('1')?.record;
  };
  return { cluster, settle };
}

test('a deployment rolls out when all its pulls have ended, and leaves no order', () => {
  const { cluster, settle } = preparing([['a'], ['b']]);
  cluster.asleep.add('b');
  assert.partialDeepStrictEqual(settle(), { state: 'preparing', message: 'pulling web:2 on b' });

  cluster.asleep.clear();
  assert.equal(settle()?.state, 'rolling_out');
  assert.deepEqual(entriesOf(cluster.tables.orders), []);
});

test('a pull that fails or takes too long fails the deployment', () => {
  const failing = preparing([['a']]);
  failing.cluster.pulls = () => ({ state: 'running', problem: 'manifest unknown' });
  assert.partialDeepStrictEqual(failing.settle(), {
    state: 'rolling_back',
    failure: { message: 'web on a: manifest unknown' },
  });

  const hanging = preparing([['a']]);
  hanging.cluster.asleep.add('a');
  hanging.cluster.pass(maxStepMs / 1000);
  assert.match(hanging.settle()?.failure?.message ?? '', /^web on a: the pull of web:2 took /);
});

test('a node that keeps changing its report makes the controller write a large status only rarely', () => {
  const { cluster, settle } = preparing([['a']]);
  cluster.asleep.add('a');
  const baseline = { services: { web: 'x'.repeat(1_000_000) }, policies: {}, grants: {}, instances: {} };
  const { message: _first, ...status } = settle() ?? assert.fail();
  cluster.put('deployment-status', { ...status, baseline }, 'shop', '1');
  settle();
  const bytesAfter = (bytes: number): number | undefined => {
    const { record: order } = entriesOf(cluster.tables.orders)[0] ?? assert.fail();
    const reported = { state: 'running', bytes, total_bytes: 100 } as const;
    cluster.put('volume-order', { ...order, status: reported }, 'a', order.order_id);
    return settle()?.pulled?.bytes;
  };

  assert.equal(bytesAfter(1), undefined);
  cluster.pass(60);
  assert.equal(settle()?.pulled?.bytes, 1);
  assert.equal(bytesAfter(2), 1);
});

test('a lost node does not block a deployment', () => {
  const { cluster, settle } = preparing([['a'], ['b']]);
  cluster.die('b');
  settle();
  cluster.pass(120);
  assert.equal(settle()?.state, 'rolling_out');
});

test('a deployment that a user has replaced or cancelled does not roll out', () => {
  for (const stack of [{ deployment: 2 }, { cancelled: 1 }])
    assert.equal(preparing([['a']], stack).settle()?.state, 'preparing');
});

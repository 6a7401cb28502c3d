import assert from 'node:assert/strict';
import { test } from 'node:test';
import { reasonFields, reasonOf } from '#model/explain/reasons.ts';
import type { Service } from '#model/core/generated.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

const revisionOf = (cluster: ModelCluster, image: string): string | undefined =>
  cluster.assignments('web').find((assignment) => assignment.run?.image === image)?.revision;

test('if a rollout replaces another one at full surge, the slot with two instances loses one, and enough stay ready', () => {
  const cluster = new ModelCluster();
  for (const id of ['a', 'b', 'c']) cluster.addNode(id);
  const serviceAs = (image: string) =>
    serviceOf('web', { replicas: 3, run: { image }, update: { min_ready_s: 5, max_surge: 1, deadline_s: 300 } });
  cluster.put('service', serviceAs('app:1'));
  cluster.settle();
  cluster.pass(10);
  cluster.put('service', serviceAs('app:2'));
  // Until the first instance of the second revision is ready, but not yet for min_ready_s: its slot has both instances.
  for (let round = 0; round < 3; round++) {
    for (const action of cluster.plan().actions) cluster.apply(action);
    cluster.runAgents();
  }
  const both = cluster.instances('web');
  assert.equal(both.length, 4, 'the surge is used up');
  assert.equal(both.filter(({ revision }) => revision === revisionOf(cluster, 'app:2')).length, 1);
  cluster.put('service', serviceAs('app:3'));
  for (let second = 0; second < 120 && cluster.status('web')?.rollout?.state !== 'complete'; second++) {
    for (const action of cluster.plan().actions) {
      if (!cluster.apply(action)) continue;
      const ready = cluster
        .instances('web')
        .filter((instance) => instance.state === 'ready' && instance.desired === 'running');
      assert.ok(ready.length >= 3, `${ready.length} are ready after ${action.kind} ${action.key}`);
    }
    cluster.runAgents();
    cluster.pass(1);
  }
  assert.equal(
    cluster.status('web')?.rollout?.state,
    'complete',
    `the rollout makes no progress: ${JSON.stringify(cluster.status('web'))}`,
  );
  assert.ok(cluster.assignments('web').every(({ desired, run }) => desired !== 'running' || run?.image === 'app:3'));
});

/** A service whose two instances have become too slow for their health checks, when a new revision is requested. */
function slowService(
  onNodes: readonly string[],
  fields: object = {},
  change: object = { run: { image: 'app:2' } },
): ModelCluster {
  const cluster = new ModelCluster();
  for (const id of onNodes) cluster.addNode(id, { capacity: { memory_bytes: 1e9 } });
  cluster.put('service', serviceOf('web', { replicas: 2, ...fields }));
  cluster.settle();
  const slow = reasonFields(reasonOf('probe_failed', { problem: 'no response within 2000 ms', timeout_ms: 2000 }));
  const old = new Set(cluster.instances('web').map(({ instance_id: id }) => id));
  cluster.becomesReady = ({ instance_id: id }) => !old.has(id);
  for (const instance of cluster.instances('web'))
    cluster.put('instance', { ...instance, state: 'unhealthy', ...slow });
  cluster.put('service', serviceOf('web', { replicas: 2, ...fields, ...change }));
  return cluster;
}

test('if health checks of all instances get no response in time, a rollout still ends none before its successor is ready', () => {
  const cluster = slowService(['a', 'b', 'c']);
  for (let round = 0; round < 20; round++) {
    for (const action of cluster.plan().actions) {
      cluster.apply(action);
      const serving = cluster
        .instances('web')
        .filter(({ desired, state }) => desired === 'running' && state !== 'starting');
      assert.ok(serving.length >= 2, `${serving.length} can answer after ${action.kind} ${action.key}`);
    }
    cluster.runAgents();
    cluster.pass(1);
  }
  assert.deepEqual(
    cluster.instances('web').map(({ state }) => state),
    ['ready', 'ready'],
  );
  assert.equal(cluster.status('web')?.rollout?.state, 'complete');
});

test('instances that no longer answer do not block a rollout, whatever its order and the free room', () => {
  for (const fields of [
    { update: { order: 'stop-first' } },
    { resources: { memory_bytes: 6e8 } },
    { placement: { max_per_node: 1 } },
  ]) {
    const cluster = slowService(['a', 'b'], fields);
    cluster.settle();
    assert.equal(cluster.status('web')?.rollout?.state, 'complete', JSON.stringify([fields, cluster.status('web')]));
  }
});

test('instances that answer too slowly stay if their end would give their successors no place', () => {
  const ready = (cluster: ModelCluster): string[] =>
    cluster.instances('web').map(({ desired, state }) => `${desired} ${state}`);
  const impossible = slowService(['a', 'b'], {}, { placement: { constraints: ['zone==nowhere'] } });
  impossible.settle();
  assert.deepEqual(ready(impossible), ['running unhealthy', 'running unhealthy']);
  const drained = slowService(['a', 'b'], { resources: { memory_bytes: 6e8 } }, {});
  drained.put('node', { ...drained.node('a'), node_id: 'a', ip: '10.0.0.1', intent: 'draining' });
  drained.settle();
  assert.deepEqual(ready(drained), ['running unhealthy', 'running unhealthy']);
});

test('a health check by command belongs to the revision: other instances keep their probe until they are replaced', () => {
  const cluster = new ModelCluster();
  for (const id of ['a', 'b']) cluster.addNode(id);
  const health = (): Set<string> =>
    new Set(cluster.assignments('web').map(({ revision, health: { type } }) => `${revision} ${type}`));
  cluster.put('service', serviceOf('web', { replicas: 2 }));
  cluster.settle();
  const seen = health();
  cluster.put('service', serviceOf('web', { replicas: 2, health: { command: ['/check'], restart_after_s: 9 } }));
  cluster.settle(200, () => health().forEach((line) => seen.add(line)));
  assert.deepEqual(
    [...seen].map((line) => line.split(' ')[1]),
    ['http', 'command'],
  );
  const ids = cluster.instances('web').map(({ instance_id: id }) => id);
  cluster.put('service', serviceOf('web', { replicas: 2, health: { command: ['/check'], restart_after_s: 8 } }));
  cluster.settle();
  assert.deepEqual(
    cluster.instances('web').map(({ instance_id: id }) => id),
    ids,
  );
  assert.ok(
    cluster.assignments('web').every(({ health: { restart_after_s: seconds, command } }) => seconds === 8 && command),
  );
  cluster.put('service', serviceOf('web', { replicas: 2, health: { type: 'image' } }));
  cluster.settle();
  assert.deepEqual(
    [...health()].map((line) => line.split(' ')[1]),
    ['image'],
  );
});

/** Updates `web`, whose old instances never end their drains. */
function updateWithoutEnd(cluster: ModelCluster, more: Partial<Service>): void {
  cluster.put('service', serviceOf('web', more));
  for (let round = 0; round < 20; round++) {
    for (const action of cluster.plan().actions) cluster.apply(action);
    for (const instance of cluster.instances('web'))
      if (instance.state === 'starting') cluster.put('instance', { ...instance, state: 'ready' });
    cluster.pass(1);
  }
}

test('the next instances start while the old ones drain, up to as many as there are replicas', () => {
  const cluster = new ModelCluster();
  cluster.addNode('a');
  cluster.put('service', serviceOf('web', { replicas: 3 }));
  cluster.settle();
  updateWithoutEnd(cluster, { replicas: 3, run: { image: 'app:2' } });
  assert.deepEqual([cluster.status('web')?.updated, cluster.instances('web').length], [3, 6]);
  updateWithoutEnd(cluster, { replicas: 3, run: { image: 'app:3' } });
  assert.deepEqual([cluster.status('web')?.updated, cluster.instances('web').length], [1, 7]);
});

test('if draining instances use the room of the next one, it waits for them, and the status reports no lack of nodes', () => {
  const cluster = new ModelCluster();
  cluster.addNode('a', { capacity: { cpu_millicores: 4000 } });
  const three = { replicas: 3, resources: { cpu_millicores: 1000 } };
  cluster.put('service', serviceOf('web', three));
  cluster.settle();
  updateWithoutEnd(cluster, { ...three, run: { image: 'app:2' } });
  assert.deepEqual(
    cluster.status('web')?.blocked.map(({ reason }) => reason),
    ['waiting_for_drain'],
  );
  cluster.settle();
  assert.equal(cluster.status('web')?.updated, 3);
});

test('an instance that was written by hand as ready ends no serving instance before its agent reports it', () => {
  const cluster = new ModelCluster();
  for (const id of ['a', 'b']) cluster.addNode(id);
  cluster.put('service', serviceOf('web'));
  cluster.settle();
  const [serving] = cluster.instances('web');
  cluster.put('instance', {
    instance_id: 'hand',
    service: 'web',
    node_id: 'b',
    ip: '10.0.0.2',
    port: 7000,
    state: 'ready',
  });
  cluster.asleep.add('b');
  cluster.settle();
  const states = () =>
    cluster.instances('web').map(({ desired, instance_id: id, state }) => `${id} ${state} ${desired}`);
  assert.deepEqual(states().sort(), ['hand starting running', `${serving?.instance_id} ready running`]);
  cluster.asleep.clear();
  cluster.settle();
  assert.deepEqual(states(), ['hand ready running']);
});

const stopFirst = { update: { order: 'stop-first' } } as const;
const drains: [string, Partial<Service>, Partial<Service>, number][] = [
  ['the only instance stops before its successor', stopFirst, {}, 1],
  ['that service sets drain_s', { ...stopFirst, drain_s: 20 }, {}, 20],
  ['another replica serves', { ...stopFirst, replicas: 2 }, {}, 30],
  ['the successor starts first', {}, {}, 30],
  ['no successor follows', stopFirst, { replicas: 0 }, 30],
];
for (const [condition, fields, change, expectedS] of drains)
  test(`if ${condition}, the drain takes at most ${expectedS} s`, () => {
    const cluster = new ModelCluster();
    cluster.addNode('a');
    cluster.put('service', serviceOf('web', { replicas: 1, ...fields, run: { image: 'app:1' } }));
    cluster.settle();
    cluster.pass(60);
    cluster.put('service', serviceOf('web', { replicas: 1, ...fields, ...change, run: { image: 'app:2' } }));

    const draining = () => cluster.assignments('web').find(({ desired }) => desired === 'draining');
    for (let second = 0; second < 60 && !draining(); second++) {
      cluster.runAgents();
      cluster.pass(1);
      for (const action of cluster.plan().actions) cluster.apply(action);
    }
    assert.equal(draining()?.drain_s, expectedS);
  });

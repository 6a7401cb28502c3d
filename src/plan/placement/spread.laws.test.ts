// Replicas stay spread over the nodes, whatever changes in their service.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { roundsOf } from '#model/testing/rounds.ts';
import type { Service } from '#model/core/generated.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

/** Instances of `web` on each node. */
function countsOf(cluster: ModelCluster): number[] {
  const found = cluster.instances('web').map(({ node_id }) => node_id);
  return [...cluster.tables.nodes.keys()].map((id) => found.filter((other) => other === id).length);
}

function clusterOf(capacities: readonly number[]): ModelCluster {
  const cluster = new ModelCluster();
  for (const [at, cpu] of capacities.entries()) cluster.addNode(`n${at}`, { capacity: { cpu_millicores: cpu } });
  return cluster;
}

const changeArb = fc.record({
  restart: fc.integer({ min: 1, max: 3 }),
  replicas: fc.integer({ min: 0, max: 9 }),
  update: fc.constantFrom<NonNullable<Service['update']>[]>(
    {},
    { max_surge: 2 },
    { max_surge: 4, max_unavailable: 1 },
    { order: 'stop-first', max_unavailable: 2 },
  ),
});

test('if all nodes have room, no node has two replicas more than another after any rollout or scaling', async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.constantFrom(2000, 4000, 16_000), { minLength: 2, maxLength: 5 }),
      fc.array(changeArb, { minLength: 1, maxLength: 5 }),
      (capacities, changes) => {
        const cluster = clusterOf(capacities);
        for (const change of changes) {
          cluster.put('service', serviceOf('web', { ...change, resources: { cpu_millicores: 100 } }));
          cluster.settle();
          const counts = countsOf(cluster);
          assert.equal(cluster.instances('web').length, change.replicas);
          assert.ok(
            Math.max(...counts) - Math.min(...counts) <= 1,
            `${counts.join(' ')} after ${JSON.stringify(change)}`,
          );
        }
      },
    ),
    { numRuns: roundsOf(100) },
  );
});

test('on small and large nodes a rollout leaves no node with two replicas more than a node with room', async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.integer({ min: 1, max: 4 }), { minLength: 2, maxLength: 5 }),
      fc.integer({ min: 1, max: 4 }),
      fc.integer({ min: 1, max: 3 }),
      (rooms, spare, surge) => {
        const cluster = clusterOf(rooms.map((room) => room * 100));
        const replicas = Math.max(1, rooms.reduce((sum, room) => sum + room, 0) - spare);
        for (const restart of [1, 2, 3]) {
          cluster.put(
            'service',
            serviceOf('web', { restart, replicas, update: { max_surge: surge }, resources: { cpu_millicores: 100 } }),
          );
          cluster.settle();
          const counts = countsOf(cluster);
          assert.equal(cluster.status('web')?.updated, replicas);
          const least = Math.min(...counts.filter((count, at) => count < (rooms[at] ?? 0)));
          assert.ok(
            Math.max(...counts) - least <= 1,
            `${counts.join(' ')} of ${rooms.join(' ')} after rollout ${restart}`,
          );
        }
      },
    ),
    { numRuns: roundsOf(100) },
  );
});

test('if a rollout also lowers the number of replicas, the surplus ones do not count for the spread', () => {
  const cluster = clusterOf([16_000, 16_000]);
  for (const change of [{ replicas: 5 }, { restart: 2, replicas: 4, update: { max_surge: 4, max_unavailable: 1 } }]) {
    cluster.put('service', serviceOf('web', { restart: 1, ...change, resources: { cpu_millicores: 100 } }));
    cluster.settle();
  }
  assert.deepEqual(countsOf(cluster), [2, 2]);
});

test('a node that returns gets its share with the next rollout, and no instance moves before', () => {
  const cluster = clusterOf([4000, 4000, 4000]);
  cluster.put('service', serviceOf('web', { replicas: 3 }));
  cluster.settle();
  cluster.die('n1');
  cluster.settle();
  cluster.pass(31);
  cluster.settle();
  cluster.live('n1');
  cluster.settle();
  assert.deepEqual(
    countsOf(cluster).toSorted((a, b) => a - b),
    [0, 1, 2],
  );
  cluster.put('service', serviceOf('web', { replicas: 3, restart: 1 }));
  cluster.settle();
  assert.deepEqual(countsOf(cluster), [1, 1, 1]);
});

// A slot with data returns to the node that has it, or waits; two instances never use the same volume of a slot.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { reasonFields, reasonOf } from '#model/explain/reasons.ts';
import fc from '#model/testing/fast-check.ts';
import { roundsOf } from '#model/testing/rounds.ts';
import type { Node, Service } from '#model/core/generated.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

const run = { image: 'db:1', volumes: [{ source: 'data', target: '/data' }] };
const db = (more: Partial<Service> = {}): Service => serviceOf('db', { run, ...more });

function clusterOf(...nodes: string[]): ModelCluster {
  const cluster = new ModelCluster();
  for (const id of nodes) cluster.addNode(id, { capacity: { cpu_millicores: 1000 } });
  return cluster;
}

/** A cluster with a database that has run, and the node with its data. */
function withData(more: Partial<Service> = {}): { cluster: ModelCluster; home: string } {
  const cluster = clusterOf('a', 'b', 'c');
  apply(cluster, db(more));
  return { cluster, home: cluster.instances('db')[0]?.node_id ?? '' };
}

/** Settles, and checks after each action that no two instances of a slot with the volume may run on one node. */
function settle(cluster: ModelCluster): void {
  cluster.settle(200, () => {
    const living = cluster
      .instances('db')
      .filter(({ state, node_id: node }) => state !== 'gone' && cluster.tables.liveness.has(node));
    const without = cluster
      .assignments('db')
      .flatMap((assignment) => (assignment.run?.volumes?.length ? [] : assignment.instance_id));
    const places = living
      .filter(({ instance_id: id }) => !without.includes(id))
      .map(({ node_id: node, slot }) => `slot ${slot} on ${node}`);
    assert.equal(new Set(places).size, places.length, places.join());
  });
}

function apply(cluster: ModelCluster, service: Service): void {
  cluster.put('service', service);
  settle(cluster);
}

const setNode = (cluster: ModelCluster, id: string, change: Partial<Node>): void =>
  cluster.put('node', { ...(cluster.node(id) as Node), ...change });
const placesOf = (cluster: ModelCluster): string[] => cluster.instances('db').map(({ node_id }) => node_id);
/** Codes of what the service waits for, with the node of each. */
const blockedOf = (cluster: ModelCluster): string =>
  (cluster.status('db')?.blocked ?? [])
    .map(({ details, reason }) => `${reason} ${String(details?.['node'] ?? '')}`)
    .join();
const volumeKey = (cluster: ModelCluster, slot = 0): string => cluster.key('volume', 'db', String(slot));

/** Removes the service and restores it, in two ways. */
const returns: [string, (cluster: ModelCluster) => void][] = [
  ['scaled to 0 and back', (cluster) => apply(cluster, db({ replicas: 0 }))],
  [
    'deleted and applied again',
    (cluster) => {
      cluster.delete(cluster.key('service', 'db'));
      settle(cluster);
    },
  ],
];

for (const [how, leave] of returns) {
  test(`${how}: a service waits for the node that has its data, names the node, and starts there`, () => {
    const { cluster, home } = withData();
    leave(cluster);
    assert.deepEqual(placesOf(cluster), []);
    setNode(cluster, home, { intent: 'cordoned' });
    apply(cluster, db());
    assert.deepEqual(placesOf(cluster), []);
    assert.equal(blockedOf(cluster), `no_node ${home}`);
    setNode(cluster, home, { intent: 'active' });
    settle(cluster);
    assert.deepEqual(placesOf(cluster), [home]);
    assert.equal(blockedOf(cluster), '');
  });

  test(`${how} while its node is full: the service waits too`, () => {
    const resources = { cpu_millicores: 600 };
    const { cluster, home } = withData({ resources });
    leave(cluster);
    const constraints = ['only==here'];
    setNode(cluster, home, { labels: { only: 'here' } });
    cluster.put('service', serviceOf('web', { resources, placement: { constraints } }));
    settle(cluster);
    apply(cluster, db({ resources }));
    assert.equal(blockedOf(cluster), `no_node ${home}`);
    cluster.delete(cluster.key('service', 'web'));
    settle(cluster);
    assert.deepEqual(placesOf(cluster), [home]);
  });

  test(`${how} with its volume deleted: the service starts without data on a node with room, and stays bound to it`, () => {
    const { cluster, home } = withData();
    leave(cluster);
    setNode(cluster, home, { intent: 'cordoned' });
    cluster.delete(volumeKey(cluster));
    apply(cluster, db());
    const [next = ''] = placesOf(cluster);
    assert.notEqual(next, home);
    setNode(cluster, home, { intent: 'active' });
    leave(cluster);
    apply(cluster, db());
    assert.deepEqual(placesOf(cluster), [next]);
  });
}

test('each slot returns to its own data', () => {
  const { cluster } = withData({ replicas: 3 });
  const before = placesOf(cluster);
  apply(cluster, db({ replicas: 0 }));
  apply(cluster, db({ replicas: 1 }));
  apply(cluster, db({ replicas: 3 }));
  assert.deepEqual(placesOf(cluster), before);
});

test('a service waits for data on a dead node; after its volume is deleted it starts without data elsewhere', () => {
  const { cluster, home } = withData();
  cluster.die(home);
  cluster.pass(31);
  settle(cluster);
  assert.deepEqual(placesOf(cluster), [home]);
  assert.equal(blockedOf(cluster), `local_volume ${home}`);
  cluster.delete(volumeKey(cluster));
  settle(cluster);
  assert.equal(cluster.status('db')?.ready, 1);
  assert.notDeepEqual(placesOf(cluster), [home]);
});

test('if the operator has copied the data to another node, the next instance starts there', () => {
  const { cluster, home } = withData();
  const volume = cluster.tables.volumes.get('db')?.get('0')?.record;
  assert.ok(volume);
  const [other = ''] = ['a', 'b', 'c'].filter((id) => id !== home);
  apply(cluster, db({ replicas: 0 }));
  cluster.put('volume', { ...volume, node_id: other }, 'db', '0');
  apply(cluster, db());
  assert.deepEqual(placesOf(cluster), [other]);
});

test('the data of an instance is recorded if the controller adopts it, or restores its assignment', () => {
  for (const isManual of [true, false]) {
    const { cluster, home } = withData();
    const [{ revision: _revision, ...manual } = assert.fail('it runs')] = cluster.instances('db');
    cluster.delete(volumeKey(cluster));
    cluster.delete(cluster.key('assignment', home, 'db', manual.instance_id));
    if (isManual) cluster.put('instance', manual);
    settle(cluster);
    assert.equal(cluster.tables.volumes.get('db')?.get('0')?.record.node_id, home);
  }
});

type Step =
  | { do: 'apply'; image: string; replicas: number; update: NonNullable<Service['update']> }
  | { do: 'delete' | 'steal_port' }
  | { do: 'die' | 'live' | 'drain' | 'undrain'; node: string };

const stepArb: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 3,
    arbitrary: fc.record({
      do: fc.constant('apply' as const),
      image: fc.constantFrom('db:1', 'db:2', 'db:3'),
      replicas: fc.integer({ min: 0, max: 3 }),
      update: fc.constantFrom<NonNullable<Service['update']>[]>(
        {},
        { order: 'start-first', max_surge: 2 },
        { order: 'start-first' },
      ),
    }),
  },
  { weight: 1, arbitrary: fc.record({ do: fc.constantFrom('delete' as const, 'steal_port' as const) }) },
  {
    weight: 2,
    arbitrary: fc.record({
      do: fc.constantFrom('die' as const, 'live' as const, 'drain' as const, 'undrain' as const),
      node: fc.constantFrom('a', 'b', 'c'),
    }),
  },
);

function take(cluster: ModelCluster, step: Step): void {
  if (step.do === 'apply')
    cluster.put('service', db({ replicas: step.replicas, update: step.update, run: { ...run, image: step.image } }));
  else if (step.do === 'delete') cluster.delete(cluster.key('service', 'db'));
  else if (step.do === 'steal_port') stealPort(cluster);
  else if (step.do === 'die' && cluster.tables.liveness.has(step.node)) cluster.die(step.node);
  else if (step.do === 'live' && !cluster.tables.liveness.has(step.node)) cluster.live(step.node);
  else if (step.do === 'drain' || step.do === 'undrain')
    setNode(cluster, step.node, { intent: step.do === 'drain' ? 'draining' : 'active' });
}

/** Another program uses the port of an instance. */
function stealPort(cluster: ModelCluster): void {
  const instance = cluster.instances('db').find(({ state }) => state === 'ready');
  if (!instance) return;
  const { node_id: node, port } = instance;
  cluster.avoidedPorts.set(
    `machine-${node}`,
    new Map([...(cluster.avoidedPorts.get(`machine-${node}`) ?? []), [port, Infinity]]),
  );
  cluster.put('instance', { ...instance, state: 'unhealthy', ...reasonFields(reasonOf('port_taken', { port })) });
}

test('after any changes the instances of a slot run on one node, one at a time', async () => {
  await fc.assert(
    fc.property(fc.array(stepArb, { minLength: 5, maxLength: 20, size: 'max' }), (steps) => {
      const cluster = clusterOf('a', 'b', 'c');
      const homes = new Map<number | undefined, string>();
      for (const step of steps) {
        take(cluster, step);
        settle(cluster);
        cluster.pass(31);
        settle(cluster);
        for (const { node_id: node, slot } of cluster.instances('db')) {
          assert.equal(homes.get(slot) ?? node, node, `slot ${slot} after ${JSON.stringify(step)}`);
          homes.set(slot, node);
        }
      }
    }),
    { numRuns: roundsOf(60) },
  );
});

test('a deleted node loses its volume records, and the service starts without data elsewhere', () => {
  const { cluster, home } = withData();
  apply(cluster, db({ replicas: 0 }));
  cluster.delete(cluster.key('node', home));
  settle(cluster);
  assert.ok(cluster.store.has(volumeKey(cluster)), 'its agent lives: an operator may restore the record');
  cluster.die(home);
  cluster.pass(31);
  settle(cluster);
  assert.ok(!cluster.store.has(volumeKey(cluster)));
  apply(cluster, db());
  assert.equal(cluster.status('db')?.ready, 1);
});

test('a service that temporarily has no volume can move, and returns to the node of its data afterwards', () => {
  const { cluster, home } = withData();
  apply(cluster, db({ run: { image: 'db:1' } }));
  setNode(cluster, home, { intent: 'draining' });
  settle(cluster);
  assert.notDeepEqual(placesOf(cluster), [home]);
  setNode(cluster, home, { intent: 'active' });
  apply(cluster, db());
  assert.deepEqual(placesOf(cluster), [home]);
});

test("while the record of its data can't be read, no instance starts with an empty volume", () => {
  const { cluster, home } = withData();
  apply(cluster, db({ replicas: 0 }));
  const { value = '' } = cluster.store.get(volumeKey(cluster)) ?? {};
  cluster.putText(volumeKey(cluster), '{}');
  setNode(cluster, home, { intent: 'cordoned' });
  apply(cluster, db());
  assert.deepEqual(placesOf(cluster), []);
  assert.equal(blockedOf(cluster), 'invalid_record ');
  cluster.putText(volumeKey(cluster), value);
  setNode(cluster, home, { intent: 'active' });
  settle(cluster);
  assert.deepEqual(placesOf(cluster), [home]);
});

test('two containers never share a volume: start-first in the record, a port in use, a rollback, a restart', () => {
  const update = { order: 'start-first', max_surge: 2, max_unavailable: 0 } as const;
  const { cluster, home } = withData({ update });
  apply(cluster, db({ update, run: { ...run, image: 'db:2' } }));
  assert.equal(cluster.status('db')?.updated, 1);
  const [instance] = cluster.instances('db');
  assert.ok(instance);
  stealPort(cluster);
  settle(cluster);
  assert.notEqual(cluster.instances('db')[0]?.instance_id, instance.instance_id);
  cluster.becomesReady = ({ revision }) => revision === cluster.status('db')?.rollout?.from_revision;
  const { deadline_s, auto_rollback } = { deadline_s: 20, auto_rollback: true };
  cluster.put('service', db({ update: { ...update, deadline_s, auto_rollback }, run: { image: 'db:3' } }));
  settle(cluster);
  cluster.pass(21);
  settle(cluster);
  assert.equal(cluster.status('db')?.rollout?.state, 'rolled_back');
  assert.deepEqual(placesOf(cluster), [home]);
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseKey } from '#model/core/keys.ts';
import { ModelCluster, clusterId, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { planAddresses } from '#plan/network/names/plan.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import { silentLog } from '#platform/silent-log.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { Applier } from './apply.ts';

const fence = { key: 'leader', modRevision: 0 };

/** The actions that start 100 instances of a service on one node, and an empty store. */
function begin() {
  const cluster = new ModelCluster();
  cluster.addNode('a');
  cluster.put('service', serviceOf('web', { replicas: 100 }));
  const actions = cluster.plan().actions.filter(({ kind }) => kind === 'instance_create');
  const clock = new SimulatedClock();
  const store = new MemoryStore(clock).client('controller');
  const applier = new Applier({
    store,
    clock,
    random: seededRandom(1),
    log: silentLog,
    audit: undefined,
    onOutcome: () => undefined,
  });
  const stored = async (kind: string) =>
    (await store.list('')).kvs.filter(({ key }) => parseKey(clusterId, key)?.kind === kind);
  return { actions, applier, cluster, store, stored, specKey: actions[0]?.specs?.[0]?.key ?? assert.fail() };
}

test('a new run spec is written once, before all its assignments, in one pass', async () => {
  const { actions, applier, stored } = begin();
  await applier.apply(actions, fence);
  const specs = await stored('run-spec');
  const assignments = await stored('assignment');
  assert.deepEqual([specs.map(({ version }) => version), assignments.length], [[1], 100]);
  assert.ok(
    assignments.every(
      ({ modRevision, value }) => modRevision > (specs[0]?.modRevision ?? 0) && !value.includes('app:1'),
    ),
  );
});

test('the address of a service, which names its networks, is written before its assignments', async () => {
  const { actions, applier, cluster, stored } = begin();
  await applier.apply([...actions, ...planAddresses(cluster.snapshot())], fence);
  const [address = assert.fail()] = await stored('service-address');
  assert.ok((await stored('assignment')).every(({ modRevision }) => modRevision > address.modRevision));
});

test('no assignment is written if its run spec could not be written, or was deleted at once', async (t) => {
  for (const isDeleted of [false, true]) {
    const { actions, applier, specKey, store, stored } = begin();
    const transact = store.transact.bind(store);
    if (isDeleted)
      t.mock.method(store, 'transact', async (...request: Parameters<typeof transact>) => {
        const result = await transact(...request);
        await transact([], [{ type: 'delete', key: specKey }]);
        return result;
      });
    else await transact([], [{ type: 'put', key: specKey, value: 'written meanwhile' }]);
    await applier.apply(actions, fence);
    assert.deepEqual([await stored('assignment'), await stored('instance')], [[], []]);
  }
});

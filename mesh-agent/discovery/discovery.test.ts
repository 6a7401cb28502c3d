import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { silentLog } from '#platform/silent-log.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { withNewMark } from '#plan/store/store-history.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { Discovery } from './discovery.ts';

const clusterId = 'demo';
const spec = { ports: { http: 80 }, protocol: 'http' };

test('unknown service names do not use up the room for existing ones', async () => {
  const clock = new SimulatedClock();
  const server = new MemoryStore(clock);
  const operator = server.client('operator');
  const put = (key: string, record: object) =>
    operator.transact([], [{ type: 'put', key, value: JSON.stringify(record) }]);
  await put(keyOf(clusterId, 'cluster'), {
    cluster_id: clusterId,
    environment: 'test',
    created_at: timestamp(clock.now()),
  });
  for (const name of ['ledger', 'credit', 'billing'])
    await put(keyOf(clusterId, 'call-target', name), { service: name, spec });
  const ports = { store: server.client('mesh'), clock, random: seededRandom(1), log: silentLog };
  const discovery = new Discovery({ ...ports, clusterId, stateDir: undefined, idleMs: 600_000, maxTargets: 3 });
  const asked = async (service: string) => {
    const answer = discovery.targetKnown(service, 3000);
    await clock.advance(100);
    return answer;
  };
  await discovery.open();
  assert.equal((await asked('ledger'))?.exists, true);
  for (let at = 0; at < 10; at++) assert.equal((await asked(`ghost-${at}`))?.exists, false, `ghost-${at}`);
  assert.equal((await asked('credit'))?.exists, true, 'the first call of an existing service');
  assert.deepEqual([...discovery.targets().keys()], ['ledger', 'ghost-9', 'credit']);
  // While the store is unreachable, missing services are unknown too.
  ports.store.setPartition('refused');
  for (let at = 0; at < 10; at++) {
    void discovery.targetKnown(`unheard-${at}`, 3000);
    await clock.advance(5000);
  }
  ports.store.setPartition('none');
  await clock.advance(30_000);
  assert.equal((await asked('billing'))?.exists, true, 'the first call after the store is back');
  await discovery.close();
});

test('a stack whose own services have all watches gives one up for the first call of another, and does not get it back', async () => {
  const clock = new SimulatedClock();
  const store = new MemoryStore(clock).client('mesh');
  const put = (key: string, record: object) =>
    store.transact([], [{ type: 'put', key, value: JSON.stringify(record) }]);
  const meta = { cluster_id: clusterId, environment: 'test', created_at: timestamp(clock.now()) };
  await put(keyOf(clusterId, 'cluster'), meta);
  const gang = ['gang-a', 'gang-b', 'gang-c', 'gang-d'];
  for (const service of [...gang, 'gang-app', 'shop-app', 'shop-db'])
    await put(keyOf(clusterId, 'call-target', service), { service, spec: { ...spec, stack: service.slice(0, 4) } });
  const ports = { store, clock, random: seededRandom(1), log: silentLog };
  const discovery = new Discovery({ ...ports, clusterId, stateDir: undefined, idleMs: 600_000, maxTargets: 4 });
  const exists = async (service: string, caller: string) => {
    const answer = discovery.targetKnown(service, 3000, caller);
    await clock.advance(100);
    return (await answer)?.exists;
  };
  await discovery.open();
  for (const service of ['gang-app', 'shop-app']) discovery.pin(service);

  for (const service of gang) assert.equal(await exists(service, 'gang-app'), true, service);
  assert.equal(await exists('shop-db', 'shop-app'), true);
  assert.equal(await exists('gang-a', 'gang-app'), undefined);
  assert.ok(discovery.watched('shop-db'));
  await discovery.close();
});

test('a store restored from an older state, which has grown past the highest revision seen, is not trusted until its epoch is raised', async () => {
  const clock = new SimulatedClock();
  const server = new MemoryStore(clock);
  const operator = server.client('operator');
  const put = (key: string, record: object) =>
    operator.transact([], [{ type: 'put', key, value: JSON.stringify(record) }]);
  const meta = { cluster_id: clusterId, environment: 'test', created_at: timestamp(clock.now()) };
  const policy = { environment: 'test', source_service: '*', target_service: '*', mtls_required: true, mode: 'strict' };
  const putPolicy = (id: string) => put(keyOf(clusterId, 'policy', id), { policy_id: id, ...policy });
  const old = withNewMark('absent', '0123456789abcdef', 0);
  await put(keyOf(clusterId, 'cluster'), meta);
  await put(keyOf(clusterId, 'history'), old);
  await putPolicy('old');
  const image = server.image();
  const mesh = server.client('mesh');
  const ports = { store: mesh, clock, random: seededRandom(1), log: silentLog };
  const discovery = new Discovery({ ...ports, clusterId, stateDir: undefined, idleMs: 600_000, maxTargets: 3 });
  const names = (): string[] => discovery.policies().map(({ policy_id }) => policy_id);
  await discovery.open();
  await clock.until(() => discovery.isLive, 10_000, 'the first list');
  await putPolicy('new');
  await put(keyOf(clusterId, 'history'), withNewMark(old, '0123456789abcdef', 0));
  // So long that no watch asks for what it saw last.
  await clock.advance(1_200_000);
  assert.deepEqual(names(), ['old', 'new']);

  mesh.setPartition('refused');
  const { revision } = server;
  server.restore(image);
  while (server.revision <= revision) await put('other', {});
  mesh.setPartition('none');
  await clock.until(() => discovery.problems().length > 0, 10_000, 'the older state to be noticed');
  await clock.advance(7_200_000);
  assert.deepEqual(names(), ['old', 'new']);
  assert.equal(discovery.isLive, false);
  assert.match(discovery.problems().join(), /not trusted: .*older state.*raise epoch above 0/);
  assert.equal(discovery.target('other')?.known, false, 'nothing else is read from it');

  await put(keyOf(clusterId, 'cluster'), { ...meta, epoch: 1 });
  await clock.until(() => discovery.isLive, 10_000, 'it to be trusted');
  assert.deepEqual(names(), ['old']);
  await discovery.close();
});

/**
 * A sidecar's view of a store that is restored from a backup, and grows past its previous revision, while the sidecar
 * can't reach it.
 */
async function restoredStore(): Promise<{
  clock: SimulatedClock;
  discovery: Discovery;
  put: (key: string, record: object) => Promise<unknown>;
  meta: object;
  mark: () => Promise<unknown>;
  /** Makes the backup. */
  backUp: () => void;
  restore: () => Promise<void>;
}> {
  const clock = new SimulatedClock();
  const server = new MemoryStore(clock);
  const operator = server.client('operator');
  const put = (key: string, record: object) =>
    operator.transact([], [{ type: 'put', key, value: JSON.stringify(record) }]);
  const meta = { cluster_id: clusterId, environment: 'test', created_at: timestamp(clock.now()) };
  let history = withNewMark('absent', '0123456789abcdef', 0);
  const mark = (): Promise<unknown> =>
    put(keyOf(clusterId, 'history'), (history = withNewMark(history, '0123456789abcdef', 0)));
  await put(keyOf(clusterId, 'cluster'), meta);
  await mark();
  const mesh = server.client('mesh');
  const ports = { store: mesh, clock, random: seededRandom(1), log: silentLog };
  const discovery = new Discovery({ ...ports, clusterId, stateDir: undefined, idleMs: 7_200_000, maxTargets: 3 });
  await discovery.open();
  await clock.until(() => discovery.isLive, 10_000, 'the first list');
  let image = server.image();
  const restore = async (): Promise<void> => {
    mesh.setPartition('refused');
    const { revision } = server;
    server.restore(image);
    while (server.revision <= revision) await put('other', {});
    mesh.setPartition('none');
  };
  return { clock, discovery, put, meta, mark, backUp: () => void (image = server.image()), restore };
}

test('a backup made after a raised epoch is recognised as an older state too', async () => {
  const { clock, discovery, put, meta, mark, backUp, restore } = await restoredStore();
  await put(keyOf(clusterId, 'cluster'), { ...meta, epoch: 1 });
  await clock.advance(5000);
  backUp();
  await mark();
  await clock.advance(60_000);
  await restore();
  await clock.until(() => discovery.problems().length > 0, 60_000, 'the older state to be noticed');
  assert.match(discovery.problems().join(), /not trusted: .*older state.*raise epoch above 1/);
  await discovery.close();
});

for (const [format, advice] of [
  [2, 'no migration'],
  [99, 'Upgrade this program'],
])
  test(`with the format ${format}, a sidecar keeps the instances that it knows until the format returns`, async () => {
    const { clock, discovery, put, meta } = await restoredStore();
    const instance = (id: string, ip: string, state: string) =>
      put(keyOf(clusterId, 'instance', 'web', id), {
        instance_id: id,
        service: 'web',
        node_id: 'node-1',
        ip,
        port: 80,
        mesh_port: 81,
        state,
      });
    const known = (): number => discovery.target('web')?.endpoints.length ?? 0;
    await put(keyOf(clusterId, 'call-target', 'web'), { service: 'web', spec });
    await instance('web-1', '10.0.0.1', 'ready');
    await clock.until(() => known() === 1, 10_000, 'the instance');
    await put(keyOf(clusterId, 'cluster'), { ...meta, format, environment: 'invented later' });
    await instance('web-2', '10.0.0.2', 'ready');
    await clock.advance(600_000);
    assert.equal(known(), 1);
    assert.match(
      discovery.problems().join(),
      new RegExp(`has format ${format}, but this program supports only formats 3 and 4.*${advice}`),
    );
    await put(keyOf(clusterId, 'cluster'), meta);
    await clock.until(() => known() === 2, 10_000, 'the sidecar to follow the store again');
    assert.deepEqual(discovery.problems(), []);
    await discovery.close();
  });

test('a service is unknown while it has an instance but no record, and if its record says that it is invalid', async () => {
  const { clock, discovery, put } = await restoredStore();
  const place = { node_id: 'node-1', ip: '10.0.0.1', port: 80, state: 'ready' };
  await put(keyOf(clusterId, 'instance', 'web', 'web-1'), { instance_id: 'web-1', service: 'web', ...place });
  await clock.until(() => discovery.target('web')?.endpoints.length === 1, 10_000, 'the instance');
  assert.equal(discovery.target('web')?.record, 'unknown');
  await put(keyOf(clusterId, 'call-target', 'web'), { service: 'web' });
  await clock.until(() => discovery.target('web')?.record === undefined, 10_000, 'the record without a service');
  await put(keyOf(clusterId, 'call-target', 'web'), { service: 'web', invalid: true });
  await clock.until(() => discovery.target('web')?.record === 'unknown', 10_000, 'the record of an invalid service');
  await discovery.close();
});

test('once a restored store is accepted, an instance that it does not have is no longer called', async () => {
  const { clock, discovery, put, meta, mark, backUp, restore } = await restoredStore();
  const instance = (id: string, ip: string) => {
    const place = { node_id: 'node-1', ip, port: 80, mesh_port: 81, state: 'ready' };
    return put(keyOf(clusterId, 'instance', 'web', id), { instance_id: id, service: 'web', ...place });
  };
  await put(keyOf(clusterId, 'call-target', 'web'), { service: 'web', spec });
  await instance('web-1', '10.0.0.1');
  backUp();
  await instance('web-2', '10.0.0.2');
  await mark();
  const known = (): number => discovery.target('web')?.endpoints.length ?? 0;
  await clock.until(() => known() === 2, 10_000, 'both instances');
  // So long that no watch asks for the revision that it saw last.
  await clock.advance(1_200_000);
  await restore();
  await clock.until(() => discovery.problems().length > 0, 60_000, 'the older state to be noticed');
  await put(keyOf(clusterId, 'cluster'), { ...meta, epoch: 1 });
  await clock.until(() => known() === 1, 60_000, 'the instance to disappear');
  await discovery.close();
});

test('during a rollout callers always know a ready instance, also while the store answers no reads', async () => {
  const clock = new SimulatedClock();
  const server = new MemoryStore(clock);
  const operator = server.client('operator');
  const meta = { cluster_id: clusterId, environment: 'test', created_at: timestamp(clock.now()) };
  const keyOfWeb = (id: string): string => keyOf(clusterId, 'instance', 'web', id);
  const put = (key: string, record: object) => ({ type: 'put', key, value: JSON.stringify(record) }) as const;
  const common = { service: 'web', node_id: 'node-1', ip: '10.0.0.1', port: 80, mesh_port: 81 };
  const instance = (id: string, state: string, desired = 'running') =>
    put(keyOfWeb(id), { ...common, instance_id: id, state, desired });
  // Of a revision without ports: it is never called.
  await operator.transact(
    [],
    [put(keyOfWeb('web-9'), { ...common, instance_id: 'web-9', state: 'ready', has_no_port: true })],
  );
  await operator.transact(
    [],
    [put(keyOf(clusterId, 'cluster'), meta), instance('web-0', 'gone', 'stopped'), instance('web-1', 'ready')],
  );
  const mesh = server.client('mesh');
  const ports = { store: mesh, clock, random: seededRandom(1), log: silentLog };
  const discovery = new Discovery({ ...ports, clusterId, stateDir: undefined, idleMs: 600_000, maxTargets: 3 });
  const called = (): string[] => (discovery.target('web')?.endpoints ?? []).map(({ instanceId }) => instanceId);
  await discovery.open();
  await clock.until(() => called().length === 1, 10_000, 'the first instance');

  const read = mesh.get.bind(mesh);
  mesh.get = () => Promise.reject(new Error('no leader'));
  await operator.transact([], [{ type: 'delete', key: keyOfWeb('web-0') }, instance('web-2', 'ready')]);
  await clock.advance(100);
  assert.deepEqual(called(), ['web-1', 'web-2']);
  await operator.transact([], [instance('web-1', 'draining', 'stopped')]);
  await clock.advance(100);
  assert.deepEqual(called(), ['web-2']);

  // A changed record of the cluster must be checked first, and with it all that follows.
  await operator.transact([], [put(keyOf(clusterId, 'cluster'), { ...meta, epoch: 1 }), instance('web-3', 'ready')]);
  await operator.transact([], [instance('web-2', 'draining', 'stopped')]);
  await clock.advance(5000);
  assert.equal(called().length, 1, called().join());
  mesh.get = read;
  await clock.until(() => called().join() === 'web-3', 10_000, 'the last instance');
  await discovery.close();
});

test('if the record of the cluster is unreadable, calls are denied by default only where policies allow some', async () => {
  const clock = new SimulatedClock();
  const server = new MemoryStore(clock);
  const operator = server.client('operator');
  const put = (key: string, value: string) => operator.transact([], [{ type: 'put', key, value }]);
  const pair = { policy_id: 'p', environment: 'test', source_service: 'front', target_service: 'back' };
  const putPolicy = (access: string) => put(keyOf(clusterId, 'policy', 'p'), JSON.stringify({ ...pair, access }));
  await put(keyOf(clusterId, 'cluster'), '{');
  await putPolicy('deny');
  const ports = { store: server.client('mesh'), clock, random: seededRandom(1), log: silentLog };
  const discovery = new Discovery({ ...ports, clusterId, stateDir: undefined, idleMs: 600_000, maxTargets: 3 });
  await discovery.open();
  await clock.until(() => discovery.isLive, 10_000, 'the first list');
  assert.equal(discovery.meshAccess(), 'allow');
  discovery.takeNetworks(new Map([['shop-db', ['shop_default']]]));
  assert.equal(discovery.meshAccess(), 'deny');
  discovery.takeNetworks(new Map());
  await putPolicy('allow');
  await clock.until(() => discovery.meshAccess() === 'deny', 10_000, 'the stricter default');
  const meta = { cluster_id: clusterId, environment: 'test', created_at: timestamp(clock.now()) };
  await put(keyOf(clusterId, 'cluster'), JSON.stringify(meta));
  await clock.until(() => discovery.meshAccess() === 'allow', 10_000, 'the repaired record');
  await put(keyOf(clusterId, 'cluster'), JSON.stringify({ ...meta, mesh_access: 'deny' }));
  await clock.until(() => discovery.meshAccess() === 'deny', 10_000, 'the new default');
  await put(keyOf(clusterId, 'cluster'), '{');
  await clock.advance(10_000);
  assert.equal(discovery.meshAccess(), 'deny', 'the previous content stays in effect');
  await discovery.close();
});

// Tests the controller with an in-memory store and a simulated clock.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { silentLog } from '#platform/silent-log.ts';
import type { Files, Store } from '#platform/ports.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import type { AuditRecord, Node, ServiceInstance, ServiceStatus, StoreHistory } from '#model/core/generated.ts';
import { clusterPrefix, keyOf, leaderKey } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { type AuditChain, openAuditChain } from '#store/audit/chain.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { type Controller, createController } from './controller.ts';
import { HistoryWriter } from './store/store-history.ts';
import { putWithLease } from '#store/testing/helpers.ts';

const clusterId = 'test';
const key = (...args: [Parameters<typeof keyOf>[1], ...string[]]): string => keyOf(clusterId, ...args);

class MemoryFiles implements Files {
  readonly files = new Map<string, string>();
  read(path: string): Promise<string | undefined> {
    return Promise.resolve(this.files.get(path));
  }
  write(path: string, content: string): Promise<void> {
    this.files.set(path, content);
    return Promise.resolve();
  }
  remove(path: string): Promise<void> {
    this.files.delete(path);
    return Promise.resolve();
  }
  rename(from: string, to: string): Promise<void> {
    this.files.set(to, this.files.get(from) ?? '');
    this.files.delete(from);
    return Promise.resolve();
  }
  list(): Promise<string[]> {
    return Promise.resolve([...this.files.keys()]);
  }
}

class Bed {
  readonly clock = new SimulatedClock();
  readonly server = new MemoryStore(this.clock);
  readonly operator: Store = this.server.client('operator');
  readonly files = new MemoryFiles();
  readonly controllers: Controller[] = [];

  async put(path: string, record: object | string): Promise<void> {
    await this.operator.transact(
      [],
      [{ type: 'put', key: path, value: typeof record === 'string' ? record : JSON.stringify(record) }],
    );
  }

  async meta(more: object = {}): Promise<void> {
    await this.put(key('cluster'), {
      cluster_id: clusterId,
      environment: 'test',
      created_at: '2026-01-01T00:00:00.000Z',
      ...more,
    });
  }

  async nodes(...ids: string[]): Promise<void> {
    for (const [at, id] of ids.entries()) {
      await this.put(key('node', id), { node_id: id, ip: `10.0.0.${at + 1}`, machine_id: `machine-${id}` });
      await putWithLease(this.operator, key('liveness', id), {
        session: '0123456789abcdef',
        agent_uid: '0123456789abcdef',
        machine_id: `machine-${id}`,
        boot_id: 'b',
        version: '1',
      });
    }
  }

  async service(name: string, more: object = {}): Promise<void> {
    await this.put(key('service', name), {
      name,
      ports: { http: 8080 },
      protocol: 'http',
      run: { image: 'app:1' },
      ...more,
    });
  }

  /** Writes the record that the API of a controller writes. */
  async announce(name: string): Promise<void> {
    const lists = { api: [], ca_ids: [], master_key_ids: [], endpoints: [], node_addresses: [] };
    await this.put(key('controller', name), { controller_id: name, name, version: '1', ...lists });
  }

  async start(
    name: string,
    identityFile?: string,
  ): Promise<{ controller: Controller; store: ReturnType<MemoryStore['client']> }> {
    const store = this.server.client(name);
    const random = seededRandom(this.controllers.length + 1);
    const controller = await createController(
      { store, clock: this.clock, random, log: silentLog, files: this.files, audit: this.audit(store, name) },
      { clusterId, name, ...(identityFile !== undefined && { identityFile }) },
    );
    this.controllers.push(controller);
    return { controller, store };
  }

  audit(store: Store, name: string): AuditChain {
    return openAuditChain({ store, clusterId, clock: this.clock, name, key: generateKey().privateKey });
  }

  async instances(service: string): Promise<ServiceInstance[]> {
    const { kvs } = await this.operator.list(`${clusterPrefix(clusterId)}instances/${service}/`);
    return kvs.map((kv) => JSON.parse(kv.value) as ServiceInstance);
  }

  async status(service: string): Promise<ServiceStatus | undefined> {
    const { kv } = await this.operator.get(key('service-status', service));
    return kv && (JSON.parse(kv.value) as ServiceStatus);
  }

  async count(service: string, expected: number): Promise<void> {
    await this.clock.until(
      async () => (await this.instances(service)).length === expected,
      120_000,
      `${expected} instances of ${service}`,
    );
  }

  async close(): Promise<void> {
    const closing = Promise.all(this.controllers.map((controller) => controller.close()));
    await this.clock.advance(60_000);
    await closing;
  }
}

test('a service is placed, and an idle controller writes nothing', async () => {
  const bed = new Bed();
  await bed.meta();
  await bed.nodes('a', 'b');
  await bed.start('one');
  await bed.service('web', { replicas: 4 });
  await bed.count('web', 4);
  for (const instance of await bed.instances('web'))
    await bed.put(key('instance', 'web', instance.instance_id), { ...instance, state: 'ready' });
  const meta = await bed.operator.get(key('cluster'));
  assert.match(meta.kv?.value ?? '', /"uid":"[0-9a-f]{32}"/);
  await bed.clock.advance(10_000);
  const { revision } = await bed.operator.get(key('cluster'));
  await bed.clock.advance(600_000);
  assert.equal((await bed.operator.get(key('cluster'))).revision, revision);
  await bed.close();
});

test('a leader whose disk hangs still places instances', async (t) => {
  const bed = new Bed();
  await bed.meta();
  await bed.nodes('a');
  await bed.start('one', '/state/identity');
  const thawed = Promise.withResolvers<void>();
  t.mock.method(bed.files, 'write', () => thawed.promise);
  await bed.service('web');
  await bed.count('web', 1).finally(thawed.resolve);
  await bed.close();
});

/** Makes the passes of the controllers with these names fail, or stall until the returned function is called. */
function breakPasses(t: TestContext, names: readonly string[], how: 'fail' | 'stall', bed: Bed): () => void {
  const released = Promise.withResolvers<void>();
  const mark = Object.getOwnPropertyDescriptor(HistoryWriter.prototype, 'mark')?.value as HistoryWriter['mark'];
  const broken: HistoryWriter['mark'] = async function (this: HistoryWriter, ...args) {
    const { kv } = await bed.operator.get(leaderKey(clusterId));
    if (!names.includes(kv?.value ?? '')) return mark.apply(this, args);
    if (how === 'stall') await released.promise;
    throw new Error('broken');
  };
  t.mock.method(HistoryWriter.prototype, 'mark', broken);
  return released.resolve;
}

for (const how of ['fail', 'stall'] as const) {
  test(`a leader without a complete pass leaves the lead to another controller, but not to none: passes ${how}`, async (t) => {
    const bed = new Bed();
    await bed.meta();
    await bed.nodes('a');
    await bed.announce('one');
    const release = breakPasses(t, ['one'], how, bed);
    const { controller } = await bed.start('one');
    await bed.clock.until(() => controller.lead() !== undefined);
    const term = controller.lead()?.term;
    await bed.clock.advance(120_000);
    assert.equal(controller.lead()?.term, term);

    await bed.announce('two');
    const { controller: two } = await bed.start('two');
    await bed.clock.until(() => two.leads(), 60_000, 'the other leader');
    await bed.service('web');
    await bed.count('web', 1);

    release();
    await bed.clock.advance(120_000);
    assert.deepEqual([two.leads(), controller.leader()], [true, 'two']);
    await bed.close();
  });
}

test('controllers whose passes all fail do not pass the lead around', async (t) => {
  const bed = new Bed();
  await bed.meta();
  breakPasses(t, ['one', 'two'], 'fail', bed);
  for (const name of ['one', 'two']) {
    await bed.announce(name);
    await bed.start(name);
  }
  await bed.clock.advance(120_000);
  const { kv } = await bed.operator.get(leaderKey(clusterId));
  await bed.clock.advance(300_000);
  assert.ok(kv);
  assert.deepEqual((await bed.operator.get(leaderKey(clusterId))).kv, kv);
  await bed.close();
});

test('the record for sidecars is written before the first instance of its service', async () => {
  const bed = new Bed();
  await bed.meta();
  await bed.nodes('a');
  await bed.start('one');
  await bed.service('web');
  await bed.count('web', 1);
  const [instance] = (await bed.operator.list(`${clusterPrefix(clusterId)}instances/web/`)).kvs;
  const { kv: target } = await bed.operator.get(key('call-target', 'web'));
  assert.ok(target && instance && target.createRevision < instance.createRevision);
  await bed.close();
});

test('after three lease times without a controller, no instance moves, and a lost node gets its full grace period', async () => {
  const bed = new Bed();
  await bed.meta();
  const nodes = Array.from({ length: 50 }, (_, at) => `node-${at}`);
  await bed.nodes(...nodes);
  const { controller } = await bed.start('one');
  await bed.service('web', { replicas: 50 });
  await bed.count('web', 50);
  for (const instance of await bed.instances('web'))
    await bed.put(key('instance', 'web', instance.instance_id), { ...instance, state: 'ready' });
  await bed.clock.advance(60_000);
  const closing = controller.close();
  await bed.clock.advance(10_000);
  await closing;
  const placed = async (): Promise<string[]> =>
    (await bed.instances('web')).map((instance) => `${instance.instance_id} on ${instance.node_id}`);
  const before = await bed.instances('web');
  await bed.clock.advance(3 * 15_000);
  await bed.operator.transact([], [{ type: 'delete', key: key('liveness', 'node-7') }]);
  const two = await bed.start('two');
  await bed.clock.until(() => two.controller.leads(), 20_000, 'the next controller to lead');
  await bed.clock.advance(2 * 15_000 - 1000);
  assert.deepEqual(await bed.instances('web'), before, 'nothing is marked, moved or made');
  const existing = await placed();
  await bed.count('web', 51);
  for (const instance of await bed.instances('web'))
    if (instance.state === 'starting')
      await bed.put(key('instance', 'web', instance.instance_id), { ...instance, state: 'ready' });
  await bed.count('web', 50);
  await bed.clock.advance(60_000);
  const after = await placed();
  assert.deepEqual(
    existing.filter((placement) => !after.includes(placement)),
    existing.filter((placement) => placement.endsWith(' on node-7')),
    'the instances on the other forty-nine nodes stay',
  );
  await bed.close();
});

test('the certificates of a deleted node are revoked in one transaction with their audit record', async () => {
  const bed = new Bed();
  await bed.meta();
  await bed.nodes('a', 'b');
  const fingerprint = 'a'.repeat(64);
  const held = {
    subject: `spiffe://photoncloud/${clusterId}/node/b`,
    ca_id: 'ca',
    expires_at: timestamp(bed.clock.now() + 86_400_000),
    last_rotated_at: timestamp(bed.clock.now()),
    fingerprint_sha256: fingerprint,
  };
  await bed.put(key('node-certificate', 'b'), held);
  await bed.start('one');
  await bed.clock.advance(60_000);
  await bed.operator.transact([], [{ type: 'delete', key: key('node', 'b') }]);
  const revocation = async () => (await bed.operator.get(key('revoked-certificate', fingerprint))).kv;
  await bed.clock.until(async () => (await revocation()) !== undefined, 150_000);
  const { kvs } = await bed.operator.list(`deployer/clusters/${clusterId}/audit/`);
  assert.deepEqual(
    kvs.map(({ value, modRevision }) => {
      const { action, actor, subject, reason } = JSON.parse(value) as AuditRecord;
      return { action, actor, subject, reason, modRevision };
    }),
    [
      {
        action: 'certificate_revoked',
        actor: 'controller',
        subject: held.subject,
        reason: 'node_deleted',
        modRevision: (await revocation())?.modRevision,
      },
    ],
  );
  assert.equal((await bed.operator.get(key('node-certificate', 'b'))).kv, undefined);
});

test('only the leader acts; if it is cut off, the other controller takes over within a lease, without duplicates', async () => {
  const bed = new Bed();
  await bed.meta();
  await bed.nodes('a', 'b');
  const one = await bed.start('one');
  await bed.clock.until(() => one.controller.leads());
  const two = await bed.start('two');
  await bed.clock.advance(5_000);
  assert.equal(two.controller.leads(), false);
  one.store.setPartition('silent');
  await bed.clock.until(() => two.controller.leads(), 20_000, 'the other leads');
  assert.equal(one.controller.leads(), false);
  await bed.service('web', { replicas: 3 });
  await bed.count('web', 3);
  one.store.setPartition('none');
  await bed.clock.advance(60_000);
  assert.equal((await bed.instances('web')).length, 3);
  await bed.close();
});

test('when a leader steps down, the other controller takes over at once', async () => {
  const bed = new Bed();
  await bed.meta();
  const one = await bed.start('one');
  await bed.clock.until(() => one.controller.leads());
  const two = await bed.start('two');
  await bed.clock.advance(1000);
  const closing = one.controller.close();
  await bed.clock.until(() => two.controller.leads(), 3000, 'the other leads');
  await closing;
  assert.equal((await bed.operator.get(leaderKey(clusterId))).kv?.value, 'two');
  await bed.close();
});

test('lost answers do not cause duplicate instances', async () => {
  const bed = new Bed();
  await bed.meta();
  await bed.nodes('a', 'b', 'c');
  const one = await bed.start('one');
  await bed.clock.until(() => one.controller.leads());
  one.store.faults.lostAnswers = 3;
  await bed.service('web', { replicas: 5 });
  await bed.count('web', 5);
  await bed.clock.advance(120_000);
  assert.equal((await bed.instances('web')).length, 5);
  await bed.close();
});

test('a service with an invalid record keeps its instances, even after a restart of the controller', async () => {
  const bed = new Bed();
  await bed.meta();
  await bed.nodes('a');
  const one = await bed.start('one');
  await bed.service('web', { replicas: 2 });
  await bed.count('web', 2);
  const before = await bed.instances('web');
  await bed.put(key('service', 'web'), 'not json');
  await bed.clock.advance(60_000);
  const closing = one.controller.close();
  await bed.clock.advance(5000);
  await closing;
  await bed.start('two');
  await bed.clock.advance(120_000);
  assert.deepEqual(await bed.instances('web'), before);
  assert.equal((await bed.status('web'))?.conditions[0]?.type, 'invalid_record');
  await bed.close();
});

test('with another format, a controller releases the lead and writes nothing until the format returns', async () => {
  for (const more of [{ format: 2 }, { format: 99 }, { format: 99, environment: 'invented later' }]) {
    const bed = new Bed();
    await bed.meta({ uid: 'aaaaaaaa' });
    await bed.nodes('a');
    const { controller } = await bed.start('one');
    await bed.service('web', { replicas: 1 });
    await bed.count('web', 1);
    await bed.meta({ uid: 'aaaaaaaa', ...more });
    await bed.clock.until(
      async () => !(await bed.operator.get(leaderKey(clusterId))).kv,
      10_000,
      'the lead to be free',
    );
    assert.match(
      controller.unready() ?? '',
      /the cluster has format (99, but .* formats 3 and 4.*Upgrade this program|2, but .*no migration)/,
    );
    await bed.service('web', { replicas: 2 });
    const { revision } = bed.server;
    await bed.clock.advance(600_000);
    assert.equal(bed.server.revision, revision);
    await bed.meta({ uid: 'aaaaaaaa' });
    await bed.count('web', 2);
    assert.equal(controller.unready(), undefined);
    await bed.close();
  }
});

test('an emptied, restored or foreign store is not trusted until its epoch is raised', async () => {
  const bed = new Bed();
  await bed.meta({ uid: 'aaaaaaaa' });
  await bed.nodes('a');
  const one = await bed.start('one', '/state');
  await bed.service('web', { replicas: 2 });
  await bed.count('web', 2);
  const image = bed.server.image();
  await bed.service('other', { replicas: 1 });
  await bed.count('other', 1);
  const images = ['docker.io/library/app:1', 'none:1'];
  assert.deepEqual(one.controller.neededImages(images), ['docker.io/library/app:1']);
  bed.server.restore();
  await bed.clock.until(
    () => one.controller.unready()?.includes('no meta') ?? false,
    120_000,
    'the empty store is refused',
  );
  assert.equal(one.controller.neededImages(images), undefined, 'nodes must remove nothing');
  bed.server.restore(image);
  await bed.clock.until(
    () => one.controller.unready()?.includes('raise epoch above') ?? false,
    120_000,
    'the rewound store is refused',
  );
  const closing = one.controller.close();
  await bed.clock.advance(5000);
  await closing;
  const two = await bed.start('two', '/state');
  await bed.clock.until(
    () => two.controller.unready()?.includes('raise epoch above') ?? false,
    120_000,
    'also by the next process',
  );
  await bed.service('third', { replicas: 1 });
  await bed.clock.advance(60_000);
  assert.deepEqual(await bed.instances('third'), []);
  // The agents, which are older than the image, hold leases again.
  await bed.nodes('a');
  await bed.meta({ uid: 'aaaaaaaa', epoch: 1 });
  await bed.count('third', 1);
  assert.equal(two.controller.unready(), undefined);
  // An operator who wrote meta without its uid sees which uid to restore.
  await bed.meta({ epoch: 1 });
  await bed.clock.until(
    () => /has lost the uid aaaaaaaa.*raise epoch above 1/.test(two.controller.unready() ?? ''),
    120_000,
    'the controller to report the lost uid',
  );
  await bed.meta({ uid: 'aaaaaaaa', epoch: 1 });
  await bed.clock.until(() => two.controller.unready() === undefined, 120_000, 'the uid is back');
  await bed.close();
});

test('a restored store that has grown past the last seen revision is not trusted, even if another controller used it', async () => {
  const bed = new Bed();
  const marks = async (): Promise<StoreHistory['leaders']> =>
    (JSON.parse((await bed.operator.get(key('history'))).kv?.value ?? '{}') as StoreHistory).leaders;
  await bed.meta({ uid: 'aaaaaaaa' });
  await bed.nodes('a');
  const one = await bed.start('one', '/state');
  await bed.service('web', { replicas: 1 });
  await bed.count('web', 1);
  await bed.clock.advance(20_000);
  const image = bed.server.image();
  const before = await marks();
  await bed.service('other', { replicas: 1 });
  await bed.count('other', 1);
  await bed.clock.advance(20_000);
  assert.ok((await marks()).at(-1)?.changes !== before.at(-1)?.changes, 'a change is marked');

  one.store.setPartition('refused');
  const { revision } = bed.server;
  bed.server.restore(image);
  while (bed.server.revision <= revision) await bed.put('other', {});
  // The new controller has no saved identity, and trusts the store.
  await bed.clock.advance(30_000);
  const two = await bed.start('two');
  await bed.nodes('a');
  await bed.service('third', { replicas: 1 });
  await bed.count('third', 1);
  await bed.clock.advance(20_000);
  assert.equal((await marks()).length, 2);
  one.store.setPartition('none');
  await bed.clock.until(
    () => one.controller.unready()?.includes('older state') ?? false,
    60_000,
    'the older state to be refused',
  );
  await bed.clock.advance(600_000);
  assert.match(one.controller.unready() ?? '', /raise epoch above 0/);
  assert.equal(two.controller.unready(), undefined);
  await bed.meta({ uid: 'aaaaaaaa', epoch: 1 });
  await bed.clock.until(() => one.controller.unready() === undefined, 60_000, 'the restored state to be trusted');
  await bed.close();
});

test('when a store is trusted again, agents get time to reconnect before they count as lost', async () => {
  const bed = new Bed();
  await bed.meta({ uid: 'aaaaaaaa' });
  await bed.nodes('a', 'b');
  const { controller } = await bed.start('one', '/state');
  const image = bed.server.image();
  await bed.service('web', { replicas: 2 });
  await bed.count('web', 2);
  const records = await bed.operator.list(clusterPrefix(clusterId));
  bed.server.restore(image);
  await bed.clock.until(
    () => controller.unready()?.includes('raise epoch above') ?? false,
    120_000,
    'the rewound store is refused',
  );
  for (const id of ['a', 'b']) await bed.operator.transact([], [{ type: 'delete', key: key('liveness', id) }]);
  await bed.clock.advance(600_000);
  // Like an import, which writes the cluster record last.
  for (const kv of records.kvs)
    if (/\/(instances|assignments|nodes|services)\//.test(kv.key)) await bed.put(kv.key, kv.value);
  const before = await bed.instances('web');
  await bed.meta({ uid: 'aaaaaaaa', epoch: 1 });
  await bed.clock.until(() => controller.unready() === undefined, 120_000, 'the store is trusted');
  await bed.clock.advance(80_000);
  assert.deepEqual(await bed.instances('web'), before, 'nothing is marked');
  await bed.nodes('a', 'b');
  await bed.clock.advance(120_000);
  assert.deepEqual(await bed.instances('web'), before, 'nor later');
  await bed.close();
});

test('a controller without saved state gives agents time to find a newly filled store', async () => {
  const bed = new Bed();
  await bed.meta();
  await bed.nodes('a', 'b');
  const { controller } = await bed.start('one');
  await bed.service('web', { replicas: 2 });
  await bed.count('web', 2);
  const closing = controller.close();
  await bed.clock.advance(60_000);
  await closing;
  // A copy of the store has no liveness keys.
  for (const id of ['a', 'b']) await bed.operator.transact([], [{ type: 'delete', key: key('liveness', id) }]);
  await bed.meta({ epoch: Math.floor(bed.clock.now() / 1000) });
  const before = await bed.instances('web');
  await bed.start('two');
  await bed.clock.advance(80_000);
  assert.deepEqual(await bed.instances('web'), before, 'nothing is marked');
  await bed.nodes('a', 'b');
  await bed.clock.advance(120_000);
  assert.deepEqual(await bed.instances('web'), before, 'nor later');
  await bed.close();
});

test('a lost node counts as failed only after the grace period, and a new leader waits for two leases first', async () => {
  const bed = new Bed();
  await bed.meta();
  await bed.nodes('a', 'b', 'c');
  const one = await bed.start('one');
  await bed.service('web', { replicas: 3 });
  await bed.count('web', 3);
  await bed.clock.advance(35_000);
  const closing = one.controller.close();
  await bed.clock.advance(5000);
  await closing;
  await bed.operator.transact([], [{ type: 'delete', key: key('liveness', 'a') }]);
  await bed.clock.advance(600_000);
  const two = await bed.start('two');
  await bed.clock.until(() => two.controller.leads());
  await bed.clock.advance(28_000);
  assert.ok(
    (await bed.instances('web')).every((instance) => instance.state === 'starting'),
    'nothing is marked within two leases',
  );
  await bed.clock.advance(4000);
  assert.ok((await bed.instances('web')).some((instance) => instance.reason?.startsWith('node_lost')));
  await bed.clock.until(
    async () => (await bed.instances('web')).filter((instance) => instance.node_id !== 'a').length === 3,
    40_000,
    'its work is elsewhere',
  );
  await bed.close();
});

test("deleted instance records are restored from the controller's cache; a new controller recreates them as starting", async () => {
  const bed = new Bed();
  await bed.meta();
  await bed.nodes('a', 'b');
  const one = await bed.start('one');
  await bed.service('web', { replicas: 2 });
  await bed.count('web', 2);
  for (const instance of await bed.instances('web'))
    await bed.put(key('instance', 'web', instance.instance_id), {
      ...instance,
      state: 'ready',
      last_heartbeat: '2026-01-01T00:00:00.000Z',
    });
  await bed.clock.advance(1000);
  const before = await bed.instances('web');
  const keys = before.map((instance) => key('instance', 'web', instance.instance_id));
  const removeAll = () =>
    bed.operator.transact(
      [],
      keys.map((path) => ({ type: 'delete', key: path })),
    );
  const previous = async (): Promise<ServiceInstance[]> =>
    (await bed.instances('web')).filter((i) => keys.includes(key('instance', 'web', i.instance_id)));
  await removeAll();
  await bed.clock.until(async () => (await previous()).length === 2, 2000, 'the records to be back');
  assert.deepEqual(await previous(), before);

  const closing = one.controller.close();
  await bed.clock.advance(5000);
  await closing;
  await removeAll();
  const two = await bed.start('two');
  await bed.clock.until(async () => (await previous()).length === 2, 40_000, 'the records to be back');
  assert.ok(two.controller.leads());
  assert.deepEqual(
    (await previous()).map(({ state, desired }) => `${state} ${desired}`),
    ['starting running', 'starting running'],
  );
  await bed.close();
});

test('a node whose clock is an hour off only gets a condition; a new leader adopts that condition', async () => {
  const bed = new Bed();
  await bed.meta();
  await bed.nodes('a', 'b');
  const { controller } = await bed.start('one');
  await bed.service('web', { replicas: 2 });
  await bed.count('web', 2);
  const node = async (): Promise<Node> =>
    JSON.parse((await bed.operator.get(key('node', 'a'))).kv?.value ?? '') as Node;
  const reported = async (): Promise<string | undefined> =>
    (await node()).conditions?.find(({ type }) => type === 'clock_off')?.reason;
  const beat = async (offMs: number, times = 2): Promise<void> => {
    for (let time = 0; time < times; time++) {
      await bed.put(key('node', 'a'), { ...(await node()), last_heartbeat: timestamp(bed.clock.now() + offMs + time) });
      await bed.clock.advance(30_000);
    }
  };
  for (const [offMs, reason] of [
    [3_600_000, 'ahead'],
    [2000, undefined],
    [-3_600_000, 'behind'],
  ] as const) {
    await beat(offMs);
    assert.equal(await reported(), reason);
  }
  await beat(0);
  await beat(-140_000, 1);
  assert.equal(await reported(), undefined, 'a heartbeat that waited for the store causes no condition');
  await beat(0);
  await beat(-3_600_000);
  assert.equal((await node()).state, 'active');
  const closing = controller.close();
  await bed.clock.advance(1000);
  await closing;
  await bed.start('two');
  await bed.clock.advance(60_000);
  assert.equal(await reported(), 'behind', 'until the next heartbeat');
  await beat(0);
  assert.equal(await reported(), undefined);
  await bed.close();
});

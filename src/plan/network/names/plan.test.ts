import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { numberOfAddress } from '#model/core/address.ts';
import type { ServiceAddress } from '#model/core/generated.ts';
import { parseServiceRange, type ServiceRange } from '#model/network/service-range.ts';
import { emptyTables } from '#plan/core/cluster/snapshot.ts';
import { clusterId, ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { planAddresses } from './plan.ts';

const hourS = 3600;
const dayMs = 24 * hourS * 1000;
const meta = {
  cluster_id: clusterId,
  environment: 'test' as const,
  created_at: '2026-01-01T00:00:00Z',
  uid: 'uid00000',
};

class Names {
  readonly cluster = new ModelCluster();

  constructor(range?: string) {
    if (range !== undefined) this.range(range);
  }

  range(service_range: string): void {
    this.cluster.put('cluster', { ...meta, service_range });
  }

  service(name: string, upstreams: string[] = []): void {
    const more = upstreams.length > 0 && { upstreams: upstreams.map((service) => ({ service })) };
    this.cluster.put('service', serviceOf(name, { ...more }));
  }

  policy(target: string): void {
    const fields = { environment: 'test' as const, source_service: '*', mtls_required: true, mode: 'strict' as const };
    this.cluster.put('policy', { policy_id: `to-${target}`, target_service: target, ...fields }, `to-${target}`);
  }

  remove(kind: 'service' | 'policy', name: string): void {
    this.cluster.delete(this.cluster.key(kind, kind === 'policy' ? `to-${name}` : name));
  }

  /** Applies the plan until it is empty; returns the number of writes. */
  settle(): number {
    let writes = 0;
    for (let round = 0; round < 5; round++) {
      const actions = planAddresses(this.cluster.snapshot());
      if (actions.length === 0) return writes;
      for (const action of actions) {
        assert.ok(this.cluster.apply(action), `a guard of ${action.key} does not hold`);
        writes += action.writes.length;
      }
    }
    assert.fail('the plan does not settle');
  }

  /** Addresses in use by name. Fails if a name has two. */
  inUse(): Map<string, string> {
    const found = new Map<string, string>();
    for (const { record } of this.cluster.tables.addresses.values()) {
      if (record.released_at !== undefined) continue;
      assert.ok(!found.has(record.service), `${record.service} has two addresses`);
      found.set(record.service, record.address);
    }
    return found;
  }

  recordOf(name: string): ServiceAddress | undefined {
    return [...this.cluster.tables.addresses.values()].find(({ record }) => record.service === name)?.record;
  }

  condition(name: string): string | undefined {
    return this.cluster.status(name)?.conditions.find(({ type }) => type === 'no_address')?.reason;
  }
}

test('services and the names that records mention get an address; a recreated service gets its own again', () => {
  const names = new Names();
  names.service('web', ['db']);
  names.service('cache');
  names.cluster.put('service', serviceOf('late', { after: ['queue'] }));
  names.policy('bank');
  assert.equal(names.settle(), 6);
  const before = names.inUse();
  assert.deepEqual([...before.keys()].sort(), ['bank', 'cache', 'db', 'late', 'queue', 'web']);
  names.remove('service', 'cache');
  assert.equal(names.settle(), 1);
  assert.notEqual(names.recordOf('cache')?.released_at, undefined);
  names.cluster.pass(23 * hourS);
  assert.equal(names.settle(), 0);
  names.service('cache');
  names.settle();
  assert.deepEqual(names.inUse(), before);
  names.remove('service', 'cache');
  names.settle();
  names.cluster.pass(25 * hourS);
  assert.equal(names.settle(), 1);
  assert.equal(names.recordOf('cache'), undefined);
  names.service('cache');
  names.settle();
  assert.deepEqual(names.inUse(), before);
});

test('an address has the stack and the aliases of its service, as long as its record does not say otherwise', () => {
  const names = new Names();
  const put = (more: object): void =>
    names.cluster.put('service', serviceOf('shop-db', { ports: {}, protocol: 'tcp', ...more }));
  const naming = (): unknown[] => [names.recordOf('shop-db')?.stack, names.recordOf('shop-db')?.aliases];
  names.policy('shop-db');
  names.settle();
  const address = names.recordOf('shop-db')?.address;
  put({ stack: 'shop', aliases: ['postgres'] });
  assert.equal(names.settle(), 1);
  assert.deepEqual(naming(), ['shop', ['postgres']]);
  names.cluster.putText(names.cluster.key('service', 'shop-db'), 'oops');
  assert.equal(names.settle(), 0);
  put({ stack: 'shop' });
  assert.equal(names.settle(), 1);
  assert.deepEqual(naming(), ['shop', undefined]);
  names.remove('service', 'shop-db');
  assert.equal(names.settle(), 1);
  assert.deepEqual(naming(), [undefined, undefined]);
  assert.equal(names.recordOf('shop-db')?.address, address);
});

test('if all addresses are in use, further services report it until one is free', () => {
  const names = new Names('10.0.0.0/28');
  for (let at = 10; at < 24; at++) names.service(`s${at}`);
  assert.equal(names.settle(), 13);
  names.cluster.addNode('n');
  names.cluster.settle();
  assert.equal(names.condition('s23'), 'addresses_used_up');
  assert.equal(names.condition('s22'), undefined);
  names.range('10.0.0.0/27');
  const before = names.inUse();
  assert.equal(names.settle(), 1);
  names.cluster.settle();
  assert.equal(names.condition('s23'), undefined);
  for (const [name, address] of before) assert.equal(names.inUse().get(name), address);
});

test('another range gives all services new addresses, and the previous range their old ones', () => {
  const names = new Names();
  names.service('web');
  names.service('db');
  names.settle();
  const before = names.inUse();
  names.range('10.9.0.0/16');
  assert.equal(names.settle(), 4);
  for (const address of names.inUse().values()) assert.match(address, /^10\.9\./);
  names.range('10.211.0.0/16');
  names.settle();
  assert.deepEqual(names.inUse(), before);
});

test('an invalid address keeps its service without another one, and younger services are not affected', () => {
  const names = new Names();
  names.service('web');
  names.settle();
  const address = names.inUse().get('web') ?? '';
  const key = names.cluster.key('service-address', address);
  const text = names.cluster.store.get(key)?.value ?? '';
  names.cluster.putText(key, 'oops');
  names.service('db');
  names.cluster.addNode('n');
  names.settle();
  names.cluster.settle();
  assert.deepEqual([...names.inUse().keys()], ['db']);
  assert.equal(names.condition('web'), 'address_unknown');
  assert.equal(names.condition('db'), undefined);
  names.cluster.putText(key, text);
  assert.equal(names.settle(), 0);
  names.cluster.settle();
  assert.equal(names.condition('web'), undefined);
});

test('a node with an address in the service range reports it', () => {
  const names = new Names('10.0.0.0/16');
  names.cluster.addNode('n', { ip: '10.0.7.1' });
  names.cluster.settle();
  const conditions = (): (string | undefined)[] => (names.cluster.node('n')?.conditions ?? []).map(({ type }) => type);
  assert.deepEqual(conditions(), ['in_service_range']);
  names.range('10.211.0.0/16');
  names.cluster.settle();
  assert.deepEqual(conditions(), []);
});

test('an invalid cluster record changes no address', () => {
  const names = new Names();
  names.service('web');
  names.settle();
  names.service('db');
  names.remove('service', 'web');
  names.cluster.putText(names.cluster.key('cluster'), '{}');
  assert.equal(names.settle(), 0);
});

// ---------------------------------------------------------------- any history

const ranges = ['10.0.0.0/28', '10.0.0.16/28', '10.0.0.0/27'];
const name = fc.integer({ min: 0, max: 15 }).map((n) => `s${n}`);
const step = fc.oneof(
  { weight: 6, arbitrary: fc.record({ do: fc.constant('service' as const), name, upstream: fc.option(name) }) },
  {
    weight: 4,
    arbitrary: fc.record({ do: fc.constantFrom('delete' as const, 'policy' as const, 'open' as const), name }),
  },
  { weight: 3, arbitrary: fc.record({ do: fc.constant('wait' as const), hours: fc.integer({ min: 1, max: 30 }) }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('range' as const), range: fc.constantFrom(...ranges) }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('break' as const), at: fc.nat() }) },
  { weight: 3, arbitrary: fc.record({ do: fc.constant('repair' as const) }) },
);
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

function isUsable(range: ServiceRange, address: string): boolean {
  const at = numberOfAddress(address) - range.first;
  return at > 1 && at < range.size - 1;
}

class AnyHistory {
  readonly names = new Names(ranges[0]);
  readonly #broken = new Map<string, string>();
  /** The name that last used an address, and until when. */
  readonly #users = new Map<string, { name: string; untilMs: number }>();
  #range = ranges[0] ?? '';
  /** Addresses of names that were needed all the time in this range, and the keys of the records that need them. */
  readonly #held = new Map<string, { address: string; by: ReadonlySet<string> }>();

  run(step: Step): void {
    const { cluster } = this.names;
    const { tables } = cluster;
    if (step.do === 'service') {
      const { name: own, upstream } = step;
      if (!this.#broken.has(cluster.key('service', own)))
        this.names.service(own, upstream === null || upstream === own ? [] : [upstream]);
    } else if (step.do === 'delete' && tables.services.has(step.name)) this.names.remove('service', step.name);
    else if (step.do === 'policy' && !this.#broken.has(cluster.key('policy', `to-${step.name}`)))
      this.names.policy(step.name);
    else if (step.do === 'open' && tables.policies.has(`to-${step.name}`)) this.names.remove('policy', step.name);
    else if (step.do === 'wait') cluster.pass(step.hours * hourS);
    else if (step.do === 'range') {
      this.#range = step.range;
      this.names.range(step.range);
    } else if (step.do === 'break') this.#break(step.at);
    else if (step.do === 'repair') {
      for (const [key, text] of this.#broken) cluster.putText(key, text);
      // If a name got a second address meanwhile, and both were unreadable, it keeps either.
      const repaired = [...this.#broken.values()].map((text) => (JSON.parse(text) as Partial<ServiceAddress>).service);
      for (const [at, user] of repaired.entries())
        if (user !== undefined && repaired.indexOf(user) < at) this.#held.delete(user);
      this.#broken.clear();
    }
    this.#checkOrder();
    this.names.settle();
    this.#check();
  }

  #break(at: number): void {
    const { cluster } = this.names;
    const keys = [...cluster.store.keys()].filter(
      (key) => /\/(services|policies|addresses)\//.test(key) && !this.#broken.has(key),
    );
    const key = keys[at % keys.length];
    if (key === undefined) return;
    this.#broken.set(key, cluster.store.get(key)?.value ?? '');
    cluster.putText(key, 'oops');
  }

  /** The plan must not depend on the order of the records. */
  #checkOrder(): void {
    const { tables } = this.names.cluster;
    const reversed = {
      ...emptyTables(clusterId),
      ...tables,
      services: new Map([...tables.services].reverse()),
      policies: new Map([...tables.policies].reverse()),
      addresses: new Map([...tables.addresses].reverse()),
      invalid: new Map([...tables.invalid].reverse()),
    };
    const { cluster } = this.names;
    assert.deepEqual(planAddresses(cluster.snapshot(reversed)), planAddresses(cluster.snapshot()));
  }

  /** Names that are needed, and the keys of the records that need them. Unreadable records may need any name. */
  #needed(): Map<string, Set<string>> {
    const { policies, services } = this.names.cluster.tables;
    const needed = new Map<string, Set<string>>();
    const add = (user: string, key: string): void => void needed.set(user, (needed.get(user) ?? new Set()).add(key));
    for (const { key, record } of services.values())
      for (const user of [record.name, ...(record.upstreams ?? []).map(({ service }) => service)]) add(user, key);
    for (const { key, record } of policies.values()) add(record.target_service, key);
    return needed;
  }

  #check(): void {
    const { nowMs, tables } = this.names.cluster;
    const range = parseServiceRange(this.#range);
    assert.ok(range);
    const inUse = this.names.inUse();
    const needed = this.#needed();
    for (const [user, address] of inUse) {
      const before = this.#users.get(address);
      if (before && before.name !== user)
        assert.ok(nowMs - before.untilMs >= dayMs, `${address} went from ${before.name} to ${user} within a day`);
      this.#users.set(address, { name: user, untilMs: nowMs });
    }
    const unknown = [...tables.invalid.values()].filter(({ kind }) => kind !== 'service-address').map(({ key }) => key);
    for (const [user, { address, by }] of this.#held) {
      const now = new Set([...(needed.get(user) ?? []), ...unknown]);
      // While its address is unreadable, a name keeps it only if the same record needs it all the time.
      const isUnreadable = tables.invalid.has(this.names.cluster.key('service-address', address));
      const still = isUnreadable ? now.intersection(by) : now;
      if (!isUsable(range, address) || still.size === 0) this.#held.delete(user);
      else {
        if (inUse.has(user)) assert.equal(inUse.get(user), address, `the address of ${user} changed`);
        this.#held.set(user, { address, by: still });
      }
    }
    for (const [user, address] of inUse)
      if (!this.#held.has(user)) this.#held.set(user, { address, by: needed.get(user) ?? new Set(unknown) });
    if (tables.invalid.size > 0 || tables.addresses.size >= range.size - 3) return;
    assert.deepEqual([...inUse.keys()].sort(), [...needed.keys()].sort());
  }
}

test('in any history, a name keeps its address, and no other name gets it within a day', async () => {
  await fc.assert(
    fc.property(fc.array(step, { minLength: 5, maxLength: 60 }), (steps) => {
      const history = new AnyHistory();
      for (const step of steps) history.run(step);
    }),
    { numRuns: 300 },
  );
});

/** Writes services without replicas, each with 128 addresses: four names with 32 ports. */
function fill({ cluster }: Names, stack: string | undefined, count: number): string[] {
  const ports = [...Array(31).keys()].map((at) => ({ port: 1000 + at }));
  const subsets = ['a', 'b', 'c'].map((name) => ({ name, path: '/' }));
  const names = [...Array(count).keys()].map((at) => `${stack ?? 'own'}-${at}`);
  for (const name of names)
    cluster.put('service', serviceOf(name, { ...(stack && { stack }), replicas: 0, extra_ports: ports, subsets }));
  return names;
}

const recordsOf = ({ cluster }: Names, prefix: string): ServiceAddress[] =>
  [...cluster.snapshot().tables.addresses.values()]
    .map(({ record }) => record)
    .filter(({ service }) => service.startsWith(prefix));

test('a stack gets an eighth of the addresses, and services outside of stacks half; a status names the share', () => {
  const names = new Names('10.211.0.0/21');
  fill(names, 'greedy', 17);
  fill(names, undefined, 17);
  names.settle();
  fill(names, 'shop', 1);
  names.settle();
  assert.deepEqual(
    ['greedy-', 'own-', 'shop-'].map((prefix) => recordsOf(names, prefix).length),
    [255, 1022, 128],
  );
  assert.ok(recordsOf(names, 'greedy-9').length > 0, 'each service has its own name');
  names.cluster.settle();
  assert.match(names.cluster.status('greedy-9')?.conditions[0]?.message ?? '', /stack greedy, 255 virtual addresses/);
  assert.deepEqual(names.cluster.status('shop-0')?.conditions, []);

  names.cluster.put('quota', { stack: 'greedy', virtual_addresses: 1 }, 'greedy');
  assert.equal(names.settle(), 0, 'a lower share takes no address away');
  names.cluster.put('quota', { stack: 'greedy', virtual_addresses: 300 }, 'greedy');
  assert.equal(names.settle(), 45);
});

test('deleting the services that have filled the range frees their addresses at once, and none of another stack', () => {
  const names = new Names('10.211.0.0/21');
  names.cluster.put('service', serviceOf('old-web', { stack: 'old' }));
  names.settle();
  names.remove('service', 'old-web');
  names.cluster.put('quota', { stack: 'greedy', virtual_addresses: 2044 }, 'greedy');
  const greedy = fill(names, 'greedy', 16);
  names.settle();
  for (const name of greedy) names.remove('service', name);
  for (const { writes } of planAddresses(names.cluster.snapshot())) assert.ok(writes.length <= 100);
  names.settle();

  fill(names, 'shop', 1);
  names.settle();
  assert.deepEqual([recordsOf(names, 'shop-').length, recordsOf(names, 'old-').length], [128, 1]);

  names.cluster.delete(names.cluster.key('quota', 'greedy'));
  names.settle();
  assert.equal(recordsOf(names, 'greedy-').length, 255, 'a stack reserves no more than its share');
});

test('names that a stack only mentions count for its share', () => {
  const names = new Names('10.211.0.0/21');
  for (let at = 0; at < 10; at++) {
    const upstreams = [...Array(64).keys()].map((other) => ({ service: `talk-to-${at}-${other}` }));
    names.cluster.put('service', serviceOf(`talk-${at}`, { stack: 'talk', replicas: 0, upstreams }));
  }
  names.settle();
  assert.equal(recordsOf(names, 'talk-').length, 255);
});

test('policies that leave out their stack and name no existing service still use its share of the addresses', () => {
  const names = new Names('10.211.0.0/21');
  names.cluster.put('service', serviceOf('my-shop-web', { stack: 'my-shop' }));
  for (let at = 0; at < 300; at++) {
    const source = `from${at}`;
    const target = `my-shop-${at}`;
    const id = at % 2 === 0 ? `${source}-to-${target}` : `my-shop-policy-${at}`;
    const fields = { environment: 'test', source_service: source, target_service: target, access: 'allow' } as const;
    names.cluster.put('policy', { policy_id: id, ...fields }, id);
  }
  names.settle();
  assert.equal(recordsOf(names, '').length, 255);
});

test('the addresses that stay while a record is unreadable count for the share of their stack', () => {
  const names = new Names('10.211.0.0/21');
  const greedy = fill(names, 'greedy', 2);
  names.settle();
  names.cluster.putText(names.cluster.key('service', 'unreadable'), '{');
  for (const name of greedy) names.remove('service', name);
  names.cluster.put('service', serviceOf('greedy-more', { stack: 'greedy' }));
  names.settle();
  assert.equal(recordsOf(names, 'greedy-').length, 255);
});

// Attacks of users with a role for one stack on the records of the others, through the store and through operations.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { MTLSPolicy, Service } from '#model/core/generated.ts';
import { clusterPrefix, deployerPrefix, idFields, keyOf, reportsPrefix, secretsPrefix } from '#model/core/keys.ts';
import { type Kind, kinds } from '#model/core/kinds.ts';
import { explain } from '#model/explain/reasons.ts';
import * as ops from '#ops/index.ts';
import { readValid } from '#ops/store/change.ts';
import { testWrite } from '#ops/store/write-access.ts';
import { collect, opContext, putAs } from '#ops/testing/context.ts';
import { carryOutDeployments } from '#ops/testing/deployments.ts';
import { type UserRole, userRoles, type RoleBinding } from '#plan/access/principal.ts';
import { recordRules } from '#plan/access/record-rules.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import type { Store, WatchEvent } from '#platform/ports.ts';
import { silentLog } from '#platform/silent-log.ts';
import { overriding } from '#store/overriding.ts';
import { deleteNodeKeys } from '#store/node-keys.ts';
import { OwnerCache } from './owner-cache.ts';
import { limitOfActs, storeAccessOf } from './user-store.ts';

const key = (kind: Kind, ...ids: string[]): string => keyOf('demo', kind, ...ids);
const ofShop = (role: UserRole): RoleBinding => ({ role, stack: 'shop' });
const mounting = (source: string, more = {}) => ({ image: 'app:1', volumes: [{ source, target: '/data', ...more }] });
const shop = (name: string, more: Partial<Service> = {}): Service =>
  serviceOf(`shop-${name}`, { stack: 'shop', ...more });
const policy = (source: string, target: string, more: Partial<MTLSPolicy> = {}): MTLSPolicy => ({
  policy_id: `${source}-to-${target}`,
  environment: 'test',
  source_service: source,
  target_service: target,
  access: 'allow',
  ...more,
});

const tcp = { protocol: 'tcp', ports: { tcp: 80 } } as const;

/** Everything of other stacks has `hidden` in its name. */
const services = [
  shop('web', {
    networks: ['shop_default', 'proxy'],
    routes: [{ host: 'shop.example' }],
    run: mounting('common', { read_only: true }),
  }),
  serviceOf('hidden-web', {
    stack: 'hidden',
    networks: ['hidden_default', 'proxy'],
    aliases: ['cms'],
    routes: [{ host: 'a.hidden.example' }, { host: '*.all-hidden.example' }],
  }),
  serviceOf('hidden-tcp', { stack: 'hidden', protocol: 'tcp', ports: { tcp: 5432 }, routes: [{ listen: 5432 }] }),
  serviceOf('hidden-db', {
    stack: 'hidden',
    run: { ...mounting('hidden_data'), publish: [{ host_port: 8080, port: 80 }] },
  }),
  serviceOf('shop-eu-hidden', { stack: 'shop-eu' }),
  serviceOf('shop-hidden', { run: mounting('shop_hidden') }),
];

let settled: ModelCluster | undefined;

/** A cluster in which the controller and the agents have done their work. */
async function start(t: TestContext, wrap = (store: Store): Store => store) {
  if (!settled) {
    settled = new ModelCluster();
    settled.addNode('a', { roles: ['ingress'] });
    for (const service of services) settled.put('service', service);
    settled.settle();
  }
  const root = opContext();
  const lease = await root.store.leaseGrant(60);
  const records = [...settled.store].map(([path, { value }]) => ({
    type: 'put' as const,
    key: path.replace('/test/', '/demo/'),
    value: value.replace('"cluster_id":"test"', '"cluster_id":"demo"').replace(/(?<="observed_mod_revision":)\d+/, '2'),
    lease,
  }));
  assert.equal((await root.store.transact([], records)).revision, 2);
  const store = wrap(root.store);
  const owners = new OwnerCache({ ...root, store, log: silentLog });
  t.after(() => owners.close());
  const acts = limitOfActs(root.clock);
  const as = (...roles: RoleBinding[]) => {
    const principal = { name: 'eve', roles };
    const directories = {
      measure: assert.fail,
      read: assert.fail,
      isMissing: () => Promise.resolve(false),
      writers: () => Promise.resolve([]),
    };
    const ports = { directories, openAgents: () => assert.fail() };
    return {
      ...root,
      ...storeAccessOf({ ...root, store, owners, acts }, principal),
      ...ports,
      principal,
      operator: 'a forged name',
    };
  };
  /** The message of the refusal; undefined if it was written. */
  const write = async (roles: RoleBinding[], path: string, record?: object): Promise<string | undefined> => {
    const expect = (await root.store.get(path)).kv?.modRevision ?? 0;
    const outcome = await as(...roles).audit.commit(
      { writes: [{ key: path, expect, ...(record && { value: JSON.stringify(record) }) }] },
      [],
    );
    if (outcome.status === 'done') return undefined;
    assert.ok(outcome.status === 'failed' && outcome.error.code === 'store_denied', JSON.stringify(outcome));
    assert.equal((await root.store.get(path)).kv?.modRevision ?? 0, expect);
    return outcome.error.message;
  };
  return { root, as, write, acts };
}

const sourcesOf = (...records: object[]) => ({
  sources: [{ file: 'a.json', text: records.map((record) => JSON.stringify(record)).join('\n---\n') }],
});
const documentOf = (service: Service): object => ({ kind: 'Service', ...service });

function stackOf(text: string) {
  const files = { '/shop/compose.yaml': { kind: 'file' as const, text } };
  return {
    stack: 'shop',
    bundle: { names: ['compose.yaml'], directory: '/shop', env_files: [], profiles: [], variables: {}, files },
  };
}

/** The lowest role for the cluster that reads a kind, if not `viewer`, and that writes it, if not `operator`. */
const readers: Partial<Record<Kind, UserRole | 'none'>> = {
  'secret-value': 'operator',
  oidc: 'operator',
  user: 'operator',
  'login-budget': 'none',
  credential: 'none',
  'api-request': 'none',
};
const writers: typeof readers = {
  stack: 'deployer',
  deployment: 'deployer',
  service: 'deployer',
  policy: 'deployer',
  'job-run': 'deployer',
  'backup-request': 'deployer',
  'stack-backup': 'deployer',
  'database-change': 'deployer',
  'client-certificate': 'admin',
  oidc: 'admin',
  controller: 'admin',
  'audit-record': 'none',
  'audit-head': 'none',
  'stack-status': 'none',
  'deployment-status': 'none',
  user: 'none',
  'login-budget': 'none',
  'api-request': 'none',
  credential: 'none',
};

test('a role for the cluster reads and writes exactly its kinds', async (t) => {
  const { as, root } = await start(t);
  const succeeds = (attempt: Promise<unknown>) => attempt.then(Boolean, () => false);
  for (const kind of Object.keys(kinds) as Kind[]) {
    const path = key(kind, ...idFields(kind).map(() => 'x'));
    // Only this prefix is filtered for a role for the cluster.
    assert.equal(kinds[kind].root === 'secrets', 'toRead' in recordRules[kind] || readers[kind] === 'none', kind);
    if (!(await root.store.get(path)).kv) await putAs(root, path, {});
    for (const role of userRoles) {
      const { store } = as({ role });
      const isAtLeast = (lowest: UserRole | 'none') =>
        lowest !== 'none' && userRoles.indexOf(role) >= userRoles.indexOf(lowest);
      const reads = await succeeds(store.get(path).then(({ kv }) => kv));
      assert.equal(reads, isAtLeast(readers[kind] ?? 'viewer'), `${role} reads ${kind}`);
      const writes = await succeeds(testWrite(store, [path]).then(() => true));
      assert.equal(writes, isAtLeast(writers[kind] ?? 'operator'), `${role} writes ${kind}`);
    }
  }
  for (const role of ['viewer', 'deployer'] as const)
    await assert.rejects(as({ role }).store.list(secretsPrefix('demo')), { code: 'store_denied' });
  const { store } = as({ role: 'admin' });
  const denied = { code: 'store_denied' };
  await assert.rejects(store.list(''), denied);
  await assert.rejects(store.get(keyOf('other', 'cluster')), denied);
  await assert.rejects(testWrite(store, [keyOf('other', 'service', 'web')]), denied);
  await assert.rejects(store.transact([], [{ type: 'delete', key: key('service', 'a'), end: 'z' }]), denied);
  await assert.rejects(store.compact(1), denied);
  assert.ok(!(await store.list(secretsPrefix('demo'))).kvs.some((kv) => kv.key === key('api-request', 'x', 'x')));
});

test('an operator deletes the reports of one node as a range, and no other range', async (t) => {
  const { as, root } = await start(t);
  const report = key('node-report', 'n1');
  await root.store.transact([], [{ type: 'put', key: report, value: '{}' }]);
  const denied = { code: 'store_denied' };
  const { store } = as({ role: 'operator' });
  for (const [from, end] of [
    [report, key('node-report', 'n2')],
    [report, '\0'],
    [reportsPrefix('demo'), report],
  ] as const)
    await assert.rejects(store.transact([], [{ type: 'delete', key: from, end }]), denied);
  const range = { type: 'delete', key: reportsPrefix('demo', 'n1'), end: `${reportsPrefix('demo')}n10` } as const;
  await assert.rejects(as({ role: 'deployer' }).store.transact([], [range]), denied);
  assert.ok(await deleteNodeKeys(store, 'demo', 'n1', []));
  assert.equal((await root.store.get(report)).kv, undefined);
});

test('a role for a stack shows nothing of other stacks: not in a list, a watch, the audit log or an explanation', async (t) => {
  const { as, root } = await start(t);
  const at = '2026-12-01T00:00:00Z';
  const calls = ['shop-web', 'hidden-db'].map((target) => ({ source: 'ingress', target, last_seen: at }));
  await putAs(root, key('calls', 'a'), { node_id: 'a', since: at, updated_at: at, calls });
  await putAs(root, key('tls-report', 'a'), {
    node_id: 'a',
    hosts: [{ host: 'a.hidden.example' }, { host: 'shop.example' }],
  });
  await putAs(root, key('node', 'b'), {
    node_id: 'b',
    ip: '10.0.0.9',
    volumes: ['hidden_data', 'shop_hidden', 'shop_own'],
  });
  for (const name of ['hidden-web', 'shop-hidden', 'shop-web']) await ops.restartService(root, { service: name });
  for (const scope of ['hidden', 'shop', '_'])
    await ops.setSecret(root, { name: `${scope}/${scope === '_' ? 'hidden' : 'key'}`, value: 'eA==' });
  for (const kind of Object.keys(kinds) as Kind[])
    if (
      idFields(kind).length > 0 &&
      ![
        'node',
        'liveness',
        'controller',
        'node-certificate',
        'ingress',
        'calls',
        'tls-report',
        'backup-target',
        'catalog',
      ].includes(kind)
    )
      await putAs(root, key(kind, ...idFields(kind).map(() => 'hidden-web2')), { service: 'hidden-web2' });
  const context = as(ofShop('admin'));
  const { store } = context;
  const { promise: watched, resolve } = Promise.withResolvers<WatchEvent[]>();
  const events: WatchEvent[] = [];
  const last = await putAs(root, key('quota', 'shop'), { stack: 'shop' });
  const watch = store.watch(clusterPrefix('demo'), 1, {
    onEvents: (some, revision) => void (events.push(...some) && revision >= last && resolve(events)),
    onEnd: () => assert.fail('the watch ended'),
  });
  t.after(() => watch.cancel());
  const seen = {
    watch: await watched,
    list: await store.list(clusterPrefix('demo')),
    keys: await store.list(clusterPrefix('demo'), { keysOnly: true }),
    deployer: await store.list(deployerPrefix('demo')),
    audit: await ops.listAudit(context, {}),
    status: await ops.clusterStatus(context),
    why: await ops.explainSubject(context, { subject: 'shop-web' }),
    node: await ops.explainSubject(context, { subject: 'node/a' }),
  };
  for (const [name, result] of Object.entries(seen)) {
    assert.doesNotMatch(JSON.stringify(result), /hidden/, name);
    assert.match(JSON.stringify(result), name === 'node' ? /1 instance on it/ : /shop-web/, name);
  }
  assert.match(JSON.stringify(seen.list), /shop_own/);
  assert.equal((await store.get(key('service', 'shop-hidden'))).kv, undefined);
  await assert.rejects(store.list(secretsPrefix('demo')), { code: 'store_denied' });
  await assert.rejects(ops.explainSubject(context, { subject: 'hidden-web' }), { code: 'not_found' });
  assert.deepEqual((await as().store.list(clusterPrefix('demo'))).kvs, []);
});

test('a role for a stack sees that a node ran out of memory, but only its own usage', async (t) => {
  const { as, root } = await start(t);
  const users = ['hidden-db (700 MiB)', 'shop-web (20 MiB)'];
  const shortage = explain('memory_exhausted', { users, killed: 'hidden-db' });
  const conditions = [{ type: 'memory_exhausted', ...shortage, since: '2026-12-01T00:00:00Z' }];
  await putAs(root, key('node', 'b'), { node_id: 'b', ip: '10.0.0.9', conditions });
  const { kv } = await as(ofShop('viewer')).store.get(key('node', 'b'));
  assert.match(kv?.value ?? '', /killed processes; last measured: shop-web \(20 MiB\)/);
  assert.doesNotMatch(kv?.value ?? '', /hidden|700/);
});

test('with the filtered view, why, status and diff say the same about a service as with the whole one', async (t) => {
  const { as } = await start(t);
  const change = sourcesOf(documentOf(shop('new')));
  const [whole, limited] = await Promise.all(
    [as({ role: 'deployer' }), as(ofShop('deployer'))].map(async (context) => {
      const { actions, blocked, due_anyway: due } = await ops.diffDocuments(context, change);
      const { findings } = await ops.clusterStatus(context);
      return {
        why: await ops.explainSubject(context, { subject: 'shop-web' }),
        findings: findings.filter(({ stack }) => stack === 'shop'),
        diff: { actions: actions.map(({ kind }) => kind), blocked, due },
      };
    }),
  );
  assert.deepEqual(limited, whole);
});

test('a new service of another stack is hidden also while the cache of owners is behind', async (t) => {
  const { as, root } = await start(t, (store) => overriding(store, { watch: () => ({ cancel: () => undefined }) }));
  const { store } = as(ofShop('viewer'));
  await store.list(clusterPrefix('demo'));
  await putAs(root, key('service', 'shop-us-web'), serviceOf('shop-us-web', { stack: 'shop-us' }));
  await putAs(root, key('service-status', 'shop-us-web'), {});
  assert.equal((await store.get(key('service-status', 'shop-us-web'))).kv, undefined);
});

test('a deployer of a stack claims nothing of another, and keeps what an operator has given it', async (t) => {
  const { write } = await start(t);
  const put = (service: Service) => write([ofShop('deployer')], key('service', service.name), service);
  const run = { image: 'app:1' };
  const attacks: [Service, RegExp][] = [
    [shop('x', { routes: [{ host: 'a.hidden.example', path: '/x' }] }), /host name a.hidden.example is in use/],
    [shop('x', { routes: [{ host: '*.hidden.example' }] }), /host name .* is in use/],
    [shop('x', { routes: [{ host: 'b.all-hidden.example' }] }), /host name .* is in use/],
    [shop('x', { ...tcp, routes: [{ listen: 5432 }] }), /port 5432\/tcp is in use/],
    [shop('x', { ...tcp, routes: [{ listen: 8080 }] }), /port 8080\/tcp is in use/],
    [shop('x', { run: { ...run, publish: [{ host_port: 5432, port: 80 }] } }), /port 5432\/tcp is in use/],
    [shop('x', { run: { ...run, host_port: 8080 } }), /port 8080\/tcp is in use/],
    [shop('x', { run: mounting('hidden_data', { read_only: true }) }), /volume hidden_data must begin/],
    [shop('x', { run: mounting('shop-eu_data') }), /volume shop-eu_data must begin/],
    [shop('x', { run: mounting('shop_hidden') }), /volume shop_hidden is in use/],
    [shop('x', { run: mounting('common') }), /volume common must begin/],
    [shop('x', { run: { ...run, image_volumes: 'hidden_db' } }), /volume hidden_db.at.\* must begin/],
    [shop('x', { networks: ['hidden_default'] }), /network hidden_default must begin/],
    [shop('x', { networks: ['unused'] }), /network unused must begin/],
    [shop('x', { networks: ['proxy'], aliases: ['cms'] }), /name cms on the network proxy is in use/],
    [shop('cms', { networks: ['proxy'] }), /name cms on the network proxy is in use/],
    [shop('x', { run: { ...run, join: { service: 'shop-eu-hidden', pid: true } } }), /not a service of its stack/],
    [shop('hidden'), /outside the stacks/],
    [shop('eu-hidden'), /outside the stacks/],
    [shop('eu-new'), /outside the stacks/],
    [serviceOf('hidden-new', { stack: 'hidden' }), /outside the stacks/],
    [serviceOf('shop-x'), /it has no stack/],
    [serviceOf('shop-web'), /it has no stack/],
    [serviceOf('shop-us-web', { stack: 'shop-us' }), /its stack is shop-us/],
    [{ ...shop('x'), name: 'hidden-web' }, /outside the stacks/],
    [{ ...shop('x'), replicas: -1 }, /it is invalid/],
  ];
  for (const [service, expected] of attacks)
    assert.match((await put(service)) ?? 'written', expected, JSON.stringify(service));
  assert.match((await write([ofShop('deployer')], key('service', 'hidden-web'))) ?? '', /outside the stacks/);
  const both = [ofShop('deployer'), { role: 'deployer', stack: 'shop-eu' } as const];
  assert.match((await write(both, key('service', 'shop-eu-hidden'), shop('eu-hidden'))) ?? '', /would move/);
  const reader = [{ role: 'viewer' } as const, { role: 'viewer', stack: 'hidden' } as const, ofShop('deployer')];
  assert.match((await write(reader, key('service', 'hidden-web'))) ?? '', /outside the stacks/);
  for (const service of [
    ...services.slice(0, 1).map((service) => ({ ...service, restart: 1 })),
    shop('a', {
      networks: ['proxy', 'shop_back'],
      routes: [{ host: 'shop.example', path: '/a' }, { host: 'new.example' }],
    }),
    shop('tcp', { ...tcp, routes: [{ listen: 5433 }] }),
    shop('b', { run: { ...mounting('shop_data'), image_volumes: 'shop_b' } }),
    shop('c', { run: mounting('common', { read_only: true }) }),
  ])
    assert.equal(await put(service), undefined);
});

test('the stack of the target decides about a policy, even if both are on one network', async (t) => {
  const { root, write } = await start(t);
  const put = (policy: MTLSPolicy) => write([ofShop('deployer')], key('policy', policy.policy_id), policy);
  const stack = 'shop';
  for (const attack of [
    policy('shop-web', 'hidden-db', { stack }),
    policy('shop-web', 'shop-eu-hidden', { stack }),
    policy('shop-web', '*', { policy_id: 'shop-all', stack }),
    policy('*', '*', { policy_id: 'shop-all', access: 'deny' }),
    policy('*', 'hidden-web', { policy_id: 'shop-all', stack }),
    policy('shop-web', 'hidden-web', { stack, mode: 'disabled' }),
    policy('shop-web', 'hidden-web'),
    policy('shop-web', 'hidden-web', { stack }),
    policy('hidden-web', 'shop-web', { stack: 'hidden' }),
    policy('hidden-web', 'hidden-db', { stack: 'hidden' }),
    policy('shop-web', 'shop-db', { policy_id: 'hidden-web-to-hidden-db' }),
    policy('shop-web', 'shop-db', { stack: 'hidden' }),
  ])
    assert.notEqual(await put(attack), undefined, JSON.stringify(attack));
  for (const own of [
    policy('shop-web', 'shop-db', { stack }),
    policy('*', 'shop-web', { policy_id: 'shop-closed', access: 'deny' }),
    policy('hidden-web', 'shop-web'),
  ]) {
    assert.equal(await put(own), undefined);
    assert.equal(await write([ofShop('deployer')], key('policy', own.policy_id)), undefined);
  }
  for (const given of [
    policy('shop-web', 'hidden-db', { access: 'deny' }),
    policy('*', 'shop-web', { policy_id: 'strict' }),
  ]) {
    await putAs(root, key('policy', given.policy_id), given);
    assert.match((await write([ofShop('admin')], key('policy', given.policy_id))) ?? '', /belongs to the cluster/);
  }
});

test('no role for a stack writes a grant, a quota, an instance, a certificate or the audit log', async (t) => {
  const { root, write } = await start(t);
  const roles = [ofShop('admin')];
  for (const kind of Object.keys(kinds) as Kind[]) {
    if (['service', 'policy', 'job-run', 'volume', 'instance'].includes(kind)) continue;
    for (const id of ['shop', 'shop-web'])
      assert.ok(await write(roles, key(kind, ...idFields(kind).map(() => id)), {}), kind);
  }
  const instance = { service: 'shop-web', instance_id: 'x', node_id: 'a', ip: '127.0.0.1', port: 2379, state: 'ready' };
  assert.match((await write(roles, key('instance', 'shop-web', 'x'), instance)) ?? '', /names an address/);
  const volume = {
    service: 'shop-web',
    slot: '1',
    node_id: 'a',
    sources: ['hidden_data'],
    created_at: '2026-12-01T00:00:00Z',
  };
  assert.match((await write(roles, key('volume', 'shop-web', '1'), volume)) ?? '', /hidden_data is outside/);
  assert.equal(await write(roles, key('volume', 'shop-web', '1'), { ...volume, sources: ['shop_data'] }), undefined);
  assert.match((await write([ofShop('deployer')], key('volume', 'shop-web', '1'))) ?? '', /needs the role operator/);
  await putAs(root, key('job-run', 'hidden-db', 'x'), {});
  assert.match((await write(roles, key('job-run', 'hidden-db', 'x'))) ?? '', /outside the stacks/);
  const certificate = {
    fingerprint_sha256: 'a'.repeat(64),
    user: 'eve',
    role: 'admin',
    expires_at: '2099-01-01T00:00:00Z',
  };
  assert.match(
    (await write([{ role: 'operator' }], key('client-certificate', 'a'.repeat(64)), certificate)) ?? '',
    /needs the role admin/,
  );
});

test('guards and failed transactions reveal nothing, and a write cannot be aimed at a later revision', async (t) => {
  const race: (() => Promise<unknown>)[] = [];
  const { as, root } = await start(t, (store) =>
    overriding(store, {
      get: async (path) => {
        const found = await store.get(path);
        if (path.endsWith('shop-x')) await race.pop()?.();
        return found;
      },
    }),
  );
  const { audit, store } = as(ofShop('deployer'));
  const denied = { code: 'store_denied' };
  for (const name of ['hidden-web', 'hidden-absent', 'shop-hidden']) {
    const guards = [{ key: key('service', name), modRevision: 0 }];
    await assert.rejects(store.transact(guards, []), denied);
    assert.equal((await audit.commit({ writes: [], guards }, [])).status, 'failed');
  }
  await assert.rejects(store.transact([{ key: key('ingress', 'a'), value: '{}' }], []), denied);
  const { current } = await store.transact([{ key: key('ingress', 'a'), modRevision: 0 }], []);
  assert.doesNotMatch(current.get(key('ingress', 'a'))?.value ?? 'hidden', /hidden/);
  const write = { key: key('service', 'shop-x'), value: JSON.stringify(shop('x')) };
  const attempts = [
    async (expect: number) => (await audit.commit({ writes: [{ ...write, expect }] }, [])).status === 'done',
    async () => (await store.transact([], [{ type: 'put', ...write }])).succeeded,
  ];
  for (const attempt of attempts) {
    const { revision } = await root.store.transact([], [{ type: 'delete', key: write.key }]);
    race.push(() => putAs(root, write.key, serviceOf('shop-x')));
    await store.list(clusterPrefix('demo'));
    assert.equal(await attempt(revision + 1).catch(() => false), false);
    assert.equal((await root.store.get(write.key)).kv?.value, JSON.stringify(serviceOf('shop-x')));
  }
});

test('a deployer of a stack deploys it on a common network, and the audit log has the real name', async (t) => {
  const { as, root } = await start(t);
  await assert.rejects(
    collect(ops.deployStack(as(ofShop('deployer')), stackOf('services: {web: {image: "app:2"}}'))),
    /it names another user as its author/,
  );
  const context = { ...as(ofShop('deployer')), operator: 'eve' };
  const web = 'services:\n  web: {image: "app:1", networks: [proxy], volumes: ["data:/data"], expose: [80]}\n';
  const rest = 'networks: {proxy: {external: true}}\nvolumes: {data: {}}\n';
  const { result } = await collect(ops.deployStack(context, stackOf(web + rest)));
  assert.deepEqual(
    result.map(({ action, id }) => `${id} ${action}`),
    ['shop/1 created'],
  );
  await carryOutDeployments(root, 'shop');
  await putAs(root, key('cluster'), { ...(await readValid(root, 'cluster', [])).record, mesh_access: 'deny' });
  const ruleOf = async (source: string, target: string) =>
    (await ops.explainPolicy(context, { source, target })).access_rule;
  assert.equal(await ruleOf('hidden-web', 'shop-web'), 'the network proxy');
  assert.match(await ruleOf('hidden-web', 'hidden-db'), /^mesh_access/);
  // The vault of this test has its own user.
  const acts = (await ops.listAudit(root, {})).filter(({ subject }) => !String(subject).startsWith('secret/'));
  assert.deepEqual(
    new Set(acts.map(({ actor, subject }) => [actor, subject].join(' '))),
    new Set(['eve stack/shop', 'eve deployment/shop/1', 'eve service/shop-web']),
  );
  const { revision } = await root.store.get(key('cluster'));
  const attack = stackOf(`${web}  evil: {image: "app:1", ports: ["8080:80"]}\n${rest}`);
  for (const operation of [ops.diffStack, ops.deployStack])
    await assert.rejects(
      collect<unknown, unknown>(operation(context, attack)),
      /you may not write service\/shop-evil: the port 8080/,
    );
  assert.equal((await root.store.get(key('cluster'))).revision, revision);
  const { result: deleted } = await collect(ops.deleteStack(context, { stack: 'shop', confirm: true }));
  assert.deepEqual(
    deleted.map(({ action }) => action),
    ['deleted'],
  );
});

test('no warning or preview of a deployer of a stack takes a service that it cannot see for absent', async (t) => {
  const { as, root } = await start(t);
  const context = { ...as(ofShop('deployer')), operator: 'eve' };
  await ops.createDatabaseServer(root, {
    image: 'postgres:17',
    name: 'main',
    resources: { cpu_millicores: 500, memory_bytes: 2 ** 29 },
  });
  await putAs(root, key('cluster'), { ...(await readValid(root, 'cluster', [])).record, mesh_access: 'deny' });
  await putAs(root, key('policy', 'to-hidden'), policy('*', 'hidden-tcp', { policy_id: 'to-hidden' }));
  const fields = 'databases: [{server: main, env: URL}], upstreams: [{service: hidden-tcp}]';
  const release = (tag: number) =>
    stackOf(
      `services: {web: {image: "app:${tag}", networks: [proxy], x-photoncloud: {${fields}}}}\nnetworks: {proxy: {external: true}}`,
    );
  await collect(ops.deployStack({ ...as({ role: 'deployer' }), operator: 'eve' }, release(1)));
  await carryOutDeployments(root, 'shop');
  await ops.deleteRecords(root, { kind: 'policy', ids: ['shop-web-to-main'] });
  const { result: preview } = await collect(ops.diffStack(context, release(2)));
  assert.doesNotMatch(JSON.stringify(preview.blocked), /no such service/);
  const { events } = await collect(ops.deployStack(context, release(2)));
  await carryOutDeployments(root, 'shop');
  assert.deepEqual(
    events
      .flatMap((event) => (event.type === 'planned' ? event.changes : []))
      .filter(({ action }) => action !== 'unchanged')
      .map(({ action, id, notes = [] }) => [`${id} ${action}`, ...notes]),
    [['shop-web update'], ['shop-web-to-main create']],
  );
  const blocked = [
    {
      slot: 0,
      since: '2026-12-01T00:00:00Z',
      ...explain('waiting_for_dependency', { services: ['job'], problems: ['job: it has not run yet'] }),
    },
  ];
  const { record: status } = await readValid(root, 'service-status', ['shop-web']);
  const { modRevision } = await readValid(root, 'service', ['shop-web']);
  await putAs(root, key('service-status', 'shop-web'), { ...status, observed_mod_revision: modRevision, blocked });
  const explained = JSON.stringify(await ops.explainSubject(context, { subject: 'shop-web' }));
  assert.match(explained, /it has not run yet/);
  assert.doesNotMatch(explained, /apply service|no such service/);
});

test('apply, deploy and scale refuse what exceeds a quota', async (t) => {
  const { as, root } = await start(t);
  const context = as(ofShop('deployer'));
  const quota = sourcesOf({ kind: 'Quota', stack: 'shop', memory_bytes: 2 ** 30 });
  await assert.rejects(ops.applyDocuments(context, quota), /needs the role operator for the cluster/);
  await ops.applyDocuments(root, quota);
  const sized = (replicas: number) =>
    sourcesOf(documentOf(shop('a', { replicas, resources: { memory_bytes: 2 ** 29 } })));
  const exceeded = /the stack shop would need 1.5 GiB of memory, and its quota is 1 GiB; nothing was written/;
  await assert.rejects(ops.applyDocuments(context, sized(3)), exceeded);
  await ops.applyDocuments(context, sized(2));
  await assert.rejects(ops.scaleServices(context, { replicas: { 'shop-a': 3 } }), exceeded);
  await assert.rejects(
    collect(ops.deployStack(context, stackOf('services: {b: {image: "app:1"}}'))),
    /shop-b needs a memory limit/,
  );
});

test('an almost full store refuses what a deployer adds, but no deletion and no operator', async (t) => {
  const root = opContext();
  const owners = new OwnerCache({ ...root, log: silentLog });
  t.after(() => owners.close());
  const state = { isOn: true, isFull: false, isAlmostFull: true, version: '3.5.0', peerUrls: [] };
  const inspector = {
    state: () => Promise.resolve(state),
    operators: () => Promise.resolve([]),
    voters: () => Promise.resolve([]),
  };
  const as = (role: UserRole) => ({
    ...root,
    ...storeAccessOf({ ...root, owners, inspector, acts: limitOfActs(root.clock) }, { name: 'eve', roles: [{ role }] }),
  });
  await putAs(root, key('service', 'web'), serviceOf('web'));
  await assert.rejects(ops.restartService(as('deployer'), { service: 'web' }), {
    code: 'store_full',
    message: /almost full/,
  });
  assert.equal((await ops.restartService(as('operator'), { service: 'web' })).changed, true);
  assert.partialDeepStrictEqual(await ops.deleteRecords(as('deployer'), { kind: 'service', ids: ['web'] }), [
    { action: 'deleted' },
  ]);
});

test('a deployer that has used up its audit records changes nothing until time has passed, and an operator does', async (t) => {
  const { acts, as, root } = await start(t);
  const restart = (role: RoleBinding) => ops.restartService(as(role), { service: 'shop-web' });
  while (acts.fail('eve') !== 'limited');
  await assert.rejects(restart(ofShop('admin')), { code: 'too_many_requests', message: /too many changes/ });
  await restart({ role: 'operator' });
  await root.clock.advance(2000);
  await restart(ofShop('deployer'));
});

test('a large record uses up more of the limit of a deployer than a small one', async (t) => {
  const { acts, as, root } = await start(t);
  const apply = async (service: Service): Promise<string> =>
    JSON.stringify(await ops.applyDocuments(as(ofShop('deployer')), sourcesOf(documentOf(service))));
  const large = shop('large', { run: { image: 'app:1', files: [{ path: '/a', content: 'a'.repeat(40_000) }] } });
  while (acts.fail('eve') !== 'limited');
  await root.clock.advance(10_000);
  assert.match(await apply(shop('small')), /"created"/);
  assert.match(await apply(large), /too_many_requests/);
  await root.clock.advance(30_000);
  assert.match(await apply(large), /"created"/);
});

test("a stack's deployer uses the databases that its stack has on another server, and gets no other", async (t) => {
  const { as, root } = await start(t);
  await ops.createDatabaseServer(root, { image: 'postgres:17', name: 'main', resources: {} });
  const app = (name: string, stack: string, database?: string): object => ({
    ...documentOf(serviceOf(name, { stack })),
    databases: [{ server: 'main', env: 'URL', name: database }],
  });
  await ops.applyDocuments(root, sourcesOf(app('shop-eu-blog', 'shop-eu')));
  await ops.deleteRecords(root, { kind: 'service', ids: ['shop-eu-blog'] });
  for (const roles of [[ofShop('deployer')], [ofShop('deployer'), { role: 'viewer' } as const]])
    await assert.rejects(
      ops.applyDocuments(as(...roles), sourcesOf(app('shop-blog', 'shop', 'eu-blog'))),
      /no database on main yet/,
    );
  const eve = as(ofShop('deployer'));
  // Neither a secret nor a job of its own stack passes for a database.
  await ops.setSecret(eve, { name: 'shop/database.main.blog.url', value: 'AA==' });
  const forged = { ...shop('job'), metadata: { 'photoncloud.database': 'main/shop/blog' } };
  await ops.applyDocuments(eve, sourcesOf(documentOf(forged)));
  await assert.rejects(
    ops.applyDocuments(eve, sourcesOf(app('shop-blog', 'shop'))),
    /its target main is outside your stacks/,
  );

  await ops.applyDocuments(root, sourcesOf(app('shop-blog', 'shop')));
  await ops.deleteRecords(eve, { kind: 'policy', ids: ['shop-blog-to-main'] });
  const written = await ops.applyDocuments(eve, sourcesOf(app('shop-worker', 'shop', 'blog')));
  assert.deepEqual(
    written.map(({ action, id }) => `${id} ${action}`),
    ['shop-worker created', 'shop-worker-to-main created'],
  );
});

test('only an admin sets the host name that invitations lead to', async (t) => {
  const { root, write } = await start(t);
  const { record } = await readValid(root, 'cluster', []);
  const set = (role: UserRole, fields: object) => write([{ role }], key('cluster'), { ...record, ...fields });
  assert.match((await set('operator', { dashboard_host: 'a.example' })) ?? '', /only an admin sets dashboard_host/);
  assert.equal(await set('admin', { dashboard_host: 'a.example' }), undefined);
  assert.equal(await set('operator', { dashboard_host: 'a.example', mesh_access: 'deny' }), undefined);
  assert.match((await set('operator', { dashboard_host: 'b.example' })) ?? '', /only an admin/);
});

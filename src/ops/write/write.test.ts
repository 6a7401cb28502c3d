import { textOf } from '#model/core/advice.ts';
import type { Change } from './change.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseEntry } from '#model/validation/parse-entry.ts';
import type { PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { parseManifests } from './manifest.ts';
import { opContext, putAs, type TestOpContext } from '#ops/testing/context.ts';
import { describeWritten, exitCodeOf } from '#cli/output/written.ts';
import type { Written } from '#ops/store/written.ts';
import { oidcSource } from '#plan/access/credentials.ts';
import { Credentials } from '#store/access/credentials.ts';
import { planChanges, writeChanges } from './write.ts';

type Fields = Record<string, unknown>;

const nodeKey = keyOf('demo', 'node', 'n1');
const serviceKey = keyOf('demo', 'service', 'a');
const node = { node_id: 'n1', ip: '10.0.0.1', roles: ['worker'], labels: { zone: 'a' } };
const service = { name: 'a', protocol: 'http', ports: { http: 80 }, run: { image: 'x:1' }, replicas: 1 };

function plan(context: TestOpContext, documents: Fields[], whole = false): Promise<Change[]> {
  const text = documents.map((document) => JSON.stringify(document)).join('\n---\n');
  return planChanges(context, parseManifests([{ file: 'f', text }], { clusterId: 'demo', anyKind: true }), { whole });
}

async function apply(context: TestOpContext, ...documents: Fields[]): Promise<Written[]> {
  return writeChanges(context, await plan(context, documents));
}

async function stored(context: TestOpContext, key: string): Promise<Fields | undefined> {
  const { kv } = await context.store.get(key);
  return kv && (JSON.parse(kv.value) as Fields);
}

test('apply creates and updates records, and writes nothing without a change', async () => {
  const context = opContext();
  const document = { kind: 'Service', ...service };
  assert.deepEqual((await apply(context, document)).map(describeWritten), ['service/a created']);
  const after = context.memory.revision;
  assert.deepEqual((await apply(context, document)).map(describeWritten), ['service/a unchanged']);
  assert.deepEqual(
    (await apply(context, Object.fromEntries(Object.entries(document).reverse()))).map(describeWritten),
    ['service/a unchanged'],
  );
  assert.equal(context.memory.revision, after);
  assert.deepEqual((await apply(context, { ...document, replicas: 2 })).map(describeWritten), ['service/a updated']);
  assert.deepEqual(await stored(context, serviceKey), { ...service, replicas: 2 });
});

test('apply keeps the fields of other owners, and reports where the document differs', async () => {
  const context = opContext();
  const observed = {
    state: 'active',
    last_heartbeat: '2026-12-01T00:00:00Z',
    machine_id: 'm',
    conditions: [],
    capacity: { cpu_millicores: 5 },
    intent: 'draining',
  };
  await putAs(context, nodeKey, { ...node, ...observed });
  const [change] = await plan(context, [{ kind: 'Node', ...node, roles: [], state: 'failed' }]);
  assert.deepEqual(change?.notes, ['$.state is ignored: it belongs to the controller']);
  assert.deepEqual(change?.differences, [{ path: '$.roles', before: ['worker'], after: [] }]);
  assert.equal(exitCodeOf(await writeChanges(context, [change ?? assert.fail()])), 0);
  assert.deepEqual(await stored(context, nodeKey), { ...node, roles: [], ...observed });
});

test('omitted fields get a generated value at first, and later applies keep it', async () => {
  const context = opContext();
  const key = keyOf('demo', 'cluster');
  const cluster = { kind: 'Cluster', cluster_id: 'demo', environment: 'dev' };
  await apply(context, cluster);
  const made = await stored(context, key);
  assert.match(String(made?.['created_at']), /^\d{4}-\d\d-\d\dT/);
  await context.clock.advance(60_000);
  assert.deepEqual((await apply(context, cluster)).map(describeWritten), ['cluster unchanged']);
  await apply(context, { ...cluster, timings: { lease_s: 20 } });
  assert.deepEqual(await stored(context, key), { ...made, timings: { lease_s: 20 } });
  const instance = { instance_id: 'i', service: 'a', node_id: 'n1', ip: '10.0.0.1', port: 80 };
  await apply(context, { kind: 'Instance', ...instance });
  assert.deepEqual(await stored(context, keyOf('demo', 'instance', 'a', 'i')), { ...instance, state: 'starting' });
  await putAs(context, keyOf('demo', 'instance', 'a', 'i'), { ...instance, state: 'ready' });
  await apply(context, { kind: 'Instance', ...instance, port: 81 });
  assert.deepEqual(await stored(context, keyOf('demo', 'instance', 'a', 'i')), {
    ...instance,
    port: 81,
    state: 'ready',
  });
  // With --force, the document must contain all required fields.
  await assert.rejects(plan(context, [cluster], true), /\$\.created_at is missing/);
});

test('a document that replaces a broken record keeps what other owners wrote before it broke', async () => {
  const context = opContext();
  const key = keyOf('demo', 'cluster');
  const meta = {
    cluster_id: 'demo',
    environment: 'dev',
    created_at: '2026-01-01T00:00:00Z',
    uid: 'abcdefgh',
    epoch: 2,
  };
  const cluster = { kind: 'Cluster', cluster_id: 'demo', environment: 'dev' };
  await putAs(context, key, meta);
  await putAs(context, key, 'not JSON');
  const [change] = await plan(context, [cluster]);
  assert.deepEqual(change?.notes, [
    'replaces an invalid record; fields of controllers and agents are restored from its last valid version',
  ]);
  await apply(context, cluster);
  assert.deepEqual(await stored(context, key), meta);
  for (const text of ['not JSON', 'nor this']) await putAs(context, key, text);
  await apply(context, cluster);
  assert.deepEqual(await stored(context, key), meta);
  // After a deletion the store has no earlier version of the record.
  await context.store.transact([], [{ type: 'delete', key }]);
  await putAs(context, key, 'not JSON');
  await apply(context, cluster);
  assert.equal((await stored(context, key))?.['uid'], undefined);
});

test('fields of a newer version are kept', async () => {
  const context = opContext();
  await putAs(context, nodeKey, { ...node, from_the_future: { x: 1 } });
  await apply(context, { kind: 'Node', ...node, ip: '10.0.0.2' });
  assert.deepEqual(await stored(context, nodeKey), { ...node, ip: '10.0.0.2', from_the_future: { x: 1 } });
});

test('apply keeps the pause and the restart counter of the rollout commands if the document omits them', async () => {
  const context = opContext();
  const existingService = { ...service, update: { max_surge: 2, paused: true }, restart: 3 };
  await putAs(context, serviceKey, existingService);
  const document = { kind: 'Service', ...service, update: { max_surge: 2 } };
  assert.equal((await plan(context, [document]))[0]?.verdict, 'unchanged');
  const [change] = await plan(context, [{ ...document, run: { image: 'x:2' } }]);
  assert.deepEqual(change?.differences, [{ path: '$.run.image', before: 'x:1', after: 'x:2' }]);
  assert.match(change.notes.map(textOf).join(), /is paused; to resume it: photoncloud-ctl rollout resume a/);
  await apply(context, { kind: 'Service', ...service, update: { paused: false }, restart: 4 });
  assert.deepEqual(await stored(context, serviceKey), { ...service, update: { paused: false }, restart: 4 });
  await apply(context, { kind: 'Job', name: 'a', run: { image: 'x:1' } });
  assert.equal((await stored(context, serviceKey))?.['restart'], undefined);
});

test('after a failed rollout an unchanged document starts no retry, and apply shows the command for it', async () => {
  const context = opContext();
  const observed = await putAs(context, serviceKey, service);
  const rollout = { state: 'failed', revision: '0'.repeat(16), since: '2026-12-01T00:00:00Z' };
  const status = {
    observed_mod_revision: observed,
    desired: 1,
    ready: 0,
    updated: 0,
    blocked: [],
    conditions: [],
    rollout,
  };
  await putAs(context, keyOf('demo', 'service-status', 'a'), status);
  const [change] = await plan(context, [{ kind: 'Service', ...service }]);
  assert.match(
    change?.notes.map(textOf).join() ?? '',
    /its rollout failed; to retry: photoncloud-ctl rollout restart a$/,
  );
});

test('a draining state written by hand becomes the intent', async () => {
  const context = opContext();
  await putAs(context, nodeKey, { ...node, state: 'active' });
  await apply(context, { kind: 'Node', ...node, state: 'draining' });
  assert.deepEqual(await stored(context, nodeKey), { ...node, state: 'active', intent: 'draining' });
});

test('a heartbeat between read and write is no conflict; a change by another operator is', async () => {
  const context = opContext();
  await putAs(context, nodeKey, node);
  const heartbeat = await plan(context, [{ kind: 'Node', ...node, roles: [] }]);
  await putAs(context, nodeKey, { ...node, last_heartbeat: '2026-12-01T00:00:00Z' });
  assert.equal(exitCodeOf(await writeChanges(context, heartbeat)), 0);
  assert.deepEqual(await stored(context, nodeKey), { ...node, roles: [], last_heartbeat: '2026-12-01T00:00:00Z' });

  const meanwhile = await plan(context, [{ kind: 'Node', ...node, roles: ['ingress'] }]);
  await putAs(context, nodeKey, { ...node, roles: [], labels: { zone: 'b' } });
  const written = await writeChanges(context, meanwhile);
  assert.equal(exitCodeOf(written), 4);
  assert.match(
    written.map(describeWritten).join(),
    /was changed meanwhile \(mod_revision \d+ → \d+\): \$\.labels\.zone: "a" → "b"/,
  );
  assert.deepEqual(await stored(context, nodeKey), { ...node, roles: [], labels: { zone: 'b' } });
});

test("a node's first report between read and write is a conflict only for a field that the document has", async () => {
  for (const [stated, code] of [
    [{}, 0],
    [{ arch: 'arm64' }, 4],
  ] as const) {
    const context = opContext();
    await putAs(context, nodeKey, node);
    const changes = await plan(context, [{ kind: 'Node', ...node, roles: [], ...stated }]);
    await putAs(context, nodeKey, { ...node, arch: 'amd64' });
    assert.equal(exitCodeOf(await writeChanges(context, changes)), code);
    assert.deepEqual(await stored(context, nodeKey), { ...node, arch: 'amd64', ...(code === 0 && { roles: [] }) });
  }
});

test('a record that was created, deleted or broken meanwhile is a conflict, and blocks no other record', async () => {
  const context = opContext();
  await putAs(context, serviceKey, service);
  const documents = [
    { kind: 'Service', ...service, replicas: 5 },
    { kind: 'Service', ...service, name: 'b' },
    { kind: 'Service', ...service, name: 'c' },
  ];
  const changes = await plan(context, documents);
  await context.store.transact([], [{ type: 'delete', key: serviceKey }]);
  await putAs(context, keyOf('demo', 'service', 'b'), { ...service, name: 'b', replicas: 9 });
  const written = await writeChanges(context, changes);
  assert.deepEqual(
    written.map(({ action }) => action),
    ['conflict', 'conflict', 'created'],
  );
  assert.match(
    written.map(describeWritten).join('\n'),
    /service\/a was deleted meanwhile.*\n.*service\/b was created meanwhile: \$\.replicas: 9 → 1/,
  );
  assert.equal((await stored(context, keyOf('demo', 'service', 'b')))?.['replicas'], 9);
  assert.equal(exitCodeOf(written), 4);
});

test('two simultaneous writes with the same content are no conflict', async () => {
  const context = opContext();
  const changes = await plan(context, [{ kind: 'Service', ...service }]);
  await putAs(context, serviceKey, service);
  assert.deepEqual((await writeChanges(context, changes)).map(describeWritten), ['service/a unchanged']);
});

test("a document that was read before another operator's write is refused with the changes", async () => {
  const context = opContext();
  const read = await putAs(context, serviceKey, service);
  await putAs(context, serviceKey, { ...service, replicas: 3 });
  await assert.rejects(
    plan(context, [{ kind: 'Service', ...service, drain_s: 1, mod_revision: read }]),
    (error: PhotonError) => {
      assert.match(error.explain(), /service\/a has changed since it was read.*\$\.replicas: 1 → 3/);
      return error.exitCode === 4;
    },
  );
  const nodeRead = await putAs(context, nodeKey, node);
  await putAs(context, nodeKey, { ...node, last_heartbeat: '2026-12-01T00:00:00Z' });
  assert.equal(exitCodeOf(await apply(context, { kind: 'Node', ...node, roles: [], mod_revision: nodeRead })), 0);
  await assert.rejects(
    plan(context, [{ kind: 'Service', ...service, name: 'gone', mod_revision: 1 }]),
    (error: PhotonError) => error.exitCode === 4,
  );
  await context.store.compact(context.memory.revision);
  await assert.rejects(
    plan(context, [{ kind: 'Service', ...service, mod_revision: read }]),
    (error: PhotonError) => error.exitCode === 4,
  );
});

test('a broken record is repaired, and keeps the valid fields of other owners', async () => {
  const context = opContext();
  await putAs(context, nodeKey, { ...node, ip: 7, state: 'active', last_heartbeat: 'yesterday' });
  const [change] = await plan(context, [{ kind: 'Node', ...node }]);
  assert.deepEqual(change?.notes, ['replaces an invalid record']);
  await writeChanges(context, [change ?? assert.fail()]);
  assert.deepEqual(await stored(context, nodeKey), { ...node, state: 'active' });
  await putAs(context, serviceKey, 'not JSON');
  assert.equal(exitCodeOf(await apply(context, { kind: 'Service', ...service })), 0);
  const { kv } = await context.store.get(serviceKey);
  assert.ok(kv && parseEntry('demo', kv)?.ok);
});

test("an operator can set an instance's state only if no agent manages the instance", async () => {
  const context = opContext();
  const instance = { instance_id: 'a-0', service: 'a', node_id: 'n1', ip: '10.0.0.1', port: 80, state: 'ready' };
  await apply(context, { kind: 'ServiceInstance', ...instance });
  await apply(context, { kind: 'ServiceInstance', ...instance, state: 'draining' });
  const key = keyOf('demo', 'instance', 'a', 'a-0');
  assert.equal((await stored(context, key))?.['state'], 'draining');
  await putAs(context, keyOf('demo', 'assignment', 'n1', 'a', 'a-0'), {});
  await apply(context, { kind: 'ServiceInstance', ...instance, state: 'ready' });
  assert.equal((await stored(context, key))?.['state'], 'draining');
});

test('a service without ports gets a note only if it had some, and is no upstream of another service', async () => {
  const context = opContext();
  const sender = { kind: 'Service', name: 'sender', run: { image: 'sender:1' } };
  assert.deepEqual((await plan(context, [sender]))[0]?.notes, []);
  await apply(context, { ...sender, protocol: 'http', ports: { http: 80 } });
  const changes = await plan(context, [sender]);
  assert.deepEqual(changes[0]?.notes, ['it no longer has ports, so no other service can call it']);
  await writeChanges(context, changes);
  const { kind: _kind, ...record } = sender;
  assert.deepEqual(await stored(context, keyOf('demo', 'service', 'sender')), {
    ports: {},
    protocol: 'tcp',
    ...record,
  });
  assert.deepEqual((await plan(context, [{ ...sender, replicas: 2 }]))[0]?.notes, []);
  const caller = { kind: 'Service', ...service, upstreams: [{ service: 'sender' }] };
  await assert.rejects(plan(context, [caller]), /\$\.upstreams\[0\]: a can't call sender, which has no ports/);
  const called = { ...sender, protocol: 'http', ports: { http: 80 } };
  await apply(context, called, caller);
  await assert.rejects(plan(context, [sender]), /\$\.upstreams\[0\]: a can't call sender, which has no ports/);
  const extended = { ...caller, upstreams: [{ service: 'sender', port: 9443 }] };
  await assert.rejects(plan(context, [called, extended]), /a can't call port 9443 of sender, which does not have it/);
  await plan(context, [{ ...called, extra_ports: [{ port: 9443 }] }, extended]);
});

test('a changed policy gets a new time, an unchanged one keeps its own', async () => {
  const context = opContext();
  const policy = {
    policy_id: 'p',
    environment: 'dev',
    source_service: '*',
    target_service: 'a',
    mtls_required: true,
    mode: 'strict',
  };
  const key = keyOf('demo', 'policy', 'p');
  await apply(context, { kind: 'MTLSPolicy', ...policy });
  assert.equal((await stored(context, key))?.['updated_at'], '2026-12-01T00:00:00.000Z');
  await context.clock.advance(60_000);
  const before = context.memory.revision;
  await apply(context, { kind: 'MTLSPolicy', ...policy });
  assert.equal(context.memory.revision, before);
  await apply(context, { kind: 'MTLSPolicy', ...policy, mode: 'permissive' });
  assert.equal((await stored(context, key))?.['updated_at'], '2026-12-01T00:01:00.000Z');
});

test("the cluster's uid can't be changed by accident", async () => {
  const context = opContext();
  const meta = {
    cluster_id: 'demo',
    environment: 'dev',
    created_at: '2026-12-01T00:00:00Z',
    uid: 'original',
    epoch: 2,
  };
  await putAs(context, keyOf('demo', 'cluster'), meta);
  await apply(context, { kind: 'ClusterMeta', ...meta, uid: 'another1', timings: { lease_s: 5 } });
  assert.deepEqual(await stored(context, keyOf('demo', 'cluster')), { ...meta, timings: { lease_s: 5 } });
});

test('a route with the local name of a node that serves no routes gets a note', async () => {
  const context = opContext();
  await putAs(context, nodeKey, node);
  const [change] = await plan(context, [
    { kind: 'Service', ...service, routes: [{ host: 'shop.local' }, { host: 'n1.local' }] },
  ]);
  assert.match(
    change?.notes.map(textOf).join('\n') ?? '',
    /^\$\.routes\[1\]: n1\.local is not announced: it is the name of n1, .*role ingress$/,
  );
});

test('a module gets a note unless a node runs its driver', async () => {
  const context = opContext();
  const run = { driver: 'wasi', command: ['/opt/a.wasm'], digest: `sha256:${'0'.repeat(64)}` };
  const notesWith = async (drivers: string[]): Promise<string | undefined> => {
    await putAs(context, nodeKey, { ...node, drivers });
    return (await plan(context, [{ kind: 'Job', name: 'report', run }]))[0]?.notes.map(textOf).join();
  };
  assert.match(
    (await notesWith(['docker'])) ?? '',
    /^\$\.run\.driver: no node runs the driver wasi; set enabled = true/,
  );
  assert.equal(await notesWith(['docker', 'wasi']), '');
});

test('a wildcard below .local gets a note, as it is not announced', async () => {
  const [change] = await plan(opContext(), [
    { kind: 'Service', ...service, routes: [{ host: '*.pics.example' }, { host: '*.pics.local' }] },
  ]);
  assert.match(
    change?.notes.map(textOf).join('\n') ?? '',
    /^\$\.routes\[1\]: \*\.pics\.local is not announced: multicast DNS has no wildcards/,
  );
});

test('a role of the OIDC settings that returns while no controller runs revives no session, and others stay', async () => {
  const context = opContext();
  const credentials = new Credentials(context);
  const [admins, staff] = [
    { group: 'admins', role: 'admin' },
    { group: 'staff', role: 'viewer' },
  ] as const;
  const configure = (...roles: object[]) =>
    apply(context, { kind: 'OidcSettings', issuer: 'https://id.example', client_id: 'cluster', roles });
  await configure(admins, staff);
  const sources = [oidcSource((await credentials.oidc()) ?? assert.fail())];
  for (const { group, role } of [admins, staff])
    await credentials.create({ type: 'session', user: `oidc/${group}`, roles: [{ role }], groups: [group], sources });

  await configure(staff);
  await configure(admins, staff);
  assert.deepEqual(
    (await credentials.list()).map(({ record }) => record.user),
    ['oidc/staff'],
  );
});

import assert from 'node:assert/strict';
import { randomBytes, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { after, before, test } from 'node:test';
import { callApi } from '#api/client.ts';
import { registerClient } from '#api/clients/register.ts';
import { ClusterSecrets } from '#api/cluster-secrets.ts';
import { paths } from '#api/protocol.ts';
import { ownDirectory } from '#testing/owned.ts';
import { waitFor } from '#testing/scratch.ts';
import { passwordSecret, targetSecret } from '#model/backups/backups.ts';
import { specIdOf } from '#model/apps/revision.ts';
import { deployerPrefix, keyOf, prefixOf } from '#model/core/keys.ts';
import { schemaOf } from '#model/validation/schema.ts';
import { alertSecret, maxSecretBytes } from '#model/secrets/secrets.ts';
import { timestamp } from '#model/core/time.ts';
import { type Secrets, withSecrets } from '#ops/core/secret-values.ts';
import { addAlertChannel } from '#ops/explain/alerts.ts';
import { getRecord } from '#store/read.ts';
import { opContext } from '#ops/testing/context.ts';
import { createAuthorities, saveAuthorities } from '#pki/ca/authority.ts';
import { CaDirectory } from '#pki/ca/ca-directory.ts';
import { issueLeaf } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import type { UserRole } from '#plan/access/principal.ts';
import { systemRandom } from '#platform/random.ts';
import { loginId } from '#plan/secrets/registry-logins.ts';
import { blocksOf, deployerRate } from '#plan/secrets/size-limits.ts';
import { silentLog } from '#platform/silent-log.ts';
import { systemClock } from '#platform/time/clock.ts';
import { auditKey, openAuditChain } from '#store/audit/chain.ts';
import { addMasterKey } from '#store/testing/master-key.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { type Api, createApi } from '#controller/api/server.ts';
import { createCsr } from '#pki/x509/csr.ts';
import { readSecretsRequest } from '#controller/api/http/request-body.ts';

const clusterId = 'demo';
const store = new MemoryStore(systemClock).client('controller');
const ports = { store, clock: systemClock, random: systemRandom, log: silentLog, clusterId };
const authorities = createAuthorities({ clusterId, now: Date.now() });
let dir: string;
let caDirectory: CaDirectory;
let api: Api;
const space = { isOn: true, isFull: false, isAlmostFull: false, version: '3.5.0', peerUrls: [] };
const inspector = {
  state: () => Promise.resolve(space),
  operators: () => Promise.resolve([]),
  voters: () => Promise.resolve([]),
};

const put = (key: string, record: unknown) => store.transact([], [{ type: 'put', key, value: JSON.stringify(record) }]);

before(async () => {
  dir = await ownDirectory('run', 'api');
  await saveAuthorities(dir, authorities);
  await addMasterKey(store, clusterId, dir);
  caDirectory = await CaDirectory.open({ ...ports, caDir: dir });
  await put(keyOf(clusterId, 'cluster'), {
    cluster_id: clusterId,
    environment: 'test',
    created_at: timestamp(Date.now()),
  });
  const audit = openAuditChain({ ...ports, name: 'test', key: await auditKey(undefined) });
  api = await createApi({
    ...ports,
    authorities: caDirectory,
    audit,
    inspector,
    listen: '127.0.0.1:0',
    endpoints: () => ['http://127.0.0.1:1'],
  });
  for (const kind of ['ca', 'controller'] as const)
    await waitFor(kind, async () => (await store.list(prefixOf(clusterId, kind))).kvs.length > 0);
});

after(async () => {
  await api.close();
  caDirectory.close();
  await store.close();
  await rm(dir, { recursive: true, force: true });
});

/** Asks as an operation in the controller does, or for an operator as photoncloud-ctl with direct access does. */
async function as<R>(role: UserRole, use: (secrets: Secrets) => Promise<R>): Promise<R> {
  if (role === 'viewer' || role === 'deployer') {
    const principal = { name: role, roles: [{ role }] };
    const secrets = ClusterSecrets.inController((request) =>
      api.secrets.answer(principal, readSecretsRequest(request)),
    );
    return withSecrets({ ...opContext(), openSecrets: () => Promise.resolve(secrets) }, use);
  }
  const certificate = await registerClient({ ...ports, user: role, role });
  const openSecrets = () => ClusterSecrets.open({ ...ports, user: role, certificate });
  try {
    return await withSecrets({ ...opContext(), openSecrets }, use);
  } finally {
    await certificate.close();
  }
}

function fetchAs(nodeId: string, body: object, path: string = paths.instanceSecrets) {
  const { privateKey, privateKeyPem: keyPem } = generateKey();
  const { certPem } = issueLeaf(authorities.issuing, {
    identity: { clusterId, kind: 'node', name: nodeId },
    publicKey: privateKey,
    now: Date.now(),
  });
  const own = { certPem: certPem + authorities.issuing.certPem, keyPem };
  return callApi(`https://127.0.0.1:${api.address.port}`, {
    method: 'POST',
    path,
    roots: authorities.root.certPem,
    own,
    body,
  });
}

test("a deployer and an operator write and read the largest value; a viewer gets nothing, and no user gets the cluster's keys", async () => {
  const content = { scope: 'shop', name: 'large', value: randomBytes(maxSecretBytes) };
  for (const role of ['deployer', 'operator'] as const) {
    await as(role, (secrets) => secrets.put(content));
    assert.deepEqual((await as(role, (secrets) => secrets.read(content))).value, content.value);
  }
  await assert.rejects(
    as('viewer', (secrets) => secrets.read(content)),
    /needs the role deployer/,
  );
  await assert.rejects(
    as('viewer', (secrets) => secrets.versionsOf([content])),
    { code: 'api_denied' },
  );
  await assert.rejects(
    as('admin', (secrets) => secrets.read({ scope: '_cluster', name: 'version-key' })),
    { code: 'api_denied' },
  );
});

test('a node gets the version that its assignment names, and only while it has the assignment', async () => {
  const { version } = await as('deployer', (secrets) =>
    secrets.put({ scope: '_', name: 'token', value: Buffer.from('one') }),
  );
  await as('deployer', (secrets) => secrets.put({ scope: '_', name: 'token', value: Buffer.from('two') }));
  const asked = { service: 'web', instance_id: 'web-0' };
  const key = keyOf(clusterId, 'assignment', 'node-1', 'web', 'web-0');
  const [example] = schemaOf('assignment').examples as object[];
  const run = { image: 'web:1', secrets: [{ name: 'token', version }] };
  const spec = { node_id: 'node-1', service: 'web', spec_id: specIdOf(run) };
  await put(keyOf(clusterId, 'run-spec', 'node-1', 'web', spec.spec_id), { ...spec, run });
  await put(key, { ...example, ...asked, ...spec, run: undefined });
  for (const node of ['node-1', 'node-2']) await put(keyOf(clusterId, 'node', node), {});
  assert.deepEqual((await fetchAs('node-1', asked)).fields, {
    secrets: [{ name: 'token', version, value: btoa('one') }],
  });
  assert.equal((await fetchAs('node-2', asked)).status, 403);
  await store.transact([], [{ type: 'delete', key: keyOf(clusterId, 'secret-value', '_', 'token', version) }]);
  const { fields, status } = await fetchAs('node-1', asked);
  assert.deepEqual([status, fields['message']], [503, `secret/token: has no version ${version}`]);
  await store.transact([], [{ type: 'delete', key }]);
  assert.equal((await fetchAs('node-1', asked)).status, 403);
});

const loginOf = (registry: string, stack: string | undefined, password = 'open sesame') => ({
  ...loginId(registry, stack),
  value: Buffer.from(JSON.stringify({ username: 'ops', password })),
});

test('no user reads or compares a login; a deployer changes only that of a stack, and causes no request to loopback', async (context) => {
  let requests = 0;
  const server = createServer((_, response) => response.end(String(++requests)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  context.after(() => server.close());
  const registry = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const ofStack = loginOf(registry, 'shop');
  const ofAll = loginOf(registry, undefined);
  await as('deployer', async (secrets) => {
    assert.match((await secrets.put(ofStack)).unchecked ?? '', /only an operator/);
    await assert.rejects(secrets.put(ofAll), /needs the role operator/);
    await assert.rejects(secrets.delete(ofAll), /needs the role operator/);
    assert.match((await secrets.test(ofStack)).warning ?? '', /only an operator/);
    for (const id of [ofAll, targetSecret('far')]) await assert.rejects(secrets.test(id), /the role operator/);
    await assert.rejects(secrets.put({ ...ofStack, value: Buffer.from('text') }), { code: 'invalid_argument' });
  });
  assert.equal(requests, 0);
  await as('admin', async (secrets) => {
    await secrets.put(ofAll);
    await assert.rejects(secrets.read(ofStack), { code: 'api_denied' });
    await assert.rejects(secrets.versionsOf([ofStack]), { code: 'api_denied' });
    await assert.rejects(secrets.fingerprintsOf({ ...ofStack, value: Buffer.from('[]') }), { code: 'api_denied' });
  });
  assert.equal(requests, 1);
});

test('a login that cannot be checked replaces no other one', async () => {
  const login = loginOf('silent.localhost', undefined);
  await as('operator', async (secrets) => {
    const { version } = await secrets.put(login);
    await assert.rejects(secrets.put(loginOf('silent.localhost', undefined, 'typo')), /the previous one stays/);
    assert.partialDeepStrictEqual(await secrets.put(login), { version, changed: false });
  });
});

test('an alert channel gets another URL only if that accepts a test, and a trial holds only for its own secret', async (context) => {
  const server = createServer(({ url }, response) => response.writeHead(url === '/typo' ? 404 : 200).end());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  context.after(() => server.close());
  const base = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const stored = async () => (await getRecord(ports, 'alert-channel', 'ops')) ?? assert.fail();
  const principal = { name: 'anna', roles: [{ role: 'operator' as const }] };
  const openSecrets = async () =>
    ClusterSecrets.inController((request) => api.secrets.answer(principal, readSecretsRequest(request)));
  const audit = openAuditChain({ ...ports, name: 'anna', key: await auditKey(undefined) });
  const add = (path: string) =>
    addAlertChannel(
      { ...opContext(), ...ports, audit, openSecrets },
      { name: 'ops', format: 'json', url: base + path },
    );
  await add('/first');
  const first = await stored();
  await assert.rejects(add('/typo'), /stays as it was: it answered 404/);
  assert.deepEqual([await stored(), (await add('/second')).tested], [first, true]);
  assert.notDeepEqual(await stored(), first);
  const trial = { channel: await stored(), url: base };
  await as('deployer', async (secrets) => {
    await assert.rejects(secrets.test(alertSecret('ops'), trial), /the role operator/);
    await assert.rejects(secrets.test({ scope: 'shop', name: 'own' }, trial), { code: 'invalid_argument' });
  });
  const targetAt = (location: string) =>
    ({ name: 'far', storage: { type: 's3', location }, created_at: timestamp(0) }) as const;
  await put(keyOf(clusterId, 'backup-target', 'far'), targetAt('https://s3.example/own'));
  const elsewhere = { target: targetAt(`${base}/other`) };
  await as('operator', (secrets) =>
    assert.rejects(secrets.test(targetSecret('far'), elsewhere), { code: 'invalid_argument' }),
  );
});

test("a node gets a login only for the image of an instance that is assigned to it, and only that of the instance's stack", async () => {
  // Without a port, no registry is asked.
  const registry = 'localhost';
  const other = 'other.localhost';
  await as('operator', async (secrets) => {
    for (const login of [
      loginOf(registry, 'shop', 'of shop'),
      loginOf(registry, undefined, 'of all'),
      loginOf(other, undefined),
    ])
      await secrets.put(login);
  });
  const instance = { service: 'app', instance_id: 'app-0' };
  const key = keyOf(clusterId, 'assignment', 'node-1', 'app', 'app-0');
  const { image_digest: _digest, ...example } = (schemaOf('assignment').examples as Record<string, unknown>[])[0] ?? {};
  const ask = (nodeId: string, host = registry) => fetchAs(nodeId, { ...instance, registry: host }, paths.login);
  for (const node of ['node-1', 'node-2']) await put(keyOf(clusterId, 'node', node), {});
  for (const [stack, expected] of [
    ['shop', { stack: 'shop', login: { username: 'ops', password: 'of shop' } }],
    ['blog', { login: { username: 'ops', password: 'of all' } }],
  ] as const) {
    await put(key, { ...example, ...instance, node_id: 'node-1', stack, run: { image: `${registry}/app:1` } });
    assert.deepEqual((await ask('node-1')).fields, expected);
  }
  assert.deepEqual([(await ask('node-2')).status, (await ask('node-1', other)).status], [403, 403]);
  await store.transact([], [{ type: 'delete', key }]);
  assert.equal((await ask('node-1')).status, 403);

  const images = [{ service: 'app', image: `${registry}/app:1` }];
  const order = { node_id: 'node-1', order_id: 'o', owner: 'move/x', task: 'receive', volumes: [], images };
  await put(keyOf(clusterId, 'volume-order', 'node-1', 'o'), order);
  await put(keyOf(clusterId, 'service', 'app'), { name: 'app', protocol: 'http', ports: { http: 80 } });
  const askForOrder = (nodeId: string, host = registry) =>
    fetchAs(nodeId, { service: 'app', order_id: 'o', registry: host }, paths.login);
  assert.deepEqual((await askForOrder('node-1')).fields, { login: { username: 'ops', password: 'of all' } });
  assert.deepEqual([(await askForOrder('node-2')).status, (await askForOrder('node-1', other)).status], [403, 403]);
  await store.transact([], [{ type: 'delete', key: keyOf(clusterId, 'service', 'app') }]);

  // A deployment pulls the image of a service before it creates that service.
  const app = { service: 'app', stack: 'shop', slot: 0, revision: '0'.repeat(16), run: { image: `${registry}/app:1` } };
  await put(keyOf(clusterId, 'volume-order', 'node-1', 'o'), { ...order, task: 'pull', app });
  assert.partialDeepStrictEqual((await askForOrder('node-1')).fields, { stack: 'shop' });
});

test('only a builder gets the logins of a stack without an instance, and only if the stack follows a repository', async () => {
  await as('operator', (secrets) => secrets.put(loginOf('localhost', 'site', 'of site')));
  const git = { url: 'https://git.example/site', ref: 'main', request: '1' };
  await put(keyOf(clusterId, 'node', 'node-1'), { node_id: 'node-1', ip: '10.0.0.1', roles: ['builder'] });
  await put(keyOf(clusterId, 'node', 'node-2'), { node_id: 'node-2', ip: '10.0.0.2' });
  const ask = (nodeId: string) => fetchAs(nodeId, { stack: 'site', registry: 'localhost' }, paths.login);
  await put(keyOf(clusterId, 'stack', 'site'), { stack: 'site' });
  assert.equal((await ask('node-1')).status, 403);
  await put(keyOf(clusterId, 'stack', 'site'), { stack: 'site', source: { git } });
  assert.deepEqual((await ask('node-1')).fields, { stack: 'site', login: { username: 'ops', password: 'of site' } });
  assert.equal((await ask('node-2')).status, 403);
});

test('a node gets only the secrets and the internal certificates that its table names', async () => {
  const id = { scope: 'shop', name: 'cert' };
  const [old, current] = await as('deployer', async (secrets) => [
    await secrets.put({ ...id, value: Buffer.from('old') }),
    await secrets.put({ ...id, value: Buffer.from('current') }),
  ]);
  const secret = { ...id, version: current?.version };
  const hosts = [
    { host: 'wiki.internal', tls: 'internal' },
    { host: 'shop.org', tls: 'acme' },
  ];
  for (const node of ['edge', 'lost', 'deleted'])
    await put(keyOf(clusterId, 'ingress', node), {
      revision: 1,
      listen: [],
      routes: [],
      https: { hosts, peers: [] },
      secrets: [secret],
    });
  for (const node of ['edge', 'worker', 'deleted']) await put(keyOf(clusterId, 'liveness', node), {});
  for (const node of ['edge', 'worker', 'lost']) await put(keyOf(clusterId, 'node', node), {});
  const ask = (node: string, body: object) => fetchAs(node, body, paths.routeSecrets);
  const valueOf = async (body: object) => Buffer.from(String((await ask('edge', body)).fields['value']), 'base64');
  const internal = { host: 'wiki.internal', csr_pem: createCsr(generateKey().privateKey) };
  assert.equal(String(await valueOf(secret)), 'current');
  const issued = new X509Certificate(await valueOf(internal));
  assert.deepEqual([issued.subjectAltName, issued.ca], ['DNS:wiki.internal', false]);
  assert.ok(issued.verify(new X509Certificate(await as('viewer', (secrets) => secrets.internalRoot())).publicKey));
  const refused = [
    ...['worker', 'lost', 'deleted'].flatMap((node) => [ask(node, secret), ask(node, internal)]),
    ask('edge', { ...secret, version: old?.version }),
    ask('edge', { ...internal, host: 'shop.org' }),
  ];
  for (const { status } of await Promise.all(refused)) assert.equal(status, 403);
  const audited = (await store.list(deployerPrefix(clusterId))).kvs.filter(({ value }) =>
    value.includes('certificate_issued'),
  );
  assert.partialDeepStrictEqual(
    audited.map(({ value }) => JSON.parse(value) as object),
    [{ actor: 'spiffe://photoncloud/demo/node/edge', subject: 'host/wiki.internal' }],
  );
});

test('a node gets the password of a repository only for its own order, and that password opens no other one', async () => {
  await as('operator', (secrets) =>
    secrets.put({ ...targetSecret('far'), value: Buffer.from('{"private_key":"key"}') }),
  );
  const { version } = await as('deployer', (secrets) =>
    secrets.put({ scope: 'shop', name: 'dump', value: Buffer.from('login') }),
  );
  const app = {
    service: 'shop-db',
    stack: 'shop',
    slot: 0,
    run: { image: 'db:1', secrets: [{ name: 'dump', version }] },
  };
  for (const node of ['one', 'two', 'removed']) {
    const repository = { target: 'far', storage: { type: 'directory', location: '/far' }, path: `demo/shop/${node}/0` };
    const order = {
      node_id: node,
      order_id: node,
      owner: 'backup/shop-db/0',
      task: 'backup',
      volumes: [],
      app,
      repository,
    };
    await put(keyOf(clusterId, 'volume-order', node, node), order);
    if (node !== 'removed') await put(keyOf(clusterId, 'node', node), {});
  }
  const ask = (node: string, order = node) => fetchAs(node, { order_id: order }, paths.backupKeys);
  const password = String((await as('operator', (secrets) => secrets.read(passwordSecret('demo/shop/one/0')))).value);
  assert.deepEqual((await ask('one')).fields, {
    keys: { password },
    secrets: [{ name: 'dump', version, value: btoa('login') }],
  });
  const other = await ask('two');
  assert.deepEqual([other.status, JSON.stringify(other.fields).includes(password)], [200, false]);
  await store.transact([], [{ type: 'delete', key: keyOf(clusterId, 'volume-order', 'two', 'two') }]);
  for (const { status } of await Promise.all([ask('two', 'one'), ask('two'), ask('removed')]))
    assert.equal(status, 403);
  assert.ok(!JSON.stringify(await store.list('')).includes(password));
});

test("an almost full store refuses a deployer's secret, but not its deletion or an operator's", async (context) => {
  space.isAlmostFull = true;
  context.after(() => (space.isAlmostFull = false));
  const content = { scope: 'full', name: 'key', value: Buffer.from('x') };
  await assert.rejects(
    as('deployer', (secrets) => secrets.put(content)),
    { code: 'store_full', message: /almost full/ },
  );
  await as('operator', (secrets) => secrets.put(content));
  await as('deployer', (secrets) => secrets.delete(content));
});

test('a deployer that writes without a pause is refused, and an operator is not', async (context) => {
  // Without time, no room returns.
  context.mock.method(
    systemClock,
    'monotonic',
    (
      (now: number) => () =>
        now
    )(systemClock.monotonic()),
  );
  const content = { scope: 'flood', name: 'large', value: randomBytes(maxSecretBytes) };
  const flood = async (secrets: Secrets): Promise<void> => {
    for (let sent = 0; sent <= deployerRate.burst; sent += blocksOf(maxSecretBytes)) await secrets.put(content);
  };
  await assert.rejects(as('deployer', flood), {
    code: 'too_many_requests',
    message: /too many secrets/,
    next: /Try again/,
  });
  await as('operator', (secrets) => secrets.put(content));
});

test('a tag is resolved with the login of its stack; a viewer asks nothing, and a deployer reaches loopback only with a grant', async (t) => {
  const digest = `sha256:${'1'.repeat(64)}`;
  let requests = 0;
  const registry = createServer(({ headers }, response) => {
    requests++;
    const isKnown = headers.authorization === `Basic ${btoa('anna:sesame')}`;
    response
      .writeHead(isKnown ? 200 : 401, { 'www-authenticate': 'Basic realm="r"', 'docker-content-digest': digest })
      .end();
  }).listen(0, '127.0.0.1');
  t.after(() => registry.close());
  await once(registry, 'listening');
  const { port } = registry.address() as AddressInfo;
  const image = `127.0.0.1:${port}/app`;
  const value = Buffer.from(JSON.stringify({ username: 'anna', password: 'sesame' }));
  await as('deployer', (secrets) => secrets.put({ ...loginId(`127.0.0.1:${port}`, 'tags'), value }));
  const ask = async (role: UserRole, stack: string) =>
    JSON.stringify(await as(role, (secrets) => secrets.digestsOf(stack, [{ service: 'tags-web', image }])));
  await assert.rejects(ask('viewer', 'tags'), { code: 'api_denied' });
  assert.match(await ask('deployer', 'tags'), /needs a grant/);
  await put(keyOf(clusterId, 'service', 'tags-web'), {
    name: 'tags-web',
    stack: 'tags',
    ports: {},
    protocol: 'tcp',
    run: { image },
  });
  await put(keyOf(clusterId, 'grant', 'tags-web'), {
    service: 'tags-web',
    access: [`loopback:${port}`],
    later_revisions: true,
  });
  assert.match(await ask('deployer', 'other'), /needs a grant/);
  assert.equal(requests, 0);
  assert.equal(await ask('deployer', 'tags'), JSON.stringify([{ digest: `${image}@${digest}` }]));
  assert.match(await ask('operator', 'other'), /requires a login/);
});

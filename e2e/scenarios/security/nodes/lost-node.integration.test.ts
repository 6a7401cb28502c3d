// An attacker has root on node-2: its files, its certificates, and the place of its agent. Each test is one attack on
// the rest of the cluster, which must fail, or something that the attacker can do. The store has TLS and permissions.
// lost-node.real.test.ts runs the same tests on etcd.
import assert from 'node:assert/strict';
import { sign } from 'node:crypto';
import { after, before, test } from 'node:test';
import type { Store } from '#platform/ports.ts';
import type { Node, ServiceInstance, ServiceStatus } from '#model/core/generated.ts';
import { type ApiAnswer, callApi } from '#api/client.ts';
import { paths } from '#api/protocol.ts';
import { spiffeId } from '#pki/spiffe.ts';
import { createCsr } from '#pki/x509/csr.ts';
import * as der from '#pki/x509/der.ts';
import { oids, subjectAltName } from '#pki/x509/extensions.ts';
import { generateKey, publicKeyInfo } from '#pki/x509/keys.ts';
import { writePem } from '#pki/x509/pem.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { type AgentHandle, type Cluster, startCluster } from '#testing/cluster.ts';
import { isHermetic } from '#testing/real-parts.ts';
import { key } from '#testing/records.ts';
import { first } from '#e2e/scenarios/killing.ts';
import {
  apply,
  eventually,
  type Instance,
  nodesActive,
  nodesOf,
  probing,
  readyInstances,
} from '#e2e/scenarios/support.ts';
import { secureStore, storeAsOperator } from '#e2e/scenarios/security/securing.ts';
import { callWith, denied, held, rootsOf, securedEndpoints, storeAs } from '#e2e/scenarios/security/stolen.ts';

const app = `require('node:http').createServer((req, res) => res.end('ok')).listen(process.env.PORT, process.env.HOST ?? '127.0.0.1')`;
const run = { driver: 'process', command: [process.execPath, '-e', app], stop_timeout_s: 1 };
const serviceAt = (name: string, placement: object, more: object = {}) => ({
  name,
  protocol: 'http',
  ports: { http: 8080 },
  health: { type: 'http', path: '/', ...probing },
  run,
  placement,
  ...more,
});

let cluster: Cluster;
/** node-2. */
let lost: AgentHandle;
/** The store, with the certificate of node-2, of its service `own`, and of an operator. */
let asNode: Store;
let asSidecar: Store;
let asOperator: Store;
/** The instance of db on node-1. */
let db: Instance;
/** The instances on node-2. */
let own: Instance;
let web: Instance;

before(async () => {
  const options = { nodes: 2, firstHost: 241, caddy: false };
  cluster = await startCluster({ name: 'lost', environment: 'prod', ...options });
  lost = first(cluster.agents.slice(1));
  await apply(cluster, ...nodesOf(cluster));
  await nodesActive(cluster);
  await apply(
    cluster,
    {
      kind: 'MTLSPolicy',
      policy_id: 'own-to-db',
      environment: 'prod',
      source_service: 'own',
      target_service: 'db',
      access: 'deny',
    },
    serviceAt('db', { constraints: ['zone==a'] }, { run: { ...run, env: { MODE: 'fast' } } }),
    serviceAt('own', { constraints: ['zone==b'] }),
    serviceAt('web', { spread: 'zone' }, { replicas: 2 }),
  );
  db = first(await readyInstances(cluster, 'db', 1));
  own = first(await readyInstances(cluster, 'own', 1));
  web = first((await readyInstances(cluster, 'web', 2)).filter(({ node_id: node }) => node === lost.nodeId));
  await secureStore(cluster);
  asOperator = storeAsOperator(cluster);
  await takeOver();
});

after(async () => {
  await Promise.all([asNode, asSidecar, asOperator].map((store) => store?.close()));
  await cluster?.stop();
});

/** Ends the agent of node-2, and keeps the node alive in its place. */
async function takeOver(): Promise<void> {
  asNode = storeAs(cluster, lost);
  asSidecar = storeAs(cluster, lost, 'own');
  const liveness = key(cluster, `liveness/${lost.nodeId}`);
  const { kv } = await asNode.get(liveness);
  assert.ok(kv);
  await lost.program.stop('SIGKILL');
  await asNode.transact([], [{ type: 'put', key: liveness, value: kv.value, lease: await asNode.leaseGrant(3600) }]);
  await reportNode({});
}

// ---------------------------------------------------------------- helpers

async function read<T>(path: string): Promise<T | undefined> {
  const { kv } = await asOperator.get(key(cluster, path));
  return kv && (JSON.parse(kv.value) as T);
}

async function list<T>(path: string): Promise<T[]> {
  return (await asOperator.list(key(cluster, path))).kvs.map(({ value }) => JSON.parse(value) as T);
}

/** Writes a report of node-2. Returns its key. */
async function report(path: string, record: object): Promise<string> {
  const target = key(cluster, `reports/${lost.nodeId}/${path}`);
  await asNode.transact([], [{ type: 'put', key: target, value: JSON.stringify(record) }]);
  return target;
}

/** Reports what the agent has reported about node-2, with these changes. */
async function reportNode(changes: object): Promise<void> {
  const { kv } = await asNode.get(key(cluster, `reports/${lost.nodeId}/node`));
  assert.ok(kv);
  await report('node', { ...(JSON.parse(kv.value) as object), last_heartbeat: new Date().toISOString(), ...changes });
}

const reportInstance = (service: string, id: string, changes: object): Promise<string> =>
  report(`instances/${service}/${id}`, { state: 'ready', reported_at: new Date().toISOString(), ...changes });

/** Waits until the controller has read and deleted a report. */
const isDeleted = (target: string): Promise<boolean> =>
  eventually(
    cluster,
    'the controller to delete the report',
    async () => (await asOperator.get(target)).kv === undefined,
  );

function askApi(path: string, body: object): Promise<ApiAnswer> {
  const { cert: certPem, key: keyPem } = held(lost);
  return callApi(first(cluster.controllers).apiUrl, {
    method: 'POST',
    path,
    roots: rootsOf(lost),
    own: { certPem, keyPem },
    body,
  });
}

const newCsr = (): string => createCsr(generateKey().privateKey);

async function certificateStatus(body: object): Promise<number> {
  return (await askApi(paths.certificates, { csr_pem: newCsr(), ...body })).status;
}

/** A certificate request that names a node, which agents never send. */
function csrNaming(name: string): string {
  const { privateKey } = generateKey();
  const names = subjectAltName({ uris: [spiffeId({ clusterId: cluster.clusterId, kind: 'node', name })] });
  const asked = der.sequence(der.oid(oids.extensionRequest), der.setOf(der.sequence(names)));
  const info = der.sequence(
    der.integer(Buffer.from([0])),
    der.sequence(),
    der.parseDer(publicKeyInfo(privateKey)),
    der.explicit(0, asked),
  );
  const signature = der.bitString(sign('sha256', der.encodeDer(info), privateKey));
  return writePem(
    der.encodeDer(der.sequence(info, der.sequence(der.oid(oids.ecdsaWithSha256)), signature)),
    'CERTIFICATE REQUEST',
  );
}

// ---------------------------------------------------------------- writes to the store

/** Tests that node-2 can neither write nor delete these keys, with any of its certificates. */
function cannotWrite(name: string, ...targets: string[]): void {
  test(name, async () => {
    for (const store of [asNode, asSidecar])
      for (const target of targets.map((path) => key(cluster, path))) {
        await denied(store.transact([], [{ type: 'put', key: target, value: '{}' }]));
        await denied(store.transact([], [{ type: 'delete', key: target }]));
      }
  });
}

cannotWrite(
  'a node cannot write the reports of another node',
  'reports/node-1/node',
  'reports/node-1/instances/db/db-0',
);
cannotWrite('a node cannot write the liveness of another node', 'liveness/node-1');
cannotWrite('a node cannot write the record of a node, not even its own', 'nodes/node-1', 'nodes/node-2');
cannotWrite('a node cannot write instances', 'instances/db/db-0', 'instances/own/own-0');
cannotWrite('a node cannot write assignments', 'assignments/node-1/db/db-0', 'assignments/node-2/db/db-0');
cannotWrite(
  'a node cannot write services, revisions and routes',
  'services/db',
  'revisions/db/0',
  'ingress/node-1',
  'addresses/db',
);
cannotWrite(
  'a node cannot write policies, certificates and revocations',
  'mtls/policies/own-to-db',
  'mtls/ca',
  'mtls/revoked/0',
);
cannotWrite(
  'a node cannot write events and job output outside its reports',
  'events/node/node-1/lost',
  'joboutput/task/run/0',
);
cannotWrite(
  'a node cannot write the settings of the cluster, or become its controller',
  'meta',
  'controller/leader',
  'controllers/x',
);

test('a node cannot end the lease of another node', async () => {
  const liveness = key(cluster, 'liveness/node-1');
  const { kv } = await asOperator.get(liveness);
  assert.ok(kv);
  await denied(asNode.leaseRevoke(kv.lease));
  const attached = asNode.transact(
    [],
    [{ type: 'put', key: key(cluster, 'reports/node-2/x'), value: '{}', lease: kv.lease }],
  );
  // Some versions of etcd accept this: see docs/threat-model.md.
  await (isHermetic() ? denied(attached) : attached.catch(() => undefined));
  await denied(asNode.leaseRevoke(kv.lease));
  assert.equal((await asOperator.get(liveness)).kv?.lease, kv.lease);
});

// ---------------------------------------------------------------- false reports

test('a node that reports labels and roles gets none, and no instance that needs them', async () => {
  const labels = { zone: 'b', tier: 'secret' };
  await reportNode({ labels, roles: ['vault'], ingress_revision: 7 });
  const node = await eventually(cluster, 'the report to be copied', async () => {
    const record = await read<Node>('nodes/node-2');
    return record?.ingress_revision === 7 ? record : undefined;
  });
  assert.deepEqual([node.labels, node.roles], [{ zone: 'b' }, ['worker']]);
  await apply(cluster, serviceAt('vault', { constraints: ['tier==secret'] }), serviceAt('safe', { roles: ['vault'] }));
  for (const name of ['vault', 'safe']) {
    const status = await eventually(cluster, `a plan for ${name}`, () =>
      read<ServiceStatus>(`status/services/${name}`),
    );
    assert.deepEqual(
      status.blocked.map(({ reason }) => reason),
      ['no_node'],
    );
    assert.deepEqual(await list(`assignments/node-2/${name}/`), []);
  }
});

test('an image digest that a node reports reaches no other node', async () => {
  const hash = 'bad0'.repeat(16);
  const digest = `web@sha256:${hash}`;
  await reportInstance('web', web.instance_id, { image_digest: digest });
  const reported = () => read<ServiceInstance>(`instances/web/${web.instance_id}`);
  await eventually(cluster, 'the report to be copied', async () => (await reported())?.image_digest === digest);
  // Only node-1 may have reported that it has no firewall, and would then be avoided.
  await apply(cluster, serviceAt('web', { spread: 'zone', max_per_node: 2 }, { replicas: 4 }));
  const onOther = await eventually(cluster, 'another instance on node-1', async () => {
    const all = (await list<ServiceInstance>('instances/web/')).filter(({ node_id: node }) => node === 'node-1');
    return all.length === 2 && all.every(({ state }) => state === 'ready') ? all : undefined;
  });
  const records = [...(await list('assignments/')), ...(await list('revisions/')), ...onOther];
  assert.ok(records.length > 4);
  assert.ok(!JSON.stringify(records).includes(hash));
});

test('a node that reports the end of an instance elsewhere changes nothing', async () => {
  const before = await read<ServiceInstance>(`instances/db/${db.instance_id}`);
  assert.equal(before?.state, 'ready');
  for (const state of ['unhealthy', 'gone'])
    await isDeleted(await reportInstance('db', db.instance_id, { state, desired: 'stopped', node_id: 'node-2' }));
  const { last_heartbeat: _before, ...expected } = before;
  const { last_heartbeat: _after, ...found } =
    (await read<ServiceInstance>(`instances/db/${db.instance_id}`)) ?? assert.fail();
  assert.deepEqual(found, expected);
  assert.equal(await callWith(held(lost, 'web'), db), 200);
});

// ---------------------------------------------------------------- other identities

test('a node gets no certificate of a service that is not placed there, not even after it reports an instance', async () => {
  assert.equal(await certificateStatus({ service: 'own' }), 200);
  assert.equal(await certificateStatus({ service: 'db' }), 403);
  const invented = await reportInstance('db', 'db-9', { node_id: 'node-2' });
  assert.equal(await certificateStatus({ service: 'db' }), 403);
  await isDeleted(invented);
  assert.equal(await certificateStatus({ service: 'db' }), 403);
});

test('a node gets no certificate of another node', async () => {
  assert.equal(await certificateStatus({ csr_pem: csrNaming('node-2') }), 200);
  assert.equal(await certificateStatus({ csr_pem: csrNaming('node-1') }), 403);
  assert.equal(await certificateStatus({ node_id: 'node-1' }), 400);
});

test('without a valid token, a machine joins only after an operator has approved it', async () => {
  const machine = { machine_id: 'attacker', hostname: 'node-1', node_id: 'node-1', csr_pem: newCsr() };
  assert.equal((await askApi(paths.join, { ...machine, token: '0123456789.invented' })).status, 401);
  const { fields, status } = await askApi(paths.join, machine);
  assert.deepEqual([status, fields['cert_pem']], [202, undefined]);
});

// ---------------------------------------------------------------- reading and calling

test('a node cannot read the assignments, reports and record of another node, or join tokens', async () => {
  const foreign = ['assignments/node-1/', 'assignments/', 'reports/node-1/', 'nodes/node-1', 'ingress/node-1'].map(
    (path) => key(cluster, path),
  );
  for (const store of [asNode, asSidecar])
    for (const prefix of [...foreign, `deployer/clusters/${cluster.clusterId}/`, '']) await denied(store.list(prefix));
});

test('a service that denies a caller refuses its certificate, and that of the node', async () => {
  assert.equal(await callWith(held(lost, 'own'), db), 403);
  assert.equal(await callWith(held(lost), db), 0);
});

test('without a certificate, the secured store and a service with mTLS answer nothing', async () => {
  const anonymous = openEtcd({
    endpoints: securedEndpoints(cluster),
    identity: () => ({ ca: rootsOf(lost) }),
    retryTimeoutMs: 1,
  });
  await assert.rejects(anonymous.get(key(cluster, 'meta')));
  await anonymous.close();
  assert.equal(await callWith({}, db), 0);
});

// ---------------------------------------------------------------- what the attacker can do

test('a compromised node reads its own assignments, and the environment of no other service', async () => {
  const { kvs } = await asNode.list(key(cluster, 'assignments/node-2/'));
  assert.ok(kvs.some(({ key: found }) => found.endsWith(own.instance_id)));
  const all = (await asOperator.list(key(cluster, ''))).kvs;
  const withEnvironment = all.filter(({ value }) => value.includes('"fast"')).map((kv) => kv.key);
  assert.ok(withEnvironment.includes(key(cluster, 'services/db')));
  for (const store of [asNode, asSidecar]) for (const found of withEnvironment) await denied(store.get(found));
  assert.ok((await asSidecar.get(key(cluster, 'targets/db'))).kv);
});

test('a compromised node calls others as any service that is placed there', async () => {
  assert.equal(await callWith(held(lost, 'web'), db), 200);
});

test('a compromised node reports wrong states of itself and its own instances', async () => {
  const since = new Date().toISOString();
  await reportNode({ conditions: [{ type: 'disk_full', reason: 'disk_full', message: 'invented', since }] });
  await reportInstance('own', own.instance_id, { state: 'unhealthy' });
  await eventually(cluster, 'both reports to be copied', async () => {
    const node = await read<Node>('nodes/node-2');
    const instance = await read<ServiceInstance>(`instances/own/${own.instance_id}`);
    return node?.conditions?.some(({ message }) => message === 'invented') && instance?.state === 'unhealthy';
  });
});

// Secures the plaintext store of a cluster during calls: agents and sidecars must follow the controllers to TLS, no
// call may fail.
// With their permissions the programs must still be able to deploy a service. lost-node.integration.test.ts shows
// what the permissions forbid.
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import type { PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { type AgentHandle, type Cluster, startCluster } from '#testing/cluster.ts';
import { CompanyPki } from '#testing/company-pki.ts';
import { commandOf } from '#testing/programs.ts';
import { freePort, patienceMs, type Program, startProgram } from '#testing/scratch.ts';
import { first } from '#e2e/scenarios/killing.ts';
import {
  apply,
  call,
  eventually,
  failures,
  type Manifest,
  nodesActive,
  nodesOf,
  policyOf,
  probing,
  readyInstances,
  rollOut,
  steadyCalls,
} from '#e2e/scenarios/support.ts';
import { testHandshake } from '#store/etcd/tls-handshake.ts';
import { runSecure, secureStore } from '#e2e/scenarios/security/securing.ts';
import { securedEndpoints, storeAs } from '#e2e/scenarios/security/stolen.ts';

/** Answers requests, or forwards them through the mesh. */
const app = `
const http = require('node:http');
const { PORT, HOST, UPSTREAM, PHOTONCLOUD_MESH, VERSION } = process.env;
http.createServer((req, res) => {
  if (!UPSTREAM || req.url === '/healthz') return res.end(VERSION);
  const { hostname, port } = new URL(PHOTONCLOUD_MESH);
  http.request({ hostname, port, agent: false, path: 'http://' + UPSTREAM + '/', headers: { host: UPSTREAM } }, (up) => {
    res.writeHead(up.statusCode);
    up.pipe(res);
  }).on('error', (error) => { res.writeHead(502); res.end(error.message); }).end();
}).listen(PORT, HOST);`;

/** Certificates outlive the longest wait for a restart, and a rotation replaces them within a tenth of this. */
const leafS = 900;

let cluster: Cluster;
let address: { host: string; port: number };

const on = (zone: string, env: Record<string, string>): Manifest => ({
  protocol: 'http',
  ports: { http: 8080 },
  run: { driver: 'process', command: [process.execPath, '-e', app], env, stop_timeout_s: 1 },
  health: { type: 'http', path: '/healthz', ...probing },
  placement: { constraints: [`zone==${zone}`] },
});

before(async () => {
  const options = { nodes: 2, controllers: 2, firstHost: 151, caddy: false };
  cluster = await startCluster({ name: 'secured', ...options, leafS, isDirect: true });
  await apply(cluster, ...nodesOf(cluster));
  await nodesActive(cluster);
  await apply(
    cluster,
    policyOf('*', 'back', 'strict', true),
    { name: 'back', ...on('a', { VERSION: '1' }) },
    { name: 'front', ...on('b', { UPSTREAM: 'back', VERSION: '1' }) },
  );
  await readyInstances(cluster, 'back', 1);
  const { ip: host, port } = first(await readyInstances(cluster, 'front', 1));
  address = { host, port };
  await eventually(cluster, 'a call through the mesh', async () => (await call(address, 'front')).status === 200);
});

after(() => cluster?.stop());

const programs = (): Program[] => [...cluster.controllers, ...cluster.agents].map(({ program }) => program);

/** Messages of controllers, agents and sidecars about missing permissions, since a time. */
function denials(since: string): string[] {
  const files = [
    ...programs().map(({ logFile }) => logFile),
    ...cluster.agents.map(({ dataDir }) => join(dataDir, 'processes/mesh-agent.log')),
  ];
  const lines = files.flatMap((file) => readFileSync(file, 'utf8').split('\n'));
  return lines.filter((line) => line.includes('store_denied') && (/"time":"([^"]+)"/.exec(line)?.[1] ?? '') > since);
}

test('no call fails while the store gets TLS and access control, and all programs reconnect and continue', async () => {
  const calls = steadyCalls(address, 'front');
  await secureStore(cluster);
  // A new revision needs a plan, assignments, a certificate, reports and discovery.
  const update = async (version: string): Promise<void> => {
    await rollOut(cluster, { name: 'back', ...on('a', { VERSION: version }) });
    await eventually(cluster, 'calls to reach the new revision', () => calls.samples.at(-1)?.detail === version);
  };
  // Programs are denied until they have their permissions, which the first update shows.
  await update('2');
  const since = new Date().toISOString();
  await update('3');
  await calls.stop();
  assert.deepEqual(failures(calls.samples, 200), []);
  assert.deepEqual(denials(since), [], 'no program lacks a right that it needs');
});

test('restarted programs configured with http reach the secured store, and a task saves its output there', async () => {
  const since = new Date().toISOString();
  const agent = first(cluster.agents);
  await Promise.all([...cluster.controllers.map((controller) => controller.kill()), agent.program.stop('SIGKILL')]);
  for (const part of [...cluster.controllers, agent]) part.start();
  const run = { driver: 'process', command: ['/bin/echo', 'from a task'] };
  await apply(cluster, { kind: 'Job', name: 'once', run });
  const done = await cluster.ctl(['job', 'run', 'once', '--wait=300s']);
  assert.equal(done.code, 0, done.stdout + done.stderr);
  assert.match((await cluster.ctl(['logs', '--run', 'once'])).stdout, /from a task/);
  const events = await cluster.ctl(['events', '--for', 'service/back']);
  assert.notEqual(events.stdout.trim(), '', 'agents and controllers write events');
  assert.deepEqual(denials(since), []);
});

interface Rotation {
  signing: string;
  rotation?: { waits: { reason: string }[] };
}

/**
 * Takes a rotation with these flags to its end. It must wait until etcd trusts the new CA, report what to do, and fail
 * no call.
 */
async function rotate(...flags: string[]): Promise<void> {
  const calls = steadyCalls(address, 'front');
  const status = () => cluster.ctlJson<Rotation>(['cluster', 'cert', 'rotate-ca', '--status']);
  const waitsFor = (code: string) => async () => (await status()).rotation?.waits.some(({ reason }) => reason === code);
  const { ca_id: next } = await cluster.ctlJson<{ ca_id: string }>([
    'cluster',
    'cert',
    'rotate-ca',
    '--ca-dir',
    `${cluster.dir}/ca`,
    ...flags,
  ]);
  await eventually(cluster, 'the rotation to wait for etcd', waitsFor('ca_store_distrusts'));
  const { members } = await runSecure(cluster);
  assert.match(first(first(members).lacks), new RegExp(`does not accept certificates of the CA ${next}`));
  await cluster.etcd.restart(first(members).flags);
  await eventually(cluster, 'the next CA to sign', async () => (await status()).signing === next);
  await eventually(cluster, 'the rotation to wait for the certificate of etcd', waitsFor('ca_store_outdated'));
  // etcd reads these files for each handshake, so it needs no restart.
  await runSecure(cluster);
  // Every certificate is replaced, with the permissions of the secured store. `--finish` does not wait until the
  // previous ones expire.
  await eventually(
    cluster,
    'the rotation to be over',
    async () => {
      await cluster.ctl(['cluster', 'cert', 'rotate-ca', '--finish']);
      return (await status()).rotation === undefined;
    },
    patienceMs + 200 * leafS,
  );
  const { members: last } = await runSecure(cluster);
  assert.match(first(first(last).lacks), /still accepts certificates of the CA .*, which is no longer trusted/);
  await cluster.etcd.restart(first(last).flags);
  assert.equal((await runSecure(cluster)).secured, true);
  await calls.stop();
  assert.deepEqual(failures(calls.samples, 200), []);
}

test('a CA rotation waits until etcd trusts the new CA, reports what to do, and fails no call', async (t) => {
  const pki = new CompanyPki();
  t.after(() => pki.close());
  const request = join(cluster.dir, 'ca.csr');
  await cluster.ctlJson(['cluster', 'cert', 'rotate-ca', '--ca-dir', `${cluster.dir}/ca`, '--ca-csr', request]);
  const answer = pki.answer(readFileSync(request, 'utf8'));
  await t.test('to an external CA', () => rotate('--signed-ca', ...answer));
  await t.test('etcd then refuses the other certificates of that PKI', async () => {
    const endpoint = first(securedEndpoints(cluster));
    const read = (ending: string): string => readFileSync(join(cluster.dir, cluster.clusterId + ending), 'utf8');
    const answerTo = async (cert: string, key: string) => (await testHandshake(endpoint, { cert, key })).answer;
    assert.equal(await answerTo(read('.crt'), read('.key')), 'accepted');
    for (const { cert, key } of pki.impostors(cluster.clusterId)) assert.equal(await answerTo(cert, key), 'refused');
  });
  await t.test('and back to a self-signed CA', () => rotate('--self-signed'));
});

// ---------------------------------------------------------------- forbidden access

test('a joined machine gets store permissions, and loses them when its node is deleted', async () => {
  const model = first(cluster.agents);
  const nodeId = 'node-late';
  const late: AgentHandle = { ...model, nodeId, dataDir: join(cluster.dir, nodeId) };
  mkdirSync(late.dataDir, { mode: 0o755 });
  const config = join(cluster.dir, `${nodeId}.toml`);
  const health = `127.0.0.1:${await freePort()}`;
  const text = readFileSync(join(cluster.dir, `${model.nodeId}.toml`), 'utf8');
  const own = text
    .replaceAll(model.dataDir, late.dataDir)
    .replace(`"${model.nodeId}"`, `"${nodeId}"`)
    .replace(new URL(model.healthUrl).host, health);
  writeFileSync(config, own);
  const [command, ...more] = commandOf('agent');
  const args = [...more, 'join', ...(await cluster.joinArgs()), '--config', config, '--ip', '127.0.0.154'];
  late.program = startProgram(cluster.scratch, {
    name: nodeId,
    command,
    args,
    logFile: join(cluster.dir, `${nodeId}.log`),
  });
  const node = async () =>
    (await cluster.ctlJson<Manifest[]>(['get', 'node'])).find((manifest) => manifest['node_id'] === nodeId);
  await eventually(cluster, 'the late node to be active', async () => (await node())?.['state'] === 'active');
  const store = storeAs(cluster, late);
  try {
    assert.ok((await store.get(keyOf(cluster.clusterId, 'node', nodeId))).kv);
    await late.program.stop('SIGKILL');
    const gone = await cluster.ctl(['node', 'delete', nodeId, '--force']);
    assert.equal(gone.code, 0, gone.stderr);
    const isOut = () =>
      store.get(keyOf(cluster.clusterId, 'cluster')).then(
        () => false,
        (error: PhotonError) => error.code === 'store_denied',
      );
    await eventually(cluster, 'its rights to be gone', isOut);
  } finally {
    await store.close();
  }
});

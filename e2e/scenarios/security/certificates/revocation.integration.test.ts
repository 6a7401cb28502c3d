// Revokes certificates during calls: they must be refused everywhere, on open connections too, and then replaced,
// unless the operator forbids it. Also without a controller, and without the store. The apps are processes, so that
// only the mesh is between them.
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { request } from 'node:http';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import type { Condition } from '#model/core/generated.ts';
import { callApi } from '#api/client.ts';
import { paths } from '#api/protocol.ts';
import { type AgentHandle, type Cluster, direct, startCluster } from '#testing/cluster.ts';
import { contentOf, filesBelow } from '#testing/live-files.ts';
import { first, pidsOf } from '#e2e/scenarios/killing.ts';
import {
  apply,
  call,
  eventually,
  failures,
  type Instance,
  nodesActive,
  nodesOf,
  policyOf,
  readRecord,
  readStore,
  readyInstances,
  serviceOf,
  steadyCalls,
} from '#e2e/scenarios/support.ts';
import { callWith, type Credentials, held, rootsOf } from '#e2e/scenarios/security/stolen.ts';

/** Answers requests, and echoes data on upgraded connections. */
const app = `
const http = require('node:http');
const server = http.createServer((req, res) => res.end('ok'));
server.on('upgrade', (req, socket, head) => {
  socket.write('HTTP/1.1 101 Switching Protocols\\r\\nConnection: Upgrade\\r\\nUpgrade: echo\\r\\n\\r\\n');
  socket.on('error', () => {});
  socket.pipe(socket);
});
server.listen(process.env.PORT, process.env.HOST ?? '127.0.0.1');
process.on('SIGTERM', () => process.exit(0));
`;

let cluster: Cluster;
/** The instance of a on node-1, which calls t on node-2. */
let a: Instance;
let control: { host: string; port: number };

before(async () => {
  cluster = await startCluster({ name: 'revoke', nodes: 2, firstHost: 131, caddy: false });
  await apply(cluster, ...nodesOf(cluster));
  await nodesActive(cluster);
  const run = { driver: 'process', command: [process.execPath, '-e', app], stop_timeout_s: 1 };
  const at = (zone: string) => ({ run, placement: { constraints: [`zone==${zone}`] } });
  await apply(cluster, serviceOf('a', at('a')), serviceOf('t', at('b')), policyOf('*', '*', 'strict', true));
  [a] = (await readyInstances(cluster, 'a', 1)) as [Instance];
  await readyInstances(cluster, 't', 1);
  const { records } = await readStore(cluster, 'assignments/node-1/a/');
  const [assignment] = [...records.values()].map(
    (text) => JSON.parse(text) as { app: { addr: string }; mesh: { control: number } },
  );
  assert.ok(assignment);
  control = { host: assignment.app.addr, port: assignment.mesh.control };
  await eventually(cluster, 'a call from a to t', async () => (await callT()) === 200);
});

after(() => cluster?.stop());

// ---------------------------------------------------------------- helpers

const node = (at: 0 | 1): AgentHandle => first(cluster.agents.slice(at));

/** Whether a's sidecar accepts this certificate. */
const letsIn = async (credentials: Credentials): Promise<boolean> => (await callWith(credentials, a)) === 200;

const callT = async (): Promise<number> => (await call(control, 't').catch(() => ({ status: 0 }))).status;

/** An upgraded connection from a to t, like a websocket. */
function upgraded(): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const headers = { host: 't', connection: 'Upgrade', upgrade: 'echo' };
    const sent = request({ ...control, agent: false, headers });
    sent.once('upgrade', (_answer, socket) => {
      socket.on('error', () => undefined);
      resolve(socket.resume());
    });
    sent.once('response', ({ statusCode }) => reject(new Error(`answered ${statusCode}`)));
    sent.once('error', reject);
    sent.end();
  });
}

async function ctl(...args: string[]): Promise<string> {
  const out = await cluster.ctl(args);
  assert.equal(out.code, 0, `${args.join(' ')}: ${out.stdout}${out.stderr}`);
  return out.stdout;
}

// ---------------------------------------------------------------- scenarios

test('a revoked certificate is refused, also on open connections, and is then replaced', async () => {
  const stolen = held(node(1), 't');
  assert.ok(await letsIn(stolen));
  const live = await upgraded();
  assert.match(
    await ctl('cluster', 'cert', 'revoke', 'service/t', '--reason', 'key copied'),
    /^service\/t: \d+ certificates? revoked/,
  );
  await eventually(cluster, 'the live connection to be closed', () => live.destroyed);
  await eventually(cluster, 'the stolen certificate to be refused', async () => !(await letsIn(stolen)));
  await eventually(cluster, 'another certificate', () => held(node(1), 't').fingerprint !== stolen.fingerprint);
  await eventually(cluster, 'calls to be answered again', async () => (await callT()) === 200);
  const calls = steadyCalls(control, 't');
  await calls.more(15);
  assert.deepEqual(failures(await calls.stop(), 200), []);
  assert.equal(await letsIn(stolen), false);
  assert.ok(await letsIn(held(node(1), 't')));
  assert.match(await ctl('user', 'audit', 'list', '--action', 'certificate_revoked'), /service\/t .*key copied/);
});

test('no call fails while a service certificate is renewed', async () => {
  const before = held(node(1), 't');
  const calls = steadyCalls(control, 't');
  await ctl('cluster', 'cert', 'renew', 'service/t');
  await eventually(cluster, 'another certificate', () => held(node(1), 't').fingerprint !== before.fingerprint);
  await calls.more(20);
  const samples = await calls.stop();
  assert.deepEqual(failures(samples, 200), []);
  assert.ok(await letsIn(before), 'the previous certificate stays valid for some minutes');
});

test('without a controller, a revoked certificate is refused and reported until the operator renews it', async () => {
  const [controller] = cluster.controllers;
  assert.ok(controller);
  await controller.kill();
  const stolen = held(node(1), 't');
  await ctl(...direct, 'cluster', 'cert', 'revoke', 'service/t', '--reason', 'out of order', '--no-reissue');
  await eventually(cluster, 'the certificate to be refused', async () => !(await letsIn(stolen)));
  await eventually(cluster, 'calls to be refused', async () => (await callT()) !== 200);
  const barred = async (): Promise<boolean> => {
    const report = await readRecord<{ conditions?: Condition[] }>(cluster, 'reports/node-2/node');
    return (
      report?.conditions?.some(
        ({ type, details }) => type === 'certificate_revoked' && details?.['problem'] === 'out of order',
      ) ?? false
    );
  };
  await eventually(cluster, 'the condition', barred);

  // A renewal needs the record of a controller, and that of the killed one expires with its lease.
  const readControllers = async (): Promise<string[]> => [...(await readStore(cluster, 'controllers/')).records.keys()];
  const killed = await readControllers();
  controller.start();
  await eventually(cluster, 'the new controller', async () =>
    (await readControllers()).some((id) => !killed.includes(id)),
  );

  // A later request of the same agent shows that the controller signs again.
  const identity = held(node(1)).fingerprint;
  await ctl(...direct, 'cluster', 'cert', 'renew', 'node/node-2');
  await eventually(cluster, 'another node certificate', () => held(node(1)).fingerprint !== identity);
  assert.notEqual(await callT(), 200);
  assert.equal(held(node(1), 't').fingerprint, stolen.fingerprint);
  await ctl('cluster', 'cert', 'renew', 'service/t');
  await eventually(cluster, 'calls to be answered again', async () => (await callT()) === 200);
  await eventually(cluster, 'the condition to go', async () => !(await barred()));
});

test('when a node certificate is revoked, the controller refuses it and the node gets a new one', async () => {
  const { apiUrl } = first(cluster.controllers);
  const roots = rootsOf(node(0));
  const tell = async ({ cert: certPem, key: keyPem }: Credentials): Promise<number> => {
    const body = { refusals: [{ service: 'a', reason: 'expired', count: 1 }] };
    return (await callApi(apiUrl, { method: 'POST', path: paths.refusals, roots, own: { certPem, keyPem }, body }))
      .status;
  };
  const stolen = held(node(0));
  assert.equal(await tell(stolen), 204);
  await ctl('cluster', 'cert', 'revoke', 'node/node-1', '--reason', 'disk lost');
  await eventually(cluster, 'it to be refused', async () => (await tell(stolen)) === 401);
  await eventually(cluster, 'another certificate', () => held(node(0)).fingerprint !== stolen.fingerprint);
  assert.equal(await tell(held(node(0))), 204);
});

test('without the store, a restarted sidecar still refuses revoked certificates and reports the outage', async () => {
  const stolen = held(node(1), 't');
  await ctl('cluster', 'cert', 'revoke', '--fingerprint', stolen.fingerprint, '--reason', 'key copied');
  await eventually(
    cluster,
    'calls to be answered again',
    async () => held(node(1), 't').fingerprint !== stolen.fingerprint && (await callT()) === 200,
  );
  const saved = join(node(0).dataDir, 'mesh/state', cluster.clusterId);
  await eventually(cluster, 'the sidecar to save the revocation', () =>
    readdirSync(saved).some(
      (name) => name.endsWith('.json') && readFileSync(join(saved, name), 'utf8').includes(stolen.fingerprint),
    ),
  );
  await cluster.etcd.kill();
  const sidecar = first(pidsOf(node(0), 'mesh-agent'));
  process.kill(sidecar, 'SIGKILL');
  await eventually(
    cluster,
    'the sidecar to serve again',
    async () => pidsOf(node(0), 'mesh-agent').some((pid) => pid !== sidecar) && (await letsIn(held(node(1), 't'))),
  );
  assert.equal(await letsIn(stolen), false);
  const logs = join(node(0).dataDir, 'processes');
  const said = (): boolean =>
    filesBelow(logs).some((path) =>
      contentOf(path)?.includes('the store is unreachable: the last known policies and revocations stay in effect'),
    );
  await eventually(cluster, 'it to say how old its list is', said);
  await cluster.etcd.restart();
  await eventually(cluster, 'calls to be answered with the store', async () => (await callT()) === 200);
});

// Rotates the CA during calls between two services, with certificates that live for seconds: no call may fail, and
// programs must use new certificates at once. ROTATION_S=180 LEAF_S=10 repeats the rotation for 180 seconds.
import assert from 'node:assert/strict';
import { after, before, test, type TestContext } from 'node:test';
import type { Cluster } from '#testing/cluster.ts';
import { startCluster } from '#testing/cluster.ts';
import { patienceMs } from '#testing/scratch.ts';
import {
  apply,
  eventually,
  failures,
  type Manifest,
  nodesActive,
  nodesOf,
  policyOf,
  probing,
  readRecord,
  readyInstances,
  steadyCalls,
} from '#e2e/scenarios/support.ts';
import { leaderOf } from '#e2e/scenarios/killing.ts';

const leafS = Number(process.env['LEAF_S'] ?? 30);
const forMs = 1000 * Number(process.env['ROTATION_S'] ?? 0);

/** Answers requests, or forwards them through the mesh with a new connection for each call. */
const app = `
const http = require('node:http');
const { PORT, HOST, UPSTREAM, PHOTONCLOUD_MESH } = process.env;
http.createServer((req, res) => {
  if (!UPSTREAM || req.url === '/healthz') return res.end('ok');
  const { hostname, port } = new URL(PHOTONCLOUD_MESH);
  http.request({ hostname, port, agent: false, path: 'http://' + UPSTREAM + '/', headers: { host: UPSTREAM } }, (up) => {
    res.writeHead(up.statusCode);
    up.pipe(res);
  }).on('error', (error) => { res.writeHead(502); res.end(error.message); }).end();
}).listen(PORT, HOST);`;

let cluster: Cluster;

before(async () => {
  cluster = await startCluster({
    name: 'rotation',
    nodes: 2,
    controllers: 2,
    firstHost: 141,
    caddy: false,
    leafS,
    isDirect: true,
  });
  await apply(cluster, ...nodesOf(cluster));
  await nodesActive(cluster);
  const on = (zone: string, env: Record<string, string> = {}): Manifest => ({
    protocol: 'http',
    ports: { http: 8080 },
    run: { driver: 'process', command: [process.execPath, '-e', app], env, stop_timeout_s: 1 },
    health: { type: 'http', path: '/healthz', ...probing },
    placement: { constraints: [`zone==${zone}`] },
  });
  await apply(
    cluster,
    policyOf('*', 'back', 'strict', true),
    { name: 'back', ...on('a') },
    { name: 'front', ...on('b', { UPSTREAM: 'back' }) },
  );
});

after(() => cluster?.stop());

interface Status {
  signing: string;
  rotation?: { step: string; to: string; waits: { message: string }[] };
}

const status = (): Promise<Status> => cluster.ctlJson(['cluster', 'cert', 'rotate-ca', '--status']);

interface Authority {
  ca_id: string;
  state: 'published' | 'signing' | 'retired';
}

/**
 * The CAs in use: a root and its issuing CA, and more during a rotation. Read from the store, because waits call this
 * often.
 */
async function authorities(): Promise<Authority[]> {
  const record = await readRecord<{ authorities: Authority[] }>(cluster, 'mtls/ca');
  return record?.authorities.filter(({ state }) => state !== 'retired') ?? [];
}

/** Kills the leader during its work, and starts it again. */
async function killLeader(): Promise<void> {
  const leader = await leaderOf(cluster);
  await leader.kill();
  leader.start();
}

/** Runs a whole rotation and kills the leader in the middle. Returns the new signing CA. */
async function rotate(): Promise<string> {
  const caDir = `${cluster.dir}/ca`;
  const { signing: previous } = await status();
  const { ca_id: next } = await cluster.ctlJson<{ ca_id: string }>(['cluster', 'cert', 'rotate-ca', '--ca-dir', caDir]);
  const second = await cluster.ctl(['cluster', 'cert', 'rotate-ca', '--ca-dir', caDir]);
  assert.equal(second.code, 4, `two at once: ${second.stdout}${second.stderr}`);
  await killLeader();
  await eventually(cluster, `${next} to sign`, async () =>
    (await authorities()).some(({ ca_id: id, state }) => id === next && state === 'signing'),
  );
  await killLeader();
  await eventually(
    cluster,
    `nothing of ${previous} to be left`,
    async () => (await authorities()).length === 2,
    patienceMs + 2000 * leafS,
  );
  assert.equal((await status()).rotation, undefined);
  return next;
}

test('no call fails during two CA rotations, and all certificates are then signed by the newest CA', async (t: TestContext) => {
  await readyInstances(cluster, 'back', 1);
  const [front] = await readyInstances(cluster, 'front', 1);
  assert.ok(front);
  const address = { host: front.ip, port: front.port };
  const calls = steadyCalls(address, 'front');
  const endMs = Date.now() + forMs;
  const signing: string[] = [];
  try {
    do signing.push(await rotate());
    while (signing.length < 2 || Date.now() < endMs);
  } finally {
    await calls.stop();
    t.diagnostic(`${calls.samples.length} calls, ${signing.length} rotations, certificates of ${leafS} s`);
  }
  assert.deepEqual(failures(calls.samples, 200), []);
  for (const path of [
    'mtls/certs/nodes/node-1',
    'mtls/certs/nodes/node-2',
    'mtls/issued/back/node-1',
    'mtls/issued/front/node-2',
  ])
    assert.equal((await readRecord(cluster, path))?.['ca_id'], signing.at(-1), path);
  const acts = await cluster.ctlJson<{ action: string; subject: string }[]>(['user', 'audit', 'list']);
  for (const caId of signing)
    for (const action of ['ca_published', 'ca_signing'])
      assert.equal(
        acts.filter((act) => act.action === action && act.subject === `ca/${caId}`).length,
        1,
        `${action} ${caId}`,
      );
});

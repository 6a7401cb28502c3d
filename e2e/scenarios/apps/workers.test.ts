// A queue worker: a service without ports, which calls others and which nothing calls.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { type Cluster, startCluster } from '#testing/cluster.ts';
import {
  apply,
  eventually,
  instances,
  type Manifest,
  nodesActive,
  nodesOf,
  probing,
  readyInstances,
  rollOut,
  statusOf,
} from '#e2e/scenarios/support.ts';
import { worded } from '#e2e/scenarios/wording.ts';

let cluster: Cluster;

before(async () => {
  cluster = await startCluster({ name: 'workers', nodes: 2, firstHost: 216, caddy: false });
  await apply(cluster, ...nodesOf(cluster));
  await nodesActive(cluster);
});

after(() => cluster?.stop());

/** Answers with the identity of its caller. */
const queue = `
const { createServer } = require('node:http');
createServer((call, answer) => answer.end(call.headers['x-photoncloud-peer'])).listen(process.env.PORT, process.env.HOST);
`;

/** Prints the answers of the queue, and of itself, until it is stopped. */
const script = `
const { hostname, port } = new URL(process.env.PHOTONCLOUD_MESH);
const say = (text) => require('node:fs').writeSync(1, process.env.VERSION + ' ' + text + '\\n');
const call = (name) => require('node:http').get({ hostname, port, path: 'http://' + name + '/', agent: false }, (answer) => {
  answer.setEncoding('utf8').on('data', (text) => say(name + ': ' + answer.statusCode + ' ' + text.trim()));
}).on('error', ({ message }) => say(message));
setInterval(() => ['queue', 'sender'].forEach(call), 200);
process.on('SIGTERM', () => { say('SIGTERM'); process.exit(0); });
`;

const sender = (version: string): Manifest => ({
  name: 'sender',
  replicas: 2,
  run: { driver: 'process', command: [process.execPath, '-e', script], env: { VERSION: version }, stop_timeout_s: 300 },
  health: { interval_s: 2 },
});

const logs = (...args: string[]): Promise<string> => logsOf('sender', ...args);

async function logsOf(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await cluster.ctl(['logs', ...args]);
  assert.equal(code, 0, stderr);
  return stdout;
}

test('a worker calls another service under its own identity, and is not callable itself', async () => {
  const run = { driver: 'process', command: [process.execPath, '-e', queue] };
  const called = { protocol: 'http', ports: { http: 8080 }, mtls_required: true };
  await rollOut(cluster, { name: 'queue', ...called, run, health: probing }, sender('1'));
  await readyInstances(cluster, 'sender', 2);
  const text = await eventually(cluster, 'answers', async () => {
    const found = await logs();
    return /queue: 200/.test(found) && /sender: 404/.test(found) ? found : undefined;
  });
  assert.match(text, /1 queue: 200 spiffe:\/\/photoncloud\/[^/]+\/service\/sender\n/);
  assert.match(text, /1 sender: 404 the service sender has no port, so it can't be called/);
  assert.match((await cluster.ctl(['get', 'service', 'sender'])).stdout, /\nsender +2\/2 +2 +- +process /);
  assert.match(
    (await cluster.ctl(['get', 'instance', 'sender'])).stdout,
    /\nsender +sender-\S+ +\S+ +ready +running +- +- +0 /,
  );
  const { code, stderr } = await cluster.ctl(['network', 'port-forward', 'sender']);
  assert.deepEqual([code === 0, /the service sender has no port/.test(stderr)], [false, true], stderr);
});

test('a worker in a stack reaches the queue of its stack, and not that of the cluster', async () => {
  const run = {
    driver: 'process',
    command: [process.execPath, '-e', queue.replace("call.headers['x-photoncloud-peer']", "'the queue of mail'")],
  };
  const own = { stack: 'mail', protocol: 'http', ports: { http: 8080 }, run, health: probing };
  await rollOut(
    cluster,
    { name: 'mail-queue', ...own },
    { ...sender('1'), name: 'mail-sender', stack: 'mail', replicas: 1 },
  );
  await eventually(cluster, 'an answer', async () =>
    (await logsOf('mail-sender')).includes('queue: 200 the queue of mail'),
  );
  assert.doesNotMatch(await logsOf('mail-sender'), /queue: 200 spiffe/);
});

test('an update replaces workers one after another, and each ends by its stop signal alone', async () => {
  const startedMs = Date.now();
  await rollOut(cluster, sender('2'));
  await eventually(cluster, 'the old instances to end', async () => (await instances(cluster, 'sender')).length === 2);
  // Each of the two runs for two seconds before it counts as ready; the default drain would take 30 s.
  assert.ok(Date.now() - startedMs >= 4000);
  const before = await logs('--previous');
  assert.equal(before.match(/ 1 SIGTERM\n/g)?.length, 2, before.slice(-500));
  await eventually(cluster, 'an answer to a new worker', async () =>
    (await logs('--tail', '5')).includes(' 2 queue: 200 '),
  );
});

test('a worker that ends at its start fails its rollout with the reason, and the previous ones continue', async () => {
  const broken = {
    kind: 'Service',
    ...sender('3'),
    run: { driver: 'process', command: ['/bin/sh', '-c', 'echo no such queue; exit 3'] },
    update: { deadline_s: 1, paused: false },
  };
  // The short deadline begins after the pause: on a busy machine it could pass before the app has started.
  await apply(cluster, { ...broken, update: { deadline_s: 3600 } });
  await eventually(cluster, 'its end', async () =>
    worded(/the app exited with code 3/).test((await cluster.ctl(['why', 'sender'])).stdout),
  );
  await apply(cluster, { ...broken, update: { paused: true } });
  await eventually(cluster, 'the pause', async () => (await statusOf(cluster, 'sender'))?.rollout?.state === 'paused');
  const applied = await cluster.ctl(['apply', '-f', '-', '--wait=300s'], JSON.stringify(broken));
  assert.equal(applied.code, 1, `${applied.stdout}${applied.stderr}`);
  assert.match(applied.stderr, /no such queue/);
  const status = await statusOf(cluster, 'sender');
  assert.deepEqual([status?.rollout?.state, status?.ready, status?.updated], ['failed', 2, 0]);
});

// Output of `photoncloud-ctl why` and `events` for a real cluster with problems.
// Each test creates a problem, and checks the text for operators and the JSON.
import assert from 'node:assert/strict';
import { createServer, type Server } from 'node:net';
import { after, before, test } from 'node:test';
import type { Cluster, Output } from '#testing/cluster.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { freePort } from '#testing/scratch.ts';
import {
  apply,
  eventually,
  instances,
  type Manifest,
  type NodeRecord,
  nodesOf,
  probing,
  putByHand,
  readRecord,
  readyInstances,
  startScene,
} from '#e2e/scenarios/support.ts';
import { worded } from '#e2e/scenarios/wording.ts';
import { revokeLease } from '#testing/records.ts';

interface Answer {
  desired: string[];
  actual: string[];
  blocked: { subject: string; reason: string; message: string; since?: string; retry_at?: string; advice: string }[];
  next: { action: string; when: string }[];
  history: { kind: string; id: string; reason: string }[];
}

let engine: DockerEngineHandle;
let cluster: Cluster;

let squatter: Server;

before(async () => {
  engine = await ensureDocker();
  await ensureBenchImage(engine);
  ({ cluster } = await startScene(engine, { name: 'why', nodes: 3, firstHost: 171, caddy: false }));
  const [node] = cluster.agents;
  assert.ok(node);
  const port = await freePort(node.ip);
  squatter = await listening(port, node.ip);
  // Creates all problems at once, because most are reported only after some seconds.
  await apply(
    cluster,
    ...nodesOf(cluster, nodeOf),
    app('web', { replicas: 3, placement: { max_per_node: 2 } }),
    app('huge', { resources: { cpu_millicores: 64_000 } }),
    app('ghost', {}, { driver: 'docker', image: 'localhost/no-such-image:1', command: ['/app'] }),
    app('fixed', { placement: { constraints: ['zone==a'] }, update: { order: 'stop-first' } }, { host_port: port }),
    app('still', { update: { paused: true } }),
    inContainer('inward', 'httpd', '-f', '-p', '127.0.0.1:8080', '-h', '/www'),
    inContainer('giver', 'chown', '5', '/tmp'),
    { ...inContainer('db', 'httpd', '-f', '-p', '8080', '-h', '/www'), update: {} },
  );
  await readyInstances(cluster, 'web', 3);
});

after(async () => {
  squatter?.close();
  await cluster?.stop();
  await engine?.stop();
});

function listening(port: number, host: string): Promise<Server> {
  return new Promise((resolve, reject) => {
    const server = createServer().once('error', reject);
    server.listen({ port, host }, () => resolve(server));
  });
}

/**
 * No node has the ingress. The apps bind every address of the machine, so their ports must differ from those of other
 * clusters.
 */
function nodeOf(node: NodeRecord): Manifest {
  return { ...node, roles: ['worker'], port_range: { from: 30_400, to: 30_899 } };
}

/** An app that runs as a process at its assigned address, without a sidecar. */
function app(name: string, fields: Manifest = {}, run: Manifest = {}): Manifest {
  const command = ['/bin/sh', '-c', 'exec busybox httpd -f -p "$HOST:$PORT" -h /'];
  return {
    name,
    protocol: 'http',
    ports: { http: 8080 },
    mesh_mode: 'none',
    run: { driver: 'process', command, stop_timeout_s: 1, ...run },
    health: { type: 'tcp', ...probing },
    drain_s: 1,
    ...fields,
  };
}

/** A container that is ready when it accepts connections. */
function inContainer(name: string, ...command: string[]): Manifest {
  const fields = { protocol: 'tcp', ports: { tcp: 8080 }, update: { deadline_s: 10 } };
  return app(name, fields, {
    driver: 'docker',
    image: benchImage,
    command: ['/busybox', ...command],
    sandbox: { strict: true },
  });
}

const ctl = (...args: string[]): Promise<Output> => cluster.ctl(args);
const ctlJson = <T>(...args: string[]): Promise<T> => cluster.ctlJson<T>(args);

const why = (...subject: string[]): Promise<Answer> => ctlJson<Answer>('why', ...subject);

/** A reason that blocks the subject of `why`. */
type Obstacle = Answer['blocked'][number];

async function obstacle(
  subject: string,
  reason: string,
  isWhole: (found: Obstacle) => boolean = () => true,
): Promise<{ answer: Answer; found: Obstacle }> {
  return eventually(cluster, `why ${subject} to say ${reason}`, async () => {
    const answer = await why(subject);
    const found = answer.blocked.find((blocker) => blocker.reason === reason && isWhole(blocker));
    return found && { answer, found };
  });
}

/** Checks the text output: at most one screen, with the problem and its fix. */
async function readable(subject: string, ...patterns: RegExp[]): Promise<void> {
  const out = await ctl('why', ...subject.split(' '));
  assert.equal(out.code, 0, out.stderr);
  assert.ok(out.stdout.split('\n').length <= 40, out.stdout);
  for (const pattern of patterns) assert.match(out.stdout, pattern);
}

async function setNode(nodeId: string, change: Manifest): Promise<void> {
  const at = cluster.agents.findIndex((agent) => agent.nodeId === nodeId);
  await apply(cluster, { ...nodesOf(cluster, nodeOf)[at], ...change });
}

test('ctl why reports a service in its desired state, and ctl events lists its history', async () => {
  const events = await eventually(cluster, 'the events of web', async () => {
    const all = await ctlJson<{ kind: string; id: string; reason: string }[]>('events', '--for', 'service/web');
    return all.filter(({ reason }) => reason === 'ready').length === 3 &&
      all.some(({ reason }) => reason === 'rollout_complete')
      ? all
      : undefined;
  });
  for (const { instance_id: id } of await instances(cluster, 'web')) {
    const own = events.filter((event) => event.kind === 'instance' && event.id === id).map(({ reason }) => reason);
    assert.deepEqual(own.toSorted(), ['placed', 'ready', 'started'], id);
  }
  const answer = await why('web');
  assert.deepEqual(answer.blocked, []);
  assert.equal(answer.next[0]?.action, 'nothing to do, as it matches the desired state');
  await readable('service web', /desired +3 instances/, /3 of 3 ready/, /history/);
  assert.match((await ctl('describe', 'service', 'web')).stdout, /Events:[\s\S]*rollout_complete/);
});

test('if no node fits, ctl why shows what the nodes lack', async () => {
  const { found } = await obstacle('huge', 'no_node');
  assert.match(found.message, worded(/none of 3 nodes fits: 3 do not have 64 CPUs free \(at most [\d.]+\)/));
  assert.match(found.message, worded(/node-2 has too little room: [\d.]+ of 16 CPUs free, 64 desired/));
  await readable('huge', /no_node, for \d+s/, /do: add a larger node/);
  assert.equal((await ctl('delete', 'service', 'huge')).code, 0);
});

test('if an image is missing, ctl why names it and says what to do', async () => {
  const [instance] = await eventually(cluster, 'an instance of ghost', async () => {
    const all = await instances(cluster, 'ghost');
    return all[0]?.reason_code === 'image_missing' ? all : undefined;
  });
  const { found } = await obstacle('ghost', 'image_missing');
  assert.equal(found.subject, instance?.instance_id);
  await readable('ghost', /image_missing/, /localhost\/no-such-image/, /do: build or load the image on the node/);
  const { answer } = await obstacle(`instance/${instance?.instance_id}`, 'image_missing');
  await eventually(cluster, 'its event', async () =>
    (await why('ghost')).history.some(({ reason }) => reason === 'image_missing'),
  );
  assert.match(answer.desired.join(), /running on node-/);
  assert.equal((await ctl('delete', 'service', 'ghost')).code, 0);
});

test('a new container that does not listen never replaces a ready instance', async () => {
  const [good] = await readyInstances(cluster, 'db', 1);
  const out = await cluster.ctl(
    ['apply', '-f', '-', '--wait=300s'],
    JSON.stringify({ kind: 'Service', ...inContainer('db', 'sleep', '600') }),
  );
  assert.equal(out.code, 1, out.stdout + out.stderr);
  await obstacle('db', 'rollout_failed');
  const ready = (await instances(cluster, 'db'))
    .filter(({ state }) => state === 'ready')
    .map(({ instance_id: id }) => id);
  assert.deepEqual(ready, [good?.instance_id]);
  assert.equal((await ctl('delete', 'service', 'db')).code, 0);
});

test('ctl why explains an app that listens only on loopback, and an image that needs more capabilities', async () => {
  const { found } = await obstacle('inward', 'probe_failed');
  assert.match(found.message, worded(/listens on 127\.0\.0\.1:8080 in its container.*have it listen on 0\.0\.0\.0/));
  await obstacle('giver', 'exited', (blocker) =>
    /^add run\.sandbox\.cap_add \[SETUID, SETGID, CHOWN\]: this image changes its user$/.test(blocker.advice),
  );
  for (const name of ['inward', 'giver']) assert.equal((await ctl('delete', 'service', name)).code, 0);
});

test('if another process uses a port, ctl why names the port and suggests freeing it', async () => {
  const { found } = await obstacle('fixed', 'port_taken');
  assert.match(found.message, worded(/127\.0\.0\.171:\d+ is in use by .+ \(pid \d+\)/));
  await readable('fixed', /port_taken/, /do: free the port/);
  assert.equal((await ctl('delete', 'service', 'fixed')).code, 0);
});

test('if a rollout is paused, ctl why shows the command that resumes it', async () => {
  await readyInstances(cluster, 'still', 1);
  await apply(cluster, app('still', { update: { paused: true } }, { env: { COLOUR: 'blue' } }));
  const { answer, found } = await obstacle('still', 'rollout_paused');
  assert.equal(found.advice, 'photoncloud-ctl rollout resume still');
  assert.match(answer.actual.join(), /rollout from \w+ to \w+ is paused/);
  assert.equal((await ctl('rollout', 'resume', 'still', '--wait=300s')).code, 0, 'the advice helps');
  assert.deepEqual((await why('still')).blocked, []);
});

test('if a service record is invalid, ctl why names the field and the command that fixes it', async () => {
  const before = await readRecord(cluster, 'services/still');
  assert.ok(before);
  await putByHand(cluster, 'services/still', { ...before, replicas: 'three' });
  const { found } = await obstacle('still', 'invalid_record');
  assert.match(found.message, /\$\.replicas/);
  assert.match(found.advice, /photoncloud-ctl edit service still/);
  await readable('still', /its instances do not change/);
  await putByHand(cluster, 'services/still', before);
  await eventually(cluster, 'the record to be valid again', async () => (await why('still')).blocked.length === 0);
  await eventually(cluster, 'both events', async () => {
    const all = await ctlJson<{ reason: string }[]>('events', '--for', 'service/still');
    return ['invalid_record', 'mended'].every((reason) => all.some((blocker) => blocker.reason === reason));
  });
});

test('ctl why shows the progress and the end of a node drain', async () => {
  await setNode('node-1', { intent: 'draining' });
  const done = await eventually(cluster, 'node-1 to be drained', async () => {
    const answer = await why('node/node-1');
    if (answer.blocked.length === 0) return answer;
    assert.ok(
      answer.next.some(({ action }) => action === 'the drain is done'),
      JSON.stringify(answer),
    );
    return undefined;
  });
  assert.match(done.actual.join(), new RegExp(`drained: ${worded(/nothing in use is left on it/).source}`));
  await readable('node node-1', /desired +drained/, /drained/);
  await setNode('node-1', { intent: 'cordoned' });
  assert.match((await obstacle('node/node-1', 'cordoned')).found.advice, /uncordon node-1/);
  await setNode('node-1', { intent: 'active' });
});

test('if a node is lost, ctl why shows when its instances will be replaced', async () => {
  await readyInstances(cluster, 'web', 3);
  const lost = (await instances(cluster, 'web')).find((instance) => instance.node_id === 'node-3');
  assert.ok(lost, 'max_per_node puts one on node-3');
  await cluster.killNode('node-3');
  await revokeLease(cluster, 'liveness/node-3');
  // For twice `lease_s` after its election, a leader regards no node as lost.
  await cluster.setTimings({ lease_s: 2, node_grace_s: 3600 });
  const { answer, found } = await obstacle('node/node-3', 'node_lost', ({ since }) => since !== undefined);
  const step = answer.next.find(({ action }) => action.includes(lost.instance_id));
  assert.match(step?.action ?? '', /counts as failed unless its agent returns; web-\S+ is replaced on another node/);
  assert.equal(step?.when, found.retry_at);
  const ofService = await obstacle('web', 'node_lost');
  assert.ok(ofService.answer.next.some(({ action }) => action.includes('node-3 counts as failed')));
  const graceS = (Date.parse(step?.when ?? '') - Date.parse(found.since ?? '')) / 1000;
  assert.equal(Math.round(graceS / 60), 60, `the announced time is ${graceS} s after the loss`);
  await cluster.setTimings({ node_grace_s: 0 });
  await obstacle('node/node-3', 'node_failed');
  await readyInstances(cluster, 'web', 3);
  const reasons = await eventually(cluster, "the node's events", async () => {
    const all = await ctlJson<{ reason: string }[]>('events', '--for', 'node/node-3');
    return all.some(({ reason }) => reason === 'failed') ? all.map(({ reason }) => reason) : undefined;
  });
  assert.ok(reasons.indexOf('lost') < reasons.indexOf('failed'), reasons.join());
});

// The lifecycle of instances and nodes on real parts: a drain under load, the hook before a stop, dependencies,
// restarts of instances that are not ready, the reasons of ended instances, and a reinstalled node.
import assert from 'node:assert/strict';
import { chmodSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import type { Cluster } from '#testing/cluster.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { ensureImages } from '#testing/images.ts';
import {
  apply,
  call,
  containers,
  eventually,
  failures,
  ingressOf,
  instances,
  type Manifest,
  probing,
  readRecord,
  readStore,
  readyInstances,
  serviceOf,
  startScene,
  statusOf,
  steadyCalls,
} from '#e2e/scenarios/support.ts';
import { revokeLease } from '#testing/records.ts';

let engine: DockerEngineHandle;
let cluster: Cluster;

before(async () => {
  engine = await ensureDocker();
  await ensureImages(engine);
  ({ cluster } = await startScene(engine, { name: 'lifecycle', nodes: 3, firstHost: 91 }));
  mkdirSync(join(cluster.dir, 'diaries'));
  // Each service runs as a user of its own.
  chmodSync(join(cluster.dir, 'diaries'), 0o777);
});

after(async () => {
  await cluster?.stop();
  await engine?.stop();
});

/** File with the events of an app in order, one on each line. */
const diary = (name: string): string => join(cluster.dir, 'diaries', name);
const sickFile = (): string => join(cluster.dir, 'sick');

/** An app that writes its events to the diary file. While the file `sick` exists, its probes fail. */
const diaryApp = `
const fs = require('node:fs');
const note = (line) => fs.appendFileSync(process.env.DIARY, line + '\\n');
note('starts');
process.on('SIGTERM', () => { note('SIGTERM'); process.exit(0); });
require('node:http').createServer((incoming, outgoing) => {
  if (incoming.method === 'GET') {
    outgoing.writeHead(fs.existsSync(process.env.SICK) ? 503 : 200).end();
    return;
  }
  note(incoming.method + ' ' + incoming.url);
  setTimeout(() => { note('answers'); outgoing.writeHead(204).end(); }, 700);
}).listen(Number(process.env.PORT), process.env.HOST);
`;

const diaryHealth = { type: 'http', path: '/healthz', ...probing, interval_s: 0.5, start_period_s: 1 };

function diaryService(name: string, fields: Manifest = {}): Manifest {
  const env = { DIARY: diary(name), SICK: sickFile() };
  return {
    name,
    protocol: 'http',
    ports: { http: 8080 },
    mesh_mode: 'none',
    run: { driver: 'process', command: [process.execPath, '-e', diaryApp], env, stop_timeout_s: 300 },
    health: diaryHealth,
    drain_s: 1,
    ...fields,
  };
}

const written = (name: string): string[] =>
  existsSync(diary(name)) ? readFileSync(diary(name), 'utf8').trimEnd().split('\n') : [];

async function deleted(service: string): Promise<void> {
  const out = await cluster.ctl(['delete', 'service', service, '--wait=300s']);
  assert.equal(out.code, 0, out.stdout + out.stderr);
}

async function leftOn(node: string): Promise<string[]> {
  const { records } = await readStore(cluster, `assignments/${node}/`);
  const held = [...records.keys()].filter((path) => !path.includes('/ingress/'));
  const placed = (await instances(cluster))
    .filter((instance) => instance.node_id === node)
    .map((instance) => instance.instance_id);
  const running = (await containers(engine, cluster))
    .filter((container) => container.labels['photoncloud.node'] === node)
    .map((container) => container.name);
  return [...held, ...placed, ...running];
}

test('node drain --wait fails no request, and succeeds only when the node is empty', async () => {
  await apply(
    cluster,
    serviceOf('web', {
      replicas: 3,
      routes: [{ host: 'web.example' }],
      update: { max_unavailable: 0 },
      pre_stop: { path: '/bye', timeout_s: 2 },
    }),
  );
  await readyInstances(cluster, 'web', 3);
  const ingress = ingressOf(cluster);
  await eventually(cluster, 'the route', async () => (await call(ingress, 'web.example')).status === 200);
  const calls = steadyCalls(ingress, 'web.example');
  const out = await cluster.ctl(['node', 'drain', 'node-2', '--wait=300s']);
  const left = await leftOn('node-2');
  assert.equal(out.code, 0, out.stdout + out.stderr);
  assert.deepEqual(left, [], out.stdout);
  assert.match(out.stdout, /^node\/node-2 draining\n[\s\S]*drained: [^\n]+\n$/);
  const ready = await readyInstances(cluster, 'web', 3);
  assert.ok(ready.every((instance) => instance.node_id !== 'node-2'));
  const samples = await calls.stop();
  assert.deepEqual(failures(samples, 200), []);

  // If an instance can't move, the drain names it and ends at its time limit.
  const tied = serviceOf('tied', { placement: { constraints: ['zone==b'] }, mesh_mode: 'none' });
  assert.equal((await cluster.ctl(['node', 'uncordon', 'node-2'])).code, 0);
  await apply(cluster, tied);
  await readyInstances(cluster, 'tied', 1);
  await eventually(cluster, 'the drain to name the instance', async () => {
    const stuck = await cluster.ctl(['node', 'drain', 'node-2', '--wait=1s']);
    assert.equal(stuck.code, 3, stuck.stdout + stuck.stderr);
    return /1 instance left: tied\/tied-0-\w+: /.exec(stuck.stdout);
  });
  assert.equal((await cluster.ctl(['node', 'uncordon', 'node-2'])).code, 0);
  await deleted('tied');
  await deleted('web');
});

test('the agent calls pre_stop once, waits for the response, then sends SIGTERM', async () => {
  await apply(cluster, diaryService('polite', { pre_stop: { path: '/bye', timeout_s: 300 } }));
  await readyInstances(cluster, 'polite', 1);
  await deleted('polite');
  assert.deepEqual(written('polite'), ['starts', 'POST /bye', 'answers', 'SIGTERM']);
});

test('a service starts only when its dependency is ready, and its status shows the wait', async () => {
  await apply(cluster, serviceOf('front', { after: ['gate'], mesh_mode: 'none' }));
  const reported = await eventually(cluster, 'the status to show the wait', async () =>
    (await statusOf(cluster, 'front'))?.blocked.find(({ reason }) => reason === 'waiting_for_dependency'),
  );
  const why = await cluster.ctl(['why', 'service/front']);
  assert.equal(why.code, 0, why.stderr);
  assert.match(why.stdout, /when gate is ready/);
  assert.deepEqual(reported.details?.['services'], ['gate']);
  writeFileSync(sickFile(), '');
  await apply(cluster, diaryService('gate'));
  await eventually(
    cluster,
    'the gate to fail its probe',
    async () => (await instances(cluster, 'gate'))[0]?.state === 'unhealthy',
  );
  assert.deepEqual(await instances(cluster, 'front'), []);
  rmSync(sickFile());
  await readyInstances(cluster, 'front', 1);

  const cycle = await cluster.ctl(
    ['apply', '-f', '-'],
    JSON.stringify({ kind: 'Service', ...serviceOf('gate', { after: ['front'] }) }),
  );
  assert.equal(cycle.code, 2);
  assert.match(cycle.stderr, /Remove one of the services from `after`/);
  await deleted('front');
  await deleted('gate');
});

test('the agent restarts an app that stays unhealthy, and reports out-of-memory kills and exit codes', async () => {
  const greedy = 'const all = []; setInterval(() => all.push(Buffer.alloc(8 << 20, 1)), 5)';
  await apply(
    cluster,
    diaryService('sick'),
    serviceOf(
      'greedy',
      { mesh_mode: 'none', resources: { memory_bytes: 96 * 1024 ** 2 } },
      { command: ['/node', '-e', greedy] },
    ),
    serviceOf('leaves', { mesh_mode: 'none' }, { env: { CRASH_AFTER_MS: '500', EXIT_CODE: '7' } }),
  );
  await readyInstances(cluster, 'sick', 1);
  const reasonOf = async (service: string): Promise<unknown[]> => {
    const [instance] = await instances(cluster, service);
    return [instance?.reason_code, instance?.reason_details];
  };
  const has =
    (service: string, ...reason: unknown[]) =>
    async (): Promise<boolean> =>
      isDeepStrictEqual(await reasonOf(service), reason);
  // The limit applies only while the app is sick, because a slow start would exceed it.
  await apply(cluster, diaryService('sick', { health: { ...diaryHealth, restart_after_s: 2 } }));
  writeFileSync(sickFile(), '');
  await eventually(
    cluster,
    'the restart',
    has('sick', 'restarting', { after_s: 2, problem: 'GET /healthz answered 503' }),
  );
  await eventually(
    cluster,
    'the app to be started again',
    () => written('sick').filter((line) => line === 'starts').length >= 2,
  );
  assert.deepEqual(written('sick').slice(0, 3), ['starts', 'SIGTERM', 'starts']);
  await apply(cluster, diaryService('sick'));
  rmSync(sickFile());
  const [healed] = await readyInstances(cluster, 'sick', 1);
  assert.ok((healed?.restarts ?? 0) >= 1);
  await eventually(cluster, 'the memory to be named', has('greedy', 'out_of_memory', { limit: 96 * 1024 ** 2 }));
  await eventually(cluster, 'the exit code to be named', has('leaves', 'exited', { exit_code: 7 }));
  await Promise.all(['sick', 'greedy', 'leaves'].map(deleted));
});

test('a reinstalled node takes over its old id after the old lease is lost, and each instance runs once', async () => {
  // Each instance has a sidecar, whose certificate the new machine requests with its new identity.
  await apply(cluster, serviceOf('stays', { replicas: 3 }));
  await readyInstances(cluster, 'stays', 3);
  const agent = cluster.agents[2];
  assert.ok(agent);
  const before = await readRecord<{ agent_uid: string }>(cluster, `liveness/${agent.nodeId}`);
  await cluster.killNode(agent.nodeId);
  for (const part of ['identity', 'state', 'mesh', 'mtls-agent.d', 'units', 'processes'])
    rmSync(join(agent.dataDir, part), { recursive: true, force: true });
  await revokeLease(cluster, `liveness/${agent.nodeId}`);
  agent.start(await cluster.joinArgs('--node', agent.nodeId, '--replace'));
  await eventually(cluster, 'the node to be held by the new agent', async () => {
    const now = await readRecord<{ agent_uid: string }>(cluster, `liveness/${agent.nodeId}`);
    return now !== undefined && now.agent_uid !== before?.agent_uid;
  });
  const ready = await readyInstances(cluster, 'stays', 3);
  await eventually(cluster, 'one container for each instance, and no other', async () => {
    const running = await containers(engine, cluster, 'stays');
    assert.deepEqual(
      running.map((container) => container.labels['photoncloud.instance'] ?? '').sort(),
      (await instances(cluster, 'stays')).map((instance) => instance.instance_id).sort(),
    );
    return running.length === 3 && running.every((container) => container.running);
  });
  assert.equal(new Set(ready.map((instance) => instance.instance_id)).size, 3);
});

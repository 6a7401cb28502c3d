// Constant load through Caddy to `front`, which calls `back` through the mesh, while the cluster is changed and its
// parts are killed. Both apps exit at once on SIGTERM. Neither the apps nor the client retry. Prints a table of the
// results.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test, type TestContext } from 'node:test';
import type { Cluster } from '#testing/cluster.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { startStore } from '#testing/etcd.ts';
import { ensureImages } from '#testing/images.ts';
import { startMembers } from '#testing/servers/etcd-members.ts';
import { createNet, type Net } from '#testing/net.ts';
import { type Collector, type Load, type Outcome, startCollector, startLoad, tableOf } from './load.ts';
import {
  apply,
  call,
  containers,
  eventually,
  ingressOf,
  lifeOf,
  type Manifest,
  policyOf,
  readyInstances,
  rollOut,
  serviceOf,
  startScene,
} from '#e2e/scenarios/support.ts';
import { leaderOf } from '#e2e/scenarios/killing.ts';

const host = 'front.example';
const persistent = 6;
const program = readFileSync(join(import.meta.dirname, 'app.mjs'), 'utf8');

let engine: DockerEngineHandle;
let net: Net | undefined;
let store: KillableStore;
let cluster: Cluster;
let collector: Collector;
let load: Load;

before(async () => {
  engine = await ensureDocker();
  await ensureImages(engine);
  store = await (process.env['STORE'] === 'chainfire' ? alone() : replicated());
  ({ cluster } = await startScene(engine, {
    name: 'load',
    nodes: 3,
    controllers: 2,
    firstHost: 111,
    endpoints: store.endpoints,
    isDirect: true,
  }));
  collector = await startCollector();
  await apply(
    cluster,
    policyOf('*', 'back', 'strict', true),
    policyOf('*', 'front', 'strict', true),
    ...services(1, 2),
  );
  await settled(2);
  await eventually(
    cluster,
    'a call through Caddy, front and back',
    async () => (await call(ingressOf(cluster), host, '/work')).status === 200,
  );
  const { host: ip, port } = ingressOf(cluster);
  load = await startLoad(
    { host: ip, port, hostHeader: host, perSecond: 30, streamsPerSecond: 0.4, persistent, answerWithinMs: 60_000 },
    collector,
  );
});

after(async () => {
  await cluster?.stop();
  await store?.stop();
  await net?.remove();
  collector?.close();
  await engine?.stop();
});

interface KillableStore {
  endpoints: readonly string[];
  /** Kills the store or its leader, and runs `work` as soon as the store can accept it. */
  killDuring(work: () => Promise<void>): Promise<void>;
  stop(): Promise<void>;
}

async function replicated(): Promise<KillableStore> {
  net = await createNet();
  const members = await startMembers(engine, net);
  return {
    endpoints: members.endpoints,
    killDuring: async (work) => {
      const killed = await members.killLeader();
      await work();
      await members.restart(killed);
    },
    stop: () => members.stop(),
  };
}

async function alone(): Promise<KillableStore> {
  const etcd = await startStore();
  return {
    endpoints: etcd.endpoints,
    killDuring: async (work) => {
      await etcd.kill();
      await load.more(30);
      await etcd.restart();
      await work();
    },
    stop: () => etcd.stop(),
  };
}

function services(version: number, replicas: number): Manifest[] {
  const run = (env: Record<string, string>): Manifest => ({
    command: ['/node', '--input-type=module', '-e', program],
    env: { VERSION: String(version), COLLECTOR_PORT: String(collector.port), ...env },
  });
  const fields = { replicas, update: { max_unavailable: 0, max_surge: 2 } };
  return [
    serviceOf('back', fields, run({})),
    serviceOf('front', { ...fields, routes: [{ host }] }, run({ UPSTREAM: 'back' })),
  ];
}

async function settled(replicas: number): Promise<void> {
  await Promise.all(['back', 'front'].map((service) => readyInstances(cluster, service, replicas)));
}

/** Which instances the agents reported as not ready, and why. */
function changesOfState(): string[] {
  const lines = cluster.agents.flatMap(({ program }) =>
    program
      .log()
      .split('\n')
      .filter((line) => line.includes('"to":"unhealthy"')),
  );
  return lines.map((line) => {
    const { instance, reason, time } = JSON.parse(line) as Record<string, string>;
    return `${time} ${instance} is unhealthy: ${reason}`;
  });
}

async function operations(): Promise<void> {
  await load.during('nothing', () => load.more(20));
  await load.during('rolling update', async () => {
    await rollOut(cluster, ...services(2, 2));
    await settled(2);
  });
  await load.during('agent restart', async () => {
    for (const agent of cluster.agents) {
      await agent.program.stop('SIGKILL');
      agent.start();
    }
    for (const agent of cluster.agents)
      await eventually(
        cluster,
        `${agent.nodeId} to be ready`,
        async () => (await fetch(`${agent.healthUrl}/readyz`)).ok,
      );
  });
  await eventually(
    cluster,
    'the old containers to be removed',
    async () => (await containers(engine, cluster)).length === 4,
  );
  const lives = await lifeOf(engine, cluster);
  await load.during('kill of the store or its leader', () =>
    store.killDuring(async () => {
      await apply(cluster, serviceOf('proof', { mesh_mode: 'none' }));
      await readyInstances(cluster, 'proof', 1);
    }),
  );
  const isOld = (life: string): boolean => !life.includes('-proof-');
  assert.deepEqual((await lifeOf(engine, cluster)).filter(isOld), lives, 'the kill of the store restarts no app');
  await load.during('drain of a node', async () => {
    const out = await cluster.ctl(['node', 'drain', 'node-2', '--wait=300s']);
    assert.equal(out.code, 0, out.stdout + out.stderr);
    assert.equal((await cluster.ctl(['node', 'uncordon', 'node-2'])).code, 0);
  });
  await load.during('controller kill, scale down', async () => {
    await (await leaderOf(cluster)).kill();
    await apply(cluster, ...services(2, 1));
    await settled(1);
  });
}

test('while the cluster changes and its programs are killed, no request fails and no POST is executed twice', async (t: TestContext) => {
  let outcome: Outcome;
  try {
    await operations();
  } finally {
    outcome = await load.stop();
    t.diagnostic(
      `\n${tableOf(outcome.rows)}\npersistent connections: ${persistent}, of which reconnected: ${outcome.reconnected}`,
    );
  }
  const failures = outcome.rows.flatMap((row) =>
    row.failures.slice(0, 3).map((failure) => `${row.operation}: ${failure.trim()}`),
  );
  assert.equal(failures.length, 0, [...failures.slice(0, 4), 'changes of state:', ...changesOfState()].join('\n'));
  assert.deepEqual(outcome.notExecuted, [], 'POSTs that were answered but not executed');
  for (const { operation, duplicatePosts } of outcome.rows)
    assert.equal(duplicatePosts, 0, `${operation}: POSTs executed twice`);
  assert.equal(outcome.reconnected, 0, 'persistent connections are never closed');
});

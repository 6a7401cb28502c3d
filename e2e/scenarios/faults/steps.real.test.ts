// Kills an agent immediately after each kind of action: the unfinished work must converge, without an effect on
// anything else.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import {
  closeSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  statSync,
  watch,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { after, before, test } from 'node:test';
import type { NodeActionKind } from '#plan/core/node/snapshot.ts';
import { type AgentHandle, type Cluster, run } from '#testing/cluster.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { ensureImages } from '#testing/images.ts';
import { patienceMs } from '#testing/scratch.ts';
import { first, type KillScene, pidsOf, startKillScene } from '#e2e/scenarios/killing.ts';
import {
  apply,
  call,
  containers,
  deleteByHand,
  eventually,
  ingressOf,
  instances,
  type Manifest,
  nodesOf,
  putByHand,
  readyInstances,
  serviceOf,
} from '#e2e/scenarios/support.ts';
import { docker } from '#testing/docker-cli.ts';

let engine: DockerEngineHandle;
let scene: KillScene;
let cluster: Cluster;
/** Has Caddy. */
let node1: AgentHandle;
let node2: AgentHandle;

before(async () => {
  engine = await ensureDocker();
  await ensureImages(engine);
  scene = await startKillScene(engine, { name: 'steps', firstHost: 81 });
  cluster = scene.cluster;
  node1 = first(cluster.agents);
  node2 = first(cluster.agents.slice(1));
});

after(async () => {
  await cluster?.stop();
  await engine?.stop();
});

/**
 * Where the tests kill the agent for each kind of action; the type makes the list complete. agent/restarts.test.ts
 * covers all kinds with simulated parts; `simulated` are those that a test can't cause on real parts.
 */
const killedHere: Record<NodeActionKind, 'up' | 'down' | 'test' | 'simulated'> = {
  ensure_network: 'up',
  issue_certificate: 'up',
  ensure_image: 'up',
  create_unit: 'up',
  write_mesh_config: 'up',
  start_unit: 'up',
  // Needs a database: e2e/machines/volumes/new-database-trial.real.test.ts.
  try_unit: 'simulated',
  // Needs an app with a hook: e2e/scenarios/apps/lifecycle.smoke.real.test.ts has one.
  pre_stop: 'simulated',
  stop_unit: 'down',
  remove_unit: 'down',
  remove_mesh_config: 'down',
  remove_network: 'down',
  put_routes: 'test',
  prune_certificates: 'test',
  start_sidecar: 'test',
  stop_sidecar: 'test',
  start_caddy: 'test',
  stop_caddy: 'test',
  // Happens after two months.
  renew_identity: 'simulated',
  // Happens after a week without a container of the image.
  remove_image: 'simulated',
  // Happens during a CA rotation: e2e/scenarios/security/certificates/rotation.real.test.ts.
  trust_roots: 'simulated',
  // Needs a sidecar that has missed both the change of its files and the notification.
  reload_sidecar: 'simulated',
  // They change the machine itself: agent/network/firewall/isolation.real.test.ts.
  write_packet_filter: 'simulated',
  remove_packet_filter: 'simulated',
  allow_local_calls: 'simulated',
  restore_docker_chains: 'simulated',
  write_hosts: 'simulated',
  write_resolv_conf: 'simulated',
  // Need a service with secrets: e2e/scenarios/secrets/secrets.real.test.ts.
  fetch_secrets: 'simulated',
  fetch_route_secret: 'simulated',
  issue_route_certificate: 'simulated',
  write_secrets: 'simulated',
  signal_unit: 'simulated',
  remove_secrets: 'simulated',
  // Needs a Caddy that the agent has not started.
  remove_routes: 'simulated',
  // They change the machine itself: e2e/machines/ingress/floating-address.real.test.ts.
  start_keepalived: 'simulated',
  reload_keepalived: 'simulated',
  stop_keepalived: 'simulated',
};

const kindsOf = (where: 'up' | 'down' | 'test'): NodeActionKind[] =>
  (Object.keys(killedHere) as NodeActionKind[]).filter((kind) => killedHere[kind] === where);

/** Text that was added to a file after its first `from` bytes. */
function addedTo(file: string, from: number): string {
  const handle = openSync(file, 'r');
  try {
    const bytes = Buffer.alloc(Math.max(0, statSync(file).size - from));
    return bytes.toString('utf8', 0, readSync(handle, bytes, 0, bytes.length, from));
  } finally {
    closeSync(handle);
  }
}

/** Resolves as soon as the agent's log, after `from` bytes, reports a finished action of this kind. */
async function doneOf(agent: AgentHandle, from: number, kind: NodeActionKind, about: string): Promise<void> {
  const { logFile } = agent.program;
  const isDone = (line: string): boolean =>
    line.includes('"msg":"done"') && line.includes(`"kind":"${kind}"`) && line.includes(about);
  const watcher = watch(logFile);
  const signal = AbortSignal.timeout(patienceMs);
  try {
    while (!addedTo(logFile, from).split('\n').some(isDone)) await once(watcher, 'change', { signal });
  } catch (cause) {
    throw new Error(`${agent.nodeId} did not finish ${kind} of ${about}: ${agent.program.log().slice(-3000)}`, {
      cause,
    });
  } finally {
    watcher.close();
  }
}

const killed = new Set<NodeActionKind>();

/** Runs `what`, kills the agent immediately after an action of this kind, and starts it again. */
async function killedAt(
  agent: AgentHandle,
  kind: NodeActionKind,
  about: string,
  what: () => Promise<void> | void,
): Promise<void> {
  const from = statSync(agent.program.logFile).size;
  await what();
  await doneOf(agent, from, kind, about);
  await agent.program.stop('SIGKILL');
  agent.start();
  killed.add(kind);
}

/** Containers and networks of a service by name, because an orphan may have lost its labels. */
async function leftOf(service: string): Promise<string[]> {
  const named = (await docker(engine, 'ps', '-a', '--format', '{{.Names}}'))
    .split('\n')
    .filter((name) => name.includes(`-${service}-`));
  const networks = (await docker(engine, 'network', 'ls', '--format', '{{.Name}}'))
    .split('\n')
    .filter((name) => name.includes(service));
  return [...named, ...networks];
}

async function gone(service: string, what: string): Promise<void> {
  await eventually(cluster, `${what}: nothing to be left of ${service}`, async () => {
    assert.deepEqual(await leftOf(service), []);
    const ids = (await instances(cluster, service)).map((i) => i.instance_id);
    assert.deepEqual(ids, []);
    return true;
  });
}

const only: Manifest = { placement: { constraints: ['zone==b'] } };

test("an agent killed at any step of a service's start or removal leaves no duplicate or orphaned container", async () => {
  const nameOf = (kind: NodeActionKind) => `up-${kind.replaceAll('_', '-')}`;
  const ups = kindsOf('up');
  await scene.changesNothing(async () => {
    for (const kind of ups) {
      await killedAt(node2, kind, nameOf(kind), () =>
        putByHand(cluster, `services/${nameOf(kind)}`, serviceOf(nameOf(kind), only)),
      );
    }
    for (const kind of ups) {
      const ready = first(await readyInstances(cluster, nameOf(kind), 1));
      const found = (await containers(engine, cluster, nameOf(kind))).map((c) => [
        c.running,
        c.labels['photoncloud.instance'],
      ]);
      assert.deepEqual(found, [[true, ready.instance_id]], `killed at ${kind}: one container, that of the record`);
    }
    for (const [at, kind] of kindsOf('down').entries()) {
      const name = nameOf(first(ups.slice(at)));
      await killedAt(node2, kind, name, () => deleteByHand(cluster, `services/${name}`));
    }
    const downs = kindsOf('down');
    for (const kind of ups.slice(downs.length)) await deleteByHand(cluster, `services/${nameOf(kind)}`);
    for (const [at, kind] of ups.entries())
      await gone(nameOf(kind), downs[at] ? `killed at ${downs[at]}` : 'after them');
  }, true);
});

test('an agent killed after it starts a sidecar or Caddy does not start a second one', async () => {
  for (const [kind, program] of [
    ['start_sidecar', 'mesh-agent'],
    ['start_caddy', 'caddy'],
  ] as const) {
    await scene.changesNothing(async () => {
      const pid = first(pidsOf(node1, program));
      await killedAt(node1, kind, program, () => void process.kill(pid, 'SIGKILL'));
      await scene.healthy(node1);
    }, true);
  }
});

test('an agent killed after it updates routes still serves new routes and removes deleted ones', async () => {
  const routed = 'routed.example';
  const status = async () => (await call(ingressOf(cluster), routed)).status;
  await scene.changesNothing(async () => {
    const service = serviceOf('routed', { ...only, routes: [{ host: routed }] });
    await killedAt(node1, 'put_routes', 'caddy', () => putByHand(cluster, 'services/routed', service));
    await readyInstances(cluster, 'routed', 1);
    await eventually(cluster, `${routed} to be served`, async () => (await status()) === 200);
    await killedAt(node1, 'put_routes', 'caddy', () => deleteByHand(cluster, 'services/routed'));
    await eventually(cluster, `${routed} to be served no more`, async () => (await status()) === 404);
    await gone('routed', 'killed at put_routes');
  });
});

test('an agent killed after it stops Caddy starts it only when the node has the ingress role again', async () => {
  const plain = nodesOf(cluster, (node) => ({ ...node, roles: ['worker'] }));
  await scene.changesNothing(async () => {
    await killedAt(node1, 'stop_caddy', 'caddy', () => apply(cluster, ...plain));
    await scene.healthy(node1);
    await eventually(cluster, 'no Caddy', () => pidsOf(node1, 'caddy').length === 0);
    await apply(cluster, ...nodesOf(cluster));
    await eventually(cluster, 'Caddy', () => pidsOf(node1, 'caddy').length === 1);
  }, true);
});

test('an agent killed after it removes old certificates keeps and uses the current one', async () => {
  const found = await run('find', [node2.dataDir, '-path', '*/back/*', '-name', 'cert.pem']);
  const current = dirname(first(found.stdout.split('\n').filter(Boolean)));
  const before = readFileSync(join(current, 'cert.pem'), 'utf8');
  await scene.changesNothing(async () => {
    await killedAt(node2, 'prune_certificates', 'back', async () => {
      // Like an agent that was killed after it wrote the key and before it wrote the certificate.
      mkdirSync(`${dirname(current)}/${'0'.repeat(64)}`, { mode: 0o700 });
      writeFileSync(`${dirname(current)}/${'0'.repeat(64)}/key.pem`, 'a key', { mode: 0o600 });
      await node2.program.stop('SIGKILL');
      node2.start();
    });
    await scene.healthy(node2);
    assert.deepEqual(readdirSync(dirname(current)), [current.slice(dirname(current).length + 1)]);
    assert.equal(readFileSync(join(current, 'cert.pem'), 'utf8'), before, 'no other certificate was asked for');
  });
});

test('an agent killed while its mesh isolation changes keeps exactly one sidecar', async () => {
  const file = join(cluster.dir, `${node2.nodeId}.toml`);
  const shared = readFileSync(file, 'utf8');
  const alone = shared.replace('[mesh]\n', '[mesh]\nisolation = "service"\n');
  assert.notEqual(alone, shared);
  const restartWith = (config: string) => async () => {
    await node2.program.stop('SIGTERM');
    writeFileSync(file, config);
    node2.start();
  };
  const sidecars = () =>
    pidsOf(node2, 'mesh-agent').map((pid) => readFileSync(`/proc/${pid}/cmdline`, 'latin1').includes('back.toml'));
  const meshes = async (ofService: boolean) => {
    await scene.healthy(node2);
    await eventually(cluster, ofService ? 'one sidecar, of the service' : 'one sidecar, of the node', () => {
      assert.deepEqual(sidecars(), [ofService]);
      return true;
    });
    await scene.settled();
  };
  await scene.changesNothing(async () => {
    await killedAt(node2, 'stop_sidecar', 'process/mesh-agent"', restartWith(alone));
    await meshes(true);
    await killedAt(node2, 'stop_sidecar', 'process/mesh-agent-back"', restartWith(shared));
    await meshes(false);
  }, true);
});

test('these tests kill the agent after every kind of action that they can cause', () => {
  const expected = [...kindsOf('up'), ...kindsOf('down'), ...kindsOf('test')];
  assert.deepEqual([...killed].sort(), expected.sort());
});

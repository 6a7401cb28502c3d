// Placement of instances, and what happens if it fails: images, ports, nodes that leave and return, other clusters on
// the same engine.
import assert from 'node:assert/strict';
import { createServer, type Server } from 'node:net';
import { after, before, test } from 'node:test';
import { type AgentHandle, type Cluster, logLines } from '#testing/cluster.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { benchImage, ensureImages } from '#testing/images.ts';
import { freePort } from '#testing/scratch.ts';
import { containerOn } from '#testing/test-containers.ts';
import {
  apply,
  call,
  containers,
  deleteByHand,
  eventually,
  failures,
  ingressOf,
  instances,
  lifeOf,
  readStore,
  readyInstances,
  serviceOf,
  startScene,
  statusOf,
  steadyCalls,
  watchWrites,
} from '#e2e/scenarios/support.ts';
import { docker } from '#testing/docker-cli.ts';

let engine: DockerEngineHandle;
/** Three nodes, on which the tests run. */
let cluster: Cluster;
/** One node on the same engine, which must stay idle. The tests watch its writes. */
let neighbour: Cluster;
let neighbourWrites: Awaited<ReturnType<typeof watchWrites>>;
/** Path → latest record. */
let neighbourInstances: Map<string, string>;
let watchedSince: number;
/** The same time by the wall clock. */
let watchedAt: number;

before(async () => {
  engine = await ensureDocker();
  await ensureImages(engine);
  const timings = { heartbeat_s: 5 };
  ({ cluster: neighbour } = await startScene(engine, { name: 'idle', nodes: 1, firstHost: 51, timings }));
  await apply(
    neighbour,
    serviceOf('twin', { routes: [{ host: 'twin.example' }] }),
    serviceOf('other', { upstreams: [{ service: 'twin' }] }),
  );
  await readyInstances(neighbour, 'twin', 1);
  await readyInstances(neighbour, 'other', 1);
  await eventually(
    neighbour,
    'twin to be served',
    async () => (await call(ingressOf(neighbour), 'twin.example')).status === 200,
  );
  ({ cluster } = await startScene(engine, { name: 'placing', nodes: 3, firstHost: 41 }));
  // By now the neighbour has written everything that belongs to its start, such as certificates.
  neighbourInstances = (await readStore(neighbour, 'instances/')).records;
  neighbourWrites = await watchWrites(neighbour);
  watchedSince = performance.now();
  watchedAt = Date.now();
});

after(async () => {
  neighbourWrites?.stop();
  await cluster?.stop();
  await neighbour?.stop();
  await engine?.stop();
});

async function gone(service: string): Promise<void> {
  await deleteByHand(cluster, `services/${service}`);
  await eventually(cluster, `${service} to be gone`, async () => {
    const left = await containers(engine, cluster, service);
    return left.length === 0 && (await instances(cluster, service)).length === 0;
  });
}

const text = (value: unknown): string => JSON.stringify(value);

interface FailureLine {
  kind: string;
  key: string;
  failures: number;
  retry_in_ms: number;
}

/** Failed actions of a service, from the agents' logs. */
function failedActions(service: string, kind: string): FailureLine[] {
  return cluster.agents.flatMap((agent) =>
    (logLines(agent.program) as unknown as FailureLine[]).filter(
      (line) => line.kind === kind && line.failures > 0 && line.key.includes(`/${service}`),
    ),
  );
}

function doneActions(service: string, kind: string): number {
  return cluster.agents.flatMap((agent) =>
    logLines(agent.program).filter(
      (line) => line['msg'] === 'done' && line['kind'] === kind && String(line['key']).includes(`/${service}`),
    ),
  ).length;
}

test('a missing image is reported and retried with growing pauses, and the old revision stays in service', async () => {
  const good = serviceOf('app', { routes: [{ host: 'app.example' }] });
  await apply(cluster, good);
  const [old] = await readyInstances(cluster, 'app', 1);
  assert.ok(old);
  await eventually(
    cluster,
    'app to be served',
    async () => (await call(ingressOf(cluster), 'app.example')).status === 200,
  );
  const life = await lifeOf(engine, cluster, 'app');
  const calls = steadyCalls(ingressOf(cluster), 'app.example');

  await apply(
    cluster,
    serviceOf('app', { routes: [{ host: 'app.example' }] }, { image: 'localhost:1/no-such-image:7' }),
  );
  const failing = await eventually(cluster, 'the reason on the new instance', async () =>
    (await instances(cluster, 'app')).find(
      (i) => i.instance_id !== old.instance_id && i.reason_code === 'image_missing',
    ),
  );
  assert.equal(failing.reason_details?.['image'], 'localhost:1/no-such-image:7');
  const tries = await eventually(cluster, 'three attempts', () => {
    const found = failedActions('app', 'ensure_image');
    return found.length >= 3 ? found.slice(0, 3) : undefined;
  });
  assert.deepEqual(
    tries.map((t) => t.failures),
    [1, 2, 3],
  );
  const pauses = tries.map((t) => t.retry_in_ms);
  assert.ok((pauses[2] ?? 0) >= 1.9 * (pauses[0] ?? 0), `the pauses grow: ${pauses.join(', ')} ms`);
  assert.ok((pauses[0] ?? 0) >= 1000, `the first pause is at least a second: ${pauses.join(', ')} ms`);
  const still = (await instances(cluster, 'app')).find((i) => i.instance_id === old.instance_id);
  assert.equal(still?.state, 'ready');
  assert.equal(still?.desired ?? 'running', 'running');

  await apply(cluster, good);
  const [back] = await readyInstances(cluster, 'app', 1);
  assert.equal(back?.instance_id, old.instance_id, 'the old instance is the only one again');
  assert.deepEqual(failures(await calls.stop(), 200), [], 'the old revision answered every call');
  assert.deepEqual(await lifeOf(engine, cluster, 'app'), life);
  await gone('app');
});

interface PortsOf {
  app?: { port: number };
  mesh: { bind?: { port: number }; control?: number; upstreams?: { bind: number }[] };
}

/** The highest port that the cluster has assigned. */
async function highestPort(): Promise<number> {
  const { records } = await readStore(cluster, 'assignments/');
  const ports = [...records].flatMap(([path, record]) => {
    if (path.includes('/_specs/')) return [];
    const { app, mesh } = JSON.parse(record) as PortsOf;
    return [app?.port, mesh.bind?.port, mesh.control, ...(mesh.upstreams ?? []).map((upstream) => upstream.bind)];
  });
  return Math.max(19_999, ...ports.filter((port) => port !== undefined));
}

function listen(host: string, port: number): Promise<Server> {
  return new Promise((resolve, reject) => {
    const server = createServer((socket) => socket.destroy());
    server.once('error', reject);
    server.listen(port, host, () => resolve(server));
  });
}

test('if another process uses a port, only that instance fails, with port_taken, and gets another port', async () => {
  const agent = cluster.agents[2];
  assert.ok(agent);
  const { writes, stop } = await watchWrites(cluster);
  const next = (await highestPort()) + 1;
  // The controller assigns ports in ascending order: three nodes need at most these, and all of them are in use on
  // node-3.
  const foreign = await Promise.all(Array.from({ length: 9 }, (_, at) => listen(agent.ip, next + at)));
  try {
    await apply(cluster, serviceOf('squeezed', { replicas: 3, placement: { max_per_node: 1 } }));
    const ready = await readyInstances(cluster, 'squeezed', 3);
    const taken = await eventually(cluster, 'an instance with the reason port_taken', () => {
      const found = writes.filter(
        (write) => write.path.startsWith('instances/squeezed/') && write.value.includes('port_taken'),
      );
      return found.length > 0 ? found : undefined;
    });
    assert.deepEqual(
      [...new Set(taken.map((write) => (JSON.parse(write.value) as { node_id: string }).node_id))],
      [agent.nodeId],
      `and only on that node: ${text(taken.map((write) => write.value))}`,
    );
    const { mesh_port: port = next } = ready.find((i) => i.node_id === agent.nodeId) ?? {};
    assert.ok(port < next || port >= next + 9, `its port is another one: ${port}`);
    assert.deepEqual(failedActions('squeezed', 'ensure_image'), []);
    assert.ok(doneActions('squeezed', 'ensure_image') <= 3, 'no image was asked for again');
  } finally {
    stop();
    for (const server of foreign) server.close();
  }
  await gone('squeezed');
});

test('with a fixed host port, three nodes run three replicas, the fourth is pending, and updates stop first', async () => {
  // A port that is free at all three addresses.
  const port = await freePort('0.0.0.0');
  const service = serviceOf('fixed', { replicas: 4 }, { host_port: port });
  await apply(cluster, service);
  await eventually(
    cluster,
    'three to run',
    async () => (await instances(cluster, 'fixed')).filter((i) => i.state === 'ready').length === 3,
  );
  const status = await eventually(cluster, 'the fourth to be pending', async () => {
    const found = await statusOf(cluster, 'fixed');
    return found?.ready === 3 && found.blocked.length > 0 ? found : undefined;
  });
  assert.equal(status.desired, 4);
  assert.equal(status.blocked.length, 1, text(status.blocked));
  assert.equal(status.blocked[0]?.details?.['nodes'], 3);
  assert.match(String(status.blocked[0]?.details?.['lacks']), /port/, 'the reason names the port');
  assert.equal((await containers(engine, cluster, 'fixed')).length, 3);
  const shown = await cluster.ctl(['status']);
  assert.match(shown.stdout, /port/, 'ctl status shows the port');

  const { writes, stop } = await watchWrites(cluster);
  try {
    await apply(cluster, serviceOf('fixed', { replicas: 3 }, { host_port: port, image: 'localhost/demo-app:2' }));
    await eventually(cluster, 'version 2 on every node', async () => {
      const answers = await Promise.all(cluster.agents.map((agent) => call({ host: agent.ip, port }, 'fixed')));
      return answers.every((answer) => (JSON.parse(answer.body) as { version: string }).version === '2');
    });
    await readyInstances(cluster, 'fixed', 3);
    // The controller updates the rollout shortly after the last instance is ready.
    await eventually(
      cluster,
      'the rollout to be complete',
      async () => (await statusOf(cluster, 'fixed'))?.rollout?.state === 'complete',
    );
    assert.deepEqual(
      writes.filter((write) => write.value.includes('port_taken')),
      [],
      'old and new instances never used the port at the same time',
    );
  } finally {
    stop();
  }
  await gone('fixed');
});

test('when an agent is lost, its instances are replaced; after its return, exactly the requested replicas run', async () => {
  await apply(cluster, serviceOf('moving', { replicas: 3, routes: [{ host: 'moving.example' }] }));
  await readyInstances(cluster, 'moving', 3);
  const victim = cluster.agents[2] as AgentHandle;
  const of = async () =>
    (await containers(engine, cluster, 'moving')).filter((c) => c.labels['photoncloud.node'] === victim.nodeId);
  assert.equal((await of()).length, 1, 'one of them is on the node');
  await victim.program.stop('SIGKILL');
  await cluster.failNodes(victim.nodeId);
  await eventually(cluster, 'three ready ones on the other nodes', async () => {
    const now = await instances(cluster, 'moving');
    return now.filter((i) => i.state === 'ready' && i.node_id !== victim.nodeId).length === 3;
  });
  assert.deepEqual(
    (await of()).map(({ running }) => running),
    [true],
    'the container on the lost node still runs',
  );
  victim.start();
  await eventually(cluster, 'the superseded one to be stopped', async () => (await of()).length === 0);
  const ready = await readyInstances(cluster, 'moving', 3);
  // The agent removes stopped containers a moment later.
  const found = await eventually(cluster, 'it to be removed', async () => {
    const all = await containers(engine, cluster, 'moving');
    return all.length <= 3 ? all : undefined;
  });
  assert.deepEqual(
    new Set(found.map((c) => c.labels['photoncloud.instance'])),
    new Set(ready.map((i) => i.instance_id)),
  );
  assert.equal(found.length, 3);
  await gone('moving');
});

test('an idle cluster writes nothing but heartbeats', async () => {
  // Eight heartbeats take longer than the pause between two full passes.
  await eventually(
    neighbour,
    'eight heartbeats',
    () => neighbourWrites.writes.filter(({ path }) => path === 'reports/node-1/node').length >= 8,
  );
  const seconds = (performance.now() - watchedSince) / 1000;
  const writes = [...neighbourWrites.writes];
  const bare = (value: string): string => {
    // Other tests fill the same disk, and a heartbeat carries its free space.
    const { last_heartbeat: _time, pools: _space, ...rest } = JSON.parse(value) as Record<string, unknown>;
    return text(rest);
  };
  // Programs write repeated events, the first seen calls and the mark of a change late, so these may describe the
  // start.
  const isLate = ({ path, value }: { path: string; value: string }): boolean =>
    /^(reports\/[^/]+\/calls|history)$/.test(path) ||
    (/(^|\/)events\//.test(path) &&
      value !== '' &&
      Date.parse((JSON.parse(value) as { last_at: string }).last_at) < watchedAt);
  // The controller also copies the heartbeat into each instance every five minutes, and a busy machine takes that long
  // to get here.
  const isInstanceHeartbeat = ({ path, value }: { path: string; value: string }): boolean => {
    const known = neighbourInstances.get(path);
    if (known === undefined || value === '') return false;
    neighbourInstances.set(path, value);
    const timeOf = (record: string): number =>
      Date.parse((JSON.parse(record) as { last_heartbeat: string }).last_heartbeat);
    return bare(known) === bare(value) && timeOf(value) - timeOf(known) >= 300_000;
  };
  const before = new Map<string, string>();
  const odd = writes.filter((write) => {
    const known = before.get(write.path);
    if (write.type === 'put') before.set(write.path, bare(write.value));
    const heartbeat =
      write.type === 'put' &&
      /^nodes\/|^reports\/[^/]+\/node$/.test(write.path) &&
      (known === undefined || known === bare(write.value));
    return !heartbeat && !isInstanceHeartbeat(write) && !isLate(write);
  });
  assert.deepEqual(odd, [], 'writes that are no heartbeat of a node');
  assert.ok(writes.filter(({ path }) => path.endsWith('/calls')).length <= 1, 'the seen calls are reported once');
  assert.ok(writes.filter(({ path }) => path === 'history').length <= 1, 'the last change of the start is marked once');
  const beats = writes.filter((write) => write.path.startsWith('reports/') && !isLate(write));
  assert.ok(
    beats.length <= seconds / 5 / 0.8 + 1,
    `${beats.length} heartbeats in ${seconds} s of a node that sends one every 5 s`,
  );
});

test('agents on a shared Docker engine touch only the containers of their own node and cluster', async () => {
  // A foreign container that resembles the cluster's own: it has the labels of an existing service and node, but of
  // another cluster.
  const foreign = await (await containerOn(engine, benchImage))
    .withLabels({
      'photoncloud.cluster': 'elsewhere',
      'photoncloud.node': 'node-1',
      'photoncloud.service': 'twin',
      'photoncloud.instance': 'twin-0',
    })
    .start();
  try {
    const lifeOfForeign = () =>
      docker(engine, 'inspect', '--format', '{{.State.StartedAt}} {{.State.Running}}', foreign.getId());
    const theirs = await lifeOf(engine, neighbour);
    const alone = await lifeOfForeign();

    await apply(cluster, serviceOf('twin', { replicas: 3, placement: { max_per_node: 1 } }));
    await readyInstances(cluster, 'twin', 3);
    const ours = await lifeOf(engine, cluster, 'twin');
    // Each restarted agent checks all containers on the engine once.
    for (const agent of [...cluster.agents, ...neighbour.agents]) {
      await agent.program.stop('SIGKILL');
      agent.start();
    }
    for (const agent of [...cluster.agents, ...neighbour.agents])
      await eventually(
        cluster,
        `${agent.nodeId} to be ready`,
        async () => (await fetch(`${agent.healthUrl}/readyz`)).ok,
      );
    assert.deepEqual(await lifeOf(engine, cluster, 'twin'), ours, 'no agent changed the containers of another node');
    await gone('twin');
    assert.deepEqual(await lifeOf(engine, neighbour), theirs, 'the same service of another cluster still runs');
    assert.equal(await lifeOfForeign(), alone, 'and so does the foreign container');
  } finally {
    await foreign.stop();
  }
});

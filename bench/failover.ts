// A node with 20 instances dies with its agent and sidecar. Measures the time from the end of its lease and grace
// period until 20 replacements are ready on other nodes. Containers are compared with parallel create, start and probe
// calls to Docker; processes show the time without an engine.
import { setTimeout } from 'node:timers/promises';
import { dockerClient } from '#agent/drivers/docker/client.ts';
import { type Cluster, startCluster } from '#e2e/harness/cluster.ts';
import { type DockerEngineHandle, startPrivateDocker } from '#e2e/harness/dockerd.ts';
import { benchImage, ensureImages } from '#e2e/harness/images.ts';
import { waitFor } from '#e2e/harness/scratch.ts';
import type { Instance } from '#e2e/scenarios/support.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { addNodes, raw, withoutProxy } from './convergence.ts';
import { type Figure, median } from '#bench/harness/report.ts';

const rounds = 3;
const lost = 20;
const timings = { lease_s: 5, node_grace_s: 3, heartbeat_s: 5 };

const kinds = {
  containers: {
    run: { driver: 'docker', image: benchImage, stop_timeout_s: 0 },
    health: { type: 'http', path: '/healthz', interval_s: 1 },
  },
  processes: {
    run: {
      driver: 'process',
      command: ['busybox', 'sh', '-c', 'exec busybox httpd -f -p "$HOST:$PORT"'],
      stop_timeout_s: 0,
    },
    health: { type: 'tcp', interval_s: 1 },
  },
};

export async function failover(): Promise<Figure[]> {
  const engine = await startPrivateDocker();
  try {
    await ensureImages(engine);
    const docker = dockerClient({ socketPath: engine.socketPath });
    const seconds: Record<keyof typeof kinds, number[]> = { containers: [], processes: [] };
    const peers: number[] = [];
    for (let round = 0; round < rounds; round++) {
      for (const kind of ['containers', 'processes'] as const) seconds[kind].push(await failed(engine, kind));
      peers.push(await raw(docker, lost));
      const last = [seconds.containers, seconds.processes, peers].map((all) => `${all.at(-1)?.toFixed(2)} s`);
      process.stderr.write(
        `failover round ${round + 1}: containers ${last[0]}, processes ${last[1]}, raw ${last[2]}\n`,
      );
    }
    const nameOf = (kind: string): string => `node killed, ${lost} ${kind} ready elsewhere, after lease and grace`;
    const limit = { unit: 's', peer: 'limit', peerValue: 1.5, compared: 'value', target: { at_most: 1.5 } } as const;
    const containers = { name: nameOf('containers'), value: median(seconds.containers) };
    return [
      { ...containers, ...limit },
      {
        ...containers,
        unit: 's',
        peer: 'raw docker',
        peerValue: median(peers),
        compared: 'ratio',
        target: { at_most: 1.15 },
      },
      { name: nameOf('processes'), value: median(seconds.processes), ...limit },
    ];
  } finally {
    await engine.stop();
  }
}

async function failed(engine: DockerEngineHandle, kind: keyof typeof kinds): Promise<number> {
  const cluster = await startCluster({
    name: 'failover',
    nodes: 3,
    docker: withoutProxy(engine),
    caddy: false,
    timings,
    isDirect: true,
  });
  try {
    await addNodes(cluster);
    return await kill(cluster, kind);
  } finally {
    await cluster.stop();
  }
}

/** Seconds from the end of the grace period until all instances are ready on the remaining nodes. */
async function kill(cluster: Cluster, kind: keyof typeof kinds): Promise<number> {
  const service = {
    kind: 'Service',
    name: 'bench',
    protocol: 'http',
    ports: { http: 8080 },
    replicas: 3 * lost,
    ...kinds[kind],
    drain_s: 0,
    mesh_mode: 'none',
  };
  const out = await cluster.ctl(['apply', '-f', '-', '--wait=180s'], JSON.stringify(service));
  if (out.code !== 0) throw new Error(out.stdout + out.stderr);
  const store = openEtcd({ endpoints: cluster.etcd.endpoints });
  try {
    const prefix = prefixOf(cluster.clusterId, 'instance', 'bench');
    const list = async (): Promise<Instance[]> =>
      (await store.list(prefix)).kvs.map(({ value }) => JSON.parse(value) as Instance);
    const [victim] = cluster.agents;
    const onVictim = (await list()).filter((one) => one.node_id === victim?.nodeId).length;
    if (!victim || onVictim !== lost) throw new Error(`${onVictim} of ${lost} instances run on the node to kill`);
    const { promise: leaseEnded, resolve } = Promise.withResolvers<number>();
    const liveness = keyOf(cluster.clusterId, 'liveness', victim.nodeId);
    const watch = store.watch(liveness, (await store.get(liveness)).revision + 1, {
      onEvents: (events) => {
        if (events.some(({ type }) => type === 'delete')) resolve(performance.now());
      },
      onEnd: ({ message }) => resolve(Promise.reject(new Error(message))),
    });
    // For two lease times after its election, a leader regards no node as lost.
    await setTimeout(2000 * timings.lease_s);
    await cluster.killNode(victim.nodeId);
    const endedMs = await leaseEnded;
    watch.cancel();
    await waitFor(
      'all to be ready elsewhere',
      async () =>
        (await list()).filter((one) => one.node_id !== victim.nodeId && one.state === 'ready').length === 3 * lost,
      120_000,
    );
    return (performance.now() - endedMs) / 1000 - timings.node_grace_s;
  } finally {
    await store.close();
  }
}

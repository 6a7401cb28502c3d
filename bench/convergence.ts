// Time from `apply` until all instances are ready: PhotonCloud, Docker Swarm's `service create`, a job of Nomad, and
// the same number of parallel create and start calls to Docker, followed by the same readiness probe. All run on one
// engine, in turn, in changing order.
// The tasks of Swarm and Nomad use Docker's default bridge. On any other one, Docker 20.10 starts a DNS server for each
// container, which takes a third of a start's processor time (20 starts, four at a time: 0.9 s each instead of 0.6 s).
import { get } from 'node:http';
import { join } from 'node:path';
import type Docker from 'dockerode';
import { dockerClient } from '#agent/drivers/docker/client.ts';
import { type Cluster, type ClusterDocker, startCluster } from '#testing/cluster.ts';
import { startPrivateDocker } from '#testing/dockerd.ts';
import { benchImage, ensureImages } from '#testing/images.ts';
import { waitFor } from '#testing/scratch.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { type Nomad, runJob, withNomad } from '#bench/harness/nomad.ts';
import { type Figure, median } from '#bench/harness/report.ts';
import { type Seen, type Timeline, timelineOf, timelineText } from '#bench/harness/timeline.ts';

const rounds = 3;
const appPort = 8080;
const maxMs = 300_000;
const label = 'photoncloud.bench';
const memoryBytes = 67_108_864;

const sizes = [1, 10, 50];

/**
 * Measures all four for each size. Returns three figures per size. `isTraced`: prints where PhotonCloud's time goes.
 */
export async function convergence(isTraced = false): Promise<Figure[]> {
  // Swarm mode refuses an engine with live restore.
  const engine = await startPrivateDocker({ liveRestore: false });
  try {
    await ensureImages(engine);
    const docker = dockerClient({ socketPath: engine.socketPath });
    await docker.swarmInit({ ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' });
    const cluster = await startCluster({
      name: 'bench',
      nodes: 3,
      docker: withoutProxy(engine),
      caddy: false,
      isDirect: true,
    });
    try {
      await addNodes(cluster);
      return await withNomad(engine.socketPath, async (nomad) => {
        const figures: Figure[] = [];
        for (const size of sizes) {
          const timeline: Timeline = new Map();
          figures.push(...(await compare({ cluster, docker, nomad }, size, timeline)));
          if (isTraced) process.stderr.write(`\n${size} replicas\n${timelineText(timeline)}\n`);
        }
        return figures;
      });
    } finally {
      await cluster.stop();
    }
  } finally {
    await engine.stop();
  }
}

interface Rivals {
  cluster: Cluster;
  docker: Docker;
  nomad: Nomad | undefined;
}

async function compare({ cluster, docker, nomad }: Rivals, size: number, timeline: Timeline): Promise<Figure[]> {
  const systems = {
    photoncloud: () => ours(cluster, size, timeline),
    swarm: () => swarm(docker, size),
    raw: () => raw(docker, size),
    nomad: async () => (nomad ? nomadJob(nomad, docker, size) : NaN),
  };
  const seconds: Record<keyof typeof systems, number[]> = { photoncloud: [], swarm: [], raw: [], nomad: [] };
  for (let round = 0; round < rounds; round++) {
    const names = Object.keys(systems) as (keyof typeof systems)[];
    for (const system of [...names.slice(round % names.length), ...names.slice(0, round % names.length)]) {
      const taken = await systems[system]();
      seconds[system].push(taken);
      process.stderr.write(`convergence ${size} round ${round + 1} ${system} ${taken.toFixed(2)} s\n`);
    }
  }
  const value = median(seconds.photoncloud);
  const name = size === 1 ? 'start of 1 replica' : `start of ${size} replicas`;
  const figures: Figure[] = [
    {
      name,
      value,
      unit: 's',
      peer: "Docker's API",
      peerValue: median(seconds.raw),
      compared: 'ratio',
      target: { at_most: 1.15 },
    },
    {
      name,
      value,
      unit: 's',
      peer: 'Swarm',
      peerValue: median(seconds.swarm),
      compared: 'ratio',
      target: { at_most: 1 },
    },
  ];
  if (!nomad) return figures;
  return [...figures, { name, value, unit: 's', peer: 'Nomad', peerValue: median(seconds.nomad), compared: 'ratio' }];
}

/** The agents of benchmarks use the engine itself, as its other clients do. */
function withoutProxy({ socketPath }: { socketPath: string }): ClusterDocker {
  return { socketPath, agentSocketPath: socketPath };
}

async function addNodes(cluster: Cluster): Promise<void> {
  const nodes = cluster.agents.map((agent) =>
    JSON.stringify({
      kind: 'Node',
      node_id: agent.nodeId,
      ip: agent.ip,
      app_addr: agent.ip,
      roles: ['worker'],
      capacity: { cpu_millicores: 64_000, memory_bytes: 64 * 2 ** 30 },
    }),
  );
  const out = await cluster.ctl(['apply', '-f', '-'], nodes.join('\n---\n'));
  if (out.code !== 0) throw new Error(out.stderr);
  await waitFor('nodes to be active', async () =>
    (await cluster.ctlJson<{ state: string }[]>(['get', 'node'])).every((node) => node.state === 'active'),
  );
}

/**
 * Seconds from the call of `apply` until the record of the last instance is `ready`. Adds its phases to the timeline.
 */
async function ours(cluster: Cluster, size: number, timeline: Timeline): Promise<number> {
  const store = openEtcd({ endpoints: cluster.etcd.endpoints });
  const prefix = prefixOf(cluster.clusterId, 'instance', 'bench');
  const { revision } = await store.list(prefix);
  const placed = new Map<string, number>();
  const ready = new Map<string, number>();
  let writtenAt = 0;
  const { promise, resolve } = Promise.withResolvers<void>();
  const onEnd = (end: { message: string }): void => resolve(Promise.reject(new Error(end.message)));
  const watches = [
    store.watch(keyOf(cluster.clusterId, 'service', 'bench'), revision + 1, {
      onEvents: () => (writtenAt ||= Date.now()),
      onEnd,
    }),
    store.watch(prefix, revision + 1, {
      onEvents: (events) => {
        for (const event of events) {
          const name = event.key.slice(prefix.length);
          if (!placed.has(name)) placed.set(name, Date.now());
          if (event.type === 'put' && (JSON.parse(event.kv.value) as { state: string }).state === 'ready')
            ready.set(name, Date.now());
        }
        if (ready.size >= size) resolve();
      },
      onEnd,
    }),
  ];
  const service = {
    kind: 'Service',
    name: 'bench',
    protocol: 'http',
    ports: { http: appPort },
    replicas: size,
    run: { driver: 'docker', image: benchImage, stop_timeout_s: 0 },
    resources: { memory_bytes: memoryBytes },
    health: { type: 'http', path: '/healthz', interval_s: 1 },
    drain_s: 0,
  };
  const begin = performance.now();
  const beganAt = Date.now();
  const out = await cluster.ctl(['apply', '-f', '-'], JSON.stringify(service));
  if (out.code !== 0) throw new Error(out.stderr);
  const timer = setTimeout(
    () => resolve(Promise.reject(new Error(`${ready.size} of ${size} are ready after ${maxMs / 1000} s`))),
    maxMs,
  );
  await promise;
  const taken = (performance.now() - begin) / 1000;
  clearTimeout(timer);
  for (const watch of watches) watch.cancel();
  await store.close();
  const seen: Seen = { beganAt, writtenAt, placed, ready };
  const logs = cluster.agents.map(({ nodeId }) => join(cluster.dir, `${nodeId}.log`));
  for (const [phase, times] of timelineOf(seen, logs)) timeline.set(phase, [...(timeline.get(phase) ?? []), ...times]);
  const gone = await cluster.ctl(['delete', 'service', 'bench', '--wait=120s']);
  if (gone.code !== 0) throw new Error(gone.stderr);
  return taken;
}

/** Seconds until Swarm reports all tasks as running. Its tasks have no readiness probe, which favours Swarm. */
async function swarm(docker: Docker, size: number): Promise<number> {
  const begin = performance.now();
  const service = await docker.createService({
    Name: 'bench-swarm',
    Labels: { [label]: 'swarm' },
    TaskTemplate: {
      ContainerSpec: { Image: benchImage, Labels: { [label]: 'swarm' }, StopGracePeriod: 0 },
      Resources: { Limits: { MemoryBytes: memoryBytes } },
    },
    Mode: { Replicated: { Replicas: size } },
  } as never);
  await waitFor('swarm to converge', async () => (await running(docker, 'swarm')) >= size, 300_000);
  const taken = (performance.now() - begin) / 1000;
  await docker.getService(service.id).remove();
  await cleanedUp(docker, 'swarm');
  return taken;
}

/** Seconds until all containers of the job run. They have no readiness probe either. */
async function nomadJob(nomad: Nomad, docker: Docker, size: number): Promise<number> {
  const begin = performance.now();
  await runJob(nomad, 'bench', size, { image: benchImage, labels: [{ [label]: 'nomad' }] });
  await waitFor('Nomad to converge', async () => (await running(docker, 'nomad')) >= size, maxMs);
  const taken = (performance.now() - begin) / 1000;
  await nomad.ask('DELETE', 'job/bench?purge=true');
  await cleanedUp(docker, 'nomad');
  // Each allocation keeps a process for its logs until it is collected.
  await nomad.ask('PUT', 'client/gc');
  return taken;
}

async function cleanedUp(docker: Docker, value: string): Promise<void> {
  const filters = { label: [`${label}=${value}`] };
  await waitFor(
    `${value} to clean up`,
    async () => (await docker.listContainers({ all: true, filters })).length === 0,
    maxMs,
  );
}

async function running(docker: Docker, value: string): Promise<number> {
  return (await docker.listContainers({ filters: { label: [`${label}=${value}`], status: ['running'] } })).length;
}

/**
 * Seconds for parallel create, start and probe calls without an orchestrator: containers with a fixed address on an
 * existing bridge.
 */
async function raw(docker: Docker, size: number): Promise<number> {
  const network = await rawNetwork(docker);
  const begin = performance.now();
  const containers = await Promise.all(
    Array.from({ length: size }, (_, at) => rawOne(docker, network.name, `${network.base}.${10 + at}`)),
  );
  const taken = (performance.now() - begin) / 1000;
  await Promise.all(containers.map((container) => container.remove({ force: true })));
  return taken;
}

/**
 * The network stays until the engine stops: Docker may refuse to remove one whose containers were removed in parallel
 * (moby#42119).
 */
async function rawNetwork(docker: Docker): Promise<{ name: string; base: string }> {
  const name = 'photoncloud-bench-raw';
  const [existing] = await docker.listNetworks({ filters: { name: [name] } });
  const gateway = existing?.IPAM?.Config?.[0]?.Gateway;
  if (gateway) return { name, base: gateway.replace(/\.1$/, '') };
  for (let number = 0; ; number++) {
    const base = `10.214.${number}`;
    const config = [{ Subnet: `${base}.0/24`, Gateway: `${base}.1` }];
    try {
      await docker.createNetwork({ Name: name, Driver: 'bridge', IPAM: { Driver: 'default', Config: config } });
      return { name, base };
    } catch (error) {
      // Another program on this machine may use the subnet.
      if (number === 255) throw error;
    }
  }
}

async function rawOne(docker: Docker, network: string, address: string): Promise<Docker.Container> {
  const container = await docker.createContainer({
    Image: benchImage,
    Labels: { [label]: 'raw' },
    HostConfig: { NetworkMode: network, Memory: memoryBytes },
    NetworkingConfig: { EndpointsConfig: { [network]: { IPAMConfig: { IPv4Address: address } } } },
  });
  await container.start();
  while (!(await answers(address))) await new Promise((resolve) => setTimeout(resolve, 25));
  return container;
}

function answers(host: string): Promise<boolean> {
  return new Promise((resolve) => {
    const request = get({ host, port: appPort, path: '/healthz', agent: false, timeout: 2000 }, (response) => {
      response.resume();
      resolve(response.statusCode === 200);
    });
    request.on('timeout', () => request.destroy());
    request.on('error', () => resolve(false));
  });
}

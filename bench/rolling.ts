// A rolling update of 20 replicas by PhotonCloud and by Docker Swarm: start-first, five at a time, as one node each on
// one engine, in turn. A container calls the service by name meanwhile. Swarm has no readiness probe and no proxy,
// which favours Swarm.
import { setTimeout as sleep } from 'node:timers/promises';
import type Docker from 'dockerode';
import { dockerClient } from '#agent/drivers/docker/client.ts';
import { type Cluster, startCluster } from '#e2e/harness/cluster.ts';
import { startPrivateDocker } from '#e2e/harness/dockerd.ts';
import { benchImage, ensureBenchImage } from '#e2e/harness/images.ts';
import { readStore } from '#e2e/harness/records.ts';
import { waitFor } from '#e2e/harness/scratch.ts';
import { addNodes, withoutProxy } from './convergence.ts';
import { type Figure, median } from '#bench/harness/report.ts';
import { swarmLack } from '#bench/harness/swarm.ts';

const rounds = 3;
const replicas = 20;
const parallelism = 5;
const memoryBytes = 67_108_864;
const label = 'photoncloud.bench';

/** Twenty requests a second, each on a new connection. None waits for the previous one. */
const request =
  '/busybox timeout 2 /busybox wget -q -O /dev/null http://bench:8080/healthz 2>&1 && echo answered || echo failed';
const callerCommand = ['/busybox', 'sh', '-c', `while :; do (${request}) & /busybox usleep 50000; done`];

/** Runs the service `bench` and its caller. */
interface Product {
  /** Has the caller's container. */
  callerLabel: string;
  start(): Promise<void>;
  /** Resolves once no container of the previous revision runs. */
  update(): Promise<void>;
  remove(): Promise<void>;
}

interface Update {
  seconds: number;
  answered: number;
  failed: number;
}

export async function rolling(): Promise<Figure[]> {
  // Swarm mode refuses an engine with live restore.
  const engine = await startPrivateDocker({ liveRestore: false });
  try {
    await ensureBenchImage(engine);
    const docker = dockerClient({ socketPath: engine.socketPath });
    const cluster = await startCluster({
      name: 'rolling',
      nodes: 1,
      docker: withoutProxy(engine),
      caddy: false,
      isDirect: true,
    });
    try {
      await addNodes(cluster);
      return await compare(cluster, docker);
    } finally {
      await cluster.stop();
    }
  } finally {
    await engine.stop();
  }
}

async function compare(cluster: Cluster, docker: Docker): Promise<Figure[]> {
  const lack = swarmLack();
  const [ours, peers] = [[] as Update[], [] as Update[]];
  const sides = [{ name: 'photoncloud', product: photonCloud(cluster), updates: ours }];
  if (!lack) sides.push({ name: 'swarm', product: await swarm(docker), updates: peers });
  for (let round = 0; round < rounds; round++) {
    for (const { name, product, updates } of round % 2 === 0 ? sides : sides.toReversed()) {
      updates.push(await measure(docker, product));
      process.stderr.write(`rolling round ${round + 1} ${name} ${JSON.stringify(updates.at(-1))}\n`);
    }
  }
  const both = (of: (updates: Update[]) => number) => ({
    value: of(ours),
    peer: lack ?? 'docker swarm',
    peerValue: lack ? NaN : of(peers),
  });
  const seconds = both((updates) => median(updates.map((one) => one.seconds)));
  const failed = both((updates) => updates.reduce((sum, one) => sum + one.failed, 0));
  const name = `rolling update of ${replicas} replicas, ${parallelism} at a time`;
  return [
    { name, ...seconds, unit: 's', compared: 'ratio', target: { at_most: 1 } },
    { name: `failed in ${rounds} updates`, ...failed, unit: 'requests', compared: 'value', target: { at_most: 0 } },
  ];
}

async function measure(docker: Docker, product: Product): Promise<Update> {
  await product.start();
  const caller = await waitFor(
    'the caller',
    async () => (await docker.listContainers({ filters: { label: [product.callerLabel] } }))[0],
  );
  const results = async (): Promise<string[]> =>
    String(await docker.getContainer(caller.Id).logs({ stdout: true })).match(/(answered|failed)$/gm) ?? [];
  // By then, the requests that began before the service was ready have ended.
  const before = await waitFor('steady answers', async () => {
    const all = await results();
    return all.length - all.lastIndexOf('failed') > 40 && all.length;
  });
  const begin = performance.now();
  await product.update();
  const seconds = (performance.now() - begin) / 1000;
  // Requests that hang have not failed yet.
  await sleep(2500);
  const during = (await results()).slice(before);
  await product.remove();
  await waitFor('the containers to be removed', async () => (await docker.listContainers({ all: true })).length === 0);
  const failed = during.filter((result) => result === 'failed').length;
  return { seconds, answered: during.length - failed, failed };
}

/** The pauses of `waitFor` grow, and would count as time of the update. */
async function poll(isDone: () => Promise<boolean>): Promise<void> {
  const timeout = AbortSignal.timeout(300_000);
  while (!(await isDone())) await sleep(50, undefined, { signal: timeout });
}

function photonCloud(cluster: Cluster): Product {
  const run = { driver: 'docker', image: benchImage, stop_timeout_s: 0 };
  const service = (version: number): object => ({
    kind: 'Service',
    name: 'bench',
    protocol: 'http',
    ports: { http: 8080 },
    replicas,
    run: { ...run, env: { VERSION: String(version) } },
    resources: { memory_bytes: memoryBytes },
    health: { type: 'http', path: '/healthz', interval_s: 1 },
    update: { order: 'start-first', max_surge: parallelism, max_unavailable: 0 },
  });
  const caller = {
    kind: 'Service',
    name: 'caller',
    protocol: 'tcp',
    ports: {},
    run: { ...run, command: callerCommand },
    health: { type: 'none' },
  };
  const ctl = async (args: string[], record?: object): Promise<void> => {
    const out = await cluster.ctl([...args, '--wait=300s'], JSON.stringify(record));
    if (out.code !== 0) throw new Error(out.stdout + out.stderr);
  };
  return {
    callerLabel: 'photoncloud.service=caller',
    start: async () => {
      for (const record of [service(1), caller]) await ctl(['apply', '-f', '-'], record);
    },
    update: async () => {
      await ctl(['apply', '-f', '-'], service(2));
      await poll(async () => (await readStore(cluster, 'instances/bench/')).records.size === replicas);
    },
    remove: async () => {
      for (const name of ['caller', 'bench']) await ctl(['delete', 'service', name]);
    },
  };
}

async function swarm(docker: Docker): Promise<Product> {
  await docker.swarmInit({ ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' });
  // A service has a name only on an overlay network.
  await docker.createNetwork({ Name: 'bench', Driver: 'overlay' });
  const spec = (name: string, count: number, container: object): object => ({
    Name: name,
    TaskTemplate: {
      ContainerSpec: { Image: benchImage, Labels: { [label]: name }, StopGracePeriod: 0, ...container },
      Resources: { Limits: { MemoryBytes: memoryBytes } },
      Networks: [{ Target: 'bench' }],
    },
    Mode: { Replicated: { Replicas: count } },
    EndpointSpec: { Mode: 'dnsrr' },
    // Swarm regards a task as updated after it has run for Monitor, which is set to the minimum.
    UpdateConfig: { Parallelism: parallelism, Order: 'start-first', Monitor: 1_000_000, Delay: 0 },
  });
  const version = (number: number): object => spec('bench', replicas, { Env: [`VERSION=${number}`] });
  const allRun = async (): Promise<boolean> =>
    (await docker.listContainers({ filters: { label: [`${label}=bench`] } })).length === replicas;
  const service = docker.getService('bench');
  const inspect = () => service.inspect() as Promise<{ Version: { Index: number }; UpdateStatus?: { State: string } }>;
  return {
    callerLabel: `${label}=caller`,
    start: async () => {
      await docker.createService(version(1));
      await waitFor('swarm to converge', allRun);
      await docker.createService(spec('caller', 1, { Command: callerCommand }));
    },
    update: async () => {
      await service.update({ version: (await inspect()).Version.Index, ...version(2) });
      await poll(async () => (await inspect()).UpdateStatus?.State === 'completed' && allRun());
    },
    remove: async () => {
      for (const name of ['caller', 'bench']) await docker.getService(name).remove();
    },
  };
}

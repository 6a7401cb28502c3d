// Shared by the scenarios: manifests, waits, HTTP calls, and reads of the store and of the Docker engine.
// Guarantees: every wait has a deadline. Its error names the awaited condition and the last result, and has the last
// lines of each log.
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { docker } from '#testing/docker-cli.ts';
import { dockerClient } from '#agent/drivers/docker/client.ts';
import type { ReasonDetails } from '#model/core/generated.ts';
import { type Cluster, type ClusterOptions, run, startCluster, direct } from '#testing/cluster.ts';
import type { DockerEngineHandle } from '#testing/dockerd.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { key, readRecord, readStore, type Stored } from '#testing/records.ts';
import { patienceMs, type Program, waitFor } from '#testing/scratch.ts';
import type Docker from 'dockerode';

export { readRecord, readStore };

export interface NodeRecord {
  kind: 'Node';
  node_id: string;
  ip: string;
  app_addr: string;
  roles: string[];
  labels: Record<string, string>;
  capacity: { cpu_millicores: number; memory_bytes: number };
}

export type Manifest = Record<string, unknown>;

/** A Node record for each agent; the first node also has the role `ingress`. */
export function nodesOf(
  cluster: Cluster,
  change: (node: NodeRecord, at: number) => Manifest = (node) => ({ ...node }),
): Manifest[] {
  return cluster.agents.map((agent, at) =>
    change(
      {
        kind: 'Node',
        node_id: agent.nodeId,
        ip: agent.ip,
        app_addr: agent.ip,
        roles: at === 0 ? ['worker', 'ingress'] : ['worker'],
        labels: { zone: String.fromCharCode(97 + at) },
        capacity: { cpu_millicores: 16_000, memory_bytes: 16 * 1024 ** 3 },
      },
      at,
    ),
  );
}

/** Probes often, so that an app is ready soon, and patiently, so that a busy machine does not make it unhealthy. */
export const probing = { interval_s: 1, timeout_s: patienceMs / 1000 };

/** A service with the demo app. */
export function serviceOf(name: string, fields: Manifest = {}, run: Manifest = {}): Manifest {
  return {
    name,
    protocol: 'http',
    ports: { http: 8080 },
    mesh_mode: 'agent',
    replicas: 1,
    run: { driver: 'docker', image: 'localhost/demo-app:1', stop_timeout_s: 2, ...run },
    health: { type: 'http', path: '/healthz', ...probing },
    // Without a sidecar to count its connections, an instance drains for the whole time.
    ...(fields['mesh_mode'] === 'none' && { drain_s: 1 }),
    ...fields,
  };
}

export function policyOf(
  source: string,
  target: string,
  mode: 'strict' | 'permissive' | 'disabled',
  required: boolean,
): Manifest {
  const name = (service: string) => (service === '*' ? 'all' : service);
  return {
    kind: 'MTLSPolicy',
    policy_id: `${name(source)}-to-${name(target)}`,
    environment: 'dev',
    source_service: source,
    target_service: target,
    mtls_required: required,
    mode,
  };
}

/** Runs `photoncloud-ctl apply`. Records without a `kind` are services. */
export const apply = (cluster: Cluster, ...records: Manifest[]): Promise<void> => applyWith(cluster, [], records);

/** The same, and waits until the services run as requested: old instances may still drain. */
export const rollOut = (cluster: Cluster, ...records: Manifest[]): Promise<void> =>
  applyWith(cluster, ['--wait=300s'], records);

async function applyWith(cluster: Cluster, flags: readonly string[], records: readonly Manifest[]): Promise<void> {
  const text = records.map((record) => JSON.stringify({ kind: 'Service', ...record })).join('\n---\n');
  const out = await cluster.ctl(['apply', '-f', '-', '--allow-host-access', ...flags], text);
  assert.equal(out.code, 0, `apply failed: ${out.stdout}${out.stderr}`);
}

/** Writes a key directly, like an operator with etcdctl. */
export async function putByHand(cluster: Cluster, path: string, value: Manifest | string): Promise<void> {
  const text = typeof value === 'string' ? value : JSON.stringify(value);
  const out = await cluster.etcdctl(['put', key(cluster, path)], text);
  assert.equal(out.code, 0, `etcdctl put ${path}: ${out.stderr}`);
}

export async function deleteByHand(cluster: Cluster, path: string): Promise<void> {
  const out = await cluster.etcdctl(['del', key(cluster, path)]);
  assert.equal(out.code, 0, `etcdctl del ${path}: ${out.stderr}`);
  assert.equal(out.stdout.trim(), '1', `etcdctl del ${path}: the key did not exist`);
}

// ---------------------------------------------------------------- waiting

function tail(program: Program, lines: number): string {
  return `--- ${program.name}${program.running() ? '' : ' (ended)'}\n${program.log().trimEnd().split('\n').slice(-lines).join('\n')}`;
}

async function stateOf(cluster: Cluster): Promise<string> {
  const status = await cluster
    .ctl([...direct, 'status', '--timeout=10s'])
    .catch((failure: Error) => ({ stdout: '', stderr: failure.message }));
  const tails = [...cluster.controllers, ...cluster.agents].map((part) => tail(part.program, 12));
  return `${status.stdout}${status.stderr}\n${tails.join('\n')}`;
}

/**
 * Waits for a condition. If the harness has started the cluster, a timeout error has its state and the last lines of
 * every log.
 */
export async function eventually<T>(
  cluster: Cluster | Stored,
  what: string,
  look: () => Promise<T> | T,
  timeoutMs = patienceMs,
): Promise<NonNullable<T>> {
  return waitFor(what, look, timeoutMs).catch(async (error: Error) => {
    throw 'agents' in cluster ? new Error(`${error.message}\n${await stateOf(cluster)}`, { cause: error }) : error;
  });
}

export interface Instance {
  instance_id: string;
  service: string;
  node_id: string;
  ip: string;
  port: number;
  mesh_port?: number;
  listening_ports?: number[];
  state: string;
  desired?: string;
  pinned?: boolean;
  revision?: string;
  reason?: string;
  reason_code?: string;
  reason_details?: ReasonDetails;
  restarts?: number;
  container_id?: string;
}

/** Instance records in the store, without those that are not JSON. */
export async function instances(cluster: Stored, service?: string): Promise<Instance[]> {
  const { records } = await readStore(cluster, service === undefined ? 'instances/' : `instances/${service}/`);
  return [...records.values()].flatMap((text) => {
    try {
      return [JSON.parse(text) as Instance];
    } catch {
      return [];
    }
  });
}

/** Waits until a service has exactly `count` instances, all ready and with the desired state `running`. */
export async function readyInstances(cluster: Stored, service: string, count: number): Promise<Instance[]> {
  let seen: Instance[] = [];
  const look = async () => {
    seen = await instances(cluster, service);
    const good = seen.every((i) => i.state === 'ready' && (i.desired ?? 'running') === 'running');
    return good && seen.length === count ? seen : undefined;
  };
  return eventually(cluster, `${count} ready instances of ${service} and no other`, look).catch((error: Error) => {
    throw new Error(`${error.message}\ninstances: ${JSON.stringify(seen, null, 1)}`, { cause: error });
  });
}

export interface Status {
  observed_mod_revision: number;
  desired: number;
  ready: number;
  updated: number;
  blocked: { slot?: number; reason: string; details?: ReasonDetails; message: string }[];
  conditions: { type: string; reason: string; message: string; key?: string; path?: string }[];
  rollout?: { state: string; revision: string };
}

export const statusOf = (cluster: Cluster, service: string): Promise<Status | undefined> =>
  readRecord<Status>(cluster, `status/services/${service}`);

// ---------------------------------------------------------------- the Docker engine

export interface Container {
  id: string;
  name: string;
  running: boolean;
  labels: Record<string, string>;
  gateway: string;
  network: string;
}

// The API, because waits call it often and processes are slow.
const apiOf = ({ socketPath }: DockerEngineHandle): Docker => dockerClient({ socketPath, timeout: patienceMs });

/** Containers of a cluster, or of one of its services, in any state, sorted by id. */
export async function containers(engine: DockerEngineHandle, cluster: Cluster, service?: string): Promise<Container[]> {
  const label = [
    `photoncloud.cluster=${cluster.clusterId}`,
    ...(service === undefined ? [] : [`photoncloud.service=${service}`]),
  ];
  const listed = await apiOf(engine).listContainers({ all: true, filters: { label } });
  return listed
    .map(({ Id: id, Names: [name = ''], State: state, Labels: labels, NetworkSettings: { Networks: networks } }) => {
      const [network, settings] = Object.entries(networks)[0] ?? ['', { Gateway: '' }];
      return { id, name: name.slice(1), running: state === 'running', labels, gateway: settings.Gateway, network };
    })
    .sort((a, b) => (a.id < b.id ? -1 : 1));
}

/** Describes each container with its start time. The result changes if a container is restarted, added or removed. */
export async function lifeOf(engine: DockerEngineHandle, cluster: Cluster, service?: string): Promise<string[]> {
  const found = await containers(engine, cluster, service);
  const api = apiOf(engine);
  return Promise.all(
    found.map(async ({ id, name, running }) => {
      const { State } = await api.getContainer(id).inspect();
      return `${name} ${id.slice(0, 12)} since ${State.StartedAt}${running ? '' : ' (not running)'}`;
    }),
  );
}

// ---------------------------------------------------------------- HTTP calls

export interface Reply {
  status: number;
  body: string;
}

/** Sends one HTTP request on its own connection. Rejects if the response is incomplete. */
export function call(
  address: { host: string; port: number },
  host: string,
  path = '/',
  headers: Record<string, string> = {},
): Promise<Reply> {
  return new Promise((resolve, reject) => {
    const sent = request(
      { ...address, path, agent: false, timeout: patienceMs, headers: { host, ...headers } },
      (answer) => {
        let body = '';
        answer.setEncoding('utf8').on('data', (text: string) => (body += text));
        answer.once('error', reject);
        answer.once('end', () => resolve({ status: answer.statusCode ?? 0, body }));
      },
    );
    sent.once('timeout', () => sent.destroy(new Error(`no response within ${patienceMs} ms`)));
    sent.once('error', reject);
    sent.end();
  });
}

/** Address of the ingress on the first node. */
export function ingressOf(cluster: Cluster): { host: string; port: number } {
  const [agent] = cluster.agents;
  assert.ok(agent, 'the cluster has no agent');
  return { host: agent.ip, port: agent.ingressPort };
}

export interface Sample {
  /** Status, or 0 without a complete response. */
  status: number;
  detail: string;
}

/** Sends about 6 requests a second until `stop`. `more` resolves after `count` further results. */
export function steadyCalls(
  address: { host: string; port: number },
  host: string,
  path = '/',
): { samples: Sample[]; more: (count: number) => Promise<void>; stop: () => Promise<Sample[]> } {
  const samples: Sample[] = [];
  const over = new AbortController();
  const loop = async () => {
    while (!over.signal.aborted) {
      const sample = await call(address, host, path).then(
        (reply) => ({ status: reply.status, detail: reply.body.slice(0, 200) }),
        (error: Error) => ({ status: 0, detail: error.message }),
      );
      samples.push(sample);
      // The timer must not keep the process alive if a test fails before `stop`.
      await new Promise((resolve) => setTimeout(resolve, 150).unref());
    }
  };
  const done = loop();
  return {
    samples,
    more: async (count) => {
      const expected = samples.length + count;
      await waitFor(`${count} more calls`, () => samples.length >= expected);
    },
    stop: async () => {
      over.abort();
      await done;
      return samples;
    },
  };
}

/** Describes the samples with other statuses than the allowed ones; empty if all are allowed. */
export function failures(samples: Sample[], ...allowed: number[]): string[] {
  if (samples.length === 0) return ['no call was made'];
  const bad = samples.filter((sample) => !allowed.includes(sample.status));
  return bad
    .slice(0, 5)
    .map((sample) => `${sample.status} ${sample.detail} (one of ${bad.length} of ${samples.length})`);
}

// ---------------------------------------------------------------- writes to the store

export interface Write {
  type: 'put' | 'delete';
  path: string;
  value: string;
}

const decoded = (base64: string): string => Buffer.from(base64, 'base64').toString('utf8');

interface EtcdEvents {
  Events?: { type?: number; kv: { key: string; value?: string } }[];
}

/** Records every write to the cluster from now on, as etcdctl reports it. `dir` gets the files of its certificate. */
export async function watchWrites(cluster: Stored & { dir: string }): Promise<{ writes: Write[]; stop: () => void }> {
  const writes: Write[] = [];
  const { revision } = await readStore(cluster, 'meta');
  const args = ['watch', '--prefix', key(cluster, ''), '--rev', String(revision + 1), '-w', 'json'];
  for (const [part, pem] of Object.entries<Buffer>({ ...cluster.identity })) {
    const file = join(cluster.dir, `watch-${part}.pem`);
    writeFileSync(file, pem, { mode: 0o600 });
    args.push(`--${part === 'ca' ? 'cacert' : part}=${file}`);
  }
  const child: ChildProcess = spawn('etcdctl', args, {
    env: {
      ...process.env,
      ETCDCTL_API: '3',
      ETCDCTL_ENDPOINTS: cluster.endpoints.join(','),
      PHOTONCLOUD_SCRATCH: cluster.dir,
    },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  let pending = '';
  child.stdout?.setEncoding('utf8').on('data', (text: string) => {
    const lines = (pending + text).split('\n');
    pending = lines.pop() ?? '';
    for (const line of lines) {
      for (const event of (JSON.parse(line) as EtcdEvents).Events ?? []) {
        const path = decoded(event.kv.key).slice(key(cluster, '').length);
        writes.push({ type: event.type === 1 ? 'delete' : 'put', path, value: decoded(event.kv.value ?? '') });
      }
    }
  });
  return { writes, stop: () => void child.kill() };
}

// ---------------------------------------------------------------- demos

/** Runs e2e/demo/NAME.ts without a terminal, and returns its output. Fails if one of its checks fails. */
export async function demoPasses(name: string, env: Record<string, string> = {}): Promise<string> {
  const out = await run(process.execPath, [join(import.meta.dirname, '../demo', `${name}.ts`)], { env });
  assert.equal(out.code, 0, `${out.stdout}\n${out.stderr}`);
  assert.match(out.stdout, /The demo passed\./);
  assert.match(out.stdout, /spiffe:\/\/photoncloud\/[\w-]+\/service\/apigateway/, 'the peer, from the handshake');
  return out.stdout;
}

// ---------------------------------------------------------------- clusters

export interface Scene {
  cluster: Cluster;
  engine: DockerEngineHandle;
}

/** Starts a cluster and waits until its nodes are registered and active. */
export async function startScene(engine: DockerEngineHandle, options: Omit<ClusterOptions, 'docker'>): Promise<Scene> {
  const cluster = await startCluster({ ...options, docker: engine });
  try {
    await apply(cluster, ...nodesOf(cluster));
    await nodesActive(cluster);
  } catch (error) {
    await cluster.stop();
    throw error;
  }
  return { cluster, engine };
}

export async function nodesActive(cluster: Cluster): Promise<void> {
  const look = async () => {
    const states = await Promise.all(
      cluster.agents.map(async (agent) => (await readRecord(cluster, `nodes/${agent.nodeId}`))?.['state']),
    );
    return states.every((state) => state === 'active');
  };
  await eventually(cluster, 'every node to be active', look);
}

/** Creates `benchImage`, and from it the image `busybox`, which `cp` and `debug` run. */
export async function addBusybox(engine: DockerEngineHandle): Promise<void> {
  await ensureBenchImage(engine);
  const install = '/busybox mkdir /bin /data && /busybox chown 1234 /data && /busybox --install -s /bin';
  await docker(engine, 'run', '--name', 'base', '--network', 'none', benchImage, '/busybox', 'sh', '-c', install);
  await docker(engine, 'commit', '--change', 'CMD ["httpd","-f","-p","8080","-h","/www"]', 'base', 'busybox');
}

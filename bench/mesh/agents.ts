// Our own proxies: two mesh agents (the built program with configuration files and a real etcd), one for the callers
// and one for the callees. Each path has its own pair of processes, so that it does not affect the compiled code or
// memory of the others.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { stringify } from 'smol-toml';
import { freePort, type Program, type Scratch, startProgram, waitFor } from '#testing/scratch.ts';
import { targetSpecOf } from '#model/network/call-target.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import type { Service, ServiceInstance } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import type { Store } from '#platform/ports.ts';
import type { App } from './app.ts';
import { clusterId, type Identities } from './identities.ts';
import type { Listener, Path, Proxy } from './proxy.ts';

const environment = 'prod';

/** Our own configurations to measure, by name: the path, and the traffic settings of the called service. */
export const ours = {
  tcp: { path: 'tcp' },
  http: { path: 'http' },
  grpc: { path: 'grpc' },
  // The app receives the caller's identity, for which its sidecar also has to read the calls.
  'grpc-peer-id': { path: 'grpc', traffic: { peer_id: true } },
} as const satisfies Record<string, Kind>;

export interface Kind {
  path: Path;
  traffic?: Service['traffic'];
}

export interface AgentsOptions {
  scratch: Scratch;
  store: Store;
  endpoints: readonly string[];
  identities: Identities;
  /** Executable of the mesh agent. */
  program: string;
  /** Directory for a CPU profile of each process; node writes it when the process ends. */
  profileDir: string | undefined;
}

interface Configured {
  instance?: { id: string; app_addr: string; mesh_bind_addr: string }[];
  upstream?: { service: string; bind: string }[];
  control_addr?: string;
}

const local = (port: number): string => `127.0.0.1:${port}`;

async function put(store: Store, key: string, record: Parameters<typeof encodeRecord>[0]): Promise<void> {
  await store.transact([], [{ type: 'put', key, value: encodeRecord(record) }]);
}

export function declareCluster(store: Store): Promise<void> {
  return put(store, keyOf(clusterId, 'cluster'), {
    cluster_id: clusterId,
    environment,
    created_at: timestamp(Date.now()),
  });
}

async function declareService(
  store: Store,
  name: string,
  { path: protocol, traffic }: Kind,
  meshPort: number,
): Promise<void> {
  // An open connection counts as a running request, so allow as many as the ports accept.
  const service: Service = { name, protocol, ports: { [protocol]: 8080 }, traffic: { max_requests: 4096, ...traffic } };
  await put(store, keyOf(clusterId, 'call-target', name), { service: name, spec: targetSpecOf(service) });
  const instance: ServiceInstance = {
    instance_id: name,
    service: name,
    node_id: 'node-1',
    ip: '127.0.0.1',
    port: 8080,
    mesh_port: meshPort,
    state: 'ready',
    desired: 'running',
  };
  await put(store, keyOf(clusterId, 'instance', name, name), instance);
}

interface Agent extends Program {
  /** Address of its health checks and metrics. */
  url: string;
}

/** Starts an agent and waits until it is ready. */
async function startAgent(
  options: AgentsOptions,
  name: string,
  protocol: Path,
  services: Map<string, Configured>,
): Promise<Agent> {
  const { scratch, identities, endpoints, program, profileDir } = options;
  const dir = join(scratch.dir, name);
  mkdirSync(join(dir, 'mtls-agent.d'), { recursive: true });
  for (const [service, { control_addr, ...rest }] of services) {
    const { bundle, cert, key } = identities(service);
    const config = {
      service: { name: service, protocol, ...(control_addr !== undefined && { control_addr }) },
      ...rest,
      cluster: { cluster_id: clusterId, environment, chainfire_endpoint: [...endpoints] },
      mtls: { mode: 'auto', ca_cert_path: bundle, cert_path: cert, key_path: key },
    };
    writeFileSync(join(dir, 'mtls-agent.d', `${service}.toml`), stringify(config));
  }
  const health = local(await freePort());
  const profile =
    profileDir === undefined
      ? []
      : ['--cpu-prof', `--cpu-prof-dir=${profileDir}`, `--cpu-prof-name=${name}.cpuprofile`];
  const args = [
    program,
    '--config',
    join(dir, 'mtls-agent.d'),
    '--state-dir',
    join(dir, 'state'),
    '--health-listen',
    health,
  ];
  const started = startProgram(scratch, {
    name,
    command: process.execPath,
    args: [...profile, ...args],
    logFile: join(dir, 'agent.log'),
  });
  await waitFor(`${name} to be ready`, async () => (await fetch(`http://${health}/readyz`)).ok);
  return { ...started, url: `http://${health}` };
}

/** Calls without an answer of status 200, as counted by the caller's sidecar. */
async function failuresAt({ url }: Agent): Promise<number> {
  const metrics = await (await fetch(`${url}/metrics`)).text();
  const calls = [
    ...metrics.matchAll(/^photoncloud_mesh_requests_total\{.*status="(?<status>\w+)".*\} (?<count>\d+)$/gm),
  ];
  return calls.reduce((sum, { groups }) => sum + (groups?.['status'] === '200' ? 0 : Number(groups?.['count'])), 0);
}

/** A port accepts 4096 connections. Two callers with one callee each allow 5,000. */
const pairs = [1, 2] as const;

export async function startAgents(options: AgentsOptions, name: string, kind: Kind, app: App): Promise<Proxy> {
  const { path } = kind;
  const callees = new Map<string, Configured>();
  const callers = new Map<string, Configured>();
  const listeners: Listener[] = [];
  for (const pair of pairs) {
    const meshPort = await freePort();
    const port = await freePort();
    const callee = `${name}-callee-${pair}`;
    callees.set(callee, { instance: [{ id: callee, app_addr: local(app.port), mesh_bind_addr: local(meshPort) }] });
    const listener =
      path === 'tcp' ? { upstream: [{ service: callee, bind: local(port) }] } : { control_addr: local(port) };
    callers.set(`${name}-caller-${pair}`, listener);
    listeners.push({ port, host: callee });
    await declareService(options.store, callee, kind, meshPort);
  }
  const far = await startAgent(options, `${name}-far`, path, callees);
  const near = await startAgent(options, `${name}-near`, path, callers);
  const failures = path === 'grpc' ? { failures: () => failuresAt(near) } : {};
  return { name, path, listeners: listeners as Proxy['listeners'], hops: [near, far], app, ...failures };
}

/** One agent with all services of a node. Each has an app, a control port and a fixed port for another service. */
export async function startNode(options: AgentsOptions, count: number, app: App): Promise<Proxy> {
  const name = 'photoncloud-node';
  const services = new Map<string, Configured>();
  for (let at = 0; at < count; at++) {
    const meshPort = await freePort();
    const control = await freePort();
    const fixed = await freePort();
    const service = `${name}-${at}`;
    services.set(service, {
      instance: [{ id: service, app_addr: local(app.port), mesh_bind_addr: local(meshPort) }],
      control_addr: local(control),
      upstream: [{ service: `${name}-${(at + 1) % count}`, bind: local(fixed) }],
    });
    await declareService(options.store, service, ours.http, meshPort);
  }
  const agent = await startAgent(options, name, 'http', services);
  const config = services.get(`${name}-0`);
  return {
    name,
    path: 'node',
    listeners: [{ port: Number(config?.control_addr?.split(':')[1]), host: `${name}-1` }],
    hops: [agent],
    app,
  };
}

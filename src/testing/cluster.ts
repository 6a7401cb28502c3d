// A whole cluster on this machine: a real etcd, controllers, and agents on 127.0.0.11 and up, each in its own process.
// Guarantees: all files are in one scratch directory, and all processes end with it; the cluster id is random, so that
// two clusters on one Docker engine never touch each other's containers. By default no lease expires, however busy the
// machine is: tests revoke leases.
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Timings, timingsOf } from '#model/nodes/defaults.ts';
import type { ClusterMeta, NodePolicy } from '#model/core/generated.ts';
import { noteContainers, removeLabelled } from './containers.ts';
import { runHere } from '#cli/testing/run.ts';
import type { DockerEngineHandle } from './dockerd.ts';
import { type RunningEtcd, startStore } from './etcd.ts';
import { commandOf } from './programs.ts';
import { isHermetic } from './real-parts.ts';
import { type Identity, readRecord, readStore, revokeLease, type Stored } from './records.ts';
import {
  createScratch,
  freePort,
  patienceMs,
  type Program,
  processesNaming,
  type Scratch,
  startProgram,
  waitFor,
} from './scratch.ts';
import { isObject } from '#model/core/json.ts';
import { presentedRoot } from '#api/find-root.ts';
import { readLogin } from '#cli/api/logins.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { selfSigned } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import type { UserRole } from '#plan/access/principal.ts';
import { openEtcd } from '#store/etcd/client.ts';

/** The longest lease that a controller accepts. */
export const longLeaseS = 300;

/** The user of all processes. e2e/machines tests the users that an agent chooses. */
export const processUser = '65533:65533';

/** The flags of a command that uses the store itself, for example while no controller runs. */
export const direct = ['--context', 'direct'];

export interface ClusterOptions {
  name: string;
  /** Agents on node-1 …, at 127.0.0.11 …. */
  nodes: number;
  /** Default 1. */
  controllers?: number;
  docker?: ClusterDocker;
  /** Other engines for single nodes, by node id. */
  engines?: Readonly<Record<string, ClusterDocker>>;
  environment?: 'dev' | 'stg' | 'prod' | 'test';
  /** `lease_s` is also the lease of the leading controller; default `longLeaseS`. */
  timings?: Partial<Timings>;
  caddy?: boolean;
  /** Caddy listens on the ports 80 and 443 of its node, which needs root; default: on one free port. */
  https?: boolean;
  /** Endpoints of a store that the caller starts and stops; default: the cluster starts its own. */
  endpoints?: readonly string[];
  /** Starts the store at `endpoints`, all https, with the certificates that `init` has written below this directory. */
  startSecured?: (files: string) => Promise<void>;
  /** First address is 127.0.0.{firstHost}; default 11. */
  firstHost?: number;
  /** Listen address of the controllers' APIs; default 127.0.0.1. */
  controllerAddress?: string;
  /** What the nodes allow; default: that of the agent. */
  policy?: NodePolicy;
  /** Lifetime of certificates; default 90 days. */
  leafS?: number;
  /**
   * photoncloud-ctl uses the store itself, as it does without controllers. By default it uses the API once the cluster
   * runs, as the dashboard does; then a single command can take the flags `direct`.
   */
  isDirect?: boolean;
}

/** The sockets for the harness, and for the agents. */
export type ClusterDocker = Pick<DockerEngineHandle, 'socketPath' | 'agentSocketPath'>;

export interface Output {
  code: number;
  stdout: string;
  stderr: string;
}

export interface AgentHandle {
  nodeId: string;
  ip: string;
  dataDir: string;
  healthUrl: string;
  /** Port of the node's Caddy, if it has one. */
  ingressPort: number;
  program: Program;
  /** Starts the agent again. With arguments of `Cluster.joinArgs` it first joins the cluster again. */
  start(joinArgs?: readonly string[]): void;
}

export interface ControllerHandle {
  healthUrl: string;
  apiUrl: string;
  program: Program;
  /** Starts the controller again. `args` override its usual arguments. */
  start(args?: readonly string[]): void;
  /** Sends SIGKILL. If the controller was the leader, revokes its lease. */
  kill(): Promise<void>;
}

export interface Cluster {
  clusterId: string;
  dir: string;
  scratch: Scratch;
  endpoints: readonly string[];
  /** The operator's certificate, if the store requires one. */
  readonly identity: Identity | undefined;
  /** The cluster's own store; throws if the caller has provided endpoints. */
  readonly etcd: RunningEtcd;
  controllers: ControllerHandle[];
  agents: AgentHandle[];
  /** Runs photoncloud-ctl in this process: a process of its own takes half a second of processor time. */
  ctl(args: string[], input?: string): Promise<Output>;
  /** Parsed output of `ctl … -o json`; throws if ctl fails. */
  ctlJson<T>(args: string[]): Promise<T>;
  etcdctl(args: string[], input?: string): Promise<Output>;
  /** Arguments of `photoncloud-agent join`, with a new token. `flags`: of `node token create`. */
  joinArgs(...flags: string[]): Promise<string[]>;
  /** Lets one more node join. */
  addAgent(): Promise<void>;
  /** Kills the agent, the sidecar, Caddy and all apps of a node, like a power cut. */
  killNode(nodeId: string): Promise<void>;
  /** Changes timings of the cluster. A running agent keeps the duration of its lease. */
  setTimings(timings: Partial<Timings>): Promise<void>;
  /** Revokes the leases of nodes whose agents are dead or cut off, and waits until the nodes count as failed. */
  failNodes(...nodeIds: string[]): Promise<void>;
  stop(): Promise<void>;
}

/** Runs a command and waits for its end. */
export function run(
  command: string,
  args: string[],
  options: { env?: Record<string, string>; input?: string; cwd?: string } = {},
): Promise<Output> {
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, {
      env: { ...process.env, ...options.env },
      cwd: options.cwd,
      stdio: ['pipe', 'pipe', 'pipe'],
    });
    let stdout = '';
    let stderr = '';
    child.stdout.setEncoding('utf8').on('data', (text: string) => (stdout += text));
    child.stderr.setEncoding('utf8').on('data', (text: string) => (stderr += text));
    child.once('error', reject);
    child.once('close', (code) => resolve({ code: code ?? -1, stdout, stderr }));
    child.stdin.on('error', () => undefined);
    child.stdin.end(options.input ?? '');
  });
}

/** The environment of photoncloud-ctl for the cluster in this directory. */
export const ctlEnvironment = (dir: string) => ({
  PHOTONCLOUD_CONFIG: join(dir, 'ctl.toml'),
  PHOTONCLOUD_TIMEOUT: `${patienceMs / 1000}s`,
  XDG_STATE_HOME: join(dir, 'state'),
  XDG_CONFIG_HOME: join(dir, 'logins'),
  ...(existsSync(join(dir, 'logins/photoncloud/contexts/admin.json')) && { PHOTONCLOUD_CONTEXT: 'admin' }),
});

async function runCtl(
  args: readonly string[],
  { env, input }: { env: Record<string, string>; input?: string },
): Promise<Output> {
  const { printed, ended } = runHere(args, {
    env: { ...process.env, ...env },
    limitMs: 600_000,
    ...(input === undefined ? {} : { input }),
  });
  return { code: await ended, stdout: printed.out, stderr: printed.err };
}

function toml(value: Record<string, unknown>): string {
  const lines: string[] = [];
  const tables: string[] = [];
  for (const [key, entry] of Object.entries(value)) {
    if (entry === undefined) continue;
    if (isObject(entry)) {
      tables.push(`[${key}]\n${toml(entry)}`);
    } else lines.push(`${key} = ${JSON.stringify(entry)}`);
  }
  return [...lines, ...tables].join('\n');
}

export async function startCluster(options: ClusterOptions): Promise<Cluster> {
  const scratch = await createScratch(options.name);
  try {
    return await build(scratch, options);
  } catch (error) {
    await scratch.close();
    throw error;
  }
}

async function build(scratch: Scratch, options: ClusterOptions): Promise<Cluster> {
  const clusterId = `${options.name}-${randomBytes(3).toString('hex')}`.slice(0, 40);
  const environment = options.environment ?? 'dev';
  const etcd = options.endpoints ? undefined : await startStore();
  if (etcd) scratch.onClose(() => etcd.stop());
  const endpoints = options.endpoints ?? etcd?.endpoints ?? [];
  const caDir = join(scratch.dir, 'ca');
  const env = ctlEnvironment(scratch.dir);
  writeFileSync(env.PHOTONCLOUD_CONFIG, toml({ cluster: { cluster_id: clusterId, endpoints } }));
  const ctl = (args: string[], input?: string) =>
    runCtl(args, { env: ctlEnvironment(scratch.dir), ...(input === undefined ? {} : { input }) });
  const files = join(scratch.dir, 'etcd-tls');
  const init = () =>
    ctl(['cluster', 'init', '--environment', environment, '--ca-dir', caDir, '--out', files, '--insecure']);
  let made = await init();
  if (options.startSecured) {
    await options.startSecured(files);
    made = await init();
  }
  if (made.code !== 0) throw new Error(`init failed: ${made.stdout}${made.stderr}`);
  await setTimings(ctl, { lease_s: longLeaseS, unfit_after_s: longLeaseS, ...options.timings });

  const stored: Stored = {
    clusterId,
    endpoints,
    get identity() {
      return existsSync(join(scratch.dir, `${clusterId}.crt`)) ? identityIn(scratch.dir, clusterId) : undefined;
    },
  };
  const parts: Parts = { scratch, options, clusterId, environment, endpoints, caDir, stored };
  const controllers: ControllerHandle[] = [];
  for (let at = 0; at < (options.controllers ?? 1); at++) controllers.push(await controllerOf(parts, at));
  if (options.docker) noteContainers(scratch.dir, options.docker.socketPath, `photoncloud.cluster=${clusterId}`);
  const agents: AgentHandle[] = [];
  const joinArgs = options.nodes > 0 ? await joinArgsOf(ctl, controllers, ['--uses', String(options.nodes)]) : [];
  for (let at = 0; at < options.nodes; at++) agents.push(await agentOf(parts, at, joinArgs));

  await Promise.all(agents.map(hasJoined));
  if (!options.isDirect && controllers.length > 0) await logInAsAdmin({ dir: scratch.dir, controllers }, stored);

  return {
    clusterId,
    dir: scratch.dir,
    scratch,
    endpoints,
    get identity() {
      return stored.identity;
    },
    get etcd() {
      if (!etcd) throw new Error('this cluster uses an existing store, which it can not stop or restart');
      return etcd;
    },
    controllers,
    agents,
    ctl,
    ctlJson: async <T>(args: string[]) => {
      const out = await ctl([...args, '-o', 'json']);
      if (out.code !== 0) throw new Error(`photoncloud-ctl ${args.join(' ')}: exit ${out.code}: ${out.stderr}`);
      return JSON.parse(out.stdout) as T;
    },
    etcdctl: (args, input) =>
      run('etcdctl', args, {
        env: { ETCDCTL_API: '3', ETCDCTL_ENDPOINTS: endpoints.join(',') },
        ...(input === undefined ? {} : { input }),
      }),
    joinArgs: (...flags) => joinArgsOf(ctl, controllers, flags),
    addAgent: async () => addAgent(parts, agents, await joinArgsOf(ctl, controllers, [])),
    killNode: (nodeId) => killNode(parts, agents, nodeId),
    setTimings: (timings) => setTimings(ctl, timings),
    failNodes: (...nodeIds) => failNodes(stored, ctl, nodeIds),
    stop: () => scratch.close(),
  };
}

/** Logs in with a new token of this role. `flags`: of `token create`. Returns the flags of a command that uses it. */
export async function logIn(cluster: Cluster, role: UserRole, ...flags: string[]): Promise<string[]> {
  const { token } = await cluster.ctlJson<{ token: string }>(['token', 'create', '--role', role, ...flags]);
  await addContext(cluster, role, ['--token-file', '-'], token);
  return ['--context', role];
}

/** Lists a certificate for the user `admin`. From then on, photoncloud-ctl uses the API with it. */
async function logInAsAdmin(
  cluster: Pick<Cluster, 'controllers' | 'dir'>,
  { clusterId, endpoints }: Stored,
): Promise<void> {
  const { privateKey, privateKeyPem } = generateKey();
  const { certPem, fingerprintSha256, notAfter } = selfSigned('admin', {
    privateKey,
    now: Date.now(),
    lifetimeMs: 86_400_000,
  });
  const cert = join(cluster.dir, 'admin.crt');
  const key = join(cluster.dir, 'admin.key');
  writeFileSync(cert, certPem, { mode: 0o600 });
  writeFileSync(key, privateKeyPem, { mode: 0o600 });
  const store = openEtcd({ endpoints });
  const value = encodeRecord({
    fingerprint_sha256: fingerprintSha256,
    user: 'admin',
    role: 'admin',
    expires_at: timestamp(notAfter),
  });
  try {
    await store.transact([], [{ type: 'put', key: keyOf(clusterId, 'client-certificate', fingerprintSha256), value }]);
  } finally {
    await store.close();
  }
  await addContext(cluster, 'admin', ['--cert-file', cert, '--key-file', key]);
}

async function addContext(
  { controllers, dir }: Pick<Cluster, 'controllers' | 'dir'>,
  name: string,
  credential: string[],
  input = '',
): Promise<void> {
  const env = ctlEnvironment(dir);
  const url = controllers[0]?.apiUrl ?? '';
  await waitFor('a login that knows all controllers', async () => {
    const { fingerprint } = await presentedRoot(url, patienceMs);
    const out = await runCtl(['login', url, '--context', name, '--ca-fingerprint', fingerprint, ...credential], {
      env,
      input,
    });
    if (out.code !== 0) throw new Error(out.stderr);
    return (await readLogin(env, name)).controllers.length >= controllers.length;
  });
}

/** Changes timings in the record of the cluster. */
export async function setTimings(ctl: Cluster['ctl'], timings: Partial<Timings>): Promise<void> {
  const meta = JSON.parse((await ctl(['get', 'cluster', '-o', 'json'])).stdout);
  const put = await ctl(
    ['put', 'cluster', '-f', '-'],
    JSON.stringify({ ...meta, timings: { ...meta.timings, ...timings } }),
  );
  if (put.code !== 0) throw new Error(`could not set the timings: ${put.stderr}`);
}

export async function failNodes(stored: Stored, ctl: Cluster['ctl'], nodeIds: readonly string[]): Promise<void> {
  const before = timingsOf(await readRecord<ClusterMeta>(stored, 'meta'));
  for (const id of nodeIds) await revokeLease(stored, `liveness/${id}`);
  // For twice `lease_s` after its election, a leader regards no node as lost. The other nodes keep their long leases.
  await setTimings(ctl, { lease_s: 2, node_grace_s: 0 });
  for (const id of nodeIds)
    await waitFor(`${id} to fail`, async () => (await readRecord(stored, `nodes/${id}`))?.['state'] === 'failed');
  await setTimings(ctl, before);
}

/** The operator's certificate, next to ctl's configuration. */
export function identityIn(dir: string, clusterId: string): Identity {
  const read = (name: string): Buffer => readFileSync(join(dir, `${clusterId}${name}`));
  return { ca: read('-ca.crt'), cert: read('.crt'), key: read('.key') };
}

interface Parts {
  scratch: Scratch;
  options: ClusterOptions;
  clusterId: string;
  environment: string;
  endpoints: readonly string[];
  caDir: string;
  stored: Stored;
}

async function controllerOf(parts: Parts, at: number): Promise<ControllerHandle> {
  const { scratch, options, clusterId, endpoints, caDir } = parts;
  const address = options.controllerAddress ?? '127.0.0.1';
  const name = `controller-${at + 1}`;
  const health = await freePort();
  const api = await freePort(address);
  const stateDir = join(scratch.dir, name);
  mkdirSync(stateDir, { mode: 0o700 });
  const [command, ...first] = commandOf('controller');
  const args = [...first, '--endpoints', endpoints.join(','), '--cluster', clusterId, '--ca-dir', caDir];
  args.push('--state-dir', stateDir);
  const config = join(scratch.dir, `${name}.toml`);
  const leaves = options.leafS === undefined ? {} : { api: { leaf_days: options.leafS / 86_400 } };
  writeFileSync(config, toml({ election: { lease_s: options.timings?.lease_s ?? longLeaseS }, ...leaves }));
  args.push(
    '--config',
    config,
    '--api-listen',
    `${address}:${api}`,
    '--health-listen',
    `127.0.0.1:${health}`,
    '--log-level',
    'debug',
  );
  const begin = (more: readonly string[] = []) =>
    startProgram(scratch, { name, command, args: [...args, ...more], logFile: join(scratch.dir, `${name}.log`) });
  const handle: ControllerHandle = {
    healthUrl: `http://127.0.0.1:${health}`,
    apiUrl: `https://${address}:${api}`,
    program: begin(),
    start: (more) => {
      handle.program = begin(more);
    },
    kill: async () => {
      await handle.program.stop('SIGKILL');
      if (await leads(parts.stored, handle)) await revokeLease(parts.stored, leaderPath);
    },
  };
  return handle;
}

const leaderPath = 'controller/leader';

/** Whether the store names this controller as the leader. */
export async function leads(cluster: Stored, { program }: ControllerHandle): Promise<boolean> {
  return (await readStore(cluster, leaderPath)).records.get(leaderPath)?.endsWith(`:${program.pid}`) ?? false;
}

async function agentOf(parts: Parts, at: number, joinArgs: readonly string[]): Promise<AgentHandle> {
  const { scratch, options, clusterId, environment, endpoints } = parts;
  const nodeId = `node-${at + 1}`;
  const ip = `127.0.0.${(options.firstHost ?? 11) + at}`;
  const docker = options.engines?.[nodeId] ?? options.docker;
  const dataDir = join(scratch.dir, nodeId);
  mkdirSync(dataDir, { mode: 0o755 });
  const health = `127.0.0.1:${await freePort()}`;
  const ingressPort = options.https ? 80 : await freePort(ip);
  const listen = [`${ip}:${ingressPort}`, ...(options.https ? [`${ip}:443`] : [])];
  const config = join(scratch.dir, `${nodeId}.toml`);
  writeFileSync(
    config,
    toml({
      data_dir: dataDir,
      cluster: { cluster_id: clusterId, environment, endpoints },
      node: { node_id: nodeId },
      controller: { api: joinArgs.filter((arg) => arg.startsWith('https://')) },
      docker: docker
        ? { enabled: true, socket: docker.agentSocketPath, network_pool: '10.212.0.0/16' }
        : { enabled: false },
      process: { enabled: true, user: processUser },
      // Without nftables, an agent of root starts processes only if its firewall is turned off.
      mesh: { enabled: true, command: commandOf('mesh-agent'), default_mode: 'auto', packet_filter: !isHermetic() },
      caddy: options.caddy === false ? { mode: 'off' } : { mode: 'managed', listen },
      health: { listen: health },
      policy: { ...options.policy },
      log: { level: 'debug', format: 'json' },
    }),
  );
  const [command, ...first] = commandOf('agent');
  const begin = (joining?: readonly string[]) =>
    startProgram(scratch, {
      name: `agent-${nodeId}`,
      command,
      args: [...first, ...(joining ? ['join', ...joining, '--ip', ip] : []), '--config', config],
      logFile: join(scratch.dir, `${nodeId}.log`),
    });
  const handle: AgentHandle = {
    nodeId,
    ip,
    dataDir,
    ingressPort,
    healthUrl: `http://${health}`,
    program: begin(joinArgs),
    start: (joining) => {
      handle.program = begin(joining);
    },
  };
  return handle;
}

async function addAgent(parts: Parts, agents: AgentHandle[], joinArgs: readonly string[]): Promise<void> {
  const agent = await agentOf(parts, agents.length, joinArgs);
  agents.push(agent);
  await hasJoined(agent);
}

/** The join arguments of a new token, with the addresses of all controllers. */
async function joinArgsOf(
  ctl: Cluster['ctl'],
  controllers: readonly ControllerHandle[],
  flags: readonly string[],
): Promise<string[]> {
  // Retry until a controller is ready, because a new token needs one.
  const made = await waitFor('a token to join with', async () => {
    const out = await ctl(['node', 'token', 'create', ...flags, '-o', 'json']);
    if (out.code !== 0) throw new Error(out.stderr);
    return JSON.parse(out.stdout) as { token: string; ca_fingerprint: string };
  });
  return [...controllers.map(({ apiUrl }) => apiUrl), '--token', made.token, '--ca-fingerprint', made.ca_fingerprint];
}

/**
 * Waits until the agent has joined. If a test applies the Node record earlier, the agent treats it as another
 * machine's.
 */
async function hasJoined({ nodeId, dataDir, program }: AgentHandle): Promise<void> {
  const identity = join(dataDir, 'identity');
  const ended = program.exited.then(() => {
    throw new Error(`the agent of ${nodeId} ended before it had joined:\n${program.log()}`);
  });
  const look = () => existsSync(join(identity, 'bundle.pem')) && !existsSync(join(identity, 'joining.key'));
  await Promise.race([waitFor(`${nodeId} to join`, look), ended]);
}

async function killNode(parts: Parts, agents: AgentHandle[], nodeId: string): Promise<void> {
  const agent = agents.find((a) => a.nodeId === nodeId);
  if (!agent) throw new Error(`no agent ${nodeId}`);
  if (agent.program.running()) agent.program.signal('SIGKILL');
  await agent.program.exited;
  for (const pid of processesNaming(agent.dataDir)) {
    try {
      process.kill(pid, 'SIGKILL');
    } catch {
      // The process has ended already.
    }
  }
  const { docker } = parts.options;
  if (docker)
    await removeLabelled(docker.socketPath, `photoncloud.cluster=${parts.clusterId}`, `photoncloud.node=${nodeId}`);
}

/** Returns the JSON lines of a program's log, without a line that the program is still writing. */
export function logLines(program: Program): Record<string, unknown>[] {
  return readFileSync(program.logFile, 'utf8')
    .split('\n')
    .slice(0, -1)
    .filter((line) => line.startsWith('{'))
    .map((line) => JSON.parse(line) as Record<string, unknown>);
}

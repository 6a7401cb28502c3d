// A Docker engine for tests: the engine of this machine, or a private dockerd.
// Agents reach either through a proxy of its socket, which refuses what they should not need.
// Guarantees: a private engine shares nothing with another engine on the machine: it has its own data root, exec root,
// containerd, bridge and cgroup parent. Its containers keep running after kill() and restart() (live restore). stop()
// removes all its containers, networks, mounts and interfaces.
// Callers must: call `stop`.
//
// Measured with Docker 20.10 on a host with cgroup v1:
// - A second dockerd that manages iptables deletes and rebuilds the chain DOCKER, including the rules of the first one,
//   and sets the policy of FORWARD to DROP for the whole machine. A private engine therefore does not manage iptables:
//   docker-proxy serves the ports published on loopback, and a container reaches its gateway through INPUT, without any
//   rule. (With managed iptables, a container can also reach its own gateway and those of other bridges. It keeps its
//   source address, so that a listener can identify the caller by it.)
// - The default bridge docker0 exists once on a machine, and two engines would assign the same addresses on it. A
//   private engine therefore has its own bridge.
// - If dockerd starts containerd itself, containerd ends with dockerd (parent death signal). While containerd is a
//   zombie, the next dockerd trusts its pid file and fails after 15 s. The tests therefore start containerd separately,
//   as systemd does.
// - docker-proxy ends with dockerd too: published ports are closed until dockerd runs again, although the containers
//   keep running.
// - Container processes have none of the directories in their command line. After the end of their shim, only the
//   cgroup parent identifies them.
// - dockerd chooses the storage driver: overlay2 if the file system supports it, otherwise vfs.
// - The path of a unix socket has at most 107 bytes, so the directory must be short.
import { execFile, spawn } from 'node:child_process';
import { existsSync, mkdirSync, openSync, closeSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type Docker from 'dockerode';
import { dockerClient } from '#agent/drivers/docker/client.ts';
import { createCgroups, removeCgroups } from './cgroups.ts';
import { endProcesses, idOf, kinds, ownDirectory, processesOf } from './owned.ts';
import { startsRealPart } from './real-parts.ts';
import { waitFor } from './scratch.ts';
import { type SocketProxy, startSocketProxy } from './socket-proxy.ts';

const run = promisify(execFile);
const startTimeoutMs = 150_000;
const path = `${process.env['PATH'] ?? ''}:/usr/sbin:/sbin`;

export interface DockerEngineHandle {
  readonly socketPath: string;
  /** For agents: a proxy that admits only the requests in docs/guides/docker-socket-proxy.md. */
  readonly agentSocketPath: string;
  /** Whether the tests started this engine: only then can they kill and restart it. */
  readonly isOurs: boolean;
  /**
   * Stops a private engine and removes everything that belongs to it. Does nothing to another engine. Throws if an
   * agent has sent a request that docs/guides/docker-socket-proxy.md does not list.
   */
  stop(): Promise<void>;
  /** Sends SIGKILL to dockerd; its containers keep running. */
  kill(): Promise<void>;
  /** Stops a running dockerd, and starts it again with the same data. */
  restart(): Promise<void>;
  /** Sends SIGSTOP: the engine accepts connections, but does not respond. */
  pause(): void;
  resume(): void;
}

function client(socketPath: string): Docker {
  return dockerClient({ socketPath, timeout: 30_000 });
}

async function answers(socketPath: string): Promise<boolean> {
  if (!existsSync(socketPath)) return false;
  try {
    await dockerClient({ socketPath, timeout: 3_000 }).ping();
    return true;
  } catch {
    return false;
  }
}

/** The engine of this machine if it answers, at DOCKER_HOST or the default socket; otherwise a private one. */
export async function ensureDocker(): Promise<DockerEngineHandle> {
  startsRealPart('Docker');
  const host = process.env['DOCKER_HOST'];
  const socketPath = host?.startsWith('unix://') ? host.slice('unix://'.length) : '/var/run/docker.sock';
  if (!(await answers(socketPath))) return startPrivateDocker();
  const dir = await ownDirectory('run', 'docker');
  const agentSocketPath = join(dir, 'agent.sock');
  const proxy = await startSocketProxy(socketPath, agentSocketPath);
  const refusal = (): Error =>
    new Error(`the engine at ${socketPath} is shared; to stop or pause one, use startPrivateDocker()`);
  const refuse = (): never => {
    throw refusal();
  };
  return {
    socketPath,
    agentSocketPath,
    isOurs: false,
    stop: () => {
      rmSync(dir, { recursive: true, force: true });
      return proxy.close();
    },
    kill: () => Promise.reject(refusal()),
    restart: () => Promise.reject(refusal()),
    pause: refuse,
    resume: refuse,
  };
}

export interface PrivateDockerOptions {
  /** Default true. */
  liveRestore?: boolean;
  /** Size of a separate in-memory disk for the data root; default: the data root is on this machine's disk. */
  diskBytes?: number;
  /** Command and first arguments that enter the engine's network namespace, which also has its bridges. */
  enter?: readonly string[];
  /** Whether the engine manages iptables, as usual. Only in a network namespace of its own; default false. */
  hasFirewall?: boolean;
  /** `HOST:PORT` of a registry that needs no TLS, besides those on loopback. */
  insecureRegistry?: string;
}

export interface PrivateDocker extends DockerEngineHandle {
  /** Changes the size of the separate disk. */
  resizeDisk(bytes: number): Promise<void>;
  /** Returns the pid of the containerd that was started for this engine. */
  containerdPid(): number;
}

/** Starts a private dockerd; needs root. */
export async function startPrivateDocker(options: PrivateDockerOptions = {}): Promise<PrivateDocker> {
  startsRealPart('Docker');
  if (process.getuid?.() !== 0)
    throw new Error('no Docker engine answers, and only root can start one; start Docker or set DOCKER_HOST');
  const engine = new PrivateEngine(await ownDirectory('docker'), options);
  try {
    await engine.mountDisk();
    await engine.start();
    await engine.admitAgents();
  } catch (error) {
    await engine.stop().catch(() => undefined);
    throw error;
  }
  return engine;
}

interface Launched {
  readonly pid: number | undefined;
  failure: string | undefined;
}

class PrivateEngine implements PrivateDocker {
  readonly isOurs = true;
  readonly socketPath: string;
  readonly agentSocketPath: string;
  #proxy: SocketProxy | undefined;
  readonly #id: string;
  readonly #dir: string;
  readonly #options: PrivateDockerOptions;

  constructor(dir: string, options: PrivateDockerOptions) {
    this.#id = idOf(dir);
    this.#dir = dir;
    this.#options = options;
    this.socketPath = join(dir, 'docker.sock');
    this.agentSocketPath = join(dir, 'agent.sock');
  }

  async start(): Promise<void> {
    const bridge = await makeBridge(this.#id, this.#options.enter ?? []);
    createCgroups(`${kinds.docker}${this.#id}`);
    if (!runningFrom(this.#containerdPidFile, this.#dir)) await this.#startContainerd();
    // A killed dockerd leaves its pid file. While the old process is a zombie, the next dockerd would treat it as
    // running.
    if (!this.#pid()) rmSync(this.#pidFile, { force: true });
    const dockerd = this.#launch('dockerd', this.#arguments(bridge));
    await this.#until('dockerd to answer', () => answers(this.socketPath), dockerd);
  }

  async admitAgents(): Promise<void> {
    this.#proxy = await startSocketProxy(this.socketPath, this.agentSocketPath);
  }

  async mountDisk(): Promise<void> {
    const { diskBytes } = this.#options;
    if (diskBytes === undefined) return;
    mkdirSync(this.#dataDir, { mode: 0o711 });
    await run('mount', ['-t', 'tmpfs', '-o', `size=${diskBytes},mode=0711`, 'tmpfs', this.#dataDir]);
  }

  async resizeDisk(bytes: number): Promise<void> {
    await run('mount', ['-o', `remount,size=${bytes}`, this.#dataDir]);
  }

  containerdPid(): number {
    const pid = runningFrom(this.#containerdPidFile, this.#dir);
    if (!pid) throw new Error('the containerd of the private Docker engine does not run');
    return pid;
  }

  async #startContainerd(): Promise<void> {
    const dir = this.#dir;
    const config = join(dir, 'containerd.toml');
    writeFileSync(config, 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri"]\n');
    rmSync(this.#containerdSocket, { force: true });
    const args = [
      '--config',
      config,
      '--root',
      `${dir}/containerd`,
      '--state',
      `${dir}/cstate`,
      '--address',
      this.#containerdSocket,
    ];
    const containerd = this.#launch('containerd', args);
    writeFileSync(this.#containerdPidFile, String(containerd.pid));
    await this.#until('containerd to answer', () => existsSync(this.#containerdSocket), containerd);
  }

  #launch(command: string, args: string[]): Launched {
    const log = openSync(join(this.#dir, 'log'), 'a');
    // For a docker-proxy, only PHOTONCLOUD_SCRATCH names the directory.
    const env = { ...process.env, PATH: path, DOCKER_HOST: undefined, PHOTONCLOUD_SCRATCH: this.#dir };
    const [first = command, ...rest] = [...(this.#options.enter ?? []), command, ...args];
    const child = spawn(first, rest, { detached: true, stdio: ['ignore', log, log], env });
    closeSync(log);
    child.unref();
    const launched: Launched = { pid: child.pid, failure: undefined };
    child.once('error', (error) => (launched.failure = error.message));
    child.once('exit', (code, signal) => (launched.failure = `${command} ended with ${code ?? signal}`));
    return launched;
  }

  async #until(what: string, ready: () => Promise<boolean> | boolean, launched: Launched): Promise<void> {
    const up = await waitFor(what, async () => (await ready()) || launched.failure, startTimeoutMs).catch(
      (error: Error) => error.message,
    );
    if (up !== true) throw new Error(`${up}\n${this.#lastOutputLine()}`);
  }

  get #containerdSocket(): string {
    return join(this.#dir, 'containerd.sock');
  }

  get #containerdPidFile(): string {
    return join(this.#dir, 'containerd.pid');
  }

  #arguments(bridge: string): string[] {
    const dir = this.#dir;
    const flags = {
      'live-restore': this.#options.liveRestore ?? true,
      containerd: this.#containerdSocket,
      'data-root': this.#dataDir,
      'exec-root': `${dir}/exec`,
      pidfile: this.#pidFile,
      host: `unix://${this.socketPath}`,
      bridge,
      iptables: this.#options.hasFirewall ?? false,
      'cgroup-parent': `/${kinds.docker}${this.#id}`,
      'default-address-pool': `base=10.20${this.#octet % 8}.0.0/16,size=24`,
      'shutdown-timeout': 5,
      ...(this.#options.insecureRegistry && { 'insecure-registry': this.#options.insecureRegistry }),
    };
    return Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
  }

  get #dataDir(): string {
    return join(this.#dir, 'data');
  }

  get #octet(): number {
    return Number.parseInt(this.#id.slice(0, 2), 16);
  }

  get #pidFile(): string {
    return join(this.#dir, 'docker.pid');
  }

  #lastOutputLine(): string {
    const log = readFileSync(join(this.#dir, 'log'), 'utf8').split('\n');
    return log.slice(-15).join('\n');
  }

  #pid(): number | undefined {
    return dockerdOf(this.#dir);
  }

  async kill(): Promise<void> {
    await endDockerd(this.#dir, 'SIGKILL');
  }

  pause(): void {
    const pid = this.#pid();
    if (pid) process.kill(pid, 'SIGSTOP');
  }

  resume(): void {
    const pid = this.#pid();
    if (pid) process.kill(pid, 'SIGCONT');
  }

  async restart(): Promise<void> {
    await endDockerd(this.#dir, 'SIGTERM');
    await this.start();
  }

  async stop(): Promise<void> {
    this.resume();
    await removeEngine(this.#dir);
    await this.#proxy?.close();
  }
}

/**
 * Pid from a pid file, if that process has the directory in its command line: an old file may have the pid of another
 * process.
 */
function runningFrom(pidFile: string, dir: string): number | undefined {
  try {
    const pid = Number(readFileSync(pidFile, 'utf8'));
    return readFileSync(`/proc/${pid}/cmdline`, 'latin1').includes(dir) ? pid : undefined;
  } catch {
    return undefined;
  }
}

function dockerdOf(dir: string): number | undefined {
  return runningFrom(join(dir, 'docker.pid'), dir);
}

async function endDockerd(dir: string, signal: NodeJS.Signals): Promise<void> {
  const pid = dockerdOf(dir);
  if (!pid) return;
  process.kill(pid, signal);
  await waitFor('dockerd to end', () => !existsSync(`/proc/${pid}`) || zombie(pid), 30_000);
}

/** Whether the process has ended, but its parent has not collected it yet, such as a busy test runner. */
function zombie(pid: number): boolean {
  try {
    return /^State:\s+Z/m.test(readFileSync(`/proc/${pid}/status`, 'utf8'));
  } catch {
    return true;
  }
}

async function makeBridge(id: string, enter: readonly string[]): Promise<string> {
  const name = bridgeName(id);
  const ip = (...args: string[]): Promise<unknown> => {
    const [command = 'ip', ...rest] = [...enter, 'ip', ...args];
    return run(command, rest, { env: { ...process.env, PATH: path } });
  };
  const stands = await ip('link', 'show', name).then(
    () => true,
    () => false,
  );
  if (stands) return name;
  await ip('link', 'add', name, 'type', 'bridge');
  await ip('addr', 'add', `${freeAddress(Number.parseInt(id.slice(0, 4), 16))}/22`, 'dev', name);
  await ip('link', 'set', name, 'up');
  return name;
}

/** The first address of an unused /22 in 10.192.0.0/13. The kernel would accept a duplicate. */
function freeAddress(from: number): string {
  const taken = new Set(
    Object.values(networkInterfaces())
      .flat()
      .map((address) => address?.address),
  );
  const at = (number: number): string => `10.${192 + (number % 8)}.${((number >> 3) % 64) * 4}.1`;
  for (let number = from; number < from + 512; number++) if (!taken.has(at(number))) return at(number);
  throw new Error('no free address for the bridge of a private Docker engine');
}

function bridgeName(id: string): string {
  return `pcd-${id}`;
}

/**
 * Removes a private engine: containers and networks through its API if it answers, then processes, mounts and files.
 */
export async function removeEngine(dir: string): Promise<void> {
  const id = idOf(dir);
  const socketPath = join(dir, 'docker.sock');
  if (await answers(socketPath)) await removeContents(client(socketPath));
  await endDockerd(dir, 'SIGTERM').catch(() => endDockerd(dir, 'SIGKILL'));
  await removeCgroups(`${kinds.docker}${id}`);
  await endProcesses(() => processesOf(dir), dir);
  // Read the bridges before the unmount: the data root may be on a separate disk.
  const bridges = [bridgeName(id), ...bridgesOf(dir)];
  for (const mount of mountsBelow(dir)) await run('umount', ['-l', mount]).catch(() => undefined);
  for (const bridge of bridges) {
    if (existsSync(`/sys/class/net/${bridge}`))
      await run('ip', ['link', 'delete', bridge], { env: { ...process.env, PATH: path } });
  }
  rmSync(dir, { recursive: true, force: true, maxRetries: 5, retryDelay: 100 });
}

/** Bridges of networks that dockerd has not removed, from its own database. */
function bridgesOf(dir: string): string[] {
  const file = join(dir, 'data/network/files/local-kv.db');
  return existsSync(file) ? [...new Set(readFileSync(file, 'latin1').match(/br-[0-9a-f]{12}/g))] : [];
}

async function removeContents(docker: Docker): Promise<void> {
  await docker.swarmLeave({ force: true }).catch(() => undefined);
  for (const { Id } of await docker.listContainers({ all: true })) {
    await docker
      .getContainer(Id)
      .remove({ force: true, v: true })
      .catch(() => undefined);
  }
  const builtIn = new Set(['bridge', 'host', 'none']);
  for (const network of await docker.listNetworks()) {
    if (!builtIn.has(network.Name))
      await docker
        .getNetwork(network.Id)
        .remove()
        .catch(() => undefined);
  }
}

function mountsBelow(dir: string): string[] {
  return readFileSync('/proc/mounts', 'utf8')
    .split('\n')
    .map((line) => line.split(' ')[1] ?? '')
    .filter((mount) => mount.startsWith(`${dir}/`))
    .sort((a, b) => b.length - a.length);
}

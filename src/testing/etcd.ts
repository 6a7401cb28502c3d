// A real store with one member, etcd or Chainfire, on free ports and with its data in a temporary directory.
// Guarantees: when startEtcd resolves, the store answers. The store ends with the calling process, even if that is
// killed, and its data is removed.
// Callers must: call `stop`.
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { closeSync, openSync, readdirSync, readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { programFile } from './programs.ts';
import { noteStarted, ownDirectory } from './owned.ts';
import { isHermetic, startsRealPart } from './real-parts.ts';
import { freePort, removeScratch, waitFor } from './scratch.ts';
import { exchange } from '#platform/net/http-request.ts';

const run = promisify(execFile);
const readyTimeoutMs = 30_000;

export interface EtcdOptions {
  /** PEM files for TLS. With `clientCertificates` the store requires a client certificate of the CA. */
  tls?: { certFile: string; keyFile: string; caFile: string; clientCertificates: boolean };
  /** Additional arguments of etcd, such as `--quota-backend-bytes=…`. */
  args?: readonly string[];
}

export interface RunningEtcd {
  /** `http://ADDRESS:PORT`, or https. A restart does not change it. */
  readonly endpoints: string[];
  /** `/health` and `/metrics` without TLS. */
  readonly metricsUrl: string;
  readonly dataDir: string;
  readonly pid: number;
  /** Sends SIGTERM, and removes the data. */
  stop(): Promise<void>;
  /** Sends SIGKILL, and keeps the data for a restart. */
  kill(): Promise<void>;
  /** Sends SIGSTOP. When it returns, the store no longer answers. */
  pause(): void;
  resume(): void;
  /**
   * Kills a running store and starts it again with the same data and ports; resolves when the store answers. `args`
   * replace the additional arguments.
   */
  restart(args?: readonly string[]): Promise<void>;
  /** Runs etcdctl on the store, and returns its stdout. */
  etcdctl(...args: string[]): Promise<string>;
}

/** Starts an etcd. If it fails, the error has etcd's last output. */
export function startEtcd(options: EtcdOptions = {}): Promise<RunningEtcd> {
  return start(etcd, options);
}

/** Starts the store of a cluster: Chainfire with STORE=chainfire and in tests that need only npm, otherwise etcd. */
export function startStore(
  options: EtcdOptions = {},
  name = process.env['STORE'] ?? (isHermetic() ? 'chainfire' : 'etcd'),
): Promise<RunningEtcd> {
  if (name !== 'etcd' && name !== 'chainfire') throw new Error(`STORE: found ${name}; expected etcd or chainfire`);
  return start(name === 'etcd' ? etcd : chainfire, options);
}

interface Place {
  dataDir: string;
  client: string;
  peerUrl: string;
  metricsUrl: string;
}

/** How to run one kind of store. */
interface Flavour {
  command: string;
  /** Path below `metricsUrl` that returns 200 when the store is ready. */
  healthPath: string;
  arguments(place: Place, tls: EtcdOptions['tls']): Record<string, string>;
}

const etcd: Flavour = {
  command: 'etcd',
  healthPath: 'health',
  arguments: ({ dataDir, client, peerUrl, metricsUrl }, tls) => ({
    name: 'test',
    'data-dir': join(dataDir, 'data'),
    logger: 'zap',
    'log-level': 'warn',
    'listen-client-urls': client,
    'advertise-client-urls': client,
    'listen-metrics-urls': metricsUrl,
    'listen-peer-urls': peerUrl,
    'initial-advertise-peer-urls': peerUrl,
    'initial-cluster': `test=${peerUrl}`,
    ...(tls && { 'cert-file': tls.certFile, 'key-file': tls.keyFile, 'trusted-ca-file': tls.caFile }),
    ...(tls?.clientCertificates && { 'client-cert-auth': 'true' }),
  }),
};

const chainfire: Flavour = {
  command: programFile('chainfire'),
  healthPath: 'readyz',
  arguments: ({ dataDir, client, metricsUrl }, tls) => ({
    'data-dir': join(dataDir, 'data'),
    'listen-client-url': client,
    'health-listen': metricsUrl.replace('http://', ''),
    ...(tls && { 'cert-file': tls.certFile, 'key-file': tls.keyFile }),
    ...(tls?.clientCertificates && { 'client-ca-file': tls.caFile }),
  }),
};

async function start(flavour: Flavour, options: EtcdOptions): Promise<RunningEtcd> {
  if (flavour === etcd) startsRealPart('etcd');
  const dataDir = await ownDirectory('run', 'etcd');
  let lastError: unknown;
  // Another process may take a free port before the store binds it.
  for (let attempt = 0; attempt < 5; attempt++) {
    const store = new Etcd(flavour, options, dataDir, await freePorts(3));
    try {
      await store.start();
      return store;
    } catch (error) {
      lastError = error;
      await store.kill();
      if (!/address already in use|EADDRINUSE/.test(String(error))) break;
    }
  }
  await removeScratch(dataDir);
  throw lastError;
}

class Etcd implements RunningEtcd {
  readonly endpoints: string[];
  readonly metricsUrl: string;
  readonly dataDir: string;
  readonly #flavour: Flavour;
  #options: EtcdOptions;
  readonly #peerUrl: string;
  readonly #logFile: string;
  #child: ChildProcess | undefined;

  constructor(flavour: Flavour, options: EtcdOptions, dataDir: string, ports: number[]) {
    const [client, peer, metrics] = ports;
    this.#flavour = flavour;
    this.#options = options;
    this.dataDir = dataDir;
    this.endpoints = [`${options.tls ? 'https' : 'http'}://127.0.0.1:${client}`];
    this.#peerUrl = `http://127.0.0.1:${peer}`;
    this.metricsUrl = `http://127.0.0.1:${metrics}`;
    this.#logFile = join(dataDir, 'etcd.log');
  }

  get pid(): number {
    if (this.#child?.pid === undefined) throw new Error('etcd is not running');
    return this.#child.pid;
  }

  async start(): Promise<void> {
    const log = openSync(this.#logFile, 'a');
    const child = spawn(this.#flavour.command, this.#arguments(), { stdio: ['ignore', log, log], detached: true });
    closeSync(log);
    this.#child = child;
    child.unref();
    child.on('error', () => {});
    child.once('exit', () => {
      if (this.#child === child) this.#child = undefined;
    });
    if (child.pid !== undefined) noteStarted(this.dataDir, child.pid);
    await this.#ready(child);
  }

  async stop(): Promise<void> {
    this.#child?.kill('SIGCONT');
    await this.#end('SIGTERM');
    await removeScratch(this.dataDir);
  }

  async kill(): Promise<void> {
    await this.#end('SIGKILL');
  }

  pause(): void {
    process.kill(this.pid, 'SIGSTOP');
    // The threads stop one after another; until the last one has stopped, the store may answer.
    const threads = `/proc/${this.pid}/task`;
    const runs = (id: string): boolean => !/^State:\s+T/m.test(readFileSync(`${threads}/${id}/status`, 'utf8'));
    while (readdirSync(threads).some(runs));
  }

  resume(): void {
    process.kill(this.pid, 'SIGCONT');
  }

  async restart(args?: readonly string[]): Promise<void> {
    if (args) this.#options = { ...this.#options, args };
    await this.kill();
    await this.start();
  }

  async etcdctl(...args: string[]): Promise<string> {
    const { tls } = this.#options;
    const security = tls ? ['--cacert', tls.caFile, '--cert', tls.certFile, '--key', tls.keyFile] : [];
    const { stdout } = await run('etcdctl', ['--endpoints', this.endpoints.join(','), ...security, ...args], {
      env: { ...process.env, ETCDCTL_API: '3' },
      maxBuffer: 256 * 1024 * 1024,
    });
    return stdout;
  }

  #arguments(): string[] {
    const { tls, args = [] } = this.#options;
    const place = {
      dataDir: this.dataDir,
      client: this.endpoints.join(','),
      peerUrl: this.#peerUrl,
      metricsUrl: this.metricsUrl,
    };
    const flags = this.#flavour.arguments(place, tls);
    return [...Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`), ...args];
  }

  async #ready(child: ChildProcess): Promise<void> {
    if (child.pid === undefined) throw new Error(`${this.#flavour.command} is missing. Run \`make setup build\``);
    const hasEnded = (): boolean => child.exitCode !== null || child.signalCode !== null;
    const isHealthy = async (): Promise<boolean> => {
      const { hostname, port } = new URL(this.metricsUrl);
      const asked = { hostname, port, path: `/${this.#flavour.healthPath}` };
      const { status, text } = await exchange(asked, { timeoutMs: 1000, maxAnswerBytes: 10_000 });
      return status === 200 && !text.includes('false');
    };
    const inTime = await waitFor('the store', () => hasEnded() || isHealthy(), readyTimeoutMs).catch(() => false);
    if (hasEnded()) throw new Error(`the store ended at its start: ${await this.#lastOutputLine()}`);
    if (!inTime)
      throw new Error(`the store did not respond within ${readyTimeoutMs} ms: ${await this.#lastOutputLine()}`);
  }

  async #lastOutputLine(): Promise<string> {
    const text = await readFile(this.#logFile, 'utf8').catch(() => '');
    return text.trimEnd().split('\n').slice(-5).join('\n');
  }

  async #end(signal: NodeJS.Signals): Promise<void> {
    const child = this.#child;
    if (!child || child.pid === undefined) return;
    child.ref();
    const ended = new Promise<void>((resolve) => {
      child.once('exit', () => resolve());
    });
    child.kill(signal);
    await ended;
  }
}

async function freePorts(count: number): Promise<number[]> {
  const ports = new Set<number>();
  while (ports.size < count) ports.add(await freePort());
  return [...ports];
}

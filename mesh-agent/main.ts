#!/usr/bin/env node
// The program photoncloud-mesh-agent: reads its flags, serves, and hands over to the next process.
import { parseArgs } from 'node:util';
import { Registry } from 'prom-client';
// oxlint-disable-next-line no-restricted-imports -- the entry point creates the ports
import { systemClock } from '#platform/time/clock.ts';
import { continueAfterExceptions } from '#platform/exceptions.ts';
import { createLog } from '#platform/log.ts';
import type { startListening } from '#platform/net/listen.ts';
import { runMain } from '#platform/program/main.ts';
import type { Log, Store } from '#platform/ports.ts';
import { leavingTitle } from '#platform/system/procfs.ts';
// oxlint-disable-next-line no-restricted-imports -- the entry point creates the ports
import { systemRandom } from '#platform/random.ts';
import { createRegistry, serveHealth, type ServeOptions } from '#platform/net/health-server.ts';
import { version } from '#platform/version.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { MeshMode } from '#plan/network/policies/mtls-policy.ts';
import { type StoreOptions, storeOptions, logContact } from '#store/options.ts';
import { TlsPin } from '#store/tls-pin.ts';
import { whenAborted } from '#platform/promises.ts';
import { type AccessLogMode, accessLogModes } from './telemetry/access-log.ts';
import { serveAdmin } from './admin.ts';
import { MeshAgent } from './agent.ts';
import type { ClusterConfig } from './config/config.ts';
import { defaultLimits } from './io/limits.ts';
import { listenAt, type Listening, takeOverFrom, workerVariable } from './io/listen.ts';
import type { NamesConfig } from './names/names.ts';
import { createMeshMetrics } from './telemetry/metrics.ts';
import { listeningBefore, type Serving, Handover, takesOver } from './handover.ts';
import { serveParent, Workers } from './workers.ts';

const usage = `Usage: photoncloud-mesh-agent --config FILE|DIR [options]

The sidecar proxy of the mesh: forwards calls between services with mTLS.

  --config FILE|DIR             configuration file of one service, or directory of {service}.toml files; repeatable
  --workers N                   number of processes that share the ports, to use several cores; default 1
  --default-mode MODE           auto (default), mtls, tls or plain: used if no policy applies
  --local-calls                 forward requests between its own services without TLS, unless a policy asks for it
  --access-log MODE             errors (default), sampled, all or off: which calls to log
  --state-dir DIR               save known records for restarts without the store
  --pin-dir DIR                 save there that the store uses TLS; default: the state directory
  --admin unix:PATH             admin socket
  --names-port PORT             port for calls by name; the firewall sends them and all DNS queries there
  --service-range CIDR          virtual addresses of the services; the first one answers DNS queries
  --health-listen ADDR:PORT     address of /healthz, /readyz and /metrics
  --log-level LEVEL             debug, info (default), warn or error
  --log-format FORMAT           json (default) or pretty
  --version                     print the version

  MTLS_FORCE_DISABLED=true      in the environment: make all calls in plaintext. For tests only
`;

const lookMs = 5000;
/** Longer than a replacement after a signal: the next process starts, connections end, the rest is reset. */
const graceMs = 120_000;
/** The node's agent starts another sidecar within this time, if it runs; on a busy machine it is late. */
const agentMs = 10_000;
/** How long connections may continue after another process has taken over; longer than any idle HTTP connection. */
const leaveMs = 600_000;
/**
 * The same after a signal. Longer than other sidecars keep idle connections: closing one could lose a request on its
 * way.
 */
const leaveAfterSignalMs = defaultLimits.poolIdleMs + 5000;
const maxWorkers = 64;
/** Time after a handover until all connections to the previous admin socket are accepted. */
const acceptedMs = 200;

const leaving = `${leavingTitle}: photoncloud-mesh-agent`;
/**
 * SIGTERM from an operator means a restart: the agent starts another sidecar. To stop this one for good, the agent
 * sends SIGINT.
 */
let isRestartRequested = false;
if (process.env['PHOTONCLOUD_PROCESS'] !== undefined) process.once('SIGTERM', () => (isRestartRequested = true));

const modes = ['auto', 'mtls', 'tls', 'plain'] as const;
const levels = ['debug', 'info', 'warn', 'error'] as const;
const formats = ['json', 'pretty'] as const;

interface Settings {
  config: string[];
  workers: number;
  defaultMode: MeshMode;
  hasLocalCalls: boolean;
  accessLog: AccessLogMode;
  stateDir: string | undefined;
  pinDir: string | undefined;
  admin: string | undefined;
  healthListen: string | undefined;
  names: NamesConfig | undefined;
  logLevel: (typeof levels)[number];
  logFormat: (typeof formats)[number];
}

await runMain({
  name: 'photoncloud-mesh-agent',
  graceMs,
  isWorker: process.env[workerVariable] !== undefined,
  run: async (signal) => {
    const settings = readSettings(process.argv.slice(2));
    if (settings) await serve(settings, signal);
  },
});

/**
 * Parses the command line; undefined if it only asks for help or the version. Throws PhotonError `invalid_argument`.
 */
function readSettings(args: string[]): Settings | undefined {
  const text = { type: 'string' } as const;
  const options = {
    config: { type: 'string', multiple: true },
    workers: text,
    'default-mode': text,
    'local-calls': { type: 'boolean' },
    'access-log': text,
    'state-dir': text,
    'pin-dir': text,
    admin: text,
    'health-listen': text,
    'names-port': text,
    'service-range': text,
    'log-level': text,
    'log-format': text,
    help: { type: 'boolean', short: 'h' },
    version: { type: 'boolean' },
  } as const;
  const { values } = parsed(() => parseArgs({ args, options, strict: true, allowPositionals: false }));
  if (values.help) {
    process.stdout.write(usage);
    return undefined;
  }
  if (values.version) {
    process.stdout.write(`${version}\n`);
    return undefined;
  }
  if (values.config === undefined)
    throw new PhotonError('invalid_argument', '--config is missing', { expected: 'a file or a directory' });
  const admin = values.admin;
  if (admin !== undefined && !admin.startsWith('unix:/')) {
    throw new PhotonError('invalid_argument', `--admin is ${JSON.stringify(admin)}`, {
      expected: 'unix: and an absolute path',
    });
  }
  return {
    config: values.config,
    workers: workersOf(values.workers),
    defaultMode: oneOf('--default-mode', values['default-mode'], modes, 'auto'),
    hasLocalCalls: values['local-calls'] === true,
    accessLog: oneOf('--access-log', values['access-log'], accessLogModes, 'errors'),
    stateDir: values['state-dir'],
    pinDir: values['pin-dir'] ?? values['state-dir'],
    admin: admin?.slice('unix:'.length),
    healthListen: values['health-listen'],
    names: namesOf(values['names-port'], values['service-range']),
    logLevel: oneOf('--log-level', values['log-level'], levels, 'info'),
    logFormat: oneOf('--log-format', values['log-format'], formats, 'json'),
  };
}

function parsed<T>(parse: () => T): T {
  try {
    return parse();
  } catch (cause) {
    throw new PhotonError('invalid_argument', asPhotonError(cause).message, {
      next: 'List the flags with: photoncloud-mesh-agent --help',
      cause,
    });
  }
}

function oneOf<T extends string>(flag: string, value: string | undefined, allowed: readonly T[], otherwise: T): T {
  const found = allowed.find((choice) => choice === (value ?? otherwise));
  if (found === undefined)
    throw new PhotonError('invalid_argument', `${flag} is ${JSON.stringify(value)}`, { expected: allowed.join(', ') });
  return found;
}

function workersOf(value = '1'): number {
  const count = Number(value);
  if (Number.isInteger(count) && count >= 1 && count <= maxWorkers) return count;
  throw new PhotonError('invalid_argument', `--workers is ${JSON.stringify(value)}`, {
    expected: `a number from 1 to ${maxWorkers}`,
  });
}

function namesOf(port: string | undefined, range: string | undefined): NamesConfig | undefined {
  if (port === undefined && range === undefined) return undefined;
  if (port === undefined || range === undefined)
    throw new PhotonError('invalid_argument', '--names-port and --service-range need each other', {
      expected: 'both, or none',
    });
  const number = Number(port);
  if (!Number.isInteger(number) || number < 1 || number > 65_535)
    throw new PhotonError('invalid_argument', `--names-port is ${JSON.stringify(port)}`, { expected: 'a port number' });
  return { port: number, range, resolvers: { file: '/etc/resolv.conf', port: 53 } };
}

async function serve(settings: Settings, signal: AbortSignal): Promise<void> {
  const log = createLog({ name: 'mesh-agent', level: settings.logLevel, format: settings.logFormat });
  if (process.env[workerVariable] !== undefined) return serveAsWorker(settings, signal, log);
  const { serving, registry } = settings.workers > 1 ? createWorkers(settings, log) : createAgent(settings, log);
  const succession = new Handover(serving, systemClock);
  takeOverFrom(listeningBefore);
  const show = (): Promise<StatusServers> =>
    serveStatus(settings, succession, { registry, log, unready: () => serving.unready() });
  // First, as an address or socket in use must be found before any connection is accepted.
  const first = takesOver ? undefined : await show();
  await serving.start();
  const status = first ?? (await takeOver(serving, succession, show));
  continueAfterExceptions(log);
  await Promise.race([whenAborted(signal), succession.replaced]);
  if (!signal.aborted) await Promise.race([leave(serving, status, leaveMs, log), whenAborted(signal)]);
  else if (isRestartRequested && (await isReplaced(succession))) await leave(serving, status, leaveAfterSignalMs, log);
  log.info({}, 'stopping: refusing new connections; open ones may finish');
  await serving.stop();
  await status.close();
}

/**
 * Takes over from the previous process. Throws PhotonError if that knows more, as the store is unreachable: then it
 * continues.
 */
async function takeOver(
  serving: Serving,
  succession: Handover,
  show: () => Promise<StatusServers>,
): Promise<StatusServers> {
  if (!(await serving.hasBegun()))
    throw new PhotonError('store_unreachable', 'policies are not loaded from the store yet');
  const status = await show();
  await succession.takeOver();
  return status;
}

/** Keeps the accepted connections in this process, and leaves new ones to the next. */
async function leave(serving: Serving, status: StatusServers, withinMs: number, log: Log): Promise<void> {
  process.title = leaving;
  log.info({}, 'the next process has taken over; open connections may finish here');
  await systemClock.sleep(acceptedMs);
  await status.close();
  await Promise.race([serving.leave(withinMs), systemClock.sleep(withinMs)]);
}

/**
 * Asks to be replaced, and returns whether it was: the node's agent reads the new title, and starts another sidecar.
 */
function isReplaced(succession: Handover): Promise<boolean> {
  process.title = leaving;
  return succession.isReplacedSoon(agentMs);
}

function createWorkers(
  { workers: count }: Settings,
  log: Log,
): { serving: Serving; registry: ServeOptions['registry'] } {
  const serving = new Workers({ count, log, clock: systemClock });
  return { serving, registry: { metrics: () => serving.metrics(), contentType: Registry.PROMETHEUS_CONTENT_TYPE } };
}

function createAgent(settings: Settings, log: Log): { serving: MeshAgent; registry: Registry } {
  const registry = createRegistry();
  const serving = new MeshAgent({
    config: settings.config,
    stateDir: settings.stateDir,
    settings: { forceDisabled: process.env['MTLS_FORCE_DISABLED'] === 'true', fallback: settings.defaultMode },
    openStore: (cluster, follow) => openStore(cluster, follow, settings.pinDir, log),
    clock: systemClock,
    random: systemRandom,
    limits: defaultLimits,
    log,
    hasLocalCalls: settings.hasLocalCalls,
    accessLog: settings.accessLog,
    metrics: createMeshMetrics(registry),
    lookMs,
    takesOver,
    names: settings.names,
  });
  return { serving, registry };
}

async function serveAsWorker(settings: Settings, signal: AbortSignal, log: Log): Promise<void> {
  const { serving: agent, registry } = createAgent(settings, log);
  const { orphaned, parent } = serveParent(agent, registry);
  takeOverFrom(async (where) => (await parent.ask('listeningAt', where))?.answer as Listening);
  await agent.start();
  continueAfterExceptions(log);
  await Promise.race([whenAborted(signal), orphaned]);
  await agent.stop();
  if (process.connected) process.disconnect();
}

interface StatusServers {
  close(): Promise<void>;
}

/** Serves the admin socket, health and metrics. */
async function serveStatus(
  settings: Settings,
  succession: Handover,
  rest: Pick<ServeOptions, 'registry' | 'log' | 'unready'>,
): Promise<StatusServers> {
  const { admin: path, healthListen: listen } = settings;
  const admin = path === undefined ? undefined : await serveAdmin(path, succession);
  // The fixed name lets the next process keep a port that the kernel chose.
  const start: typeof startListening = (server, at, details) =>
    listenAt(server, at, { ...details, where: `health ${listen}` });
  const health =
    listen === undefined ? undefined : await serveHealth({ ...rest, listen, start, unhealthy: () => undefined });
  return { close: async () => void (await Promise.all([admin?.close(), health?.close()])) };
}

/** Opens the store. The etcd client is loaded only if there is a service, as it uses most of this process's memory. */
async function openStore(
  cluster: ClusterConfig,
  follow: Required<Pick<StoreOptions, 'identity' | 'currentEndpoints'>>,
  pinDir: string | undefined,
  log: Log,
): Promise<Store> {
  const { openEtcd } = await import('#store/etcd/client.ts');
  const tls = new TlsPin(pinDir, cluster.cluster_id);
  return openEtcd({
    ...storeOptions(cluster.chainfire_endpoint, cluster, tls),
    ...follow,
    ...logContact(log, follow.currentEndpoints),
  });
}

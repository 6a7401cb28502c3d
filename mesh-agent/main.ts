#!/usr/bin/env node
// The program photoncloud-mesh-agent: reads its flags, serves, and hands over to the next process.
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
import { PhotonError } from '#model/core/errors.ts';
import { type StoreOptions, storeOptions, logContact } from '#store/options.ts';
import { TlsPin } from '#store/tls-pin.ts';
import { whenAborted } from '#platform/promises.ts';
import { serveAdmin } from './admin.ts';
import { MeshAgent } from './agent.ts';
import type { ClusterConfig } from './config/config.ts';
import { defaultLimits } from './io/limits.ts';
import { listenAt, type Listening, takeOverFrom, workerVariable } from './io/listen.ts';
import { createMeshMetrics } from './telemetry/metrics.ts';
import { listeningBefore, type Serving, Handover, takesOver } from './handover.ts';
import { serveParent, Workers } from './workers.ts';
import { readSettings, type Settings } from './flags.ts';

/** How often the sidecar checks its configuration files for changes. */
const lookMs = 5000;
/** How long a stop may take: enough for a successor to start, and for open connections to finish or be reset. */
const graceMs = 120_000;
/** How long a restart waits for the node's agent to start a successor. */
const successorWaitMs = 10_000;
/** How long connections may continue after a successor has taken over; longer than any idle HTTP connection. */
const leaveMs = 600_000;
/**
 * The same limit during a restart. Other sidecars close their idle connections sooner: if this one closed them, a
 * request that is under way could be lost.
 */
const leaveAfterSignalMs = defaultLimits.poolIdleMs + 5000;
/** How long the previous admin socket stays open after a handover, to accept the connections that wait for it. */
const adminLingerMs = 200;

/** The process title from which the node's agent learns that this sidecar needs or has a successor. */
const titleWhileLeaving = `${leavingTitle}: photoncloud-mesh-agent`;
const isWorker = process.env[workerVariable] !== undefined;

// If an agent manages this sidecar, SIGTERM comes from an operator and means a restart. The agent itself sends SIGINT.
let isRestartRequested = false;
if (process.env['PHOTONCLOUD_PROCESS'] !== undefined) process.once('SIGTERM', () => (isRestartRequested = true));

await runMain({
  name: 'photoncloud-mesh-agent',
  graceMs,
  isWorker,
  run: async (signal) => {
    const settings = readSettings(process.argv.slice(2));
    if (settings) await serve(settings, signal);
  },
});

/** Serves calls until the signal fires or a successor takes over, then lets open connections finish. */
async function serve(settings: Settings, signal: AbortSignal): Promise<void> {
  const log = createLog({ name: 'mesh-agent', level: settings.logLevel, format: settings.logFormat });
  if (isWorker) return serveAsWorker(settings, signal, log);

  const { serving, registry } = settings.workers > 1 ? createWorkers(settings, log) : createAgent(settings, log);
  const handover = new Handover(serving, systemClock);
  takeOverFrom(listeningBefore);
  const openStatus = (): Promise<StatusServers> =>
    serveStatus(settings, handover, { registry, log, unready: () => serving.unready() });
  const status = takesOver
    ? await startAsSuccessor(serving, handover, openStatus)
    : await startAlone(serving, openStatus);
  continueAfterExceptions(log);

  await Promise.race([whenAborted(signal), handover.replaced]);
  const wasReplaced = !signal.aborted;
  if (wasReplaced) {
    await Promise.race([leave(serving, status, leaveMs, log), whenAborted(signal)]);
  } else if (isRestartRequested && (await requestSuccessor(handover))) {
    await leave(serving, status, leaveAfterSignalMs, log);
  }

  log.info({}, 'stopping: refusing new connections; open ones may finish');
  await serving.stop();
  await status.close();
}

/** Starts a sidecar that has no predecessor. */
async function startAlone(serving: Serving, openStatus: () => Promise<StatusServers>): Promise<StatusServers> {
  // First, so that an address or socket in use stops the program before it accepts a connection.
  const status = await openStatus();
  await serving.start();
  return status;
}

/**
 * Starts a sidecar, and takes over from its predecessor. Throws `store_unreachable` if it could not load the policies:
 * the predecessor, which has them, then continues to serve.
 */
async function startAsSuccessor(
  serving: Serving,
  handover: Handover,
  openStatus: () => Promise<StatusServers>,
): Promise<StatusServers> {
  await serving.start();
  if (!(await serving.hasBegun()))
    throw new PhotonError('store_unreachable', 'policies are not loaded from the store yet');

  const status = await openStatus();
  await handover.takeOver();
  return status;
}

/** Leaves new connections to the successor, and waits at most `withinMs` for the open ones to finish. */
async function leave(serving: Serving, status: StatusServers, withinMs: number, log: Log): Promise<void> {
  process.title = titleWhileLeaving;
  log.info({}, 'the next process has taken over; open connections may finish here');
  await systemClock.sleep(adminLingerMs);
  await status.close();
  await Promise.race([serving.leave(withinMs), systemClock.sleep(withinMs)]);
}

/** Asks the node's agent for a successor, by changing the process title. Returns whether one took over in time. */
function requestSuccessor(handover: Handover): Promise<boolean> {
  process.title = titleWhileLeaving;
  return handover.isReplacedSoon(successorWaitMs);
}

/** Creates a sidecar whose calls are served by several worker processes. */
function createWorkers(
  { workers: count }: Settings,
  log: Log,
): { serving: Serving; registry: ServeOptions['registry'] } {
  const serving = new Workers({ count, log, clock: systemClock });
  return { serving, registry: { metrics: () => serving.metrics(), contentType: Registry.PROMETHEUS_CONTENT_TYPE } };
}

/** Creates a sidecar that serves calls in this process. */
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

/** Serves calls as a worker process, until the signal fires or the parent process exits. */
async function serveAsWorker(settings: Settings, signal: AbortSignal, log: Log): Promise<void> {
  const { serving: agent, registry } = createAgent(settings, log);
  const { orphaned, parent } = serveParent(agent, registry);
  takeOverFrom(async (where) => (await parent.ask('listeningAt', where))?.answer as Listening);

  await agent.start();
  continueAfterExceptions(log);
  await Promise.race([whenAborted(signal), orphaned]);

  await agent.stop();
  if (process.connected) process.disconnect?.();
}

interface StatusServers {
  close(): Promise<void>;
}

/** Serves the admin socket, health and metrics. */
async function serveStatus(
  settings: Settings,
  handover: Handover,
  rest: Pick<ServeOptions, 'registry' | 'log' | 'unready'>,
): Promise<StatusServers> {
  const { admin: path, healthListen: listen } = settings;
  const admin = path === undefined ? undefined : await serveAdmin(path, handover);

  // The successor finds this listener by the name in `where`, so it keeps even a port that the kernel chose.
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

#!/usr/bin/env node
// photoncloud-agent --config FILE: runs the agent of one node. `join` first gives the machine an identity.
import { existsSync } from 'node:fs';
import { systemClock } from '#platform/time/clock.ts';
import { continueAfterExceptions } from '#platform/exceptions.ts';
import { runTool } from '#platform/system/exec.ts';
import { missingMountOf } from '#platform/system/fstab.ts';
import { diskFiles, makeDirectory } from '#platform/system/files.ts';
import { StateFiles } from '#platform/system/state-files.ts';
import { currentRelease, linkRelease, ownRelease, startUnit } from '#platform/system/release.ts';
import { createWatchdog, hasSystemd } from '#platform/system/systemd.ts';
import { createLog } from '#platform/log.ts';
import { runMain } from '#platform/program/main.ts';
import { systemRandom } from '#platform/random.ts';
import { createRegistry, serveHealth } from '#platform/net/health-server.ts';
import { lockDirectory } from '#platform/system/directory-lock.ts';
import { version } from '#platform/version.ts';
import type { Log } from '#platform/ports.ts';
import { asPhotonError, exitCodes, PhotonError } from '#model/core/errors.ts';
import type { VolumeReport } from '#api/protocol.ts';
import {
  askAddresses,
  askBackupKeys,
  askImageSources,
  askLogin,
  createSigner,
  reportPush,
  reportVolume,
  sendLogBatch,
  type SignerOptions,
} from '#api/signer-client.ts';
import { reachRepository } from '#api/repository-client.ts';
import { known } from '#ops/store/known.ts';
import { Agent } from '#agent/loops/agent.ts';
import { caddyAdminAddress, createCaddyAdmin } from '#agent/ingress/caddy.ts';
import { clean } from './clean.ts';
import { type AgentConfig, defaultConfigFile, pathsOf, readAgentConfig } from '#agent/config/config.ts';
import { KnownControllers } from '#agent/certificates/controller-addresses.ts';
import type { Driver } from '#agent/core/driver.ts';
import { type Engines, enginesOf, storeOf } from '#agent/core/engines.ts';
import { openDrivers, tryNetwork } from '#agent/loops/drivers.ts';
import { agentLog, NodeLogs } from './api/sources.ts';
import { type AgentApi, type AgentApiOptions, openAgentApi } from './api/server.ts';
import {
  checkWireguard,
  machineAddresses,
  machineFacts,
  outwardAddress,
  refuseUnfitLxc,
} from '#agent/nodes/machine-info.ts';
import { type DebugParts, openDebug } from '#agent/apps/debug/index.ts';
import { findParts } from './join/initial-config.ts';
import { type Flags, readFlags } from './flags.ts';
import { hasJoined, credentialsReader } from '#agent/certificates/node-certificate.ts';
import { Repositories } from './git/repositories.ts';
import { BuildQueue } from './images/build-queue.ts';
import { findBuildLogin, StackBuilds } from './images/stack-builds.ts';
import { readPlatform } from './nodes/platform.ts';
import type { OrderTools } from './volumes/orders/handler.ts';
import { stackBuildLimits } from '#plan/images/stack-builds.ts';
import { PushedImages } from './images/pushed-images.ts';
import { SavedImages } from './images/saved-images.ts';
import { ImageTransfers } from './images/transfers.ts';
import { joinCluster } from './join/join.ts';
import type { MachineFacts } from '#agent/core/interfaces.ts';
import { HangWatch } from '#agent/loops/hang-watch.ts';
import type { LoopInterfaces } from '#agent/loops/interfaces.ts';
import { rebootMachine } from '#agent/reboots/reboots.ts';
import { openOsUpdater, runUpdateStep } from '#agent/reboots/updater.ts';
import { openHandlers } from './order-handlers.ts';
import { openPolicy } from '#agent/core/policy.ts';
import { createFirewall } from '#agent/network/firewall/nft.ts';
import { tableOf } from '#plan/network/firewall/table-names.ts';
import { createProber } from '#agent/apps/health/probe.ts';
import { findCaddyUid, prepareCaddyUser } from '#agent/ingress/user.ts';
import { floatingNetwork } from '#agent/ingress/floating-network.ts';
import { hostChecks } from '#agent/ingress/host-checks.ts';
import { handOnWaiting } from '#agent/ingress/listeners.ts';
import { LogForwarder } from './logs/forwarder.ts';
import { LogFiles } from './processes/log-file.ts';
import { LocalStarter } from './processes/supervisor.ts';
import { isAgentUnit } from './processes/transient-units.ts';
import { openMemoryFiles } from '#agent/secrets/memory-directory.ts';
import { installedProgram } from '#agent/network/sidecars/installed-build.ts';
import { runsAlready } from './join/already-running.ts';
import { adminSocket, createSidecarAdmin } from '#agent/network/sidecars/sidecar.ts';
import { findSidecarUser } from '#agent/network/sidecars/user.ts';
import { openOwnStore } from './store.ts';
import { Archives } from '#agent/volumes/archives.ts';
import { DirectorySizes } from '#agent/explain/usage/directory-sizes.ts';
import { createMeasure, engineDiskOf, unusableDisksOf } from '#agent/explain/usage/measure.ts';
import { HistoryFile } from '#agent/explain/usage/history-file.ts';
import { UsageMeter } from '#agent/explain/usage/meter.ts';
import { createKernelMemory } from '#agent/apps/memory/kernel.ts';
import { startThrashGuard } from '#agent/apps/memory/thrash-guard.ts';
import { MemoryWatch } from '#agent/apps/memory/watch.ts';
import { HistoryRecorder, type RecorderOptions } from '#agent/explain/usage/recorder.ts';
import { localNetwork } from '#agent/ingress/local-names/network.ts';
import { createUsageMetrics } from '#agent/explain/usage/metrics.ts';
import { NodeVolumes } from '#agent/explain/usage/volumes.ts';
import { restoreWireguard, Wireguard } from '#agent/network/wireguard/wireguard.ts';
import { Ufw } from '#agent/network/firewall/ufw.ts';
import { findCutOff, readWireguardState } from '#platform/system/wireguard.ts';
import { wireguardUnit } from '#model/install/installation.ts';
import { defaultDataDir } from '#model/nodes/node-files.ts';
import { copyFinder } from '#agent/volumes/find-copy.ts';
import { closeApp } from '#agent/volumes/close-app.ts';
import { findDatabases, storedDatabaseFinder } from '#agent/volumes/find-databases.ts';
import { bootFile } from '#platform/system/boot-file.ts';
import { readBootId } from '#platform/system/machine-id.ts';
import { Kills } from '#loop/kills.ts';
import type { LeaseThread } from '#store/lease-thread/lease-thread.ts';
import { whenAborted } from '#platform/promises.ts';

const stopGraceMs = 15_000;
/** A pass is due every 30 s. An agent whose passes wait for a disk that hangs must not keep its node's lease. */
const stalledAfterMs = 45_000;
/** Environment variables that the agent passes to the sidecar and Caddy. */
const passedOn = ['PATH', 'LANG', 'TZ', 'MTLS_FORCE_DISABLED', 'NODE_EXTRA_CA_CERTS'];

interface MainInterfaces extends LoopInterfaces {
  learnEndpoints: Awaited<ReturnType<typeof openOwnStore>>['learnEndpoints'];
  leaseThread: LeaseThread;
  controllers?: KnownControllers;
  api?: AgentApi;
  logs?: NodeLogs;
  pushed?: PushedImages;
  saved?: SavedImages | undefined;
  usage: UsageMeter;
}

/** What acts on the machine as a whole. */
const ofMachine = (config: AgentConfig) => ({
  reboot: rebootMachine,
  osUpdater: openOsUpdater(config),
  localNetwork,
  floatingNetwork,
});

async function interfacesOf(config: AgentConfig, log: Log): Promise<MainInterfaces> {
  // An agent that a user has started by hand is not in charge of the machine's memory.
  const isSystemdUnit = process.env['NOTIFY_SOCKET'] !== undefined;
  const watchdog = createWatchdog(systemClock, log, stalledAfterMs);
  const paths = pathsOf(config.data_dir);
  const { cluster, node, controller, caddy } = config;
  const ids = { clusterId: cluster.cluster_id, nodeId: node.node_id };
  const files = new StateFiles(diskFiles, log, () => systemClock.now());
  const kills = await Kills.load({ clock: systemClock, log }, bootFile(paths.kills, await readBootId()));
  const outputs = new LogFiles(paths.processes, systemClock);
  const startsUnits = config.process.systemd && isAgentUnit();
  const starter = new LocalStarter({ dataDir: config.data_dir, clock: systemClock, files, logs: outputs, startsUnits });
  const credentials = credentialsReader(config, files, systemClock);
  const controllers = controller && (await KnownControllers.open(config, files, log));
  const asking = controllers && {
    ...ids,
    api: () => controllers.apis(),
    onAnswer: (api: string, living: readonly string[]) => controllers.answered(api, living),
    credentials,
    clock: systemClock,
  };
  warnOfForgotten(await starter.endForgotten(), log);
  if (caddy.mode !== 'off') await handOnWaiting(log);
  const sidecarUser =
    config.mesh.enabled && process.getuid?.() === 0
      ? await findSidecarUser(config, await starter.list(), log)
      : undefined;
  const drivers = openDrivers({ config, clock: systemClock, log, files, starter });
  const engines = enginesOf(drivers);
  const own = await openOwnStore(config, credentials, asking, { log, files });
  const policy = await openPolicy(config);
  const facts = await machineFacts();
  const usage = usageMeterOf(config, facts, drivers);
  const queue = new BuildQueue(systemClock);
  const api =
    asking &&
    (await openApi(config, {
      ...own,
      asking,
      credentials,
      drivers,
      engines,
      facts,
      files,
      kills,
      log,
      outputs,
      policy,
      queue,
      usage,
    }));
  const findCopy = copyFinder(storeOf(engines, 'volumes'), facts.machineId);
  const forOrders = {
    ...handlerPartsOf(config, drivers, asking),
    ...ids,
    ...own,
    ...facts,
    api: api?.api,
    credentials,
    files,
    log,
  };
  return {
    ...own,
    ...api,
    watchdog,
    watchHangs: (events) => new HangWatch({ clock: systemClock, config, events, log }),
    kills,
    runWithin: own.leaseThread.runWithin,
    clock: systemClock,
    random: systemRandom,
    log,
    files,
    memory: openMemoryFiles(config.data_dir),
    facts,
    usage,
    watchMemory: (onChange) => {
      const guard = isSystemdUnit ? startThrashGuard(log) : undefined;
      return new MemoryWatch({ clock: systemClock, kernel: createKernelMemory(drivers), guard, onChange });
    },
    engineDisk: (content) => engineDiskOf(drivers, content),
    unusableDisks: () => unusableDisksOf(config.data_dir, drivers),
    addresses: machineAddresses,
    uid: process.getuid?.() ?? 0,
    version,
    policy,
    engines,
    findCopy,
    findDatabases,
    findStoredDatabases: storedDatabaseFinder(storeOf(engines, 'volumes')),
    ...(process.getuid?.() === 0 && { closeApp }),
    openHandlers: (tools) =>
      openHandlers({ ...forOrders, findCopy, queue, pushed: api?.pushed, saved: api?.saved }, tools),
    processes: starter,
    prober: createProber(),
    ...ofMachine(config),
    wireguard: new Wireguard({ ...own, clock: systemClock, config, log, random: systemRandom, controllers }),
    ufw: isAgentUnit()
      ? new Ufw({ ...own, clock: systemClock, config, log, random: systemRandom, apiPort: api?.apiPort })
      : undefined,
    ...(asking && { signer: createSigner(asking), controllers, askLogin: (request) => askLogin(asking, request) }),
    ...(process.getuid?.() === 0 && { prepareCaddyUser: () => prepareCaddyUser(config, log) }),
    ...(caddy.mode !== 'off' && {
      caddy: createCaddyAdmin(caddyAdminAddress(config, paths)),
      findCaddyUid: () => findCaddyUid(config),
    }),
    ...(caddy.mode !== 'off' && { hosts: hostChecks }),
    ...(config.mesh.enabled &&
      config.mesh.packet_filter && {
        firewall: createFirewall(tableOf(cluster.cluster_id, node.node_id), config.docker.engine === 'podman'),
      }),
    sidecar: createSidecarAdmin,
    ...(sidecarUser && { sidecarUser }),
    sidecarProgram: await installedProgram(config.mesh.command),
    environment: Object.fromEntries(
      passedOn.flatMap((name) => (process.env[name] === undefined ? [] : [[name, process.env[name]]])),
    ),
  };
}

function warnOfForgotten(processes: readonly string[], log: Log): void {
  if (processes.length > 0)
    log.warn(
      { processes },
      'stopped processes whose state is missing in data_dir; the agent restarts those that it needs',
    );
}

function handlerPartsOf(config: AgentConfig, drivers: readonly Driver[], asking: SignerOptions | undefined) {
  const noController = new PhotonError(
    'invalid_config',
    'backups need controller.api in the configuration of the agent',
  );
  return {
    config,
    clock: systemClock,
    named: drivers.find((driver) => driver.directories)?.directories,
    memory: openMemoryFiles(config.data_dir),
    oneShots: drivers.find((driver) => driver.oneShots)?.oneShots,
    oldContainers: drivers.find((driver) => driver.oldContainers)?.oldContainers,
    askKeys: (orderId: string) => (asking ? askBackupKeys(asking, orderId) : Promise.reject(noController)),
    reachRepository: (orderId: string, signal: AbortSignal) =>
      asking ? reachRepository(asking, orderId, signal) : () => Promise.reject(noController),
  };
}

interface ApiParts extends DebugParts, Pick<AgentApiOptions, 'credentials' | 'store'> {
  usage: UsageMeter;
  engines: Engines;
  facts: MachineFacts;
  files: StateFiles;
  kills: Kills;
  outputs: LogFiles;
  queue: BuildQueue;
}

/** Opens the API for users, unless it is switched off. */
async function openApi(config: AgentConfig, parts: ApiParts): Promise<Partial<MainInterfaces>> {
  const { asking, credentials, drivers, engines, log, outputs, policy, store, usage } = parts;
  // Also without the API: the node still has the images of earlier pushes, builds images, and gets them from others.
  const images = openImages(config, parts);
  const { pushed, transfers } = images;
  if (!config.agent_api.enabled) return images;
  const logs = new NodeLogs(config, drivers, outputs, { clock: systemClock, log });
  const report = (volume: VolumeReport): Promise<void> => reportVolume(asking, volume);
  const volumes = new NodeVolumes({
    clock: systemClock,
    named: storeOf(engines, 'volumes'),
    sizes: new DirectorySizes(systemClock),
    report,
  });
  const makeRoom = (): Promise<void> => builds.removeIdleCaches();
  const repositories = new Repositories({
    ...asking,
    store,
    directory: pathsOf(config.data_dir).git,
    policy: policy.rules,
    makeRoom,
  });
  const { builds, saved } = await openBuilds(config, parts, pushed, repositories);
  const history = new HistoryFile(pathsOf(config.data_dir).history, log);
  const recordHistory = (options: Pick<RecorderOptions, 'onRequests' | 'sidecars'>) =>
    new HistoryRecorder({ clock: systemClock, log, file: history, usage, ...options });
  const functions = {
    repositories,
    askLogin: (request: { stack: string; registry: string }) => askLogin(asking, request),
    builds,
    saved,
    archives: new Archives(pathsOf(config.data_dir).archives),
    logs,
    usage,
    history,
    sidecarOf: (service: string) => createSidecarAdmin(adminSocket(config, pathsOf(config.data_dir), service)),
    volumes,
    foreign: drivers.find(({ foreign }) => foreign)?.foreign,
    externalNetworks: drivers.find(({ externalNetworks }) => externalNetworks)?.externalNetworks,
    images: pushed,
    findOutdated: drivers.find(({ findOutdated }) => findOutdated)?.findOutdated,
    transfers,
    addressesOf: (peers: readonly string[]) => askAddresses(asking, { peers }),
    debug: openDebug(parts, (id) => pushed.isOpenToAll(id)),
  };
  const serving = {
    clock: systemClock,
    clusterId: asking.clusterId,
    credentials,
    listen: config.agent_api.listen,
    log,
    store,
  };
  try {
    const onOrders = (tools: OrderTools): void => [volumes, builds].forEach((part) => part.useOrders(tools));
    const api = await openAgentApi({ ...serving, ...functions, policy: policy.rules, onOrders });
    const ports = { ...parts, clock: systemClock, random: systemRandom, paths: pathsOf(config.data_dir) };
    const forwarder = new LogForwarder({ ...ports, logs, send: (streams) => sendLogBatch(asking, streams) });
    return {
      ...images,
      api,
      logs,
      forwarder,
      recordHistory,
      apiPort: api.port,
      tunnels: api.tunnels,
      useEnforcement: api.useEnforcement,
      volumes,
      keepLogs: logs.keep.bind(logs),
    };
  } catch (error) {
    log.error({ err: error }, 'could not serve the API: users cannot read logs or use other functions here');
    logs.close();
    return images;
  }
}

function openImages({ data_dir: dataDir }: AgentConfig, { asking, drivers, log, policy, store }: ApiParts) {
  const engine = drivers.find(({ pushes }) => pushes)?.pushes;
  const pushed = new PushedImages({
    clock: systemClock,
    log,
    store: engine,
    disk: () => engineDiskOf(drivers, 'images'),
    report: (push) => reportPush(asking, push),
  });
  const askSources = (image: string, receiver: string) => askImageSources(asking, { image, receiver });
  // Separate, so that no slow receiver delays a build.
  const [built, sent] = ['built', 'sent'].map(
    (name) => engine && new SavedImages(engine, `${pathsOf(dataDir).orders}/${name}-image`),
  );
  const transfers =
    sent &&
    new ImageTransfers({
      ...asking,
      store,
      random: systemRandom,
      policy: policy.rules,
      pushed,
      saved: sent,
      askSources,
    });
  return { pushed, saved: built, transfers };
}

async function openBuilds(config: AgentConfig, parts: ApiParts, pushed: PushedImages, repositories: Repositories) {
  const { asking, drivers, facts, log, queue } = parts;
  const paths = pathsOf(config.data_dir);
  const engine = drivers.find(({ pushes }) => pushes)?.pushes;
  const builds = new StackBuilds({
    clock: systemClock,
    log,
    kills: parts.kills,
    directory: paths.builds,
    arch: (await readPlatform()).arch,
    limits: stackBuildLimits(config.builds, facts),
    // Only root can give the files of a build to its users.
    builder: process.getuid?.() === 0 ? drivers.find(({ builder }) => builder)?.builder : undefined,
    queue,
    pushed,
    withCommit: (...given) => repositories.withCommit(...given),
    loginOf: async (stack, registry, signal) =>
      findBuildLogin(registry, await askLogin(asking, { stack, registry }), signal),
  });
  return { builds, saved: engine && new SavedImages(engine, `${paths.orders}/read-image`) };
}

function usageMeterOf(
  { data_dir }: AgentConfig,
  { cpuMillicores, memoryBytes }: MachineFacts,
  drivers: readonly Driver[],
): UsageMeter {
  const measure = createMeasure(data_dir, drivers);
  return new UsageMeter({
    clock: systemClock,
    measure,
    resources: { cpu_millicores: cpuMillicores, memory_bytes: memoryBytes },
  });
}

/** Prints to the operator's terminal during `join`. The agent itself writes to its log. */
function say(text: string): void {
  process.stdout.write(`${text}\n`);
}

/** Returns undefined if there is no agent to start. */
async function configOf({ config: file, join }: Flags, signal: AbortSignal): Promise<AgentConfig | undefined> {
  if (!join) return readAgentConfig(file);
  // All users of this machine can see the command line of a running process: remove the token from it.
  process.title = `photoncloud-agent --config ${file}`;
  const interfaces = {
    files: diskFiles,
    clock: systemClock,
    random: systemRandom,
    facts: await machineFacts(),
    findParts,
    outwardAddress,
    checkWireguard,
    say,
  };
  const release = process.getuid?.() === 0 ? await ownRelease() : undefined;
  // Some nodes run this command at each boot, and must still start.
  if (release && (await diskFiles.read(file)) === undefined) await refuseUnfitLxc(say);
  if (release && !(await currentRelease())) await linkRelease(release);
  const config = await joinCluster(interfaces, join, signal).catch((thrown: unknown) => goOn(thrown, join));
  const runs = await runsAlready(config);
  const isUnit = release !== undefined && join.start && file === defaultConfigFile && hasSystemd();
  // The agent itself restores a mesh for containers.
  const mesh = await readWireguardState(diskFiles, pathsOf(config.data_dir));
  if (isUnit && mesh && !mesh.isForContainers) await startUnit(wireguardUnit);
  if (runs) say('its agent is already running, and loads the new identity by itself');
  else if (isUnit) await startUnit('photoncloud-agent').then(() => say('its agent runs as photoncloud-agent.service'));
  else
    say(
      `${join.start ? 'starting its agent; from now on, start it with' : 'start its agent with'}: photoncloud-agent --config ${file}`,
    );
  if (join.start && (runs || isUnit)) await checkMesh(config);
  return join.start && !runs && !isUnit ? config : undefined;
}

/**
 * Throws `store_timeout` if the mesh does not reach the store. A machine joins outside the mesh, so the join does not
 * show that.
 */
async function checkMesh({ data_dir: dataDir }: AgentConfig): Promise<void> {
  const state = await readWireguardState(diskFiles, pathsOf(dataDir));
  // The members may learn the new key only during the first try.
  const cut = (await findCutOff(state)) && (await findCutOff(state));
  if (cut) throw new PhotonError('store_timeout', cut.message, { next: `The agent retries by itself: ${cut.advice}` });
}

/**
 * Returns the existing configuration if a rejoin has failed: the agent still starts, as its apps need it. Wrong flags
 * stay an error.
 */
async function goOn(thrown: unknown, { configFile, start }: NonNullable<Flags['join']>): Promise<AgentConfig> {
  const error = asPhotonError(thrown);
  const config =
    start && !['aborted', 'invalid_argument'].includes(error.code)
      ? await readAgentConfig(configFile).catch(() => undefined)
      : undefined;
  // A damaged state file may be why it could not join.
  const files = new StateFiles(diskFiles, { warn: (_fields, message) => say(message) }, () => systemClock.now());
  if (!config || !(await hasJoined(config, files, systemClock)) || (await runsAlready(config))) throw thrown;
  say(`${error.explain()}\nthis machine could not join again; its agent continues with the existing identity`);
  return config;
}

async function run(signal: AbortSignal, takeTime: () => void): Promise<number> {
  const flags = await readFlags(process.argv.slice(2));
  if (flags?.wireguard) return restoreMesh(flags.config, signal);
  const stopped = whenAborted(signal);
  const config = flags && (await Promise.race([configOf(flags, signal), stopped]));
  if (config && flags.clean) await clean(config, flags.clean, say);
  else if (config && flags.updateOs) await runUpdateStep(config, signal, say);
  else if (config && flags.tryNetwork) say(JSON.stringify(await known(() => tryNetwork(config, signal))));
  else if (config && (await awaitDataDir(config, signal))) {
    const lock = await lockDataDir(config);
    await serve(config, flags, stopped, takeTime).finally(() => lock.close());
  }
  return exitCodes.done;
}

/** Locks the data directory: two agents would start and stop the same apps. Throws `conflict` if another one runs. */
async function lockDataDir({ data_dir: path }: Pick<AgentConfig, 'data_dir'>): Promise<{ close(): void }> {
  makeDirectory(path);
  // The apps need their agent even if its disk is full or read-only.
  const lock = await lockDirectory(path, 'agent.socket').catch(() => ({ close: () => undefined }));
  if (lock) return lock;
  throw new PhotonError('conflict', 'could not start: another agent uses this data_dir', {
    where: path,
    next: 'Stop that agent, or set another data_dir',
  });
}

/** Restores the WireGuard mesh. The first machine has no configuration until its store runs. */
async function restoreMesh(file: string, signal: AbortSignal): Promise<number> {
  const config = existsSync(file) ? await readAgentConfig(file) : { data_dir: defaultDataDir };
  if (await awaitDataDir(config, signal)) await restoreWireguard(config.data_dir, systemClock.now());
  return exitCodes.done;
}

/**
 * Waits for the mount of the data directory, which would otherwise look like that of a new node. Returns false after a
 * signal.
 */
async function awaitDataDir({ data_dir: path }: Pick<AgentConfig, 'data_dir'>, signal: AbortSignal): Promise<boolean> {
  for (let isFirst = true; !signal.aborted; isFirst = false) {
    const point = await missingMountOf(path);
    if (point === undefined) return true;
    if (isFirst) process.stderr.write(`photoncloud-agent: waiting for data_dir ${path}: ${point} is not mounted\n`);
    await systemClock.sleep(1000);
  }
  return false;
}

async function isMachineStopping(): Promise<boolean> {
  const answer = await runTool('systemctl', ['is-system-running']).catch(() => undefined);
  return answer?.out.trim() === 'stopping';
}

async function serve(
  config: AgentConfig,
  flags: Flags,
  stopped: Promise<undefined>,
  takeTime: () => void,
): Promise<void> {
  const { processes } = pathsOf(config.data_dir);
  const servesLogs = config.agent_api.enabled && config.controller !== undefined;
  if (servesLogs) makeDirectory(processes);
  const log = createLog({
    ...(servesLogs && { copy: `${processes}/${agentLog}.log` }),
    name: 'photoncloud-agent',
    format: flags.logFormat ?? config.log.format,
    level: flags.logLevel ?? config.log.level,
    fields: { cluster: config.cluster.cluster_id, node: config.node.node_id },
  });
  const interfaces = await interfacesOf(config, log);
  const registry = createRegistry();
  createUsageMetrics(registry, () => interfaces.usage.sample());
  const agent = new Agent(interfaces, config, registry);
  const health = await serveHealth({
    listen: config.health.listen,
    registry,
    log,
    unhealthy: () => agent.unhealthy(),
    unready: () => agent.unready(),
  });
  await agent.start();
  interfaces.controllers?.follow(interfaces.store, config.cluster.cluster_id, interfaces);
  continueAfterExceptions(log);
  log.info({ endpoints: config.cluster.endpoints, version }, 'started; reading the store');
  const refusal = await Promise.race([agent.ended, stopped]);
  if (!refusal && (await isMachineStopping())) {
    log.info({}, 'the machine shuts down; draining and stopping its apps');
    // The unit's TimeoutStopSec limits it.
    takeTime();
    await Promise.race([agent.shutDown(), agent.ended]);
  } else log.info({}, 'stopping; apps on this node continue to run');
  await agent.stop(stopGraceMs);
  await health.close();
  await interfaces.api?.close();
  interfaces.logs?.close();
  await interfaces.controllers?.close();
  interfaces.leaseThread.close();
  await interfaces.store.close();
  if (refusal) throw refusal;
}

await runMain({ name: 'photoncloud-agent', run });

// Connects the agent's loop to a real machine: its disk, engines, network, store and controllers. Tests pass fakes to
// the loop instead.
import { systemClock } from '#platform/time/clock.ts';
import { diskFiles } from '#platform/system/files.ts';
import { StateFiles } from '#platform/system/state-files.ts';
import { createWatchdog } from '#platform/system/systemd.ts';
import { systemRandom } from '#platform/random.ts';
import { version } from '#platform/version.ts';
import type { Log } from '#platform/ports.ts';
import { runProgram } from '#platform/system/exec.ts';
import { programName } from '#model/core/command-table.ts';
import { installPaths } from '#model/install/installation.ts';
import { PhotonError } from '#model/core/errors.ts';
import { askBackupKeys, askLogin, createSigner, type SignerOptions } from '#api/signer-client.ts';
import { reachRepository } from '#api/repository-client.ts';
import { caddyAdminAddress, createCaddyAdmin } from '#agent/ingress/caddy.ts';
import { type AgentConfig, pathsOf } from '#agent/config/config.ts';
import { KnownControllers } from '#agent/certificates/controller-addresses.ts';
import type { Driver } from '#agent/core/driver.ts';
import { readKernelFile } from '#agent/processes/kernel-files.ts';
import { enginesOf, idRemapReader, storeOf } from '#agent/core/engines.ts';
import { openDrivers } from '#agent/loops/drivers.ts';
import type { NodeLogs } from './api/sources.ts';
import type { AgentApi } from './api/server.ts';
import { machineAddresses, machineFacts } from '#agent/nodes/machine-info.ts';
import { describeAddress } from '#agent/nodes/machine-address.ts';
import { MachineRenewal } from '#agent/certificates/machine-renewal.ts';
import { credentialsReader, hasOwnCa, renewalCredentialsReader } from '#agent/certificates/node-certificate.ts';
import { BuildQueue } from './images/build-queue.ts';
import { HangWatch } from '#agent/loops/hang-watch.ts';
import type { LoopInterfaces } from '#agent/loops/interfaces.ts';
import { rebootMachine } from '#agent/reboots/reboots.ts';
import { openOsUpdater } from '#agent/reboots/updater.ts';
import { openHandlers } from './order-handlers.ts';
import { openPolicy } from '#agent/core/policy.ts';
import { createFirewall } from '#agent/network/firewall/nft.ts';
import { tableOf } from '#plan/network/firewall/table-names.ts';
import { createProber } from '#agent/apps/health/probe.ts';
import { findCaddyUid, prepareCaddyUser } from '#agent/ingress/user.ts';
import { floatingNetwork } from '#agent/ingress/floating-network.ts';
import { hostChecks } from '#agent/ingress/host-checks.ts';
import { handOnWaiting } from '#agent/ingress/listeners.ts';
import { Deadlines } from './processes/deadlines.ts';
import { LogFiles } from './processes/log-file.ts';
import { LocalStarter } from './processes/supervisor.ts';
import { isAgentUnit } from './processes/transient-units.ts';
import { openMemoryFiles } from '#agent/secrets/memory-directory.ts';
import { installedProgram } from '#agent/network/sidecars/installed-build.ts';
import { createSidecarAdmin } from '#agent/network/sidecars/sidecar.ts';
import { findSidecarUser } from '#agent/network/sidecars/user.ts';
import { openOwnStore } from './store.ts';
import { createMeasure, engineDiskOf, storageOf, unusableDisksOf } from '#agent/explain/usage/measure.ts';
import { measureMtu } from '#agent/nodes/network-paths.ts';
import { findUnwritablePaths } from '#agent/volumes/unwritable-paths.ts';
import { findLowDisks } from '#agent/volumes/low-disks.ts';
import { findLostBackups } from '#agent/volumes/saved-backups.ts';
import { previousBindMountFinder } from '#agent/volumes/used-paths.ts';
import { UsageMeter } from '#agent/explain/usage/meter.ts';
import { createKernelMemory } from '#agent/apps/memory/kernel.ts';
import { startThrashGuard } from '#agent/apps/memory/thrash-guard.ts';
import { MemoryWatch } from '#agent/apps/memory/watch.ts';
import { localNetwork } from '#agent/ingress/local-names/network.ts';
import { Wireguard } from '#agent/network/wireguard/wireguard.ts';
import { Ufw } from '#agent/network/firewall/ufw.ts';
import { copyFinder } from '#agent/volumes/find-copy.ts';
import { closeApp } from '#agent/volumes/close-app.ts';
import { findDatabases, storedDatabaseFinder } from '#agent/volumes/find-databases.ts';
import { bootFile } from '#platform/system/boot-file.ts';
import { readBootId } from '#platform/system/machine-id.ts';
import { Kills } from '#loop/kills.ts';
import type { LeaseThread } from '#store/lease-thread/lease-thread.ts';
import { featureOf, openApi, type OpenedApi } from './open-api.ts';

/** A pass is due every 30 s. An agent whose passes wait for a disk that hangs must not keep its node's lease. */
const stalledAfterMs = 45_000;
/** Environment variables that the agent passes to the sidecar and Caddy. */
const inheritedVariables = ['PATH', 'LANG', 'TZ', 'MTLS_FORCE_DISABLED', 'NODE_EXTRA_CA_CERTS'];

/** The interfaces of the loop, and the parts that main.ts starts or closes. */
export interface MainInterfaces extends LoopInterfaces {
  learnEndpoints: SharedParts['connection']['learnEndpoints'];
  leaseThread: LeaseThread;
  controllers?: KnownControllers;
  api?: AgentApi;
  logs?: NodeLogs;
  usage: UsageMeter;
}

type SharedParts = Awaited<ReturnType<typeof openSharedParts>>;

/** Creates all interfaces of the agent's loop, and opens the agent's API. */
export async function openInterfaces(config: AgentConfig, log: Log): Promise<MainInterfaces> {
  const clock = systemClock;
  const random = systemRandom;
  // Read before `createWatchdog`, which removes this environment variable.
  const isSystemdUnit = process.env['NOTIFY_SOCKET'] !== undefined;
  const watchdog = createWatchdog(clock, log, stalledAfterMs);
  const shared = await openSharedParts(config, log);
  const { asking, connection, controllers, drivers, engines, facts } = shared;
  const apiParts = asking && (await openApi(config, { ...shared, ...connection, asking, log }));

  const findCopy = copyFinder(storeOf(engines, 'volumes'), facts.machineId);
  const handlerParts = {
    ...createHandlerParts(config, shared, apiParts),
    findCopy,
    readIdRemap: idRemapReader(engines),
    log,
  };
  const networkParts = { ...connection, clock, config, log, random };
  const interfaces: MainInterfaces = {
    ...connection,
    ...apiParts,
    clock,
    random,
    log,
    version,
    facts,
    files: shared.files,
    policy: shared.policy,

    // Protection against hangs and exhausted resources.
    watchdog,
    watchHangs: (events) => new HangWatch({ clock, config, events, log }),
    kills: shared.kills,
    runWithin: connection.leaseThread.runWithin,
    watchMemory: (onChange) => watchMemory({ drivers, isSystemdUnit, log }, onChange),
    usage: shared.usage,
    engineDisk: () => engineDiskOf(drivers),
    unusableDisks: () => unusableDisksOf(config.data_dir, drivers),
    measureMtu,
    lowDisks: (bindMounts) => findLowDisks(config, [...storageOf(drivers), ...bindMounts]),
    previousBindMounts: previousBindMountFinder(config.data_dir, clock),
    unwritablePaths: (bindMounts) =>
      findUnwritablePaths(bindMounts, handlerParts.readIdRemap, config.policy.host_access, config.data_dir, [
        ...Object.values(config.pools ?? {}),
        ...storageOf(drivers),
      ]),
    lostBackups: () => findLostBackups(config.data_dir),
    readMountinfo: (pid) => readKernelFile(`/proc/${pid}/mountinfo`),

    // Apps and their data.
    engines,
    processes: shared.starter,
    fenceDeadlines: isAgentUnit() ? new Deadlines(config.data_dir, true) : undefined,
    prober: createProber(),
    memory: openMemoryFiles(config.data_dir),
    findCopy,
    findDatabases,
    findStoredDatabases: storedDatabaseFinder(storeOf(engines, 'volumes')),
    openHandlers: (tools) => openHandlers(handlerParts, tools),

    // The machine and its network.
    uid: process.getuid?.() ?? 0,
    environment: inheritedEnvironment(),
    reboot: rebootMachine,
    osUpdater: openOsUpdater(config),
    addresses: machineAddresses,
    localNetwork,
    floatingNetwork,
    wireguard: new Wireguard({ ...networkParts, controllers }),
    machineRenewal: isAgentUnit()
      ? new MachineRenewal({
          clock,
          log,
          random,
          renew: (signal) => renewMachine(config, signal),
          readAddress: () => describeAddress(machineAddresses, config.cluster.endpoints),
        })
      : undefined,
    ufw: isAgentUnit() ? new Ufw({ ...networkParts, apiPort: apiParts?.apiPort }) : undefined,
    sidecar: createSidecarAdmin,
  };
  return { ...interfaces, ...(await optionalInterfaces(config, shared, log)) };
}

/** The command reads the home directories of users, which may hang. */
const maxRenewalMs = 10 * 60_000;

/** Runs `machine renew` if this machine has the CA, which it may get at any time. Returns the output. */
async function renewMachine(config: AgentConfig, signal: AbortSignal): Promise<string> {
  if (!hasOwnCa(config)) return '';
  const limited = AbortSignal.any([signal, AbortSignal.timeout(maxRenewalMs)]);
  return runProgram(`${installPaths.current}/${programName}`, ['machine', 'renew'], { signal: limited });
}

/** Returns the interfaces that need a controller, root, Caddy or the mesh. */
async function optionalInterfaces(
  config: AgentConfig,
  { asking, controllers, sidecarUser }: SharedParts,
  log: Log,
): Promise<Partial<MainInterfaces>> {
  const interfaces: Partial<MainInterfaces> = {};
  if (asking && controllers) {
    interfaces.signer = createSigner(asking);
    interfaces.controllers = controllers;
    interfaces.askLogin = (request) => askLogin(asking, request);
  }

  if (process.getuid?.() === 0) {
    interfaces.closeApp = closeApp;
    interfaces.prepareCaddyUser = () => prepareCaddyUser(config, log);
  }

  if (config.caddy.mode !== 'off') {
    interfaces.caddy = createCaddyAdmin(caddyAdminAddress(config, pathsOf(config.data_dir)));
    interfaces.findCaddyUid = () => findCaddyUid(config);
    interfaces.hosts = hostChecks;
  }

  if (config.mesh.enabled && config.mesh.packet_filter) {
    const table = tableOf(config.cluster.cluster_id, config.node.node_id);
    interfaces.firewall = createFirewall(table, config.docker.engine === 'podman');
  }
  if (sidecarUser) interfaces.sidecarUser = sidecarUser;
  interfaces.sidecarProgram = await installedProgram(config.mesh.command);
  return interfaces;
}

/**
 * Opens what the loop, the API and the handlers of orders all use: the state files, the drivers, and the connections to
 * the controllers and the store.
 */
async function openSharedParts(config: AgentConfig, log: Log) {
  const clock = systemClock;
  const paths = pathsOf(config.data_dir);
  const files = new StateFiles(diskFiles, log, () => clock.now());
  const kills = await Kills.load({ clock, log }, bootFile(paths.kills, await readBootId()));

  const outputs = new LogFiles(paths.processes, clock);
  const startsUnits = config.process.systemd && isAgentUnit();
  const starter = new LocalStarter({ dataDir: config.data_dir, clock, files, logs: outputs, startsUnits });

  const credentials = credentialsReader(config, files, clock);
  const renewalCredentials = renewalCredentialsReader(config, files, clock);
  const controllers = config.controller && (await KnownControllers.open(config, files, log));
  // The options for requests to the controllers; undefined if the configuration names none.
  const asking = controllers && controllerClientOptions(config, controllers, { credentials, renewalCredentials });

  await stopForgottenProcesses(starter, log);
  if (config.caddy.mode !== 'off') await handOnWaiting(log);
  const needsSidecarUser = config.mesh.enabled && process.getuid?.() === 0;
  const sidecarUser = needsSidecarUser ? await findSidecarUser(config, await starter.list(), log) : undefined;

  const drivers = openDrivers({ config, clock, log, files, starter });
  const engines = enginesOf(drivers);
  const connection = await openOwnStore(config, credentials, asking, { log, files });
  const policy = await openPolicy(config);

  const facts = await machineFacts();
  const usage = new UsageMeter({
    clock,
    measure: createMeasure(config.data_dir, drivers),
    resources: { cpu_millicores: facts.cpuMillicores, memory_bytes: facts.memoryBytes },
  });
  const queue = new BuildQueue(clock);

  return {
    asking,
    connection,
    controllers,
    credentials,
    drivers,
    engines,
    facts,
    files,
    kills,
    outputs,
    policy,
    queue,
    sidecarUser,
    starter,
    usage,
  };
}

/** Returns the options with which this node sends requests to the controllers. */
function controllerClientOptions(
  { cluster, node }: AgentConfig,
  controllers: KnownControllers,
  readers: Pick<SignerOptions, 'credentials' | 'renewalCredentials'>,
): SignerOptions {
  return {
    clusterId: cluster.cluster_id,
    nodeId: node.node_id,
    api: () => controllers.apis(),
    onAnswer: (api, living) => controllers.answered(api, living),
    ...readers,
    clock: systemClock,
  };
}

/** Stops the processes of a previous agent that have no state file any more. */
async function stopForgottenProcesses(starter: LocalStarter, log: Log): Promise<void> {
  const processes = await starter.endForgotten();
  if (processes.length === 0) return;
  log.warn(
    { processes },
    'stopped processes whose state is missing in data_dir; the agent restarts those that it needs',
  );
}

/** Gathers what the handlers of backups, moves, builds and other orders need. */
function createHandlerParts(config: AgentConfig, shared: SharedParts, opened: OpenedApi | undefined) {
  const { asking, connection, credentials, drivers, facts, files, queue } = shared;
  const noController = new PhotonError(
    'invalid_config',
    'backups need controller.api in the configuration of the agent',
  );
  return {
    ...connection,
    ...facts,
    clusterId: config.cluster.cluster_id,
    nodeId: config.node.node_id,
    config,
    clock: systemClock,
    credentials,
    files,
    queue,
    api: opened?.api,
    pushed: opened?.pushed,
    saved: opened?.saved,
    memory: openMemoryFiles(config.data_dir),
    named: featureOf(drivers, 'directories'),
    oneShots: featureOf(drivers, 'oneShots'),
    oldContainers: featureOf(drivers, 'oldContainers'),
    freezer: drivers.find(({ engine }) => engine?.freezer)?.engine?.freezer,
    deadlines: new Deadlines(config.data_dir, isAgentUnit()),
    askKeys: (orderId: string) => (asking ? askBackupKeys(asking, orderId) : Promise.reject(noController)),
    reachRepository: (orderId: string, signal: AbortSignal) =>
      asking ? reachRepository(asking, orderId, signal) : () => Promise.reject(noController),
  };
}

/** Creates the part that watches the machine's memory. */
function watchMemory(
  { drivers, isSystemdUnit, log }: { drivers: readonly Driver[]; isSystemdUnit: boolean; log: Log },
  onChange: () => void,
): MemoryWatch {
  // An agent that a user has started by hand is not in charge of the machine's memory.
  const guard = isSystemdUnit ? startThrashGuard(log) : undefined;
  return new MemoryWatch({ clock: systemClock, kernel: createKernelMemory(drivers), guard, onChange });
}

/** Returns those of `inheritedVariables` that are set. */
function inheritedEnvironment(): Record<string, string> {
  const environment: Record<string, string> = {};
  for (const name of inheritedVariables) {
    const value = process.env[name];
    if (value !== undefined) environment[name] = value;
  }
  return environment;
}

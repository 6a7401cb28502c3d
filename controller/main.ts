#!/usr/bin/env node
// photoncloud-controller: reads the settings, opens the ports and starts all parts.
import { hostname } from 'node:os';
import { join } from 'node:path';
import { Kills } from '#loop/kills.ts';
import { systemClock, systemTrustedTime } from '#platform/time/clock.ts';
import { continueAfterExceptions } from '#platform/exceptions.ts';
import { bootFile } from '#platform/system/boot-file.ts';
import { readBootId } from '#platform/system/machine-id.ts';
import { diskFiles } from '#platform/system/files.ts';
import { StateFiles } from '#platform/system/state-files.ts';
import { createWatchdog } from '#platform/system/systemd.ts';
import { createLog } from '#platform/log.ts';
import { runMain } from '#platform/program/main.ts';
import type { Log, Timer } from '#platform/ports.ts';
import { systemRandom } from '#platform/random.ts';
import { RegistryClient } from '#registry/client.ts';
import { createRegistry, serveHealth } from '#platform/net/health-server.ts';
import { CaDirectory } from '#pki/ca/ca-directory.ts';
import { readPassphrase } from '#pki/ca/passphrase.ts';
import { auditKey, openAuditChain } from '#store/audit/chain.ts';
import { startChainWitness } from '#store/audit/chain-witness.ts';
import { machineAnswers } from '#platform/net/machine-answers.ts';
import { reachAgent } from '#api/agent-client.ts';
import { findAgent } from '#api/find-agent.ts';
import type { NodeNetwork } from '#controller/nodes/address-checks.ts';
import { Alerts } from './alerts/alerts.ts';
import { sendAlert } from './alerts/send.ts';
import { addressesOf } from '#controller/api/http/tls-listener.ts';
import type { ApiOutcome } from './api/machine-callers.ts';
import { workerArgument } from './api/users/parser/protocol.ts';
import { type Api, type ApiOptions, createApi } from './api/server.ts';
import { type ControllerSettings, readSettings } from '#controller/config/config.ts';
import {
  type Controller,
  createController,
  type ControllerConfig,
  type ControllerObserver,
  type ControllerPorts,
} from './controller.ts';
import { EventCopier } from './events/event-copier.ts';
import { EventLog } from './events/event-log.ts';
import { clusterTargetOf, dataPlaces } from '#plan/install/recovery/cluster-backups.ts';
import { backupStepsOf, basisIn, startBackups } from '#controller/install/cluster-backups.ts';
import { DnsCertificates } from './ingress/dns-certificates.ts';
import { createControllerMetrics } from './metrics.ts';
import { startMaintenanceWindow } from './reboots/maintenance-window.ts';
import { Deployments } from './stacks/deployments.ts';
import { Disposables } from './stacks/disposables.ts';
import { Follower } from './stacks/follower.ts';
import { keylessContexts } from './stacks/keyless-context.ts';
import { Recreator } from './stacks/recreator.ts';
import { openOwnStore } from './store/connect.ts';
import { backupArgument, runBackupWorker } from '#controller/store/backup-worker.ts';
import { whenAborted } from '#platform/promises.ts';
import type { ProblemFacts } from '#plan/explain/findings/facts.ts';
import { imageSourcesFor } from '#plan/images/sources.ts';
import { withoutUndefined } from '#model/core/json.ts';
import { keepTrustedTime } from '#platform/time/trusted-time.ts';

const dayMs = 86_400_000;
const name = 'photoncloud-controller';

// The controller starts this program again for its child processes: the parser of users' input, and the store's backup.
if (process.argv[2] === workerArgument && process.send) await import('./api/users/parser/main.ts');
else if (process.argv[2] === backupArgument) await runMain({ name, run: runBackupWorker, graceMs: 0 });
else await runMain({ name, run });

/** Runs a controller until the signal fires. */
async function run(signal: AbortSignal): Promise<void> {
  const settings = await readSettings(process.argv.slice(2));
  if (!settings) return;
  const log = createLog({ name: 'controller', ...settings.log, fields: { cluster: settings.cluster.cluster_id } });
  const registry = createRegistry();
  const metrics = createControllerMetrics(registry);
  const timeKeeper = await keepTime(settings, log);
  const shared = await openSharedParts(settings, log);

  // The API and the controller need each other. Until the controller exists, the API knows nothing of the cluster.
  const started: { controller?: Controller } = {};
  const api = await startApi(settings, shared, () => started.controller, metrics.onCertificate);
  const ports = createPorts(settings, shared, api);
  const controller = await startController(settings, { ...ports, inspector: shared.inspector }, api, metrics.observer);
  started.controller = controller;
  metrics.watch(controller);

  const health = await serveHealth({
    listen: settings.health.listen,
    registry,
    log,
    unhealthy: () => undefined,
    unready: () => controller.unready(),
  });
  const backups = startClusterBackups(settings, shared, api, controller);
  const leaderPorts = createLeaderPorts(settings, ports, controller);
  const inspect = () => shared.inspector.state();
  const alerts = new Alerts({ ...leaderPorts, inspect, send: sendAlert });
  const maintenanceWindow = startMaintenanceWindow({
    ...leaderPorts,
    inspect,
    snapshot: () => controller.snapshot(),
    voters: () => shared.inspector.voters(),
  });
  const stacks = startStackWork(leaderPorts, api, controller);
  const dnsCertificates =
    api && new DnsCertificates({ ...leaderPorts, vault: api.vault, tables: () => knownTables(controller) });
  const { eventLog } = shared;
  const eventCopier = eventLog && new EventCopier({ ...leaderPorts, inspect, eventLog, mirror: controller.mirror });

  continueAfterExceptions(log);
  log.info(
    { endpoints: shared.endpoints(), leaf_days: settings.api?.leaf_days, signs: api !== undefined },
    'started; reading the store',
  );
  await whenAborted(signal);

  log.info({}, 'stopping: finishing open requests and writes');
  timeKeeper?.cancel();
  await shared.kills.close();
  backups?.close();
  maintenanceWindow.cancel();
  await stacks.close();
  await dnsCertificates?.close();
  await alerts.close();
  await api?.close();
  await controller.close();
  await eventCopier?.close();
  await eventLog?.close();
  await shared.users.close();
  shared.chainWitness.close();
  await shared.audit.close();
  await health.close();
  shared.leaseThread.close();
  await shared.store.close();
  shared.authorities?.close();
}

type SharedParts = Awaited<ReturnType<typeof openSharedParts>>;
type Ports = ReturnType<typeof createPorts>;
type LeaderPorts = ReturnType<typeof createLeaderPorts>;

/** Opens what the API and the controller both use: the CA, the store, the audit log, and the files of `state_dir`. */
async function openSharedParts(settings: ControllerSettings, log: Log) {
  const authorities = await openConfiguredCa(settings, log);
  const directory = settings.state_dir ?? settings.api?.ca_dir;
  const connection = openOwnStore(settings.cluster, { authorities, directory, log });

  // The audit key is read early, so that a wrong path stops the program before any part starts.
  const files = new StateFiles(diskFiles, log, () => systemClock.now());
  const chainOptions = {
    store: connection.store,
    clusterId: settings.cluster.cluster_id,
    clock: systemClock,
    name: `controller ${hostname()}`,
    key: await auditKey(stateFile(settings, 'audit', 'key'), files),
  };
  const audit = openAuditChain(chainOptions);
  const chainWitness = startChainWitness(audit, chainOptions);

  const eventLog = openEventLog(settings, log);
  const kills = await loadKills(settings, log);
  return { ...connection, audit, authorities, chainWitness, eventLog, kills, log };
}

/** Returns the interfaces to the outside for the controller and for the background work of the leader. */
function createPorts(settings: ControllerSettings, shared: SharedParts, api: Api | undefined) {
  const { audit, kills, leaseThread, log, store, users } = shared;
  return {
    store,
    clock: systemClock,
    random: systemRandom,
    log,
    files: diskFiles,
    network: networkOf(settings, shared),
    audit,
    users,
    kills,
    leaseThread,
    runWithin: leaseThread.runWithin,
    vault: api?.vault,
  };
}

/** Adds to the ports what background work asks the controller: whether it leads, and the cluster's problems. */
function createLeaderPorts({ cluster }: ControllerSettings, ports: Ports, controller: Controller) {
  return {
    ...ports,
    clusterId: cluster.cluster_id,
    lead: () => controller.lead(),
    findProblems: (facts: ProblemFacts) => controller.findProblems(facts),
  };
}

/** Starts the controller itself, which joins the election and reconciles the cluster while it leads. */
function startController(
  settings: ControllerSettings,
  ports: ControllerPorts,
  api: Api | undefined,
  observer: ControllerObserver,
): Promise<Controller> {
  const config = withoutUndefined<ControllerConfig>({
    clusterId: settings.cluster.cluster_id,
    name: `${hostname()}:${process.pid}`,
    leaseS: settings.election.lease_s,
    observer,
    onTrust: (refusal) => api?.noteTrust(refusal),
    onFrozen: (records) => api?.noteFrozen(records),
    identityFile: stateFile(settings, 'controller', 'json'),
  });
  const watchdog = createWatchdog(systemClock, ports.log);
  return createController(
    { ...ports, repositories: api?.repositories, registries: new RegistryClient(), watchdog },
    config,
  );
}

/**
 * Starts the leader's work on stacks: it carries out deployments. With an API, it also follows git repositories,
 * manages disposable clones, and recreates lost files and images.
 */
function startStackWork(ports: LeaderPorts, api: Api | undefined, controller: Controller): { close(): Promise<void> } {
  const keyless = keylessContexts(ports);
  const { contextOf } = api ?? keyless;
  const deployments = new Deployments({ ...ports, mirror: controller.mirror, contextOf });
  const follower = api && new Follower({ ...ports, contextOf: api.contextOf });
  const disposables = api && new Disposables({ ...ports, contextOf: api.contextOf });
  const recreator = api && new Recreator({ ...ports, contextOf: api.contextOf, tables: () => knownTables(controller) });

  return {
    close: async () => {
      await follower?.close();
      await disposables?.close();
      await deployments.close();
      keyless.close();
      await recreator?.close();
    },
  };
}

/** Returns the cluster's records, or undefined unless the controller has read all of them from a trusted store. */
function knownTables(controller: Controller | undefined): Controller['tables'] | undefined {
  return controller?.knowsCluster() ? controller.tables : undefined;
}

async function keepTime(settings: ControllerSettings, log: Log): Promise<Timer | undefined> {
  const path = stateFile(settings, 'time', 'json');
  if (path === undefined) return undefined;
  return keepTrustedTime(systemTrustedTime, path, { clock: systemClock, files: diskFiles, log });
}

async function loadKills(settings: ControllerSettings, log: Log): Promise<Kills> {
  const path = stateFile(settings, 'kills', 'txt');
  return Kills.load({ clock: systemClock, log }, path === undefined ? undefined : bootFile(path, await readBootId()));
}

function openEventLog(settings: ControllerSettings, log: Log): EventLog | undefined {
  const path = stateFile(settings, 'events', 'db');
  return path === undefined
    ? undefined
    : new EventLog({ path, clusterId: settings.cluster.cluster_id, clock: systemClock, log });
}

/** Returns the path of one of this cluster's files in `state_dir`, or undefined without that setting. */
function stateFile(
  { cluster, state_dir: dir }: ControllerSettings,
  name: string,
  extension: string,
): string | undefined {
  return dir === undefined ? undefined : join(dir, `${name}-${cluster.cluster_id}.${extension}`);
}

/** Returns what the controller needs to verify the addresses of nodes. */
function networkOf({ api, cluster }: ControllerSettings, { store, endpoints }: SharedParts): NodeNetwork {
  return {
    storeEndpoints: () => [...endpoints(), ...(api?.store_endpoints ?? [])],
    ownAddresses: addressesOf,
    machineAnswers,
    reachAgent: async (nodeId, address) =>
      reachAgent({
        ...(await findAgent({ store, clusterId: cluster.cluster_id }, nodeId, systemClock.now())),
        ...address,
      }),
  };
}

/** Starts the daily backups of the cluster itself. Returns undefined if this controller cannot make them. */
function startClusterBackups(
  settings: ControllerSettings,
  { authorities, log, store }: SharedParts,
  api: Api | undefined,
  controller: Controller,
): { close(): void } | undefined {
  if (!api || !authorities) return undefined;
  const steps = backupStepsOf(settings, { store, log, vault: api.vault });
  if (!steps) return undefined;

  return startBackups({
    ...steps,
    clock: systemClock,
    files: diskFiles,
    log,
    clusterId: settings.cluster.cluster_id,
    basis: () => (controller.knowsCluster() ? basisIn(controller.tables, authorities.caIds(), settings) : undefined),
    target: () => (controller.leads() ? clusterTargetOf(controller.tables, settings.backup?.target) : undefined),
    places: () => dataPlaces(controller.tables),
    onStatus: (status) => api.noteBackup(status),
  });
}

/** Opens the directory of the CA. Warns, and returns undefined, if none is configured. */
async function openConfiguredCa({ api, cluster }: ControllerSettings, log: Log): Promise<CaDirectory | undefined> {
  if (!api) {
    log.warn(
      {},
      'no CA is configured: this controller admits no machines and signs no certificates. To change that, set --ca-dir',
    );
    return undefined;
  }
  const passphrase = await readPassphrase(process.env, api.passphrase_file);
  return CaDirectory.open({ caDir: api.ca_dir, clusterId: cluster.cluster_id, clock: systemClock, log, passphrase });
}

/** Starts the API for machines and users. Returns undefined without a CA. */
async function startApi(
  { api, cluster }: ControllerSettings,
  shared: SharedParts,
  getController: () => Controller | undefined,
  onOutcome: (outcome: ApiOutcome) => void,
): Promise<Api | undefined> {
  const { audit, authorities, endpoints, eventLog, inspector, kills, leaseThread, log, store, storeUsers } = shared;
  if (!api || !authorities) return undefined;

  const options: ApiOptions = {
    store,
    audit,
    authorities,
    eventLog,
    inspector,
    storeUsers,
    kills,
    leaseThread,
    runWithin: leaseThread.runWithin,
    clock: systemClock,
    random: systemRandom,
    log: log.child({ part: 'api' }),
    clusterId: cluster.cluster_id,
    listen: api.listen,
    names: api.names,
    endpoints: () => endpointsForAgents(endpoints(), api.store_endpoints),
    members: endpoints,
    leafLifetimeMs: api.leaf_days * dayMs,
    neededImages: (images) => getController()?.neededImages(images),
    imageSources: (image, receiver) => {
      const tables = knownTables(getController());
      return tables && imageSourcesFor(tables, image, receiver);
    },
    onOutcome,
  };
  return createApi(options);
}

/**
 * Returns the endpoints at which agents reach the store: the configured ones, or else those that this controller uses.
 * If the store has TLS, they use https, whatever the configuration says.
 */
function endpointsForAgents(own: readonly string[], configured: readonly string[] | undefined): readonly string[] {
  if (!configured) return own;
  const hasTls = own.every((endpoint) => endpoint.startsWith('https:'));
  return hasTls ? configured.map((endpoint) => endpoint.replace(/^http:/, 'https:')) : configured;
}

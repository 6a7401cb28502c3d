#!/usr/bin/env node
// photoncloud-controller: reads the settings, opens the ports and starts all parts.
import { hostname } from 'node:os';
import { join } from 'node:path';
import { Kills } from '#loop/kills.ts';
import { systemClock } from '#platform/time/clock.ts';
import { continueAfterExceptions } from '#platform/exceptions.ts';
import { bootFile } from '#platform/system/boot-file.ts';
import { readBootId } from '#platform/system/machine-id.ts';
import { diskFiles } from '#platform/system/files.ts';
import { StateFiles } from '#platform/system/state-files.ts';
import { createWatchdog } from '#platform/system/systemd.ts';
import { createLog } from '#platform/log.ts';
import { runMain } from '#platform/program/main.ts';
import type { Log } from '#platform/ports.ts';
import { systemRandom } from '#platform/random.ts';
import { RegistryClient } from '#registry/client.ts';
import { createRegistry, serveHealth } from '#platform/net/health-server.ts';
import { asPhotonError } from '#model/core/errors.ts';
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
import { type Controller, createController } from './controller.ts';
import { EventCopier } from './events/event-copier.ts';
import { EventLog } from './events/event-log.ts';
import { clusterTargetOf, dataPlaces } from '#plan/install/recovery/cluster-backups.ts';
import { backupStepsOf, basisIn, startBackups } from '#controller/install/cluster-backups.ts';
import { createControllerMetrics } from './metrics.ts';
import { Deployments } from './stacks/deployments.ts';
import { Follower } from './stacks/follower.ts';
import { keylessContexts } from './stacks/keyless-context.ts';
import { Recreator } from './stacks/recreator.ts';
import { openOwnStore } from './store/connect.ts';
import { backupArgument, runBackupWorker } from '#controller/store/backup-worker.ts';
import { whenAborted } from '#platform/promises.ts';
import type { ProblemFacts } from '#plan/explain/findings/facts.ts';
import { imageSourcesFor } from '#plan/images/sources.ts';

const dayMs = 86_400_000;

if (process.argv[2] === workerArgument && process.send) await import('./api/users/parser/main.ts');
else if (process.argv[2] === backupArgument)
  await runMain({ name: 'photoncloud-controller', run: runBackupWorker, graceMs: 0 });
else
  await runMain({
    name: 'photoncloud-controller',
    run: async (signal) => {
      const settings = await readSettings(process.argv.slice(2));
      if (settings) await serve(settings, signal);
    },
  });

async function serve(settings: ControllerSettings, signal: AbortSignal): Promise<void> {
  const { cluster } = settings;
  const log = createLog({ name: 'controller', ...settings.log, fields: { cluster: cluster.cluster_id } });
  const authorities = await openConfiguredCa(settings, log);
  const directory = settings.state_dir ?? settings.api?.ca_dir;
  const { store, endpoints, inspector, leaseThread, users } = openOwnStore(cluster, { authorities, directory, log });
  const registry = createRegistry();
  const metrics = createControllerMetrics(registry);
  // The audit key is read first, so that a wrong path stops the program before any part starts.
  const chain = {
    store,
    clusterId: cluster.cluster_id,
    clock: systemClock,
    name: `controller ${hostname()}`,
    key: await auditKey(stateFile(settings, 'audit', 'key'), new StateFiles(diskFiles, log, () => systemClock.now())),
  };
  const audit = openAuditChain(chain);
  const chainWitness = startChainWitness(audit, chain);
  const running: { controller?: Controller } = {};
  const neededImages: ApiOptions['neededImages'] = (images) => running.controller?.neededImages(images);
  const imageSources: ApiOptions['imageSources'] = (image, receiver) =>
    running.controller?.knowsCluster() ? imageSourcesFor(running.controller.tables, image, receiver) : undefined;
  const eventLog = openEventLog(settings, log);
  const kills = await loadKills(settings, log);
  const forSlowInput = { kills, leaseThread, runWithin: leaseThread.runWithin };
  const ofApi = { ...forSlowInput, eventLog, store, log, audit, endpoints, inspector, neededImages, imageSources };
  const api = authorities && (await startApi(settings, { ...ofApi, authorities }, metrics.onCertificate));
  const identityFile = stateFile(settings, 'controller', 'json');
  const network = networkOf(settings, { store, endpoints });
  const ports = {
    store,
    clock: systemClock,
    random: systemRandom,
    log,
    files: diskFiles,
    network,
    audit,
    users,
    ...forSlowInput,
    findProblems: (facts: ProblemFacts) => controller.findProblems(facts),
    vault: api?.vault,
  };
  const controller: Controller = await createController(
    {
      ...ports,
      inspector,
      repositories: api?.repositories,
      registries: new RegistryClient(),
      watchdog: createWatchdog(systemClock, log),
    },
    {
      clusterId: cluster.cluster_id,
      name: `${hostname()}:${process.pid}`,
      leaseS: settings.election.lease_s,
      observer: metrics.observer,
      onTrust: (refusal) => api?.noteTrust(refusal),
      onFrozen: (records) => api?.noteFrozen(records),
      ...(identityFile !== undefined && { identityFile }),
    },
  );
  running.controller = controller;
  metrics.watch(controller);
  const health = await serveHealth({
    listen: settings.health.listen,
    registry,
    log,
    unhealthy: () => undefined,
    unready: () => controller.unready(),
  });
  const backups = api && backUpDaily(settings, { api, authorities, controller, log, store });
  const ofAlerts = { lead: () => controller.lead(), inspect: () => inspector.state(), send: sendAlert };
  const alerts = new Alerts({ ...ports, ...ofAlerts, clusterId: cluster.cluster_id });
  const ofStacks = { ...ports, lead: ofAlerts.lead, clusterId: cluster.cluster_id };
  const keyless = keylessContexts(ofStacks);
  const { contextOf } = api ?? keyless;
  const deployments = new Deployments({ ...ofStacks, mirror: controller.mirror, contextOf });
  const follower = api && new Follower({ ...ofStacks, contextOf: api.contextOf });
  const knownTables = () => (controller.knowsCluster() ? controller.tables : undefined);
  const recreator = api && new Recreator({ ...ofStacks, contextOf: api.contextOf, tables: knownTables });
  const copier =
    eventLog &&
    new EventCopier({ ...ports, ...ofAlerts, eventLog, mirror: controller.mirror, clusterId: cluster.cluster_id });
  continueAfterExceptions(log);
  log.info(
    { endpoints: endpoints(), leaf_days: settings.api?.leaf_days, signs: api !== undefined },
    'started; reading the store',
  );
  await whenAborted(signal);
  log.info({}, 'stopping: finishing open requests and writes');
  await kills.close();
  backups?.close();
  await follower?.close();
  await deployments.close();
  keyless.close();
  await recreator?.close();
  await alerts.close();
  await api?.close();
  await controller.close();
  await copier?.close();
  await eventLog?.close();
  await users.close();
  chainWitness.close();
  await audit.close();
  await health.close();
  leaseThread.close();
  await store.close();
  authorities?.close();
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

function stateFile(
  { cluster, state_dir: dir }: ControllerSettings,
  name: string,
  extension: string,
): string | undefined {
  return dir === undefined ? undefined : join(dir, `${name}-${cluster.cluster_id}.${extension}`);
}

function networkOf(
  { api, cluster }: ControllerSettings,
  { store, endpoints }: Pick<ApiParts, 'store' | 'endpoints'>,
): NodeNetwork {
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

function backUpDaily(
  settings: ControllerSettings,
  {
    api,
    authorities,
    controller,
    log,
    store,
  }: Pick<ApiParts, 'store'> & { api: Api; authorities: CaDirectory; controller: Controller; log: Log },
): { close(): void } | undefined {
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

interface ApiParts
  extends Pick<
    ApiOptions,
    | 'store'
    | 'audit'
    | 'authorities'
    | 'endpoints'
    | 'eventLog'
    | 'inspector'
    | 'neededImages'
    | 'imageSources'
    | 'kills'
    | 'leaseThread'
    | 'runWithin'
  > {
  log: Log;
}

async function startApi(
  { api, cluster }: ControllerSettings,
  { log, endpoints, ...parts }: ApiParts,
  onOutcome: (outcome: ApiOutcome) => void,
): Promise<Api | undefined> {
  if (!api) return undefined;
  // Never sends agents to http if the store has TLS, whatever `store_endpoints` says.
  const reached = (): readonly string[] => {
    const isSecure = endpoints().every((endpoint) => endpoint.startsWith('https:'));
    return (
      api.store_endpoints?.map((endpoint) => (isSecure ? endpoint.replace(/^http:/, 'https:') : endpoint)) ??
      endpoints()
    );
  };
  const served = createApi({
    ...parts,
    clock: systemClock,
    random: systemRandom,
    log: log.child({ part: 'api' }),
    clusterId: cluster.cluster_id,
    listen: api.listen,
    names: api.names,
    endpoints: reached,
    members: endpoints,
    leafLifetimeMs: api.leaf_days * dayMs,
    onOutcome,
  });
  return served.catch((error: unknown) => {
    if (asPhotonError(error).code !== 'certificate_invalid') throw error;
    // Running apps need a controller more than they need new certificates.
    log.error(
      { err: error },
      'could not start the API: this controller admits no machines and signs no certificates. Rotate the CA, then restart this controller',
    );
    return undefined;
  });
}

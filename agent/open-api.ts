// Creates the parts of the agent that need a controller: the API for users, images, builds and the log forwarder.
import { systemClock } from '#platform/time/clock.ts';
import type { StateFiles } from '#platform/system/state-files.ts';
import { systemRandom } from '#platform/random.ts';
import { askAddresses, askImageSources, askLogin, reportPush, reportVolume, sendLogBatch } from '#api/signer-client.ts';
import { type AgentConfig, pathsOf } from '#agent/config/config.ts';
import type { Driver } from '#agent/core/driver.ts';
import { type Engines, storeOf } from '#agent/core/engines.ts';
import { NodeLogs } from './api/sources.ts';
import { type AgentApi, type AgentApiOptions, openAgentApi } from './api/server.ts';
import { type DebugParts, openDebug } from '#agent/apps/debug/index.ts';
import { Repositories } from './git/repositories.ts';
import type { BuildQueue } from './images/build-queue.ts';
import { findBuildLogin, StackBuilds } from './images/stack-builds.ts';
import { findUpload } from './images/uploaded-files.ts';
import { readPlatform } from './nodes/platform.ts';
import { stackBuildLimits } from '#plan/images/stack-builds.ts';
import { PushedImages } from './images/pushed-images.ts';
import { SavedImages } from './images/saved-images.ts';
import { ImageTransfers } from './images/transfers.ts';
import type { MachineFacts } from '#agent/core/interfaces.ts';
import type { LoopInterfaces } from '#agent/loops/interfaces.ts';
import { LogForwarder } from './logs/forwarder.ts';
import type { LogFiles } from './processes/log-file.ts';
import { adminSocket, createSidecarAdmin } from '#agent/network/sidecars/sidecar.ts';
import { Archives } from '#agent/volumes/archives.ts';
import { DirectorySizes } from '#agent/explain/usage/directory-sizes.ts';
import { engineDiskOf } from '#agent/explain/usage/measure.ts';
import { HistoryFile } from '#agent/explain/usage/history-file.ts';
import type { UsageMeter } from '#agent/explain/usage/meter.ts';
import { HistoryRecorder } from '#agent/explain/usage/recorder.ts';
import { NodeVolumes } from '#agent/explain/usage/volumes.ts';
import type { Kills } from '#loop/kills.ts';

/** What the API shares with the rest of the agent. */
interface ApiParts extends DebugParts, Pick<AgentApiOptions, 'credentials' | 'store'> {
  usage: UsageMeter;
  engines: Engines;
  facts: MachineFacts;
  files: StateFiles;
  kills: Kills;
  outputs: LogFiles;
  queue: BuildQueue;
}

/** The parts that `openApi` creates. Without the API, there are only those for images. */
export interface OpenedApi
  extends Pick<
    LoopInterfaces,
    'apiPort' | 'forwarder' | 'keepLogs' | 'recordHistory' | 'transfers' | 'tunnels' | 'useEnforcement' | 'volumes'
  > {
  pushed: PushedImages;
  saved: SavedImages | undefined;
  api?: AgentApi;
  logs?: NodeLogs;
}

/** Opens the API for users. If it is turned off or cannot listen, the agent runs without it. */
export async function openApi(config: AgentConfig, parts: ApiParts): Promise<OpenedApi> {
  const { asking, credentials, drivers, engines, log, outputs, policy, store, usage } = parts;
  const clock = systemClock;
  const paths = pathsOf(config.data_dir);

  // Even without the API, the node keeps pushed images, builds images, and gets them from other nodes.
  const images = openImages(config, parts);
  if (!config.agent_api.enabled) return images;

  const logs = new NodeLogs(config, drivers, outputs, { clock, log });
  const volumes = new NodeVolumes({
    clock,
    named: storeOf(engines, 'volumes'),
    sizes: new DirectorySizes(clock),
    report: (volume) => reportVolume(asking, volume),
  });
  const repositories = new Repositories({
    ...asking,
    store,
    directory: paths.git,
    policy: policy.rules,
    makeRoom: (): Promise<void> => builds.removeIdleCaches(),
  });
  const archives = new Archives(paths.archives);
  const { builds, saved } = await openBuilds(config, parts, images.pushed, { archives, repositories });
  const history = new HistoryFile(paths.history, log);

  const options: AgentApiOptions = {
    clock,
    clusterId: asking.clusterId,
    credentials,
    listen: config.agent_api.listen,
    log,
    store,
    policy: policy.rules,
    repositories,
    askLogin: (request) => askLogin(asking, request),
    builds,
    saved,
    archives,
    logs,
    usage,
    history,
    sidecarOf: (service) => createSidecarAdmin(adminSocket(config, paths, service)),
    volumes,
    foreign: featureOf(drivers, 'foreign'),
    externalNetworks: featureOf(drivers, 'externalNetworks'),
    images: images.pushed,
    findOutdated: featureOf(drivers, 'findOutdated'),
    transfers: images.transfers,
    addressesOf: (peers) => askAddresses(asking, { peers }),
    debug: openDebug(parts, (id) => images.pushed.isOpenToAll(id)),
    onOrders: (tools) => {
      volumes.useOrders(tools);
      builds.useOrders(tools);
    },
  };

  try {
    const api = await openAgentApi(options);
    const forwarder = new LogForwarder({
      ...parts,
      clock,
      random: systemRandom,
      paths,
      logs,
      send: (streams) => sendLogBatch(asking, streams),
    });
    return {
      ...images,
      api,
      logs,
      forwarder,
      recordHistory: (recorder) => new HistoryRecorder({ clock, log, file: history, usage, ...recorder }),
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

/** Returns an optional feature of the first driver that has it. */
export function featureOf<Name extends keyof Driver>(drivers: readonly Driver[], name: Name): Driver[Name] | undefined {
  return drivers.find((driver) => driver[name])?.[name];
}

/** Creates the parts that keep pushed images, save built ones, and exchange images with other nodes. */
function openImages(config: AgentConfig, { asking, drivers, log, policy, store }: ApiParts) {
  const engine = featureOf(drivers, 'pushes');
  const pushed = new PushedImages({
    clock: systemClock,
    log,
    store: engine,
    disk: () => engineDiskOf(drivers),
    report: (push) => reportPush(asking, push),
  });
  if (!engine) return { pushed, saved: undefined, transfers: undefined };

  // Builds and transfers save their images separately, so that a slow receiver does not delay a build.
  const { orders } = pathsOf(config.data_dir);
  const saved = new SavedImages(engine, `${orders}/built-image`);
  const transfers = new ImageTransfers({
    ...asking,
    store,
    random: systemRandom,
    policy: policy.rules,
    pushed,
    saved: new SavedImages(engine, `${orders}/sent-image`),
    askSources: (image, receiver) => askImageSources(asking, { image, receiver }),
  });
  return { pushed, saved, transfers };
}

/** Creates the builder of stacks' images, and the part from which callers read a built image. */
async function openBuilds(
  config: AgentConfig,
  parts: ApiParts,
  pushed: PushedImages,
  { archives, repositories }: { archives: Archives; repositories: Repositories },
) {
  const { asking, drivers, facts, log, queue } = parts;
  const paths = pathsOf(config.data_dir);
  const engine = featureOf(drivers, 'pushes');

  const builds = new StackBuilds({
    clock: systemClock,
    log,
    kills: parts.kills,
    directory: paths.builds,
    arch: (await readPlatform()).arch,
    limits: stackBuildLimits(config.builds, facts),
    // Only root can give the files of a build to its users.
    builder: process.getuid?.() === 0 ? featureOf(drivers, 'builder') : undefined,
    queue,
    pushed,
    withCommit: async ({ commit, remote, stack }, signal, use) =>
      remote
        ? repositories.withCommit({ commit, remote, stack }, signal, use)
        : use(await findUpload(archives, stack, commit)),
    loginOf: async (stack, registry, signal) =>
      findBuildLogin(registry, await askLogin(asking, { stack, registry }), signal),
  });
  return { builds, saved: engine && new SavedImages(engine, `${paths.orders}/read-image`) };
}

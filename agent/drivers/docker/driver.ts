// The driver docker: apps as containers of a Docker engine.
import { pathsOf } from '#agent/config/config.ts';
import type { Driver, DriverContext } from '#agent/core/driver.ts';
import { LastKnown } from '#agent/network/firewall/last-known.ts';
import { PullGuard } from '#agent/network/firewall/pull-guard.ts';
import { Archives } from '#agent/volumes/archives.ts';
import { defaultNetworkPool } from '#model/network/defaults.ts';
import { engineSocketOf } from '#model/nodes/container-engines.ts';
import { harmlessFiles } from '#plan/grants/host-access.ts';
import { tableOf } from '#plan/network/firewall/table-names.ts';
import { DebugContainers } from './debug.ts';
import { DockerEngine } from './engine.ts';
import { DockerLogs } from './logs.ts';
import { DockerOldContainers } from './old-containers.ts';
import { DockerStats } from './stats.ts';
import { processesOfContainer, usageOfContainer } from './usage.ts';

/**
 * Opens the driver; undefined if `docker.enabled` is false. Throws `invalid_config` if the pool of networks is invalid.
 */
export function openDockerDriver({ clock, config, files, log }: Omit<DriverContext, 'starter'>): Driver | undefined {
  const { cluster, docker, mesh, node } = config;
  if (!docker.enabled) return undefined;
  const socket = engineSocketOf(docker);
  const common = { clusterId: cluster.cluster_id, nodeId: node.node_id, ...socket, clock, log };
  const hasFilter = mesh.enabled && mesh.packet_filter && process.getuid?.() === 0;
  const pullGuard = hasFilter
    ? new PullGuard(tableOf(cluster.cluster_id, node.node_id), clock, log, docker.engine)
    : undefined;
  pullGuard?.start();
  const engine = new DockerEngine({
    ...common,
    appAddr: '127.0.0.1',
    networkPool: docker.network_pool ?? defaultNetworkPool,
    networkPrefix: docker.network_prefix,
    filesDirectory: pathsOf(config.data_dir).files,
    sharedFiles: [pathsOf(config.data_dir).resolvConf, ...harmlessFiles],
    archives: new Archives(pathsOf(config.data_dir).archives),
    ceiling: config.policy.host_access,
    pools: config.pools,
    pullGuard,
    savedWriters: {
      takenOver: new LastKnown(files, pathsOf(config.data_dir).takenOver, ['project', 'service', 'successor']),
      writers: new LastKnown(files, pathsOf(config.data_dir).secondWriters, ['container', 'service', 'seen_at']),
    },
  });
  const logs = new DockerLogs(common);
  const stats = new DockerStats(socket.socketPath);
  return {
    engine,
    pushes: engine.images,
    findOutdated: (service) => engine.images.findOutdated(service),
    directories: engine.volumes,
    foreign: engine.foreign,
    externalNetworks: engine.externalNetworks,
    oldContainers: new DockerOldContainers({ ...common, secondWriters: engine.secondWriters }),
    oneShots: engine.oneShots,
    ...(!socket.isPodman && { builder: engine.builder }),
    readLogs: (instanceId, query, signal) => logs.read(instanceId, query, signal),
    measure: (units) => Promise.all(units.map((unit) => usageOfContainer(unit, stats))),
    listProcesses: (units) => Promise.all(units.map(processesOfContainer)),
    openDebug: (policy, mayUse) => {
      const containers = new DebugContainers({ ...common, image: docker.debug_image, engine, mayUse, policy });
      void containers.clean();
      return (service, instanceId) => containers.find(service, instanceId);
    },
    storageDirectories: () => engine.storage.directories(),
  };
}

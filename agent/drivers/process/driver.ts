// The driver process: apps as detached processes of this machine.
import type { Driver, DriverContext } from '#agent/drivers/driver.ts';
import { appProcessPrefix } from '#model/unit-names.ts';
import { findProcess } from './debug.ts';
import { createProcessEngine } from './engine.ts';
import { usageOfProcesses } from './usage.ts';

/** If `process.enabled` is false it has no engine. Its processes may still run then, and people can inspect them. */
export function openProcessDriver({ config, files, logFiles, starter }: Omit<DriverContext, 'clock' | 'log'>): Driver {
  const ids = { clusterId: config.cluster.cluster_id, nodeId: config.node.node_id };
  const options = { ...ids, dataDir: config.data_dir, starter, files, ceiling: config.policy.host_access };
  return {
    engine: config.process.enabled ? createProcessEngine(options) : undefined,
    readLogs: (instanceId, query, signal) => logFiles.read(appProcessPrefix + instanceId, query, signal),
    measure: usageOfProcesses,
    openDebug: () => (service, instanceId) => findProcess(starter, service, instanceId),
  };
}

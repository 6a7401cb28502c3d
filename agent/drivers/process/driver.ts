// The driver process: apps as processes of this machine, and units of systemd that it already has.
import type { Driver, DriverContext } from '#agent/core/driver.ts';
import { readJournal } from '#agent/processes/journal.ts';
import { PhotonError } from '#model/core/errors.ts';
import { appProcessPrefix } from '#model/apps/unit-names.ts';
import { findProcess } from './debug.ts';
import { ProcessEngine } from './engine.ts';
import { ExistingUnits } from './existing-units.ts';
import { listProcesses, usageOfProcesses } from './usage.ts';

/**
 * Opens the driver. If `process.enabled` is false it has no engine; its processes may still run then, and users can
 * inspect them.
 */
export function openProcessDriver({ clock, config, files, starter }: Omit<DriverContext, 'log'>): Driver {
  const ids = { clusterId: config.cluster.cluster_id, nodeId: config.node.node_id };
  const options = { ...ids, dataDir: config.data_dir, starter, files, ceiling: config.policy.host_access };
  const existing = new ExistingUnits({ ...options, clock });
  return {
    engine: config.process.enabled
      ? existing.addTo(new ProcessEngine({ ...options, ownUids: config.process.uid_range }))
      : undefined,
    readLogs: async (instanceId, query, signal) => {
      const source = await existing.journalOf(instanceId);
      return source
        ? readJournal(source, query, clock, signal)
        : starter.readLogs(appProcessPrefix + instanceId, query, signal);
    },
    measure: usageOfProcesses,
    listProcesses,
    openDebug: () => async (service, instanceId) =>
      (await existing.serviceOf(instanceId)) === service
        ? { start: refuseShell }
        : findProcess(starter, service, instanceId),
  };
}

/** Refuses a shell, because the grant for a unit allows no other command. */
function refuseShell(): Promise<never> {
  const next = 'Log in to the node instead';
  return Promise.reject(
    new PhotonError('invalid_argument', 'the instance is an existing unit of systemd, which has no shell', { next }),
  );
}

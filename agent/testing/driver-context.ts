// What the agent gives to its drivers, on real files and processes.
import type { AgentConfig } from '#agent/config/config.ts';
import type { DriverContext } from '#agent/core/driver.ts';
import { LocalStarter } from '#agent/processes/supervisor.ts';
import { silentLog as log } from '#platform/silent-log.ts';
import { diskFiles } from '#platform/system/files.ts';
import { StateFiles } from '#platform/system/state-files.ts';
import { systemClock as clock } from '#platform/time/clock.ts';
import { configOf } from './testbed.ts';

interface Place {
  clusterId: string;
  nodeId: string;
  dataDir: string;
  /** Settings that differ from the defaults. */
  docker?: Partial<AgentConfig['docker']>;
  /** Only on a machine with systemd. */
  startsUnits?: boolean;
}

/** Returns the context of one run of an agent. */
export function driverContextOf({ clusterId, dataDir, docker, nodeId, startsUnits = false }: Place): DriverContext {
  const usual = configOf(nodeId, { data_dir: dataDir });
  const config = {
    ...usual,
    cluster: { ...usual.cluster, cluster_id: clusterId },
    docker: { ...usual.docker, ...docker },
  };
  const files = new StateFiles(diskFiles, log, () => clock.now());
  return { config, clock, log, files, starter: new LocalStarter({ dataDir, clock, files, startsUnits }) };
}

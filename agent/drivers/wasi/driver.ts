// The driver wasi: WebAssembly modules, each run by the machine's wasmer in a process.
// Guarantees: that process is confined and has no network, whatever its user, or it does not start. So a fault of wasmer opens no more
// than the machine's programs and the volumes of the module.
import { realpath } from 'node:fs/promises';
import { join } from 'node:path';
import { pathsOf } from '#agent/config/config.ts';
import type { Driver, DriverContext } from '#agent/core/driver.ts';
import { findProcess } from '#agent/drivers/process/debug.ts';
import { createProcessEngine } from '#agent/drivers/process/engine.ts';
import { usageOfProcesses } from '#agent/drivers/process/usage.ts';
import { defaultPath } from '#agent/processes/launch.ts';
import { LogFiles } from '#agent/processes/log-file.ts';
import { createProcessStarter, type LocalStarter } from '#agent/processes/supervisor.ts';
import { PhotonError } from '#model/core/errors.ts';
import { appProcessPrefix } from '#model/apps/unit-names.ts';
import type { Engine, OpenVolume, ProcessSpec, ProcessStarter } from '#platform/ports.ts';
import { findProgram } from '#platform/system/exec.ts';
import { forModule, launcherCommand } from './launcher.ts';

/** Undefined unless `wasi.enabled` is true. */
export function openWasiDriver({ clock, config, files }: DriverContext): Driver | undefined {
  if (!config.wasi?.enabled) return undefined;
  // In the agent's own directory, the driver process would adopt these processes.
  const dataDir = join(config.data_dir, 'wasi');
  const logs = new LogFiles(pathsOf(dataDir).processes, clock);
  const starter = createProcessStarter({ dataDir, clock, files, logs });
  const ids = { clusterId: config.cluster.cluster_id, nodeId: config.node.node_id };
  const processes = createProcessEngine({ ...ids, dataDir, files, starter: withWasmer(starter), ceiling: config.policy.host_access });
  return {
    engine: moduleEngine(processes, starter),
    readLogs: (instanceId, query, signal) => logs.read(appProcessPrefix + instanceId, query, signal),
    measure: usageOfProcesses,
    openDebug: () => async (service, instanceId) => (await findProcess(starter, service, instanceId)) && { start: refuseShell },
  };
}

/** A shell would run programs of the machine, on a node that may allow only modules. */
function refuseShell(): Promise<never> {
  const next = 'Read its output with photoncloud-ctl logs';
  return Promise.reject(new PhotonError('invalid_argument', 'the instance is a WebAssembly module, which has no shell', { next }));
}

function moduleEngine(processes: Engine, starter: LocalStarter): Engine {
  let hasEndedForgotten = false;
  return {
    driver: 'wasi',
    title: 'the engine for WebAssembly',
    info: () => processes.info(),
    list: async () => {
      if (!hasEndedForgotten) await starter.endForgotten();
      hasEndedForgotten = true;
      return processes.list();
    },
    create: (spec) => {
      const volumes = spec.volumes.map((volume) => ({ ...volume, target: volume.source }));
      return processes.create({ ...spec, command: launcherCommand(spec), args: [], volumes, isConfined: true });
    },
    start: (id) => processes.start(id),
    signal: (id, signal) => processes.signal(id, signal),
    stop: (id, signal, timeoutS) => processes.stop(id, signal, timeoutS),
    remove: (id) => processes.remove(id),
    output: (id) => processes.output(id),
    subscribe: (onChange) => processes.subscribe(onChange),
  };
}

/** Gives each process wasmer, and its variables as the launcher expects them. */
function withWasmer(starter: LocalStarter): ProcessStarter {
  return {
    start: async (spec, secretEnv = {}, volumes = []) => {
      refuseUnconfined(spec);
      const wasmer = await findWasmer();
      const env = { ...forModule(spec.env), PATH: defaultPath, RUNTIME: wasmer.path };
      const confinement = { volumes: spec.confinement?.volumes ?? [], isOffline: true };
      return starter.start({ ...spec, env, confinement }, forModule(secretEnv), [...volumes, wasmer]);
    },
    list: () => starter.list(),
    replace: (spec, handOver) => starter.replace(spec, handOver),
    signal: (name, signal) => starter.signal(name, signal),
    check: (...call) => starter.check(...call),
    stop: (name, signal, timeoutS) => starter.stop(name, signal, timeoutS),
    output: (name) => starter.output(name),
    remove: (name) => starter.remove(name),
    subscribe: (onChange) => starter.subscribe(onChange),
  };
}

function refuseUnconfined({ gid, uid }: ProcessSpec): void {
  if (process.getuid?.() !== 0)
    throw new PhotonError('process_failed', 'could not confine the module: the agent does not run as root', {
      next: 'Run the agent as root, or keep the job off the node with placement',
    });
  if (!uid || !gid)
    throw new PhotonError('process_failed', 'could not confine the module: its user or its group is root', {
      next: "Correct run.user, or process.user in the agent's configuration",
    });
}

/** As a volume, so that it may be installed anywhere. */
async function findWasmer(): Promise<OpenVolume> {
  const found = await findProgram('wasmer');
  if (found === undefined)
    throw new PhotonError('process_failed', 'the node has no program wasmer, which runs WebAssembly modules', {
      next: 'Install wasmer 7 there, for example as /usr/local/bin/wasmer',
    });
  const real = await realpath(found);
  return { path: real, real, held: real, kind: 'file', isReadOnly: true };
}

// The driver wasi: WebAssembly modules, each run by the machine's wasmer in a process.
// Guarantees: only wasmer separates a module from the machine, so a fault of wasmer gives it all that a process of its
// user can do. The copies of its files and variables are only in memory, and are removed with its unit.
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { pathsOf } from '#agent/config/config.ts';
import type { Driver, DriverContext } from '#agent/core/driver.ts';
import { findProcess } from '#agent/drivers/process/debug.ts';
import { ProcessEngine } from '#agent/drivers/process/engine.ts';
import { listProcesses, usageOfProcesses } from '#agent/drivers/process/usage.ts';
import { defaultPath } from '#agent/processes/launch.ts';
import { LogFiles } from '#agent/processes/log-file.ts';
import { LocalStarter } from '#agent/processes/supervisor.ts';
import { commandName } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { appProcessPrefix } from '#model/apps/unit-names.ts';
import type { Engine, ProcessStarter, UnitSpec } from '#platform/ports.ts';
import { findProgram, runProgram } from '#platform/system/exec.ts';
import { forModule, launcherCommand } from './launcher.ts';
import { randomBytes } from 'node:crypto';
import { type Ceiling, withHostPath } from '#agent/grants/host-paths.ts';
import { secretsDirectory } from '#model/secrets/secrets.ts';

/** Opens the driver; undefined unless `wasi.enabled` is true. */
export function openWasiDriver({ clock, config, files }: DriverContext): Driver | undefined {
  if (!config.wasi?.enabled) return undefined;
  // In the agent's own directory, the driver process would adopt these processes.
  const dataDir = join(config.data_dir, 'wasi');
  const logs = new LogFiles(pathsOf(dataDir).processes, clock);
  const starter = new LocalStarter({ dataDir, clock, files, logs });
  const ids = { clusterId: config.cluster.cluster_id, nodeId: config.node.node_id };
  const ceiling = config.policy.host_access;
  const processes = new ProcessEngine({
    ...ids,
    dataDir,
    files,
    ceiling,
    starter: withWasmer(starter),
    checkVolumes: async (spec) => {
      const inodes = await Promise.all(spec.volumes.map((volume) => checkedInodeOf(volume, ceiling)));
      return { ...spec, args: [inodes.join(' ')] };
    },
  });
  return {
    engine: moduleEngine(processes, starter),
    readLogs: (instanceId, query, signal) => logs.read(appProcessPrefix + instanceId, query, signal),
    measure: usageOfProcesses,
    listProcesses,
    openDebug: () => async (service, instanceId) =>
      (await findProcess(starter, service, instanceId)) && { start: refuseShell },
  };
}

/**
 * Checks the path of a volume, which a module may have replaced with a link, and returns its `DEVICE:INODE`. Throws as
 * `withHostPath`.
 */
function checkedInodeOf({ readOnly, source }: UnitSpec['volumes'][number], ceiling: Ceiling): Promise<string> {
  return withHostPath(
    { kind: readOnly ? 'read' : 'write', path: source, field: 'volumes' },
    ceiling,
    async ({ held, isClosed }) => {
      // wasmer resolves the real path of a directory again for each file.
      if (!readOnly && !isClosed)
        throw new PhotonError(
          'process_failed',
          `volumes: other users can replace ${source}, which the module may write to`,
          {
            next: 'Let only root write to the directories above it, or set read_only in run.volumes',
          },
        );
      const { dev, ino } = await stat(held, { bigint: true });
      return `${dev}:${ino}`;
    },
  );
}

/** Refuses a shell: it would run programs of the machine, on a node that may allow only modules. */
function refuseShell(): Promise<never> {
  const next = `Read its output with ${commandName('readLogs').text}`;
  return Promise.reject(
    new PhotonError('invalid_argument', 'the instance is a WebAssembly module, which has no shell', { next }),
  );
}

/** Wraps the engine for processes, so that it runs WebAssembly modules through their launcher. */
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
      return processes.create({ ...spec, command: launcherCommand(spec), args: [], volumes });
    },
    start: (id) => processes.start(id),
    signal: (id, signal) => processes.signal(id, signal),
    stop: (id, signal, timeoutS) => processes.stop(id, signal, timeoutS),
    remove: (id) => processes.remove(id),
    output: (id) => processes.output(id),
    subscribe: (onChange) => processes.subscribe(onChange),
  };
}

/**
 * Wraps a starter so that each process gets the path of wasmer, a directory in memory for copies of its files
 * (`COPIES`), and the module's variables with the launcher's prefix. A restart or a removal deletes that directory.
 */
function withWasmer(starter: LocalStarter): ProcessStarter {
  const removeCopies = async (name: string): Promise<void> => {
    const copies = (await starter.list()).find((observed) => observed.name === name)?.spec.env['COPIES'];
    // Unlike Node.js, rm follows no link that the user of the module swaps in. Without root, it needs the permission
    // to write.
    if (copies !== undefined)
      await runProgram('sh', ['-c', 'rm -rf "$0" 2>/dev/null || { chmod -R u+w "$0"; rm -rf "$0"; }', copies]);
  };
  return {
    start: async (spec, secretEnv = {}) => {
      await removeCopies(spec.name);
      const secrets = 'PHOTONCLOUD_SECRETS' in spec.env && {
        PHOTONCLOUD_SECRETS: secretsDirectory,
        CREDENTIALS_DIRECTORY: secretsDirectory,
      };
      const launcherEnv = {
        PATH: defaultPath,
        RUNTIME: await findWasmer(),
        COPIES: `/dev/shm/photoncloud-module-${randomBytes(16).toString('hex')}`,
      };
      return starter.start(
        { ...spec, env: { ...forModule({ ...spec.env, ...secrets }), ...launcherEnv } },
        forModule(secretEnv),
      );
    },
    list: () => starter.list(),
    replace: (spec, handOver) => starter.replace(spec, handOver),
    signal: (name, signal) => starter.signal(name, signal),
    check: (...call) => starter.check(...call),
    stop: (name, signal, timeoutS) => starter.stop(name, signal, timeoutS),
    output: (name) => starter.output(name),
    remove: async (name) => {
      await removeCopies(name);
      await starter.remove(name);
    },
    subscribe: (onChange) => starter.subscribe(onChange),
  };
}

async function findWasmer(): Promise<string> {
  const found = await findProgram('wasmer');
  if (found === undefined)
    throw new PhotonError('process_failed', 'the node has no program wasmer, which runs WebAssembly modules', {
      next: 'Install wasmer 7 there, for example as /usr/local/bin/wasmer',
    });
  return found;
}

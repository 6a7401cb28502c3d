#!/usr/bin/env node
// photoncloud-agent --config FILE: runs the agent of one node. `join` first gives the machine an identity.
import { existsSync } from 'node:fs';
import { systemClock, systemTrustedTime } from '#platform/time/clock.ts';
import { continueAfterExceptions } from '#platform/exceptions.ts';
import { runTool } from '#platform/system/exec.ts';
import { missingMountOf } from '#platform/system/fstab.ts';
import { diskFiles, makeDirectory } from '#platform/system/files.ts';
import { createLog } from '#platform/log.ts';
import { runMain } from '#platform/program/main.ts';
import { createRegistry, serveHealth } from '#platform/net/health-server.ts';
import { lockDirectory } from '#platform/system/directory-lock.ts';
import { version } from '#platform/version.ts';
import type { Log } from '#platform/ports.ts';
import { PhotonError } from '#model/core/errors.ts';
import { known } from '#ops/store/known.ts';
import { Agent } from '#agent/loops/agent.ts';
import { clean } from './clean.ts';
import { type AgentConfig, pathsOf, readAgentConfig } from '#agent/config/config.ts';
import { tryNetwork } from '#agent/loops/drivers.ts';
import { agentLog } from './api/sources.ts';
import { type Flags, readFlags } from './flags.ts';
import { runUpdateStep } from '#agent/reboots/updater.ts';
import { createUsageMetrics } from '#agent/explain/usage/metrics.ts';
import { restoreWireguard } from '#agent/network/wireguard/wireguard.ts';
import { defaultDataDir } from '#model/nodes/node-files.ts';
import { whenAborted } from '#platform/promises.ts';
import { runJoin, say } from './join-command.ts';
import { type MainInterfaces, openInterfaces } from './open-interfaces.ts';
import { keepTrustedTime } from '#platform/time/trusted-time.ts';

const stopGraceMs = 15_000;

await runMain({ name: 'photoncloud-agent', run });

/** Runs the subcommand that the flags name, or else the agent. `cancelForcedExit` lifts the time limit of a stop. */
async function run(signal: AbortSignal, cancelForcedExit: () => void): Promise<void> {
  const flags = await readFlags(process.argv.slice(2));
  if (!flags) return;
  if (flags.wireguard) return restoreMesh(flags.config, signal);

  const stopped = whenAborted(signal);
  const loading = flags.join ? runJoin(flags.config, flags.join, signal) : readAgentConfig(flags.config);
  const config = await Promise.race([loading, stopped]);
  if (!config) return;

  if (flags.clean) return clean(config, flags.clean, say);
  if (flags.updateOs) return runUpdateStep(config, signal, say);
  if (flags.tryNetwork) {
    const result = await known(() => tryNetwork(config, signal));
    return say(JSON.stringify(result));
  }

  if (!(await awaitDataDir(config, signal))) return;
  const lock = await lockDataDir(config);
  try {
    await serve(config, openLog(config, flags), stopped, cancelForcedExit);
  } finally {
    lock.close();
  }
}

/** Runs the agent until `stopped` resolves. If the agent ends by itself, throws its reason after the cleanup. */
async function serve(
  config: AgentConfig,
  log: Log,
  stopped: Promise<undefined>,
  cancelForcedExit: () => void,
): Promise<void> {
  const timePorts = { clock: systemClock, files: diskFiles, log };
  const timeKeeper = await keepTrustedTime(systemTrustedTime, pathsOf(config.data_dir).time, timePorts);
  const interfaces = await openInterfaces(config, log);
  const registry = createRegistry();
  createUsageMetrics(registry, () => interfaces.usage.sample());
  const agent = new Agent(interfaces, config, registry);
  const health = await serveHealth({
    listen: config.health.listen,
    registry,
    log,
    unhealthy: () => agent.unhealthy(),
    unready: () => agent.unready(),
  });

  await agent.start();
  interfaces.controllers?.follow(interfaces.store, config.cluster.cluster_id, interfaces);
  continueAfterExceptions(log);
  log.info({ endpoints: config.cluster.endpoints, version }, 'started; reading the store');

  const fatalError = await Promise.race([agent.ended, stopped]);
  if (!fatalError && (await isMachineStopping())) {
    log.info({}, 'the machine shuts down; draining and stopping its apps');
    // The drain may be long. TimeoutStopSec of the systemd unit limits it.
    cancelForcedExit();
    await Promise.race([agent.shutDown(), agent.ended]);
  } else {
    log.info({}, 'stopping; apps on this node continue to run');
  }

  timeKeeper.cancel();
  await agent.stop(stopGraceMs);
  await health.close();
  await closeInterfaces(interfaces);
  if (fatalError) throw fatalError;
}

async function closeInterfaces({ api, controllers, leaseThread, logs, store }: MainInterfaces): Promise<void> {
  await api?.close();
  logs?.close();
  await controllers?.close();
  leaseThread.close();
  await store.close();
}

/** Creates the agent's log. If the agent serves its API, the log also goes to a file, from which the API reads it. */
function openLog(config: AgentConfig, flags: Flags): Log {
  const options = {
    name: 'photoncloud-agent',
    format: flags.logFormat ?? config.log.format,
    level: flags.logLevel ?? config.log.level,
    fields: { cluster: config.cluster.cluster_id, node: config.node.node_id },
  };
  const servesApi = config.agent_api.enabled && config.controller !== undefined;
  if (!servesApi) return createLog(options);

  const { processes } = pathsOf(config.data_dir);
  makeDirectory(processes);
  return createLog({ ...options, copy: `${processes}/${agentLog}.log` });
}

/** Locks the data directory: two agents would start and stop the same apps. Throws `conflict` if another one runs. */
async function lockDataDir({ data_dir: path }: Pick<AgentConfig, 'data_dir'>): Promise<{ close(): void }> {
  makeDirectory(path);
  // The apps need their agent even if its disk is full or read-only.
  const lock = await lockDirectory(path, 'agent.socket').catch(() => ({ close: () => undefined }));
  if (lock) return lock;
  throw new PhotonError('conflict', 'could not start: another agent uses this data_dir', {
    where: path,
    next: 'Stop that agent, or set another data_dir',
  });
}

/** Restores the WireGuard mesh. The first machine has no configuration until its store runs. */
async function restoreMesh(file: string, signal: AbortSignal): Promise<void> {
  const config = existsSync(file) ? await readAgentConfig(file) : { data_dir: defaultDataDir };
  if (await awaitDataDir(config, signal)) await restoreWireguard(config.data_dir, systemClock.now());
}

/**
 * Waits until the disk of the data directory is mounted: until then, the directory looks like that of a new node.
 * Returns false if the signal fires first.
 */
async function awaitDataDir({ data_dir: path }: Pick<AgentConfig, 'data_dir'>, signal: AbortSignal): Promise<boolean> {
  for (let isFirst = true; !signal.aborted; isFirst = false) {
    const point = await missingMountOf(path);
    if (point === undefined) return true;
    if (isFirst) process.stderr.write(`photoncloud-agent: waiting for data_dir ${path}: ${point} is not mounted\n`);
    await systemClock.sleep(1000);
  }
  return false;
}

async function isMachineStopping(): Promise<boolean> {
  const answer = await runTool('systemctl', ['is-system-running']).catch(() => undefined);
  return answer?.out.trim() === 'stopping';
}

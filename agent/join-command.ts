// `photoncloud-agent join`: gives the machine an identity, and starts its agent.
import { existsSync } from 'node:fs';
import { runProgram } from '#platform/system/exec.ts';
import { systemClock } from '#platform/time/clock.ts';
import { diskFiles } from '#platform/system/files.ts';
import { StateFiles } from '#platform/system/state-files.ts';
import { currentRelease, linkRelease, ownRelease, startUnit, unitFileOf } from '#platform/system/release.ts';
import { hasSystemd } from '#platform/system/systemd.ts';
import { systemRandom } from '#platform/random.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { type AgentConfig, defaultConfigFile, pathsOf, readAgentConfig } from '#agent/config/config.ts';
import { checkWireguard, machineFacts, outwardAddress, refuseUnfitLxc } from '#agent/nodes/machine-info.ts';
import { findParts } from './join/initial-config.ts';
import type { Flags } from './flags.ts';
import { hasJoined } from '#agent/certificates/node-certificate.ts';
import { joinCluster } from './join/join.ts';
import { runsAlready } from './join/already-running.ts';
import { findCutOff, readWireguardState } from '#platform/system/wireguard.ts';
import { dockerProxy, installPaths, wireguardUnit } from '#model/install/installation.ts';

type JoinFlags = NonNullable<Flags['join']>;

/** Prints a line to the operator's terminal. A running agent writes to its log instead. */
export function say(text: string): void {
  process.stdout.write(`${text}\n`);
}

/**
 * Joins the cluster, and starts the agent's systemd unit if that is possible. Returns the configuration if this process
 * must run the agent itself, and otherwise undefined.
 */
export async function runJoin(file: string, join: JoinFlags, signal: AbortSignal): Promise<AgentConfig | undefined> {
  // All users of this machine can see the command line of a running process: remove the token from it.
  process.title = `photoncloud-agent --config ${file}`;

  const interfaces = {
    files: diskFiles,
    clock: systemClock,
    random: systemRandom,
    facts: await machineFacts(),
    findParts,
    outwardAddress,
    checkWireguard,
    say,
  };
  const isInstalled = await prepareInstallation(file);
  const config = await joinCluster(interfaces, join, signal).catch((thrown: unknown) =>
    keepExistingIdentity(thrown, join),
  );

  const lacksProxy = config.docker.socket === dockerProxy.socket && !existsSync(unitFileOf(dockerProxy.unit));
  if (isInstalled && lacksProxy) await harden(signal);

  const isRunning = await runsAlready(config);
  const usesSystemd = isInstalled && join.start && file === defaultConfigFile && hasSystemd();
  const mesh = await readWireguardState(diskFiles, pathsOf(config.data_dir));
  // A mesh for containers needs no unit: the agent restores it.
  if (usesSystemd && mesh && !mesh.isForContainers) await startUnit(wireguardUnit);

  if (isRunning) {
    say('its agent is already running, and loads the new identity by itself');
    if (join.start) await checkMesh(config);
    return undefined;
  }
  if (usesSystemd) {
    await startUnit('photoncloud-agent');
    say('its agent runs as photoncloud-agent.service');
    await checkMesh(config);
    return undefined;
  }
  if (!join.start) {
    say(`start its agent with: photoncloud-agent --config ${file}`);
    return undefined;
  }
  say(`starting its agent; from now on, start it with: photoncloud-agent --config ${file}`);
  return config;
}

async function harden(signal: AbortSignal): Promise<void> {
  say('hardening this machine, as its cluster is hardened');
  say((await runProgram(`${installPaths.current}/photoncloud-ctl`, ['machine', 'harden'], { signal })).trimEnd());
}

/**
 * Checks that this machine can be a node, and makes this release the current one if there is none. Does nothing, and
 * returns false, unless root runs an installed release.
 */
async function prepareInstallation(configFile: string): Promise<boolean> {
  const release = process.getuid?.() === 0 ? await ownRelease() : undefined;
  if (!release) return false;

  // Only the first join is refused: some nodes run this command at each boot, and must still start.
  const isFirstJoin = (await diskFiles.read(configFile)) === undefined;
  if (isFirstJoin) await refuseUnfitLxc(say);

  if (!(await currentRelease())) await linkRelease(release);
  return true;
}

/**
 * Throws `store_timeout` if the mesh does not reach the store. A machine joins outside the mesh, so the join does not
 * show that.
 */
async function checkMesh({ data_dir: dataDir }: AgentConfig): Promise<void> {
  const state = await readWireguardState(diskFiles, pathsOf(dataDir));
  // The members may learn the new key only during the first try.
  const cut = (await findCutOff(state)) && (await findCutOff(state));
  if (cut) throw new PhotonError('store_timeout', cut.message, { next: `The agent retries by itself: ${cut.advice}` });
}

/**
 * Handles a failed join. If the machine has joined before, returns its configuration, because its apps still need an
 * agent. Otherwise, and for wrong flags, throws the failure again.
 */
async function keepExistingIdentity(thrown: unknown, { configFile, start }: JoinFlags): Promise<AgentConfig> {
  const error = asPhotonError(thrown);
  if (!start || error.code === 'aborted' || error.code === 'invalid_argument') throw thrown;

  const config = await readAgentConfig(configFile).catch(() => undefined);
  if (!config) throw thrown;

  // Print warnings about damaged state files: they may be why the join has failed.
  const files = new StateFiles(diskFiles, { warn: (_fields, message) => say(message) }, () => systemClock.now());
  if (!(await hasJoined(config, files, systemClock)) || (await runsAlready(config))) throw thrown;

  say(`${error.explain()}\nthis machine could not join again; its agent continues with the existing identity`);
  return config;
}

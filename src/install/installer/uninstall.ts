// uninstall: stops PhotonCloud on this machine, and removes its units, rules and containers.
// Guarantees: deletes data only with --purge, and never a directory of the machine that a service has mounted. Can be
// repeated.
import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { commandLine } from '#model/core/advice.ts';
import { asPhotonError, exitCodes, PhotonError } from '#model/core/errors.ts';
import {
  appJournal,
  dockerProxy,
  etcdPaths,
  installPaths,
  linkedPrograms,
  rescueUnit,
  unitProgramNames,
  unitPrograms,
  unitUsers,
  wireguardUnit,
} from '#model/install/installation.ts';
import { containerEngines, engineSocketOf } from '#model/nodes/container-engines.ts';
import { defaultConfigFile } from '#model/nodes/node-files.ts';
import { takenOverSuffix } from '#model/stacks/takeover.ts';
import { removeWireguard } from '#platform/system/wireguard.ts';
import { isPurged } from '#plan/install/files.ts';
import { daemonJson, parseSettings } from '#plan/install/machine-checks.ts';
import { ownUfwRules } from '#plan/install/ufw.ts';
import { readTable } from '#platform/config.ts';
import { askEngine } from '#platform/system/engine-request.ts';
import { runProgram } from '#platform/system/exec.ts';
import { runUfw } from '#platform/system/ufw.ts';
import { diskFiles } from '#platform/system/files.ts';
import { removeShortLinkScript, removeUnit, scopeDropIns, startUnit, unitFileOf } from '#platform/system/release.ts';
import { endTrial } from '#install/upgrade/activate.ts';
import type { InstallHost } from '#install/context.ts';
import { deletePaths } from '#install/store/data-directories.ts';
import { tryTool } from '#install/machine/facts.ts';
import { usesDockerProxy } from '#install/machine/hardening.ts';
import { requireRelease, requireRoot } from '#install/machine/machine.ts';

/** Removes PhotonCloud from this machine after a confirmation, and with `purge` its data too. */
export async function uninstall(
  { terminal }: InstallHost,
  { purge, yes }: { purge: boolean; yes: boolean },
): Promise<number> {
  const release = await requireRelease();
  requireRoot();
  const pathsToPurge = await dataPaths();
  const { data_dir: dataDir, docker = {} } = existsSync(defaultConfigFile) ? await readTable(defaultConfigFile) : {};
  if (existsSync(unitPrograms['photoncloud-etcd'].settings))
    terminal.err(
      `This machine is a member of etcd. If its cluster continues, that needs: ${commandLine('removeControlPlane', { machine: 'ADDRESS' })}\n`,
    );
  await warnOfOldContainers(terminal, docker as EngineSettings);
  if (!yes) await confirm(terminal, purge ? pathsToPurge : undefined);
  await endTrial();
  // Removing a unit lets systemd read its files again.
  for (const dropIn of scopeDropIns) await rm(dropIn, { force: true });
  const units = unitProgramNames.filter((program) => existsSync(unitFileOf(program))).reverse();
  for (const program of units) {
    terminal.err(`removing ${program}.service\n`);
    await removeUnit(program);
  }
  await removeUnit(rescueUnit);
  if (existsSync(defaultConfigFile)) {
    terminal.err(`removing apps and rules${purge ? ', and deleting volumes' : ''}\n`);
    // An earlier run has removed the proxy, and the agent's settings still name it.
    if (await usesDockerProxy()) await startUnit(dockerProxy.unit);
    const agentOutput = await runProgram(join(release.dir, 'photoncloud-agent'), [
      'clean',
      ...(purge ? ['--volumes'] : []),
    ]).catch((thrown: unknown) => {
      throw new PhotonError('process_failed', asPhotonError(thrown).message, {
        next: 'Fix that, then run the command again',
      });
    });
    terminal.out(agentOutput);
  }
  // After `clean`, which reaches Docker through it.
  await removeUnit(dockerProxy.unit);
  // Even after an installation that failed before the machine joined.
  if (existsSync(unitFileOf(wireguardUnit))) await removeWireguard();
  await removeUnit(wireguardUnit);
  for (const rule of ownUfwRules((await tryTool('ufw', 'show', 'added')) ?? ''))
    await runUfw(['delete', ...rule.split(' ')]);
  if (purge) await deleteData(pathsToPurge);
  terminal.out(`PhotonCloud no longer runs on this machine.\n`);
  if (parseSettings((await diskFiles.read(daemonJson)) ?? '')?.['userns-remap'])
    terminal.out(`userns-remap stays in ${daemonJson}: without it, Docker would not show its images and volumes.\n`);
  if (purge && typeof dataDir === 'string' && existsSync(dataDir))
    terminal.out(`${dataDir} stays, because it may have other files. It has the node's keys: delete it yourself.\n`);
  if (!purge && pathsToPurge.length > 0)
    terminal.out(
      `Its volumes stay, and so do ${pathsToPurge.join(', ')}. \`${commandLine('install')}\` starts it again.\n`,
    );
  return exitCodes.done;
}

/** `[docker]` of the agent's configuration. */
type EngineSettings = Parameters<typeof engineSocketOf>[0];

/**
 * Warns of the stopped Docker Compose containers that a stack has replaced, as nothing starts them after the uninstall.
 * Prints nothing if the engine does not respond.
 */
export async function warnOfOldContainers(
  terminal: Pick<InstallHost['terminal'], 'err'>,
  settings: EngineSettings,
): Promise<void> {
  const { socketPath = containerEngines.docker.socket } = engineSocketOf(settings);
  const filters = encodeURIComponent(JSON.stringify({ name: [takenOverSuffix] }));
  const listed = await askEngine<{ Names: string[] }[]>(
    socketPath,
    `/containers/json?all=true&filters=${filters}`,
  ).catch(() => []);
  // Links add further names, as /app/db.
  const names = listed
    .flatMap(({ Names }) => Names.map((name) => name.replace(/^\//, '')))
    .filter((name) => name.endsWith(takenOverSuffix) && !name.includes('/'));
  if (names.length > 0)
    terminal.err(
      `These containers stay stopped: ${names.sort().join(', ')}. To use them again, first run: ${commandLine('handBackStack', { stack: 'STACK' })}\n`,
    );
}

/** Returns the directories with the output of the processes that ran as units. */
async function appJournals(): Promise<string[]> {
  const places = ['/var/log/journal', '/run/log/journal'];
  const paths = await Promise.all(
    places.map(async (place) => (await diskFiles.list(place)).map((name) => join(place, name))),
  );
  return paths.flat().filter((path) => path.endsWith(`.${appJournal}`));
}

/** Returns the paths to purge. The settings come last: a repeated run needs them. */
async function dataPaths(): Promise<string[]> {
  const lib = dirname(installPaths.store);
  const dirs = (await diskFiles.list(lib)).map((name) => join(lib, name)).filter(isPurged);
  return [...new Set([...dirs, ...(await appJournals()), etcdPaths.program, installPaths.settings])].filter((path) =>
    existsSync(path),
  );
}

async function confirm({ ask }: InstallHost['terminal'], deleted: readonly string[] | undefined): Promise<void> {
  const what = `This stops all apps of PhotonCloud on this machine${deleted ? `, and deletes ${['their volumes', ...deleted].join(', ')}` : ''}`;
  if (!ask) throw new PhotonError('invalid_argument', what, { next: 'To confirm that, add --yes' });
  if (!/^y(es)?$/i.test((await ask(`${what}. Continue? [y/N] `)).trim()))
    throw new PhotonError('invalid_argument', 'nothing was changed');
}

async function deleteData(paths: readonly string[]): Promise<void> {
  // It would keep its files open.
  await tryTool('systemctl', 'stop', `systemd-journald@${appJournal}.service`);
  // The CA directory may be a mount point of its own.
  await deletePaths([installPaths.ca, ...paths]);
  for (const user of unitUsers) await tryTool('userdel', user);
  // A package removes its own programs.
  if (existsSync('/usr/lib/photoncloud')) return;
  await runProgram('sh', ['-c', removeShortLinkScript()]);
  await deletePaths([installPaths.root, ...linkedPrograms.map((name) => `/usr/bin/${name}`)]);
}

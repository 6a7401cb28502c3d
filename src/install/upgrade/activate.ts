// machine activate and machine revert: switch this machine to another release, and back
// (docs/adr/0017-a-release-is-a-directory.md).
// Guarantees: before `current` changes, systemd has a unit that runs the previous release's `revert` after a deadline,
// and at the next boot. Only the observed readiness of all programs removes that unit. `revert` needs neither the store
// nor any code of the new release.
import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { commandLine } from '#model/core/advice.ts';
import { asPhotonError, exitCodes, PhotonError } from '#model/core/errors.ts';
import { dockerProxy, installPaths, rescueUnit, type UnitProgram } from '#model/install/installation.ts';
import { checkFit } from '#plan/install/upgrade/upgrade.ts';
import { lockDirectory } from '#platform/system/directory-lock.ts';
import { runProgram } from '#platform/system/exec.ts';
import { diskFiles, unlessMissing } from '#platform/system/files.ts';
import {
  currentRelease,
  keepRelease,
  linkRelease,
  pruneReleases,
  type Release,
  startUnit,
  unitFileOf,
  unitIn,
} from '#platform/system/release.ts';
import { hasSystemd, systemctl } from '#platform/system/systemd.ts';
import { insist } from '#install/machine/admin.ts';
import type { InstallHost } from '#install/context.ts';
import { enabledPrograms } from '#install/machine/facts.ts';
import { requireRelease, requireRoot } from '#install/machine/machine.ts';
import { isOutdated, knownFormat, mainPidOf, whyUnready } from '#install/machine/readiness.ts';
import { openShell } from '#install/ssh/shell.ts';
import { installDependencies } from './dependencies.ts';

const revertService = basename(installPaths.revertUnit);
const revertTimer = revertService.replace('.service', '.timer');
const deadline = '5min';
/** For how long all programs must stay ready. */
const steadyMs = 5000;
/** A program that hangs ignores SIGTERM. Every program survives SIGKILL. */
const stopMs = 20_000;
const pollMs = 500;

const isOnTrial = (): boolean => existsSync(installPaths.revertUnit);
const isCurrent = async ({ id }: Release): Promise<boolean> => (await currentRelease())?.id === id;

/**
 * Makes this program's release the machine's current one. If daemons run another release, the new one starts on trial:
 * the machine rolls back unless they become ready.
 */
export async function activate(host: InstallHost): Promise<number> {
  requireRoot();
  const release = await requireRelease();
  await keepRelease(release);
  const programs = await enabledPrograms();
  const lock = await insist(host.signal, 'another upgrade of this machine to end', () =>
    lockDirectory(installPaths.root, 'lock'),
  );
  try {
    // Of an interrupted run. Its release must not become the one to which this run returns.
    if (isOnTrial() && hasSystemd()) await revertNow(host.signal);
    const previous = await currentRelease();
    if (previous && previous.id !== release.id && programs.length > 0)
      await tryRelease(host, release, previous, programs);
    else await linkRelease(release);
    await pruneReleases();
  } finally {
    lock.close();
  }
  if (programs.length === 0) host.terminal.out(`To make this machine a cluster: sudo ${commandLine('install')}\n`);
  return exitCodes.done;
}

/** Switches this machine to a release, and rolls back to `previous` unless its programs become ready. */
async function tryRelease(
  { signal, terminal }: InstallHost,
  release: Release,
  previous: Release,
  programs: UnitProgram[],
): Promise<void> {
  const format = await knownFormat();
  if (format !== undefined) checkFit(release, format);
  else if (release.format !== previous.format)
    throw new PhotonError(
      'conflict',
      `PhotonCloud ${release.version} has another format, and that of the cluster is unknown here`,
      {
        next: 'Nothing was changed. Let the agent reach the store, then try again',
      },
    );

  // The `upgrade` of release 2.0.0 installs no dependencies, and neither does a tarball.
  const shell = await openShell({ signal, terminal });
  await installDependencies(terminal, [{ name: shell.name, shell, release }]);
  await shell.close();

  terminal.out(
    `Switching to PhotonCloud ${release.version}. Unless it becomes ready, this machine rolls back to ${previous.version}.\n`,
  );
  await beginTrial(previous);
  try {
    await linkRelease(release);
    await updateDockerProxy();
    for (const program of programs) if (await isCurrent(release)) await followCurrent(program);
    await awaitReadiness({ signal, terminal }, release, programs);
    // Once the timer is stopped, no revert can begin.
    await systemctl('stop', revertTimer);
    if ((await mainPidOf(revertService)) !== 0 || !(await isCurrent(release)))
      throw new PhotonError('timeout', 'it was ready too late');
  } catch (thrown) {
    await revertNow(signal);
    throw new PhotonError(
      'process_failed',
      `PhotonCloud ${release.version} did not become ready, so this machine has rolled back to ${previous.version}: ${asPhotonError(thrown).message}`,
    );
  }
  await endTrial();
  terminal.out(`PhotonCloud ${release.version} is ready.\n`);
}

/**
 * Waits until all programs stay ready. Throws if a program ends, or if the deadline has brought the previous release
 * back.
 */
async function awaitReadiness(
  { signal, terminal }: Pick<InstallHost, 'signal' | 'terminal'>,
  release: Release,
  programs: readonly UnitProgram[],
): Promise<void> {
  const pids = await Promise.all(programs.map(mainPidOf));
  let reported = '';
  let unreadyAt = performance.now();
  while (performance.now() - unreadyAt < steadyMs) {
    await sleep(pollMs, undefined, { signal });
    const problem = await whyUnready(release, programs);
    const currentPids = await Promise.all(programs.map(mainPidOf));
    if (!(await isCurrent(release))) throw new PhotonError('timeout', reported || 'it was ready too late');
    const ended = programs.find((_, at) => currentPids[at] === 0 || currentPids[at] !== pids[at]);
    if (ended) throw new PhotonError('process_failed', `${ended} has ended; see journalctl -u ${ended}`);
    if (problem === undefined) continue;
    if (problem !== reported) terminal.out(`waiting: ${problem}\n`);
    reported = problem;
    unreadyAt = performance.now();
  }
}

/**
 * Restarts a program unless it already runs with the current release's unit file and code. A third-party program, such
 * as etcd, restarts only for a changed unit. Kills a program that does not stop in time.
 */
async function followCurrent(program: UnitProgram): Promise<void> {
  const hasUnit = (await diskFiles.read(unitFileOf(program))) === (await unitIn(installPaths.current, program));
  if (hasUnit && !(await isOutdated(program))) return;
  const stop = (signal?: AbortSignal): Promise<string> =>
    runProgram('systemctl', ['stop', program], signal && { signal });
  await stop(AbortSignal.timeout(stopMs)).catch(async () => {
    // It may have ended meanwhile.
    await systemctl('kill', '--signal=KILL', '--kill-who=main', program).catch(() => undefined);
    await stop();
  });
  await startUnit(program);
}

/** Restarts the proxy of a hardened machine if the current release has another unit for it. Release 2.0.0 has none. */
async function updateDockerProxy(): Promise<void> {
  const installed = await diskFiles.read(unitFileOf(dockerProxy.unit));
  const current = await unlessMissing(unitIn(installPaths.current, dockerProxy.unit), undefined);
  if (installed && current && installed !== current) await startUnit(dockerProxy.unit, 'restart');
}

/** Syncs the units' directories: a power cut must not lose the link that enables a unit, nor bring it back. */
const syncUnits = (): Promise<string> =>
  runProgram('sync', [installPaths.units, join(installPaths.units, 'multi-user.target.wants')]);

/** Installs and schedules the unit that rolls back to this release when the trial's deadline passes. */
async function beginTrial({ dir }: Release): Promise<void> {
  await diskFiles.write(
    installPaths.revertUnit,
    (await unitIn(dir, 'photoncloud-revert')).replace('RELEASE', dir),
    0o644,
  );
  await systemctl('enable', revertService);
  await syncUnits();
  await runProgram('systemd-run', [
    '--quiet',
    '--collect',
    `--on-active=${deadline}`,
    '--timer-property=AccuracySec=1s',
    `--unit=${revertService}`,
  ]);
}

/** Removes the unit that would revert, so that the current release stays. */
export async function endTrial(): Promise<void> {
  if (!isOnTrial()) return;
  // The timer may be gone.
  await systemctl('stop', revertTimer).catch(() => undefined);
  // It would keep the release that has crashed. If it is still needed, the next crash starts it again.
  await systemctl('stop', rescueUnit).catch(() => undefined);
  await systemctl('disable', '--no-reload', revertService);
  await rm(installPaths.revertUnit, { force: true });
  await syncUnits();
  if (hasSystemd()) await systemctl('daemon-reload');
}

/** Runs the unit that rolls back to the previous release, and waits until it has finished. */
async function revertNow(signal: AbortSignal): Promise<void> {
  await systemctl('start', revertService).catch((thrown: unknown) => {
    if (isOnTrial()) throw thrown;
  });
  await insist(
    signal,
    `the previous release; see journalctl -u ${revertService}`,
    async () => (!isOnTrial() && (await mainPidOf(revertService)) === 0) || undefined,
  );
}

/** Makes this program's release the current one again. It takes no lock, as a broken release may keep that. */
export async function revert({ terminal }: InstallHost): Promise<number> {
  const release = await requireRelease();
  await linkRelease(release);
  await updateDockerProxy().catch((thrown: unknown) => terminal.err(`${asPhotonError(thrown).explain()}\n`));
  // systemd retries a program that does not start, and the others must not wait for it.
  for (const program of await enabledPrograms())
    await followCurrent(program).catch((thrown: unknown) => terminal.err(`${asPhotonError(thrown).explain()}\n`));
  await endTrial();
  await pruneReleases();
  terminal.out(`rolled back to PhotonCloud ${release.version}\n`);
  return exitCodes.done;
}

// Prepares this machine for a node: the part of an installation that all machines share.
import { realpath, stat, chmod } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { advise, commandFor, commandLine } from '#model/core/advice.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import type { Trouble } from '#plan/core/finding.ts';
import { daemonJson, describeMachineChange, type MachineChange, planMachine } from '#plan/install/machine-checks.ts';
import { ufwComment } from '#plan/install/ufw.ts';
import { runProgram } from '#platform/system/exec.ts';
import { runUfw } from '#platform/system/ufw.ts';
import { diskFiles } from '#platform/system/files.ts';
import { linkRelease, ownRelease, type Release } from '#platform/system/release.ts';
import { hasSystemd, systemctl } from '#platform/system/systemd.ts';
import { type Terminal, paint, visible } from '#platform/terminal.ts';
import type { InstallHost } from '#install/context.ts';
import { askDocker, readMachine } from './facts.ts';
import { installPaths, unitPrograms, unitUsers, needsFullPackage } from '#model/install/installation.ts';

const byHand = 'docs/guides/install-by-hand.md';

/** Throws `unsupported` unless this process is root. */
export function requireRoot(): void {
  if (process.getuid?.() !== 0)
    throw new PhotonError('unsupported', 'this command needs root', { next: 'Run it with sudo' });
}

/** Returns the release of this program. Throws `unsupported` without one. */
export async function requireRelease(): Promise<Release> {
  const release = await ownRelease();
  if (release) return release;
  throw new PhotonError('unsupported', 'this program is not part of a release', {
    next: `${needsFullPackage}. In the source tree, \`make package\` builds them. To run these programs yourself, see ${byHand}`,
  });
}

/** Throws `unsupported` without systemd, and says how to run the programs. */
export function requireSystemd({ dir }: Release): void {
  if (hasSystemd()) return;
  const store = '--endpoints https://IP:2379 --cluster NAME';
  throw new PhotonError('unsupported', 'systemd does not run on this machine', {
    next: advise`Create the cluster once, and let your init system run the three programs (${byHand}):
  ${dir}/${commandLine('init', { environment: 'prod', storeDirectory: '/var/lib/photoncloud-store' })} ${store} --write-config /etc/photoncloud/config.toml
  ${dir}/photoncloud-chainfire --data-dir /var/lib/photoncloud-store --listen-client-url https://IP:2379
  ${dir}/photoncloud-controller ${store} --ca-dir /etc/photoncloud/ca --state-dir /var/lib/photoncloud-controller
  ${dir}/photoncloud-agent join …, as ${commandFor('createToken')} prints it`,
  });
}

/** Prints troubles as `doctor` does. Returns whether one of them is a failure. */
export function printTroubles(
  { colour, err }: Terminal,
  troubles: readonly Pick<Trouble, 'result' | 'message' | 'advice'>[],
): boolean {
  for (const { advice, message, result } of troubles)
    err(
      `${paint(result.toUpperCase(), result === 'fail' ? 'bad' : 'warn', colour)}  ${visible(message)}\n      do: ${visible(advice)}\n`,
    );
  return troubles.some(({ result }) => result === 'fail');
}

/**
 * Prepares the machine for `node add`, unless a check fails. Prints the warnings and failures of the checks, and the
 * changes that it has made, as JSON.
 */
export async function prepare({ terminal }: InstallHost, isIngress: boolean, isInMesh: boolean): Promise<number> {
  const release = await requireRelease();
  const facts = await readMachine();
  const isNew = facts.configured.length === 0;
  // An unused release of an earlier attempt must not stay the current one.
  const { changes, troubles } = planMachine(
    { ...facts, hasRelease: facts.hasRelease && !isNew },
    { programs: ['photoncloud-agent'], isIngress: isIngress && isNew, isInMesh },
  );
  const made = troubles.some(({ result }) => result === 'fail') ? [] : changes;
  for (const change of made) await changeMachine(change, release);
  const texts = made.filter(({ change }) => change !== 'link_release').map(describeMachineChange);
  terminal.out(`${JSON.stringify({ troubles, changes: texts })}\n`);
  return exitCodes.done;
}

/** Carries out one planned change of the machine, such as starting Docker or opening the firewall. */
export async function changeMachine(change: MachineChange, release: Release): Promise<void> {
  switch (change.change) {
    case 'link_release':
      return linkRelease(release);
    case 'disable_caddy_unit':
      return void (await systemctl('disable', '--now', 'caddy'));
    case 'start_docker':
      return void (await systemctl('enable', '--now', 'docker.service'));
    case 'start_podman':
      return void (await systemctl('enable', '--now', 'podman.socket'));
    case 'live_restore':
      return turnOnLiveRestore(change.settings);
    case 'open_firewall':
      for (const rule of change.rules) await runUfw([...rule.split(' '), 'comment', ufwComment]);
  }
}

/** Replaces Docker's settings, and keeps the mode and the group of their file, and a symlink to it. */
export async function writeDaemonJson(settings: string): Promise<void> {
  const file = await realpath(daemonJson).catch(() => daemonJson);
  const before = await stat(file).catch(() => undefined);
  await diskFiles.write(file, settings, (before?.mode ?? 0o644) & 0o777, before?.gid);
}

async function turnOnLiveRestore(settings: string): Promise<void> {
  // dockerd does not start if a flag and the file have the same setting. One that was stopped could not say so before.
  if ((await askDocker())?.liveRestore) return;
  await writeDaemonJson(settings);
  await systemctl('reload', 'docker.service');
  // The reload is only a signal. If it has no effect, `doctor` reports that.
  for (let tries = 0; tries < 50 && !(await askDocker())?.liveRestore; tries++) await sleep(100);
}

/**
 * Creates the users of the units, and lets them use their files. systemd gives them their directories below /var/lib.
 */
export async function createUsers(): Promise<void> {
  await runProgram('systemd-sysusers', ['-'], { input: unitUsers.map((user) => `u ${user} - PhotonCloud\n`).join('') });
  await chmod(installPaths.settings, 0o755);
  await runProgram('chown', ['-R', '-h', `${unitPrograms['photoncloud-controller'].user}:`, installPaths.ca]);
}

// Updates a machine with apt, from the machine's own sources.
// Guarantees: asks no question, removes no package, and keeps configuration files that the owner has changed. A
// repository that does not respond, and a package that is not fully installed, are failures. An unattended update
// switches only to the version of PhotonCloud that it has checked.
import { setTimeout as sleep } from 'node:timers/promises';
import { readOs } from '#agent/nodes/os.ts';
import { count } from '#model/core/count.ts';
import { asPhotonError } from '#model/core/errors.ts';
import { formatField, keepReleaseVariable } from '#model/install/installation.ts';
import { formatVersion } from '#model/store/format.ts';
import { chooseRelease, type OwnPackage, type ReleaseChoice } from '#plan/install/upgrade/unattended.ts';
import { rebootCauses } from '#plan/reboots/needs-reboot.ts';
import type { StepResult, Unattended } from '#plan/reboots/os-update.ts';
import { runProgram } from '#platform/system/exec.ts';
import { version as ownVersion } from '#platform/version.ts';

interface AptOptions {
  signal: AbortSignal;
  /** Gets the output of apt. */
  print: (text: string) => void;
  onWait: (cause: string) => Promise<void>;
  unattended: Unattended | undefined;
  /** The machine keeps its release, even if dpkg configures the package of another one. */
  keepsRelease?: boolean;
}

const ownName = 'photoncloud';

/** needrestart would restart the unit in which apt runs. */
const aptEnv = {
  DEBIAN_FRONTEND: 'noninteractive',
  UCF_FORCE_CONFFOLD: '1',
  APT_LISTCHANGES_FRONTEND: 'none',
  NEEDRESTART_MODE: 'l',
};
const keepChangedFiles = ['--force-confdef', '--force-confold'];
/** A new kernel is a new package. */
const upgrade = [
  'upgrade',
  '--with-new-pkgs',
  '--fix-broken',
  '--no-remove',
  '--assume-yes',
  ...keepChangedFiles.map((flag) => `-oDpkg::Options::=${flag}`),
];
const lockWaitMs = 5 * 60_000;
const lockPauseMs = 2000;

/**
 * Runs apt-get or dpkg, and retries while another program has their lock. apt's own timeout covers neither `update` nor
 * dpkg.
 */
async function run(program: string, args: readonly string[], options: AptOptions): Promise<string> {
  const { keepsRelease, onWait, print, signal } = options;
  const env = { ...aptEnv, [keepReleaseVariable]: keepsRelease ? 'yes' : '' };
  for (let waitedMs = 0; ; waitedMs += lockPauseMs) {
    try {
      const output = await runProgram(program, args, { env, signal });
      print(output);
      return output;
    } catch (thrown) {
      const said = asPhotonError(thrown).message;
      if (!/Could not get lock|lock was locked|is locked by another/.test(said) || waitedMs >= lockWaitMs)
        throw new Error(`${program} ${args[0]} failed: ${said}`, { cause: thrown });
      if (waitedMs === 0) await onWait('another program had the lock of apt or dpkg, retrying');
      await sleep(lockPauseMs, undefined, { signal });
    }
  }
}

/** Returns the packages on the machine. `isUnfinished`: an earlier run has left it unpacked or half configured. */
async function listPackages(): Promise<{ name: string; version: string; isUnfinished: boolean }[]> {
  const listed = await runProgram('dpkg-query', [
    '--show',
    '--showformat=${db:Status-Status} ${Package} ${Version}\\n',
  ]);
  return listed.split('\n').flatMap((line) => {
    const [status = '', name = '', version = ''] = line.split(' ');
    const isUnfinished = /^(?:half|unpacked|triggers)/.test(status);
    return isUnfinished || status === 'installed' ? { name, version, isUnfinished } : [];
  });
}

async function unfinishedPackages(): Promise<string[]> {
  return (await listPackages()).flatMap(({ isUnfinished, name }) => (isUnfinished ? name : []));
}

/** Reads the summary of `apt-get upgrade`. `keptBack`: a note for the result, or empty. */
function summaryOf(output: string): { packages: number; keptBack: string } {
  const [, upgraded, added, kept] =
    /^(\d+) upgraded, (\d+) newly installed, .* (\d+) not upgraded/m.exec(output)?.map(Number) ?? [];
  if (upgraded === undefined || added === undefined) throw new Error('apt-get upgrade has printed no summary');
  return { packages: upgraded + added, keptBack: kept ? `; apt keeps ${count(kept, 'package')} back` : '' };
}

const needsReboot = async (): Promise<boolean> => rebootCauses(await readOs()).length > 0;

/** What an update does with the package of PhotonCloud. */
interface OwnUpdate extends ReleaseChoice {
  /** Arguments of apt-get that fix its version: another program may fetch newer lists before the installation. */
  pin: string[];
}

async function planOwnUpdate(options: AptOptions): Promise<OwnUpdate> {
  const own = await readOwnPackage(options);
  const choice = chooseRelease(own, { version: ownVersion, format: formatVersion }, options.unattended);

  const version = choice.install ?? own.installed;
  if (version === undefined) return { ...choice, pin: [] };
  // `node add` has installed what this machine needs. A recommended Caddy would start, and take the port 80.
  const flags = own.installed === undefined ? ['--no-install-recommends'] : [];
  return { ...choice, pin: [...flags, `${ownName}=${version}`] };
}

async function readOwnPackage(options: AptOptions): Promise<OwnPackage> {
  const installed = (await listPackages()).find(({ name }) => name === ownName)?.version;
  const isHeld = (await runProgram('apt-mark', ['showhold'])).split('\n').includes(ownName);
  const version = await (installed === undefined ? candidateVersion() : upgradeVersion(options));
  if (version === undefined) return { installed, isHeld, offered: undefined };
  return { installed, isHeld, offered: { version, format: await formatOf(version) } };
}

/** Returns the version of PhotonCloud that `apt-get install` would choose; undefined if no source has one. */
async function candidateVersion(): Promise<string | undefined> {
  return /^ +Candidate: (\d\S*)$/m.exec(await runProgram('apt-cache', ['policy', ownName]))?.[1];
}

/** Returns the version of PhotonCloud that an upgrade would install; undefined if it keeps the package. */
async function upgradeVersion(options: AptOptions): Promise<string | undefined> {
  return /^Inst photoncloud \[\S+\] \((\S+)/m.exec(await run('apt-get', [...upgrade, '--simulate'], options))?.[1];
}

/** Returns the format that apt's lists name for a version of PhotonCloud; undefined if they name none. */
async function formatOf(version: string): Promise<number | undefined> {
  const fields = await runProgram('apt-cache', ['show', `${ownName}=${version}`]);
  // Some programs that write an index change the case of a field's name.
  const format = new RegExp(`^${formatField}: (\\d+)$`, 'im').exec(fields)?.[1];
  return format === undefined ? undefined : Number(format);
}

/** Returns the result of a step after which nothing is left to do, with what it has skipped. */
function finished(message: string, { skipped }: OwnUpdate, skipsReboot: boolean): StepResult {
  const parts = [message];
  if (skipped) parts.push(`skipped PhotonCloud ${skipped.version}`);
  if (skipsReboot) parts.push('skipped the reboot');
  return { state: 'installed', message: parts.join('; '), skipped_release: skipped, skipped_reboot: skipsReboot };
}

/** Fetches the lists of packages, and checks whether there is anything to install, to finish, or to reboot for. */
export async function checkApt(options: AptOptions): Promise<StepResult> {
  // By default, a repository that does not respond is only a warning.
  await run('apt-get', ['update', '-oAPT::Update::Error-Mode=any'], options);
  const own = await planOwnUpdate(options);
  const { keptBack, packages } = summaryOf(await run('apt-get', [...upgrade, '--simulate', ...own.pin], options));

  const due = Math.max(packages, (await unfinishedPackages()).length);
  if (due > 0) return { state: 'available', message: count(due, 'package') };
  const isRebootDue = await needsReboot();
  if (isRebootDue && options.unattended !== 'no_restart')
    return { state: 'available', message: 'the updates that wait for a reboot' };
  return finished(`nothing to update${keptBack}`, own, isRebootDue);
}

/** Installs the updates, and finishes those of an interrupted run. */
export async function installApt(options: AptOptions): Promise<StepResult> {
  const own = await planOwnUpdate(options);
  const unfinishedBefore = await unfinishedPackages();
  // apt refuses to run after an interruption. A package that still fails here may have a fixed version.
  // The package of a release that has rolled back is unfinished too, and dpkg configures it even on hold.
  const configure = ['--configure', '--pending', ...keepChangedFiles];
  await run('dpkg', configure, { ...options, keepsRelease: !own.retries }).catch(() => undefined);
  if (own.retries && (await unfinishedPackages()).includes(ownName))
    throw new Error(`not fully installed: ${ownName} (see journalctl -u photoncloud-agent)`);

  const upgradeOptions = { ...options, keepsRelease: own.install === undefined };
  const outputOrError = await run('apt-get', [...upgrade, ...own.pin], upgradeOptions).catch(asPhotonError);
  const unfinished = await unfinishedPackages();
  const problems = [
    ...(unfinished.length > 0 ? [`not fully installed: ${unfinished.join(', ')} (see /var/log/apt/term.log)`] : []),
    ...(typeof outputOrError === 'string' ? [] : [outputOrError.message]),
  ];
  if (typeof outputOrError !== 'string' || unfinished.length > 0) throw new Error(problems.join('; '));
  const { keptBack, packages } = summaryOf(outputOrError);
  const message = `installed ${count(Math.max(packages, unfinishedBefore.length), 'package')}${keptBack}`;
  if (!(await needsReboot())) return finished(`${message}; no reboot needed`, own, false);
  if (options.unattended === 'no_restart') return finished(message, own, true);
  return { ...finished(message, own, false), state: 'needs_reboot' };
}

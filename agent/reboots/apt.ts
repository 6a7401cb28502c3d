// Updates a machine with apt, from the machine's own sources.
// Guarantees: asks no question, removes no package, and keeps configuration files that the owner has changed. A
// repository that does not respond, and a package that is not fully installed, are failures. An unattended update installs
// only the version of PhotonCloud that it has checked.
import { setTimeout as sleep } from 'node:timers/promises';
import { readOs } from '#agent/nodes/os.ts';
import { count } from '#model/core/count.ts';
import { asPhotonError } from '#model/core/errors.ts';
import { formatField } from '#model/install/installation.ts';
import { formatVersion } from '#model/store/format.ts';
import { whyReleaseSkipped } from '#plan/install/upgrade/unattended.ts';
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
}

const ownName = 'photoncloud';

/** needrestart would restart the unit in which apt runs. */
const env = {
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
async function run(program: string, args: readonly string[], { onWait, print, signal }: AptOptions): Promise<string> {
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
interface OwnPackage {
  /** Arguments of apt-get that fix its version: another program may fetch newer lists before the installation. */
  pin: string[];
  skipped?: StepResult['skipped_release'];
  /** The machine got its release without the package, as from `node add`. */
  isMissing?: boolean;
}

/** Chooses the version of PhotonCloud for an unattended update. Throws if dpkg would switch to a skipped release. */
async function chooseOwnPackage(options: AptOptions): Promise<OwnPackage> {
  const { unattended } = options;
  if (!unattended) return { pin: [] };
  const installed = (await listPackages()).find(({ name }) => name === ownName);
  if (!installed) return { pin: [], isMissing: true };

  const simulation = await run('apt-get', [...upgrade, '--simulate'], options);
  const offered = /^Inst photoncloud \[\S+\] \((\S+)/m.exec(simulation)?.[1];
  const keep = [`${ownName}=${installed.version}`];
  if (offered === undefined && !installed.isUnfinished) return { pin: keep };

  const version = offered ?? installed.version;
  const running = { version: ownVersion, format: formatVersion };
  const cause = whyReleaseSkipped({ version, format: await formatOf(version) }, running, unattended);
  if (cause === undefined) return { pin: [`${ownName}=${version}`] };
  if (installed.isUnfinished)
    throw new Error(`${ownName} ${installed.version} is not fully installed, and only an operator may finish that`);
  return { pin: keep, skipped: { version, cause } };
}

/** Returns the format that apt's lists name for a version of PhotonCloud; undefined if they name none. */
async function formatOf(version: string): Promise<number | undefined> {
  const fields = await runProgram('apt-cache', ['show', `${ownName}=${version}`]);
  // Some programs that write an index change the case of a field's name.
  const format = new RegExp(`^${formatField}: (\\d+)$`, 'im').exec(fields)?.[1];
  return format === undefined ? undefined : Number(format);
}

/** Returns the result of a step after which nothing is left to do, with what it has skipped. */
function finished(message: string, { isMissing, skipped }: OwnPackage, skipsReboot: boolean): StepResult {
  const parts = [message];
  if (isMissing) parts.push('skipped PhotonCloud: its package is not installed');
  if (skipped) parts.push(`skipped PhotonCloud ${skipped.version}`);
  if (skipsReboot) parts.push('skipped the reboot');
  return { state: 'installed', message: parts.join('; '), skipped_release: skipped, skipped_reboot: skipsReboot };
}

/** Fetches the lists of packages, and checks whether there is anything to install, to finish, or to reboot for. */
export async function checkApt(options: AptOptions): Promise<StepResult> {
  // By default, a repository that does not respond is only a warning.
  await run('apt-get', ['update', '-oAPT::Update::Error-Mode=any'], options);
  const own = await chooseOwnPackage(options);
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
  const own = await chooseOwnPackage(options);
  const unfinishedBefore = await unfinishedPackages();
  // apt refuses to run after an interruption. A package that still fails here may have a fixed version.
  await run('dpkg', ['--configure', '--pending', ...keepChangedFiles], options).catch(() => undefined);
  const outputOrError = await run('apt-get', [...upgrade, ...own.pin], options).catch(asPhotonError);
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

// Updates a machine with apt, from the machine's own sources.
// Guarantees: asks no question, removes no package, and keeps configuration files that the owner has changed. A
// repository that does not respond, and a package that is not fully installed, are failures.
import { setTimeout as sleep } from 'node:timers/promises';
import { readOs } from '#agent/nodes/os.ts';
import { count } from '#model/core/count.ts';
import { asPhotonError } from '#model/core/errors.ts';
import { rebootCauses } from '#plan/reboots/needs-reboot.ts';
import type { StepResult } from '#plan/reboots/os-update.ts';
import { runProgram } from '#platform/system/exec.ts';

interface AptOptions {
  signal: AbortSignal;
  /** Gets the output of apt. */
  print: (text: string) => void;
  onWait: (cause: string) => Promise<void>;
}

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

/** Returns the packages that an earlier run has left unpacked or half configured. */
async function unfinishedPackages(): Promise<string[]> {
  const listed = await runProgram('dpkg-query', ['--show', '--showformat=${db:Status-Status} ${Package}\\n']);
  return listed.split('\n').flatMap((line) => /^(?:half|unpacked|triggers)\S* (.*)/.exec(line)?.[1] ?? []);
}

/** Reads the summary of `apt-get upgrade`. `keptBack`: a note for the result, or empty. */
function summaryOf(output: string): { packages: number; keptBack: string } {
  const [, upgraded, added, kept] =
    /^(\d+) upgraded, (\d+) newly installed, .* (\d+) not upgraded/m.exec(output)?.map(Number) ?? [];
  if (upgraded === undefined || added === undefined) throw new Error('apt-get upgrade has printed no summary');
  return { packages: upgraded + added, keptBack: kept ? `; apt keeps ${count(kept, 'package')} back` : '' };
}

const needsReboot = async (): Promise<boolean> => rebootCauses(await readOs()).length > 0;

/** Fetches the lists of packages, and checks whether there is anything to install, to finish, or to reboot for. */
export async function checkApt(options: AptOptions): Promise<StepResult> {
  // By default, a repository that does not respond is only a warning.
  await run('apt-get', ['update', '-oAPT::Update::Error-Mode=any'], options);
  const { keptBack, packages } = summaryOf(await run('apt-get', [...upgrade, '--simulate'], options));
  const due = Math.max(packages, (await unfinishedPackages()).length);
  if (due > 0 || (await needsReboot()))
    return { state: 'available', message: due > 0 ? count(due, 'package') : 'the updates that wait for a reboot' };
  return { state: 'installed', message: `nothing to update${keptBack}` };
}

/** Installs the updates, and finishes those of an interrupted run. */
export async function installApt(options: AptOptions): Promise<StepResult> {
  const unfinishedBefore = await unfinishedPackages();
  // apt refuses to run after an interruption. A package that still fails here may have a fixed version.
  await run('dpkg', ['--configure', '--pending', ...keepChangedFiles], options).catch(() => undefined);
  const outputOrError = await run('apt-get', upgrade, options).catch(asPhotonError);
  const unfinished = await unfinishedPackages();
  const problems = [
    ...(unfinished.length > 0 ? [`not fully installed: ${unfinished.join(', ')} (see /var/log/apt/term.log)`] : []),
    ...(typeof outputOrError === 'string' ? [] : [outputOrError.message]),
  ];
  if (typeof outputOrError !== 'string' || unfinished.length > 0) throw new Error(problems.join('; '));
  const { keptBack, packages } = summaryOf(outputOrError);
  const message = `installed ${count(Math.max(packages, unfinishedBefore.length), 'package')}${keptBack}`;
  return (await needsReboot())
    ? { state: 'needs_reboot', message }
    : { state: 'installed', message: `${message}; no reboot needed` };
}

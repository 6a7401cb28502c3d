// Installs the packages that a release needs, before machines switch to it.
// Guarantees: installs nothing unless all machines can get their packages from apt.
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { ReleaseInfo } from '#model/install/installation.ts';
import { findToolsScript, requiredPackagesScript } from '#plan/install/node-add.ts';
import { planPackages, toolsToFind } from '#plan/install/upgrade/dependencies.ts';
import type { Terminal } from '#platform/terminal.ts';
import type { RootShell } from '#install/ssh/shell.ts';

interface Target {
  /** For messages. */
  name: string;
  shell: RootShell;
  release: ReleaseInfo;
}

/** Installs the missing dependencies on each machine. Throws with the command that installs them by hand. */
export async function installDependencies(terminal: Terminal, targets: readonly Target[]): Promise<void> {
  const planned = await Promise.all(targets.map(async (target) => ({ ...target, missing: await findMissing(target) })));

  for (const { missing, ...target } of planned) if (missing.length > 0) await install(terminal, target, missing);
}

async function install(terminal: Terminal, target: Target, packages: readonly string[]): Promise<void> {
  const { name, release, shell } = target;
  const names = packages.join(' ');
  terminal.err(`${name}: installing ${names}, which PhotonCloud ${release.version} needs\n`);
  await shell.run(requiredPackagesScript(packages)).catch((thrown: unknown) => {
    throw new PhotonError('process_failed', `could not install ${names}: ${asPhotonError(thrown).message}`, {
      where: name,
      next: `Run there as root: apt-get install ${names}. Then upgrade again`,
    });
  });

  // apt also succeeds for an installed package whose files were deleted.
  const damaged = (await findMissing(target)).join(' ');
  if (damaged !== '')
    throw new PhotonError('process_failed', `${damaged} is installed, but its files are missing`, {
      where: name,
      next: `Run there as root: apt-get install --reinstall ${damaged}. Then upgrade again`,
    });
}

async function findMissing({ name, shell, release }: Target): Promise<string[]> {
  const tools = toolsToFind(release);
  const lines = (await shell.run(findToolsScript(tools))).split('\n');
  const found = tools.filter((tool) => lines.includes(`${tool}=yes`));
  return planPackages(release, found, name);
}

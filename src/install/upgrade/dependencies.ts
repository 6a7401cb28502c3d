// Installs the packages that a release needs, before machines switch to it.
// Guarantees: installs nothing unless all machines can get their packages from apt.
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { ReleaseInfo } from '#model/install/installation.ts';
import { packagesScript } from '#plan/install/node-add.ts';
import { planPackages, toolsToFind } from '#plan/install/upgrade/dependencies.ts';
import type { Terminal } from '#platform/terminal.ts';
import { quote, type RootShell } from '#install/ssh/shell.ts';

interface Target {
  /** For messages. */
  name: string;
  shell: RootShell;
  release: ReleaseInfo;
}

/** Installs the missing dependencies on each machine. Throws with the command that installs them by hand. */
export async function installDependencies(terminal: Terminal, targets: readonly Target[]): Promise<void> {
  const planned = await Promise.all(targets.map(async (target) => ({ ...target, missing: await findMissing(target) })));

  for (const { name, shell, release, missing } of planned) {
    if (missing.length === 0) continue;
    const packages = missing.join(' ');
    terminal.err(`${name}: installing ${packages}, which PhotonCloud ${release.version} needs\n`);
    await shell.run(packagesScript({ isProxmox: false, missing })).catch((thrown: unknown) => {
      throw new PhotonError('process_failed', `could not install ${packages}: ${asPhotonError(thrown).message}`, {
        where: name,
        next: `Run there as root: apt-get install ${packages}. Then upgrade again`,
      });
    });
  }
}

async function findMissing({ name, shell, release }: Target): Promise<string[]> {
  const tools = toolsToFind(release).map(quote).join(' ');
  const found = await shell.run(`for tool in ${tools}; do ! command -v "$tool" >/dev/null || echo "$tool"; done`);
  return planPackages(release, found.split('\n'), name);
}

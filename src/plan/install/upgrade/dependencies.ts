// Decides which packages a machine needs before it switches to a release.
import { PhotonError } from '#model/core/errors.ts';
import type { ReleaseInfo } from '#model/install/installation.ts';

type Needs = Pick<ReleaseInfo, 'dependencies' | 'version'>;

/** Returns the commands and libraries that `planPackages` must know about. */
export function toolsToFind({ dependencies = [] }: Needs): string[] {
  return ['apt-get', 'dnf', ...dependencies.map(({ tool }) => tool)];
}

/**
 * Returns the packages that apt must install on a machine with these commands and libraries. Throws `unsupported` if
 * some are missing and it has no apt.
 */
export function planPackages({ dependencies = [], version }: Needs, tools: readonly string[], where: string): string[] {
  const missing = dependencies.filter(({ tool }) => !tools.includes(tool));
  if (missing.length === 0 || tools.includes('apt-get')) return missing.map(({ deb }) => deb);

  const names = missing.map(({ tool }) => tool).join(', ');
  const install = tools.includes('dnf')
    ? `Run there as root: dnf install ${missing.map(({ rpm }) => rpm).join(' ')}`
    : `Install the packages with these files there; Debian names them ${missing.map(({ deb }) => deb).join(', ')}`;
  throw new PhotonError('unsupported', `PhotonCloud ${version} needs ${names}, which the machine lacks`, {
    where,
    next: `${install}. Then upgrade again`,
  });
}

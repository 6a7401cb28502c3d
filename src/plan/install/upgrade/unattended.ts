// Decides which release of PhotonCloud an update with apt installs, and for how long a skip is a problem. Pure.
// Guarantees: a maintenance window installs neither an older release than the running one, nor one whose format is newer
// or unknown. It tries each release once. No update installs a package that is on hold.
import { type Explained, explain } from '#model/explain/reasons.ts';
import type { SavedUpdate, Unattended } from '#plan/reboots/os-update.ts';
import { compareVersions } from './upgrade.ts';

/** What dpkg and apt know about the package of PhotonCloud. */
export interface OwnPackage {
  /** It may differ from the running version. Undefined if the machine got its release by SSH, as from `node add`. */
  installed: string | undefined;
  /** What the machine's sources would install in its place. */
  offered: { version: string; format: number | undefined } | undefined;
  /** By `apt-mark hold`. */
  isHeld: boolean;
}

/** Without `install` or `retries`, the machine keeps its release. */
export interface ReleaseChoice {
  install?: string;
  /** If dpkg has not finished the installed package, as after a rollback, the machine tries its release again. */
  retries?: true;
  skipped?: SavedUpdate['skipped_release'];
}

/** Chooses the version of the package that an update installs. `unattended`: undefined in an operator's run. */
export function chooseRelease(
  { installed, isHeld, offered }: OwnPackage,
  running: { version: string; format: number },
  unattended: Unattended | undefined,
): ReleaseChoice {
  const isNewer = (version: string): boolean => compareVersions(version, running.version) > 0;
  const isOlder = (version: string): boolean => compareVersions(version, running.version) < 0;
  if (isHeld) return {};
  if (!offered) {
    if (installed === undefined || isOlder(installed)) return {};
    if (!unattended) return { retries: true };
    return isNewer(installed) ? { skipped: { version: installed, cause: 'rolled_back' } } : {};
  }

  const { version } = offered;
  if (installed === undefined && !isNewer(version)) return {};
  if (!unattended) return { install: version };
  if (isOlder(version)) return { skipped: { version, cause: 'older' } };
  if (offered.format !== running.format) return { skipped: { version, cause: 'format' } };
  return unattended === 'no_restart' ? { skipped: { version, cause: 'sealed' } } : { install: version };
}

const skipReasons = {
  format: 'release_needs_format',
  rolled_back: 'release_rolled_back',
  sealed: 'release_would_seal',
} as const;

/** Returns what the last update has skipped, until the machine has rebooted or runs that release. */
export function skipsOf(saved: SavedUpdate | undefined, running: { version: string; bootId: string }): Explained[] {
  const skips: Explained[] = [];
  const release = saved?.skipped_release;
  if (release && release.cause !== 'older' && compareVersions(release.version, running.version) > 0)
    skips.push(explain(skipReasons[release.cause], { version: release.version }));
  if (saved?.skipped_reboot && saved.boot_id === running.bootId) skips.push(explain('reboot_would_seal'));
  return skips;
}

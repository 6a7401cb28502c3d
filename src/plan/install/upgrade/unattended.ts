// Decides whether a maintenance window installs a release of PhotonCloud, and for how long a skip is a problem. Pure.
// Guarantees: it installs neither an older release than the running one, nor one whose format is newer or unknown.
import { type Explained, explain } from '#model/explain/reasons.ts';
import type { SavedUpdate, Unattended } from '#plan/reboots/os-update.ts';
import { compareVersions } from './upgrade.ts';

/**
 * Returns why an unattended update leaves out the release that apt offers; undefined if it installs it. dpkg may list
 * an older version than the running one, after `cluster upgrade`.
 */
export function whyReleaseSkipped(
  offered: { version: string; format: number | undefined },
  running: { version: string; format: number },
  unattended: Unattended,
): NonNullable<SavedUpdate['skipped_release']>['cause'] | undefined {
  if (compareVersions(offered.version, running.version) < 0) return 'older';
  if (offered.format !== running.format) return 'format';
  return unattended === 'no_restart' ? 'sealed' : undefined;
}

/** Returns what the last update has skipped, until the machine has rebooted or runs that release. */
export function skipsOf(saved: SavedUpdate | undefined, running: { version: string; bootId: string }): Explained[] {
  const skips: Explained[] = [];
  const release = saved?.skipped_release;
  if (release && compareVersions(release.version, running.version) > 0)
    skips.push(
      explain(release.cause === 'sealed' ? 'release_would_seal' : 'release_needs_format', { version: release.version }),
    );
  if (saved?.skipped_reboot && saved.boot_id === running.bootId) skips.push(explain('reboot_would_seal'));
  return skips;
}

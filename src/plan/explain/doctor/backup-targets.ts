// Checks whether the backups of volumes would outlive an intruder.
import { isRemote } from '#plan/backups/repository.ts';
import type { StoreFacts } from './facts.ts';
import { checkFindings, notChecked, troubleOfFinding } from './finding.ts';
import { type Finding, isKnown } from '#plan/core/finding.ts';
import { targetFindings } from '#plan/explain/findings/backups.ts';

/**
 * Checks whether an intruder could erase the backups at the targets. Skipped on a node, which may not read them.
 * Versioning is only recommended, in a passing finding: the cluster cannot see whether it is on.
 */
export function checkBackupTargets({ backupTargets: targets, controllers, isNode }: StoreFacts): Finding[] {
  if (!targets || isNode || !isKnown(controllers)) return [];
  if (!isKnown(targets)) return checkFindings('backup_targets', [notChecked(targets)], 0, '');
  const remote = targets.value.filter(isRemote).map(({ name }) => name);
  const troubles = targetFindings(targets.value, controllers.value).map(troubleOfFinding);
  const limit = `known limit: root on a controller's machine can erase the backups at ${remote.join(', ')}; turn on versioning or snapshots there`;
  return [
    ...checkFindings('backup_targets', troubles, 0, ''),
    ...checkFindings('backup_versioning', [], remote.length, limit),
  ];
}

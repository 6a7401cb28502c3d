// Checks whether the backups of volumes would outlive an intruder.
import { reasonOf } from '#model/explain/reasons.ts';
import { isRemote } from '#plan/backups/repository.ts';
import type { StoreFacts } from './facts.ts';
import { checkFindings, notChecked, troubleOf } from './finding.ts';
import { type Finding, isKnown } from '#plan/core/finding.ts';

/**
 * Checks the targets, which a node may not read. Versioning is advice and no warning: the cluster cannot see whether it
 * is on.
 */
export function checkBackupTargets({ backupTargets: targets, controllers, isNode }: StoreFacts): Finding[] {
  if (!targets || isNode || !isKnown(controllers)) return [];
  if (!isKnown(targets)) return checkFindings('backup_targets', [notChecked(targets)], 0, '');
  const remote = targets.value.filter(isRemote).map(({ name }) => name);
  const local = targets.value
    .filter((target) => !isRemote(target))
    .map(({ name }) => troubleOf(reasonOf('backups_unprotected', { target: name })));
  const lacking = (remote.length > 0 ? controllers.value : []).map(
    ({ controller_id: id, missing_programs: programs, name = id }) =>
      programs && troubleOf(reasonOf('backup_programs_missing', { controller: name, programs })),
  );
  const limit = `known limit: root on a controller's machine can erase the backups at ${remote.join(', ')}; turn on versioning or snapshots there`;
  return [
    ...checkFindings('backup_targets', [...local, ...lacking], 0, ''),
    ...checkFindings('backup_versioning', [], remote.length, limit),
  ];
}

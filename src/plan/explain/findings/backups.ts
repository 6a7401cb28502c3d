// Findings of the backups of volumes. They have subjects of their own, so that their alerts hide none about a service.
import type { Backup, BackupTarget, Controller } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';
import { archiveFindings } from '#plan/backups/archives.ts';
import { areAllDamaged } from '#plan/backups/damage.ts';
import { backupFindings, newestOwnOf } from '#plan/backups/findings.ts';
import { isRemote } from '#plan/backups/repository.ts';
import { unsavedData } from '#plan/backups/unsaved.ts';
import { entriesOf } from '#plan/core/cluster/snapshot.ts';
import { type IndexedFacts, recordsOf } from './facts.ts';
import { type ClusterFinding, findingOf, quiet } from './finding.ts';

export function dataFindings(facts: IndexedFacts): ClusterFinding[] {
  const { nowMs, tables } = facts;
  return [
    ...entriesOf(tables.backups).flatMap(({ record }) => slotFindings(record, nowMs)),
    ...lostFindings(facts),
    ...walFindings(facts),
    ...unsavedFindings(facts),
    ...targetFindings(recordsOf(tables.backupTargets), recordsOf(tables.controllers)),
  ];
}

/**
 * Finds the backups of a slot that have failed, are overdue, or wait. A wait is only a notice, and is left out if
 * another finding names its cause.
 */
function slotFindings(backup: Backup, nowMs: number): ClusterFinding[] {
  const { obstacle, service, slot, stack } = backup;
  const subject = `backup/${service}/${slot}`;
  const findings = backupFindings(backup, nowMs).map((reason): ClusterFinding => {
    const finding = findingOf(subject, reason, { service, stack });
    const hasNoIntactBackup = reason.reason === 'backups_damaged' && areAllDamaged(backup);
    return hasNoIntactBackup ? { ...finding, severity: 'critical' } : finding;
  });
  if (obstacle === undefined || findings.some(({ details }) => details?.['problem'] === obstacle)) return findings;

  const wait = explain('data_backup_waits', { slot: `${service}/${slot}`, problem: obstacle });
  return [...findings, quiet(findingOf(subject, wait, { service, stack }))];
}

/** Finds the slots whose newest backup a controller or their node has missed at its target. The next backup ends that. */
function lostFindings({ tables }: IndexedFacts): ClusterFinding[] {
  const lost = new Set(recordsOf(tables.controllers).flatMap(({ lost_backups: ids = [] }) => ids));
  return entriesOf(tables.backups).flatMap(({ record }) => {
    const { service, slot, stack } = record;
    const newest = newestOwnOf(record);
    // A slot without a schedule may belong to a service whose backups its user has deleted.
    if (!newest || record.due_at === undefined) return [];

    const lostByNode = tables.nodes.get(record.node_id)?.record.lost_backups ?? [];
    if (!lost.has(newest.id) && !lostByNode.includes(newest.id)) return [];

    const reason = explain('backup_lost', { slot: `${service}/${slot}`, target: newest.target, id: newest.id });
    return findingOf(`backup/${service}/${slot}`, reason, { service, stack });
  });
}

/** Finds the problems of the archives of write-ahead logs. */
function walFindings({ nowMs, tables }: IndexedFacts): ClusterFinding[] {
  const archives = entriesOf(tables.archives).map(({ record }) => record);
  return archives.flatMap((archive) => {
    const { service, slot, stack } = archive;
    const reasons = archiveFindings(archive, archives, nowMs);
    return reasons.map((reason) => findingOf(`archive/${service}/${slot}`, reason, { service, stack }));
  });
}

const maxNamed = 5;

/**
 * Finds the services whose data has no backups. All services without a backup target share one finding of the cluster,
 * unless the reader sees only some `stacks`.
 */
function unsavedFindings({ stacks, tables }: IndexedFacts): ClusterFinding[] {
  // These records have the backup settings. If one is invalid, the settings are unknown.
  const settingKinds = ['cluster', 'stack', 'backup-target'];
  if ([...tables.invalid.values()].some(({ kind }) => settingKinds.includes(kind))) return [];

  const volumes = entriesOf(tables.volumes).map(({ record }) => record);
  const findings: ClusterFinding[] = [];
  const withoutTarget: string[] = [];
  for (const [service, reasons] of unsavedData(recordsOf(tables.services), volumes, tables)) {
    const stack = tables.services.get(service)?.record.stack;
    if (!stacks && reasons[0]?.reason === 'no_backup_target') withoutTarget.push(service);
    else findings.push(...reasons.map((reason) => findingOf(`backup/${service}`, reason, { stack })));
  }
  if (withoutTarget.length === 0) return findings;

  const more = withoutTarget.length > maxNamed ? ` and ${withoutTarget.length - maxNamed} more` : '';
  const services = withoutTarget.sort().slice(0, maxNamed).join(', ') + more;
  return [findingOf('cluster', explain('no_backup_target', { services })), ...findings];
}

/**
 * Finds the targets that an intruder can erase or that are almost full, and the controllers that cannot use the remote
 * ones.
 */
export function targetFindings(targets: readonly BackupTarget[], controllers: readonly Controller[]): ClusterFinding[] {
  const unprotected = targets
    .filter((target) => !isRemote(target))
    .map(({ created_at: since, name }) =>
      quiet(findingOf('cluster', explain('backups_unprotected', { target: name }), { since })),
    );
  if (!targets.some(isRemote)) return unprotected;

  const lacking = controllers.flatMap(({ controller_id: id, missing_programs: programs, name = id }) =>
    programs ? findingOf('cluster', explain('backup_programs_missing', { controller: name, programs })) : [],
  );
  const reported = controllers.flatMap((controller) => controller.low_targets ?? []);
  const low = targets.flatMap(({ name }) => {
    const shortage = reported.find(({ target }) => target === name);
    return shortage ? findingOf('cluster', explain('backup_target_low', shortage)) : [];
  });
  return [...unprotected, ...lacking, ...low];
}

// Findings of the control plane: missing controllers, master keys, the backups of the cluster, and waiting machines.
import type { BackupTarget, Controller, MasterKeys } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { explain, explainReason } from '#model/explain/reasons.ts';
import { isRemote } from '#plan/backups/repository.ts';
import { backupProblems, isOnlyLocal } from '#plan/install/recovery/cluster-backups.ts';
import { keyProblems } from '#plan/secrets/master-keys.ts';
import { eventTimeMs, type IndexedFacts, recordsOf } from './facts.ts';
import { type ClusterFinding, findingOf, quiet } from './finding.ts';

export function controllerFindings(facts: IndexedFacts): ClusterFinding[] {
  const { nowMs, tables, waiting } = facts;
  const controllers = recordsOf(tables.controllers);
  return [
    ...leaderFindings(facts),
    ...nodesWithoutController(facts).map((node) => findingOf('cluster', explain('controller_missing', { node }))),
    ...masterKeyFindings(tables.masterKeys?.record, controllers),
    ...clusterBackupFindings(controllers, recordsOf(tables.backupTargets), nowMs),
    ...(waiting > 0 ? [findingOf('cluster', explain('machine_waiting', { machines: waiting }))] : []),
  ];
}

/** Returns a finding if no controller leads, with the time of the last event that a controller wrote. */
function leaderFindings({ events, leader }: IndexedFacts): ClusterFinding[] {
  if (leader !== undefined) return [];
  const controllerEvents = events.filter(({ record }) => record.by?.startsWith('controller/'));
  const lastMs = controllerEvents.reduce((latest, { record }) => Math.max(latest, eventTimeMs(record)), 0);
  return [findingOf('cluster', explain('no_leader', lastMs > 0 ? { last: timestamp(lastMs) } : {}))];
}

/**
 * Returns the nodes with a store member but no controller. Empty if no member has a controller: then the store is the
 * operator's own.
 */
function nodesWithoutController({ access, silent: nodesWithoutAgent, tables }: IndexedFacts): string[] {
  const hostOf = (url: string): string | undefined => /^https?:\/\/\[?([^/]*?)\]?(?::\d+)?$/.exec(url)?.[1];
  const controllerHosts = new Set(recordsOf(tables.controllers).flatMap(({ api }) => api.map(hostOf)));
  const memberHosts = new Set(access?.peerUrls.map(hostOf));
  if (memberHosts.isDisjointFrom(controllerHosts)) return [];

  // A machine that is off has a finding of its own.
  return recordsOf(tables.nodes).flatMap(({ ip, node_id: id }) =>
    memberHosts.has(ip) && !controllerHosts.has(ip) && !nodesWithoutAgent.has(id) ? id : [],
  );
}

/** Finds the master keys that some or all controllers lack. */
export function masterKeyFindings(keys: MasterKeys | undefined, controllers: readonly Controller[]): ClusterFinding[] {
  return keyProblems(keys, controllers).map((problem) => findingOf('cluster', explainReason(problem)));
}

/** Finds backups of the cluster that have failed, are old, or have not left their machine. */
export function clusterBackupFindings(
  controllers: readonly Controller[],
  targets: readonly BackupTarget[],
  nowMs: number,
): ClusterFinding[] {
  const failures = backupProblems(controllers, nowMs).map((problem) => findingOf('cluster', explainReason(problem)));
  if (failures.length > 0 || !isOnlyLocal(controllers)) return failures;

  // A notice sends no alert: the operator may copy the files in another way.
  const uncopied = findingOf('cluster', explain('backup_not_copied'), { severity: 'notice' });
  // A remote target gets the backup within a minute, and a missing target is a finding of the data.
  const hasOnlyDirectories = targets.length > 0 && !targets.some(isRemote);
  return [hasOnlyDirectories ? uncopied : quiet(uncopied)];
}

// Backs up a stack before a deployment gives a service with data another image. Pure.
// Guarantees: if the backup fails, the deployment changes nothing. `whyDispensable` has the exceptions; the status then
// says that no backup precedes it.
import { replicasOf } from '#model/apps/defaults.ts';
import { adviceFields, advise, commandFor } from '#model/core/advice.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { Deployment, DeploymentStatus, StackBackup } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';
import { statusAfter, type StatusChange } from '#model/stacks/deployments.ts';
import type { Entry } from '#model/store/entry.ts';
import { awaitsMaintenance } from '#plan/backups/damage.ts';
import { backupSettingsOf, isBackedUp, whyReadOnly } from '#plan/backups/settings.ts';
import { isServedByOthers } from '#plan/backups/slot-data.ts';
import {
  type Part,
  partsOf,
  requestStackBackup,
  stateOfPart,
  type WholeBackup,
  whyIncomplete,
} from '#plan/backups/stack-backups.ts';
import { planAction, replace } from '#plan/core/cluster/context.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { timeoutStartMs } from '#plan/core/cluster/timers.ts';
import { isAbsent } from '#plan/nodes/node-health.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { runsDatabase } from '#plan/volumes/database-detection.ts';
import { slotName } from '#plan/volumes/move-record.ts';
import { servicesIn } from './deployment-records.ts';

/** How long a deployment waits for a dispensable part to start. */
const brokenPatienceMs = 60_000;

/** Returns the id of the backup before a deployment. A stack that is deleted and deployed again repeats its numbers. */
const backupIdOf = ({ number, uid }: DeploymentStatus): string => `deploy-${number}-${sha256Hex(uid).slice(0, 4)}`;

/** Requests and follows the backup of a deployment in the state `backing_up`, and then lets it roll out or fail. */
export function backUpDeployment(context: PlanContext, entry: Entry<DeploymentStatus>): void {
  const { key, record: status } = entry;
  const { number, stack } = status;
  const { nowMs, tables } = context.snapshot;
  const deployment = tables.deployments.get(stack)?.get(String(number))?.record;
  const advance = (change: StatusChange, reason: string): void =>
    planAction(context, 'deployment_advance', key, reason, [
      replace(entry, statusAfter({ ...status, status }, change, nowMs)),
    ]);
  if (!deployment) return;

  const id = backupIdOf(status);
  const isRequested = tables.stackBackups.get(stack)?.has(id);
  if (!isRequested && !needsBackup(tables, deployment)) return advance({ state: 'rolling_out' }, 'it needs no backup');

  const backup = requestStackBackup(context, { stack, backup_id: id, trigger: 'deployment', before: number });
  if (!backup) return;
  if (backup.isComplete) return advance({ state: 'rolling_out', backup_id: id }, 'its backup is complete');

  const unsaved = backup.parts.filter(({ snapshot }) => !snapshot);
  const hasEnded = backup.record.ended_at !== undefined;
  const retryAt = (timeoutStartMs(context, backup.record.started_at ?? status.since) ?? 0) + brokenPatienceMs;
  const isStuck = nowMs >= retryAt && unsaved.every((part) => stateOfPart(tables, backup.record, part) !== 'runs');
  const excuses = unsaved.flatMap((part) => whyDispensable(context, deployment, part) ?? []);
  if ((hasEnded || isStuck) && unsaved.length > 0 && excuses.length === unsaved.length) {
    const problem = excuses.join('; ').slice(0, 1000);
    return advance({ state: 'rolling_out', backup_problem: problem }, problem);
  }
  if (hasEnded) return advance(failureOf(backup, deployment), 'its backup has failed');

  context.blocked.push({ key, ...explain('schedule'), ...(nowMs < retryAt && { retryAt }) });
  // The progress is in the activity, because each write of this status is large.
  const delayed = `waiting for the backup ${id}, which another backup or a prune has delayed. ${howToSkip(deployment)}`;
  const message = isDelayed(context, backup.record) ? delayed : `waiting for the backup ${id}`;
  if (status.message !== message && status.message !== delayed)
    planAction(context, 'deployment_advance', key, message, [replace(entry, { ...status, message })]);
}

/** Checks whether a part of a run has yet to start, while its slot has other work. A verification is cancelled for it. */
function isDelayed({ snapshot: { nowMs, tables } }: PlanContext, run: StackBackup): boolean {
  const waiting = (run.parts ?? partsOf(tables, run.stack)).filter(
    (part) => stateOfPart(tables, run, part) === 'waits',
  );
  return waiting.some(({ service, slot }) => {
    const record = tables.backups.get(service)?.get(String(slot))?.record;
    if (!record) return false;
    return record.running?.task === 'backup' || record.prune !== undefined || awaitsMaintenance(record, nowMs);
  });
}

/** Checks whether a service with another image asks for a backup, and the stack has data that gets backups. */
function needsBackup(tables: ClusterTables, { backs_up: names = [], services, stack }: Deployment): boolean {
  const updated = [...servicesIn(services).values()].filter(({ name }) => names.includes(name));
  if (!updated.some((service) => backupSettingsOf(service, tables).precedesUpdates)) return false;
  if (whyReadOnly(tables.meta?.record) !== undefined) return false;
  return partsOf(tables, stack).some(({ service }) => isBackedUp(tables, service));
}

/**
 * Returns why a deployment may continue without a part that cannot be saved; undefined if it may not. A lost node does
 * not block it, unless that has the only copy of what the new images will open. A broken slot that was never saved may
 * have no data yet. Neither holds for replicated data that other members still serve.
 */
function whyDispensable(context: PlanContext, { backs_up: updated = [] }: Deployment, part: Part): string | undefined {
  const { tables } = context.snapshot;
  const [name, slot] = [part.service, String(part.slot)];
  if (isServedByOthers(tables, name)) return undefined;

  const volumes = tables.volumes.get(name);
  const node = volumes?.get(slot)?.record.node_id;
  if (node !== undefined && isAbsent(context.nodes.get(node))) {
    const isOpened = updated.includes(name) || runsDatabase(tables.services.get(name)?.record.run ?? {});
    return isOpened && volumes?.size === 1 ? undefined : `${slotName(part)} is on the lost node ${node}`;
  }

  const mayBeEmpty = isBroken(tables, part) && !tables.backups.get(name)?.get(slot)?.record.snapshots.length;
  return mayBeEmpty ? `${slotName(part)} did not work before it, and could not be saved` : undefined;
}

/** Checks whether a slot should run, and has no ready instance. */
function isBroken({ instances, services }: ClusterTables, { service: name, slot }: Part): boolean {
  const service = services.get(name)?.record;
  if (!service || service.stopped || slot >= replicasOf(service)) return false;
  return !instances
    .get(name)
    ?.values()
    .some(({ record }) => record.slot === slot && record.state === 'ready');
}

function howToSkip({ origin }: Deployment): string {
  const setting = 'set x-photoncloud.backup.before_update: false in the compose file';
  return `To deploy without a backup, ${origin.type === 'commit' ? setting : `add --no-backup, or ${setting}`}`;
}

/** Returns the next state of a deployment whose backup has failed. It only points the stack at the previous one. */
function failureOf(backup: WholeBackup, deployment: Deployment): StatusChange {
  const advice = advise`deploy again once this works: ${commandFor('runBackup', { slots: deployment.stack })}. ${howToSkip(deployment)}`;
  return {
    state: 'rolling_back',
    failure: { message: `could not back up the stack first: ${whyIncomplete(backup)}` },
    ...adviceFields(advice),
  };
}

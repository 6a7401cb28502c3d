// Backs up a stack before a deployment gives a service with data another image. Pure.
// Guarantees: without a complete backup, the deployment changes nothing, unless the stack has no data to save.
import { adviceFields, advise, commandFor } from '#model/core/advice.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { Deployment, DeploymentStatus, StackBackup } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';
import { statusAfter, type StatusChange } from '#model/stacks/deployments.ts';
import type { Entry } from '#model/store/entry.ts';
import { awaitsMaintenance } from '#plan/backups/damage.ts';
import { deploymentPatienceMs } from '#plan/backups/schedule.ts';
import { backupSettingsOf, whyReadOnly } from '#plan/backups/settings.ts';
import {
  mayHaveBackups,
  partsOf,
  requestStackBackup,
  stateOfPart,
  type WholeBackup,
  whyIncomplete,
} from '#plan/backups/stack-backups.ts';
import { planAction, replace } from '#plan/core/cluster/context.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { timeoutStartMs } from '#plan/core/cluster/timers.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { servicesIn } from './deployment-records.ts';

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

  const { ended_at: endedAt, parts, started_at: startedAt } = backup.record;
  if (endedAt !== undefined && parts?.length === 0) return advance({ state: 'rolling_out' }, 'it has no data yet');
  if (endedAt !== undefined) return advance(failureOf(backup, deployment), 'its backup has failed');

  // A part that does not work starts only after this time.
  const retryAt = (timeoutStartMs(context, startedAt) ?? 0) + deploymentPatienceMs;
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

/** Checks whether a service with another image asks for a backup, and the stack may have data that gets backups. */
function needsBackup(tables: ClusterTables, { backs_up: names = [], services, stack }: Deployment): boolean {
  const updated = [...servicesIn(services).values()].filter(({ name }) => names.includes(name));
  if (!updated.some((service) => backupSettingsOf(service, tables).precedesUpdates)) return false;
  if (whyReadOnly(tables.meta?.record) !== undefined) return false;
  return mayHaveBackups(tables, stack);
}

const setting = 'x-photoncloud.backup.before_update: false';

function howToSkip({ origin }: Deployment): string {
  const inFile = `set ${setting} in the compose file`;
  return `To deploy without a backup, ${origin.type === 'commit' ? inFile : `add --no-backup, or ${inFile}`}`;
}

/** Returns the next state of a deployment whose backup has failed. It only points the stack at the previous one. */
function failureOf(backup: WholeBackup, deployment: Deployment): StatusChange {
  const advice = advise`deploy again once this works: ${commandFor('runBackup', { slots: deployment.stack })}. ${howToSkip(deployment)}`;
  // The failure of a commit is also shown without the advice.
  const hint = deployment.origin.type === 'commit' ? ` (${setting} turns that off)` : '';
  return {
    state: 'rolling_back',
    failure: { message: `could not back up the stack first${hint}: ${whyIncomplete(backup)}` },
    ...adviceFields(advice),
  };
}

// Plans all runs of a job: run.ts plans a single run, schedule.ts when a run starts by schedule.
// Guarantees: an instance without an active run ends; the job's `keep` limits how many ended runs stay; a broken run
// stays as it is, with its instances.
import { jobSettingsOf, scheduleOf } from '#model/jobs/defaults.ts';
import { revisionOfStored } from '#model/apps/revision.ts';
import type { Entry } from '#model/store/entry.ts';
import type { JobRun, Service } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';
import { planAction, remove, replace } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { dependencyWait } from '#plan/apps/services/dependencies.ts';
import { deleteEnded, endInstance } from '#plan/apps/services/ending.ts';
import { admitRequest } from '#plan/apps/services/grants.ts';
import { type InstanceView, servicePartsOf } from '#plan/apps/instances/instance-views.ts';
import { endOrphan } from '#plan/apps/services/orphans.ts';
import { absentImageWait, imageOfRevision, loginWait } from '#plan/apps/rollouts/revision-image.ts';
import { secretWait } from '#plan/apps/services/secrets.ts';
import { deleteOldRevisions } from '#plan/apps/rollouts/revisions.ts';
import { advanceRun, hasEnded } from './run.ts';
import { planSchedule } from './schedule.ts';
import { roomWait } from './task.ts';
import type { JobPass } from './run-transaction.ts';
import type { ServiceReport } from '#plan/core/cluster/status.ts';

/** Plans the runs of a job, and returns its status. */
export function planJob(context: PlanContext, entry: Entry<Service>): ServiceReport {
  const service = entry.record;
  const minReadyMs = 0;
  const parts = servicePartsOf(context, service.name, minReadyMs);
  const runs = runsOf(context, service.name);
  const active = runs.filter(({ record }) => !hasEnded(record));
  const report = emptyReport(revisionOfStored(service));
  const pass: JobPass = {
    context,
    service,
    parts,
    views: new Map(parts.instances.map((view) => [view.id, view])),
    report,
    active,
    owned: new Set(),
    ungranted: admitRequest(context, entry),
    placers: new Map(),
  };

  const wait = pass.ungranted ?? loginWait(context, service, report.revision);
  if (wait) report.blocked.push(wait);
  planSchedule(context, entry, active, report);
  for (const run of active) advanceRun(pass, run);
  if (!wait && scheduleOf(service)?.paused === false) checkNextRun(pass, runs);

  endUnneededInstances(pass);
  deleteOldRuns(context, service, runs);
  const current = revisionOfStored(service);
  deleteOldRevisions(
    context,
    service.name,
    (revisionId) => revisionId === current || active.some(({ record }) => record.revision === revisionId),
  );

  countTasks(pass, report);
  for (const { slot: _slot, ...reason } of report.blocked) context.blocked.push({ key: entry.key, ...reason });
  return report;
}

/** Reports what would keep the next scheduled run from starting, which may be weeks away. */
function checkNextRun(pass: JobPass, runs: readonly Entry<JobRun>[]): void {
  const { active, context, parts, report, service } = pass;
  const { revision = '' } = report;
  const image = imageOfRevision(context, service, revision);
  report.imageDigest = image?.image_digest;

  // If this revision has run, a node has its own copy of the image, whatever the registry has.
  const hasRun = runs.some(
    ({ record }) => record.revision === revision && record.tasks?.some(({ exit_code: code }) => code !== undefined),
  );
  const wait =
    secretWait(context, service) ??
    (active.length === 0 ? dependencyWait(context, service) : undefined) ??
    (image ? undefined : explain('image_pending', { image: service.run?.image ?? '' })) ??
    (report.imageDigest === undefined && !hasRun ? absentImageWait(context, service, revision) : undefined) ??
    // The next run gets the room of the current one, which reports its own obstacles.
    (active.length === 0 && parts.instances.length === 0 ? roomWait(pass) : undefined);
  if (wait) report.blocked.push(wait);
}

function emptyReport(revision: string | undefined): ServiceReport {
  return {
    revision,
    desired: 0,
    ready: 0,
    updated: 0,
    rollout: undefined,
    imageDigest: undefined,
    blocked: [],
    conditions: [],
  };
}

/** Returns the runs of a job, the oldest first. */
function runsOf(context: PlanContext, name: string): Entry<JobRun>[] {
  const runs = [...(context.snapshot.tables.jobRuns.get(name)?.values() ?? [])];
  return runs.sort((a, b) => a.createRevision - b.createRevision || (a.key < b.key ? -1 : 1));
}

/** Adds the pending and the running tasks of a job to the counts in its report. */
function countTasks({ active, views }: JobPass, report: ServiceReport): void {
  for (const { record } of active) {
    for (const task of record.tasks ?? []) {
      if (task.state !== 'pending' && task.state !== 'running') continue;
      report.desired++;
      if (task.state === 'running' && views.get(task.instance_id ?? '')?.ready) report.ready++;
    }
  }
  report.updated = report.ready;
}

/** Checks whether an instance belongs to a run with a broken record. */
function isOfBrokenRun(context: PlanContext, service: string, runId: string | undefined): boolean {
  return runId !== undefined && context.snapshot.tables.invalid.has(context.key('job-run', service, runId));
}

/** Ends instances that no run needs: those of ended or deleted runs, and those from before the service was a job. */
function endUnneededInstances({ context, parts, owned, service }: JobPass): void {
  const mayStay = (view: InstanceView): boolean =>
    owned.has(view.id) ||
    isOfBrokenRun(context, service.name, view.record.job?.run_id) ||
    // An operator registered it.
    (view.assignment === undefined && view.record.slot === undefined);
  for (const view of parts.instances) if (!mayStay(view)) endInstance(context, view, 'no run needs it');
  for (const orphan of parts.orphans) {
    const { instance_id: id, job, drain_s: drainS = 0 } = orphan.record;
    if (!owned.has(id) && !isOfBrokenRun(context, service.name, job?.run_id)) endOrphan(context, orphan, drainS);
  }

  // Runs record the ends of their own instances; here only an operator's change of `desired` is passed on.
  const isActiveTask = (view: InstanceView): boolean =>
    owned.has(view.id) && !view.gone && !view.failedWithNode && !!view.assignment;
  const isSkipped = (view: InstanceView): boolean => mayStay(view) && !isActiveTask(view);
  deleteEnded(context, parts, isSkipped);
}

/** Deletes the oldest ended runs. Their output is then deleted with the other obsolete reports. */
function deleteOldRuns(context: PlanContext, service: Service, runs: readonly Entry<JobRun>[]): void {
  const ended = runs.filter(({ record }) => hasEnded(record));
  const surplus = ended.slice(0, Math.max(0, ended.length - jobSettingsOf(service).keep));
  for (const run of surplus) forgetRun(context, run, 'only the newest runs are kept (job.keep)');
}

function forgetRun(context: PlanContext, run: Entry<JobRun>, reason: string): void {
  planAction(context, 'job_forget', run.key, reason, [remove(run)]);
}

/** Checks whether a service that was a job still has runs, or instances of their tasks. */
export function hasRuns(context: PlanContext, name: string): boolean {
  const { instances, jobRuns } = context.snapshot.tables;
  if (jobRuns.has(name)) return true;
  for (const { record } of instances.get(name)?.values() ?? []) if (record.job) return true;
  return false;
}

/**
 * Plans a service that was a job and still has runs, and returns its status, which is blocked. It ends the tasks, and
 * deletes the runs once all tasks have stopped. Only then can the service's own instances start.
 */
export function planPreviousJob(context: PlanContext, entry: Entry<Service>): ServiceReport {
  const service = entry.record;
  const minReadyMs = 0;
  const parts = servicePartsOf(context, service.name, minReadyMs);
  const tasks = parts.instances.filter((view) => view.record.job !== undefined);
  for (const view of tasks) endInstance(context, view, 'its service is no longer a job');
  const orphans = parts.orphans.filter(({ record }) => record.job !== undefined);
  for (const orphan of orphans) endOrphan(context, orphan, orphan.record.drain_s ?? 0);
  deleteEnded(context, parts, (view) => view.record.job === undefined || isHeldForRun(context, view));

  const haveAllStopped = orphans.length === 0 && tasks.every((view) => isHeldForRun(context, view));
  if (haveAllStopped) forgetRuns(context, service.name, 'its service is no longer a job');
  else endRuns(context, service.name);

  const report = emptyReport(revisionOfStored(service));
  const reason = explain('previous_job');
  report.blocked.push(reason);
  context.blocked.push({ key: entry.key, ...reason });
  return report;
}

/**
 * Checks whether an instance is a stopped task whose run still exists. Its record must stay as long as the run: if the
 * job is restored, the run must know how the task ended.
 */
export function isHeldForRun({ snapshot }: PlanContext, { gone, record }: InstanceView): boolean {
  return (
    gone && record.job !== undefined && (snapshot.tables.jobRuns.get(record.service)?.has(record.job.run_id) ?? false)
  );
}

/** Ends the runs of a deleted job, even if a job of the same name is created at once. */
export function endRuns(context: PlanContext, name: string): void {
  for (const run of runsOf(context, name)) {
    if (hasEnded(run.record) || run.record.ending !== undefined) continue;
    planAction(context, 'job_advance', run.key, 'its job was deleted, or became a service', [
      replace(run, { ...run.record, ending: 'job_deleted' }),
    ]);
  }
}

/** Deletes all runs of a job, ended or not. */
export function forgetRuns(context: PlanContext, name: string, reason: string): void {
  for (const run of runsOf(context, name)) forgetRun(context, run, reason);
}

// What upgrades, rotations and restores of a database server share: their record, their steps, and what they wait for.
// Pure.
import { sha256Hex } from '#model/core/digest.ts';
import { age } from '#model/core/duration.ts';
import type { Entry } from '#model/store/entry.ts';
import type { DatabaseChange, JobRun, Service } from '#model/core/generated.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import { parseTimestamp, pastMs } from '#model/core/time.ts';
import { findCrashLoop } from '#plan/apps/rollouts/crash-loops.ts';
import { findFailedStarts } from '#plan/apps/rollouts/failed-starts.ts';
import { failedProgressOf, type Progress, progressOf } from '#plan/apps/rollouts/progress.ts';
import { requestedReplicas } from '#plan/apps/rollouts/replaced-change.ts';
import type { RecordWrite } from '#plan/core/cluster/actions.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { runProgress } from '#plan/jobs/progress.ts';
import { newRun } from '#plan/jobs/run.ts';
import { isImageFailure } from '#plan/apps/rollouts/builds.ts';

/** The next state of a change, and the records that are written with it. */
export interface Step {
  change: DatabaseChange;
  writes?: RecordWrite[];
  /** When time alone leads to another step. */
  retryAt?: number;
}

export function waiting(change: DatabaseChange, message: string): Step {
  return { change: { ...change, message } };
}

/** Returns the step that ends a change. It has failed if it has a `problem`. */
export function ending({ message: _message, ...change }: DatabaseChange, problem = change.problem): Step {
  if (problem === undefined) return { change: { ...change, outcome: 'done' } };
  return { change: { ...change, outcome: 'failed', problem, ...(change.cancelled && { was_cancelled: true }) } };
}

export function recordsIn<R>(table: ReadonlyMap<string, Entry<R>> | undefined): R[] {
  return [...(table?.values() ?? [])].map(({ record }) => record);
}

/** Returns the write that starts a run of a job. */
export function startRun(context: PlanContext, job: string): RecordWrite {
  const { nonce, nowMs } = context.snapshot;
  const run = newRun(job, nowMs, sha256Hex(`${nonce}/${job}`).slice(0, 4));
  return { key: context.key('job-run', job, run.run_id), record: run, expect: 0 };
}

/**
 * Returns a failure if a service or a job cannot start without a user: it lacks a grant or a registry login, or the
 * build or pull of its image fails. Returns undefined otherwise, or if its status is not about its current record.
 */
export function obstacleOf({ services, statuses }: ClusterTables, name: string): Progress | undefined {
  const status = statuses.get(name)?.record;
  const blocked = status?.blocked.find(
    ({ reason }) => reason === 'grant_missing' || reason === 'login_needed' || isImageFailure(reason),
  );
  const isCurrent = status?.observed_mod_revision === services.get(name)?.modRevision;
  return blocked && isCurrent ? { state: 'failed', text: `${blocked.reason}: ${blocked.message}` } : undefined;
}

/**
 * Returns the progress of a job's run. A waiting run without a running task counts as failed if its job cannot start
 * without a user. `run`: undefined if its record is deleted.
 */
export function progressOfRun(tables: ClusterTables, job: string, run: JobRun | undefined): Progress {
  const progress = runProgress(run);
  const isBlocked = progress.state === 'waiting' && !run?.tasks?.some(({ state }) => state === 'running');
  return (isBlocked && obstacleOf(tables, job)) || progress;
}

/**
 * Returns the progress of a service's rollout to its current record: done, waiting or failed. Like `--wait`, it fails
 * after a crash loop or a failed start. Unlike that, it waits until canaries are promoted.
 */
export function progressOfService(
  { invalid, snapshot: { tables } }: PlanContext,
  { modRevision, record }: Entry<Service>,
): Progress {
  const { name } = record;
  const status = tables.statuses.get(name)?.record;
  const instances = recordsIn(tables.instances.get(name));
  const replicas = requestedReplicas(record);
  const unreadable = invalid.partsOf.get(name)?.length ?? 0;
  const observed = { service: modRevision, ...(replicas !== undefined && { replicas }), status, instances, unreadable };

  const progress = obstacleOf(tables, name) ?? progressOf({ service: name, modRevision }, observed);
  if (progress.state === 'done' && status?.rollout?.canary) return { ...progress, state: 'waiting' };
  if (progress.state !== 'waiting' || !status || status.observed_mod_revision < modRevision) return progress;

  // The change has started the instances of this revision, so all their failures count.
  const noRestarts = new Map(instances.map(({ instance_id: id }) => [id, 0]));
  const crashMemory = { past: noRestarts, starting: '', atChange: noRestarts };
  const { looping } = findCrashLoop({ service: record, status, instances }, [], crashMemory);
  if (looping) return failedProgressOf(looping, 'crash loop');

  const unstarted = findFailedStarts(instances, new Set()).failed.find(({ revision }) => revision === status.revision);
  return unstarted ? failedProgressOf(unstarted, 'not started') : progress;
}

/** Describes the work of a database change, for messages. */
export function workOf({ restore, upgrade }: DatabaseChange): string {
  if (upgrade) return `upgrade to ${upgrade.image}`;
  return restore ? `restore to ${restore.at}` : 'rotation';
}

/** Returns what a change does now, or how it has ended, as a reason. */
export function explainChange(change: DatabaseChange): Explained {
  const { message: progress = 'waiting for a controller', outcome, problem = '', service } = change;
  const work = workOf(change);
  if (outcome === undefined) return explain('database_changing', { service, work, progress });
  if (outcome === 'failed') return explain('database_change_failed', { service, problem });

  const original = change.restore?.database === undefined ? change.restore?.from : undefined;
  return explain('database_changed', { service: original ?? service, work });
}

const outcomeShownMs = 86_400_000;
const ageMs = ({ since }: DatabaseChange, nowMs: number): number => Math.max(0, nowMs - (parseTimestamp(since) ?? 0));

/** Describes a change that is under way, or that has succeeded within the last day. */
export function describeChange(change: DatabaseChange, nowMs: number): string | undefined {
  const { message } = explainChange(change);
  const ms = ageMs(change, nowMs);
  if (change.outcome === undefined) return message;
  return change.outcome === 'done' && ms < outcomeShownMs ? `${message}, ${age(ms)} ago` : undefined;
}

/** Returns why a change has failed within the last day, unless a user has cancelled it. */
export function changeFailure(change: DatabaseChange, nowMs: number): Explained | undefined {
  return change.outcome === 'failed' && !change.cancelled && nowMs - pastMs(change.since, nowMs) < outcomeShownMs
    ? explainChange(change)
    : undefined;
}

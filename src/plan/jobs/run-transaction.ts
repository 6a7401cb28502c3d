// Collects the changes of one pass over a run of a job. They become one transaction.
import type { Entry } from '#model/store/entry.ts';
import type { JobRun, Service } from '#model/core/generated.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import type { Placer } from '#plan/placement/placer.ts';
import type { InstanceView, ServiceParts } from '#plan/apps/instances/instance-views.ts';
import type { ClusterAction, RecordWrite } from '#plan/core/cluster/actions.ts';
import type { ServiceReport } from '#plan/core/cluster/status.ts';

/** All runs of one job in one pass. */
export interface JobPass {
  context: PlanContext;
  service: Service;
  parts: ServiceParts;
  views: ReadonlyMap<string, InstanceView>;
  report: ServiceReport;
  /** Runs that have not ended, oldest first. */
  active: readonly Entry<JobRun>[];
  /** Instances that belong to a task of a run. */
  owned: Set<string>;
  /** Why no run may begin: the job requests more than its grant covers. */
  ungranted: Explained | undefined;
  /** By revision. */
  placers: Map<string, Placer>;
}

export type Task = NonNullable<JobRun['tasks']>[number];

/** The changes to one run in one pass. */
export interface Step {
  pass: JobPass;
  entry: Entry<JobRun>;
  run: JobRun;
  tasks: Task[];
  writes: RecordWrite[];
  guards: ClusterAction['guards'];
  /** Instances that the transaction may still create or delete. */
  left: number;
  /** What the run waits for. */
  waits: Wait[];
}

/** What a run or one of its tasks waits for. */
export interface Wait extends Explained {
  /** Absent if the whole run waits. */
  task?: number;
}

const maxInstances = 40;

/** Returns a step without changes, with copies of the run and its tasks that the caller may change. */
export function beginStep(pass: JobPass, entry: Entry<JobRun>): Step {
  const tasks = (entry.record.tasks ?? []).map((task) => ({ ...task }));
  return { pass, entry, run: { ...entry.record }, tasks, writes: [], guards: [], left: maxInstances, waits: [] };
}

/** Records what a task waits for. */
export function waitFor(step: Step, { index }: Task, problem: string): void {
  step.waits.push({ ...explain('job_waits', { problem, task: index }), task: index });
}

/** Requests another plan at `retryAt`, when the run changes by time alone. */
export function wake({ entry, pass }: Step, retryAt: number, problem: string): void {
  pass.context.blocked.push({ key: entry.key, ...explain('job_timer', { problem }), retryAt });
}

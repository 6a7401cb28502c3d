// The progress and the output of a job's run. Pure.
import type { JobRun } from '#model/core/generated.ts';
import type { Progress } from '#plan/apps/rollouts/progress.ts';

type Task = NonNullable<JobRun['tasks']>[number];

/** Checks whether the run has ended, in any way. */
export function isOver(run: JobRun): boolean {
  return run.state === 'succeeded' || run.state === 'failed' || run.state === 'stopped';
}

/** Describes the states of a run's tasks: `1/3 succeeded, 2 running`. */
export function tasksText({ tasks = [] }: JobRun): string {
  const count = (state: Task['state']): number => tasks.filter((task) => task.state === state).length;
  const parts = [`${count('succeeded')}/${tasks.length} succeeded`];
  for (const state of ['running', 'pending', 'failed', 'stopped'] as const) if (count(state) > 0) parts.push(`${count(state)} ${state}`);
  const attempts = Math.max(0, ...tasks.map((task) => task.attempts));
  return `${parts.join(', ')}${attempts > 1 ? `, ${attempts} attempts` : ''}`;
}

/** Returns the progress of a run, for a caller that waits for it. `run`: undefined if its record is deleted. */
export function runProgress(run: JobRun | undefined): Progress {
  if (!run) return { state: 'failed', text: 'its record was deleted' };
  const counts = (run.tasks ?? []).length === 0 ? '' : `: ${tasksText(run)}`;
  const why = run.message === undefined ? '' : `: ${run.message}`;
  if (run.state === 'succeeded') return { state: 'done', text: `succeeded${counts}` };
  if (isOver(run)) return { state: 'failed', text: `${run.state}${counts}${why}` };
  if (run.state === undefined) return { state: 'waiting', text: 'waiting for a controller' };
  return { state: 'waiting', text: `${run.ending === undefined ? run.state : 'ending'}${counts}${why}` };
}

/** Returns the new part of an output. `missed`: the output between the two parts is lost. */
export function newOutput(before: string, now: string): { text: string; missed: boolean } {
  if (now.startsWith(before)) return { text: now.slice(before.length), missed: false };
  // The record has only the end of the output: searches it for the last printed part.
  const mark = before.slice(-1024);
  const at = now.lastIndexOf(mark);
  return at < 0 ? { text: now, missed: true } : { text: now.slice(at + mark.length), missed: false };
}

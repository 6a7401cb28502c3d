// Reads the last output of a run's tasks from the store.
// Guarantees: uses only the output of the node that ran a task's last attempt. Each operation throws `not_found`,
// `invalid_record`, and `invalid_argument` for a task that the run does not have.
import { parseRecord } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { JobOutput, JobRun } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import type { OpContext } from '#ops/core/context.ts';
import { documentOf, readEntries, reportedPrefixes } from '#ops/store/read.ts';
import { type StoreEvent, stream, withMirror } from '#ops/core/stream.ts';
import { latestRunOf } from './find-run.ts';
import { isOutputOf, isOver, newOutput } from '#plan/jobs/progress.ts';
import { whenAborted } from '#ops/core/agents.ts';
import { mirroredEntry } from '#ops/store/mirrored-records.ts';

/** The output to read. */
export interface OutputQuery {
  /** `RUN`, `JOB/RUN`, or a job for its newest run. */
  run: string;
  /** Only the output of the task with this index. */
  task?: number | undefined;
}

/** The first event: the run that the query means. */
export interface RunEvent {
  type: 'run';
  run: JobRun;
  /** The query named a job, and this is its newest run. */
  newest: boolean;
}

/** Output of a task that earlier events did not have. */
export interface OutputEvent extends Pick<JobOutput, 'task' | 'attempt' | 'text'> {
  type: 'output';
  /** The number of tasks of the run. */
  tasks: number;
  /** It is the first output of a later attempt. */
  retried: boolean;
  /** Output before this text is lost. */
  missed: boolean;
}

async function* findRun(context: OpContext, { run: name, task }: OutputQuery): AsyncGenerator<RunEvent, JobRun> {
  const { record: run } = await latestRunOf(context, name);
  yield { type: 'run', run, newest: name.split('/').at(-1) !== run.run_id };
  if (task !== undefined && run.tasks && !run.tasks.some(({ index }) => index === task)) {
    throw new PhotonError('invalid_argument', `there is no task ${task}`, {
      where: `job-run/${run.service}/${run.run_id}`,
      expected: `0 to ${run.tasks.length - 1}`,
    });
  }
  return run;
}

/** Returns the documents with the output, sorted by task. @role viewer for stacks */
export async function* readJobOutput(context: OpContext, query: OutputQuery): AsyncGenerator<RunEvent, JobOutput[]> {
  return outputsOf(context, yield* findRun(context, query), query.task);
}

/** Returns the stored output of a run, or of one of its tasks, sorted by task. Throws only the errors of the store. */
export async function outputsOf(context: OpContext, run: JobRun, task?: number): Promise<JobOutput[]> {
  return (await readEntries(context, 'job-output', [run.service, run.run_id]))
    .filter(({ record }) => isOutputOf(run, task, record))
    .sort((a, b) => Number(a.record.task) - Number(b.record.task))
    .map((entry) => documentOf('job-output', entry) as unknown as JobOutput);
}

/** Yields existing and new output, until the run ends or is deleted, or the signal fires. @role viewer for stacks */
export async function* followJobOutput(
  context: OpContext,
  query: OutputQuery,
): AsyncGenerator<RunEvent | OutputEvent | StoreEvent, void> {
  const { clusterId } = context;
  const run = yield* findRun(context, query);
  const key = keyOf(clusterId, 'job-run', run.service, run.run_id);
  const prefixes = reportedPrefixes(clusterId, 'job-output');
  const lastOutputByTask = new Map<string, JobOutput>();
  yield* stream<OutputEvent | StoreEvent, void>(context.signal, (emit, signal) =>
    withMirror(context, [key, ...prefixes], emit, async (mirror) => {
      const { promise: ended, resolve } = Promise.withResolvers<void>();
      void whenAborted(signal).then(resolve);
      await Promise.race([ended, mirror.ready.catch(() => resolve())]);
      const emitNewOutput = (): void => {
        const latestRun = mirroredEntry(clusterId, mirror, 'job-run', run.service, run.run_id)?.record ?? run;
        for (const kv of prefixes.flatMap((prefix) => [...mirror.entries(prefix)])) {
          const record = parseRecord(clusterId, 'job-output', kv);
          if (!record || !isOutputOf(latestRun, query.task, record)) continue;
          const event = eventOf(latestRun, lastOutputByTask.get(record.task), record);
          lastOutputByTask.set(record.task, record);
          if (event.retried || event.text !== '') emit(event);
        }
        // A run ends only after the complete output of its tasks is in the store.
        if (isOver(latestRun) || !mirror.get(key)) resolve();
      };
      emitNewOutput();
      const changes = mirror.onChange(emitNewOutput);
      await ended;
      changes.cancel();
    }),
  );
}

/** Returns the event for a task's output record, with only the text that is new since the record `before`. */
function eventOf(
  { tasks = [] }: JobRun,
  before: JobOutput | undefined,
  { attempt, cut, task, text, ...now }: JobOutput,
): OutputEvent {
  const retried = before !== undefined && before.instance_id !== now.instance_id;
  const fresh = before && !retried ? newOutput(before.text, text) : { text, missed: cut === true };
  return { type: 'output', task, ...(attempt !== undefined && { attempt }), tasks: tasks.length, retried, ...fresh };
}

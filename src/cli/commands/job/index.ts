// job run|list|stop: starts, lists and stops runs of jobs.
import { scheduleOf } from '#model/defaults.ts';
import { encodeRecord, type Entry } from '#model/entry.ts';
import { exitCodes, PhotonError } from '#model/errors.ts';
import type { JobRun, Service, ServiceStatus } from '#model/generated.ts';
import { keyOf } from '#model/keys.ts';
import { parseTimestamp, timestamp } from '#model/time.ts';
import { commitChange } from '#ops/audit/commit.ts';
import type { Mirror } from '#store/mirror.ts';
import { changeRecord, readValid } from '#ops/records/change.ts';
import { printChange, progressContext } from '#cli/output/result.ts';
import { ageOf, stateCell } from '#cli/output/columns.ts';
import type { Context } from '#cli/context.ts';
import { age } from '#model/duration.ts';
import { exitCodeOfRun, isOver, runProgress, tasksText } from './progress.ts';
import { newestFirst, runIn, runOf } from './find-run.ts';
import { checkExists, documentOf, entryOf, idsOfFound, listKind, printable } from '#ops/records/read.ts';
import { renderData } from '#cli/output/result.ts';
import { type Cell, renderTable } from '#cli/output/table.ts';
import { waitRows } from '#cli/apply/wait.ts';
import { type Rows } from '#ops/wait/rows.ts';

export interface RunJobOptions {
  detach: boolean;
  /** Longest time to wait; absent: until the run ends. */
  waitMs?: number;
}

/** The longest possible delay of a timer. */
const forEverMs = 2 ** 31 - 1;

/** Starts a run, waits until it ends, and returns its exit code. */
export async function runJob(context: Context, name: string, options: RunJobOptions): Promise<number> {
  const { output, terminal } = context;
  const { record: service } = await readValid(context, 'service', [name]);
  if (service.kind !== 'job') {
    throw new PhotonError('unsupported', 'is not a job, and only jobs have runs', {
      where: `service/${name}`,
      next: 'To run it to completion, apply it with kind: Job',
    });
  }
  const { modRevision, run } = await startRun(context, name);
  const { run_id: runId } = run;
  const shown = progressContext(context);
  if (options.detach) {
    printChange(
      context,
      { kind: 'job-run', id: `${name}/${runId}`, changed: true, mod_revision: modRevision },
      { done: 'created', already: '' },
    );
    return exitCodes.done;
  }
  shown.terminal.out(`job-run/${name}/${runId} created\n`);
  const { code, run: last } = await waitForRun(shown, run, options.waitMs);
  if (!last || !isOver(last.record)) {
    if (last) terminal.err(`the run continues; stop it with: photoncloud-ctl job stop ${runId}\n`);
    return code;
  }
  if (output === 'json' || output === 'yaml') terminal.out(renderData(output, documentOf('job-run', last)));
  else if (last.record.state !== 'succeeded') terminal.err(`for its output: photoncloud-ctl job logs ${runId}\n`);
  return exitCodeOfRun(last.record);
}

/** Creates the record of a run. */
export async function startRun(context: Context, name: string): Promise<{ run: JobRun; modRevision: number }> {
  const { clock, clusterId, random } = context;
  const now = timestamp(clock.now());
  const tail = `-${now.slice(0, 19).replaceAll(/[-:]/g, '').replace('T', '-')}-${random.hex(2)}`;
  const runId = `${name.slice(0, 63 - tail.length).replace(/-+$/, '')}${tail}`;
  const run: JobRun = { service: name, run_id: runId, trigger: 'operator', created_at: now, desired: 'running' };
  const key = keyOf(clusterId, 'job-run', name, runId);
  const outcome = await commitChange(context, { key, value: encodeRecord(run), expect: 0 }, undefined);
  if (outcome.status === 'failed') throw outcome.error;
  if (outcome.status !== 'done')
    throw new PhotonError('conflict', 'a run with this id exists already', {
      where: `job-run/${name}/${runId}`,
      next: 'Run the command again',
    });
  return { run, modRevision: outcome.revision };
}

/** Waits until a run has ended. Returns its latest record, if it still exists. */
async function waitForRun(context: Context, run: JobRun, waitMs = forEverMs): Promise<{ code: number; run: Entry<JobRun> | undefined }> {
  let last: Entry<JobRun> | undefined;
  const { rows, watched } = runRows(context, [run], (seen) => (last = seen));
  const code = await waitRows(context, rows, watched, waitMs);
  return { code, run: last };
}

export function runRows({ clusterId }: Context, runs: readonly JobRun[], see?: (run: Entry<JobRun> | undefined) => void): Rows {
  const keys = runs.map(({ run_id: id, service }) => keyOf(clusterId, 'job-run', service, id));
  const rows = runs.map(({ run_id: id, service }, at) => {
    const key = keys[at] ?? '';
    const evaluate = (mirror: Mirror) => {
      const run = runIn(clusterId, mirror, key);
      see?.(run);
      // Waits while the record is invalid, until the operator fixes or deletes it.
      return run || !mirror.get(key) ? runProgress(run?.record) : { state: 'waiting' as const, text: 'its record is invalid' };
    };
    return { name: id, about: `job-run/${service}/${id}`, evaluate };
  });
  return { rows, watched: keys };
}

export async function stopRun(context: Context, name: string, { waitMs }: { waitMs?: number }): Promise<number> {
  const { record: run } = await runOf(context, name);
  const ids = [run.service, run.run_id];
  const settled = await changeRecord(context, 'job-run', ids, (record) => (isOver(record) ? record : { ...record, desired: 'stopped' }));
  printChange(context, settled, { done: 'stopping', already: 'has ended or is being stopped already' });
  if (waitMs === undefined) return exitCodes.done;
  const { code, run: last } = await waitForRun(progressContext(context), run, waitMs);
  // The command succeeds regardless of how the run ended.
  return last && isOver(last.record) ? exitCodes.done : code;
}

/** Prints all jobs, or the runs of one job with the newest first. */
export async function listJobs(context: Context, name: string | undefined): Promise<number> {
  if (name === undefined) return listAll(context);
  const { record: service } = await readValid(context, 'service', [name]);
  if (service.kind !== 'job') throw new PhotonError('unsupported', 'is not a job', { where: `service/${name}` });
  const found = newestFirst(await listKind(context, 'job-run', [name]));
  const { clock, output, terminal } = context;
  if (output === 'json' || output === 'yaml') {
    terminal.out(renderData(output, found.map(printable)));
    return exitCodes.done;
  }
  const rows = found.map((one): Cell[] => {
    const run = entryOf(one)?.record as JobRun | undefined;
    if (!run) return [{ text: idsOfFound(one).at(-1) ?? '' }, { text: 'INVALID', tone: 'bad' }];
    const tookMs = (parseTimestamp(run.ended_at ?? '') ?? clock.now()) - (parseTimestamp(run.started_at ?? '') ?? Number.NaN);
    return [
      { text: run.run_id },
      stateCell(run.state ?? 'pending'),
      { text: run.tasks ? tasksText(run) : '' },
      { text: String(run.exit_code ?? '') },
      { text: run.trigger },
      { text: ageOf(run.created_at, clock.now()) },
      { text: Number.isNaN(tookMs) ? '' : age(tookMs) },
      { text: run.message ?? '' },
    ];
  });
  terminal.out(renderTable(['RUN', 'STATE', 'TASKS', 'EXIT', 'TRIGGER', 'AGE', 'TOOK', 'MESSAGE'], rows, terminal.colour));
  return exitCodes.done;
}

async function listAll(context: Context): Promise<number> {
  const { clock, output, terminal } = context;
  const [services, statuses, runs] = await Promise.all([
    listKind(context, 'service'),
    listKind(context, 'service-status'),
    listKind(context, 'job-run'),
  ]);
  if (services.length === 0) await checkExists(context);
  const jobs = services.flatMap((one) => {
    const record = entryOf(one)?.record as Service | undefined;
    return record?.kind === 'job' ? [record] : [];
  });
  const statusOf = new Map(statuses.map((one) => [idsOfFound(one)[0], entryOf(one)?.record as ServiceStatus | undefined]));
  const rows = jobs.map((job) => {
    const own = newestFirst(runs).flatMap((one) => (idsOfFound(one)[0] === job.name ? [entryOf(one)?.record as JobRun | undefined] : []));
    const known = own.filter((run) => run !== undefined);
    const schedule = scheduleOf(job);
    return { job, schedule, last: known[0], active: known.filter((run) => !isOver(run)).length, next: statusOf.get(job.name)?.next_run_at };
  });
  if (output === 'json' || output === 'yaml') {
    const data = rows.map(({ job, active, last, next }) => ({
      job: job.name,
      ...(job.schedule && { schedule: job.schedule }),
      active,
      ...(last && { last_run: last }),
      ...(next !== undefined && { next_run_at: next }),
    }));
    terminal.out(renderData(output, data));
    return exitCodes.done;
  }
  const cells = rows.map(({ job, schedule, active, last, next }): Cell[] => [
    { text: job.name },
    { text: schedule ? `${schedule.cron} ${schedule.time_zone}${schedule.paused ? ' (paused)' : ''}` : '' },
    { text: String(active) },
    { text: last?.run_id ?? '' },
    last ? stateCell(last.state ?? 'pending') : { text: '' },
    { text: ageOf(last?.created_at, clock.now()) },
    { text: next ?? '' },
  ]);
  terminal.out(renderTable(['JOB', 'SCHEDULE', 'ACTIVE', 'LAST RUN', 'STATE', 'AGE', 'NEXT'], cells, terminal.colour));
  return exitCodes.done;
}

// Starts and stops runs of jobs, and waits for their end.
import type { Entry } from '#model/store/entry.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { JobRun, Service } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { commitChange } from '#ops/store/audited-commit.ts';
import type { OpContext } from '#ops/core/context.ts';
import { checkGranted } from '#ops/write/grants.ts';
import { type Changed, changeRecord, readValid } from '#ops/store/change.ts';
import { parseWholeIds } from '#ops/store/kinds.ts';
import { documentOf, readEntries, readOne } from '#ops/store/read.ts';
import type { Written } from '#ops/store/written.ts';
import { checkVersions, readVersions } from '#ops/write/secret-versions.ts';
import {
  imageChecker,
  grantKeys,
  loginPrefix,
  missingGrant,
  missingLogin,
  startChecker,
} from '#ops/apps/wait/early-ends.ts';
import { mirroredEntries, mirroredEntry } from '#ops/store/mirrored-records.ts';
import { replaced } from '#plan/apps/rollouts/progress.ts';
import { type Rows, type WaitEvent, type WaitResult, waitRows } from '#ops/store/wait-rows.ts';
import { currentRun } from '#plan/stacks/deploy.ts';
import type { Mirror } from '#store/mirror.ts';
import { runOf } from './find-run.ts';
import { isOver, runProgress } from '#plan/jobs/progress.ts';
import { newRun } from '#plan/jobs/run.ts';
import { entryIn, oldestFirst } from '#plan/core/entries.ts';

/** A run as `get` prints it. */
export type RunDocument = JobRun & { kind: string; mod_revision: number };

/** The longest possible delay of a timer. */
export const forEverMs = 2 ** 31 - 1;

/**
 * Starts a run; `id` in the result is `JOB/RUN`. Throws `not_found`, `invalid_record`, `GrantNeeded`, `unsupported` if
 * the service is not a job, and as `checkVersions`.
 * @role deployer for stacks, changes
 */
export async function runJob(context: OpContext, { job }: { job: string }): Promise<Changed> {
  const { record: service } = await readValid(context, 'service', [job]);
  if (service.kind !== 'job') {
    throw new PhotonError('unsupported', 'is not a job, and only jobs have runs', {
      where: `service/${job}`,
      next: 'To run it to completion, apply it with kind: Job',
    });
  }
  checkVersions(service, await readVersions(context, [service]));
  await checkGranted(context, service);
  const { modRevision, run } = await createRun(context, job);
  return { kind: 'job-run', id: `${job}/${run.run_id}`, changed: true, mod_revision: modRevision };
}

/** Creates the record of a run. Throws `conflict` if its random id is in use. */
export async function createRun(context: OpContext, name: string): Promise<{ run: JobRun; modRevision: number }> {
  const { clock, clusterId, random } = context;
  const run = newRun(name, clock.now(), random.hex(2));
  const { run_id: runId } = run;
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

/** Starts a run, unless one for this revision of the job runs or has succeeded. */
export async function ensureRun(context: OpContext, job: Service): Promise<Written> {
  const current = currentRun(job, await runsOf(context, job.name));
  const { run_id: id } = current ?? (await createRun(context, job.name)).run;
  const key = keyOf(context.clusterId, 'job-run', job.name, id);
  return { kind: 'job-run', id: `${job.name}/${id}`, key, action: current ? 'unchanged' : 'created' };
}

/** Lists the runs of a job, without those of a deleted job of the same name, which the controller ends or forgets. */
export async function runsOf(context: OpContext, job: string): Promise<JobRun[]> {
  const [service, runs] = await Promise.all([
    readOne(context, 'service', [job]),
    readEntries(context, 'job-run', [job]),
  ]);
  const since = entryIn(service)?.createRevision ?? 0;
  return oldestFirst(runs.filter(({ createRevision }) => createRevision > since));
}

/** Returns `runsOf` these jobs, by name. */
export async function runsByJob(context: OpContext, jobs: readonly string[]): Promise<Map<string, JobRun[]>> {
  const runs = new Map<string, JobRun[]>();
  for (const job of jobs) runs.set(job, await runsOf(context, job));
  return runs;
}

/**
 * Requests the end of the run `RUN` or `JOB/RUN`, unless it has ended. Throws as `runOf`.
 * @role deployer for stacks, changes
 */
export async function stopRun(context: OpContext, { run }: { run: string }): Promise<Changed> {
  const { service, run_id: id } = (await runOf(context, run)).record;
  return changeRecord(context, 'job-run', [service, id], (record) =>
    isOver(record) ? record : { ...record, desired: 'stopped' },
  );
}

/** The end of a wait for a run. The outcome is `done` only if the run succeeded. */
export interface RunWaitResult extends WaitResult {
  /** Its latest record; absent if that is deleted or invalid. */
  run?: RunDocument;
}

/**
 * Waits until the run `JOB/RUN` has ended; without `timeoutMs`, for any time. Throws `invalid_argument` for an
 * incomplete id.
 * @role viewer for stacks
 */
export async function* waitRun(
  context: OpContext,
  { run, timeoutMs = forEverMs }: { run: string; timeoutMs?: number | undefined },
): AsyncGenerator<WaitEvent, RunWaitResult> {
  const [service = '', id = ''] = parseWholeIds('job-run', run);
  let last: Entry<JobRun> | undefined;
  const rows = runRows(context, [{ service, run_id: id }], (seen) => (last = seen));
  const result = yield* waitRows(context, rows, timeoutMs);
  return { ...result, ...(last && { run: documentOf('job-run', last) as unknown as RunDocument }) };
}

/**
 * Returns a progress row for each run, and the store prefixes to watch. A row fails early without a grant, a registry
 * login or the image. With `revision`, as in a deployment, it also fails if the run has another revision, or if its
 * task keeps failing to start. `onRun` gets the run's record at each evaluation.
 */
export function runRows(
  { clusterId }: OpContext,
  runs: readonly (Pick<JobRun, 'service' | 'run_id'> & { revision?: string | undefined })[],
  onRun?: (run: Entry<JobRun> | undefined) => void,
): Rows {
  const keys = runs.map(({ run_id: id, service }) => keyOf(clusterId, 'job-run', service, id));
  const rows = runs.map(({ revision, run_id: id, service }, at) => {
    const key = keys[at] ?? '';
    const checkStarts = startChecker();
    const checkImage = imageChecker(clusterId, service);
    const evaluate = (mirror: Mirror) => {
      const run = mirroredEntry(clusterId, mirror, 'job-run', service, id);
      onRun?.(run);
      const imageFailure = checkImage(mirror);
      const runRevision = run?.record.revision;
      if (revision !== undefined && runRevision !== undefined && runRevision !== revision)
        return replaced(service, `revision ${runRevision}`);
      const grantFailure = run && !isOver(run.record) && missingGrant(clusterId, mirror, service, run.record);
      if (grantFailure) return grantFailure;
      const hasNotBegun =
        run && !isOver(run.record) && run.record.revision === undefined && run.record.desired !== 'stopped';
      const loginFailure = hasNotBegun && missingLogin(clusterId, mirror, service);
      if (loginFailure) return loginFailure;
      if (imageFailure && run?.record.state === 'pending' && run.record.desired !== 'stopped') return imageFailure;
      const tasks = mirroredEntries(clusterId, mirror, 'instance', service).map(({ record }) => record);
      const startFailure = checkStarts(tasks, ({ job }) => revision !== undefined && job?.run_id === id);
      if (startFailure) return startFailure;
      // Waits while the record is invalid, until the operator fixes or deletes it.
      return run || !mirror.get(key)
        ? runProgress(run?.record)
        : { state: 'waiting' as const, text: 'its record is invalid' };
    };
    return { name: id, about: `job-run/${service}/${id}`, service, evaluate };
  });
  return {
    rows,
    watched: [
      ...keys,
      loginPrefix(clusterId),
      ...runs.flatMap(({ service }) => [...grantKeys(clusterId, service), prefixOf(clusterId, 'instance', service)]),
    ],
  };
}

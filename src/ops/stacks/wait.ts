// Waits for the services of a stack, for the controller's verdict, and follows a deployment to its outcome, for the CLI
// and the dashboard. Changes nothing.
import { type Advice, adviceFields, adviceIn, textOf } from '#model/core/advice.ts';
import { updateSettingsOf } from '#model/apps/defaults.ts';
import type { DeploymentStatus } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { describeStatus, hasOutcome } from '#model/stacks/deployments.ts';
import { routePrefixes } from '#ops/apps/wait/routes-served.ts';
import { serviceRows } from '#ops/apps/wait/services.ts';
import type { OpContext } from '#ops/core/context.ts';
import { forEverMs, runRows, runsOf } from '#ops/jobs/runs.ts';
import { parseWholeIds } from '#ops/store/kinds.ts';
import { mirroredEntry } from '#ops/store/mirrored-records.ts';
import { readEntries } from '#ops/store/read.ts';
import { type Row, type Rows, type Wait, type WaitEvent, type WaitResult, waitRows } from '#ops/store/wait-rows.ts';
import type { Written } from '#ops/store/written.ts';
import { type Progress, type Target, targetOf } from '#plan/apps/rollouts/progress.ts';
import { requestIn } from '#plan/apps/rollouts/replaced-change.ts';
import { isOneOff } from '#model/jobs/one-off.ts';
import { awaitedOf } from '#plan/stacks/deploy.ts';
import type { Mirror } from '#store/mirror.ts';

/**
 * Waits for the result of `deployStack` or of a similar operation: until its deployment has an outcome or waits for a
 * user, and after a success until all services of the stack are ready. Without a deployment, it waits for the services
 * and the runs in the result. Fails if one of these does.
 * @role viewer for stacks
 */
export async function* waitDeployed(
  context: OpContext,
  { deployed, timeoutMs }: { deployed: readonly Written[]; timeoutMs: number },
): Wait {
  const deployment = deployed.find(({ kind }) => kind === 'deployment');
  if (deployment) return yield* followDeployment(context, parseWholeIds('deployment', deployment.id), timeoutMs);

  const services = deployed.filter(({ kind, mod_revision: revision }) => kind === 'service' && revision !== undefined);
  const runs = deployed.filter(({ kind }) => kind === 'job-run').map(({ id }) => parseWholeIds('job-run', id));
  return yield* waitRows(context, rowsOf(context, services.map(targetOf), runs), timeoutMs);
}

/** Waits for a deployment and its services, and yields their progress. After a failure, it names the failed service. */
async function* followDeployment(context: OpContext, [stack = '', number = '']: string[], timeoutMs: number): Wait {
  const { clock, clusterId } = context;
  const untilMs = clock.monotonic() + timeoutMs;
  const watched = (['deployment', 'deployment-status'] as const).map((kind) => keyOf(clusterId, kind, stack, number));
  let status: DeploymentStatus | undefined;
  const evaluate = (mirror: Mirror): Progress => {
    const uid = mirroredEntry(clusterId, mirror, 'deployment', stack, number)?.record.uid;
    const stored = mirroredEntry(clusterId, mirror, 'deployment-status', stack, number)?.record;
    status = stored?.uid === uid ? stored : undefined;
    return uid === undefined ? { state: 'failed', text: 'its record was deleted' } : progressOfDeployment(status);
  };
  const deploymentRow = { name: `deployment ${number}`, about: `stack/${stack}`, evaluate };

  // Until the controller has written them, the services show the previous deployment.
  const untilWritten = (mirror: Mirror): Progress => {
    const progress = evaluate(mirror);
    return progress.state === 'waiting' && status?.state === 'verifying' ? { ...progress, state: 'done' } : progress;
  };
  let result = yield* waitRows(context, { rows: [{ ...deploymentRow, evaluate: untilWritten }], watched }, timeoutMs);
  if (result.outcome === 'done') {
    const services = await stackRows(context, { stack });
    const rows = [deploymentRow, ...services.rows.map((row) => serviceRowOfDeployment(clusterId, row, () => status))];
    const remainingMs = Math.max(1, untilMs - clock.monotonic());
    result = yield* waitRows(context, { rows, watched: [...watched, ...services.watched] }, remainingMs);
  }

  const service = status?.failure?.service;
  return service === undefined ? result : { ...result, unfinished: [service] };
}

/** Converts the status of a deployment to the progress of a wait. One that is paused for a user counts as done. */
function progressOfDeployment(status: DeploymentStatus | undefined): Progress {
  const text = describeStatus(status);
  if (status?.state === 'succeeded' || status?.state === 'paused') return { state: 'done', text };
  // While it rolls back, the cause is left out: the final text has it.
  if (status?.failure && !hasOutcome(status))
    return { state: 'waiting', text: status.message === undefined ? 'failed' : `failed; ${status.message}` };
  if (status?.pulled) return { state: 'waiting', text, share: status.pulled.bytes / status.pulled.total_bytes };
  if (!hasOutcome(status)) return { state: 'waiting', text };
  return { state: 'failed', text, ...adviceFields(adviceIn(status)) };
}

/**
 * Wraps the progress row of a service so that its deployment decides the outcome. Until that has succeeded, a failure
 * of the service does not end the wait: the row keeps its last progress. After a rollback, it shows the restored
 * service.
 */
function serviceRowOfDeployment(clusterId: string, row: Row, statusOf: () => DeploymentStatus | undefined): Row {
  let lastProgress: Progress = { state: 'waiting', text: 'waiting' };
  const evaluate = (mirror: Mirror): Progress => {
    const status = statusOf();
    const isRestored = status?.state === 'rolled_back' && status.services?.includes(row.name);
    if (isRestored) return restoredProgress(clusterId, mirror, row.name);
    // A rollback replaces the change that the row waits for.
    if (status?.failure) return lastProgress;

    const progress = row.evaluate(mirror);
    if (status?.state === 'succeeded') return progress;
    if (status?.state === 'paused') return { ...progress, state: 'done' };
    if (progress.state !== 'failed') lastProgress = progress;
    return lastProgress;
  };
  return { ...row, evaluate };
}

function restoredProgress(clusterId: string, mirror: Mirror, service: string): Progress {
  const { desired = 0, ready = 0 } = mirroredEntry(clusterId, mirror, 'service-status', service)?.record ?? {};
  return { state: ready >= desired ? 'done' : 'waiting', text: `${ready}/${desired} ready, rolled back` };
}

/** Selects services of a stack. `leaving`: these are deleted afterwards, and until then may have the others' routes. */
interface Selection {
  stack: string;
  services?: readonly string[];
  leaving?: readonly string[];
}

/** Returns the rows for the present records of a stack's services, and for the last runs of its jobs. */
export async function stackRows(context: OpContext, { leaving, services, stack }: Selection): Promise<Rows> {
  const entries = (await readEntries(context, 'service')).filter(
    ({ record }) => record.stack === stack && !isOneOff(record) && services?.includes(record.name) !== false,
  );
  const targets = entries.map(({ modRevision, record }) => ({
    service: record.name,
    modRevision,
    request: requestIn(record),
  }));

  const runs: string[][] = [];
  for (const { record: job } of entries.filter(({ record }) => awaitedOf(record) === 'run')) {
    const run = (await runsOf(context, job.name)).at(-1);
    if (run) runs.push([job.name, run.run_id]);
  }
  return rowsOf(context, targets, runs, leaving);
}

/**
 * Returns the rows to wait for: one for each run, and one for each other service. `runIds` has the job and the id of
 * each run.
 */
function rowsOf(
  context: OpContext,
  all: readonly Target[],
  runIds: readonly string[][],
  leaving?: readonly string[],
): Rows {
  const runs = runIds.map(([service = '', id = '']) => ({
    service,
    run_id: id,
    revision: all.find((target) => target.service === service)?.request?.revision,
  }));
  const targets = all.filter((target) => !runs.some(({ service }) => service === target.service));
  const parts = [runRows(context, runs), serviceRows(context, targets, leaving)];
  return { rows: parts.flatMap(({ rows }) => rows), watched: parts.flatMap(({ watched }) => watched) };
}

/** How a wait for the services of a stack has ended. */
interface StackWaitResult extends WaitResult {
  /** The text of the row that has failed, or of the first one that still waits. */
  problem: string;
  /** What a user must do so that a rollout continues. */
  held: string | undefined;
}

/** Waits until the services of a stack are ready or wait for a user, and until the last runs of its jobs have ended. */
export async function* waitStack(
  context: OpContext,
  { timeoutMs, ...selection }: Selection & { timeoutMs: number },
): AsyncGenerator<WaitEvent, StackWaitResult> {
  const { rows, watched } = await stackRows(context, selection);
  const latest = new Map<Row, Progress & { held: string | undefined }>();
  const doneIfAwaitingUser = (row: Row): Row => ({
    ...row,
    evaluate(mirror) {
      const progress = row.evaluate(mirror);
      const held = awaitedUserAction(context.clusterId, mirror, row.service ?? '');
      latest.set(row, { ...progress, held: held?.text });
      return held === undefined ? progress : { ...progress, state: 'done' };
    },
  });
  const result = yield* waitRows(context, { rows: rows.map(doneIfAwaitingUser), watched }, timeoutMs);

  const unfinishedRows = [...latest].filter(([, { held, state }]) => held === undefined && state !== 'done');
  const [row, progress] = unfinishedRows.find(([, { state }]) => state === 'failed') ?? unfinishedRows[0] ?? [];
  const held = [...latest.values()].find((progress) => progress.held !== undefined)?.held;
  const problem = `${row?.service}: ${progress?.text}`;
  return { ...result, ...(row?.service !== undefined && { unfinished: [row.service] }), problem, held };
}

/** Waits, for any time, until none of these services waits for a user. */
export function waitResumed(context: OpContext, services: readonly string[]): Wait {
  const rows = services.map((name) => ({
    name,
    evaluate(mirror: Mirror): Progress {
      const held = awaitedUserAction(context.clusterId, mirror, name);
      return held === undefined ? { state: 'done', text: 'continues' } : { state: 'waiting', text: textOf(held) };
    },
  }));
  return waitRows(context, { rows, watched: routePrefixes(context.clusterId) }, forEverMs);
}

/** Waits, for any time, until a clone has its data, cannot get it, or is deleted. */
export function waitCloneData(context: OpContext, stack: string): Wait {
  const evaluate = (mirror: Mirror): Progress => {
    const clone = mirroredEntry(context.clusterId, mirror, 'stack', stack)?.record.clone;
    const isWaiting = clone?.awaits_data && clone.problem === undefined;
    return { state: isWaiting ? 'waiting' : 'done', text: 'its data' };
  };
  const watched = [keyOf(context.clusterId, 'stack', stack)];
  return waitRows(context, { rows: [{ name: stack, evaluate }], watched }, forEverMs);
}

/** Returns what a user must do so that the rollout of a service continues; undefined if it waits for no user. */
function awaitedUserAction(clusterId: string, mirror: Mirror, name: string): Advice | undefined {
  const service = name === '' ? undefined : mirroredEntry(clusterId, mirror, 'service', name);
  const status = service && mirroredEntry(clusterId, mirror, 'service-status', name)?.record;
  if (!service || !status || status.observed_mod_revision < service.modRevision) return undefined;
  if (status.rollout?.state !== 'paused') return undefined;

  if (status.rollout.canary?.ready_at !== undefined) return adviceOn('canary_waiting', { service: name });
  return updateSettingsOf(service.record).paused ? adviceOn('rollout_paused', { service: name }) : undefined;
}

// Runs one command with the image, variables and volumes of a service, as a job that exists only for this run.
// Guarantees: checks the records and their grant before the first write. Deletes them at the end, even after an error
// or the signal.
import { advise, commandFor, messageFields } from '#model/core/advice.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { JobRun, Run, Service } from '#model/core/generated.ts';
import { prefixOf } from '#model/core/keys.ts';
import type { Agents, AgentsContext, PlacedInstance } from '#ops/core/agents.ts';
import type { LogEvent } from '#ops/logs/merger.ts';
import { readLogs } from '#ops/logs/read.ts';
import { type Change, grantSubject } from '#ops/write/change.ts';
import { planChanges, writeChanges } from '#ops/write/write.ts';
import type { OpContext } from '#ops/core/context.ts';
import { confirmedGrants, type GrantChange } from '#ops/write/grants.ts';
import { type Consent, GrantNeeded } from '#ops/write/grant-requests.ts';
import { checkChange, readValid } from '#ops/store/change.ts';
import { deleteFound } from '#ops/write/delete.ts';
import { readOne, readRecord, readRecords } from '#ops/store/read.ts';
import { requestedRevision } from '#plan/apps/rollouts/requested-revision.ts';
import type { WarningEvent } from '#ops/core/stream.ts';
import type { Progress } from '#plan/apps/rollouts/progress.ts';
import { waitRows } from '#ops/store/wait-rows.ts';
import { isGrantedAsItIs } from '#plan/grants/grants.ts';
import { type OneOff, oneOffJob, oneOffPolicies } from '#plan/jobs/one-off.ts';
import type { Mirror } from '#store/mirror.ts';
import { outputsOf } from './output.ts';
import { isOver } from '#plan/jobs/progress.ts';
import { createRun, forEverMs, runRows, waitRun } from './runs.ts';
import { whyForbidden } from '#plan/access/authorize.ts';
import { manifestOf } from '#ops/write/manifest.ts';
import { mirroredEntries } from '#ops/store/mirrored-records.ts';
import { latestRunOf } from './find-run.ts';
import { imageToRun } from '#plan/images/reference.ts';

/** A warning says what the run waits for, or what could not be deleted. */
export type OneOffEvent = LogEvent | WarningEvent;

/**
 * The command has not started, because a role, a policy or the driver allows no connection to it. It can still run
 * without `attach`.
 */
export class NotAttached extends PhotonError {
  constructor(why: string) {
    super('unsupported', why, { where: 'attach' });
  }

  /** Checks whether an error is this one, even if it has come through the API. */
  static is(thrown: unknown): thrown is PhotonError {
    return thrown instanceof PhotonError && thrown.code === 'unsupported' && thrown.where === 'attach';
  }
}

export type OneOffInput = OneOff & Consent & { service: string };

export interface OneOffContext<Channel> extends AgentsContext<Channel> {
  /** Connects to the container in place of the agents of the context. Throws as `openDebug`. */
  attach?: (task: PlacedInstance) => Promise<Channel>;
  /** For `attach`: speaks `src/api/debug-protocol.ts`, and returns the exit code. */
  converse?: (channel: Channel) => Promise<number | undefined>;
}

/** Most reasons to wait end by themselves within this time. */
const quietMs = 5000;
const reconnectDelayMs = { step: 100, most: 1000 };

/**
 * Runs a command once, as a job with the settings of a service. Returns the exit code of `converse`; without it yields
 * the output, and returns the ended run. Undefined if the signal fired or the run was deleted. Throws `not_found`,
 * `invalid_*`, `conflict`, `NotAttached`, and `GrantNeeded` if the service has access to its machine.
 * @role deployer for stacks, changes, secret
 */
export async function* runOnce<Channel>(
  context: OneOffContext<Channel>,
  input: OneOffInput,
): AsyncGenerator<OneOffEvent, JobRun | number | undefined> {
  const { record: service } = await readValid(context, 'service', [input.service]);
  const agents = input.attach && service.run && (await openAgentsForAttach(context, service.run, service.stack));
  try {
    const { changes, job } = await planRecords(context, service, input);
    const grants = await confirmRecords(context, service, changes, input);
    try {
      const { error } = (await writeChanges(context, changes, input, grants)).find((change) => change.error) ?? {};
      if (error) throw new PhotonError(error.code, error.message);
      const { run } = await createRun(context, job);
      if (!agents) return yield* followRun(context, run);
      const channel = yield* connect(context, agents, run);
      return channel === undefined ? yield* untilEnded(context, run) : await context.converse?.(channel);
    } finally {
      yield* deleteRecords(context, changes);
    }
  } finally {
    await agents?.close();
  }
}

/**
 * Opens the agents for attaching to a container. Throws `NotAttached` if the driver or the user's role prevents that.
 */
async function openAgentsForAttach<Channel>(
  context: AgentsContext<Channel>,
  run: Run,
  stack?: string,
): Promise<Agents<Channel>> {
  if (!abilitiesOf(run).fields.includes('attached')) throw new NotAttached('the service runs as a process');
  const refusal = context.principal && whyForbidden(context.principal, { type: 'agent', function: 'debug', stack });
  if (refusal !== undefined) throw new NotAttached(refusal);
  return context.openAgents();
}

/**
 * Returns the grants to write for a one-off run, or throws `GrantNeeded` if they need the user's consent. If the
 * service itself is granted in its current form, the requests in that error are marked as seen.
 */
async function confirmRecords(
  context: OpContext,
  service: Service,
  changes: Change[],
  consent: Consent,
): Promise<GrantChange[]> {
  try {
    return await confirmedGrants(context, changes.map(grantSubject), consent);
  } catch (thrown) {
    if (!(thrown instanceof GrantNeeded)) throw thrown;
    if (!isGrantedAsItIs(service, await readRecord(context, 'grant', [service.name]))) throw thrown;
    throw new GrantNeeded(
      thrown.requests.map((request) => ({ ...request, is_seen: true })),
      thrown.mayGrant,
    );
  }
}

async function* deleteRecords(context: OpContext, changes: readonly Change[]): AsyncGenerator<WarningEvent, void> {
  for (const { kind, ids, name } of changes.map(({ manifest }) => manifest)) {
    const found = await readOne(context, kind, ids);
    const { error } = found ? await deleteFound(context, found) : {};
    if (error)
      yield {
        type: 'warning',
        ...messageFields(
          advise`${name} is left: ${error.message}. To delete it: ${commandFor('deleteRecords', { kind: name })}`,
        ),
      };
  }
}

/** Plans the job and the policies of a one-off run of a service. Throws if one of them exists already. */
async function planRecords(
  context: OpContext,
  service: Service,
  input: OneOff,
): Promise<{ job: string; changes: Change[] }> {
  const { name, run } = service;
  if (!run)
    throw new PhotonError('invalid_argument', 'has no run, so there is nothing to start', { where: `service/${name}` });
  const job = oneOffJob({ ...service, run }, input, await digestOf(context, service));
  const stored = await readRecords(context, 'policy');
  const manifests = [job, ...oneOffPolicies(service, job, stored)].map((record) =>
    manifestOf(context, record, `run ${name}`),
  );
  for (const { ids, kind, record } of manifests) checkChange(kind, ids, record);
  const changes = await planChanges(context, manifests);
  const existing = changes.find(({ readAt }) => readAt > 0);
  if (existing)
    throw new PhotonError('conflict', `${existing.manifest.name} exists already`, { next: 'Run the command again' });
  return { job: job.name, changes };
}

async function digestOf(context: OpContext, service: Service): Promise<string | undefined> {
  const revisions = await readRecords(context, 'revision', [service.name]);
  const requested = requestedRevision(service, revisions);
  return imageToRun(revisions.find(({ revision }) => revision === requested));
}

/** Yields the output of a run from its start to its end, and returns the ended run. */
async function* followRun(context: AgentsContext, created: JobRun): AsyncGenerator<OneOffEvent, JobRun | undefined> {
  const id = `${created.service}/${created.run_id}`;
  yield* untilStarted(context, created);
  let lines = 0;
  if (context.signal.aborted) return undefined;
  for await (const event of readLogs(context, { subjects: [`job-run/${id}`], follow: true })) {
    if (event.type === 'line') lines++;
    if (event.type !== 'empty') yield event;
  }
  const run = yield* untilEnded(context, created);
  // The agent has sent nothing, but the store may have the end of the output.
  if (run && lines === 0) yield* storedOutput(context, id);
  return run;
}

/** Waits for the end of a run, and yields only changes of the store's reachability. Undefined if it has not ended. */
async function* untilEnded(
  context: OpContext,
  { run_id: id, service }: JobRun,
): AsyncGenerator<OneOffEvent, JobRun | undefined> {
  const waiting = waitRun(context, { run: `${service}/${id}` });
  let next = await waiting.next();
  for (; !next.done; next = await waiting.next()) if (next.value.type === 'store') yield next.value;
  const { run } = next.value;
  return run && isOver(run) ? run : undefined;
}

/**
 * Connects to the run's container; undefined if the run ended first, or the signal fired. Throws `NotAttached` only for
 * a refusal.
 */
async function* connect<Channel>(
  context: OneOffContext<Channel>,
  agents: Agents<Channel>,
  created: JobRun,
): AsyncGenerator<OneOffEvent, Channel | undefined> {
  const stopWaiting = new AbortController();
  const signal = AbortSignal.any([context.signal, stopWaiting.signal]);
  let task: PlacedInstance | undefined;
  // Only the agent knows when the container is ready to attach, so retry while `untilStarted` updates `task`.
  const retryConnection = async (): Promise<Channel | PhotonError | undefined> => {
    for (let tries = 1; !signal.aborted;) {
      try {
        if (task) return await (context.attach?.(task) ?? agents.openDebug(task, context.signal));
      } catch (thrown) {
        const error = asPhotonError(thrown);
        if (error.code !== 'not_found' && !signal.aborted) return error;
        tries++;
      }
      await context.clock
        .sleep(Math.min(tries * reconnectDelayMs.step, reconnectDelayMs.most), signal)
        .catch(() => undefined);
    }
    return undefined;
  };
  const connecting = retryConnection().finally(() => stopWaiting.abort());
  try {
    yield* untilStarted({ ...context, signal }, created, (seen) => (task = seen));
  } finally {
    stopWaiting.abort();
  }
  const answer = await connecting;
  if (!(answer instanceof PhotonError)) return answer;
  const { advice: next = 'Run the command again', code, message } = answer;
  if (code === 'policy_refused') throw new NotAttached(message);
  throw new PhotonError(code, `could not connect to the container, so the command has not run: ${message}`, {
    next,
    cause: answer,
  });
}

/**
 * Waits until the task of a run has started or ended. If that takes more than a few seconds, it yields what the run
 * waits for as warnings. `onTask` gets the task's instance at each change.
 */
async function* untilStarted(
  context: OpContext,
  created: JobRun,
  onTask?: (task: PlacedInstance | undefined) => void,
): AsyncGenerator<OneOffEvent, void> {
  const instancePrefix = prefixOf(context.clusterId, 'instance', created.service);
  let run: JobRun | undefined;
  const { rows, watched } = runRows(context, [created], (seen) => (run = seen?.record));
  const startRows = rows.map((row) => ({
    ...row,
    evaluate: (mirror: Mirror): Progress => {
      const progress = row.evaluate(mirror);
      const task = mirroredEntries(context.clusterId, mirror, 'instance', created.service)
        .map(({ record }) => record)
        .find(({ job }) => job?.run_id === created.run_id);
      onTask?.(task);
      if (task && task.state !== 'starting') return { state: 'done', text: '' };
      return { ...progress, text: progress.state === 'waiting' ? (run?.message ?? '') : '' };
    },
  }));
  let lastWarning = '';
  // The first wait is silent. The second one reports, and ends at once if the first has succeeded.
  for (const limitMs of [quietMs, forEverMs])
    for await (const event of waitRows(context, { rows: startRows, watched: [...watched, instancePrefix] }, limitMs)) {
      if (event.type === 'store') yield event;
      const text = event.type === 'progress' && limitMs === forEverMs ? (event.rows[0]?.text ?? '') : '';
      if (text !== '' && text !== lastWarning) yield { type: 'warning', message: (lastWarning = text) };
    }
}

/** Yields the end of the output from the store, for an agent that serves or keeps none. */
async function* storedOutput(context: OpContext, run: string): AsyncGenerator<OneOffEvent, void> {
  const outputs = await outputsOf(context, (await latestRunOf(context, run)).record);
  for (const { cut, instance_id, node_id, service, text, written_at: time } of outputs) {
    const instance = { service, instance_id, node_id };
    if (cut) yield { type: 'dropped', ...instance };
    for (const line of text.match(/[^\n]+\n?|\n/g) ?? [])
      yield { type: 'line', ...instance, time, text: line.replace(/\n$/, '') };
  }
}

// Runs one command with the image, variables and volumes of a service, as a job that exists only for this run.
// Guarantees: checks the records and their grant before the first write. Deletes them at the end, also after an error or the signal.
import { revisionOf } from '#model/digest.ts';
import { parseEntry } from '#model/entry.ts';
import { PhotonError } from '#model/errors.ts';
import type { JobRun, MTLSPolicy, Service, ServiceRevision } from '#model/generated.ts';
import { keyOf, prefixOf } from '#model/keys.ts';
import type { AgentsContext } from '#ops/agents/context.ts';
import type { LogEvent } from '#ops/agents/logs/merger.ts';
import { readLogs } from '#ops/agents/logs/read.ts';
import { type Change, subjectOf } from '#ops/apply/change.ts';
import { planChanges, writeChanges } from '#ops/apply/write.ts';
import type { OpContext } from '#ops/context.ts';
import { confirmedGrants } from '#ops/grants/plan.ts';
import type { Consent } from '#ops/grants/requests.ts';
import { checkChange, readValid } from '#ops/records/change.ts';
import { deleteFound } from '#ops/records/delete.ts';
import { nameOf } from '#ops/records/kinds.ts';
import { entryOf, listKind, readOne } from '#ops/records/read.ts';
import type { WarningEvent } from '#ops/stream.ts';
import type { Progress } from '#ops/wait/rollout-progress.ts';
import { waitRows } from '#ops/wait/rows.ts';
import { type OneOff, oneOffJob, oneOffPolicies } from '#plan/stacks/one-off.ts';
import type { Mirror } from '#store/mirror.ts';
import { readJobOutput } from './output.ts';
import { isOver } from './progress.ts';
import { createRun, forEverMs, runRows, waitRun } from './runs.ts';

/** A warning says what the run waits for, or what could not be deleted. */
export type OneOffEvent = LogEvent | WarningEvent;

/**
 * Yields the output, and returns the ended run; undefined if the signal fired or the run was deleted. Throws `not_found`, `invalid_*`,
 * `conflict`, and `GrantNeeded` if the service has access to its machine.
 */
export async function* runOnce(
  context: AgentsContext,
  input: OneOff & Consent & { service: string },
): AsyncGenerator<OneOffEvent, JobRun | undefined> {
  const { changes, job } = await planRecords(context, input);
  const grants = await confirmedGrants(context, changes.map(subjectOf), input);
  try {
    const { error } = (await writeChanges(context, changes, input, grants)).find((one) => one.error) ?? {};
    if (error) throw new PhotonError(error.code, error.message);
    return yield* followRun(context, (await createRun(context, job)).run);
  } finally {
    for (const { kind, ids, name } of changes.map(({ manifest }) => manifest)) {
      const found = await readOne(context, kind, ids);
      const { error } = found ? await deleteFound(context, found) : {};
      if (error) yield { type: 'warning', message: `${name} is left: ${error.message}. To delete it: photoncloud-ctl delete ${name}` };
    }
  }
}

async function planRecords(context: OpContext, input: OneOff & { service: string }): Promise<{ job: string; changes: Change[] }> {
  const { record: service } = await readValid(context, 'service', [input.service]);
  const { name, run } = service;
  if (!run) throw new PhotonError('invalid_argument', 'has no run, so there is nothing to start', { where: `service/${name}` });
  const job = oneOffJob({ ...service, run }, input, await digestOf(context, service));
  const stored = (await listKind(context, 'policy')).flatMap((one) => (entryOf(one)?.record as MTLSPolicy | undefined) ?? []);
  const policies = oneOffPolicies(service, job, stored).map((policy) => ['policy', policy.policy_id, policy] as const);
  const manifests = [['service', job.name, job] as const, ...policies].map(([kind, id, record]) => {
    checkChange(kind, [id], record);
    return { kind, ids: [id], key: keyOf(context.clusterId, kind, id), name: nameOf(kind, [id]), record, where: `run ${name}` };
  });
  const changes = await planChanges(context, manifests);
  const existing = changes.find(({ readAt }) => readAt > 0);
  if (existing) throw new PhotonError('conflict', `${existing.manifest.name} exists already`, { next: 'Run the command again' });
  return { job: job.name, changes };
}

async function digestOf(context: OpContext, service: Service): Promise<string | undefined> {
  const found = await readOne(context, 'revision', [service.name, revisionOf(service) ?? '']);
  return (found && (entryOf(found)?.record as ServiceRevision | undefined))?.image_digest;
}

async function* followRun(context: AgentsContext, created: JobRun): AsyncGenerator<OneOffEvent, JobRun | undefined> {
  const id = `${created.service}/${created.run_id}`;
  yield* untilStarted(context, created);
  let lines = 0;
  if (context.signal.aborted) return undefined;
  for await (const event of readLogs(context, { subjects: [`job-run/${id}`], follow: true })) {
    if (event.type === 'line') lines++;
    if (event.type !== 'empty') yield event;
  }
  const waiting = waitRun(context, { run: id });
  let next = await waiting.next();
  for (; !next.done; next = await waiting.next()) if (next.value.type === 'store') yield next.value;
  const { run } = next.value;
  if (!run || !isOver(run)) return undefined;
  if (lines === 0) yield* storedOutput(context, id);
  return run;
}

/** Waits until the task runs or has ended: until then, the message of the run says what it waits for. */
async function* untilStarted(context: OpContext, created: JobRun): AsyncGenerator<OneOffEvent, void> {
  const instances = prefixOf(context.clusterId, 'instance', created.service);
  let run: JobRun | undefined;
  const { rows, watched } = runRows(context, [created], (seen) => (run = seen?.record));
  const started = rows.map((row) => ({
    ...row,
    evaluate: (mirror: Mirror): Progress => {
      const progress = row.evaluate(mirror);
      const found = [...mirror.entries(instances)].map((kv) => parseEntry(context.clusterId, kv));
      const isRunning = found.some((one) => one?.ok && one.kind === 'instance' && one.entry.record.state !== 'starting');
      return isRunning ? { state: 'done', text: '' } : { ...progress, text: progress.state === 'waiting' ? (run?.message ?? '') : '' };
    },
  }));
  let shown = '';
  for await (const event of waitRows(context, { rows: started, watched: [...watched, instances] }, forEverMs)) {
    if (event.type === 'store') yield event;
    const text = event.type === 'progress' ? (event.rows[0]?.text ?? '') : '';
    if (text !== '' && text !== shown) yield { type: 'warning', message: (shown = text) };
  }
}

/** For an agent that serves or keeps no output: the store has its end. */
async function* storedOutput(context: OpContext, run: string): AsyncGenerator<OneOffEvent, void> {
  const reading = readJobOutput(context, { run });
  let next = await reading.next();
  while (!next.done) next = await reading.next();
  for (const { cut, instance_id, node_id, service, text, written_at: time } of next.value) {
    const instance = { service, instance_id, node_id };
    if (cut) yield { type: 'dropped', ...instance };
    for (const line of text.match(/[^\n]*\n|[^\n]+/g) ?? []) yield { type: 'line', ...instance, time, text: line.replace(/\n$/, '') };
  }
}

// stack deploy STACK: writes the records for compose files, starts the jobs that other services wait for, and deletes what is left over.
// Guarantees: checks everything before the first write; never changes a record that belongs to another stack, or to none.
import { exitCodes, PhotonError } from '#model/errors.ts';
import type { JobRun, MTLSPolicy, Service } from '#model/generated.ts';
import { keyOf } from '#model/keys.ts';
import type { AnyRecord, Kind } from '#model/kinds.ts';
import type { Conversion } from '#compose/convert.ts';
import { currentRun, type Leftovers, leftoversOf, portsOfImage } from '#plan/stacks/deploy.ts';
import type { Change } from '#cli/apply/change.ts';
import type { Manifest } from '#cli/apply/manifest.ts';
import { previewChanges } from '#cli/apply/preview.ts';
import { printChanges, printPreview, printWritten } from '#cli/apply/print-result.ts';
import { readValid } from '#ops/records/change.ts';
import { humanContext } from '#cli/output/result.ts';
import { waitRows } from '#cli/apply/wait.ts';
import { serviceRows } from '#ops/wait/services.ts';
import { exitCodeOf, planChanges, type Written, writeChanges, writtenData } from '#cli/apply/write.ts';
import { type ComposeOptions, readCompose } from '#cli/commands/compose.ts';
import { deleteAll, doomedOf } from '#cli/commands/delete.ts';
import { runRows, startRun } from '#cli/commands/job/index.ts';
import { printFailedOutput } from '#cli/commands/logs/last-output.ts';
import type { Context } from '#cli/context.ts';
import { nameOf } from '#ops/records/kinds.ts';
import type { Environment } from '#cli/options.ts';
import { checkExists, entryOf, type Found, listKind, readOne } from '#ops/records/read.ts';
import { renderData } from '#cli/output/result.ts';
import { count } from '#model/count.ts';
import { readStack, type StackRecords } from './records.ts';
import { isDone, readStates } from './state.ts';

export interface DeployOptions extends Pick<ComposeOptions, 'file' | 'envFile' | 'profile'> {
  dryRun: boolean;
  /** Also delete the services that the compose files no longer have. */
  prune: boolean;
  /** Longest time to wait; absent: do not wait. */
  waitMs?: number;
}

export async function deployStack(context: Context, stack: string, options: DeployOptions, env: Environment): Promise<number> {
  await checkExists(context);
  const { environment } = (await readValid(context, 'cluster', [])).record;
  const present = await readStack(context, stack);
  const services = recordsOf<Service>(present.services);
  const previousPorts = (image: string): number[] => portsOfImage(image, services);
  const desired = await readCompose({ ...options, stack, environment }, { env, terminal: context.terminal, previousPorts });
  if (!desired) return exitCodes.invalid;
  const changes = await planChanges(context, manifestsOf(context, stack, desired));
  refuseForeign(stack, changes);
  const left = leftoversOf({ services, policies: recordsOf(present.policies) }, desired, options);
  const shown = humanContext(context);
  const isData = shown !== context;
  if (options.dryRun) {
    printPreview(context, isData ? changes : changes.filter(isService), await previewChanges(context, changes));
    printLeftovers(shown, left, options);
    return exitCodes.done;
  }
  printChanges(shown.terminal, changes.filter(isService), { ofNew: false });
  const calls = changes.filter((change) => !isService(change) && change.verdict !== 'unchanged').length;
  const policies = calls === 1 ? '1 policy, which lets' : `${calls} policies, which let`;
  if (calls > 0) shown.terminal.out(`and ${policies} these services call each other\n`);
  const { runs, started, written } = await write(shown, changes);
  printWritten(
    shown,
    written.filter(({ status }) => status !== 'done'),
  );
  const code = exitCodeOf(written);
  if (code !== exitCodes.done && written.length < changes.length)
    shown.terminal.err('The other services were not changed, because they come after jobs and policies; to continue, deploy again\n');
  const deleted = code === exitCodes.done ? await deleteLeftovers(shown, present, left, options) : { code, data: [] };
  const created = started.map(({ run_id: id, service }) => ({ kind: 'job-run', id: `${service}/${id}`, action: 'created' }));
  const data = [...written.map(writtenData), ...created, ...deleted.data];
  if (isData) context.terminal.out(renderData(context.output === 'json' ? 'json' : 'yaml', data));
  if (deleted.code !== exitCodes.done || options.waitMs === undefined) return deleted.code;
  return waitForStack(shown, stack, { runs, waitMs: options.waitMs, written });
}

const isService = ({ manifest }: Change): boolean => manifest.kind === 'service';
const isJob = (change: Change): boolean => isService(change) && (change.record as Service).kind === 'job';

function recordsOf<R>(found: readonly Found[]): R[] {
  return found.flatMap((one) => (entryOf(one)?.record as R | undefined) ?? []);
}

function manifestsOf({ clusterId }: Context, stack: string, { policies, services }: Conversion): Manifest[] {
  const manifestOf = (kind: Kind, id: string, record: AnyRecord): Manifest => {
    return { kind, ids: [id], key: keyOf(clusterId, kind, id), name: nameOf(kind, [id]), record, where: `stack ${stack}` };
  };
  return [
    ...services.map((record) => manifestOf('service', record.name, record)),
    ...policies.map((record) => manifestOf('policy', record.policy_id, record)),
  ];
}

function refuseForeign(stack: string, changes: readonly Change[]): void {
  const ownerOf = ({ base }: Change): string | undefined => (base as Service | MTLSPolicy | undefined)?.stack;
  const foreign = changes.find((change) => change.readAt > 0 && ownerOf(change) !== stack);
  if (!foreign) return;
  const { base, manifest } = foreign;
  const owner = ownerOf(foreign);
  // An invalid record may belong to any stack.
  const state = base === undefined ? 'is invalid' : `belongs to ${owner === undefined ? 'no stack' : `the stack ${owner}`}`;
  throw new PhotonError('invalid_argument', `${manifest.name} exists already and ${state}; nothing was written`, {
    where: `stack ${stack}`,
    next: `Deploy under another name, or delete it first: photoncloud-ctl delete ${manifest.name}`,
  });
}

interface Results {
  written: Written[];
  /** The current run of each job. */
  runs: JobRun[];
  /** Those that did not exist before. */
  started: JobRun[];
}

/** Jobs start before the services that wait for them change: these would otherwise start after a run of the previous revision. */
async function write(context: Context, changes: readonly Change[]): Promise<Results> {
  const isFirst = (change: Change): boolean => !isService(change) || isJob(change);
  const written = await writeChanges(context, changes.filter(isFirst));
  if (exitCodeOf(written) !== exitCodes.done) return { written, runs: [], started: [] };
  const runs: JobRun[] = [];
  const started: JobRun[] = [];
  for (const { record } of changes.filter(isJob)) {
    const job = record as Service;
    const current = currentRun(job, await runsOf(context, job.name));
    const run = current ?? (await startRun(context, job.name)).run;
    runs.push(run);
    if (current) continue;
    started.push(run);
    context.terminal.out(`job-run/${job.name}/${run.run_id} created\n`);
  }
  const others = changes.filter((change) => !isFirst(change));
  return { written: [...written, ...(await writeChanges(context, others))], runs, started };
}

/** Without those of a deleted job of the same name, which the controller ends or forgets. */
async function runsOf(context: Context, job: string): Promise<JobRun[]> {
  const [service, runs] = await Promise.all([readOne(context, 'service', [job]), listKind(context, 'job-run', [job])]);
  const since = (service && entryOf(service)?.createRevision) ?? 0;
  return recordsOf<JobRun>(runs.filter((run) => (entryOf(run)?.createRevision ?? 0) > since));
}

async function deleteLeftovers(
  context: Context,
  present: StackRecords,
  left: Leftovers,
  options: DeployOptions,
): Promise<Awaited<ReturnType<typeof deleteAll>>> {
  if (!options.prune) printLeftovers(context, left, options);
  const gone = new Set<AnyRecord | undefined>([...(options.prune ? left.services : []), ...left.policies]);
  const doomed = [...present.services, ...present.policies].filter((one) => gone.has(entryOf(one)?.record));
  return deleteAll(
    context,
    doomed.map((one) => doomedOf(one)),
  );
}

function printLeftovers({ terminal }: Context, { services }: Leftovers, { dryRun, prune }: DeployOptions): void {
  if (services.length === 0) return;
  const names = services.map(({ name }) => name).join(', ');
  const what = `${count(services.length, 'service')} of the stack ${services.length === 1 ? 'is' : 'are'} not in the compose files any more: ${names}`;
  terminal.err(`${what}; ${dryRun && prune ? 'deploying deletes them' : 'to delete them, add --prune'}\n`);
}

async function waitForStack(
  context: Context,
  stack: string,
  { runs, waitMs, written }: { runs: readonly JobRun[]; waitMs: number; written: readonly Written[] },
): Promise<number> {
  const targets = written.flatMap((one) =>
    one.status === 'done' && isService(one.change) && !isJob(one.change)
      ? [{ service: one.change.manifest.ids[0] ?? '', modRevision: one.modRevision }]
      : [],
  );
  const parts = [runRows(context, runs), serviceRows(context, targets)];
  const code = await waitRows(
    context,
    parts.flatMap(({ rows }) => rows),
    parts.flatMap(({ watched }) => watched),
    waitMs,
  );
  if (code !== exitCodes.failed && code !== exitCodes.timedOut) return code;
  const states = await readStates(context, (await readStack(context, stack)).services);
  for (const { service } of states.filter((one) => !isDone(one))) await printFailedOutput(context, service);
  return code;
}

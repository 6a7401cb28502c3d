// rollout status|history|pause|resume|undo|restart SERVICE: controls the rollouts of a service.
import { healthOfRevision, updateOf } from '#model/defaults.ts';
import { revisionOf } from '#model/digest.ts';
import type { Entry } from '#model/entry.ts';
import { exitCodes, PhotonError } from '#model/errors.ts';
import type { Service, ServiceInstance, ServiceRevision, ServiceStatus } from '#model/generated.ts';
import { previousRevision } from '#plan/cluster/services/rollback-target.ts';
import { changeRecord, printChange, progressContext, readValid } from '#cli/apply/update-record.ts';
import { ageOf, programOf, stateCell } from '#cli/output/columns.ts';
import type { Context } from '#cli/context.ts';
import { obstacleOf } from '#cli/apply/rollout-progress.ts';
import { entryOf, listKind, readOne, renderData } from '#cli/output/records.ts';
import { renderTable } from '#cli/output/table.ts';
import { waitServices } from '#cli/apply/wait.ts';

export interface RolloutOptions {
  waitMs?: number;
}

type Settled = { changed: boolean; modRevision: number };

/** Refuses services without rollouts: jobs, and services that PhotonCloud does not start. */
function checkRollsOut(service: Service): void {
  if (service.run && service.kind !== 'job') return;
  const why = service.run ? 'each run of a job uses the current spec' : 'PhotonCloud starts no instances of a service without run';
  throw new PhotonError('unsupported', `it has no rollouts: ${why}`, { where: `service/${service.name}` });
}

async function changeService(context: Context, name: string, change: (service: Service) => Service): Promise<Settled> {
  return changeRecord(context, 'service', [name], (service) => {
    checkRollsOut(service);
    return change(service);
  });
}

async function finish(
  context: Context,
  name: string,
  settled: Settled,
  texts: { action: string; already: string },
  { waitMs }: RolloutOptions,
): Promise<number> {
  printChange(context, 'service', [name], { ...settled, ...texts });
  if (waitMs === undefined) return exitCodes.done;
  return waitServices(progressContext(context), [{ service: name, modRevision: settled.modRevision }], waitMs);
}

function withPause(service: Service, paused: boolean): Service {
  const { paused: _before, ...rest } = service.update ?? {};
  const update = { ...rest, ...(paused && { paused }) };
  const { update: _update, ...others } = service;
  return Object.keys(update).length === 0 ? others : { ...others, update };
}

export async function pauseRollout(context: Context, name: string): Promise<number> {
  const settled = await changeService(context, name, (service) => (updateOf(service).paused ? service : withPause(service, true)));
  return finish(context, name, settled, { action: 'paused', already: 'is paused already' }, {});
}

export async function resumeRollout(context: Context, name: string, options: RolloutOptions): Promise<number> {
  const settled = await changeService(context, name, (service) => (updateOf(service).paused ? withPause(service, false) : service));
  return finish(context, name, settled, { action: 'resumed', already: 'is not paused' }, options);
}

/** Replaces every instance with a new one of the same spec, in a rollout. */
export async function restartService(context: Context, name: string, options: RolloutOptions): Promise<number> {
  // Computed once, so that a repeated write is still one restart.
  let raised: number | undefined;
  const settled = await changeService(context, name, (service) => {
    if (updateOf(service).paused)
      throw new PhotonError('conflict', 'its rollout is paused: nothing would be replaced', {
        where: `service/${name}`,
        next: `Resume it first: photoncloud-ctl rollout resume ${name}`,
      });
    raised ??= (service.restart ?? 0) + 1;
    return { ...service, restart: Math.max(raised, service.restart ?? 0) };
  });
  return finish(context, name, settled, { action: 'restarting', already: 'was restarted meanwhile' }, options);
}

async function revisionsOf(context: Context, name: string): Promise<Entry<ServiceRevision>[]> {
  const found = await listKind(context, 'revision', [name]);
  const entries = found.flatMap((one) => (entryOf(one) as Entry<ServiceRevision> | undefined) ?? []);
  return entries.sort((a, b) => (b.record.number ?? 0) - (a.record.number ?? 0) || b.createRevision - a.createRevision);
}

async function statusOf(context: Context, name: string): Promise<ServiceStatus | undefined> {
  const found = await readOne(context, 'service-status', [name]);
  return found && (entryOf(found)?.record as ServiceStatus | undefined);
}

/** A shorter prefix could match a revision's id by accident. */
const leastPrefix = 6;

/** Digits match a revision's number or its whole id; other text matches its id or a prefix of it. */
function isNamed({ number, revision }: ServiceRevision, requested: string): boolean {
  if (revision === requested) return true;
  if (/^[0-9]+$/.test(requested)) return number === Number(requested);
  return requested.length >= leastPrefix && revision.startsWith(requested);
}

/** The target of an undo: the revision with the given id or number, else the newest previous revision that did not fail. */
export function undoTarget(
  service: Service,
  revisions: readonly ServiceRevision[],
  status: ServiceStatus | undefined,
  requested: string | undefined,
): ServiceRevision {
  const known = revisions.map(({ number, revision }) => `${number ?? '?'} (${revision})`).join(', ');
  const where = `service/${service.name}`;
  if (requested !== undefined) {
    const found = revisions.filter((one) => isNamed(one, requested));
    const [chosen] = found;
    if (chosen && found.length === 1) return chosen;
    const problem = chosen ? `${JSON.stringify(requested)} matches several revisions` : `has no revision ${JSON.stringify(requested)}`;
    const expected = known
      ? `the number or at least ${leastPrefix} digits of the id of one of ${known}`
      : 'a revision; none is recorded yet';
    throw new PhotonError('invalid_argument', problem, { where, expected });
  }
  const chosen = previousRevision(service, revisions, status);
  if (chosen) return chosen;
  throw new PhotonError('not_found', 'there is no previous revision to return to', {
    where,
    next: `List the recorded revisions: photoncloud-ctl rollout history ${service.name}`,
  });
}

/** Writes the spec of a previous revision into the service, and resumes a paused rollout. */
export async function undoRollout(context: Context, name: string, options: RolloutOptions & { toRevision?: string }): Promise<number> {
  const [revisions, status] = await Promise.all([revisionsOf(context, name), statusOf(context, name)]);
  const records = revisions.map(({ record }) => record);
  let target: ServiceRevision | undefined;
  let wasPaused = false;
  const settled = await changeService(context, name, (service) => {
    target = undoTarget(service, records, status, options.toRevision);
    wasPaused = updateOf(service).paused;
    const { run: _run, ports: _ports, protocol: _protocol, resources: _resources, restart: _restart, ...rest } = withPause(service, false);
    const { extra_ports: _extraPorts, health: _health, ...others } = rest;
    const { health: recorded, ...spec } = target.spec;
    const health = healthOfRevision(service.health, recorded);
    return { ...others, ...spec, ...(health && { health }) };
  });
  const about = target ? `revision ${target.number ?? ''} (${target.revision}), ${programOf(target.spec.run)}` : '';
  const failed = target?.failed ? '; its last rollout failed, and is tried again' : '';
  const action = `returns to ${about}${failed}${wasPaused ? '; the paused rollout continues' : ''}`;
  return finish(context, name, settled, { action, already: `is at ${about} already` }, options);
}

/** The revision of new instances: the requested one, or the previous one if the requested one failed. */
function currentRevision(service: Service, status: ServiceStatus | undefined): string | undefined {
  const requested = revisionOf(service);
  const { rollout } = status ?? {};
  const returned = rollout?.revision === requested && (rollout?.state === 'rolled_back' || rollout?.state === 'failed');
  return (returned ? rollout?.from_revision : undefined) ?? requested;
}

export async function rolloutHistory(context: Context, name: string): Promise<number> {
  const { record: service } = await readValid(context, 'service', [name]);
  checkRollsOut(service);
  const current = currentRevision(service, await statusOf(context, name));
  const entries = await revisionsOf(context, name);
  const { clock, output, terminal } = context;
  if (output === 'json' || output === 'yaml') {
    terminal.out(
      renderData(
        output,
        entries.map(({ record }) => ({ ...record, current: record.revision === current })),
      ),
    );
    return exitCodes.done;
  }
  const wide = output === 'wide';
  const header = ['NUMBER', 'REVISION', 'RUNS', 'RESTART', 'AGE', ...(wide ? ['DIGEST'] : []), 'NOTE'];
  const rows = entries.map(({ record }) => [
    { text: String(record.number ?? '') },
    { text: record.revision },
    { text: programOf(record.spec.run) },
    { text: String(record.spec.restart ?? '') },
    { text: ageOf(record.created_at, clock.now()) },
    ...(wide ? [{ text: record.image_digest ?? '' }] : []),
    record.failed ? ({ text: 'failed', tone: 'bad' } as const) : { text: record.revision === current ? 'current' : '' },
  ]);
  terminal.out(renderTable(header, rows, terminal.colour));
  return exitCodes.done;
}

/** Prints the progress of the rollout; with `waitMs`, waits until it ends. */
export async function rolloutStatus(context: Context, name: string, { waitMs }: RolloutOptions): Promise<number> {
  const entry = await readValid(context, 'service', [name]);
  checkRollsOut(entry.record);
  if (waitMs !== undefined) {
    const code = await waitServices(progressContext(context), [{ service: name, modRevision: entry.modRevision }], waitMs);
    if (context.output === 'table' || context.output === 'wide') return code;
    await printStatus(context, name, entry);
    return code;
  }
  return printStatus(context, name, entry);
}

async function printStatus(context: Context, name: string, { modRevision }: Entry<Service>): Promise<number> {
  const { clock, output, terminal } = context;
  const status = await statusOf(context, name);
  const seen = status !== undefined && status.observed_mod_revision >= modRevision;
  const { rollout } = status ?? {};
  if (output === 'json' || output === 'yaml') {
    const counts = status && { desired: status.desired, ready: status.ready, updated: status.updated, blocked: status.blocked };
    terminal.out(renderData(output, { service: name, observed: seen, ...counts, ...(rollout && { rollout }) }));
  } else if (!status || !rollout) terminal.out(`${name}: waiting for a controller\n`);
  else {
    const instances = (await listKind(context, 'instance', [name])).flatMap(
      (one) => (entryOf(one)?.record as ServiceInstance | undefined) ?? [],
    );
    const found = obstacleOf(name, status, instances);
    const why = [rollout.message, found && `${found.what}${found.reason}: ${found.message}`].filter(Boolean).join('; ');
    const from = rollout.from_revision === undefined ? '' : `${rollout.from_revision} → `;
    const row = [
      { text: name },
      stateCell(rollout.state),
      { text: `${from}${rollout.revision}` },
      { text: `${status.ready}/${status.desired}` },
      { text: String(status.updated) },
      { text: ageOf(rollout.since, clock.now()) },
      { text: why || (seen ? '' : 'waiting for a controller') },
    ];
    terminal.out(renderTable(['SERVICE', 'ROLLOUT', 'REVISION', 'READY', 'UPDATED', 'SINCE', 'MESSAGE'], [row], terminal.colour));
  }
  return rollout?.state === 'failed' || rollout?.state === 'rolled_back' ? exitCodes.failed : exitCodes.done;
}

// Shows and controls the rollouts of a service.
// Each operation throws `not_found`, `invalid_record`, and `unsupported` for a job or a service without `run`.
import { advise, commandFor, joinAdvice } from '#model/core/advice.ts';
import { healthOfRevision, updateSettingsOf } from '#model/apps/defaults.ts';
import { type ServiceRequest, requestIn } from '#plan/apps/rollouts/replaced-change.ts';
import { withFittingRoutes } from '#plan/stacks/running-ports.ts';
import { massLossRefusal } from '#plan/nodes/refusal-in-mass-loss.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Service, ServiceRevision, ServiceStatus } from '#model/core/generated.ts';
import { checkRoutes } from '#model/ingress/rules.ts';
import { runOfRevision } from '#plan/grants/authors.ts';
import { isPromoted, nextOrder, requestedRevision, withPromotion } from '#plan/apps/rollouts/requested-revision.ts';
import { previousRevision } from '#plan/apps/rollouts/rollback-target.ts';
import { secretsOf } from '#plan/secrets/consumers.ts';
import { hasUnversionedTag, withKeptImage, withPin } from '#plan/databases/kept-image.ts';
import type { UpdateOptions } from '#store/update.ts';
import type { OpContext } from '#ops/core/context.ts';
import { checkGranted } from '#ops/write/grants.ts';
import { GrantRecords } from '#ops/write/grant-records.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { writeWithGrant } from '#ops/write/with-grant.ts';
import { type Changed, changeRecord, readValid } from '#ops/store/change.ts';
import { type Difference, differences, shownDifferences } from '#ops/store/differences.ts';
import { readEntries, readRecord, readRecords } from '#ops/store/read.ts';
import { checkVersions, readVersions } from '#ops/write/secret-versions.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { changedValues } from '#ops/secrets/changed-values.ts';
import { obstaclesOf } from '#plan/apps/rollouts/progress.ts';

interface OfService {
  service: string;
}

/** Refuses services without rollouts: jobs, and services that PhotonCloud does not start. */
function checkRollsOut(service: Service): void {
  if (service.run && service.kind !== 'job') return;
  const why = service.run
    ? 'each run of a job uses the current spec'
    : 'PhotonCloud starts no instances of a service without run';
  throw new PhotonError('unsupported', `it has no rollouts: ${why}`, { where: `service/${service.name}` });
}

/** Changes the record of a service. Throws if the service has no rollouts. */
async function changeService(
  context: OpContext,
  name: string,
  change: (service: Service) => Service,
  write?: UpdateOptions['write'],
): Promise<Changed> {
  const checked = (service: Service): Service => {
    checkRollsOut(service);
    return change(service);
  };
  return changeRecord(context, 'service', [name], checked, write);
}

/** Throws if the service has no rollouts, and `GrantNeeded` if it lacks the grant to start new instances. */
async function checkMayStart(context: OpContext, name: string): Promise<void> {
  const { record } = await readValid(context, 'service', [name]);
  checkRollsOut(record);
  await checkGranted(context, record);
}

function withPause(service: Service, paused: boolean): Service {
  const { paused: _before, ...rest } = service.update ?? {};
  const update = { ...rest, ...(paused && { paused }) };
  const { update: _update, ...others } = service;
  return Object.keys(update).length === 0 ? others : { ...others, update };
}

/** Stops replacing instances; those that run stay. @role deployer for stacks, changes */
export function pauseRollout(context: OpContext, { service: name }: OfService): Promise<Changed> {
  return changeService(context, name, (service) =>
    updateSettingsOf(service).paused ? service : withPause(service, true),
  );
}

/**
 * Continues a paused rollout. Throws `GrantNeeded`, and `conflict` if it waits for a promotion.
 * @role deployer for stacks, changes
 */
export async function resumeRollout(context: OpContext, { service: name }: OfService): Promise<Changed> {
  await checkMayStart(context, name);
  const awaitsPromotion =
    (await readRecord(context, 'service-status', [name]))?.rollout?.canary?.ready_at !== undefined;
  return changeService(context, name, (service) => {
    if (updateSettingsOf(service).paused) return withPause(service, false);
    if (!awaitsPromotion) return service;
    const next = advise`To continue it: ${commandFor('promoteRollout', { service: name })}`;
    throw new PhotonError('conflict', 'its rollout waits for the promotion of its canaries', {
      where: `service/${name}`,
      next,
    });
  });
}

/**
 * Lets the revision of the canaries replace all instances, and ends a pause. `revision`: only if it is this one. Throws
 * `GrantNeeded`, and `conflict` if the service has no canaries, or requests another revision by now.
 * @role deployer for stacks, changes
 */
export async function promoteRollout(
  context: OpContext,
  input: OfService & { revision?: string | undefined },
): Promise<Changed> {
  const { service: name } = input;
  await checkMayStart(context, name);
  const [revisions, status] = await readRollout(context, name);
  const { canary, revision: rolloutRevision } = status?.rollout ?? {};
  const { revision = rolloutRevision } = input;
  const refusal = (problem: string): PhotonError =>
    new PhotonError('conflict', problem, {
      where: `service/${name}`,
      next: advise`To see its rollout: ${commandFor('rolloutStatus', { service: name })}`,
    });
  return changeService(context, name, (service) => {
    const desiredRevision = requestedRevision(service, revisions, status);
    if (revision !== undefined && revision !== desiredRevision)
      throw refusal(`it requests revision ${desiredRevision}, not ${revision}`);
    if (revision !== undefined && isPromoted(service, revision, revisions)) return service;
    if (!canary || revision === undefined || revision !== rolloutRevision)
      throw refusal('it has no canaries to promote');
    return withPromotion(withPause(service, false), revision, revisions);
  });
}

/** Returns the error for the restart of a service whose rollout is paused. */
export function pausedError(name: string): PhotonError {
  return new PhotonError('conflict', 'its rollout is paused: nothing would be replaced', {
    where: `service/${name}`,
    next: advise`Resume it first: ${commandFor('resumeRollout', { service: name })}`,
  });
}

function unversionedError({ name, run, stack }: Service): PhotonError {
  const update =
    stack === undefined ? 'name a version in its tag' : commandFor('pullStack', { stack, services: [name] });
  return new PhotonError(
    'invalid_argument',
    `the image ${run?.image} names no version: a restart may start another major version on its data`,
    {
      where: `service/${name}`,
      next: advise`To restart it with the same image: ${commandFor('restartService', { service: name, keepsPin: true })}. To update it: ${update}`,
    },
  );
}

/**
 * Replaces every instance with a new one of the same spec, in a rollout. It runs what its tag names now, unless
 * `keepsPin`. Only an operator's restart lets a granted service follow its tag.
 * Throws `GrantNeeded`, `conflict` if the rollout is paused or during a mass loss, and `invalid_argument` if a database
 * would follow a tag without a version.
 * @role deployer for stacks, changes
 */
export async function restartService(
  context: OpContext,
  { keepsPin, service: name }: OfService & { keepsPin?: boolean },
): Promise<Changed> {
  await checkMayStart(context, name);
  const refusal = massLossRefusal(`restart service/${name}`, [
    (await readRecord(context, 'service-status', [name])) ?? {},
  ]);
  if (refusal) throw refusal;
  const grantRecords = new GrantRecords(context);
  // A grant for one revision covers one image digest, which only a caller that may grant can replace.
  const mustKeepGrantedImage =
    (await grantRecords.valid('grant', name)).some((grant) => !grant.later_revisions) &&
    !(await grantRecords.mayGrant());
  const revisions = await grantRecords.valid('revision', name);
  // Computed once, so that a repeated write is still one restart.
  let newRestartCount: number | undefined;
  return changeService(
    context,
    name,
    (service) => {
      if (updateSettingsOf(service).paused) throw pausedError(name);
      if (!mustKeepGrantedImage && !keepsPin && hasUnversionedTag(service)) throw unversionedError(service);
      newRestartCount ??= (service.restart ?? 0) + 1;
      // A pin fixes the digest of the image. Without one, the tag is resolved again.
      const next = mustKeepGrantedImage
        ? service
        : keepsPin
          ? withKeptImage(service, revisions)
          : withPin(service, undefined);
      return { ...next, restart: Math.max(newRestartCount, service.restart ?? 0) };
    },
    writeWithGrant(context, {}),
  );
}

/** Reads the revisions of a service, newest first. */
async function revisionsOf(context: OpContext, name: string): Promise<ServiceRevision[]> {
  const entries = await readEntries(context, 'revision', [name]);
  entries.sort((a, b) => (b.record.number ?? 0) - (a.record.number ?? 0) || b.createRevision - a.createRevision);
  return entries.map(({ record }) => record);
}

function readRollout(context: OpContext, name: string): Promise<[ServiceRevision[], ServiceStatus | undefined]> {
  return Promise.all([revisionsOf(context, name), readRecord(context, 'service-status', [name])]);
}

/** A shorter prefix could match a revision's id by accident. */
const minPrefix = 6;

/**
 * Checks whether the user's text names this revision. Digits match a revision's number or its whole id; other text
 * matches its id or a prefix of it.
 */
function isNamed({ number, revision }: ServiceRevision, requested: string): boolean {
  if (revision === requested) return true;
  if (/^[0-9]+$/.test(requested)) return number === Number(requested);
  return requested.length >= minPrefix && revision.startsWith(requested);
}

/**
 * Returns the target of an undo: the revision with the given id or number, else the newest previous revision that did
 * not fail.
 */
export function undoTarget(
  service: Service,
  revisions: readonly ServiceRevision[],
  status: ServiceStatus | undefined,
  requested: string | undefined,
): ServiceRevision {
  const known = revisions.map(({ number, revision }) => `${number ?? '?'} (${revision})`).join(', ');
  const where = `service/${service.name}`;
  if (requested !== undefined) {
    const found = revisions.filter((revision) => isNamed(revision, requested));
    const [chosen] = found;
    if (chosen && found.length === 1) return chosen;
    const problem = chosen
      ? `${JSON.stringify(requested)} matches several revisions`
      : `has no revision ${JSON.stringify(requested)}`;
    const expected = known
      ? `the number or at least ${minPrefix} digits of the id of one of ${known}`
      : 'a revision; none is recorded yet';
    throw new PhotonError('invalid_argument', problem, { where, expected });
  }
  const chosen = previousRevision(service, revisions, status);
  if (chosen) return chosen;
  throw new PhotonError('not_found', 'there is no previous revision to roll back to', {
    where,
    next: advise`List the recorded revisions: ${commandFor('rolloutHistory', { service: service.name })}`,
  });
}

/**
 * Returns the service with the spec of a revision, and without a pause. Versions of secrets that are not part of a
 * revision stay.
 */
export function withRevision(
  service: Service,
  target: ServiceRevision,
  revisions: readonly ServiceRevision[],
): Service {
  const {
    run: _run,
    ports: _ports,
    protocol: _protocol,
    resources: _resources,
    restart: _restart,
    ...withoutRunFields
  } = withPause(service, false);
  const { extra_ports: _extraPorts, health: _health, subsets: _subsets, ...fieldsOutsideRevision } = withoutRunFields;
  const { health: revisionHealth, ...spec } = target.spec;
  const health = healthOfRevision(service.health, revisionHealth);
  const restored = {
    ...fieldsOutsideRevision,
    ...spec,
    run: runOfRevision(service, target.spec),
    ...(health && { health }),
  };
  const next = withFittingRoutes(restored, service);
  // If the service has followed its tag, the spec alone may select a newer revision, so the target must be named.
  const needsExplicitReturn =
    revisions.some(({ followed }) => followed) && requestedRevision(next, revisions) !== target.revision;
  return needsExplicitReturn
    ? { ...next, returned_to: { revision: target.revision, after_number: nextOrder(service, revisions) - 1 } }
    : next;
}

/**
 * Throws `invalid_record` if a service that `withRevision` has returned has domains without an HTTP port. Its ports are
 * part of a revision, and its routes are not.
 */
export function checkDomains(service: Service, target: ServiceRevision): void {
  const { name, routes = [], stack } = service;
  const hosts = new Set<string>();
  for (const route of routes) {
    const { host } = route;
    if (host !== undefined) checkRoutes({ ...service, routes: [route] }, () => hosts.add(host));
  }
  if (hosts.size === 0) return;

  const removals = [...hosts].map((host) => commandFor('removeDomain', { service: name, host }));
  const choices = [advise`First run: ${joinAdvice(removals, ' and ')}`];
  if (stack !== undefined)
    choices.push(
      advise`To keep added domains, roll back the stack instead, to one of ${commandFor('stackHistory', { stack })}`,
    );
  throw new PhotonError(
    'invalid_record',
    `could not roll back to revision ${target.number ?? target.revision}: it has no HTTP port for ${[...hosts].join(', ')}`,
    { where: `service/${name}`, next: joinAdvice(choices, '. ') },
  );
}

/** The result of `writeUndo`. */
export interface Undone extends Changed {
  /** The revision that the service returns to. */
  target: ServiceRevision;
  /** What that changes in the service. */
  differences: Difference[];
  /** The versions of secrets that the service then uses. */
  secrets: { name: string; version: string; is_current: boolean }[];
  /** The rollout was paused, and continues. */
  resumed: boolean;
  /** Absent if the grant of the service has not changed. */
  grant?: 'created' | 'updated' | 'deleted';
}

/** The input of `readUndo`. */
export interface UndoInput extends OfService, Consent {
  /** A number or id from `rolloutHistory`. Default: the previous revision. */
  toRevision?: string | undefined;
}

/** The rollback of a service before it is written. */
export interface Undo {
  stored: Service;
  target: ServiceRevision;
  /** Returns a record of the service with the spec of the target, and without a pause. Throws as its checks. */
  restore: (service: Service) => Service;
  /** Describes the rollback that has written this record. */
  describe: (restored: Service) => Omit<Undone, keyof Changed>;
}

/** Chooses the revision to which a service rolls back. Throws as `undoTarget`. */
export async function readUndo(context: OpContext, { service: name, toRevision }: UndoInput): Promise<Undo> {
  const [revisions, status] = await readRollout(context, name);
  const { record: stored } = await readValid(context, 'service', [name]);
  checkRollsOut(stored);
  const target = undoTarget(stored, revisions, status, toRevision);
  const versionsOf = await readVersions(context, [{ ...stored, ...target.spec }]);
  const changesRevision = target.revision !== requestedRevision(stored, revisions, status);
  return {
    stored,
    target,
    restore(service) {
      const next = withRevision(service, target, revisions);
      checkDomains(next, target);
      checkVersions(next, versionsOf, target);
      // A rollback must not wait for a promotion.
      return updateSettingsOf(next).canary > 0 && changesRevision
        ? withPromotion(next, target.revision, revisions)
        : next;
    },
    describe(restored) {
      const used = new Map(secretsOf(restored).map(({ version = '', ...id }) => [version, id]));
      return {
        target,
        differences: shownDifferences(differences(withPause(stored, false), restored)).filter(
          ({ path }) => !path.startsWith('$.promoted'),
        ),
        secrets: [...used].map(([version, id]) => ({
          name: id.name,
          version,
          is_current: versionsOf(id)[0] === version,
        })),
        resumed: updateSettingsOf(stored).paused,
      };
    },
  };
}

/** Writes a rollback into the record of its service, and nowhere else. Throws `GrantNeeded`, and as `Undo.restore`. */
export async function writeUndo(
  context: OpContext,
  { describe, restore, stored }: Undo,
  consent: Consent,
): Promise<Undone> {
  let restored = stored;
  let grant: Undone['grant'];
  const changed = await changeService(
    context,
    stored.name,
    (service) => (restored = restore(service)),
    writeWithGrant(context, { ...consent, hasUntrustedInput: true }, (grantChange) => {
      if (!grantChange) grant = undefined;
      else if (!grantChange.after) grant = 'deleted';
      else grant = grantChange.write.expect === 0 ? 'created' : 'updated';
    }),
  );
  return { ...changed, ...describe(restored), ...(changed.changed && grant && { grant }) };
}

/**
 * Returns the revision of new instances: the requested one, or the previous one if the requested one failed or awaits
 * its promotion.
 */
async function currentRevision(context: OpContext, service: Service): Promise<string | undefined> {
  const [revisions, status] = await readRollout(context, service.name);
  const requested = requestedRevision(service, revisions, status);
  // An automatic update of a service with data is never rolled back: it may have changed that data.
  if (revisions.some(({ followed, revision }) => revision === requested && followed?.has_data)) return requested;
  const { rollout } = status ?? {};
  const keepsPrevious =
    rollout?.revision === requested &&
    (rollout?.state === 'rolled_back' || rollout?.state === 'failed' || !!rollout?.canary);
  return (keepsPrevious ? rollout?.from_revision : undefined) ?? requested;
}

/** Returns the recorded revisions, newest first. `current`: new instances get this one. @role viewer for stacks */
export async function rolloutHistory(
  context: OpContext,
  { service: name }: OfService,
): Promise<(ServiceRevision & { current: boolean })[]> {
  const { record: service } = await readValid(context, 'service', [name]);
  checkRollsOut(service);
  const current = await currentRevision(context, service);
  return (await revisionsOf(context, name)).map((record) => ({ ...record, current: record.revision === current }));
}

/** A revision with its differences instead of its spec. */
export interface ComparedRevision extends Omit<ServiceRevision, 'spec'> {
  current: boolean;
  /** What it has changed in the revision that it first replaced; absent if that one is no longer recorded. */
  from_previous?: Difference[];
  /** What `undoRollout` to it would change in the service. */
  to_return: Difference[];
}

/**
 * Returns what `rolloutHistory` does, with the differences between the revisions. `showValues`: with changed values.
 * @role viewer for stacks, secret
 */
export async function compareRevisions(
  context: SecretsContext,
  input: OfService & { showValues?: boolean },
): Promise<ComparedRevision[]> {
  const [history, { record }] = await Promise.all([
    rolloutHistory(context, input),
    readValid(context, 'service', [input.service]),
  ]);
  const valuesOf = changedValues(context, record.stack);
  const compared: ComparedRevision[] = [];
  for (const entry of history) {
    const { spec, ...revision } = entry;
    const previous = history.find(({ number }) => number === (entry.based_on ?? (entry.number ?? 0) - 1));
    const values = previous && input.showValues ? await valuesOf(previous.spec.run, spec.run) : [];
    const rollbackChanges = differences(withPause(record, false), withRevision(record, entry, history));
    compared.push({
      ...revision,
      ...(previous && { from_previous: [...shownDifferences(differences(previous.spec, spec)), ...values] }),
      to_return: shownDifferences(rollbackChanges),
    });
  }
  return compared;
}

/** The fields of the status are absent until a controller has written one. */
export interface RolloutStatus
  extends Partial<Pick<ServiceStatus, 'desired' | 'ready' | 'updated' | 'blocked' | 'rollout'>> {
  service: string;
  /** Of the service's record. */
  mod_revision: number;
  request: ServiceRequest;
  /** A controller has seen this mod_revision. */
  observed: boolean;
  /** The first thing that blocks the rollout, as one line. */
  obstacle?: string;
}

/** Returns the progress of the newest rollout. @role viewer for stacks */
export async function rolloutStatus(context: OpContext, { service }: OfService): Promise<RolloutStatus> {
  const { record, modRevision } = await readValid(context, 'service', [service]);
  checkRollsOut(record);
  const status = await readRecord(context, 'service-status', [service]);
  const requested = { service, mod_revision: modRevision, request: requestIn(record) };
  if (!status) return { ...requested, observed: false };
  const { desired, ready, updated, blocked, rollout } = status;
  const instances = await readRecords(context, 'instance', [service]);
  const [found] = obstaclesOf(service, status, instances);
  return {
    ...requested,
    observed: status.observed_mod_revision >= modRevision,
    desired,
    ready,
    updated,
    blocked,
    ...(rollout && { rollout }),
    ...(found && { obstacle: `${found.what}${found.reason}: ${found.message}` }),
  };
}

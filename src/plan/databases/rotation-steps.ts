// Decides the next step of a rotation, whose versions of secrets the requester has stored. Pure.
// Guarantees: the server accepts the previous password until no instance has it. A grant is renewed only for a version
// that an operator has written into it. A deployer's version marks each service that gets it.
import { count } from '#model/core/count.ts';
import { isGlobal, replicasOf, updateSettingsOf } from '#model/apps/defaults.ts';
import type { Entry } from '#model/store/entry.ts';
import type { DatabaseChange, Service } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { type SecretId, secretKey, secretTitle } from '#model/secrets/secrets.ts';
import type { Progress } from '#plan/apps/rollouts/progress.ts';
import { gapAfter, grantAfter, grantVerdict } from '#plan/apps/services/grant-changes.ts';
import type { RecordWrite } from '#plan/core/cluster/actions.ts';
import { replace } from '#plan/core/cluster/context.ts';
import { withAuthor } from '#plan/grants/authors.ts';
import { findAuthorConflict } from '#plan/placement/authors.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { isOneOff } from '#model/jobs/one-off.ts';
import { hasEnded } from '#plan/jobs/run.ts';
import { secretsOf } from '#plan/secrets/consumers.ts';
import { withVersions } from '#plan/secrets/versions.ts';
import { holdsDatabase } from '#plan/volumes/database-detection.ts';
import { ending, progressOfRun, progressOfService, recordsIn, startRun, type Step, waiting } from './change.ts';
import { withKeptImage } from './kept-image.ts';
import { databasesOn, jobNameOf, loginsSecretOf, type Server } from './records.ts';
import { type Database, sqlNameOf, urlSecretOf } from '#model/databases/requests.ts';

type Rotation = NonNullable<DatabaseChange['rotation']>;

/** For each database: the server accepts both passwords, the apps get the new one, and the server accepts only that. */
export const rotationPhases = ['adding', 'switching', 'removing'] as const;
export type RotationPhase = (typeof rotationPhases)[number];

/** Returns the secret that gets another version in a phase. */
export function secretOfPhase(server: Server, database: Database, phase: RotationPhase): SecretId {
  return phase === 'switching' ? urlSecretOf(database) : loginsSecretOf(server, database);
}

/** Returns whether a service must restart to get a new password. */
export function restartsForPassword(service: Service): boolean {
  return service.kind !== 'job' && !service.stopped && (isGlobal(service) || replicasOf(service) > 0);
}

/** One phase of one database. */
interface Stage {
  context: PlanContext;
  change: DatabaseChange;
  rotation: Rotation;
  phase: RotationPhase;
  job: string;
  secret: SecretId;
  version: string;
  /** The services and jobs that use the secret, by name. */
  consumers: Entry<Service>[];
}

/**
 * Returns the next step in replacing the passwords of a server's databases, one database at a time. Each has three
 * phases: the server accepts both passwords (`adding`), the apps get the new one (`switching`), and the server drops
 * the old one (`removing`). A phase first writes a version of a secret, and then waits until that is in effect.
 */
export function nextOfRotation(context: PlanContext, change: DatabaseChange, rotation: Rotation, server: Server): Step {
  const { services } = context.snapshot.tables;
  const current = rotation.databases[rotation.done];
  if (!current) return ending(change);
  const database = { server: change.service, stack: current.stack, name: current.name };
  const job = jobNameOf(database);
  const title = sqlNameOf(database);
  const fail = (why: string): Step =>
    ending(change, `could not replace the password of ${title}: ${why.slice(0, 800)}. Its apps can still log in`);
  if (change.cancelled) return fail('it was cancelled');
  if (!databasesOn(server.service, recordsIn(services)).some((database) => jobNameOf(database) === job))
    return fail(`its job ${job} was deleted`);

  const phase = rotationPhases.find((phase) => phase === change.phase) ?? 'adding';
  const secret = secretOfPhase(server, database, phase);
  const consumers = [...services.values()]
    .filter(({ record }) => secretsOf(record).some((used) => secretKey(used) === secretKey(secret)))
    .sort((a, b) => (a.record.name < b.record.name ? -1 : 1));
  const stage = {
    context,
    change: { ...change, phase },
    rotation,
    phase,
    job,
    secret,
    version: current[phase],
    consumers,
  };
  if (rotation.written_at === undefined) {
    const stepOrProblem = writeVersion(stage);
    return typeof stepOrProblem === 'string' ? fail(stepOrProblem) : stepOrProblem;
  }

  const { state, text } = progressOfStage(stage, rotation.written_at);
  if (state === 'failed') return fail(text);
  if (state === 'waiting') return waiting(stage.change, `${title}: ${text}`);
  const outdated =
    phase === 'switching' && consumers.find(({ record }) => !isOneOff(record) && !hasVersion(stage, record));
  if (outdated)
    return fail(`${outdated.record.name} was written with another version of ${secretTitle(secret)} meanwhile`);

  const nextPhase = rotationPhases[rotationPhases.indexOf(phase) + 1];
  const done = rotation.done + (nextPhase ? 0 : 1);
  return { change: { ...change, phase: nextPhase ?? 'adding', rotation: { databases: rotation.databases, done } } };
}

/** Checks whether each use of the rotated secret in a service names the new version. */
function hasVersion({ secret, version }: Stage, service: Service): boolean {
  return secretsOf(service).every((used) => secretKey(used) !== secretKey(secret) || used.version === version);
}

/** A transaction is limited, and each service may have a grant. */
const servicesAtOnce = 20;

/**
 * Returns the step that makes the phase's version of the secret current, and writes it to the next 20 consumers in the
 * order of their names; `written_to` is the last one so far. Once all have it, the step sets `written_at`, and starts
 * the database's job if the phase changes the server's logins. A returned string is the reason why the rotation fails.
 */
function writeVersion(stage: Stage): Step | string {
  const { change, consumers, context, job, phase, rotation, secret, version } = stage;
  const { revision, tables } = context.snapshot;
  const hasJob = phase !== 'switching';
  // An earlier run could set its passwords after this one.
  if (hasJob && !recordsIn(tables.jobRuns.get(job)).every(hasEnded))
    return waiting(change, `waiting for an earlier run of ${job}`);
  if (!hasJob && context.nodes.massLoss) return waiting(change, 'many nodes are lost');

  const stored = tables.secrets.get(secretKey(secret));
  const staged = stored?.record.versions.find((candidate) => candidate.version === version);
  if (!stored || !staged) return `${secretTitle(secret)} has no version ${version}`;

  const unwritten = consumers.filter(({ record }) => record.name > (rotation.written_to ?? '') && !isOneOff(record));
  const planned = unwritten.map((entry) => writesOf(stage, entry, staged.by_deployer === true));
  const refusal = planned.find((result) => typeof result === 'string');
  if (refusal !== undefined) return refusal;

  // The first version of a secret is its current one.
  const versions = [staged, ...stored.record.versions.filter((other) => other !== staged)];
  const writes = [
    ...(stored.record.versions[0] === staged ? [] : [replace(stored, { ...stored.record, versions })]),
    ...planned.slice(0, servicesAtOnce).flatMap((result) => (typeof result === 'string' ? [] : result)),
  ];
  const last = unwritten.slice(0, servicesAtOnce).at(-1)?.record.name;
  if (last !== undefined || writes.length > 0)
    return {
      change: { ...change, rotation: { ...rotation, ...(last !== undefined && { written_to: last }) } },
      writes,
    };

  // In a pass of its own, so that every task with the previous version is older than `revision`.
  return {
    change: { ...change, rotation: { ...rotation, written_at: revision } },
    writes: hasJob ? [startRun(context, job)] : [],
  };
}

/**
 * Returns the writes that give a service the new version of the secret, or a string that says why it must not get it.
 * In the phase `switching`, a running service also restarts. `isByDeployer`: a deployer has stored the version, so the
 * service is marked `by_deployer`.
 */
function writesOf(stage: Stage, entry: Entry<Service>, isByDeployer: boolean): RecordWrite[] | string {
  const { context, phase, secret, version } = stage;
  const { grants, nodes, revisions, volumes } = context.snapshot.tables;
  const { name } = entry.record;

  const rotated = withVersions(entry.record, (used) => (secretKey(used) === secretKey(secret) ? version : undefined));
  const updated = withAuthor(rotated, entry.record, isByDeployer ? 'deployer' : 'stored');
  const isNewlyMarked = updated.run?.by_deployer && !entry.record.run?.by_deployer;
  const conflict = isNewlyMarked && findAuthorConflict(updated, recordsIn(nodes), recordsIn(volumes.get(name)));
  if (conflict) return `an operator must run the command for ${name}: ${conflict.problem}`;

  const renewal = renewalOf(stage, entry.record, updated);
  if (typeof renewal === 'string') return renewal;
  if (phase !== 'switching' || !restartsForPassword(updated))
    return sameJson(updated, entry.record) ? [] : [replace(entry, updated), ...renewal];
  if (updateSettingsOf(updated).paused) return `the rollout of ${name} is paused`;

  // The restart must not pull a newer image for a database.
  const grant = grants.get(name)?.record;
  const needsPin = updated.stack !== undefined && holdsDatabase(updated) && (!grant || grant.later_revisions);
  const pinned = needsPin ? withKeptImage(updated, recordsIn(revisions.get(name))) : updated;
  return [replace(entry, { ...pinned, restart: (pinned.restart ?? 0) + 1 }), ...renewal];
}

/**
 * Returns the write that extends a service's grant for host access to the new secret version; none if the service needs
 * no renewal. That is allowed only if an operator has listed the version in the grant's `next_versions`. Otherwise it
 * returns the reason as a string.
 */
function renewalOf({ context, version }: Stage, before: Service, after: Service): RecordWrite[] | string {
  const { invalid, reserved, snapshot } = context;
  const { assignments, grants, jobRuns, revisions, statuses } = snapshot.tables;
  const { name } = after;
  const entry = grants.get(name);
  const requested = { reserved, revisions: recordsIn(revisions.get(name)), registered: [] };
  const change = {
    ...requested,
    grant: entry?.record,
    before,
    after,
    hasUntrustedInput: false,
    laterRevisions: false,
    othersSecrets: [],
  };
  if (!gapAfter(change)) return [];

  const { granted_at: at, granted_by: by, next_versions: allowed = [] } = entry?.record ?? {};
  const renewed =
    allowed.includes(version) &&
    grantVerdict(change) === 'renew' &&
    grantAfter(change, {
      assignments: recordsIn(assignments.get(name)),
      fromRevision: statuses.get(name)?.record.rollout?.from_revision,
      runs: recordsIn(jobRuns.get(name)).filter((run) => !hasEnded(run)),
      isIncomplete: invalid.partsOf.has(name),
    });
  if (!entry || !renewed)
    return `the grant of ${name} does not cover the new password, so an operator must run the command`;

  const others = allowed.filter((other) => other !== version);
  const author = { ...(by !== undefined && { granted_by: by }), ...(at !== undefined && { granted_at: at }) };
  return [replace(entry, { ...renewed, ...author, ...(others.length > 0 && { next_versions: others }) })];
}

/**
 * Returns the progress of a rotation phase whose secret version was written at the store revision `writtenAt`. In
 * `switching`, it waits until each consumer has restarted, or has no instance from before that. In the other phases, it
 * waits for the first run of the database's job since then.
 */
function progressOfStage({ consumers, context, job, phase }: Stage, writtenAt: number): Progress {
  const { tables } = context.snapshot;
  const named = (name: string, { state, text }: Progress): Progress => ({
    state,
    text: `${name}${state === 'failed' ? ' has failed' : ''}: ${text}`,
  });
  if (phase !== 'switching') {
    const runs = [...(tables.jobRuns.get(job)?.values() ?? [])].filter(
      ({ createRevision }) => createRevision > writtenAt,
    );
    return named(job, progressOfRun(tables, job, runs.sort((a, b) => a.createRevision - b.createRevision)[0]?.record));
  }

  const progresses = consumers.map((entry): Progress => {
    const { name } = entry.record;
    if (restartsForPassword(entry.record)) return named(name, progressOfService(context, entry));
    const outdatedCount = [...(tables.instances.get(name)?.values() ?? [])].filter(
      ({ createRevision }) => createRevision <= writtenAt,
    ).length;
    return named(name, {
      state: outdatedCount === 0 ? 'done' : 'waiting',
      text: `${count(outdatedCount, 'instance')} with the previous password`,
    });
  });
  return (
    progresses.find(({ state }) => state === 'failed') ??
    progresses.find(({ state }) => state === 'waiting') ?? { state: 'done', text: '' }
  );
}

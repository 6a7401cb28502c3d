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
import { isOneOff } from '#plan/jobs/one-off.ts';
import { hasEnded } from '#plan/jobs/run.ts';
import { secretsOf } from '#plan/secrets/consumers.ts';
import { withVersions } from '#plan/secrets/versions.ts';
import { holdsDatabase } from '#plan/volumes/database-detection.ts';
import { ending, progressOfRun, progressOfService, recordsIn, startRun, type Step, waiting } from './change.ts';
import { withKeptImage } from './kept-image.ts';
import { databasesOn, jobNameOf, loginsSecretOf, type Server, sqlNameOf } from './records.ts';
import { type Database, urlSecretOf } from '#model/databases/requests.ts';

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
interface Turn {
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

/** Returns the next step in replacing the passwords of a server's databases, one database at a time. */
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
  const turn = {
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
    const step = writeVersion(turn);
    return typeof step === 'string' ? fail(step) : step;
  }
  const { state, text } = progressOfTurn(turn, rotation.written_at);
  if (state === 'failed') return fail(text);
  if (state === 'waiting') return waiting(turn.change, `${title}: ${text}`);
  const behind =
    phase === 'switching' && consumers.find(({ record }) => !isOneOff(record) && !hasVersion(turn, record));
  if (behind) return fail(`${behind.record.name} was written with another version of ${secretTitle(secret)} meanwhile`);
  const next = rotationPhases[rotationPhases.indexOf(phase) + 1];
  const done = rotation.done + (next ? 0 : 1);
  return { change: { ...change, phase: next ?? 'adding', rotation: { databases: rotation.databases, done } } };
}

function hasVersion({ secret, version }: Turn, service: Service): boolean {
  return secretsOf(service).every((used) => secretKey(used) !== secretKey(secret) || used.version === version);
}

/** A transaction is limited, and each service may have a grant. */
const servicesAtOnce = 20;

/** Returns the step that makes the version current and gives it to the next consumers, or why that is not possible. */
function writeVersion(turn: Turn): Step | string {
  const { change, consumers, context, job, phase, rotation, secret, version } = turn;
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
  const planned = unwritten.map((entry) => writesOf(turn, entry, staged.by_deployer === true));
  const refusal = planned.find((result) => typeof result === 'string');
  if (refusal !== undefined) return refusal;
  const versions = [staged, ...stored.record.versions.filter((version) => version !== staged)];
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

/** Returns the writes that give a service the version, or why it must not get it. */
function writesOf(turn: Turn, entry: Entry<Service>, isByDeployer: boolean): RecordWrite[] | string {
  const { context, phase, secret, version } = turn;
  const { grants, nodes, revisions, volumes } = context.snapshot.tables;
  const { name } = entry.record;

  const rotated = withVersions(entry.record, (used) => (secretKey(used) === secretKey(secret) ? version : undefined));
  const updated = withAuthor(rotated, entry.record, isByDeployer ? 'deployer' : 'stored');
  const isNewlyMarked = updated.run?.by_deployer && !entry.record.run?.by_deployer;
  const conflict = isNewlyMarked && findAuthorConflict(updated, recordsIn(nodes), recordsIn(volumes.get(name)));
  if (conflict) return `an operator must run the command for ${name}: ${conflict.problem}`;

  const renewal = renewalOf(turn, entry.record, updated);
  if (typeof renewal === 'string') return renewal;
  if (phase !== 'switching' || !restartsForPassword(updated))
    return sameJson(updated, entry.record) ? [] : [replace(entry, updated), ...renewal];
  if (updateSettingsOf(updated).paused) return `the rollout of ${name} is paused`;
  const grant = grants.get(name)?.record;
  const needsPin = updated.stack !== undefined && holdsDatabase(updated) && (!grant || grant.later_revisions);
  const kept = needsPin ? withKeptImage(updated, recordsIn(revisions.get(name))) : updated;
  return [replace(entry, { ...kept, restart: (kept.restart ?? 0) + 1 }), ...renewal];
}

/**
 * Returns the write that keeps a service within its grant, if it needs one, or why the controller must not write it.
 */
function renewalOf({ context, version }: Turn, before: Service, after: Service): RecordWrite[] | string {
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

/** Returns the state of what the phase waits for: the run of the job, or the apps. */
function progressOfTurn({ consumers, context, job, phase }: Turn, writtenAt: number): Progress {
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
  const all = consumers.map((entry): Progress => {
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
    all.find(({ state }) => state === 'failed') ??
    all.find(({ state }) => state === 'waiting') ?? { state: 'done', text: '' }
  );
}

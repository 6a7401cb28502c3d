// Decides which revision a service should run, and the state of its rollout.
// Guarantees: a rollout starts if the revision changes, if a failed rollout is edited, or if a revision that never ran
// gets its first replicas. Its deadline always applies, except during a pause. A revision that missed the deadline gets
// no new instances while the previous one is known; with auto_rollback, the previous one is restored. A paused rollout
// replaces nothing, and missing instances run the previous revision. Broken or lost status and revision records do not
// change this, as the running instances show their revisions.
// A revision of `update.follow` is rolled back without being asked. So is a revision that keeps `run`, and whose new
// checks of subsets leave the first subset empty. If a followed image may have run on data, the previous one never
// starts by itself.
// With `update.canary`, nothing is replaced before the promotion. The deadline applies until the canaries are ready;
// then the rollout is paused.
import { drainSecondsOf, updateSettingsOf } from '#model/apps/defaults.ts';
import type { Entry } from '#model/store/entry.ts';
import type { Run, Service, ServiceRevision, ServiceStatus } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { isAhead, parseTimestamp, timestamp, toleratedMs } from '#model/core/time.ts';
import { marker } from '#model/databases/marker.ts';
import { describeVersions } from '#plan/secrets/versions.ts';
import { hasOtherImage, type InstanceSpec, revisionSpecOf } from './spec.ts';
import { isPromoted } from './requested-revision.ts';
import { imageToRun } from '#plan/images/reference.ts';
import { replicatedVolumeOf } from '#model/volumes/mounts.ts';

export type RolloutState = NonNullable<ServiceStatus['rollout']>;

/** The result of `decideRollout`. */
export interface RolloutDecision {
  rollout: RolloutState;
  /** The revision that the service requests. */
  revision: string;
  /** What new instances are created from. */
  target: InstanceSpec;
  /** The revision that should run, if its record is broken or missing: no instance starts. */
  unreadable: string | undefined;
  /** Checks whether an instance of this revision must be replaced. */
  isOutdated(revision: string | undefined, ready: boolean): boolean;
  /** When the deadline ends, by the wall clock. */
  deadlineMs: number | undefined;
}

/** The input of `decideRollout`. Times are ms since 1970. */
export interface RolloutInput {
  service: Entry<Service>;
  replicas: number;
  revision: string;
  /** `update.follow` has added the revision. */
  isFollowed?: boolean;
  /** The deployment of its stack has found that the service has a volume, or access to a database. */
  usesData?: boolean;
  /** How many instances such a service had when that deployment began. */
  instancesBefore?: number | undefined;
  /** Digest of its image, if it is known. */
  imageDigest: string | undefined;
  /** The revision waits for a registry login or for its build, which pauses its rollout. */
  waitsForImage: boolean;
  /** So does a clone that awaits its data, which can take longer than the deadline. */
  awaitsData?: boolean;
  status: Entry<ServiceStatus> | undefined;
  revisions: ReadonlyMap<string, Entry<ServiceRevision>> | undefined;
  /** Whether the record of a revision is unreadable. */
  isBroken: (revision: string) => boolean;
  /** Revisions of the instances that are not ending, most frequent first. */
  running: readonly string[];
  /** Counts the instances of a revision that are not ending. */
  countRunning: (revision: string) => number;
  /** Checks whether one of those is on a lost node. */
  hasLost: (revision: string) => boolean;
  /** Whether an instance of another revision may be running, even one whose record is missing or unreadable. */
  mayHaveOld: boolean;
  /** Until when draining instances may delay the first instance of a new revision, by the wall clock. */
  heldUpUntilMs: number;
  nowMs: number;
  /** When the controller's clock last jumped. */
  lastJumpMs: number;
  /** Whether every slot has an available instance of the revision, and nothing is left to replace. */
  isComplete: boolean;
  /** The first subset, if instances are ready and none is in it. */
  emptySubset?: string | undefined;
  /** How many slots have an available instance of the revision. */
  available: number;
}

/**
 * Decides the next state of the rollout, and the revision of new instances: the requested one, or the previous one
 * after a failure.
 */
export function decideRollout(input: RolloutInput): RolloutDecision {
  const rollout = afterProgress(input, afterCanaries(input, afterRequest(input)));
  const { revision } = input;
  const { target, unreadable } = targetOf(input, rollout);
  return {
    rollout,
    revision,
    target,
    unreadable,
    isOutdated: (revisionId, isReady) => {
      if (revisionId === target.revision || unreadable !== undefined) return false;
      if (hasChangedData(input) && (rollout.state === 'paused' || rollout.state === 'failed')) return false;
      // A paused rollout keeps the instances that it has created, a failed one only the ready ones.
      return !(revisionId === revision && (rollout.state === 'paused' || (rollout.state === 'failed' && isReady)));
    },
    deadlineMs:
      rollout.state === 'progressing' ? (wrongChecksAtMs(input, rollout) ?? timeOf(rollout.deadline)) : undefined,
  };
}

function followedOf({ revision, revisions }: RolloutInput): ServiceRevision['followed'] {
  return revisions?.get(revision)?.record.followed;
}

/**
 * Checks whether a first replicated revision, the new image of a deployment, or that of an automatic update may have
 * changed data. Without a record, an automatic update may.
 */
function hasChangedData(input: RolloutInput): boolean {
  const previous = input.revisions?.get(input.status?.record.rollout?.from_revision ?? '')?.record.spec.run;
  if (previous && !replicatedVolumeOf(previous) && replicatedVolumeOf(input.service.record.run) && !input.waitsForImage)
    return true;
  const followed = followedOf(input);
  if (followed) return followed.has_data === true;
  return input.isFollowed === true || hasReplacedImageOnData(input, input.revision);
}

/**
 * Checks whether a rollout has already started another image on the data of a service. Old instances that all still run
 * beside the new ones have not been replaced, unless the slots have volumes.
 */
function hasReplacedImageOnData(input: RolloutInput, revision: string): boolean {
  const { replicas, instancesBefore = replicas, revisions, running, status, usesData } = input;
  const rollout = status?.record.rollout;
  const previous = revisions?.get(rollout?.from_revision ?? '')?.record;
  const next = revisions?.get(revision)?.record;
  if (!usesData || !previous || !next || !hasOtherImage(previous, next)) return false;
  if (!running.includes(previous.revision)) return true;
  if (running.includes(revision) && (next.spec.run.volumes?.length || input.hasLost(previous.revision))) return true;

  // The new instances of a failed rollout may have been lost since.
  const mayHaveRun = running.includes(revision) || rollout?.state === 'failed';
  // An added replica replaces no instance.
  return mayHaveRun && input.countRunning(previous.revision) < Math.min(replicas, instancesBefore);
}

// ---------------------------------------------------------------- request of the operator

/** Returns the recorded rollout, or a changed one if the service requests another revision, a pause or its end. */
function afterRequest(input: RolloutInput): RolloutState {
  const { revision, running, service, status } = input;
  const recorded = status?.record.rollout && afterPromotion(input, status.record.rollout);
  if (!recorded) return beginRollout(input, status?.record.revision ?? running.find((other) => other !== revision));
  const { from_revision: previous, state } = recorded;
  // Only a complete rollout with replicas has proved that its revision works.
  const isProven = state === 'complete' && previous === undefined;
  const isAutoUpdateOnData = input.revisions?.get(recorded.revision)?.record.followed?.has_data;
  // The previous revision is no fallback once a newer image may have changed the data.
  const fallback = isAutoUpdateOnData || hasReplacedImageOnData(input, recorded.revision) ? undefined : previous;
  if (recorded.revision !== revision)
    return beginRollout(input, isProven || hasBegunReplicas(input, recorded) ? recorded.revision : fallback);
  if (state === 'complete') return isProven || input.replicas === 0 ? recorded : beginRollout(input, previous);
  const isEdited =
    service.modRevision > (status?.record.observed_mod_revision ?? 0) && followedOf(input)?.from === undefined;
  if (state === 'failed' || state === 'rolled_back') return isEdited ? beginRollout(input, previous) : recorded;
  const isPaused = canPause(input, previous) || recorded.canary?.ready_at !== undefined;
  if (state === 'progressing' && isPaused) {
    const { deadline: _deadline, ...rest } = recorded;
    return { ...rest, state: 'paused' };
  }
  // The duration of the pause does not count.
  if (state === 'paused' && !isPaused) return { ...recorded, state: 'progressing', deadline: deadlineOf(input) };
  return state === 'progressing' && hasMisdatedDeadline(input, recorded)
    ? { ...recorded, deadline: deadlineOf(input) }
    : recorded;
}

/** Checks whether the deadline of a rollout was set before a jump of the clock, or by a clock that was ahead. */
function hasMisdatedDeadline(input: RolloutInput, { deadline }: RolloutState): boolean {
  const { heldUpUntilMs, lastJumpMs, nowMs, service } = input;
  const countsFromMs = (timeOf(deadline) ?? Number.NaN) - 1000 * updateSettingsOf(service.record).deadline_s;
  // It counts from the end of a drain at the latest, which may have ended early.
  const latestMs = Math.max(nowMs + 1000 * drainSecondsOf(service.record), heldUpUntilMs);
  return countsFromMs < lastJumpMs - toleratedMs || isAhead(countsFromMs, latestMs);
}

/** Checks whether the members of a rollout run in place of a single server, which cannot read their volume. */
function hasBegunReplicas(
  { revisions, running }: RolloutInput,
  { from_revision: previous, revision }: RolloutState,
): boolean {
  const isReplicated = (hash: string): boolean =>
    replicatedVolumeOf(revisions?.get(hash)?.record.spec.run) !== undefined;
  return previous !== undefined && !isReplicated(previous) && isReplicated(revision) && running.includes(revision);
}

/** Returns the state of a rollout that begins now: paused or progressing, and with canaries if it needs a promotion. */
function beginRollout(input: RolloutInput, previous: string | undefined): RolloutState {
  const { nowMs, revision } = input;
  const from = previous === revision || leavesDatabase(input, previous) ? undefined : previous;
  // Without an old instance, a canary would have nothing to run beside. The loss of the last one must not promote a
  // revision.
  const hasOld = input.mayHaveOld || input.status?.record.rollout?.canary !== undefined;
  const canary = needsPromotion(input, from) && hasOld && { canary: { instances: 0 } };
  const common = { revision, ...(from !== undefined && { from_revision: from }), since: timestamp(nowMs), ...canary };
  return canPause(input, from)
    ? { state: 'paused', ...common }
    : { state: 'progressing', ...common, deadline: deadlineOf(input) };
}

/**
 * Checks whether a database server wrote to other volumes in a revision. That one lacks the later writes, so only a
 * user returns to it.
 */
function leavesDatabase({ revisions, service: { record } }: RolloutInput, previous = ''): boolean {
  const sourcesOf = (run: Run | undefined) =>
    run?.volumes?.flatMap(({ read_only, source }) => (read_only ? [] : source)).join();
  return (
    record.metadata?.[marker] === 'server' &&
    sourcesOf(record.run) !== sourcesOf(revisions?.get(previous)?.record.spec.run)
  );
}

/**
 * Checks whether the rollout pauses. Without a previous revision there is nothing to keep, so an operator's pause has
 * no effect.
 */
function canPause(input: RolloutInput, previous: string | undefined): boolean {
  return (
    input.waitsForImage ||
    input.awaitsData === true ||
    (updateSettingsOf(input.service.record).paused && previous !== undefined && isKnown(input, previous))
  );
}

function deadlineOf({ heldUpUntilMs, nowMs, service }: RolloutInput): string {
  return timestamp(Math.max(nowMs, heldUpUntilMs) + 1000 * updateSettingsOf(service.record).deadline_s);
}

// ---------------------------------------------------------------- canaries

function needsPromotion(input: RolloutInput, previous: string | undefined): boolean {
  const { record } = input.service;
  if (updateSettingsOf(record).canary === 0 || previous === undefined || !isKnown(input, previous)) return false;
  const revisions = [...(input.revisions?.values() ?? [])].map((revision) => revision.record);
  return !isPromoted(record, input.revision, revisions);
}

function afterPromotion(input: RolloutInput, rollout: RolloutState): RolloutState {
  const isOpen = rollout.state === 'progressing' || rollout.state === 'paused';
  return isOpen && needsPromotion(input, rollout.from_revision) ? rollout : withoutCanary(rollout);
}

function withoutCanary({ canary: _canary, ...rollout }: RolloutState): RolloutState {
  return rollout;
}

/** Pauses the rollout when its canaries are ready. It stays paused if they fail later: the operator decides. */
function afterCanaries({ available, nowMs, replicas, service }: RolloutInput, rollout: RolloutState): RolloutState {
  if (!rollout.canary) return rollout;
  const instances = Math.min(updateSettingsOf(service.record).canary, replicas);
  const { ready_at: readyAt = available >= instances ? timestamp(nowMs) : undefined } = rollout.canary;
  if (readyAt === undefined) return { ...rollout, canary: { instances } };
  const { deadline: _deadline, ...rest } = rollout;
  return { ...rest, state: 'paused', canary: { instances, ready_at: readyAt } };
}

// ---------------------------------------------------------------- progress

/** Returns the next state of a rollout: complete, still as it is, or after its deadline rolled back or failed. */
function afterProgress(input: RolloutInput, rollout: RolloutState): RolloutState {
  const { isComplete, nowMs, revisions, service } = input;
  const { from_revision: previous, state } = rollout;
  if (isComplete && !rollout.canary && state !== 'complete' && state !== 'rolled_back')
    return completed(rollout, input.replicas > 0);
  if (state === 'progressing' && nowMs >= (wrongChecksAtMs(input, rollout) ?? Number.POSITIVE_INFINITY)) {
    const emptySubsetMessage = `with the checks of the new revision, no instance was in the subset ${input.emptySubset} for ${emptyS} s`;
    return {
      ...rollout,
      state: 'rolled_back',
      deadline: timestamp(nowMs),
      message: `${emptySubsetMessage}; the service rolls back to the previous one`,
    };
  }
  if (state !== 'progressing' || nowMs < (timeOf(rollout.deadline) ?? Number.POSITIVE_INFINITY)) return rollout;
  const { auto_rollback: autoRollback, deadline_s: deadlineS } = updateSettingsOf(service.record);
  const mayRollBack = autoRollback || followedOf(input)?.from !== undefined;
  const lateMessage = `the new revision was not ready within ${deadlineS} s`;
  const ended = withoutCanary(rollout);
  if (hasChangedData(input) && !awaitsFirstPull(input))
    return { ...ended, state: 'failed', message: `${lateMessage}; it may have changed the data, so it stays` };
  if (mayRollBack && previous !== undefined && revisions?.has(previous)) {
    const secrets = describeVersions(revisions.get(previous)?.record.spec.run, service.record.run);
    const message = `${lateMessage}; the service rolls back to the previous one${secrets ? `, with ${secrets}` : ''}`;
    return { ...ended, state: 'rolled_back', message };
  }
  const keptMessage =
    previous === undefined ? 'its instances are kept' : 'ready instances of the previous one are kept';
  return { ...ended, state: 'failed', message: `${lateMessage}; ${keptMessage}` };
}

/** Checks whether the old instance of every slot still waits for the image of an automatic update, which never ran. */
function awaitsFirstPull(input: RolloutInput): boolean {
  const { replicas, revision, running, status } = input;
  if (followedOf(input)?.from === undefined || running.includes(revision)) return false;

  const waiting = status?.record.blocked.filter(({ reason }) => reason === 'image_pulling' || reason === 'pull_failed');
  return replicas > 0 && waiting?.length === replicas;
}

/** Longer than a failover. */
const emptyS = 60;

/**
 * Returns when a rollout that changes only the checks of subsets, and leaves the first subset empty, is rolled back;
 * undefined if not before its deadline. Nothing shows wrong checks earlier: a check for the primary first runs on one
 * after the previous primary has stopped. With another `run`, the data may have changed, so it stays.
 */
function wrongChecksAtMs(
  { emptySubset, revisions, service, status }: RolloutInput,
  rollout: RolloutState,
): number | undefined {
  if (emptySubset === undefined || service.record.update?.auto_rollback === false) return undefined;
  const [before, after] = [rollout.from_revision, rollout.revision].map(
    (hash = '') => revisions?.get(hash)?.record.spec,
  );
  if (!before || !after || sameJson(before.subsets, after.subsets) || !sameJson(before.run, after.run))
    return undefined;
  const sinceMs = timeOf(status?.record.conditions.find(({ type }) => type === 'subset_empty')?.since);
  // If the subset was empty before, the rollout may be its repair.
  if (sinceMs === undefined || sinceMs < (timeOf(rollout.since) ?? 0)) return undefined;
  const atMs = sinceMs + 1000 * emptyS;
  return atMs < (timeOf(rollout.deadline) ?? 0) ? atMs : undefined;
}

function completed(rollout: RolloutState, hasReplicas: boolean): RolloutState {
  const { deadline: _deadline, from_revision: previous, message: _message, ...rest } = rollout;
  if (hasReplicas) return { ...rest, state: 'complete' };
  // Without replicas, nothing has proved that the revision works: the previous one stays recorded.
  return rollout.state === 'progressing'
    ? { ...rest, ...(previous !== undefined && { from_revision: previous }), state: 'complete' }
    : rollout;
}

// ---------------------------------------------------------------- revision of new instances

/**
 * Returns the revision of new instances: the previous one if the rollout has stopped or has canaries. `unreadable`: its
 * record is lost.
 */
function targetOf(
  input: RolloutInput,
  { canary, from_revision: previous, state }: RolloutState,
): Pick<RolloutDecision, 'target' | 'unreadable'> {
  const { imageDigest, revision, revisions } = input;
  const service = input.service.record;
  const usesPrevious =
    canary !== undefined ||
    (state === 'rolled_back' && followedOf(input)?.from !== undefined) ||
    ((state === 'failed' || state === 'rolled_back' || state === 'paused') && !hasChangedData(input));
  const recorded = usesPrevious && previous !== undefined ? revisions?.get(previous)?.record : undefined;
  if (recorded) {
    const target = { service, revision: recorded.revision, spec: recorded.spec, imageDigest: imageToRun(recorded) };
    return { target, unreadable: undefined };
  }
  const spec = revisionSpecOf(service);
  if (!spec) throw new TypeError(`service ${service.name} has no run`);
  return {
    target: { service, revision, spec, imageDigest },
    unreadable: usesPrevious && previous !== undefined && isKnown(input, previous) ? previous : undefined,
  };
}

/** Checks whether the record or an instance of a revision still exists. */
function isKnown({ isBroken, revisions, running }: RolloutInput, revision: string): boolean {
  return (revisions?.has(revision) ?? false) || isBroken(revision) || running.includes(revision);
}

function timeOf(text: string | undefined): number | undefined {
  return text === undefined ? undefined : parseTimestamp(text);
}

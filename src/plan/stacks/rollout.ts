// Decides what the controller does about the commits that it has written: wait for their services, or roll back. Pure.
// Guarantees: decides from the records alone, so a later commit, a pause or another leader changes nothing about a
// rollback. Rolls back only commits, and only to a deployment that has become ready or that a user has made.
import type { Deployment, RolloutFailure, Service, Stack, StackStatus } from '#model/core/generated.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { isChangedByUser, isWhole, isWriting, keepsFiles } from './deployments.ts';
import { dueCommit, type Followed, followerOf } from './following.ts';

/** A commit whose services are not ready after this time has failed. */
export const rolloutMs = 1_800_000;

export type RolloutStep = { commit: string } & (
  | { type: 'wait'; deployment: number; services: string[]; untilMs: number }
  | { type: 'fail'; deployment: number; message: string }
  | { type: 'restore'; to: number }
  /** `to`: the deployment that was restored. */
  | { type: 'end'; to: number | undefined }
);

/** Returns the next step; undefined if there is nothing to do now. */
export function rolloutStep(followed: Followed, nowMs: number): RolloutStep | undefined {
  const { deployments = [], stack } = followed.record;
  const { attempt, failure, restore_to: confirmed = Infinity } = followed.status ?? {};
  const [latest] = deployments;
  if (!latest || isWriting(latest, nowMs)) return undefined;
  const isOwnRollback = (one: Deployment): boolean =>
    one.origin.type === 'rollback' && one.created_by === followerOf(stack);
  /**
   * Returns the deployment whose files ran after the one at this index. A rollback that was killed has not replaced
   * them.
   */
  const filesAt = (at: number) =>
    deployments.slice(at).find((one) => !keepsFiles(one.origin) && (isWhole(one) || !isOwnRollback(one)));
  const isOpen = (at: number): boolean =>
    filesAt(at)?.origin.type === 'commit' && (filesAt(at)?.number ?? 0) > confirmed;
  const files = filesAt(0);

  if (failure?.is_restoring) {
    const { commit } = failure;
    if (files?.number !== failure.deployment)
      return { type: 'end', commit, to: files && isOwnRollback(files) ? files.origin.to : undefined };
    const to = deployments.find((one, at) => isWhole(one) && !isOpen(at))?.number;
    return to === undefined ? { type: 'end', commit, to } : { type: 'restore', commit, to };
  }

  const commit = files?.origin.commit;
  if (!files || commit === undefined) return undefined;
  const isAwaited = attempt?.commit === commit && attempt.state === 'deploying';
  const hasFailed = failure?.deployment === files.number;
  // A variable or a new image may have repaired a commit that has stayed.
  const isRepaired =
    hasFailed && latest !== files && (parseTimestamp(latest.created_at) ?? 0) > (parseTimestamp(failure.since) ?? 0);
  if (!isAwaited && (!isOpen(0) || (hasFailed && !isRepaired))) return undefined;
  const below = deployments.find((_one, at) => !isOpen(at))?.number ?? 0;
  const open = deployments.filter(({ number }) => number > below);
  const endOf = (since: string): number => (parseTimestamp(since) ?? 0) + rolloutMs;
  const subject = { commit, deployment: files.number };
  if (isWhole(files)) {
    const services = [...new Set(open.flatMap((one) => one.services ?? []))];
    return {
      type: 'wait',
      ...subject,
      services,
      untilMs: endOf(isAwaited ? attempt.since : (isRepaired ? latest : files).created_at),
    };
  }
  const first = open.findLast(({ origin }) => origin.commit === commit) ?? files;
  const isRetried = dueCommit(followed, undefined) === commit && nowMs < endOf(first.created_at);
  return isRetried ? undefined : { type: 'fail', ...subject, message: 'not all of its records were written' };
}

/** Returns why a rollout has failed; undefined if it has not. `problem`: why the `awaited` services are not ready. */
export function failureOf(
  record: Stack,
  {
    awaited,
    problem,
    services,
  }: { awaited: readonly string[]; problem: string | undefined; services: readonly Service[] },
): Pick<RolloutFailure, 'is_restoring' | 'message'> | undefined {
  const present = new Map(services.map((one) => [one.name, one]));
  const changed = awaited.find((name) => isChangedByUser(record, name, present.get(name)));
  if (changed === undefined) return problem === undefined ? undefined : { message: problem, is_restoring: true };
  const next = `To deploy the commit over that change: photoncloud-ctl stack resume ${record.stack}`;
  return {
    message: `a user has stopped or changed ${changed}, so the stack is not rolled back. ${next}`,
    is_restoring: false,
  };
}

/** Returns the status after the services of a commit have become ready with this deployment. */
export function afterReady(
  { failure, ...status }: StackStatus,
  commit: string,
  deployment: number,
  since: string,
): StackStatus {
  const ready = { ...status, restore_to: deployment };
  if (status.attempt?.commit !== commit) return ready;
  if (status.attempt.state !== 'deploying' && !(status.attempt.state === 'failed' && failure?.commit === commit))
    return ready;
  const { retry: _retry, message: _message, ...attempt } = status.attempt;
  return { ...ready, attempt: { ...attempt, state: 'deployed', since } };
}

/** Returns the status with the failure of a rollout, which also ends the attempt of that commit. */
export function withFailure(status: StackStatus, failure: RolloutFailure): StackStatus {
  const { commit, is_restoring: isRestoring, message, since } = failure;
  if (status.attempt?.commit !== commit) return { ...status, failure };
  const { retry: _over, ...attempt } = status.attempt;
  return { ...status, failure, attempt: { ...attempt, state: isRestoring ? 'restoring' : 'failed', message, since } };
}

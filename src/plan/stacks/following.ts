// Decides what the controller does for a stack that follows a repository, and what it reports. Pure.
// Guarantees: only the latest commit is deployed. A commit that has failed is tried again only at a user's request. No
// commit overwrites a user's own deployment.
import type { ErrorCode } from '#model/core/errors.ts';
import type { CommitAttempt, Deployment, GitSource, Stack, StackStatus } from '#model/core/generated.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { explain } from '#model/explain/reasons.ts';
import type { Progress } from '#plan/apps/rollouts/progress.ts';
import type { BackoffRule } from '#plan/core/backoff.ts';
import type { ExplainedReason } from '#plan/core/explained-reason.ts';
import { describeFailure, hasOutcome, type KeptDeployment } from '#model/stacks/deployments.ts';
import { shortCommit } from '#model/stacks/origin.ts';
import { keepsFiles, originOfFiles } from './deployments.ts';

type Trouble = NonNullable<StackStatus['poll']>;

export const pollEveryMs = 60_000;
export const pollBackoff: BackoffRule = { firstMs: 5000, capMs: pollEveryMs, factor: 2, forgetAfterMs: 600_000 };
export const attemptBackoff: BackoffRule = { firstMs: 2000, capMs: 300_000, factor: 2, forgetAfterMs: 3_600_000 };
/** The limit of the schema. */
export const maxMessageLength = 1000;
const lastingMs = 300_000;

/** The errors that the content of a commit causes. All others may end by themselves, or concern every commit. */
const contentErrors: readonly ErrorCode[] = [
  'invalid_argument',
  'invalid_record',
  'too_large',
  'process_failed',
  'store_denied',
];
const needUser: readonly ErrorCode[] = [
  'git_denied',
  'host_key_changed',
  'not_found',
  'policy_refused',
  'unsupported',
  ...contentErrors,
];

export const isFaultOfCommit = (code: ErrorCode): boolean => contentErrors.includes(code);
const isFetchingOrBuilding = ({ state }: CommitAttempt): boolean => state === 'fetching' || state === 'building';

/** The records of a stack. `revision`: the mod_revision of `record`. */
export interface Followed {
  record: Stack;
  revision: number;
  status: StackStatus | undefined;
}

/**
 * Returns the commit to fetch, build and write; undefined if there is nothing to do. `head`: the commit of the ref, if
 * it is known.
 */
export function dueCommit({ record, revision, status }: Followed, head: string | undefined): string | undefined {
  const git = record.source?.git;
  const attempt = status?.attempt;
  if (!git || git.paused) return undefined;
  if (attempt?.request !== git.request || (head ?? attempt.commit) !== attempt.commit) return head;
  // An approval is a deployment, and so changes the record.
  const isOpen = attempt.state === 'needs_grant' ? attempt.stack_revision !== revision : isFetchingOrBuilding(attempt);
  return isOpen ? attempt.commit : undefined;
}

export type AttemptStep = Omit<CommitAttempt, 'since' | 'started_at'>;

/** Returns the status after a step of an attempt. A repeated step changes nothing, and neither does a late one. */
export function afterStep(status: StackStatus, step: AttemptStep, nowMs: number): StackStatus {
  const { attempt: before } = status;
  const isSameCommit = before?.commit === step.commit && before.request === step.request;
  const isSame = isSameCommit && before.state !== 'needs_grant';
  if (isSame && (!isFetchingOrBuilding(before) || step.state === 'fetching' || step.state === before.state))
    return status;

  const since = timestamp(nowMs);
  const attempt: CommitAttempt = { ...step, since, started_at: (isSameCommit && before.started_at) || since };
  if (isSame && before.has_build_log) attempt.has_build_log ??= true;
  return { ...status, attempt };
}

/** Returns the deployment with which an operator has approved the commit that waits for a grant. */
export function approvalOf({ record, status }: Followed, [latest]: readonly KeptDeployment[]): Deployment | undefined {
  const { commit, deployment = 0, request, state } = status?.attempt ?? {};
  if (state !== 'needs_grant' || request !== record.source?.git?.request || !latest) return undefined;
  return latest.number > deployment && latest.origin.type === 'commit' && latest.origin.commit === commit
    ? latest
    : undefined;
}

/**
 * Returns the status with the outcome of the commit's deployment. A later one with the same files counts too: a
 * variable may repair a commit. `history`: newest first.
 */
export function withOutcome(status: StackStatus, history: readonly KeptDeployment[], nowMs: number): StackStatus {
  const { attempt } = status;
  const firstNumber = attempt?.deployment ?? (attempt?.state === 'deploying' ? 0 : undefined);
  if (!attempt || firstNumber === undefined || attempt.state === 'needs_grant') return status;

  const deploymentsOfCommit = history.filter(
    (kept) => kept.number >= firstNumber && originOfFiles(history, kept).commit === attempt.commit,
  );
  const deciding = deploymentsOfCommit.find((kept) => kept.status?.state === 'succeeded') ?? deploymentsOfCommit[0];
  if (!deciding) return status;
  const isDone = deciding.status?.state === 'succeeded' || deciding.status?.state === 'paused';
  const unfinished = hasOutcome(deciding.status) ? 'failed' : 'deploying';
  const state = isDone ? 'deployed' : unfinished;
  if (state === attempt.state) return status;

  const { message: _message, retry: _retry, ...kept } = attempt;
  const next: CommitAttempt = { ...kept, state, since: timestamp(nowMs) };
  if (state === 'failed') next.message = describeFailure(deciding.status).slice(0, maxMessageLength).toWellFormed();
  return { ...status, attempt: next };
}

/** Returns the status after a failure that is not the fault of this commit. */
export function afterRetry(
  status: StackStatus,
  commit: string,
  failure: { code: ErrorCode; message: string },
  nowMs: number,
  notes: Pick<CommitAttempt, 'notes_version'> = {},
): StackStatus {
  const { attempt } = status;
  if (attempt?.commit !== commit || attempt.state === 'failed') return status;
  return {
    ...status,
    attempt: {
      ...attempt,
      ...notes,
      retry: afterTrouble(attempt.retry, { ...failure, request: attempt.request }, nowMs),
    },
  };
}

/**
 * Returns the record of a repeated failure after one more. It counts as lasting if only a user can fix it, or after
 * `lastingMs`. The text may differ each time, so the record stays unless the code or `is_lasting` changes.
 */
export function afterTrouble(
  last: Trouble | undefined,
  failure: Pick<Trouble, 'message' | 'request'> & { code: ErrorCode },
  nowMs: number,
): Trouble {
  const before = last?.request === failure.request ? last : undefined;
  const since = before?.since ?? timestamp(nowMs);
  const isLasting = needUser.includes(failure.code) || nowMs - (parseTimestamp(since) ?? nowMs) >= lastingMs;
  return before?.is_lasting === isLasting && before.code === failure.code
    ? before
    : { ...failure, since, is_lasting: isLasting };
}

/** Returns the user name under which the controller deploys the commits of a stack. */
export const followerOf = (stack: string): string => `git/${stack}`;

/** Returns the source of a stack after a deployment: paused, if the next commit would undo what a user has deployed. */
export function sourceAfter(
  { source, stack }: Stack,
  { created_at: at, created_by: by, origin }: Deployment,
): Stack['source'] {
  const git = source?.git;
  if (!git || git.paused || keepsFiles(origin) || origin.type === 'commit' || by === followerOf(stack)) return source;
  return {
    ...source,
    git: { ...git, paused: { by, at, cause: origin.type as NonNullable<GitSource['paused']>['cause'] } },
  };
}

/** Explains what keeps a stack from running the latest commit of its ref. */
export function followingObstacles(stack: string, git: GitSource, status: StackStatus | undefined): ExplainedReason[] {
  const { paused, request } = git;
  const { poll, rebuild } = status ?? {};
  const attempt = !paused && status?.attempt?.request === request ? status.attempt : undefined;
  const commitReason = (
    code: 'commit_failed' | 'commit_needs_grant',
    { commit, message = '', since }: CommitAttempt,
    more: { stage?: string | undefined; notes_version?: string | undefined } = {},
  ) => ({
    ...explain(code, { stack, commit, problem: message, ...more }),
    since,
  });
  const stage = attempt?.has_build_log && attempt.deployment === undefined ? 'build' : undefined;
  const failureReasons = (failure: Trouble | undefined): ExplainedReason[] => {
    if (paused || failure?.request !== request) return [];
    const details = { stack, problem: failure.message };
    return [
      { ...explain(failure.is_lasting ? 'following_blocked' : 'following_retries', details), since: failure.since },
    ];
  };
  return [
    ...(paused
      ? [{ ...explain('following_paused', { stack, by: paused.by, cause: paused.cause }), since: paused.at }]
      : []),
    ...(attempt?.state === 'failed'
      ? [commitReason('commit_failed', attempt, { stage, notes_version: attempt.notes_version })]
      : []),
    ...(attempt?.state === 'needs_grant' ? [commitReason('commit_needs_grant', attempt)] : []),
    ...failureReasons(poll),
    ...failureReasons(attempt?.retry),
    ...(rebuild?.request === request && rebuild.is_lasting
      ? [{ ...explain('rebuild_failed', { stack, problem: rebuild.message }), since: rebuild.since }]
      : []),
  ];
}

/**
 * Describes the commit of a deployment, even if a rollback or a change of variables has deployed it
 * again.
 */
export function describeDeployed(history: readonly KeptDeployment[], latest: Deployment | undefined): string {
  if (!latest) return 'no commit is deployed yet';
  const { commit, subject = '', type } = originOfFiles(history, latest);
  return `deployment ${latest.number} has ${type === 'commit' ? `commit ${shortCommit(commit ?? '')}: ${subject}` : `no known commit (${type})`}`;
}

/** A user's request. Without `commit`, the latest commit counts. */
export interface CommitRequest {
  request: string;
  commit?: string | undefined;
}

/** Returns the progress of a request, for a wait. */
export function commitProgress(followed: Followed | undefined, { commit, request }: CommitRequest): Progress {
  const { record, revision, status } = followed ?? {};
  const git = record?.source?.git;
  if (git?.request !== request) return { state: 'failed', text: 'a later command has changed or deleted its source' };
  if (git.paused) return { state: 'failed', text: `${git.paused.by} has paused it` };
  const attempt = status?.attempt?.request === request ? status.attempt : undefined;
  const poll = status?.poll?.request === request ? status.poll : undefined;
  if (!attempt)
    return {
      state: poll?.is_lasting ? 'failed' : 'waiting',
      text: poll ? `retrying: ${poll.message}` : 'waiting for a controller',
    };
  const { message, retry, state } = attempt;
  const name = `commit ${shortCommit(attempt.commit)}`;
  if ((commit ?? attempt.commit) !== attempt.commit) return { state: 'failed', text: `replaced by the later ${name}` };
  if (state === 'deployed') return { state: 'done', text: `${name} is deployed` };
  if (state === 'failed') return { state: 'failed', text: `${name} has failed: ${message}` };
  if (state === 'needs_grant' && attempt.stack_revision !== revision)
    return { state: 'waiting', text: 'waiting for a controller' };
  if (state === 'needs_grant') return { state: 'failed', text: `${name} waits for an operator: ${message}` };
  // The log of each retry would only repeat the first one.
  if (state === 'building' && retry?.code === 'image_missing')
    return { state: 'failed', text: `${name}: ${retry.message}; the controller retries` };
  return {
    state: retry?.is_lasting ? 'failed' : 'waiting',
    text: `${name}: ${state}${retry ? `; retrying: ${retry.message}` : ''}`,
  };
}

// Fetches and builds one commit of a stack, and stores its deployment. deployments.ts then carries that out.
// Guarantees: it can be repeated at any point, so another leader continues it. Viewers and alerts read the status, so
// that gets only the kind of an error: each text may quote a variable or a file, and goes into a secret.
import { describeFinding } from '#compose/file/findings.ts';
import type { Kills } from '#loop/kills.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { CommitAttempt, GitSource, StackStatus } from '#model/core/generated.ts';
import { shortCommit } from '#model/stacks/origin.ts';
import { follow } from '#ops/core/stream.ts';
import { deployCommit, putCommitNotes } from '#ops/stacks/commit.ts';
import type { StackContext } from '#ops/stacks/directories.ts';
import { followedRemoteOf } from '#ops/stacks/git-logins.ts';
import { readHistory, readVariables } from '#ops/stacks/record.ts';
import { GrantNeeded } from '#ops/write/grant-requests.ts';
import { describeCommitError } from '#plan/stacks/commit-errors.ts';
import {
  type AttemptStep,
  afterRetry,
  afterStep,
  approvalOf,
  type Followed,
  isFaultOfCommit,
} from '#plan/stacks/following.ts';
import { originOfFiles } from '#plan/stacks/deployments.ts';
import type { Guard } from '#platform/ports.ts';

/** One piece of work on a stack. */
export interface Work {
  /** That of the stack's deployer. */
  context: StackContext;
  /** The records on which the work was decided. */
  followed: Followed;
  /**
   * Changes the status. Throws `aborted` after the end of the work, and `fenced` after that of the lead, or of a guard.
   */
  save: (change: (status: StackStatus) => StackStatus, ...guards: Guard[]) => Promise<void>;
}

/**
 * Attempts a commit, unless it was in progress at repeated kills of this controller. Throws `too_large` then, after it
 * has saved that, and otherwise as `attemptCommit`.
 */
export async function attemptUnlessFrozen(kills: Kills, work: Work, git: GitSource, commit: string): Promise<void> {
  const { context, followed, save } = work;
  const name = `commit ${followed.record.stack} ${commit} ${git.request}`;
  const why = kills.whyFrozen(name);
  if (why === undefined) return kills.during([name], () => attemptCommit(work, git, commit));

  const failure = { code: 'too_large', message: `commit ${shortCommit(commit)} ${why}` } as const;
  await save((status) => {
    const begun = afterStep(status, { commit, request: git.request, state: 'fetching' }, context.clock.now());
    return afterRetry(begun, commit, failure, context.clock.now());
  });
  throw new PhotonError(failure.code, failure.message);
}

/**
 * Tries to deploy a commit, and saves each step in the status of its stack. Throws the errors that are not the fault of
 * the commit, after it has saved them.
 */
async function attemptCommit({ context, followed, save }: Work, git: GitSource, commit: string): Promise<void> {
  const { record, revision } = followed;
  const { stack } = record;
  const errors: string[] = [];
  const notes: string[] = [];
  const saveStep = (next: Omit<AttemptStep, 'commit' | 'request'>) =>
    save((status) => afterStep(status, { commit, request: git.request, ...next }, context.clock.now()));
  /** Saves the errors and notes as a secret, as they may quote a variable. A failure must not block the outcome. */
  const saveNotes = async (): Promise<Pick<CommitAttempt, 'notes_version'>> => {
    const lines = [
      ...errors,
      ...(errors.length > 0 && notes.length > 0 ? ['These notes are no errors:'] : []),
      ...notes,
    ];
    const version = lines.length === 0 ? undefined : await putCommitNotes(context, stack, lines).catch(() => undefined);
    return version === undefined ? {} : { notes_version: version };
  };
  const history = await readHistory(context, record);
  const approval = approvalOf(followed, history);
  if (approval?.origin.commit === commit) return saveStep({ state: 'deploying', deployment: approval.number });

  await saveStep({ state: 'fetching' });
  try {
    const remote = await followedRemoteOf(context, record, git);
    const variables = await readVariables(context, record);
    const onBuild = () => saveStep({ state: 'building', has_build_log: true });
    await follow(deployCommit(context, { record, git, remote, commit, variables, onBuild }), (event) => {
      if (event.type === 'finding') (event.effect === 'refused' ? errors : notes).push(describeFinding(event));
      if (event.type === 'warning' || event.type === 'note') notes.push(event.message);
    });
  } catch (thrown) {
    context.signal.throwIfAborted();
    const error = asPhotonError(thrown);
    if (error instanceof GrantNeeded) {
      errors.unshift(
        ...error.requests.flatMap(({ descriptions, service }) =>
          descriptions.map((description) => `${service} asks for ${description}`),
        ),
      );
      // The operator's approval deploys it.
      return saveStep({
        state: 'needs_grant',
        message: 'it needs host access',
        stack_revision: revision,
        ...(history[0] && { deployment: history[0].number }),
        ...(await saveNotes()),
      });
    }
    errors.unshift(error.explain());
    const kept = await saveNotes();
    if (error.code === 'process_failed')
      return saveStep({ state: 'failed', message: describeCommitError(error), ...kept });
    // The cause of a refusal is in the notes: its build may even have succeeded.
    if (isFaultOfCommit(error.code))
      return saveStep({ state: 'failed', message: 'it is refused', has_build_log: false, ...kept });
    const failure = { code: error.code, message: describeCommitError(error) };
    await save((status) => afterRetry(status, commit, failure, context.clock.now(), kept));
    throw error;
  }
  // If the commit has changed nothing, that is an earlier deployment of it.
  const stored = await readHistory(context, record);
  const deployment = stored.find((kept) => originOfFiles(stored, kept).commit === commit)?.number;
  await saveStep({ state: 'deploying', ...(deployment !== undefined && { deployment }), ...(await saveNotes()) });
}

// Takes one step of the rollout of a commit: waits for its services and deletes the dropped ones, or rolls the stack
// back.
// Guarantees: a wait counts only if the stack has had no other deployment meanwhile. The status gets the text of a
// wait, which viewers can read anyway, and of an error only its code.
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { follow } from '#ops/core/stream.ts';
import { waitStack } from '#ops/stacks/commit.ts';
import { pruneStack } from '#ops/stacks/deploy.ts';
import { rollbackStack } from '#ops/stacks/redeploy.ts';
import { readRecords } from '#ops/store/read.ts';
import { GrantNeeded } from '#ops/write/grant-requests.ts';
import { plainText } from '#plan/explain/problems/alert-texts.ts';
import { droppedOf } from '#plan/stacks/deployments.ts';
import { afterRetry, longestMessage } from '#plan/stacks/following.ts';
import { afterReady, failureOf, type RolloutStep, rolloutMs, withFailure } from '#plan/stacks/rollout.ts';
import { checkWritten, type Work } from './attempt.ts';

/** A leader that comes after the deadline must still see the services before it rolls them back. */
const shortestWaitMs = 60_000;

/** Throws if the step must be repeated, after it has saved why. */
export async function takeStep(work: Work, step: RolloutStep): Promise<void> {
  const { context, followed, save } = work;
  const { deployments: [{ number: latest = 0 } = {}] = [], stack } = followed.record;
  const { commit } = step;
  const now = (): string => timestamp(context.clock.now());
  const unchanged = { key: keyOf(context.clusterId, 'stack', stack), modRevision: followed.revision };
  const fail = (deployment: number, message: string, isRestoring = true) =>
    save(
      (status) =>
        withFailure(status, {
          commit,
          deployment,
          message: plainText(message, longestMessage),
          since: now(),
          is_restoring: isRestoring,
        }),
      unchanged,
    );
  const end = (outcome: string) =>
    save(({ failure, ...status }) => {
      const message = plainText(outcome + failure?.message, longestMessage);
      return failure ? withFailure(status, { ...failure, message, is_restoring: false }) : status;
    });
  try {
    if (step.type === 'fail') return await fail(step.deployment, step.message);
    if (step.type === 'end')
      return await end(step.to === undefined ? '' : `a rollback to deployment ${step.to} was started, because `);
    if (step.type === 'restore')
      return checkWritten(
        await follow(rollbackStack(context, { stack, to: step.to, prune: true, basedOn: latest }), () => undefined),
      );
    const leaving = droppedOf(followed.record);
    let failure = await observe(work, step, leaving);
    if (!failure && leaving.length > 0) {
      checkWritten(await follow(pruneStack(context, { stack, basedOn: latest }), () => undefined));
      // A renamed service gets its route only now.
      failure = await observe(work, step, []);
    }
    if (failure) return await fail(step.deployment, failure.message, failure.is_restoring);
    await save((status) => afterReady(status, commit, latest, now()), unchanged);
  } catch (thrown) {
    context.signal.throwIfAborted();
    const error = asPhotonError(thrown);
    // The records have changed, and decide the next step.
    if (error.class === 'conflict') throw error;
    const cause = error instanceof GrantNeeded ? 'it needs a grant' : error.code;
    const command = step.type === 'restore' && `photoncloud-ctl stack rollback ${stack} --to ${step.to} --prune`;
    const message = command
      ? `could not roll back (${cause}); to do it yourself: ${command}`
      : `could not check the rollout (${cause})`;
    if (command && error.class !== 'retryable' && error.code !== 'internal') return end(`${message}. `);
    await save((status) => afterRetry(status, commit, { code: error.code, message }, context.clock.now()));
    throw error;
  }
}

/** Waits for the services of a step, and returns as `failureOf`. */
async function observe(
  work: Work,
  step: RolloutStep & { type: 'wait' },
  leaving: string[],
): Promise<ReturnType<typeof failureOf>> {
  const problem = await waitReady(work, step, leaving);
  return failureOf(work.followed.record, {
    awaited: step.services,
    problem,
    services: await readRecords(work.context, 'service'),
  });
}

/** Returns why the services are not ready; undefined if they are. */
async function waitReady(
  { context, followed }: Work,
  { services, untilMs }: RolloutStep & { type: 'wait' },
  leaving: string[],
): Promise<string | undefined> {
  const timeoutMs = Math.max(shortestWaitMs, untilMs - context.clock.now());
  let text = '';
  const { cause, outcome } = await follow(
    waitStack(context, { stack: followed.record.stack, services, leaving, timeoutMs }),
    (event) => {
      if (event.type !== 'progress') return;
      const row =
        event.rows.find(({ state }) => state === 'failed') ?? event.rows.find(({ state }) => state !== 'done');
      text = `${row?.name}: ${row?.text}`;
    },
  );
  if (outcome === 'done') return undefined;
  if (outcome === 'interrupted' || cause !== undefined)
    throw new PhotonError('store_unreachable', 'could not observe the rollout');
  return plainText(
    outcome === 'failed' ? text : `not ready after ${rolloutMs / 60_000} minutes: ${text}`,
    longestMessage,
  );
}

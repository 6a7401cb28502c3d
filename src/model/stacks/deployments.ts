// The states of a deployment, and its words for users.
import { bytesText } from '#model/core/bytes.ts';
import { age } from '#model/core/duration.ts';
import type { Deployment, DeploymentOrigin, DeploymentStatus } from '#model/core/generated.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';

type DeploymentState = DeploymentStatus['state'];

/** A deployment with its status, which is absent until a controller has begun it. */
export type KeptDeployment = Deployment & { status?: DeploymentStatus };

/** How many deployments the history of a stack has, besides those that its backups name. */
export const keptDeployments = 20;

/** The first format that has Deployment records. */
export const firstFormatWithDeployments = 4;

/** The uid of each deployment from an older format. Its services were written, but never verified. */
export const convertedUid = 'format-3';

/** A step that has not ended after this time has failed. `verifyLimitMs` may allow the services more. */
export const maxStepMs = 1_800_000;

/**
 * The controller writes at most so much for the deployments of a stack, on average. A status has the previous records of
 * its services, so a small act of a deployer or a node can cause a large write, which no other limit counts.
 */
export const statusBytesPerMs = 32;

const outcomes = ['succeeded', 'failed', 'rolled_back', 'superseded', 'cancelled'] as const;

/** How a deployment or an activity has ended. */
export type Outcome = (typeof outcomes)[number];

/** Checks whether a deployment or an activity has its outcome. */
export function hasOutcome(status: { state: string } | undefined): boolean {
  return outcomes.some((outcome) => outcome === status?.state);
}

/** Returns the deployments of one stack with their statuses, newest first. */
export function withStatuses(deployments: readonly Deployment[], statuses: readonly DeploymentStatus[]) {
  return deployments
    .map((deployment): KeptDeployment => {
      const status = statuses.find(({ number, uid }) => number === deployment.number && uid === deployment.uid);
      // A user may have written a field of this name.
      const { status: _forged, ...fields }: KeptDeployment = deployment;
      return { ...fields, ...(status && { status }) };
    })
    .sort((a, b) => b.number - a.number);
}

/** The fields that a step changes. */
export type StatusChange = Partial<Omit<DeploymentStatus, 'state'>> & { state: DeploymentState };

/** The limit of the schema. */
const maxTextLength = 1000;

/** Returns the status of a deployment in its next state, without what only the previous state needed. */
export function statusAfter(
  {
    number,
    origin,
    stack,
    status,
    uid,
  }: Pick<KeptDeployment, 'number' | 'stack' | 'status' | 'uid'> & { origin?: DeploymentOrigin },
  change: StatusChange,
  nowMs: number,
): DeploymentStatus {
  const since = timestamp(nowMs);
  const startMs = Math.min(nowMs, parseTimestamp(origin?.started_at ?? '') ?? nowMs);
  const {
    message: _message,
    progress_at: _progressAt,
    pulled: _pulled,
    pulls: _pulls,
    ...lastingFields
  } = status ?? { stack, number, uid, started_at: timestamp(startMs) };
  const next: DeploymentStatus = { ...lastingFields, ...change, since };
  const truncate = (text: string): string => text.slice(0, maxTextLength).toWellFormed();

  // The baseline has the records for an automatic rollback, so it ends with the deployment. But the rollouts of a
  // failed deployment continue, and need its instances to know whether one was replaced.
  if (next.state === 'failed' && next.applied && next.baseline)
    next.baseline = { services: {}, policies: {}, grants: {}, instances: next.baseline.instances };
  else if (hasOutcome(next)) delete next.baseline;
  if (!next.applied) delete next.applied;
  if (!next.partial) delete next.partial;
  if (next.message !== undefined) next.message = truncate(next.message);
  if (next.advice !== undefined) next.advice = truncate(next.advice);
  // The change may have replaced the advice, and the cut may have removed a command.
  const actions = next.advice_actions?.filter(({ command }) => next.advice?.includes(command)) ?? [];
  if (actions.length > 0) next.advice_actions = actions;
  else delete next.advice_actions;
  if (next.failure) next.failure = { ...next.failure, message: truncate(next.failure.message) };
  return next;
}

/** Checks whether the records of a deployment are written, and the controller does not take them back. */
export function isRolledOut({ is_written: isWritten = false, status }: KeptDeployment): boolean {
  return isWritten || (status?.applied === true && status.state !== 'rolling_back');
}

/** Returns how long a deployment took with its build, in ms; undefined until it has ended, or if that was not recorded. */
export function durationOf(status: DeploymentStatus | undefined): number | undefined {
  if (!status || !hasOutcome(status) || status.uid === convertedUid) return undefined;
  return Math.max(0, (parseTimestamp(status.since) ?? 0) - (parseTimestamp(status.started_at) ?? 0));
}

/** Returns the state of a deployment in one or two words, such as `rolled back`. */
export function stateName(status: DeploymentStatus | undefined): string {
  if (status?.state === 'succeeded' && status.unverified) return 'unverified';
  if (status?.state === 'succeeded' && status.uid === convertedUid) return 'applied';
  return status?.state.replace('_', ' ') ?? 'queued';
}

/** Describes the progress or the outcome of a deployment in one line, such as `succeeded in 12s`. */
export function describeStatus(status: DeploymentStatus | undefined): string {
  if (!status) return 'waiting for a controller';

  const { backup_id: backupId, failure, rehearsed, state } = status;
  let text = withMessage(failure ? `${describeState(status)}: ${failure.message}` : describeState(status), status);
  if (state === 'succeeded' && backupId !== undefined) text += `, after the backup ${backupId}`;
  if (state === 'succeeded' && rehearsed !== undefined) text += `; ${rehearsed}`;
  return text;
}

/** Describes why a deployment has failed, without its state and its duration. */
export function describeFailure(status: DeploymentStatus | undefined): string {
  return status?.failure ? withMessage(status.failure.message, status) : describeStatus(status);
}

/** Appends the message of a status, if any, and the progress of its image pulls. */
function withMessage(summary: string, { message, pulled }: DeploymentStatus): string {
  const progress = pulled ? `: ${bytesText(pulled.bytes)} of ${bytesText(pulled.total_bytes)}` : '';
  return message === undefined ? summary : `${summary}; ${message}${progress}`;
}

/** Returns the state of a deployment, with the duration of a success or a failure: `failed after 40s`. */
export function describeState(status: DeploymentStatus): string {
  const durationMs = durationOf(status);
  if (status.failure) return durationMs === undefined ? 'failed' : `failed after ${age(durationMs)}`;
  const isTimedSuccess = status.state === 'succeeded' && durationMs !== undefined;
  return isTimedSuccess ? `succeeded in ${age(durationMs)}` : stateName(status);
}

// Decides what the history of a stack keeps, and what a user's rollback restores. Pure. Each history is newest first.
// Guarantees: a rollback changes only the images that later deployments have replaced, so a database keeps what
// `update.follow` gave it.
import type { Deployment, DeploymentOrigin, Stack } from '#model/core/generated.ts';
import { hasOutcome, type KeptDeployment, keptDeployments } from '#model/stacks/deployments.ts';

type History = readonly KeptDeployment[];

/** The record of a stack, with its deployments. Both lists are newest first. */
export interface StackState {
  record: Stack;
  history: KeptDeployment[];
  /** The current deployment, and those on which it builds. */
  lineage: KeptDeployment[];
}

/** Each deployment of a stack with hundreds of services has them all. */
const maxHistoryBytes = 4 * 1024 * 1024;

/** Returns the number of a stack's current deployment; 0 if it has none. */
export function currentNumber(record: Stack | undefined): number {
  return record?.deployment ?? record?.deployments?.[0]?.number ?? 0;
}

/** Returns the current deployment of a stack, then the one that it has replaced, and so on. */
export function lineageOf(record: Stack, history: History): KeptDeployment[] {
  const lineage: KeptDeployment[] = [];
  let number: number | undefined = currentNumber(record);
  for (const deployment of history) {
    if (deployment.number !== number) continue;
    lineage.push(deployment);
    number = deployment.previous?.deployment;
  }
  return lineage;
}

/** Checks whether a deployer has stored a deployment. One of format 3 has no roles, and its stack has the mark. */
export function isOfDeployer({ roles }: Deployment): boolean {
  return roles.length > 0 && !roles.some(({ role, stack }) => role === 'operator' && stack === undefined);
}

/** Checks whether a deployer may have written what a stack keeps. It can replace a deployment without the record. */
export function hasDeployerInput({ history, record }: StackState): boolean {
  return record.by_deployer === true || history.some(isOfDeployer);
}

/**
 * Returns the deployments that are deleted when `next` is stored. An automatic rollback needs the current one, and a
 * restore those of the stack's backups, whose uids are `backedUp`.
 */
export function expiredDeployments(
  next: Deployment,
  history: History,
  backedUp: ReadonlySet<string | undefined>,
): KeptDeployment[] {
  let bytes = JSON.stringify(next).length;
  return history.filter((deployment, index) => {
    bytes += JSON.stringify(deployment).length;
    const isNeeded = deployment.number === next.previous?.deployment || !hasOutcome(deployment.status);
    const isOld = index + 1 >= keptDeployments && !backedUp.has(deployment.uid);
    return !isNeeded && (isOld || bytes > maxHistoryBytes);
  });
}

/** Checks whether a deployment has the files of the one before it. */
export const keepsFiles = ({ type }: DeploymentOrigin): boolean =>
  ['variables', 'overrides', 'pull', 'redeploy', 'scale'].includes(type);

/**
 * Returns the backup settings of a stack after a deployment whose files have `requested`. Files remove only what files have
 * set.
 */
export function backupAfter(
  record: Stack,
  current: Deployment | undefined,
  requested: Stack['backup'],
): Stack['backup'] {
  return requested ?? (current?.sets_backup ? undefined : record.backup);
}

/** Returns the last deployment that has changed a service by its files, its variables or its images. */
export function lastChange(history: History): KeptDeployment | undefined {
  return history.find(({ changed, origin, previous, previous_images: images, version }) => {
    const before = history.find(({ number }) => number === previous?.deployment);
    const hasOtherInput = origin.type !== 'overrides' && version !== before?.version;
    if (origin.type === 'scale' || origin.type === 'redeploy') return false;
    return changed !== undefined && (images !== undefined || version === undefined || hasOtherInput);
  });
}

/**
 * Returns the last verified deployment before the last change of a service; undefined if there is none. If that change
 * was a rollback, returns the rollback itself: a repeated command goes no further back.
 */
export function rollbackTarget(history: History): KeptDeployment | undefined {
  const last = lastChange(history);
  if (!last || last.origin.type === 'rollback') return last;
  return history.find(
    ({ number, status }) => number < last.number && status?.state === 'succeeded' && !status.unverified,
  );
}

/** Returns the number of the default target of a rollback with data. After a rollback, that is the one it restored. */
export function targetWithData(history: History): number | undefined {
  const target = rollbackTarget(history);
  return target === lastChange(history) ? target?.origin.to : target?.number;
}

/** Checks whether only variables have changed services since a deployment. */
export function onlyVariablesSince(history: History, number: number): boolean {
  return history.every(
    (later) =>
      later.number <= number || !later.changed || ['variables', 'redeploy', 'scale'].includes(later.origin.type),
  );
}

/** Returns, by service, the image as `TAG@DIGEST` that ran after a deployment until a later one replaced it. */
export function imagesAfter(lineage: History, number: number): Map<string, string> {
  // The oldest comes last, and wins.
  return new Map(
    lineage.flatMap((later) => (later.number > number ? Object.entries(later.previous_images ?? {}) : [])),
  );
}

/** Checks whether the last files that were deployed are those of a commit. */
export function isFromCommit(lineage: History): boolean {
  const withFiles = lineage.find(({ origin }) => ['files', 'template', 'commit'].includes(origin.type));
  return withFiles?.origin.type === 'commit';
}

/**
 * Returns where the files of a deployment came from, even if a rollback or a change of variables has deployed them
 * again.
 */
export function originOfFiles(history: History, deployment: Deployment): DeploymentOrigin {
  let source: Deployment | undefined = deployment;
  // The history is newest first, so one pass follows the whole chain.
  for (const { number, origin, previous } of history) {
    if (number === source?.number && (origin.type === 'rollback' || keepsFiles(origin)))
      source = history.find((earlier) => earlier.number === (origin.to ?? previous?.deployment));
  }
  return (source ?? deployment).origin;
}

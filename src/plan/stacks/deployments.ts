// Decides what the history of a stack keeps, and what a rollback restores. Pure.
// Guarantees: a rollback changes only the images that later deployments have replaced, so a database keeps what
// `update.follow` gave it.
import type { Deployment, Service, Stack } from '#model/core/generated.ts';
import { ownField } from '#model/core/json.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { requestIn } from '#plan/apps/rollouts/replaced-change.ts';

const keptDeployments = 20;
/** Each deployment of a stack with hundreds of services lists them all. */
const longestHistory = 256 * 1024;
/** A deployment that has not ended after this time was killed. */
export const longestWriteMs = 60_000;

/** Checks whether a deployment still keeps others from beginning. Its time is from the clock of another machine. */
export function isWriting({ created_at: at, state }: Deployment, nowMs: number): boolean {
  return state === 'writing' && Math.abs(nowMs - (parseTimestamp(at) ?? 0)) < longestWriteMs;
}

/** Checks whether a deployment has written all of its records. */
export const isWhole = ({ state }: Deployment): boolean => state !== 'writing' && state !== 'incomplete';

/** Returns the deployments that are kept, newest first. */
export function keptOf(all: readonly Deployment[]): Deployment[] {
  const kept = all.slice(0, keptDeployments);
  while (kept.length > 1 && JSON.stringify(kept).length > longestHistory) kept.pop();
  return kept;
}

/** Checks whether a deployment has the files of the one before it. */
export const keepsFiles = ({ type }: Deployment['origin']): boolean =>
  type === 'variables' || type === 'overrides' || type === 'pull';

function revisionOrStopped(service: Service): string {
  const { replicas, revision = '' } = requestIn(service);
  return replicas === 0 ? 'stopped' : revision;
}

/** Returns the field `revisions` without the services that the latest deployment may not have written. */
function writtenRevisions({ deployments: [latest] = [], revisions = {} }: Stack): Record<string, string> {
  const unwritten = latest && !isWhole(latest) ? (latest.services ?? []) : [];
  return Object.fromEntries(Object.entries(revisions).filter(([name]) => !unwritten.includes(name)));
}

/**
 * Returns the field `revisions` after a deployment of these services. A pull starts from their records, and so keeps a
 * user's changes.
 */
export function revisionsAfter(
  record: Stack,
  origin: Deployment['origin'],
  changes: readonly { base?: Service; record: Service }[],
) {
  const isPull = origin.type === 'pull';
  const own = changes.filter(({ base, record: { name } }) => !isPull || !isChangedByUser(record, name, base));
  return {
    ...((isPull || origin.rolled_back) && writtenRevisions(record)),
    ...Object.fromEntries(own.map((one) => [one.record.name, revisionOrStopped(one.record)])),
  };
}

/**
 * Checks whether a user has stopped, started, changed or deleted a service since its last deployment. Scaling does not
 * count.
 */
export function isChangedByUser(record: Stack, name: string, service: Service | undefined): boolean {
  const deployed = ownField(writtenRevisions(record), name);
  return deployed !== undefined && deployed !== (service && revisionOrStopped(service));
}

/** Returns the services that the commit of the latest files has dropped. They may be deleted already. */
export function droppedOf({ deployments = [] }: Stack): string[] {
  return deployments.find(({ origin }) => !keepsFiles(origin))?.dropped ?? [];
}

/**
 * Returns the backup settings of a stack after a deployment whose files have `given`. Files remove only what files have
 * set.
 */
export function backupAfter(record: Stack | undefined, given: Stack['backup']): Stack['backup'] {
  return given ?? (record?.deployments?.[0]?.sets_backup ? undefined : record?.backup);
}

/** Returns the index of the last deployment that has changed a service; -1 if there is none. */
export function lastChangeAt(deployments: readonly Deployment[]): number {
  return deployments.findIndex(
    ({ dropped, origin, previous_images: images, services = dropped, version }, index) =>
      services !== undefined &&
      (images !== undefined ||
        version === undefined ||
        (origin.type !== 'overrides' && version !== deployments[index + 1]?.version)),
  );
}

/**
 * Returns the last deployment without a failure before the last change of a service; undefined if there is none. If
 * that change was a rollback, returns the rollback itself: a repeated command goes no further back.
 */
export function rollbackTarget(deployments: readonly Deployment[]): Deployment | undefined {
  const at = lastChangeAt(deployments);
  if (at < 0) return undefined;
  const { rolled_back: service, type } = deployments[at]?.origin ?? {};
  return type === 'rollback' || service
    ? deployments[at]
    : deployments.slice(at + 1).find(({ state }) => state === 'written');
}

/** Checks whether only variables have changed services since a deployment. */
export function onlyVariablesSince(deployments: readonly Deployment[], number: number): boolean {
  return deployments.every(
    (one) => one.number <= number || !(one.services ?? one.dropped) || one.origin.type === 'variables',
  );
}

/** Returns, by service, the image as `TAG@DIGEST` that ran after a deployment until a later one replaced it. */
export function imagesAfter(deployments: readonly Deployment[], number: number): Map<string, string> {
  // The oldest comes last, and wins.
  return new Map(deployments.flatMap((one) => (one.number > number ? Object.entries(one.previous_images ?? {}) : [])));
}

/** Checks whether the last files that were deployed completely are those of a commit. */
export function isFromCommit({ deployments = [] }: Stack): boolean {
  const complete = deployments.filter(({ state }) => state === 'written' || state === 'failed');
  return (
    complete.find(({ origin: { type } }) => ['files', 'template', 'commit'].includes(type))?.origin.type === 'commit'
  );
}

/**
 * Returns where the files of a deployment came from, even if a rollback or a change of variables has deployed them
 * again.
 */
export function originOfFiles(deployments: readonly Deployment[], deployment: Deployment): Deployment['origin'] {
  let base: Deployment | undefined = deployment;
  for (const one of deployments) {
    const { to, type } = one.origin;
    if (one.number === base?.number && (type === 'rollback' || keepsFiles(one.origin)))
      base = deployments.find(({ number }) => number === (to ?? one.number - 1));
  }
  return (base ?? deployment).origin;
}

// Keeps `by_deployer` true to who has decided what a container executes (ADR 24). Pure.
// Guarantees: only an operator's own document removes the mark. It is no part of a revision, so it restarts nothing.
import { canonicalRun, revisionOf, revisionOfStored } from '#model/apps/revision.ts';
import { backupCommandsOf } from '#model/backups/backups.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import type { Run, Secret, Service, ServiceRevision } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { type SecretId, secretKey, type SecretVersionId, withVersionsOf } from '#model/secrets/secrets.ts';
import { secretsOf } from '#plan/secrets/consumers.ts';

/**
 * `deployer`: also a commit or a template. `stored`: an operator writes what the store had. `operator`: the operator's
 * own document. `reviewer`: the same in a cluster where the mark matters, so the document counts even if it changes
 * nothing else.
 */
export type Author = 'deployer' | 'stored' | 'operator' | 'reviewer';

/**
 * Returns the service to store, with `run.by_deployer` set if a deployer has decided what it executes. A write that
 * executes the same keeps that mark as it was, except for a `reviewer`. `stored` means that an operator writes back
 * what the store had. `before`: the stored record, if it is valid.
 */
export function withAuthor(after: Service, before: Service | undefined, author: Author): Service {
  if (!after.run || author === 'reviewer') return after;
  const wasMarked = before?.run?.by_deployer === true;
  if (author === 'stored') return wasMarked ? withMark(after, true) : after;
  if (before && sameJson(executedBy(before), executedBy(after))) return withMark(after, wasMarked);
  return author === 'deployer' ? withMark(after, true) : after;
}

/**
 * Returns a function that finds a secret whose version in a service a deployer has stored. `supplied`: the versions that
 * the writer of the service stores itself.
 */
export function deployerSecretFinder(
  secrets: readonly Secret[],
  supplied: readonly SecretVersionId[],
): (service: Service) => SecretId | undefined {
  const keyOf = (id: SecretId, version = ''): string => `${secretKey(id)} ${version}`;
  const byDeployers = new Set<string>();
  for (const secret of secrets) {
    for (const { by_deployer: isByDeployer, version } of secret.versions)
      if (isByDeployer) byDeployers.add(keyOf(secret, version));
  }
  for (const id of supplied) byDeployers.delete(keyOf(id, id.version));

  return (service) => secretsOf(service).find((used) => byDeployers.has(keyOf(used, used.version)));
}

/**
 * Returns the `run` of a new instance of a revision, with the secret versions of the current service. As secrets and
 * backup commands come from the service, its `by_deployer` mark holds for all its revisions.
 */
export function runOfRevision(service: Service, spec: ServiceRevision['spec']): Run {
  const run = withVersionsOf(spec.run, service.run);
  if (service.run?.by_deployer) return withDeployerMark(run, true);
  // An operator may have deployed the same spec since the revision was recorded.
  return run.by_deployer && revisionOf(spec) === revisionOfStored(service) ? withDeployerMark(run, false) : run;
}

/** Returns the parts of a service that decide what it executes, for comparison. */
function executedBy(service: Service): object {
  return {
    run: service.run && canonicalRun(service.run),
    check: service.health?.command,
    // The next write of the service turns each into an environment variable.
    databases: service.databases,
    ...backupCommandsOf(service),
  };
}

function withMark(service: Service, isMarked: boolean): Service {
  const run = service.run && withDeployerMark(service.run, isMarked);
  return !run || run === service.run ? service : { ...service, run };
}

function withDeployerMark(run: Run, isMarked: boolean): Run {
  const { by_deployer: wasMarked = false, ...rest } = run;
  // A process or a module needs a grant anyway.
  const needsMark = isMarked && abilitiesOf(run).isContainer;
  if (needsMark === wasMarked) return run;
  return needsMark ? { ...rest, by_deployer: true } : rest;
}

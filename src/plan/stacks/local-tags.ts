// Decides which services restart because a tag names another image on their nodes. Pure.
// Guarantees: a node restarts only services that have an instance on it, and chooses no image for another node.
import { revisionOf } from '#model/apps/revision.ts';
import type { Service, ServiceInstance, ServiceRevision } from '#model/core/generated.ts';
import { requestedRevision } from '#plan/apps/rollouts/requested-revision.ts';
import { imageToRun, isTagged } from '#plan/images/reference.ts';

/** Checks whether a deployment keeps the instances of a service, although its tag may name another image by now. */
export function keepsTaggedInstances(stored: Service, desired: Service): boolean {
  const image = desired.run?.image;
  return desired.kind !== 'job' && image !== undefined && isTagged(image) && revisionOf(stored) === revisionOf(desired);
}

/** Returns the instances of the requested revision, if no registry has resolved its tag: each runs its node's image. */
export function instancesOfLocalTag(
  service: Service,
  revisions: readonly ServiceRevision[],
  instances: readonly ServiceInstance[],
): ServiceInstance[] {
  const requested = requestedRevision(service, revisions);
  if (imageToRun(revisions.find(({ revision }) => revision === requested)) !== undefined) return [];
  return instances.filter(({ desired = 'running', revision }) => revision === requested && desired === 'running');
}

/** Returns a value of `restart` that gives a service a revision that it has never had. */
export function nextRestart({ restart = 0 }: Service, revisions: readonly ServiceRevision[]): number {
  return 1 + Math.max(restart, ...revisions.map(({ spec }) => spec.restart ?? 0));
}

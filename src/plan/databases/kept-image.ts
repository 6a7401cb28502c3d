// Pins a service to the image of its tag, so that a restart gives a database no other version. Pure.
import type { Service, ServiceRevision } from '#model/core/generated.ts';
import { requestedRevision } from '#plan/apps/rollouts/requested-revision.ts';
import { isTagged, referenceOf, registryHostOf } from '#plan/images/reference.ts';
import { isLoopbackRegistry, loopbackPortOf } from '#plan/images/registry-addresses.ts';
import { runsDatabase } from '#plan/volumes/database-detection.ts';
import { isOfDatabase } from './records.ts';

/**
 * Returns a service's image if that is a tag in a registry. Returns undefined for a digest, an image id, an image that
 * only the machines have, and the job of a managed database.
 */
export function registryTagOf(service: Service): string | undefined {
  const image = service.run?.image;
  // The jobs of a managed database follow its server, and other commands write them too.
  if (image === undefined || !isTagged(image) || (service.kind === 'job' && isOfDatabase(service))) return undefined;
  const host = registryHostOf(image);
  return isLoopbackRegistry(host) && loopbackPortOf(host) === undefined ? undefined : image;
}

/** Returns the service pinned to this digest of its tag, or unpinned if there is no digest. */
export function withPin(service: Service, digest: string | undefined): Service {
  if (!service.run) return service;
  const { pinned_image: _pin, ...run } = service.run;
  return {
    ...service,
    run: { ...run, ...(digest !== undefined && { pinned_image: `${run.image}@${referenceOf(digest).digest}` }) },
  };
}

/** Returns the record of the revision that a service requests. */
export function requestedRecordOf(
  service: Service,
  revisions: readonly ServiceRevision[],
): ServiceRevision | undefined {
  const requested = requestedRevision(service, revisions);
  return revisions.find(({ revision }) => revision === requested);
}

/**
 * Returns the service pinned to the image digest of its requested revision, so that a restart pulls no newer image for
 * its tag. It may have had no pin, as after `rollout restart`. Without a tag or a known digest, it is unchanged.
 */
export function withKeptImage(service: Service, revisions: readonly ServiceRevision[]): Service {
  const digest = registryTagOf(service) && requestedRecordOf(service, revisions)?.image_digest;
  return digest === undefined ? service : withPin(service, digest);
}

/**
 * Checks whether a service is a database server whose tag may move to any major version, as `latest` and `alpine` do.
 */
export function hasUnversionedTag(service: Service): boolean {
  const { run = {} } = service;
  const image = registryTagOf(service);
  return image !== undefined && runsDatabase(run) && !/^(pg)?\d/.test(referenceOf(image).tag);
}

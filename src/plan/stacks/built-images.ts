// Pins the services of a stack to images that were built for it, and decides which nodes get an image. Pure.
import { driverOfRun } from '#model/core/drivers.ts';
import type { Grant, Node, Service } from '#model/core/generated.ts';
import { isGrantedAsItIs } from '#plan/grants/grants.ts';
import { lacksDriver, nodePolicyRefusal } from '#plan/placement/filters.ts';
import { allows } from '#plan/placement/constraints.ts';
import { fullReference, isImageId } from '#plan/images/reference.ts';

/** In the metadata of a service that runs an image by its id: the name under which it was built. */
const builtAs = 'photoncloud.built_as';

/** Returns the name of a service's image for users: for an image id, the name that it was built as. */
export function imageNameOf({ metadata, run }: Pick<Service, 'metadata' | 'run'>): string | undefined {
  return (isImageId(run?.image ?? '') ? metadata?.[builtAs] : undefined) ?? run?.image;
}

/**
 * Returns the ids of the images last built for these services, by name. Without another build they stay, as with Docker
 * Compose.
 */
export function builtImagesOf(services: readonly Service[]): Map<string, string> {
  return new Map(
    services.flatMap(({ metadata, run }) => {
      const name = metadata?.[builtAs];
      const id = run?.image ?? '';
      return name !== undefined && isImageId(id) ? [[name, id] as const] : [];
    }),
  );
}

/** Checks whether a service runs an image that was built for it, and that none of these nodes has. */
export function hasLostImage(service: Service, nodes: readonly Node[]): boolean {
  const [id] = builtImagesOf([service]).values();
  return id !== undefined && !nodes.some(({ images }) => images?.includes(id));
}

/** Replaces a service's image by its id, if it is among `built`, even if another service builds it. */
export function withBuiltImage(service: Service, built: ReadonlyMap<string, string>): Service {
  const { metadata, run } = service;
  const [name, image] =
    [...built].find(([name]) => run?.image !== undefined && fullReference(name) === fullReference(run.image)) ?? [];
  if (name === undefined || image === undefined) return service;
  return { ...service, metadata: { ...metadata, [builtAs]: name }, run: { ...run, image } };
}

/** A service before and after a deployment, with its grant. */
export interface GrantedChange {
  before: { service: Service | undefined; grant: Grant | undefined };
  after: { service: Service; grant: Grant };
}

/**
 * Checks whether a grant would cover an image that only the stored records name: a deployer may have written its id
 * there. `built`: the ids of the operator's own builds.
 */
export function grantsUnseenImage(
  { after, before: { grant, service: stored } }: GrantedChange,
  built: readonly string[],
): boolean {
  const [id] = builtImagesOf([after.service]).values();
  if (id === undefined || built.includes(id) || after.grant.later_revisions) return false;
  return stored?.run?.image !== id || !isGrantedAsItIs(stored, grant);
}

/** Checks whether a node could ever run a service if it has the image, even if it is cordoned or full now. */
export function mayRun(node: Node, service: Service): boolean {
  const { placement = {}, run } = service;
  return (
    run !== undefined &&
    allows(placement, node) &&
    !lacksDriver(node, driverOfRun(run)) &&
    !nodePolicyRefusal(node, service)
  );
}

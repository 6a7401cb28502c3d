// Decides which images nodes must keep. Pure.
import type { Kind } from '#model/core/kinds.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { maxPushedImages } from './pushes.ts';
import { fullReference } from './reference.ts';

/** Records that name images. */
const kindsWithImages: ReadonlySet<Kind> = new Set(['service', 'revision', 'assignment', 'stack', 'deployment']);
/** Of the images of kept deployments in the whole cluster: they must leave a node room for new ones. */
const maxForRollbacks = maxPushedImages / 4;

/**
 * Returns the images of all services, kept revisions and instances, and the newest built ones of each stack, as full
 * references; undefined if such a record is unreadable.
 */
export function neededImages({
  assignments,
  deployments,
  invalid,
  revisions,
  services,
  stacks,
}: ClusterTables): ReadonlySet<string> | undefined {
  if ([...invalid.values()].some(({ kind }) => kindsWithImages.has(kind))) return undefined;
  const needed = new Set<string>();
  const add = (image: string | undefined): void => void (image !== undefined && needed.add(fullReference(image)));
  for (const { record } of services.values()) add(record.run?.image);
  for (const { record } of [...revisions.values()].flatMap((kept) => [...kept.values()])) {
    add(record.image_digest ?? record.spec.run.image);
    add(record.built_image);
  }
  for (const { record } of [...assignments.values()].flatMap((all) => [...all.values()]))
    add(record.image_digest ?? record.run?.image);
  const histories = [
    ...[...deployments.values()].map((kept) => [...kept.values()].map(({ record }) => record)),
    ...[...stacks.values()].map(({ record }) => record.deployments ?? []),
  ];
  // Each image gets its rank in its stack's history, so that the limit takes the newest of all stacks first.
  const rankedImages = histories.flatMap((history) => {
    const ids = history
      .toSorted((a, b) => b.number - a.number)
      .flatMap(({ built_images: builtImages = [] }) => builtImages);
    return [...[...new Set(ids)].slice(0, maxForRollbacks).entries()];
  });
  for (const [, id] of rankedImages.sort(([a], [b]) => a - b).slice(0, maxForRollbacks)) add(id);
  return needed;
}

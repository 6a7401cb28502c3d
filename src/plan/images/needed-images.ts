// Decides which images nodes must keep. Pure.
import type { Kind } from '#model/core/kinds.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { fullReference } from './reference.ts';

/** Records that name images. */
const naming: ReadonlySet<Kind> = new Set(['service', 'revision', 'assignment']);

/** Returns the images of all services, kept revisions and instances, as full references; undefined if such a record is unreadable. */
export function neededImages({ assignments, invalid, revisions, services }: ClusterTables): ReadonlySet<string> | undefined {
  if ([...invalid.values()].some(({ kind }) => naming.has(kind))) return undefined;
  const needed = new Set<string>();
  const add = (image: string | undefined): void => void (image !== undefined && needed.add(fullReference(image)));
  for (const { record } of services.values()) add(record.run?.image);
  for (const { record } of [...revisions.values()].flatMap((kept) => [...kept.values()])) {
    add(record.image_digest ?? record.spec.run.image);
    add(record.built_image);
  }
  for (const { record } of [...assignments.values()].flatMap((all) => [...all.values()])) add(record.image_digest ?? record.run?.image);
  return needed;
}

// Keeps a deployment from silently leaving a database, or the data in the volumes of an image, behind.
// Guarantees: writes nothing. A database that no agent checks, such as one of SQLite, stays behind only if the user
// ignores its node.
import { revisionOf } from '#model/apps/revision.ts';
import type { Service } from '#model/core/generated.ts';
import { volumePrefixOf } from '#model/volumes/slot-volumes.ts';
import type { Change } from '#ops/write/change.ts';
import { readInstances, unusedDataNote } from '#ops/write/warnings.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type ExistingFacts, ignoring, refusal } from '#plan/stacks/existing-data.ts';
import { isHandedOver, leftByPath, leftByRename, leftByUpdate } from '#plan/volumes/left-behind.ts';

export interface LeftFacts extends ExistingFacts {
  /** For each service of the compose files, the paths of its image's volumes; undefined if the image was not read. */
  declared: ReadonlyMap<string, readonly string[] | undefined>;
  /** The services of other profiles. */
  inactive: readonly string[];
}

/**
 * Finds data that a changed service would stop using, after an update, a rename or a changed path, and adds a note
 * about it to the change. For a database it throws `invalid_argument`, unless the agent checks that database itself, or
 * the user ignores its node.
 */
export async function checkLeftData(context: OpContext, services: readonly Change[], facts: LeftFacts): Promise<void> {
  const { declared: imageVolumePaths, ignoreDataOn = [], inactive, nodes, present, volumes } = facts;
  if (volumes.length === 0) return;
  const desired = services.map(({ record }) => record as Service);
  for (const { base, notes, record, unusedVolumes } of services) {
    const notedSources = new Set(unusedVolumes);
    const before = base as Service | undefined;
    const after = record as Service;
    // The same revision keeps its image, whatever its tag names now.
    if (!imageVolumePaths.has(after.name) || (before && revisionOf(before) === revisionOf(after))) continue;
    const change = { before, after, declared: imageVolumePaths.get(after.name) };
    const orphans = [
      ...leftByUpdate(change, volumes, before ? await readInstances(context, after.name) : []),
      ...leftByRename(change, volumes, { names: [...imageVolumePaths.keys(), ...inactive], present }),
    ].filter((data) => !isHandedOver(data, change, desired));
    for (const { isDatabase, record: volume, source, undo: howToUndo } of [
      ...orphans,
      ...leftByPath(change, volumes),
    ]) {
      const { node_id: id, service, slot } = volume;
      const node = nodes.find((node) => node.node_id === id);
      const howToKeep =
        volumePrefixOf(source) === undefined
          ? 'mount it as before'
          : service === after.name
            ? `mount that volume at the path of the data, with "name: ${source}" in the top-level volumes`
            : `keep the name that ${service} had in the compose file`;
      // The agent sees whether the slot still uses its database, which no guess from an image or a path can know.
      const isCheckedByAgent = service === after.name && volume.databases !== undefined;
      if (isDatabase && !isCheckedByAgent && node && !ignoreDataOn.includes(id))
        throw refusal(
          `${after.name} ${howToUndo ? 'may' : 'would'} start without the database in the volume ${source} on ${id}`,
          `To use it, ${howToUndo ?? howToKeep}. To deploy anyway, add ${ignoring([node])}; the volume stays`,
        );
      if (howToUndo || notedSources.has(source)) continue;
      notedSources.add(source);
      notes.push(unusedDataNote([source], `${service}/${slot} on ${id}`));
    }
  }
}

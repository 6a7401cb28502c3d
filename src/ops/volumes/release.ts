// Releases slots of services from the nodes that have their data.
// Guarantees: deletes only the records that bind the slots; the files stay on the nodes.
import { PhotonError } from '#model/core/errors.ts';
import type { Volume } from '#model/core/generated.ts';
import type { OpContext } from '#ops/core/context.ts';
import { deleteFound } from '#ops/write/delete.ts';
import { parseWholeIds } from '#ops/store/kinds.ts';
import { type Found, readExisting, readRecords } from '#ops/store/read.ts';
import type { Written } from '#ops/store/written.ts';
import { recordIn } from '#plan/core/entries.ts';

/** Many clusters have no volume, so it is no sign of a wrong `--cluster`. */
const noVolumes = 'No slot in this cluster has data on a node yet';

/**
 * Lets the next instance of each `SERVICE/SLOT` start on any node, without its data; `notes` in the result say where the data stays. Looks
 * up all slots first, and releases none if it throws: `invalid_argument` or `not_found`.
 * @role operator for stacks, changes
 */
export async function releaseVolumes(context: OpContext, { slots }: { slots: readonly string[] }): Promise<Written[]> {
  const named = new Map(slots.map((slot) => parseWholeIds('volume', slot)).map((ids) => [ids.join('/'), ids]));
  if (named.size === 0) throw new PhotonError('invalid_argument', 'the slot is missing', { expected: 'one or more of SERVICE/SLOT' });
  const releases: [Found, string | undefined][] = [];
  for (const ids of named.values()) {
    const found = await readExisting(context, 'volume', ids, noVolumes);
    const volume = recordIn(found);
    releases.push([found, volume && (await describeFiles(context, volume, new Set(named.keys())))]);
  }
  const records = await Promise.all(releases.map(([found, note]) => deleteFound(context, found, note)));
  return records.map((record) => (record.action === 'deleted' ? { ...record, action: 'released' } : record));
}

/** Says where the files stay, and where the next instance starts. */
async function describeFiles(context: OpContext, volume: Volume, released: ReadonlySet<string>): Promise<string> {
  const sharing = await sharingWith(context, volume, released);
  const next =
    sharing.length === 0
      ? 'the next instance may start elsewhere, without them'
      : `the next instance still starts there, because ${sharing.join(', ')} has data in the same volume`;
  return `the files in ${volume.sources.join(', ')} stay on ${volume.node_id}; ${next}`;
}

/** Returns the data of other services on the node in the same volumes, as `service/slot`, without those in `released`. */
async function sharingWith(
  context: OpContext,
  { node_id: node, service: own, sources }: Volume,
  released: ReadonlySet<string>,
): Promise<string[]> {
  const all = await readRecords(context, 'volume');
  return all
    .filter((other) => other.service !== own && other.node_id === node && other.sources.some((source) => sources.includes(source)))
    .map(({ service, slot }) => `${service}/${slot}`)
    .filter((name) => !released.has(name));
}

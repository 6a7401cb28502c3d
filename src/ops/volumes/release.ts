// Releases slots of services from the nodes that have their data.
// Guarantees: deletes only the records that bind the slots; the files stay on the nodes. A service that replicates its
// data and is not stopped keeps a copy, and that of its primary.
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Volume } from '#model/core/generated.ts';
import { replicatedVolumeOf } from '#model/volumes/mounts.ts';
import type { OpContext } from '#ops/core/context.ts';
import { deleteFound } from '#ops/write/delete.ts';
import { parseWholeIds } from '#ops/store/kinds.ts';
import { type Found, readExisting, readOne, readRecords } from '#ops/store/read.ts';
import type { Written } from '#ops/store/written.ts';
import { recordIn } from '#plan/core/entries.ts';
import { subsetOf } from '#plan/core/observed-instance.ts';

/** Many clusters have no volume, so it is no sign of a wrong `--cluster`. */
const noVolumes = 'No slot in this cluster has data on a node yet';

/**
 * Lets the next instance of each `SERVICE/SLOT` start on any node, without its data; `notes` in the result say where
 * the data stays. Looks up all slots first, and releases none if it throws: `invalid_argument` or `not_found`.
 * @role operator for stacks, changes
 */
export async function releaseVolumes(context: OpContext, { slots }: { slots: readonly string[] }): Promise<Written[]> {
  const idsBySlot = new Map(slots.map((slot) => parseWholeIds('volume', slot)).map((ids) => [ids.join('/'), ids]));
  if (idsBySlot.size === 0)
    throw new PhotonError('invalid_argument', 'the slot is missing', { expected: 'one or more of SERVICE/SLOT' });
  const releases: [Found, string | undefined][] = [];
  for (const ids of idsBySlot.values()) {
    const found = await readExisting(context, 'volume', ids, noVolumes);
    const volume = recordIn(found);
    const releasedSlots = new Set(idsBySlot.keys());
    releases.push([
      found,
      volume &&
        ((await checkMember(context, volume, releasedSlots)) ?? (await describeFiles(context, volume, releasedSlots))),
    ]);
  }
  const records = await Promise.all(releases.map(([found, note]) => deleteFound(context, found, note)));
  return records.map((record) => (record.action === 'deleted' ? { ...record, action: 'released' } : record));
}

/**
 * Checks the release of a slot of a running service that replicates its data. Throws if no copy would remain, or if the
 * slot is the live primary. Returns a note on what happens to the slot's instance; undefined for any other service.
 */
async function checkMember(
  context: OpContext,
  { node_id: node, service, slot }: Volume,
  released: ReadonlySet<string>,
): Promise<string | undefined> {
  const record = recordIn(await readOne(context, 'service', [service]));
  if (!replicatedVolumeOf(record?.run) || record?.stopped || record?.replicas === 0) return undefined;
  const refusal = (why: string, next: string | Advice): PhotonError =>
    new PhotonError('invalid_argument', `could not release it: ${why}; nothing was released`, {
      where: `volume/${service}/${slot}`,
      next,
    });
  if ((await readRecords(context, 'volume', [service])).every((record) => released.has(`${service}/${record.slot}`)))
    throw refusal(
      `${service} would have no copy of its data`,
      'Keep one slot. To release all, first set stopped: true',
    );
  const readyInstances = (await readRecords(context, 'instance', [service])).filter(
    (instance) => String(instance.slot) === slot && instance.state === 'ready',
  );
  // The first subset of the service is its primary.
  const isPrimary = readyInstances.some((instance) => subsetOf(instance) === record?.subsets?.[0]?.name);
  // During a mass loss, instances keep their last state.
  if (isPrimary && (await readOne(context, 'liveness', [node])))
    throw refusal(
      'its member is the primary',
      advise`Let another member take over first: ${commandFor('restartService', { service, wait: true })}`,
    );
  return `its member stops once the others are ready, and the next one clones the primary; the previous files stay on ${node}`;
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

/**
 * Returns the data of other services on the node in the same volumes, as `service/slot`, without those in `released`.
 */
async function sharingWith(
  context: OpContext,
  { node_id: node, service: own, sources }: Volume,
  released: ReadonlySet<string>,
): Promise<string[]> {
  const all = await readRecords(context, 'volume');
  return all
    .filter(
      (other) =>
        other.service !== own && other.node_id === node && other.sources.some((source) => sources.includes(source)),
    )
    .map(({ service, slot }) => `${service}/${slot}`)
    .filter((name) => !released.has(name));
}

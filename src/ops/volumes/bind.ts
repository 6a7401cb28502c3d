// Records which node has the data of a slot, if no record says so.
import { runOfSlot } from '#model/volumes/mounts.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { isImageVolume, mostSources } from '#model/volumes/slot-volumes.ts';
import { timestamp } from '#model/core/time.ts';
import { commitWrite } from '#ops/store/audited-commit.ts';
import type { OpContext } from '#ops/core/context.ts';
import { volumesWithData } from '#plan/volumes/unrecorded.ts';
import { type Changed, readValid, validated } from '#ops/store/change.ts';
import { idOf, parseWholeIds } from '#ops/store/kinds.ts';
import { readOne } from '#ops/store/read.ts';

/**
 * Lets `SERVICE/SLOT` start on this node only. Throws `not_found`, and `invalid_argument` if it is bound already or has no volume.
 * @role operator for stacks, changes
 */
export async function bindVolume(context: OpContext, input: { slot: string; node: string }): Promise<Changed> {
  const [id, node] = [input.slot, idOf('node', input.node)];
  const [service = '', slot = ''] = parseWholeIds('volume', id);
  const [{ record }, found] = await Promise.all([readValid(context, 'service', [service]), readValid(context, 'node', [node])]);
  const subject = { run: record.run, slot: Number(slot) };
  const named = volumesWithData(runOfSlot(subject.run, subject.slot)).map(({ source }) => source);
  if (named.length === 0 && subject.run?.image_volumes === undefined)
    throw new PhotonError('invalid_argument', `service/${service} has no volume with data`);
  const ofImage = (found.record.unrecorded_volumes ?? []).filter((name) => isImageVolume(name, subject));
  const sources = [...new Set([...named, ...ofImage])].slice(0, mostSources);
  if (await readOne(context, 'volume', [service, slot]))
    throw new PhotonError('invalid_argument', `${id} is bound to a node already`, {
      next: `To change that, set its node_id: photoncloud-ctl edit volume ${id}`,
    });
  const volume = validated('volume', { service, slot, node_id: node, sources, created_at: timestamp(context.clock.now()) });
  const write = { key: keyOf(context.clusterId, 'volume', service, slot), expect: 0, value: encodeRecord(volume) };
  const revision = await commitWrite(context, write);
  return { kind: 'volume', id, changed: true, mod_revision: revision };
}

// Records which node has the data of a slot, if no record says so.
import { dataVolumes, runOfSlot } from '#model/defaults.ts';
import { encodeRecord } from '#model/entry.ts';
import { PhotonError } from '#model/errors.ts';
import { keyOf } from '#model/keys.ts';
import { timestamp } from '#model/time.ts';
import { changeOf, commitAudited } from '#ops/audit/commit.ts';
import type { OpContext } from '#ops/context.ts';
import { type Changed, readValid, validated } from './change.ts';
import { parseWholeIds } from './kinds.ts';
import { readOne } from './read.ts';

/** Lets `SERVICE/SLOT` start on this node only. Throws `not_found`, and `invalid_argument` if it is bound already or writes no volume. */
export async function bindVolume(context: OpContext, { node, slot: id }: { slot: string; node: string }): Promise<Changed> {
  const [service = '', slot = ''] = parseWholeIds('volume', id);
  const [{ record }] = await Promise.all([readValid(context, 'service', [service]), readValid(context, 'node', [node])]);
  const sources = [...new Set(dataVolumes(runOfSlot(record.run, Number(slot))).map(({ source }) => source))];
  if (sources.length === 0) throw new PhotonError('invalid_argument', `service/${service} has no writable volume`);
  if (await readOne(context, 'volume', [service, slot]))
    throw new PhotonError('invalid_argument', `${id} is bound to a node already`, {
      next: `To change that: photoncloud-ctl edit volume ${id}`,
    });
  const volume = validated('volume', { service, slot, node_id: node, sources, created_at: timestamp(context.clock.now()) });
  const write = { key: keyOf(context.clusterId, 'volume', service, slot), expect: 0, value: encodeRecord(volume) };
  const revision = await commitAudited(context, { writes: [write] }, [changeOf(context, write, undefined)]);
  return { kind: 'volume', id, changed: true, mod_revision: revision };
}

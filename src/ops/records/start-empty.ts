// Lets a service start although its node lacks its data.
// Guarantees: changes no file, and abandons only the copies that an instance reports as missing.
import { PhotonError } from '#model/errors.ts';
import { encodeRecord } from '#model/entry.ts';
import { keyOf } from '#model/keys.ts';
import { changeOf, commitAudited } from '#ops/audit/commit.ts';
import { readSnapshot } from '#ops/records/snapshot.ts';
import { slotsNamed } from '#ops/backups/backups.ts';
import type { OpContext } from '#ops/context.ts';
import { copiesOf } from '#plan/shared/copy-ids.ts';
import { missingCopies, withoutCopies } from '#plan/volumes/copies.ts';

/** The volumes that are no longer expected on a node. */
export interface StartedEmpty {
  node_id: string;
  volumes: string[];
}

/** `slots`: `SERVICE` or `SERVICE/SLOT`. Throws `invalid_argument` unless exactly one of these slots waits for missing data. */
export async function startEmpty(context: OpContext, { slots }: { slots: string }): Promise<StartedEmpty> {
  const { service, slot } = await slotsNamed(context, slots);
  const { tables } = (await readSnapshot(context)).snapshot;
  const instances = [...(tables.instances.get(service)?.values() ?? [])].map(({ record }) => record);
  const waiting = instances.filter((one) => (slot === undefined || String(one.slot) === slot) && missingCopies(one).length > 0);
  const [first] = waiting;
  if (!first)
    throw new PhotonError('invalid_argument', `no instance of ${slots} reports missing data; nothing was written`, {
      next: `See what it waits for: photoncloud-ctl why ${service}`,
    });
  if (waiting.some((one) => one.slot !== first.slot))
    throw new PhotonError('invalid_argument', `several slots of ${service} lack their data`, {
      expected: `SERVICE/SLOT, such as ${service}/${first.slot}`,
    });
  const { instance_id: id, node_id: node } = first;
  const assignment = tables.assignments.get(service)?.get(keyOf(context.clusterId, 'assignment', node, service, id))?.record;
  const volumes = missingCopies(first).filter((source) => copiesOf(assignment).has(source));
  const changes = [...tables.volumes.values()]
    .flatMap((row) => [...row.values()])
    .filter(({ record }) => record.node_id === node && volumes.some((source) => copiesOf(record).has(source)))
    .map(({ key, modRevision, record }) => ({
      record,
      write: { key, expect: modRevision, value: encodeRecord(withoutCopies(record, volumes)) },
    }));
  const audited = changes.map(({ record, write }) => changeOf(context, write, encodeRecord(record)));
  if (changes.length > 0) await commitAudited(context, { writes: changes.map(({ write }) => write) }, audited);
  return { node_id: node, volumes };
}

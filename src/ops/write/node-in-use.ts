// Checks that the cluster no longer needs a node.
import { advise, commandFor } from '#model/core/advice.ts';
import { count } from '#model/core/count.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import { clusterPrefix } from '#model/core/keys.ts';
import { lostMachineAdvice, releaseVolumeCommand } from '#model/core/commands.ts';
import type { OpContext } from '#ops/core/context.ts';
import { leftOnNodes } from '#plan/placement/drain.ts';
import { type ClusterTables, emptyTables, putParsed } from '#plan/core/cluster/snapshot.ts';
import { dataOn } from '#plan/volumes/placement.ts';
import { nameOf } from '#ops/store/kinds.ts';
import type { Found } from '#ops/store/read.ts';

/** Throws `unsupported` if the node still has instances or data. */
export async function refuseNodeInUse(context: OpContext, id: string, found: Found): Promise<void> {
  const tables = await readTables(context);
  const instanceCount = leftOnNodes(tables, new Set([id])).get(id)?.length ?? 0;
  const slotsWithData = dataOn(tables, id);
  const wouldWait = slotsWithData.some(
    (slot) => tables.services.get(slot.split('/')[0] ?? '')?.record.mode !== 'global',
  );
  if (instanceCount === 0 && slotsWithData.length > 0)
    throw new PhotonError(
      'unsupported',
      `the node has the data of ${slotsWithData.join(', ')}${wouldWait ? ', and the service would wait for it' : ''}`,
      {
        where: nameOf('node', [id]),
        next: advise`Release the data: ${releaseVolumeCommand(...slotsWithData)}; or use --force`,
      },
    );
  if (instanceCount === 0) return;
  const node = found.ok && found.kind === 'node' ? found.entry.record : undefined;
  // A drain needs the agent.
  const next =
    node?.state === 'failed' || !tables.liveness.has(id)
      ? advise`The node does not respond. ${lostMachineAdvice(id)}. Services with data on its disk keep waiting until you recover it, as ${commandFor('listProblems')} says`
      : advise`Drain it first: ${commandFor('drainNode', { node: id, wait: true })}; or use --force`;
  throw new PhotonError('unsupported', `the node has ${count(instanceCount, 'instance')}`, {
    where: nameOf('node', [id]),
    next,
  });
}

async function readTables({ clusterId, store }: OpContext): Promise<ClusterTables> {
  const tables = emptyTables(clusterId);
  for (const kv of (await store.list(clusterPrefix(clusterId))).kvs) {
    const parsed = parseEntry(clusterId, kv);
    if (parsed) putParsed(tables, parsed);
  }
  return tables;
}

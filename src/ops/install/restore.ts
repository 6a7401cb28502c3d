// What follows the restore of a cluster from its backup, or a new address of its first machine.
import { PhotonError } from '#model/core/errors.ts';
import { nodeAtAddress, type Restore, type Restored } from '#plan/install/recovery/restore.ts';
import { type RestoreStep, restoreSteps } from '#plan/install/recovery/steps.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { raisedEpoch } from '#plan/store/copy-order.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type Changed, changeRecord, readValid } from '#ops/store/change.ts';
import { idOf } from '#ops/store/kinds.ts';
import { readRecords } from '#ops/store/read.ts';

/**
 * Returns the records to compare with the nodes. `restore`: absent unless a restore waits for its confirmation.
 * @role viewer
 */
export async function readRestore(context: OpContext): Promise<Restored & { restore?: Restore }> {
  const { restore } = (await readValid(context, 'cluster', [])).record;
  const [nodes, assignments, volumes] = await Promise.all([
    readRecords(context, 'node'),
    readRecords(context, 'assignment'),
    readRecords(context, 'volume'),
  ]);
  return { nodes, assignments, volumes, ...(restore?.confirmed === false && { restore }) };
}

/**
 * Lets a restored cluster continue: instances that its backup does not know are then stopped. `steps`: what remains to
 * do, if this call has confirmed it. Throws `not_found` without a restore.
 * @role operator, changes
 */
export async function confirmRestore(context: OpContext): Promise<Changed & { steps: RestoreStep[] }> {
  const result = await changeRecord(context, 'cluster', [], (meta) => {
    const { epoch, restore } = meta;
    if (!restore) throw new PhotonError('not_found', 'this cluster was not restored with install --restore');
    // With a new epoch, controllers give the agents time to return.
    return restore.confirmed
      ? meta
      : { ...meta, epoch: raisedEpoch(epoch, context.clock.now()), restore: { ...restore, confirmed: true } };
  });
  // Later, a restore of a backup would replace newer data.
  return { ...result, steps: result.changed ? restoreSteps((await readSnapshot(context)).snapshot.tables) : [] };
}

/** Enters the new address of a node. @role operator, changes */
export async function setNodeAddress(context: OpContext, { ip, node }: { node: string; ip: string }): Promise<Changed> {
  return changeRecord(context, 'node', [idOf('node', node)], (record) => nodeAtAddress(record, ip));
}

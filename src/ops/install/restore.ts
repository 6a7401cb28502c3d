// What follows the restore of a cluster from its backup, or a new address of its first machine.
import { PhotonError } from '#model/core/errors.ts';
import { nodeAtAddress, type Restore, type Restored } from '#plan/install/recovery/restore.ts';
import { type RestoreStep, restoreSteps } from '#plan/install/recovery/steps.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { raisedEpoch } from '#plan/store/copy-order.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type Changed, changeRecord, readValid } from '#ops/store/change.ts';
import { idOf } from '#ops/store/kinds.ts';
import { readStackState } from '#ops/stacks/record.ts';
import { writeRecords } from '#ops/stacks/write-records.ts';
import { hasRole } from '#plan/access/principal.ts';
import { policiesIn, servicesIn } from '#plan/stacks/deployment-records.ts';
import { isCancelled } from '#plan/stacks/deployment-steps.ts';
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
 * do, if this call has confirmed it. Throws `not_found` without a restore, and as
 * `writeRecords`.
 * @role operator, changes
 */
export async function confirmRestore(context: OpContext): Promise<Changed & { steps: RestoreStep[] }> {
  if ((await readValid(context, 'cluster', [])).record.restore?.confirmed === false) await writeQueued(context);

  const result = await changeRecord(context, 'cluster', [], (meta) => {
    const { epoch, restore } = meta;
    if (!restore) throw new PhotonError('not_found', 'this cluster was not restored with install --restore');
    // With a new epoch, controllers give the agents time to return.
    return restore.confirmed
      ? meta
      : { ...meta, epoch: raisedEpoch(epoch, context.clock.now()), restore: { ...restore, confirmed: true } };
  });
  // Only the first confirmation lists the steps: later, their restores of backups would replace newer data.
  return { ...result, steps: result.changed ? restoreSteps((await readSnapshot(context)).snapshot.tables) : [] };
}

/**
 * Writes the services and policies of the deployments that operators queued while the restored cluster was frozen.
 * Otherwise it would first continue with those of its backup, and start older images on newer data.
 */
async function writeQueued(context: OpContext): Promise<void> {
  for (const { stack } of await readRecords(context, 'stack')) {
    const { lineage, record } = await readStackState(context, stack);
    const [current] = lineage;
    // A deployment with a status has begun, so it is not queued.
    if (!current || current.status || isCancelled(record, current)) continue;
    if (!hasRole({ name: current.created_by, roles: current.roles }, 'operator')) continue;

    await writeRecords(context, {
      services: [...servicesIn(current.services).values()],
      policies: [...policiesIn(current.policies).values()],
      jobs: [],
      consent: { grants: current.grants ?? {}, laterRevisions: current.later_revisions === true },
      leaving: [...(current.replaced ?? []), ...(current.dropped ?? [])],
    });
  }
}

/** Enters the new address of a node. @role operator, changes */
export async function setNodeAddress(context: OpContext, { ip, node }: { node: string; ip: string }): Promise<Changed> {
  return changeRecord(context, 'node', [idOf('node', node)], (record) => nodeAtAddress(record, ip));
}

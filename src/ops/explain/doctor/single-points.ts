// Reads what would not survive the loss of one machine.
import type { OpContext } from '#ops/core/context.ts';
import { inspectStore, isStoreFull } from '#ops/store/inspect.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import type { Known } from '#plan/core/finding.ts';
import { type DataLoss, dataLossesOf } from '#plan/explain/doctor/data-loss.ts';
import { type SinglePoint, singlePointsOf } from '#plan/explain/doctor/single-points.ts';
import { hostCertificates } from '#plan/explain/findings/https.ts';
import { withoutOverdue } from '#plan/nodes/silent.ts';
import type { Voter } from '#plan/reboots/impact.ts';

/** Returns the single points of failure. `voters`: the members of the store, if the caller has asked them already. */
export async function readSinglePoints(context: OpContext, voters?: Known<readonly Voter[]>): Promise<SinglePoint[]> {
  const members = voters ?? (await inspectStore(context, (store) => store.voters()));
  const storeFull = await isStoreFull(context);
  const { all, snapshot } = await readSnapshot(context, (stored, nowMs) => withoutOverdue(stored, nowMs, storeFull));
  return singlePointsOf({ ...snapshot, storeFull }, members, hostCertificates(all, snapshot.nowMs));
}

/** Returns what each app would lose with a machine that has its data. */
export async function readDataLosses(context: OpContext): Promise<DataLoss[]> {
  return dataLossesOf((await readSnapshot(context)).snapshot);
}

/** Lists what would not survive the loss of one machine. @role viewer for stacks */
export function listSinglePoints(context: OpContext): Promise<SinglePoint[]> {
  return readSinglePoints(context);
}

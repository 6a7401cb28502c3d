// Refuses changes that would leave an app with an empty database or none, or warns of them.
// Guarantees: writes nothing. Each refusal is an `invalid_argument`.
import { type Advice, advise } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Assignment, Service } from '#model/core/generated.ts';
import { compute, type OpContext } from '#ops/core/context.ts';
import { readRecords } from '#ops/store/read.ts';
import {
  checkRenames,
  deletionRefusal,
  isServer,
  membersRefusal,
  type Objection,
  returnRefusal,
  scaleRefusal,
  scalesOut,
  scalesServer,
  scaleWarning,
} from '#plan/databases/guards.ts';
import { replicatedVolumeOf } from '#model/volumes/mounts.ts';

function errorOf({ message, next, service }: Objection, verb: 'written' | 'deleted'): PhotonError {
  return new PhotonError('invalid_argument', `${message}; nothing was ${verb}`, { where: `service/${service}`, next });
}

/**
 * Throws if the change adds instances to a single database server, or removes members of a replicated one. That
 * includes a deleted server that is created again with fewer members than its remaining volumes show.
 */
export async function refuseScaledServer(
  context: OpContext,
  before: Service | undefined,
  after: Service,
): Promise<void> {
  const isSingle = ({ run }: Assignment): boolean => !replicatedVolumeOf(run);
  const hasBegunReplicating =
    !!replicatedVolumeOf(before?.run) &&
    !(await readRecords(context, 'assignment')).some((record) => record.service === after.name && isSingle(record));
  const keptVolumes = !before && isServer(after) ? await readRecords(context, 'volume', [after.name]) : [];
  const refusal = membersRefusal(before, after, hasBegunReplicating) ?? returnRefusal(after, keptVolumes);
  if (refusal) throw errorOf(refusal, 'written');
  if (scalesServer(before, after)) throw errorOf(scaleRefusal(after, await readRecords(context, 'service')), 'written');
}

/** Throws if one of the deleted services is a database server whose consumers stay. */
export async function refuseServerInUse(context: OpContext, deleted: readonly string[]): Promise<void> {
  const services = await readRecords(context, 'service');
  const refusal = await compute(context, () => deletionRefusal(deleted, services, context.stacks));
  if (refusal) throw errorOf(refusal, 'deleted');
}

/** Returns a warning if the change adds instances to a service that holds a database. */
export async function scaledDatabaseNote(
  context: OpContext,
  before: Service | undefined,
  after: Service,
): Promise<string | undefined> {
  if (!scalesOut(before, after)) return undefined;
  const backups = after.run?.volumes ? await readRecords(context, 'backup', [after.name]) : [];
  return compute(context, () => scaleWarning(after, backups));
}

/** Throws the first refusal of `checkRenames`, or returns its warnings. */
export async function refuseRenames(
  context: OpContext,
  stored: readonly Service[],
  desired: readonly Service[],
): Promise<(string | Advice)[]> {
  const { refusals, warnings } = await compute(context, () => checkRenames(stored, desired));
  if (refusals[0]) throw errorOf(refusals[0], 'written');
  return warnings.map(({ message, next, service }) => advise`service/${service} ${message}. ${next}`);
}

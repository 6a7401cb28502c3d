// What is left to do in a new cluster.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type Changed, changeRecord } from '#ops/store/change.ts';
import { checkExists, readRecord, readRecords } from '#ops/store/read.ts';
import { isOfDatabase } from '#plan/databases/records.ts';
import { recipientsOf, type Setup, setupOf } from '#plan/explain/setup.ts';
import { isInternalJob } from '#plan/jobs/one-off.ts';

/**
 * Returns whether the cluster has a base domain, a backup target, a checked recovery key, alerts and an app.
 * @role viewer
 */
export async function showSetup(context: OpContext): Promise<Setup> {
  await checkExists(context);
  const [meta, targets, controllers, channels, alertStates, services] = await Promise.all([
    readRecord(context, 'cluster', []),
    readRecords(context, 'backup-target'),
    readRecords(context, 'controller'),
    readRecords(context, 'alert-channel'),
    readRecords(context, 'alert-state'),
    readRecords(context, 'service'),
  ]);
  const hasService = services.some((service) => !isOfDatabase(service) && !isInternalJob(service));
  return setupOf({ meta, targets, controllers, channels, alertStates, hasService });
}

/**
 * Records that the user has the recovery key. `recipient`: its public half, which the client derives, so that the key
 * reaches no controller. Throws `not_found` without a key, and `invalid_argument` for another one.
 * @role operator, changes
 */
export async function checkRecoveryKey(context: OpContext, { recipient }: { recipient: string }): Promise<Changed> {
  await checkExists(context);
  const recipients = recipientsOf(await readRecords(context, 'controller'));
  const replace = commandFor('replaceRecoveryKey');
  if (recipients.length === 0)
    throw new PhotonError('not_found', 'no controller reports a recovery key', {
      next: advise`Create one as root on a controller's machine: ${replace}`,
    });
  if (!recipients.includes(recipient))
    throw new PhotonError(
      'invalid_argument',
      'this is not the recovery key for which the controllers encrypt backups',
      {
        next: advise`If you have just replaced it, wait five minutes. If it is lost, replace it as root on a controller's machine: ${replace}`,
      },
    );
  return changeRecord(context, 'cluster', [], (meta) => ({ ...meta, checked_recovery_key: recipient }));
}

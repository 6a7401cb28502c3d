// Lets a database start even if its trial shows no database (ADR 51).
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { slotsNamed } from '#ops/backups/backups.ts';
import type { OpContext } from '#ops/core/context.ts';
import { changeRecord } from '#ops/store/change.ts';
import { readRecords } from '#ops/store/read.ts';
import { startingUnchecked } from '#plan/volumes/database-ids.ts';

/**
 * Lets slots start from now on even if their trial shows no database. Their nodes still stop a new database, but a call
 * through a socket or a shared network may come first. `slots`: `SERVICE` or `SERVICE/SLOT`. Returns the slots, as
 * `SERVICE/SLOT`. Throws `invalid_argument` if none has a recorded database.
 * @role operator, changes
 */
export async function startUnchecked(context: OpContext, { slots }: { slots: string }): Promise<{ slots: string[] }> {
  const { service, slot } = await slotsNamed(context, slots);
  const volumes = await readRecords(context, 'volume', [service]);
  const selected = volumes.filter((volume) => volume.databases && (slot === undefined || volume.slot === slot));
  if (selected.length === 0)
    throw new PhotonError('invalid_argument', `no node has seen a database of ${slots}; nothing was written`, {
      next: advise`See what it waits for: ${commandFor('explainSubject', { subject: service })}`,
    });

  for (const volume of selected) await changeRecord(context, 'volume', [service, volume.slot], startingUnchecked);
  return { slots: selected.map((volume) => `${service}/${volume.slot}`) };
}

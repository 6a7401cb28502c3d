// Records the databases that a restore has left a server without. Pure.
// Guarantees: later backups of that server count as complete, so the earlier ones stay until the databases are restored,
// or a user does without them.
import type { Backup, SavedSnapshot } from '#model/core/generated.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { explain } from '#model/explain/reasons.ts';
import type { OrderStatus } from '#model/volumes/orders.ts';
import type { ExplainedReason } from '#plan/core/explained-reason.ts';

/** The limit of the schemas. */
export const maxMissing = 100;
const maxNamed = 5;

/** Checks whether the data of this time is from before the slot's last loss, and so may have a missing database. */
export function precedesLoss({ missing }: Backup, { at }: Pick<SavedSnapshot, 'at'>): boolean {
  return missing !== undefined && (parseTimestamp(at) ?? 0) <= (parseTimestamp(missing.since) ?? 0);
}

/** Checks whether the data of this time is from before the slot has lost any of its missing databases. */
function precedesEachLoss({ first_at: firstAt, since }: NonNullable<Backup['missing']>, at: string): boolean {
  return (parseTimestamp(at) ?? 0) <= (parseTimestamp(firstAt ?? since) ?? 0);
}

/** Returns the record after the slot's data is replaced by the result of a restore. */
export function afterRestore(record: Backup, status: OrderStatus | undefined, nowMs: number): Backup {
  const { missing, ...complete } = record;
  const { missing_databases: lost = [], snapshot } = status ?? {};
  const remaining = missing && !(snapshot && precedesEachLoss(missing, snapshot.at)) ? missing.databases : [];
  if (lost.length === 0) return remaining.length > 0 ? record : complete;

  const databases = [...new Set([...remaining, ...lost])].slice(0, maxMissing);
  const earlier = missing && { first_at: missing.first_at ?? missing.since };
  return { ...complete, missing: { databases, since: timestamp(nowMs), ...earlier } };
}

/** Returns the record after one database is restored to a time. */
export function afterRestoreOf(record: Backup, database: string, at: string): Backup {
  const { missing, ...complete } = record;
  if (!missing || !precedesEachLoss(missing, at)) return record;

  const databases = missing.databases.filter((name) => name !== database);
  return databases.length > 0 ? { ...complete, missing: { ...missing, databases } } : complete;
}

/** Returns the reason for the missing databases of a slot, if it has any. */
export function missingFindings({ missing, service, slot }: Backup): ExplainedReason[] {
  if (!missing) return [];
  const { databases, since } = missing;
  const details = { slot: `${service}/${slot}`, number: databases.length, databases: databases.slice(0, maxNamed) };
  return [{ ...explain('databases_not_restored', details), since }];
}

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

/** Returns the name of a database, shortened and without control characters: an app may have chosen it. */
export const shownName = (name: string): string => name.replaceAll(/\p{Cc}/gu, '?').slice(0, 64);

/** Returns the field that reports the failed databases of a backup or a verification; none if it cannot have all. */
export function reportOfMissing(names: readonly string[]): Pick<OrderStatus, 'missing_databases'> {
  return names.length > 0 && names.length <= maxMissing ? { missing_databases: names.map(shownName) } : {};
}

/**
 * Checks whether a backup is from before the last restore that left the slot without some databases, and so may still
 * have one of them. Returns false if no database is missing.
 */
export function precedesLoss({ missing }: Backup, { at }: Pick<SavedSnapshot, 'at'>): boolean {
  return missing !== undefined && (parseTimestamp(at) ?? 0) <= (parseTimestamp(missing.since) ?? 0);
}

/** Checks whether the data of this time is from before the slot has lost any of its missing databases. */
function precedesEachLoss({ first_at: firstAt, since }: NonNullable<Backup['missing']>, at: string): boolean {
  return (parseTimestamp(at) ?? 0) <= (parseTimestamp(firstAt ?? since) ?? 0);
}

/**
 * Returns a slot's backup record after a restore, with an updated list of missing databases. Those that the agent could
 * not load are added. Earlier entries are cleared only if the restored backup is from before all of those losses.
 */
export function afterRestore(record: Backup, status: OrderStatus | undefined, nowMs: number): Backup {
  const { missing, ...withoutMissing } = record;
  const { missing_databases: newlyMissing = [], snapshot } = status ?? {};
  const stillMissing = missing && !(snapshot && precedesEachLoss(missing, snapshot.at)) ? missing.databases : [];
  if (newlyMissing.length === 0) return stillMissing.length > 0 ? record : withoutMissing;

  const databases = [...new Set([...stillMissing, ...newlyMissing])].slice(0, maxMissing);
  const firstLoss = missing && { first_at: missing.first_at ?? missing.since };
  return { ...withoutMissing, missing: { databases, since: timestamp(nowMs), ...firstLoss } };
}

/**
 * Returns a slot's backup record after one database is restored to the time `at`. The database no longer counts as
 * missing if that time is before each restore that has lost databases.
 */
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

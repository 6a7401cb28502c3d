// The identity of a copy of a volume, and whether the copy on a disk is the expected one (ADR 28). Pure.
// Guarantees: a copy whose identity can't be read counts as the expected one, because a false "missing" is an outage.
import type { Volume } from '#model/core/generated.ts';

/** The copy exists, and its identity is not known. */
export const anyCopy = 'any';
/** The copy is in memory, or the agent does not see it, so it never counts as missing. */
export const uncheckedCopy = 'unchecked';

/** Ends the identity of a copy that has held a database. Unlike a spool directory, it is missing if it is empty. */
export const databaseSuffix = '.db';

/** What an agent finds under a name or at a path. */
export interface FoundCopy {
  /** For a directory of the machine: `MACHINE.BIRTH`. */
  id: string;
  /** Whether it has a file that is neither hidden nor empty. */
  hasFiles?: boolean;
}

export function isIdentified(id: string | undefined): id is string {
  return id !== undefined && id !== anyCopy;
}

/**
 * Returns whether an identity may replace the known one: it is the first, or adds that the same copy holds a database.
 */
export function refines(id: string, known: string | undefined): boolean {
  return !isIdentified(known) || (!known.endsWith(databaseSuffix) && id === known + databaseSuffix);
}

/** Returns the identities as a map, because a volume may be named like a property of every object. */
export function copiesOf(record: Pick<Volume, 'copies'> | undefined): Map<string, string> {
  return new Map(Object.entries(record?.copies ?? {}));
}

export function isCopyOfDatabase(record: Pick<Volume, 'copies'>, source: string): boolean {
  return copiesOf(record).get(source)?.endsWith(databaseSuffix) === true;
}

/**
 * Checks whether the copy of a volume on the disk has the expected identity, so that an app may start on it. The copy
 * of a database must not be empty. A bind mount (`MACHINE.BIRTH`) also counts with the same creation time, or on the
 * same machine if it has files.
 */
export function isSameCopy(expected: string, found: FoundCopy | undefined): boolean {
  if (expected === uncheckedCopy) return true;
  if (!found) return false;
  if (expected.endsWith(databaseSuffix))
    return found.hasFiles !== false && isSameCopy(expected.slice(0, -databaseSuffix.length), found);
  if (expected === anyCopy || found.id === anyCopy || found.id === expected) return true;
  const [machine, birth] = expected.split('.');
  const [machineNow, birthNow] = found.id.split('.');
  // A disk may outlive its system, and operators replace directories by copies and checkouts.
  return birth !== undefined && (birth === birthNow || (machine === machineNow && found.hasFiles === true));
}

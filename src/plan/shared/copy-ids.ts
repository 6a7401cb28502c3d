// The identity of a copy of a volume, and whether the copy on a disk is the expected one (ADR 28). Pure.
// Guarantees: a copy whose identity can't be read counts as the expected one, because a false "missing" is an outage.

/** Identities by name or path. */
export type CopyIds = Record<string, string>;

/** The copy exists, and its identity is not known. */
export const anyCopy = 'any';
/** The copy is in memory, or the agent does not see it, so it never counts as missing. */
export const uncheckedCopy = 'unchecked';

/** What an agent finds under a name or at a path. */
export interface FoundCopy {
  /** For a directory of the machine: `MACHINE.BIRTH`. */
  id: string;
  /** For a directory of the machine: whether it has a file that is neither hidden nor empty. */
  hasFiles?: boolean;
}

export function isIdentified(id: string | undefined): id is string {
  return id !== undefined && id !== anyCopy;
}

/** Returns the identities as a map, because a volume may be named like a property of every object. */
export function copiesOf(record: { copies?: CopyIds } | undefined): Map<string, string> {
  return new Map(Object.entries(record?.copies ?? {}));
}

/** Returns whether an app may start on what the agent has found. */
export function isSameCopy(expected: string, found: FoundCopy | undefined): boolean {
  if (expected === uncheckedCopy) return true;
  if (!found) return false;
  if (expected === anyCopy || found.id === anyCopy || found.id === expected) return true;
  const [[machine, birth], [machineNow, birthNow]] = [expected.split('.'), found.id.split('.')];
  // A disk may outlive its system, and operators replace directories by copies and checkouts.
  return birth !== undefined && (birth === birthNow || (machine === machineNow && found.hasFiles === true));
}

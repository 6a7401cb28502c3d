// The TLS server names by which a caller's sidecar says what a connection is for.

/** Confirms that the caller sends no more calls to the instance. No data follows. */
export const leavingName = 'leaving.invalid';

/**
 * Asks for the subset of the instance. The callee sends a `Membership` as a line after each check, and the caller sends
 * nothing.
 */
export const watchingName = 'subset.invalid';

/**
 * The name of an instance's subset, after `firstSubset` if that is its first one. Only the mark: it has no subsets.
 * Empty: it is in none.
 */
export type Membership = string;

/** The subset to which the name of the service leads. */
export const firstSubset = '*';

/** Checks whether a membership is that of the named subset. `firstSubset` matches the first one, whatever its name. */
export function isInSubset(membership: Membership, subset: string): boolean {
  return subset === firstSubset ? membership.startsWith(firstSubset) : subsetIn(membership) === subset;
}

/** Returns the name of the subset; empty if there is none. */
export function subsetIn(membership: Membership): string {
  return membership.replace(firstSubset, '');
}

const partSuffix = '.part.invalid';

/** Returns the server name of a call to a subset or a slot. */
export function serverNameOfPart(part: string): string {
  return `${part}${partSuffix}`;
}

/** Returns the subset or slot that a call names; `firstSubset` if it names none. */
export function partInServerName(name: unknown): string {
  return typeof name === 'string' && name.endsWith(partSuffix) ? name.slice(0, -partSuffix.length) : firstSubset;
}

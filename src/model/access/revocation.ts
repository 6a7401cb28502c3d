// A change that takes access away, as the result of an operation names it.

/** A change that takes access away. It is in effect only when the nodes have applied it. */
export interface Revocation {
  /** Of the changed records. */
  keys: string[];
  /** The nodes that enforce it. Absent: all. */
  nodes?: string[] | undefined;
}

/** Returns one revocation for all of these results; undefined if none takes access away. */
export function joinRevocations(results: readonly { revocation?: Revocation }[]): Revocation | undefined {
  const all = results.flatMap(({ revocation }) => revocation ?? []);
  return all.length > 1 ? { keys: all.flatMap(({ keys }) => keys) } : all[0];
}

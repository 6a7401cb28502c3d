// The ranges of etcd's API: one key, all keys up to another, or all keys from one on.

export interface KeyRange {
  /** The first key. */
  from: Buffer;
  /** The first key after the range; undefined if the range has no end. */
  to: Buffer | undefined;
  /** The range is a single key. */
  isSingleKey: boolean;
}

const zero = Buffer.from([0]);
export const everything: KeyRange = { from: Buffer.alloc(0), to: undefined, isSingleKey: false };

/**
 * Converts etcd's `key` and `range_end` to a range. An empty `rangeEnd` means one key, a zero byte means no end.
 * Returns undefined if the range cannot contain a key.
 */
export function keyRange(key: Buffer, rangeEnd: Buffer): KeyRange | undefined {
  if (rangeEnd.length === 0) return { from: key, to: Buffer.concat([key, zero]), isSingleKey: true };
  if (rangeEnd.equals(zero)) return { from: key, to: undefined, isSingleKey: false };
  return key.compare(rangeEnd) < 0 ? { from: key, to: rangeEnd, isSingleKey: false } : undefined;
}

/** Returns all keys that begin with this text, which must end with a slash: the next character is the digit 0. */
export const below = (prefix: string): KeyRange => ({
  from: Buffer.from(prefix),
  to: Buffer.from(`${prefix.slice(0, -1)}0`),
  isSingleKey: false,
});

/** Returns the part of a range after a key. */
export const restAfter = (range: KeyRange, key: Buffer): KeyRange => ({ ...range, from: Buffer.concat([key, zero]) });

export function holds({ from, to }: KeyRange, key: Buffer): boolean {
  return from.compare(key) <= 0 && (to === undefined || key.compare(to) < 0);
}

/** Checks whether `outer` contains all of `inner`. */
export function covers(outer: KeyRange, inner: KeyRange): boolean {
  return (
    outer.from.compare(inner.from) <= 0 &&
    (outer.to === undefined || (inner.to !== undefined && inner.to.compare(outer.to) <= 0))
  );
}

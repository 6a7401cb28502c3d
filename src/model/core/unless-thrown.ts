// For calls whose failure only means that there is no result.

/** Returns the result of a synchronous function, or undefined if it throws. */
export function unlessThrown<T>(compute: () => T): T | undefined {
  try {
    return compute();
  } catch {
    return undefined;
  }
}

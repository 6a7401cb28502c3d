// Orders texts in the same way on every machine.

/** Compares two texts by their UTF-16 code units, whatever the locale. */
export function compareTexts(a: string, b: string): number {
  return a < b ? -1 : Number(a > b);
}

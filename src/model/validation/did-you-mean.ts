// Finds the known name that is most similar to an unknown name, for "did you mean" hints.
// Guarantees: pure and deterministic; if several names are equally similar, the first one wins.

/** Returns the most similar known name, or undefined if none is similar enough for a hint. */
export function nearest(name: string, known: Iterable<string>): string | undefined {
  if (name.length > 64) return undefined;
  const lowered = name.toLowerCase();
  let best: string | undefined;
  // A hint may differ by one edit for three characters. This is the first distance that is too large.
  let bestDistance = Math.max(1, Math.floor(name.length / 3)) + 1;
  for (const candidate of known) {
    const distance =
      normalized(candidate) === normalized(lowered) ? 0 : editDistance(lowered, candidate.toLowerCase(), bestDistance);
    if (distance < bestDistance) {
      best = candidate;
      bestDistance = distance;
    }
  }
  return best;
}

/** Drops case and separators, so that `maxSurge`, `max-surge` and `max_surge` are the same name. */
function normalized(name: string): string {
  return name.toLowerCase().replaceAll(/[-_. ]/g, '');
}

/** Counts the insertions, deletions, replacements and swaps of neighbours between two texts, up to `limit`. */
function editDistance(a: string, b: string, limit: number): number {
  if (Math.abs(a.length - b.length) >= limit) return limit;
  let rowBeforePrevious: number[] = [];
  let previousRow = Array.from({ length: b.length + 1 }, (_, at) => at);
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const replaceCost = a[i - 1] === b[j - 1] ? 0 : 1;
      let cost = Math.min(
        (previousRow[j] ?? limit) + 1,
        (row[j - 1] ?? limit) + 1,
        (previousRow[j - 1] ?? limit) + replaceCost,
      );
      if (i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1])
        cost = Math.min(cost, (rowBeforePrevious[j - 2] ?? limit) + 1);
      row.push(cost);
    }
    rowBeforePrevious = previousRow;
    previousRow = row;
  }
  return Math.min(previousRow[b.length] ?? limit, limit);
}

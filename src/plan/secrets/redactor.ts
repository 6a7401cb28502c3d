// Hides secret values in texts, with the algorithm of Aho and Corasick. Pure.
// Guarantees: a text takes time in proportion to its length, however many values there are, and however similar. Each
// character of each occurrence is hidden, even if occurrences overlap.

const root = 0;

/** The values are a trie whose nodes are numbered level by level, so the children of a node are neighbours. */
export class Redactor {
  /** By node: the last character of its prefix. */
  readonly #char: Uint16Array;
  /** By node. Its children end where those of the next node begin. */
  readonly #firstChild: Uint32Array;
  /** By node: the node of the longest proper suffix of its prefix. */
  readonly #fallback: Uint32Array;
  /** By node: the length of the longest value with which its prefix ends, or 0. */
  readonly #matchLength: Uint32Array;

  constructor(values: readonly string[]) {
    const maxNodes = values.reduce((sum, value) => sum + value.length, 1);
    this.#char = new Uint16Array(maxNodes);
    this.#firstChild = new Uint32Array(maxNodes + 1);
    this.#fallback = new Uint32Array(maxNodes);
    this.#matchLength = new Uint32Array(maxNodes);

    // The values with the prefix of a node are neighbours too: from `from` to `to`. A list for each node would cost
    // seconds for a megabyte.
    const sorted = values.toSorted();
    const from = new Uint32Array(maxNodes);
    const to = new Uint32Array(maxNodes);
    to[root] = sorted.length;

    let nodeCount = 1;
    for (let node = root, depth = 0, levelEnd = 1; node < nodeCount; node++) {
      if (node === levelEnd) {
        depth = depth + 1;
        levelEnd = nodeCount;
      }
      this.#firstChild[node] = nodeCount;
      let previous: number | undefined;
      for (let at = from[node] ?? 0; at < (to[node] ?? 0); at++) {
        const value = sorted[at] ?? '';
        if (value.length === depth) continue;
        const char = value.charCodeAt(depth);
        if (char !== previous) {
          from[nodeCount] = at;
          this.#addChild(node, nodeCount++, char, value.length === depth + 1 ? value.length : undefined);
        }
        to[nodeCount - 1] = at + 1;
        previous = char;
      }
      this.#firstChild[node + 1] = nodeCount;
    }
  }

  /** Replaces each value in the text with `***`. */
  redact(text: string): string {
    const hidden: { start: number; end: number }[] = [];
    for (let end = 1, node = root; end <= text.length; end++) {
      node = this.#next(node, text.charCodeAt(end - 1));
      let start = end - (this.#matchLength[node] ?? 0);
      if (start === end) continue;
      // Merges the earlier matches that overlap this one.
      while ((hidden.at(-1)?.end ?? 0) > start) start = Math.min(start, hidden.pop()?.start ?? start);
      hidden.push({ start, end });
    }

    const shown = hidden.map(({ start }, at) => text.slice(hidden[at - 1]?.end ?? 0, start));
    return [...shown, text.slice(hidden.at(-1)?.end ?? 0)].join('***');
  }

  #addChild(parent: number, child: number, char: number, valueLength: number | undefined): void {
    const fallback = parent === root ? root : this.#next(this.#fallback[parent] ?? root, char);
    this.#char[child] = char;
    this.#fallback[child] = fallback;
    this.#matchLength[child] = valueLength ?? this.#matchLength[fallback] ?? 0;
  }

  /** Returns the node of the longest prefix with which the text ends after one more character. */
  #next(from: number, char: number): number {
    for (let node = from; ; node = this.#fallback[node] ?? root) {
      const child = this.#childOf(node, char);
      if (child !== undefined || node === root) return child ?? root;
    }
  }

  /** Finds the child of a node for this character by binary search. */
  #childOf(node: number, char: number): number | undefined {
    let low = this.#firstChild[node] ?? 0;
    let high = this.#firstChild[node + 1] ?? 0;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const found = this.#char[middle] ?? 0;
      if (found === char) return middle;
      if (found < char) low = middle + 1;
      else high = middle;
    }
    return undefined;
  }
}

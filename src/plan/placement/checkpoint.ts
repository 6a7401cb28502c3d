// Saves what a plan changes, so that the next plan starts again from the state of the records.

/** Each part is copied as a whole before its first change, and only between `begin` and `restore`. */
export class Checkpoint {
  #saved: Map<object, () => void> | undefined;

  begin(): void {
    this.#saved = new Map();
  }

  /** Saves a part before its first change. `copy` returns a function that restores the part to its current state. */
  save(part: object, copy: () => () => void): void {
    if (this.#saved && !this.#saved.has(part)) this.#saved.set(part, copy());
  }

  restore(): void {
    for (const putBack of this.#saved?.values() ?? []) putBack();
    this.#saved = undefined;
  }
}

// Remembers a list that the rules depend on, for times when its source does not respond: the bridges, and the virtual
// addresses.
// Guarantees: it survives a restart of the agent and of the machine. A full disk changes nothing else.
import type { StateFiles } from '#platform/system/state-files.ts';

export class LastKnown<Item> {
  readonly #files: Pick<StateFiles, 'readAs' | 'write'>;
  readonly #path: string;
  readonly #required: readonly (keyof Item & string)[];
  #items: readonly Item[] | undefined;
  #saved: { items: readonly Item[]; text: string } | undefined;

  /** `required`: the fields that must be strings in each item of the saved file. */
  constructor(files: Pick<StateFiles, 'readAs' | 'write'>, path: string, required: readonly (keyof Item & string)[]) {
    this.#files = files;
    this.#path = path;
    this.#required = required;
  }

  /**
   * Returns the latest known list. If `current` is given, that is the result, and it is saved to disk; a failed write
   * is ignored. Otherwise the result is the previous list, from memory or disk, or undefined if there never was one.
   */
  async after(current: readonly Item[] | undefined): Promise<readonly Item[] | undefined> {
    this.#items = current ?? this.#items ?? (await this.#files.readAs(this.#path, (text) => this.#parse(text)));
    if (current && current !== this.#saved?.items) await this.#save(current).catch(() => undefined);
    return this.#items;
  }

  async #save(items: readonly Item[]): Promise<void> {
    const text = `${JSON.stringify(items)}\n`;
    if (text !== this.#saved?.text) await this.#files.write(this.#path, text, 0o600);
    this.#saved = { items, text };
  }

  #parse(text: string): Item[] {
    const items = JSON.parse(text) as Item[];
    if (items.every((item) => this.#required.every((field) => typeof item[field] === 'string'))) return items;
    throw new TypeError(`an entry lacks one of ${this.#required.join(', ')}`);
  }
}

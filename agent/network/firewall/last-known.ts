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

  /** `required`: the texts that each item has. */
  constructor(files: Pick<StateFiles, 'readAs' | 'write'>, path: string, required: readonly (keyof Item & string)[]) {
    this.#files = files;
    this.#path = path;
    this.#required = required;
  }

  /** Saves and returns `current`, or returns the last list if it is undefined; undefined if there never was one. */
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

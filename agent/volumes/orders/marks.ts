// The marks on this node's copies of volumes: one file for each.
// Guarantees: a mark is on the disk before `set` resolves. A damaged file counts as the mark `outdated`.
import { parseJsonObject } from '#model/core/json.ts';
import { type MarkState, markStates } from '#model/volumes/orders.ts';
import { markName } from '#plan/volumes/marks.ts';
import type { MarkViews } from '#plan/core/node/snapshot.ts';
import type { Files } from '#platform/ports.ts';

export interface Mark {
  source: string;
  state: MarkState;
  /** The order that has set it. */
  order: string;
  /** For `leaving`: the comparison has passed, so the other copy may be in use. */
  is_compared?: true;
  /** For `outdated`: its node was lost with it, so it may have writes that no other copy has. */
  is_diverged?: true;
}

export class Marks {
  readonly #files: Files;
  readonly #directory: string;
  readonly #onChange: () => void;
  /** By file name; undefined if the file is damaged. */
  readonly #marks = new Map<string, Mark | undefined>();

  constructor(files: Files, directory: string, onChange: () => void) {
    this.#files = files;
    this.#directory = directory;
    this.#onChange = onChange;
  }

  async load(): Promise<void> {
    for (const file of await this.#files.list(this.#directory)) {
      // With a suffix, it was set aside as unreadable.
      const [, name] = /^([0-9a-f]{64})(\.broken-\d+)?$/.exec(file) ?? [];
      if (name !== undefined) this.#marks.set(name, parseMark(await this.#files.read(`${this.#directory}/${name}`)));
    }
  }

  get(source: string): Mark | undefined {
    const name = markName(source);
    return this.#marks.has(name) ? (this.#marks.get(name) ?? { source, state: 'outdated', order: '' }) : undefined;
  }

  /** Checks whether this order has marked the copy, and with this state. */
  has({ order, source, state }: Mark): boolean {
    const found = this.get(source);
    return found?.order === order && found.state === state;
  }

  list(): Mark[] {
    return [...this.#marks.values()].filter((mark) => mark !== undefined);
  }

  view(): MarkViews {
    return new Map([...this.#marks].map(([name, mark]) => [name, mark ?? { state: 'outdated' }]));
  }

  async set(mark: Mark): Promise<void> {
    const name = markName(mark.source);
    await this.#files.write(`${this.#directory}/${name}`, `${JSON.stringify(mark)}\n`, 0o600);
    this.#marks.set(name, mark);
    this.#onChange();
  }

  async remove(source: string): Promise<void> {
    const name = markName(source);
    for (const file of await this.#files.list(this.#directory))
      if (file.startsWith(name)) await this.#files.remove(`${this.#directory}/${file}`);
    if (this.#marks.delete(name)) this.#onChange();
  }
}

function parseMark(text = ''): Mark | undefined {
  const mark = parseJsonObject(text) as Mark | undefined;
  return typeof mark?.source === 'string' && markStates.includes(mark.state) ? mark : undefined;
}

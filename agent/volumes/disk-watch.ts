// Notices a disk that is almost full, or to which the agent or an engine can't write, before an action fails on it.
// Guarantees: a disk that hangs delays no pass.
import { sameJson } from '#model/core/json.ts';
import { dataVolumes } from '#model/volumes/mounts.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { keepRunning } from '#platform/time/periodic.ts';
import type { AgentInterfaces } from '#agent/core/interfaces.ts';
import type { Part, PassResult } from '#agent/core/part.ts';

const everyMs = 10_000;

type DiskWatchOptions = Pick<AgentInterfaces, 'clock' | 'lowDisks' | 'unusableDisks'> & { onChange: () => void };
type DiskView = Required<Pick<NodeSnapshot, 'lowDisks' | 'unusableDisks'>>;

export class DiskWatch implements Part {
  readonly #options: DiskWatchOptions;
  readonly #closing = new AbortController();
  readonly #view: DiskView = { lowDisks: [], unusableDisks: [] };
  #assignments: NodeSnapshot['assignments'] = [];

  constructor(options: DiskWatchOptions) {
    this.#options = options;
  }

  /** Starts to poll the disks, and reports each change. */
  start(): void {
    const { lowDisks, unusableDisks } = this.#options;
    // Apart, so that a backup target on a hung file server hides no unusable disk.
    if (unusableDisks) this.#poll('unusableDisks', unusableDisks);
    if (lowDisks) this.#poll('lowDisks', () => lowDisks(this.#bindMounts()));
  }

  follow({ snapshot }: PassResult): void {
    this.#assignments = snapshot.assignments;
  }

  view(): DiskView {
    return this.#view;
  }

  close(): void {
    this.#closing.abort();
  }

  /** Returns the paths of the machine to which apps write. */
  #bindMounts(): string[] {
    const sources = this.#assignments.flatMap(({ run }) => dataVolumes(run)).map(({ source }) => source);
    return [...new Set(sources.filter((source) => source.startsWith('/')))].sort();
  }

  #poll<Field extends keyof DiskView>(field: Field, find: () => Promise<DiskView[Field]>): void {
    const { clock, onChange } = this.#options;
    const { signal } = this.#closing;
    keepRunning(clock, signal, 'disks', async () => {
      for (;;) {
        const previous = this.#view[field];
        this.#view[field] = await find();
        if (!sameJson(previous, this.#view[field])) onChange();
        await clock.sleep(everyMs, signal);
      }
    });
  }
}

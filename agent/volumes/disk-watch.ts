// Notices a disk to which the agent or an engine can't write, before an action fails on it.
// Guarantees: a disk that hangs delays no pass.
import { sameJson } from '#model/core/json.ts';
import type { UnusableDisk } from '#plan/core/node/snapshot.ts';
import { keepRunning } from '#platform/time/periodic.ts';
import type { AgentInterfaces } from '#agent/core/interfaces.ts';
import type { Part } from '#agent/core/part.ts';

const everyMs = 10_000;

type DiskWatchOptions = Pick<AgentInterfaces, 'clock' | 'unusableDisks'> & { onChange: () => void };

export class DiskWatch implements Part {
  readonly #options: DiskWatchOptions;
  readonly #closing = new AbortController();
  #unusable: readonly UnusableDisk[] = [];

  constructor(options: DiskWatchOptions) {
    this.#options = options;
  }

  /** Starts to poll for unusable disks, and reports each change. */
  start(): void {
    const { clock, onChange, unusableDisks } = this.#options;
    const { signal } = this.#closing;
    if (!unusableDisks) return;
    keepRunning(clock, signal, 'disks', async () => {
      for (;;) {
        const previous = this.#unusable;
        this.#unusable = await unusableDisks();
        if (!sameJson(previous, this.#unusable)) onChange();
        await clock.sleep(everyMs, signal);
      }
    });
  }

  unusable(): readonly UnusableDisk[] {
    return this.#unusable;
  }

  close(): void {
    this.#closing.abort();
  }
}

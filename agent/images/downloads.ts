// The progress of the pulls for which instances wait.
// Guarantees: a pull's progress changes at most every two seconds, because each report is a write that all watchers
// receive. A shorter pull has none.
import type { Clock, PullProgress } from '#platform/ports.ts';

const reportEveryMs = 2000;

export class Downloads {
  readonly #clock: Clock;
  readonly #onChange: (instance: string) => void;
  readonly #reported = new Map<string, PullProgress>();

  constructor({ clock, onChange }: { clock: Clock; onChange: (instance: string) => void }) {
    this.#clock = clock;
    this.#onChange = onChange;
  }

  /** Returns the progress by instance. */
  progress(): ReadonlyMap<string, PullProgress> {
    return new Map(this.#reported);
  }

  /** Runs the pull of an instance, and has its progress until it ends. */
  async follow<T>(instance: string, pull: (onProgress: (progress: PullProgress) => void) => Promise<T>): Promise<T> {
    let latest: PullProgress;
    let timer: { cancel(): void } | undefined;
    const report = (): void => {
      timer = undefined;
      this.#reported.set(instance, latest);
      this.#onChange(instance);
    };

    try {
      return await pull((progress) => {
        latest = progress;
        timer ??= this.#clock.after(reportEveryMs, report);
      });
    } finally {
      timer?.cancel();
      if (this.#reported.delete(instance)) this.#onChange(instance);
    }
  }
}

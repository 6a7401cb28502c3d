// Runs the tasks that the planner asks for, and keeps their results for it.
// Guarantees: a task starts once, however many plans name it. Once a plan leaves it out, it is aborted, and has no result.

/** Runs until it is done or aborted, and may report any number of results. It must not reject unless it is aborted. */
export type Task<Input, Result> = (
  input: Input,
  signal: AbortSignal,
  report: (result: Result) => void,
) => Promise<void>;

export class PlannedTasks<Input, Result> {
  /** For `ClusterMemory`. */
  readonly results = new Map<string, Result>();
  readonly #running = new Map<string, AbortController>();
  readonly #task: Task<Input, Result>;
  readonly #onChange: () => void;

  constructor(task: Task<Input, Result>, onChange: () => void) {
    this.#task = task;
    this.#onChange = onChange;
  }

  /**
   * Makes the running tasks match `all`: starts the new ones, and aborts those that it lacks and drops their results.
   */
  ask(all: ReadonlyMap<string, Input>): void {
    for (const [id, running] of this.#running) {
      if (all.has(id)) continue;
      running.abort();
      this.#running.delete(id);
      this.results.delete(id);
    }
    for (const [id, input] of all) if (!this.#running.has(id)) this.#start(id, input);
  }

  #start(id: string, input: Input): void {
    const running = new AbortController();
    this.#running.set(id, running);
    const report = (result: Result): void => {
      if (running.signal.aborted || this.results.get(id) === result) return;
      this.results.set(id, result);
      this.#onChange();
    };
    this.#task(input, running.signal, report).catch(() => undefined);
  }
}

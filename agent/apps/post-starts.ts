// Runs `run.post_start` of apps in the background: a command may take hours, and no other work waits for it.
// Guarantees: the commands of an instance run one after another, and end with its app. Their success is saved before it
// is reported, so that a restarted agent does not run them again. Interrupted commands are repeated, from the first.
import type { Engines } from '#agent/core/engines.ts';
import type { Part, PassResult } from '#agent/core/part.ts';
import { driverOf } from '#model/core/drivers.ts';
import { asPhotonError } from '#model/core/errors.ts';
import { lastOutputLine } from '#plan/apps/health/last-output.ts';
import { runKey } from '#plan/apps/health/readiness-and-crashes.ts';
import { joinableUnitOf } from '#plan/apps/instances/beside.ts';
import { duePostStart, postStartProblem } from '#plan/apps/instances/post-start.ts';
import type { PostStartResult } from '#plan/core/node/snapshot.ts';
import type { BesideResult, Unit } from '#plan/core/unit.ts';
import { contain } from '#platform/exceptions.ts';
import type { Clock, Engine, Log, UnitSpec } from '#platform/ports.ts';
import { asJson, type StateFiles } from '#platform/system/state-files.ts';

export interface PostStartsOptions {
  engines: Engines;
  files: StateFiles;
  clock: Clock;
  log: Log;
  path: string;
  /** Called when the result of an instance has changed. */
  onChange: (name: string) => void;
}

interface Attempt {
  unit: Unit;
  ended: AbortController;
  /** Why the engine could not run the current command. The agent retries it. */
  failure?: PostStartResult['failure'];
}

const retryMs = 10_000;

/** The running commands and the results, by `service/instance`. */
export class PostStarts implements Part {
  readonly #options: PostStartsOptions;
  readonly #results = new Map<string, PostStartResult>();
  readonly #attempts = new Map<string, Attempt>();
  /** One write follows the other, so that none lacks an earlier success. */
  #saving: Promise<void> = Promise.resolve();

  constructor(options: PostStartsOptions) {
    this.#options = options;
  }

  async start(): Promise<void> {
    const { files, path } = this.#options;
    const kept = (await files.readAs(path, asJson)) as Record<string, unknown> | null | undefined;
    for (const [name, unit] of Object.entries(kept ?? {}))
      if (typeof unit === 'string') this.#results.set(name, { unit });
  }

  /** Returns the result of each instance's post-start commands, or why the engine cannot run them at the moment. */
  results(): ReadonlyMap<string, PostStartResult> {
    const failing = [...this.#attempts].flatMap(([name, { failure, unit }]) =>
      failure ? [[name, { unit: unit.id, failure }] as const] : [],
    );
    return new Map([...this.#results, ...failing]);
  }

  /** Ends the commands of apps that no longer run, and starts those that are due. */
  follow({ snapshot, work }: Pick<PassResult, 'snapshot' | 'work'>): void {
    const known = new Map(work.map((instance) => [instance.name, instance]));
    for (const [name, { ended, unit }] of this.#attempts) {
      const instance = known.get(name);
      const currentUnit = instance && joinableUnitOf(instance);
      if (instance?.unit.known !== false && (!currentUnit || runKey(currentUnit) !== runKey(unit))) ended.abort();
    }
    if (snapshot.trustLevel === 'trusted')
      for (const name of this.#results.keys()) if (!known.has(name)) this.#results.delete(name);
    // Commands may have ended since the snapshot.
    const current = { ...snapshot, postStarts: this.#results };
    for (const instance of work) {
      const due = this.#attempts.has(instance.name) ? undefined : duePostStart(current, instance);
      const driver = driverOf(instance.assignment);
      const engine = driver && this.#options.engines[driver];
      if (due && engine)
        contain('post_start', undefined, () => this.#run(instance.name, engine, due.unit, due.specs))();
    }
  }

  close(): void {
    for (const { ended } of this.#attempts.values()) ended.abort();
  }

  /** Runs the post-start hooks of a unit in order until one fails, and notes the result. */
  async #run(name: string, engine: Engine, unit: Unit, specs: readonly UnitSpec[]): Promise<void> {
    const attempt: Attempt = { unit, ended: new AbortController() };
    this.#attempts.set(name, attempt);
    try {
      for (const [at, spec] of specs.entries()) {
        const result = await this.#untilRun(name, attempt, at, () => engine.runBeside?.(spec, attempt.ended.signal));
        if (!result) return;
        const failure = postStartProblem(at, result);
        if (failure) return void this.#results.set(name, { unit: unit.id, failure: { run: runKey(unit), ...failure } });
      }
      await (this.#saving = this.#saving.then(() => this.#saveSuccess(name, unit.id)));
    } finally {
      this.#attempts.delete(name);
      this.#options.onChange(name);
    }
  }

  /** Repeats `run` until the engine has run the command; undefined if the attempt has ended before. */
  async #untilRun(
    name: string,
    attempt: Attempt,
    at: number,
    run: () => Promise<BesideResult> | undefined,
  ): Promise<BesideResult | undefined> {
    const { clock, onChange } = this.#options;
    const { signal } = attempt.ended;
    while (!signal.aborted) {
      try {
        const result = await run();
        delete attempt.failure;
        return result;
      } catch (error) {
        if (signal.aborted) break;
        const problem = `could not run post_start[${at}]: ${lastOutputLine(asPhotonError(error).message)}`;
        attempt.failure = { run: runKey(attempt.unit), problem };
        onChange(name);
        await clock.sleep(retryMs, signal).catch(() => undefined);
      }
    }
    return undefined;
  }

  /** Notes and saves that the post-start hooks of a unit have succeeded. A failure to save is only logged. */
  async #saveSuccess(name: string, unit: string): Promise<void> {
    const { files, log, path } = this.#options;
    const others = [...this.#results].flatMap(([other, result]) =>
      result.failure ? [] : [[other, result.unit] as const],
    );
    try {
      await files.write(path, `${JSON.stringify(Object.fromEntries([...others, [name, unit]]))}\n`, 0o600);
    } catch (thrown) {
      log.warn(
        { err: thrown },
        'could not save the success of post_start; if the agent restarts now, it runs post_start again',
      );
    }
    this.#results.set(name, { unit });
  }
}

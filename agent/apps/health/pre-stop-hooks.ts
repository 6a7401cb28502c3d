// Calls `pre_stop` of apps in the background: a call may take minutes, and no other work waits for it.
// Guarantees: one call at a time per unit run. The result is saved before the app is stopped, so that a restarted agent
// does not call again. An interrupted call is repeated. A call that has no connection when its unit ends gets none.
import { runKey } from '#plan/apps/health/readiness-and-crashes.ts';
import type { HookCall, HookTarget } from '#plan/core/node/snapshot.ts';
import { contain } from '#platform/exceptions.ts';
import { asJson, type StateFiles } from '#platform/system/state-files.ts';
import type { Log, Prober } from '#platform/ports.ts';
import type { Part, PassResult } from '#agent/core/part.ts';

export interface HooksOptions {
  prober: Prober;
  files: StateFiles;
  log: Log;
  path: string;
  /** Called when a call has ended. */
  onChange: (name: string) => void;
}

/** The running and finished calls, by `service/instance`. */
export class Hooks implements Part {
  readonly #options: HooksOptions;
  #calls = new Map<string, HookCall>();
  readonly #running = new Set<{ name: string; run: string; ended: AbortController }>();

  constructor(options: HooksOptions) {
    this.#options = options;
  }

  /** Loads the results of the hooks that were called before the agent restarted. */
  async start(): Promise<void> {
    const { files, path } = this.#options;
    const kept = (await files.readAs(path, asJson)) as Record<string, Partial<HookCall> | null> | null | undefined;
    for (const [name, call] of Object.entries(kept ?? {})) {
      if (typeof call?.unit !== 'string') continue;
      this.#calls.set(name, {
        unit: call.unit,
        over: true,
        ...(typeof call.problem === 'string' && { problem: call.problem }),
      });
    }
  }

  calls(): ReadonlyMap<string, HookCall> {
    return new Map(this.#calls);
  }

  /**
   * Starts the pre-stop call of an instance, unless this run of its unit already got one. `onChange` reports its end.
   */
  begin(name: string, unit: string, target: HookTarget): void {
    if (this.#calls.get(name)?.unit === unit) return;
    const call: HookCall = { unit, over: false };
    this.#calls.set(name, call);
    const forget = (): void => {
      this.#calls.delete(name);
      this.#options.onChange(name);
    };
    contain('pre_stop', { destroy: forget }, () => this.#call(name, call, target))();
  }

  /** Ends the calls to units that no longer run, and forgets those of instances of which nothing is left. */
  follow({ work }: Pick<PassResult, 'work'>): void {
    const units = new Map(work.map(({ name, unit }) => [name, unit]));
    for (const { ended, name, run } of this.#running) {
      const unit = units.get(name);
      const mayRun = unit && (!unit.known || (unit.value?.state === 'running' && runKey(unit.value) === run));
      if (!mayRun) ended.abort();
    }
    for (const [name, call] of this.#calls) if (call.over && !units.has(name)) this.#calls.delete(name);
  }

  /** Calls the pre-stop hook of an instance, and saves that the call is over, whether it succeeded or not. */
  async #call(name: string, call: HookCall, target: HookTarget): Promise<void> {
    const { prober, log, onChange } = this.#options;
    const running = { name, run: call.unit, ended: new AbortController() };
    this.#running.add(running);
    const answer = await prober.call(target, running.ended.signal).finally(() => this.#running.delete(running));
    if (this.#calls.get(name) !== call) return;
    const what = `POST ${target.path} on ${target.addr}:${target.port}`;
    if (answer.ok)
      log.info({ instance: name, status: answer.status }, `${what} succeeded; the agent stops the app now`);
    else log.warn({ instance: name, problem: answer.reason }, `${what} failed; the agent stops the app anyway`);
    const over: HookCall = {
      unit: call.unit,
      over: true,
      ...(!answer.ok && { problem: `POST ${target.path}: ${answer.reason}` }),
    };
    await this.#saveFinished(new Map([...this.#calls, [name, over]]));
    this.#calls.set(name, over);
    onChange(name);
  }

  /** Saves the calls that are over. A failure is only logged. */
  async #saveFinished(calls: ReadonlyMap<string, HookCall>): Promise<void> {
    const { files, path, log } = this.#options;
    const over = [...calls]
      .filter(([, call]) => call.over)
      .map(([name, { unit, problem }]) => [name, { unit, problem }] as const);
    try {
      await files.write(path, `${JSON.stringify(Object.fromEntries(over))}\n`, 0o600);
    } catch (thrown) {
      // A full disk must not delay the stop. Only an agent that restarts now would call again.
      log.warn(
        { err: thrown },
        'could not save the result of pre_stop; if the agent restarts now, it calls pre_stop again',
      );
    }
  }
}

// Counts the open connections of draining instances: neither a sidecar nor the kernel reports that they have ended.
// Guarantees: no pass waits for a count. A pass starts only if the last connection has ended, or if that is no longer
// known.
import { countAgainInMs } from '#plan/apps/instances/next-step.ts';
import { isEnding, type LocalInstance } from '#plan/core/node/local-instance.ts';
import { needsMesh } from '#plan/network/addresses/service-addresses.ts';
import type { Assignment } from '#model/core/generated.ts';
import { contain } from '#platform/exceptions.ts';
import type { Clock, Timer } from '#platform/ports.ts';
import type { Part, PassResult } from '#agent/core/part.ts';
import type { LocalCalls } from '#agent/network/firewall/local-calls.ts';

export interface DrainsOptions {
  clock: Clock;
  /** Counts the connections that pass the sidecar; undefined if it does not respond. */
  inSidecar: (assignment: Assignment) => Promise<number | undefined>;
  localCalls: Pick<LocalCalls, 'counter'>;
  onChange: (name: string) => void;
}

/** Asks between the passes, each of which would also observe the whole machine. */
export class Drains implements Part {
  readonly #options: DrainsOptions;
  /** Has a key for each instance that ends. */
  #counts = new Map<string, number | undefined>();
  #pass: Pick<PassResult, 'snapshot' | 'work'> | undefined;
  #next: { timer: Timer; atMs: number } | undefined;
  #isCounting = false;

  constructor(options: DrainsOptions) {
    this.#options = options;
  }

  /**
   * Returns the instance with `memory.inbound` set to the last count of its open connections; unset if that is unknown.
   */
  withCount(work: LocalInstance): LocalInstance {
    const inbound = this.#counts.get(work.name);
    if (inbound === work.memory.inbound) return work;
    const { inbound: _previous, ...memory } = work.memory;
    return { ...work, memory: inbound === undefined ? memory : { ...memory, inbound } };
  }

  follow(pass: Pick<PassResult, 'snapshot' | 'work'>): void {
    this.#pass = pass;
    this.#counts = new Map(pass.work.filter(isEnding).map(({ name }) => [name, this.#counts.get(name)]));
    this.#schedule();
  }

  close(): void {
    this.#pass = undefined;
    this.#next?.timer.cancel();
  }

  /** Lists the instances whose connections must be counted, each with the pause before that. */
  #draining(): { work: LocalInstance; pauseMs: number }[] {
    const pass = this.#pass;
    const nowMs = this.#options.clock.monotonic();
    return (pass?.work ?? []).flatMap((work) => {
      const pauseMs = countAgainInMs(work, nowMs);
      return pass && pauseMs !== undefined && needsMesh(pass.snapshot, work.assignment) ? { work, pauseMs } : [];
    });
  }

  /** Schedules the next count of connections, unless one is running or due sooner. */
  #schedule(): void {
    const { clock } = this.#options;
    const pauseMs = Math.min(...this.#draining().map((drain) => drain.pauseMs));
    const atMs = clock.monotonic() + pauseMs;
    if (this.#isCounting || atMs >= (this.#next?.atMs ?? Infinity)) return;
    this.#next?.timer.cancel();
    this.#next = {
      atMs,
      timer: clock.after(
        pauseMs,
        contain('probe', undefined, () => this.#count()),
      ),
    };
  }

  /** Counts the open connections of each draining instance, and reports when a count reaches or leaves zero. */
  async #count(): Promise<void> {
    const { inSidecar, localCalls, onChange } = this.#options;
    const countInKernel = this.#pass && localCalls.counter(this.#pass.snapshot);
    this.#next = undefined;
    this.#isCounting = true;
    const counted = this.#draining().map(async ({ work }) => {
      const { assignment, name } = work;
      const viaSidecar = await inSidecar(assignment);
      // A look at the kernel starts a process, and matters only for the last connections.
      // Calls from this node may bypass the sidecar.
      const count = viaSidecar === 0 ? await countInKernel?.(work) : viaSidecar;
      if (!this.#counts.has(name)) return;
      if ((count === 0) !== (this.#counts.get(name) === 0)) onChange(name);
      this.#counts.set(name, count);
    });
    await Promise.all(counted).finally(() => {
      this.#isCounting = false;
      this.#schedule();
    });
  }
}

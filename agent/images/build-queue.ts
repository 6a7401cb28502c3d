// The queue of all builds of a node.
// Guarantees: one build at a time, for a limited time, on a bridge that has its firewall rules.
import { PhotonError } from '#model/core/errors.ts';
import { buildLimits } from '#plan/images/build-container.ts';
import type { BuildsService } from '#plan/network/addresses/service-addresses.ts';
import type { Clock } from '#platform/ports.ts';
import type { OrderTools } from '#agent/volumes/orders/handler.ts';

/** A build that waits. */
export interface Turn extends Pick<OrderTools, 'buildNetwork'> {
  stack: string | undefined;
  /** The owner of its bridge. */
  service: BuildsService;
  signal: AbortSignal;
  /** Gets a line for each build before it. */
  show: (line: string) => void;
}

const pollMs = 200;

export class BuildQueue {
  readonly #clock: Clock;
  readonly #waiting = new Set<Turn>();
  /** The number of the last build of each stack. */
  readonly #turns = new Map<string | undefined, number>();
  /** The number of the last build. */
  #turn = 0;
  #isBusy = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Waits until it is this build's turn, and calls `build` with the name of its bridge. Throws its error,
   * `process_failed` at the time limit, and `engine_failed`.
   */
  async run<R>(turn: Turn, build: (network: string, signal: AbortSignal) => Promise<R>): Promise<R> {
    await this.#wait(turn);
    const late = new AbortController();
    const timer = this.#clock.after(buildLimits.minutes * 60_000, () => late.abort());
    const signal = AbortSignal.any([turn.signal, late.signal]);
    try {
      return await build(await this.#network(turn, signal), signal);
    } catch (thrown) {
      throw late.signal.aborted
        ? new PhotonError('process_failed', `timed out after ${buildLimits.minutes} minutes`)
        : thrown;
    } finally {
      timer.cancel();
      this.#isBusy = false;
    }
  }

  /**
   * Waits until no build runs. The stack that has not built for the longest time is next, so that many builds of one
   * delay others once.
   */
  async #wait(turn: Turn): Promise<void> {
    const lastTurn = ({ stack }: Turn): number => this.#turns.get(stack) ?? 0;
    const isNext = (): boolean => [...this.#waiting].sort((a, b) => lastTurn(a) - lastTurn(b))[0] === turn;
    this.#waiting.add(turn);
    try {
      // Each turn changes the report, because the controller counts a build as failed if its report stays the same.
      let shown = 0;
      let count = 0;
      while (this.#isBusy || !isNext()) {
        if (this.#isBusy && shown !== this.#turn) {
          shown = this.#turn;
          turn.show(`waits for other builds (${++count} so far)`);
        }
        await this.#clock.sleep(pollMs, turn.signal);
      }
    } finally {
      this.#waiting.delete(turn);
    }
    this.#isBusy = true;
    this.#turns.set(turn.stack, ++this.#turn);
  }

  async #network({ buildNetwork, service }: Turn, signal: AbortSignal): Promise<string> {
    for (;;) {
      const found = buildNetwork(service);
      if (found && 'name' in found) return found.name;
      if (found) throw new PhotonError('engine_failed', found.problem);
      await this.#clock.sleep(pollMs, signal);
    }
  }
}

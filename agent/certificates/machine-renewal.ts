// Lets a machine with the CA renew the certificates of its store and its operators, and follow a new address, by a
// command of photoncloud-ctl.
// Guarantees: the command runs at the agent's start, after each jump of the clock or change of the address, and every
// few hours. It never runs twice at once, and is retried until it succeeds.
import { asPhotonError } from '#model/core/errors.ts';
import { afterFailure, type Backoff, crashBackoff } from '#plan/core/backoff.ts';
import type { BasePorts, Timer } from '#platform/ports.ts';
import { repeat } from '#platform/time/periodic.ts';
import type { Part } from '#agent/core/part.ts';

const checkMs = 5000;
const everyMs = 6 * 3_600_000;
/** Certificates are backdated by more than this. */
const jumpMs = 60_000;

export interface MachineRenewalOptions extends BasePorts {
  /** Runs the command, and returns what it has printed. Returns nothing on a machine without the CA. */
  renew: (signal: AbortSignal) => Promise<string>;
  /** Returns a text that changes with the address of this machine. Never rejects. */
  readAddress: () => Promise<string>;
}

/** When a run began, by both clocks, and at which address. */
interface RunStart {
  nowMs: number;
  monotonicMs: number;
  address: string;
}

export class MachineRenewal implements Part {
  readonly #options: MachineRenewalOptions;
  readonly #closed = new AbortController();
  #timer: Timer | undefined;
  #running: Promise<void> | undefined;
  #last: RunStart | undefined;
  #backoff: Backoff | undefined;

  constructor(options: MachineRenewalOptions) {
    this.#options = options;
  }

  start(): void {
    this.#timer = repeat(this.#options.clock, checkMs, 'machine_renewal', () => this.#runIfDue());
    this.#runIfDue();
  }

  async close(): Promise<void> {
    this.#timer?.cancel();
    this.#closed.abort();
    await this.#running;
  }

  #runIfDue(): void {
    this.#running ??= this.#options
      .readAddress()
      .then((address) => (this.#isDue(address) ? this.#run(address) : undefined))
      .finally(() => (this.#running = undefined));
  }

  #isDue(address: string): boolean {
    const { clock } = this.#options;
    if (this.#last?.address !== address) return true;

    const elapsedMs = clock.monotonic() - this.#last.monotonicMs;
    const hasJumped = Math.abs(clock.now() - this.#last.nowMs - elapsedMs) > jumpMs;
    if (hasJumped) return true;
    return this.#backoff ? clock.monotonic() >= this.#backoff.retryAt : elapsedMs >= everyMs;
  }

  async #run(address: string): Promise<void> {
    const { clock, log, random, renew } = this.#options;
    this.#last = { nowMs: clock.now(), monotonicMs: clock.monotonic(), address };
    try {
      const output = await renew(this.#closed.signal);
      for (const line of output.split('\n')) if (line !== '') log.info({}, line);
      this.#backoff = undefined;
    } catch (thrown) {
      if (this.#closed.signal.aborted) return;
      log.warn(
        { err: asPhotonError(thrown) },
        "could not renew the certificates of this machine's store and operators, or follow its address; retrying",
      );
      this.#backoff = afterFailure(crashBackoff, this.#backoff, clock.monotonic(), random.next());
    }
  }
}

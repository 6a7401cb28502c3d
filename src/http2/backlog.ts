// The bytes that wait to be sent, over all connections that share this backlog.
// Guarantees: over the limit one connection ends: the one with the largest product of waiting bytes and time without
// progress.
import type { Clock } from '#platform/ports.ts';

interface Holder {
  /** Waiting bytes of all its streams, plus what the connection keeps for them. */
  readonly keptBytes: number;
  /** Monotonic ms of the last byte that the reader accepted. */
  readonly movedAt: number;
  tooSlow(): void;
}

/** Share of the largest holder's bytes: a holder below it is never ended. */
const minShareToBlame = 0.25;
/** Shares of the limit. */
const highShare = 0.25;
const fullShare = 0.5;

export class Backlog {
  readonly #maxBytes: number;
  readonly #clock: Clock;
  readonly #whole: Backlog | undefined;
  readonly #holders = new Set<Holder>();
  #bytes = 0;

  /** `whole`: a backlog of which this one is a part. */
  constructor(maxBytes: number, clock: Clock, whole?: Backlog) {
    this.#maxBytes = maxBytes;
    this.#clock = clock;
    this.#whole = whole;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Time to accept no more data for those that have not read the previous. */
  get isHigh(): boolean {
    return this.#bytes > this.#maxBytes * highShare;
  }

  /** Time to accept no more requests. */
  get isFull(): boolean {
    return this.#bytes > this.#maxBytes * fullShare;
  }

  /** Adds to the bytes that a holder keeps; `bytes` may be negative. Above the limit, it ends the worst holder. */
  change(holder: Holder, bytes: number): void {
    this.#bytes += bytes;
    if (holder.keptBytes === 0) this.#holders.delete(holder);
    else this.#holders.add(holder);
    if (bytes > 0 && this.#bytes > this.#maxBytes) this.#endWorst(holder);
    this.#whole?.change(holder, bytes);
  }

  /** Ends the holder that has kept the most bytes for the longest time. */
  #endWorst(latest: Holder): void {
    const maxKeptBytes = Math.max(latest.keptBytes, ...[...this.#holders].map(({ keptBytes }) => keptBytes));
    const now = this.#clock.monotonic();
    const burden = ({ keptBytes, movedAt }: Holder): number => keptBytes * (now - movedAt);
    let worst: Holder | undefined;
    for (const holder of this.#holders) {
      // A holder with few bytes is not the cause, however long it has been idle.
      if (holder.keptBytes < maxKeptBytes * minShareToBlame) continue;
      if (!worst || burden(holder) > burden(worst)) worst = holder;
    }
    worst?.tooSlow();
  }
}

// Finds the open connections that have sent data, and then received none.
// Guarantees: it reads only their counters, and so adds no work for their data. A connection is named once for what it
// has sent.
import type { Socket } from 'node:net';
import type { Clock, Timer } from '#platform/ports.ts';
import { repeat } from '#platform/time/periodic.ts';

export type Counted = Pick<Socket, 'bytesRead' | 'bytesWritten'>;

export interface UnansweredOptions<T> {
  open: ReadonlyMap<Counted, T>;
  onUnanswered: (connections: T[]) => void;
  clock: Clock;
}

const everyMs = 5000;

export class UnansweredConnections<T> {
  readonly #options: UnansweredOptions<T>;
  /** `bytesRead` as of the last check, and `bytesWritten` as of the last time that the connection was named. */
  readonly #counts = new WeakMap<Counted, Counted>();
  #timer: Timer | undefined;

  constructor(options: UnansweredOptions<T>) {
    this.#options = options;
  }

  /**
   * Starts the regular checks for unanswered connections, which end with the last connection. Call it when a connection
   * has opened.
   */
  watch(): void {
    this.#timer ??= repeat(this.#options.clock, everyMs, 'unanswered connections', () => this.#check());
  }

  close(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Reports the connections that have sent bytes and received none since the last check. */
  #check(): void {
    const { onUnanswered, open } = this.#options;
    if (open.size === 0) return this.close();

    const unanswered: T[] = [];
    for (const [stream, connection] of open) {
      const { bytesRead, bytesWritten } = stream;
      const last = this.#counts.get(stream) ?? { bytesRead: -1, bytesWritten: 0 };
      const isUnanswered = bytesRead === last.bytesRead && bytesWritten > last.bytesWritten;
      if (isUnanswered) unanswered.push(connection);
      this.#counts.set(stream, { bytesRead, bytesWritten: isUnanswered ? bytesWritten : last.bytesWritten });
    }
    onUnanswered(unanswered);
  }
}

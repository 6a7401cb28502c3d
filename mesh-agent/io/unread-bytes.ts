// The bytes that wait in a connection because a peer does not read them, as a part of its client's backlog.
// Guarantees: counts at once what exceeds the buffer of a stream; a connection that must make room is destroyed.
import type { Duplex } from 'node:stream';
import type { Clock } from '#platform/ports.ts';
import type { Backlog } from '#http2/backlog.ts';

export class UnreadBytes {
  readonly #backlog: Backlog;
  readonly #clock: Clock;
  readonly #owner: { destroy(error: Error): unknown };
  keptBytes = 0;
  movedAt: number;

  constructor(backlog: Backlog, clock: Clock, owner: { destroy(error: Error): unknown }) {
    this.#backlog = backlog;
    this.#clock = clock;
    this.#owner = owner;
    this.movedAt = clock.monotonic();
  }

  /**
   * Updates the client's backlog with the bytes that wait in the write buffers of these streams; without streams, this
   * connection's count becomes 0. Call after backpressure begins or ends, and last in an event, as a full backlog may
   * destroy the connection.
   */
  count(...streams: readonly Duplex[]): void {
    const bytes = streams.reduce((sum, { destroyed, writableLength }) => sum + (destroyed ? 0 : writableLength), 0);
    const change = bytes - this.keptBytes;
    if (change === 0) return;
    if (change < 0) this.movedAt = this.#clock.monotonic();
    this.keptBytes = bytes;
    this.#backlog.change(this, change);
  }

  tooSlow(): void {
    this.#owner.destroy(new Error('the peer reads too slowly'));
  }
}

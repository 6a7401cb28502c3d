// A response that is written in parts.
// Guarantees: closes the connection of a client that stops reading. Is never silent for so long that a proxy would
// close it.
import type { FastifyReply } from 'fastify';
import type { Clock, Timer } from '#platform/ports.ts';

const keepAliveMs = 15_000;
const stallMs = 60_000;

export interface StreamFormat {
  type: string;
  /** A text that clients ignore. */
  keepAlive: string;
}

/**
 * Sends the status 200 with its first text, so that an early error keeps its own status. The caller must call `end`.
 */
export class ResponseStream {
  readonly #reply: FastifyReply;
  readonly #format: StreamFormat;
  readonly #clock: Clock;
  #keepAlive: Timer;
  #isClosed: boolean;
  #hasBegun = false;

  constructor(reply: FastifyReply, format: StreamFormat, clock: Clock) {
    this.#reply = reply;
    this.#format = format;
    this.#clock = clock;
    this.#isClosed = reply.raw.destroyed;
    this.#keepAlive = this.#armKeepAlive();
    reply.raw.once('close', () => {
      this.#isClosed = true;
      this.#keepAlive.cancel();
    });
  }

  get hasBegun(): boolean {
    return this.#hasBegun;
  }

  /** Returns the number of bytes that the client has not read yet. */
  get backlog(): number {
    return this.#reply.raw.writableLength;
  }

  /** Writes without waiting. Returns false if the caller should wait with `drained`. */
  write(text: string): boolean {
    const { raw } = this.#reply;
    if (this.#isClosed) return true;
    if (!this.#hasBegun) {
      this.#hasBegun = true;
      this.#reply.type(this.#format.type).hijack();
      raw.writeHead(200, this.#reply.getHeaders() as Record<string, string>);
    }
    return raw.write(text);
  }

  /** Resolves when the client has caught up, or the connection has closed. */
  drained(): Promise<void> {
    const { raw } = this.#reply;
    return new Promise((resolve) => {
      const stalled = this.#clock.after(stallMs, () => raw.destroy());
      const done = (): void => {
        stalled.cancel();
        raw.off('drain', done).off('close', done);
        resolve();
      };
      raw.on('drain', done).on('close', done);
    });
  }

  /** Ends the response. If nothing was written, the response is left to the caller. */
  end(): void {
    this.#keepAlive.cancel();
    if (this.#hasBegun) this.#reply.raw.end();
    this.#isClosed = true;
  }

  #armKeepAlive(): Timer {
    return this.#clock.after(keepAliveMs, () => {
      if (this.#isClosed) return;
      this.write(this.#format.keepAlive);
      this.#keepAlive = this.#armKeepAlive();
    });
  }
}

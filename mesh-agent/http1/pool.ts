// Idle HTTP/1 connections to one endpoint, kept for the next request.
// Guarantees: returns only connected streams, with a verified peer if TLS is used; after `retire`, idle connections
// close at once and busy ones after their request.
import type { Socket } from 'node:net';
import { contain } from '#platform/exceptions.ts';
import type { Clock, Timer } from '#platform/ports.ts';
import type { Limits } from '#mesh-agent/io/limits.ts';
import { Upstream } from './upstream.ts';

export interface PoolOptions {
  connect: () => Promise<Socket>;
  /** Closes idle connections after this time, which must be below the upstream's own limit. */
  idleMs: number;
  clock: Clock;
  limits: Limits;
}

const maxIdle = 256;

export class Pool {
  readonly #options: PoolOptions;
  /** The most recently used is last. */
  readonly #idle: Upstream[] = [];
  #sweep: Timer | undefined;
  #retired = false;

  constructor(options: PoolOptions) {
    this.#options = options;
  }

  /**
   * Takes the most recently used idle connection, if any, and closes broken or expired ones on the way. It checks the
   * age itself, as the pool's timer may be late on a busy machine while the upstream's is not.
   */
  take(): Upstream | undefined {
    const expiryCutoff = this.#options.clock.monotonic() - this.#options.idleMs;
    for (;;) {
      const found = this.#idle.at(-1);
      const isGood = found === undefined || (found.isUsable && found.idleSince > expiryCutoff);
      this.#idle.pop();
      if (isGood) return found;
      found.stream.destroy();
    }
  }

  /** Opens a new connection. Throws the errors of connecting. */
  async connect(): Promise<Upstream> {
    const socket = await this.#options.connect();
    try {
      return new Upstream(socket, this.#options.limits, this.#options.clock);
    } catch (thrown) {
      socket.destroy();
      throw thrown;
    }
  }

  /**
   * Returns a connection to the pool after its request. Closes it instead if it is broken, or the pool is full or
   * retired.
   */
  put(upstream: Upstream): void {
    upstream.release();
    if (this.#retired || !upstream.isUsable || this.#idle.length >= maxIdle) {
      upstream.stream.destroy();
      return;
    }
    upstream.idleSince = this.#options.clock.monotonic();
    this.#idle.push(upstream);
    this.#sweep ??= this.#options.clock.after(this.#options.idleMs, this.#closeExpired);
  }

  /** Closes idle connections, after a broken one or when the endpoint is no longer used. */
  dropIdle(): void {
    for (const upstream of this.#idle.splice(0)) upstream.stream.destroy();
    this.#sweep?.cancel();
    this.#sweep = undefined;
  }

  retire(): void {
    this.#retired = true;
    this.dropIdle();
  }

  destroy(): void {
    this.dropIdle();
  }

  /** Closes the connections that have been idle for `idleMs`, and sets the timer for the next one to expire. */
  #closeExpired = contain('http1_pool', this, (): void => {
    const { clock, idleMs } = this.#options;
    const expiryCutoff = clock.monotonic() - idleMs;
    while (this.#idle[0] && this.#idle[0].idleSince <= expiryCutoff) this.#idle.shift()?.stream.destroy();
    const [oldest] = this.#idle;
    this.#sweep = oldest && clock.after(Math.max(1, oldest.idleSince - expiryCutoff), this.#closeExpired);
  });
}

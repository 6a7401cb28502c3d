// Connects two byte streams.
// Guarantees: bytes pass unchanged and in order, with backpressure; an end on one side becomes an end on the other,
// while the opposite direction continues; an error or a destroyed side resets the other, so that truncated data never
// looks complete; after a clean end, the other side has time to read the rest; an idle pair is destroyed. Both streams
// are always destroyed in the end.
// Callers must: create both streams with allowHalfOpen.
import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { contain } from '#platform/exceptions.ts';
import type { Clock, Timer } from '#platform/ports.ts';
import type { Goaway } from './goaway.ts';
import type { Backlog } from '#http2/backlog.ts';
import { freeable, freeAfterWrite } from './read-memory.ts';
import { UnreadBytes } from './unread-bytes.ts';

export interface IdleLimits {
  /** No traffic while both directions are open. */
  idleMs: number;
  /** No traffic after one side has ended. */
  halfClosedIdleMs: number;
}

export interface SpliceOptions extends IdleLimits {
  /** Of the client that opened the first stream. */
  backlog: Backlog;
  clock: Clock;
  /** Present if the second stream may be an HTTP/2 server. */
  goaway?: Goaway;
}

export interface Spliced {
  /** `reset`: ended by an error or from outside. */
  end: 'done' | 'idle' | 'reset';
  /** Bytes from the first to the second stream, and back. */
  forth: number;
  back: number;
}

const carriers = new WeakMap<Duplex, Socket>();

/** Records the TCP connection below a TLS stream, for `resetStream`. */
export function noteCarrier(stream: Duplex, carrier: Socket): void {
  carriers.set(stream, carrier);
}

/**
 * Ends a connection so that its peer sees a failure instead of a clean end, unless all data and the end were already
 * sent.
 */
export function resetStream(stream: Duplex): void {
  const carrier = carriers.get(stream);
  if (!carrier) {
    if (stream instanceof Socket) cutOff(stream, stream);
    else stream.destroy();
    return;
  }
  stream.pause();
  // Not during a TLS callback: Node crashes if the connection disappears during an OpenSSL call.
  setImmediate(
    contain('connection', { destroy: () => carrier.destroy() }, () => {
      cutOff(carrier, stream);
      stream.destroy();
    }),
  );
}

/**
 * Resets a connection, except while it sends the end: Node would fail with `reset EINVAL`, and never close the
 * descriptor.
 */
function cutOff(connection: Socket, { writableEnded, writableFinished, writableLength }: Duplex): void {
  const isEnding = writableEnded && !writableFinished && writableLength === 0;
  if (connection.destroyed || connection.connecting || isEnding) connection.destroy();
  else connection.resetAndDestroy();
}

/** A pair of connected streams. */
export interface Joined {
  /** Time without traffic, ms; 0 while bytes wait to be sent, or after one side has ended. */
  readonly quietMs: number;
  /** The first stream sent the last bytes, so it may wait for an answer. */
  readonly isAwaited: boolean;
  /**
   * Ends both streams cleanly. Later bytes of either side are dropped, so no new request begins. Does nothing while
   * bytes wait to be sent. Over HTTP/2 it sends GOAWAY instead.
   */
  leave(): void;
  /** Over HTTP/2, makes the client close the connection after its open requests. */
  sendGoaway(): void;
  /** Resets both streams. */
  destroy(): void;
}

/** Forwards bytes between two connections in both directions. Resolves when both sides are destroyed. */
export function splice(
  a: Duplex,
  b: Duplex,
  options: SpliceOptions,
  onJoined?: (joined: Joined) => void,
): Promise<Spliced> {
  return new Promise((resolve) => {
    const destroy = (): void => {
      for (const stream of [a, b]) resetStream(stream);
      resolve({ end: 'reset', forth: 0, back: 0 });
    };
    const join = (): void => {
      const pair = new Splice(a, b, options, resolve);
      onJoined?.(pair);
      pair.start();
    };
    contain(what, { destroy }, join)();
  });
}

const lingerMs = 1000;
const what = 'spliced_connection';

class Splice implements Joined {
  readonly #a: Duplex;
  readonly #b: Duplex;
  readonly #options: SpliceOptions;
  readonly #clock: Clock;
  readonly #resolve: (spliced: Spliced) => void;
  readonly #unread: UnreadBytes;
  readonly #bytes = { forth: 0, back: 0 };
  #movedAt: number;
  #ended = new Set<Duplex>();
  #finished = false;
  #lingering = false;
  #timer: Timer | undefined;
  isAwaited = false;

  constructor(a: Duplex, b: Duplex, options: SpliceOptions, resolve: (spliced: Spliced) => void) {
    this.#a = a;
    this.#b = b;
    this.#options = options;
    this.#clock = options.clock;
    this.#resolve = resolve;
    this.#movedAt = options.clock.monotonic();
    this.#unread = new UnreadBytes(options.backlog, options.clock, this);
  }

  start(): void {
    this.#join(this.#a, this.#b, 'forth');
    this.#join(this.#b, this.#a, 'back');
    this.#watch(this.#options.idleMs);
    if (this.#a.destroyed || this.#b.destroyed) this.#finish('reset');
  }

  get quietMs(): number {
    const isEnding = this.#finished || this.#lingering || this.#ended.size > 0;
    return isEnding || this.#a.writableLength + this.#b.writableLength > 0
      ? 0
      : this.#clock.monotonic() - this.#movedAt;
  }

  /** Ends the connection gracefully: with GOAWAY for HTTP/2, otherwise by ending both sides if it is quiet. */
  leave(): void {
    if (this.#options.goaway?.isHttp2) return this.sendGoaway();
    if (this.quietMs === 0) return;
    this.#lingering = true;
    this.#timer?.cancel();
    const end = (): void => {
      this.#b.end();
      this.#a.end();
      this.#linger(this.#a);
    };
    contain(what, this, end)();
  }

  sendGoaway(): void {
    const frame = this.#options.goaway?.begin();
    if (frame && this.#a.writable) this.#a.write(frame);
  }

  destroy(): void {
    this.#finish('reset');
  }

  /** Forwards the bytes and the end of one direction of a connection, with backpressure. */
  #join(from: Duplex, to: Duplex, direction: 'forth' | 'back'): void {
    const goaway = direction === 'back' ? this.#options.goaway : undefined;
    const pass = (chunk: Buffer): void => {
      if (this.#finished) return;
      this.#movedAt = this.#clock.monotonic();
      this.isAwaited = direction === 'forth';
      // The receiver closed after it had received everything.
      if (!to.writable) return;
      this.#bytes[direction] += chunk.length;
      const written = from instanceof Socket && freeable(chunk) ? freeAfterWrite(to, [chunk]) : undefined;
      if (to.write(goaway ? goaway.pass(chunk) : chunk, written)) return;
      from.pause();
      this.#unread.count(this.#a, this.#b);
    };
    const goOn = (): void => {
      this.#movedAt = this.#clock.monotonic();
      from.resume();
      if (!this.#finished) this.#unread.count(this.#a, this.#b);
    };
    const end = (): void => {
      this.#movedAt = this.#clock.monotonic();
      this.#ended.add(from);
      // A disconnected peer may already have closed the other side.
      if (to.writable) to.end(contain(what, this, () => this.#settle()));
      else this.#settle();
    };
    const gone = contain(what, this, () => this.#gone(from, to));
    from.on('data', contain(what, this, pass));
    to.on('drain', contain(what, this, goOn));
    // It may have ended while the other side was connecting.
    if (from.readableEnded) end();
    else from.on('end', contain(what, this, end));
    from.on('error', gone);
    from.on('close', gone);
    // Bytes that were read for detection and put back are waiting.
    from.resume();
  }

  /**
   * Handles a closed stream. One that ended before it closed was not cut off: its last bytes are still on their way.
   */
  #gone(from: Duplex, to: Duplex): void {
    if (this.#finished || this.#lingering) return;
    if (!this.#ended.has(from) || to.destroyed) return this.#finish(this.#complete() ? 'done' : 'reset');
    this.#lingering = true;
    to.resume();
    to.once(
      'end',
      contain(what, this, () => this.#finish('done')),
    );
    this.#timer?.cancel();
    this.#linger(to);
  }

  /**
   * Reads on until everything is sent, and a while longer: closing with unread bytes resets the connection and loses
   * sent data.
   */
  #linger(to: Duplex): void {
    const look = (): void => {
      if (
        to.writableFinished ||
        to.destroyed ||
        this.#clock.monotonic() - this.#movedAt > this.#options.halfClosedIdleMs
      )
        this.#finish('done');
      else this.#linger(to);
    };
    this.#timer = this.#clock.after(lingerMs, contain(what, this, look));
  }

  /** Checks whether both directions have ended, and everything is sent. */
  #complete(): boolean {
    return this.#ended.size === 2 && this.#a.writableFinished && this.#b.writableFinished;
  }

  #settle(): void {
    if (this.#complete()) this.#finish('done');
  }

  #watch(delayMs: number): void {
    const look = (): void => {
      const limitMs = this.#ended.size > 0 ? this.#options.halfClosedIdleMs : this.#options.idleMs;
      const leftMs = limitMs - (this.#clock.monotonic() - this.#movedAt);
      if (leftMs <= 0) this.#finish('idle');
      else this.#watch(leftMs);
    };
    this.#timer = this.#clock.after(Math.min(delayMs, this.#options.halfClosedIdleMs), contain(what, this, look));
  }

  /** Closes both streams, with a reset unless they ended normally, and reports the bytes copied. */
  #finish(end: Spliced['end']): void {
    if (this.#finished) return;
    this.#timer?.cancel();
    for (const stream of [this.#a, this.#b]) {
      // Ignore late errors of a stream that is being destroyed.
      stream.on('error', () => undefined);
      if (end === 'done') stream.destroy();
      else resetStream(stream);
    }
    this.#unread.count();
    // Set last: an exception in the calls above leads here again.
    this.#finished = true;
    this.#resolve({ end, ...this.#bytes });
  }
}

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
 * Resets a TCP connection, or only destroys it if it is closed, still connecting, or sending its FIN: then Node would
 * fail with `reset EINVAL`, and never close the descriptor. The second argument is the stream that writes to it: the
 * socket itself, or TLS on top of it.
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
  #lastActivityMs: number;
  #endedStreams = new Set<Duplex>();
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
    this.#lastActivityMs = options.clock.monotonic();
    this.#unread = new UnreadBytes(options.backlog, options.clock, this);
  }

  start(): void {
    this.#pipe(this.#a, this.#b, 'forth');
    this.#pipe(this.#b, this.#a, 'back');
    this.#scheduleIdleCheck(this.#options.idleMs);
    if (this.#a.destroyed || this.#b.destroyed) this.#finish('reset');
  }

  /** Returns the time without traffic, in ms; 0 while bytes wait to be sent, or once the connection is ending. */
  get quietMs(): number {
    const isEnding = this.#finished || this.#lingering || this.#endedStreams.size > 0;
    if (isEnding || this.#a.writableLength + this.#b.writableLength > 0) return 0;
    return this.#clock.monotonic() - this.#lastActivityMs;
  }

  /**
   * Ends the connection gracefully: with GOAWAY for HTTP/2, otherwise by ending both sides. The latter is skipped
   * while bytes wait to be sent or the connection is already ending (`quietMs` is 0).
   */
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
  #pipe(from: Duplex, to: Duplex, direction: 'forth' | 'back'): void {
    const goaway = direction === 'back' ? this.#options.goaway : undefined;
    const onData = (chunk: Buffer): void => {
      if (this.#finished) return;
      this.#lastActivityMs = this.#clock.monotonic();
      this.isAwaited = direction === 'forth';
      // The receiver closed after it had received everything.
      if (!to.writable) return;
      this.#bytes[direction] += chunk.length;
      const onWritten = from instanceof Socket && freeable(chunk) ? freeAfterWrite(to, [chunk]) : undefined;
      const acceptsMore = to.write(goaway ? goaway.pass(chunk) : chunk, onWritten);
      if (acceptsMore) return;
      from.pause();
      this.#unread.count(this.#a, this.#b);
    };
    const onDrain = (): void => {
      this.#lastActivityMs = this.#clock.monotonic();
      from.resume();
      if (!this.#finished) this.#unread.count(this.#a, this.#b);
    };
    const onEnd = (): void => {
      this.#lastActivityMs = this.#clock.monotonic();
      this.#endedStreams.add(from);
      // A disconnected peer may already have closed the other side.
      if (to.writable) to.end(contain(what, this, () => this.#finishIfComplete()));
      else this.#finishIfComplete();
    };
    const onClose = contain(what, this, () => this.#handleClose(from, to));
    from.on('data', contain(what, this, onData));
    to.on('drain', contain(what, this, onDrain));
    // It may have ended while the other side was connecting.
    if (from.readableEnded) onEnd();
    else from.on('end', contain(what, this, onEnd));
    from.on('error', onClose);
    from.on('close', onClose);
    // Bytes that were read for detection and put back are waiting.
    from.resume();
  }

  /**
   * Handles an error or the close of `from`. If it had ended cleanly before and `to` is still open, `to` gets time to
   * send the last bytes. Otherwise the pair finishes now, with a reset unless both directions were complete.
   */
  #handleClose(from: Duplex, to: Duplex): void {
    if (this.#finished || this.#lingering) return;
    if (!this.#endedStreams.has(from) || to.destroyed) return this.#finish(this.#isComplete() ? 'done' : 'reset');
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
   * Delays the close until `to` has sent everything, has closed, or has been idle for `halfClosedIdleMs`, checking
   * every `lingerMs`. Closing a socket with unread bytes would reset the connection and lose sent data.
   */
  #linger(to: Duplex): void {
    const check = (): void => {
      if (
        to.writableFinished ||
        to.destroyed ||
        this.#clock.monotonic() - this.#lastActivityMs > this.#options.halfClosedIdleMs
      )
        this.#finish('done');
      else this.#linger(to);
    };
    this.#timer = this.#clock.after(lingerMs, contain(what, this, check));
  }

  /** Checks whether both directions have ended, and everything is sent. */
  #isComplete(): boolean {
    return this.#endedStreams.size === 2 && this.#a.writableFinished && this.#b.writableFinished;
  }

  #finishIfComplete(): void {
    if (this.#isComplete()) this.#finish('done');
  }

  /**
   * Resets the pair once it has had no traffic for `idleMs`, or for `halfClosedIdleMs` after one side has ended. The
   * timer never waits longer than the latter, as a side may end at any time.
   */
  #scheduleIdleCheck(delayMs: number): void {
    const check = (): void => {
      const limitMs = this.#endedStreams.size > 0 ? this.#options.halfClosedIdleMs : this.#options.idleMs;
      const leftMs = limitMs - (this.#clock.monotonic() - this.#lastActivityMs);
      if (leftMs <= 0) this.#finish('idle');
      else this.#scheduleIdleCheck(leftMs);
    };
    this.#timer = this.#clock.after(Math.min(delayMs, this.#options.halfClosedIdleMs), contain(what, this, check));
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

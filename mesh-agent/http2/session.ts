// One HTTP/2 connection to an endpoint, for the requests of one caller.
// Guarantees: accepts no new requests after the peer sends GOAWAY, refuses some, is silent, or has seen so many
// cancelled requests that it may close the connection; notices a dead peer while requests wait; closes when idle.
import type { Duplex } from 'node:stream';
import { contain } from '#platform/exceptions.ts';
import type { Clock } from '#platform/ports.ts';
import { Connection } from '#http2/connection.ts';
import type { Field } from '#http2/field.ts';
import { errors } from '#http2/frames.ts';
import type { Http2Limits } from '#http2/limits.ts';
import type { Stream, StreamUser } from '#http2/stream.ts';
import { checkLiveness } from './liveness.ts';

export interface SessionOptions {
  /** Of the client whose requests it carries. */
  limits: Http2Limits;
  clock: Clock;
  /** Deadline for the peer's settings. */
  greetingMs: number;
  idleMs: number;
  /** If a ping stays unanswered for this long, waiting requests fail. */
  lostMs: number;
  onClose: (session: Session) => void;
}

/** Servers close a connection with many cancelled requests: node after 1,000, others earlier. */
const maxCancelled = 400;
/** Netty closes a connection after 200 cancelled requests within 30 s: leave most of them to the next caller. */
const maxInheritedCancelled = 20;
const checkMs = 500;

export class Session {
  readonly #connection: Connection;
  readonly #idleMs: number;
  readonly #lostMs: number;
  readonly #ready = Promise.withResolvers<void>();
  #cancelCheck: () => void;
  #idleSince: number;
  #pingedAt: number | undefined;
  /** Since the last part of a response. */
  #pings = 0;
  #isSilent = false;

  private constructor(socket: Duplex, { limits, clock, idleMs, lostMs, onClose }: SessionOptions) {
    this.#idleMs = idleMs;
    this.#lostMs = lostMs;
    this.#idleSince = clock.monotonic();
    this.#connection = new Connection(socket, limits, clock, {
      onReady: () => {
        this.#idleSince = clock.monotonic();
        this.#ready.resolve();
      },
      onOver: () => {
        if (this.isIdle) this.#idleSince = clock.monotonic();
      },
      onClose: () => {
        this.#cancelCheck();
        this.#ready.reject(
          new Error(this.#connection.violation ?? 'the connection closed before the server responded in HTTP/2'),
        );
        onClose(this);
      },
    });
    const check = contain('http2_connection', this.#connection, (): void => {
      this.#cancelCheck = clock.deadline(checkMs, check);
      this.#check(clock.monotonic());
    });
    this.#cancelCheck = clock.deadline(checkMs, check);
  }

  /**
   * Opens an HTTP/2 session on a socket. Resolves when the peer's settings arrive. Throws if it does not speak HTTP/2,
   * or not in time; the caller then owns the socket.
   */
  static async open(socket: Duplex, options: SessionOptions): Promise<Session> {
    let cancelTimeout: (() => void) | undefined;
    try {
      const session = new Session(socket, options);
      const onTimeout = (): void =>
        session.#connection.refuse(errors.none, `no response in HTTP/2 within ${options.greetingMs} ms`);
      cancelTimeout = options.clock.deadline(
        options.greetingMs,
        contain('http2_connection', session.#connection, onTimeout),
      );
      await session.#ready.promise;
      return session;
    } finally {
      cancelTimeout?.();
    }
  }

  get isIdle(): boolean {
    return this.#connection.openStreams === 0;
  }

  /** Checks whether a request may begin on this session. */
  get hasRoom(): boolean {
    return this.#connection.room > 0 && !this.#isWornOut && !this.#isSilent;
  }

  /** Checks whether another caller may use it, as few of its requests were cancelled. */
  get canBeInherited(): boolean {
    return this.#connection.resetsSent < maxInheritedCancelled;
  }

  /**
   * Checks whether the server refuses requests, or has seen so many cancelled ones that it may close the connection.
   */
  get #isWornOut(): boolean {
    return this.#connection.isRefusing || this.#connection.resetsSent >= maxCancelled;
  }

  /** Begins a request. Call only while `hasRoom` is true. */
  begin(fields: readonly Field[], isEnd: boolean, user: StreamUser): Stream {
    return this.#connection.request(fields, isEnd, user);
  }

  /** Closes after its last request. */
  leave(): void {
    this.#connection.leave();
  }

  /**
   * Runs every `checkMs`: closes the session gracefully if it is worn out, already closing, or would exceed its idle
   * time before the next check. Otherwise checks that the server is alive while requests are open.
   */
  #check(now: number): void {
    if (!this.#connection.isReady) return;
    if (this.#isWornOut || this.#connection.isLeaving) return this.leave();
    if (this.isIdle && now - this.#idleSince + checkMs > this.#idleMs) return this.leave();
    if (!this.isIdle) this.#checkLiveness(now);
  }

  /**
   * Pings a server that has sent nothing for a while. An unanswered ping first keeps new requests off this session, and
   * after `lostMs` closes the connection.
   */
  #checkLiveness(now: number): void {
    const { lastReceivedAt, lastResponseAt } = this.#connection;
    if (lastResponseAt > (this.#pingedAt ?? 0)) this.#pings = 0;
    const verdict = checkLiveness(
      { lastReceivedAt, lastResponseAt, pingedAt: this.#pingedAt, pings: this.#pings },
      now,
      this.#lostMs,
    );
    this.#isSilent = verdict === 'silent';
    if (verdict === 'lost') return this.#connection.refuse(errors.none, 'the server does not respond');
    if (verdict !== 'ping') return;
    this.#pingedAt = now;
    this.#pings++;
    this.#connection.ping(() => undefined);
  }
}

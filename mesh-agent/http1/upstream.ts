// The upstream side of an HTTP/1 call: one connection with one request at a time, reused for the next.
// Guarantees: a response is complete only if its framing says so; an idle connection with any event is not reused; an
// exception during a response ends the connection, and the response's user is notified.
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { TLSSocket } from 'node:tls';
import { contain, noteException } from '#platform/exceptions.ts';
import type { Clock } from '#platform/ports.ts';
import { beginsWithSettings } from '#http2/frames.ts';
import { Alarm } from '#mesh-agent/io/resettable-timeout.ts';
import type { Limits } from '#mesh-agent/io/limits.ts';
import { freeable } from '#mesh-agent/io/read-memory.ts';
import { resetStream } from '#mesh-agent/io/splice.ts';
import { BadMessage, type Fields, noFields } from './headers.ts';
import type { Framing } from './message-head.ts';
import { Outbox } from './write-buffer.ts';
import { type Followed, MessageReader, type MessageSink } from './parser.ts';

/** The receiver of a response. */
export interface AnswerUser {
  /** Takes the head of a response. Throws BadMessage. */
  answerHead(text: string): Framing | Followed;
  /** `spent`: the read to free once all bytes of this event are written. */
  answerBody(bytes: Buffer, spent: Buffer | undefined): void;
  answerEnd(trailers: Fields): void;
  /** All bytes of one event were passed on. `mayContinue`: more may follow in this turn of the event loop. */
  answerFlush(mayContinue?: boolean): void;
  /** The deadline of `alarm` has passed without a response. */
  answerLate(): void;
  /**
   * The connection ended or failed before the response was complete. The code EPIPE means that it had ended before the
   * request.
   */
  answerLost(error: Error): void;
  /** The upstream accepts more data again. */
  upstreamDrained(): void;
}

const what = 'http1_answer';
/** Node.js emits each TLS record by itself, even if it has read several. A full one is rarely the last. */
const fullRecordBytes = 16_384;
const wrongProtocol = 'the app speaks HTTP/2 but was called over HTTP/1. Call it over HTTP/2, as gRPC clients do';

export class Upstream implements MessageSink {
  readonly stream: Socket;
  readonly outbox: Outbox;
  readonly alarm: Alarm;
  /** Number of requests on this connection so far. */
  uses = 0;
  /** Monotonic, ms. */
  idleSince = 0;
  readonly #reader: MessageReader;
  /** Ends the connection after `#idleMs` without traffic in either direction. */
  readonly #idle: Alarm;
  readonly #idleMs: number;
  #user: AnswerUser | undefined;
  #error: Error | undefined;
  #rest: Buffer | undefined;
  /** The current read, until the first part of a body takes it along. Heads and trailers are copied as text. */
  #spent: Buffer | undefined;

  constructor(stream: Socket, limits: Limits, clock: Clock) {
    this.stream = stream;
    this.outbox = new Outbox(stream);
    this.#reader = new MessageReader(this, limits.maxHeadBytes);
    this.alarm = new Alarm(clock, what, this, () => this.#user?.answerLate());
    this.#idle = new Alarm(clock, what, this, () => this.#lost(new Error('the connection was idle for too long')));
    this.#idleMs = limits.idleMs;
    this.#idle.set(limits.idleMs);
    stream.on('data', this.#onData);
    stream.on('drain', this.#onDrain);
    stream.on('end', this.#onEnd);
    stream.on('error', this.#onError);
    stream.on('close', this.#onClose);
    stream.resume();
  }

  get isUsable(): boolean {
    return !this.stream.destroyed && this.stream.writable && !this.stream.readableEnded;
  }

  use(user: AnswerUser): void {
    this.#user = user;
    if (this.uses > 0) this.#reader.next();
    this.uses++;
  }

  /** Sends the content of the outbox. False if the upstream accepts no more for now. */
  flush(): boolean {
    this.#idle.set(this.#idleMs);
    return this.outbox.flush();
  }

  /** Releases the connection after a complete response: its user gets no more calls. */
  release(): void {
    this.alarm.clear();
    this.#user = undefined;
    this.stream.resume();
  }

  /** Resets the connection, so that the upstream sees a failure instead of a waiting client. */
  reset(): void {
    this.alarm.clear();
    this.#user = undefined;
    resetStream(this.stream);
  }

  /** Resets the connection in any state. */
  destroy(error: Error): void {
    this.alarm.stop();
    this.#idle.stop();
    this.#lost(error);
  }

  /** Leaves HTTP: returns the stream, with the bytes after the head put back. */
  detach(): Duplex {
    const { stream } = this;
    stream.pause();
    this.#idle.stop();
    stream.off('data', this.#onData);
    stream.off('drain', this.#onDrain);
    stream.off('end', this.#onEnd);
    this.#user = undefined;
    this.alarm.stop();
    if (this.#rest) stream.unshift(this.#rest);
    this.#rest = undefined;
    return stream;
  }

  head(text: string): Framing | Followed {
    return this.#user?.answerHead(text) ?? 'over';
  }

  body(bytes: Buffer): void {
    this.#user?.answerBody(bytes, this.#spent);
    this.#spent = undefined;
  }

  end(trailers: Fields): void {
    this.#user?.answerEnd(trailers);
  }

  #onData = contain(what, this, (bytes: Buffer): void => {
    const user = this.#user;
    // Unexpected data on an idle connection, such as a last error of the app.
    if (!user) return void this.stream.destroy();
    this.#idle.set(this.#idleMs);
    try {
      if (this.uses === 1 && !this.#reader.begun && beginsWithSettings(bytes)) throw new BadMessage(wrongProtocol);
      this.#spent = freeable(bytes);
      this.#rest = this.#reader.push(bytes);
      this.#spent = undefined;
      user.answerFlush(bytes.length === fullRecordBytes);
    } catch (thrown) {
      return this.#failed(user, thrown);
    }
    // Extra bytes must not reach the next request as its response.
    if (this.#rest) this.#lost(new Error('the app sent more than one response'));
  });

  #onDrain = contain(what, this, (): void => {
    this.#idle.set(this.#idleMs);
    this.#user?.upstreamDrained();
  });

  #onEnd = contain(what, this, (): void => {
    const user = this.#user;
    if (!user) return void this.stream.destroy();
    if (!this.#reader.endsWithConnection) return this.#endedEarly();
    try {
      user.answerEnd(noFields);
      user.answerFlush();
    } catch (thrown) {
      this.#failed(user, thrown);
    }
  });

  /**
   * Reports an early end. If the peer had closed a reused connection before the request arrived, its kernel has
   * answered with a reset, which only a write shows. Node.js hides the error of an empty write over TLS.
   */
  #endedEarly(): void {
    const { stream } = this;
    const lost = (error?: Error | null): void =>
      this.#lost(error ?? new Error('the connection closed before the response was complete'));
    if (this.uses === 1 || this.#reader.begun || stream.writableLength > 0 || stream instanceof TLSSocket) lost();
    else stream.write('', contain(what, this, lost));
  }

  #onError = (error: Error): void => {
    this.#error = error;
  };

  #onClose = contain(what, this, () =>
    this.destroy(this.#error ?? new Error('the connection closed before the response arrived')),
  );

  /**
   * Reports a failure to `user`, which may have released the connection during this event: another request may use it
   * now.
   */
  #failed(user: AnswerUser, thrown: unknown): void {
    if (!(thrown instanceof BadMessage)) noteException(what, thrown);
    const error = thrown instanceof Error ? thrown : new Error(String(thrown));
    user.answerLost(error);
    this.#lost(error);
  }

  #lost(error: Error): void {
    if (!this.stream.destroyed) resetStream(this.stream);
    // Cleared last, as an exception in the call above leads here again.
    this.#user?.answerLost(error);
    this.#user = undefined;
  }
}

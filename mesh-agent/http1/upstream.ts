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
  readonly #idleAlarm: Alarm;
  readonly #idleMs: number;
  #receiver: AnswerUser | undefined;
  #error: Error | undefined;
  #bytesAfterResponse: Buffer | undefined;
  /** The current read, until the first part of a body takes it along. Heads and trailers are copied as text. */
  #readToFree: Buffer | undefined;

  constructor(stream: Socket, limits: Limits, clock: Clock) {
    this.stream = stream;
    this.outbox = new Outbox(stream);
    this.#reader = new MessageReader(this, limits.maxHeadBytes, 'responses');
    this.alarm = new Alarm(clock, what, this, () => this.#receiver?.answerLate());
    this.#idleAlarm = new Alarm(clock, what, this, () =>
      this.#abort(new Error('the connection was idle for too long')),
    );
    this.#idleMs = limits.idleMs;
    this.#idleAlarm.set(limits.idleMs);
    stream.on('data', this.#onData);
    stream.on('drain', this.#onDrain);
    stream.on('end', this.#onEnd);
    stream.on('error', this.#onError);
    stream.on('close', this.#onClose);
    stream.resume();
  }

  get isUsable(): boolean {
    // The rest of such a response must not pass for the response to another request.
    if (this.#reader.hasReadBareLf) return false;
    return !this.stream.destroyed && this.stream.writable && !this.stream.readableEnded;
  }

  /** Assigns the connection to a request, whose `user` receives the events of the next response. */
  use(user: AnswerUser): void {
    this.#receiver = user;
    if (this.uses > 0) this.#reader.next();
    this.uses++;
  }

  /** Sends the content of the outbox. False if the upstream accepts no more for now. */
  flush(): boolean {
    this.#idleAlarm.set(this.#idleMs);
    return this.outbox.flush();
  }

  /** Releases the connection after a complete response: its user gets no more calls. */
  release(): void {
    this.alarm.clear();
    this.#receiver = undefined;
    this.stream.resume();
  }

  /** Resets the connection, so that the upstream sees a failure instead of a waiting client. */
  reset(): void {
    this.alarm.clear();
    this.#receiver = undefined;
    resetStream(this.stream);
  }

  /** Resets the connection in any state. */
  destroy(error: Error): void {
    this.alarm.stop();
    this.#idleAlarm.stop();
    this.#abort(error);
  }

  /** Stops parsing HTTP after an upgrade, and returns the paused stream, with the bytes after the head put back. */
  detach(): Duplex {
    const { stream } = this;
    stream.pause();
    this.#idleAlarm.stop();
    stream.off('data', this.#onData);
    stream.off('drain', this.#onDrain);
    stream.off('end', this.#onEnd);
    this.#receiver = undefined;
    this.alarm.stop();
    if (this.#bytesAfterResponse) stream.unshift(this.#bytesAfterResponse);
    this.#bytesAfterResponse = undefined;
    return stream;
  }

  head(text: string): Framing | Followed {
    return this.#receiver?.answerHead(text) ?? 'over';
  }

  body(bytes: Buffer): void {
    this.#receiver?.answerBody(bytes, this.#readToFree);
    this.#readToFree = undefined;
  }

  end(trailers: Fields): void {
    this.#receiver?.answerEnd(trailers);
  }

  /** Parses received bytes as the current response, and has its receiver flush them to the client. */
  #onData = contain(what, this, (bytes: Buffer): void => {
    const user = this.#receiver;
    // Unexpected data on an idle connection, such as a last error of the app.
    if (!user) return void this.stream.destroy();
    this.#idleAlarm.set(this.#idleMs);
    try {
      if (this.uses === 1 && !this.#reader.begun && beginsWithSettings(bytes)) throw new BadMessage(wrongProtocol);
      this.#readToFree = freeable(bytes);
      this.#bytesAfterResponse = this.#reader.push(bytes);
      this.#readToFree = undefined;
      const mayContinue = bytes.length === fullRecordBytes;
      user.answerFlush(mayContinue);
    } catch (thrown) {
      return this.#abortAfterException(user, thrown);
    }
    // Extra bytes must not reach the next request as its response.
    if (this.#bytesAfterResponse) this.#abort(new Error('the app sent more than one response'));
  });

  #onDrain = contain(what, this, (): void => {
    this.#idleAlarm.set(this.#idleMs);
    this.#receiver?.upstreamDrained();
  });

  /** Handles the end of the stream: it completes a response without a stated length, and fails any other. */
  #onEnd = contain(what, this, (): void => {
    const user = this.#receiver;
    if (!user) return void this.stream.destroy();
    if (!this.#reader.endsWithConnection) return this.#reportEarlyEnd();
    try {
      user.answerEnd(noFields);
      user.answerFlush();
    } catch (thrown) {
      this.#abortAfterException(user, thrown);
    }
  });

  /**
   * Fails the request because the connection ended before the response was complete. On a reused connection it first
   * tries an empty write: if the peer had closed before the request arrived, its kernel has sent a reset, and the write
   * fails with EPIPE, which allows a retry. Over TLS, Node.js hides the error of an empty write.
   */
  #reportEarlyEnd(): void {
    const { stream } = this;
    const fail = (error?: Error | null): void =>
      this.#abort(error ?? new Error('the connection closed before the response was complete'));
    const skipsProbe =
      this.uses === 1 || this.#reader.begun || stream.writableLength > 0 || stream instanceof TLSSocket;
    if (skipsProbe) fail();
    else stream.write('', contain(what, this, fail));
  }

  #onError = (error: Error): void => {
    this.#error = error;
  };

  #onClose = contain(what, this, () =>
    this.destroy(this.#error ?? new Error('the connection closed before the response arrived')),
  );

  /**
   * Reports an exception to `user`, and aborts the connection. `user` is passed in because it may have released the
   * connection during this event, so that another request uses it now.
   */
  #abortAfterException(user: AnswerUser, thrown: unknown): void {
    if (!(thrown instanceof BadMessage)) noteException(what, thrown);
    const error = thrown instanceof Error ? thrown : new Error(String(thrown));
    user.answerLost(error);
    this.#abort(error);
  }

  /** Resets the connection, and reports the error to the receiver of the current response, if there is one. */
  #abort(error: Error): void {
    if (!this.stream.destroyed) resetStream(this.stream);
    // Cleared last, as an exception in the call above leads here again.
    this.#receiver?.answerLost(error);
    this.#receiver = undefined;
  }
}

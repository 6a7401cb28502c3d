// One request and its response on an HTTP/2 connection, from either side.
// Guarantees: an exception in a stream's user ends this stream only.
import { endOwner, retryOnce } from '#platform/exceptions.ts';
import type { Field } from './field.ts';
import { Http2Error, errors } from './frames.ts';

/** A header section: fields, or a block that `headerBlock` encoded earlier. */
export type Section = readonly Field[] | Buffer;

/** Why a stream ended before both sides had completed it. */
export interface Reset {
  /** Error code of RFC 9113 §7. */
  code: number;
  /**
   * peer: it reset the stream; connection: closed or broken; fault: this side reset the stream, for an error of either
   * side.
   */
  by: 'peer' | 'connection' | 'fault';
  /** The peer has certainly not processed the request (RFC 9113 §8.7). */
  isUnprocessed: boolean;
  message: string;
}

/**
 * The user of a stream: a relay, or a server's method. Gets no calls after `onReset`, or after both sides have
 * completed the stream.
 */
export interface StreamUser {
  /** Client side: the head of a response. After a status below 200 another head follows. */
  onHead?(fields: readonly Field[], isEnd: boolean): void;
  /** The user must call `consumed` for each byte, or no more arrive. */
  onData(bytes: Buffer, isEnd: boolean): void;
  /** Trailers, which end the message. */
  onTrailers(fields: readonly Field[]): void;
  onReset(reset: Reset): void;
  /** `bytes` of DATA were sent: during `data`, or later, as the peer's window allows. */
  onSent?(bytes: number): void;
}

/** The connection, as its streams use it. */
export interface Carrier {
  sendHead(stream: Stream, section: Section, isEnd: boolean): void;
  sendData(stream: Stream, bytes: Buffer, isEnd: boolean): void;
  sendTrailers(stream: Stream, section: Section): void;
  consumed(stream: Stream, bytes: number): void;
  keep(stream: Stream, bytes: number): void;
  dropIfStalled(stream: Stream): void;
  reset(stream: Stream, code: number): void;
  fault(stream: Stream, error: Error | undefined): void;
}

const what = 'http2_stream';

/** Ignores everything sent after the stream's end. */
export class Stream {
  readonly id: number;
  readonly #carrier: Carrier;
  user: StreamUser | undefined;
  /** Both sides have completed the stream, or one has reset it. */
  isOver = false;

  // State of sending, which belongs to the connection.
  /**
   * What the peer granted by WINDOW_UPDATE, less the bytes sent. With the initial window of all streams, it is this
   * stream's window.
   */
  sendCredit = 0;
  readonly waiting: Buffer[] = [];
  waitingBytes = 0;
  /** What to do after the last waiting byte: end the message with it, or call `next`. */
  endsWithData = false;
  next: (() => void) | undefined;
  isSent = false;
  /** If set, the code to reset the stream with once everything is sent. */
  stopCode: number | undefined;
  /** Bytes kept for the request: its fields, and what the user keeps. */
  keptBytes = 0;

  // State of receiving.
  receiveWindow: number;
  /** Received bytes that are not consumed. */
  held = 0;
  isReceived = false;
  hasHead = false;
  /** Bytes of the body still to come, if content-length is known. */
  missing: number | undefined;
  /** The request was HEAD: the response's content-length says nothing about its body. */
  isHead = false;

  constructor(carrier: Carrier, id: number, receiveWindow: number) {
    this.#carrier = carrier;
    this.id = id;
    this.receiveWindow = receiveWindow;
  }

  /** Sends the head of a response, or an informational one (status below 200). */
  head(section: Section, isEnd = false): void {
    if (!this.isOver) this.#carrier.sendHead(this, section, isEnd);
  }

  data(bytes: Buffer, isEnd = false): void {
    if (!this.isOver) this.#carrier.sendData(this, bytes, isEnd);
  }

  /** Ends the message after all waiting data. */
  trailers(section: Section): void {
    if (!this.isOver) this.#carrier.sendTrailers(this, section);
  }

  consumed(bytes: number): void {
    this.#carrier.consumed(this, bytes);
  }

  /** Adds to the bytes that the user keeps of the request, which count towards the limit; `bytes` may be negative. */
  keep(bytes: number): void {
    this.#carrier.keep(this, bytes);
  }

  /** Asks the client to stop sending its request, once the response is sent (RFC 9113 §8.1). For the server side. */
  stopAfterEnd(code: number = errors.none): void {
    this.stopCode = code;
    if (this.isSent) this.reset(code);
  }

  /** Ends the stream in both directions, without a call to its user. */
  reset(code: number): void {
    if (!this.isOver) this.#carrier.reset(this, code);
    else this.consumed(this.held);
  }

  /** Resets after all waiting data is sent, or if the peer accepts none of it. */
  resetAfterData(code: number): void {
    if (this.waitingBytes === 0) return this.reset(code);
    this.next = (): void => this.reset(code);
    this.dropIfStalled();
  }

  /**
   * Discards waiting data if the peer accepts none of it, and sends what follows: a client that only sends must also
   * see the end.
   */
  dropIfStalled(): void {
    if (this.waitingBytes > 0) this.#carrier.dropIfStalled(this);
  }

  /** Ends the stream after a fault on this side, and notifies peer and user. */
  destroy(error?: Error): void {
    if (!this.isOver) this.#carrier.fault(this, error);
  }

  // ---------------------------------------------------------------- calls from the connection

  /** Counts received bytes of the message, and its end. Returns the violation, if any. */
  take(bytes: number, isEnd: boolean): Http2Error | undefined {
    if (this.isReceived) return new Http2Error(errors.streamClosed, 'the message continues after its end');
    if (!this.hasHead) return new Http2Error(errors.protocol, 'a body came before its header fields');
    if (this.receiveWindow < 0) return new Http2Error(errors.flowControl, "the peer exceeded the stream's window");
    this.isReceived = isEnd;
    if (this.missing === undefined) return undefined;
    this.missing -= bytes;
    const isWrong = this.missing < 0 || (isEnd && this.missing > 0);
    return isWrong ? new Http2Error(errors.protocol, "the body's length differs from content-length") : undefined;
  }

  giveHead(fields: readonly Field[], isEnd: boolean): void {
    try {
      this.user?.onHead?.(fields, isEnd);
    } catch (thrown) {
      this.#fail(thrown);
    }
  }

  giveData(bytes: Buffer, isEnd: boolean): void {
    try {
      this.user?.onData(bytes, isEnd);
    } catch (thrown) {
      this.#fail(thrown);
    }
  }

  giveTrailers(fields: readonly Field[]): void {
    try {
      this.user?.onTrailers(fields);
    } catch (thrown) {
      this.#fail(thrown);
    }
  }

  giveSent(bytes: number): void {
    try {
      this.user?.onSent?.(bytes);
    } catch (thrown) {
      this.#fail(thrown);
    }
  }

  giveReset(reset: Reset): void {
    try {
      // The user waits for this call alone, so a fault in it must not be lost.
      retryOnce(what, () => this.user?.onReset(reset));
    } catch (thrown) {
      this.#fail(thrown);
    }
  }

  #fail(thrown: unknown): void {
    endOwner(what, this, thrown);
  }
}

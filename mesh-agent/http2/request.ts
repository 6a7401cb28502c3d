// A request that arrived over HTTP/2, until it has a response.
// Guarantees: keeps its body for a retry, up to a limit, until a response begins; the client sends no more than was
// forwarded; a refused request gets the reason in the form of its protocol.
import { errorHeader } from '#client/failures.ts';
import type { Connection } from '#http2/connection.ts';
import { Field, valueOf } from '#http2/field.ts';
import { appendRetained } from '#http2/retained-bytes.ts';
import type { Reset, Stream, StreamUser } from '#http2/stream.ts';
import type { CallFailure } from '#mesh-agent/io/call-failure.ts';

/** One attempt to get a response. */
export interface Try {
  requestData(bytes: Buffer, isEnd: boolean): void;
  requestTrailers(fields: readonly Field[]): void;
  /** The client cancelled, or disconnected. */
  requestGone(code: number): void;
  /** `bytes` of the response were sent. */
  answerSent(bytes: number): void;
}

/** Bytes of a body that are kept for a retry. */
const maxKeptBytes = 65_536;

export class Http2Request implements StreamUser {
  readonly caller: Connection;
  readonly stream: Stream;
  readonly head: readonly Field[];
  readonly isGrpc: boolean;
  /** The body so far; undefined if it was too large to keep. */
  body: Buffer[] | undefined = [];
  #retryBufferBytes = 0;
  /** The whole body has arrived. */
  isWhole: boolean;
  trailers: readonly Field[] | undefined;
  #attempt: Try | undefined;
  /** Received bytes for which the client has not got its flow-control credit back. */
  #unacknowledgedBytes = 0;

  constructor(caller: Connection, stream: Stream, head: readonly Field[], isWhole: boolean) {
    this.caller = caller;
    this.stream = stream;
    this.head = head;
    this.isWhole = isWhole;
    this.isGrpc = /^application\/grpc(?:$|[+;])/.test(valueOf(head, 'content-type') ?? '');
    stream.user = this;
  }

  get target(): string {
    return this.get(':path') ?? '/';
  }

  /** Returns the value of a field; for `host`, :authority if that exists. */
  get(name: string): string | undefined {
    return (name === 'host' ? valueOf(this.head, ':authority') : undefined) ?? valueOf(this.head, name);
  }

  /** Passes further events to `next`. Earlier parts of the request are in `body`. */
  use(next: Try | undefined): void {
    this.#attempt = next;
  }

  /** Releases the copy of the body that was buffered for a retry. Call once no retry can follow. */
  settle(): void {
    this.body = undefined;
    this.stream.keep(-this.#retryBufferBytes);
    this.#retryBufferBytes = 0;
  }

  /**
   * Releases the copy of the body that was buffered for a retry if it exceeds `maxKeptBytes`. Call only after the body
   * so far was forwarded; until then, the client's flow-control window limits its size.
   */
  keepLess(): void {
    if (this.#retryBufferBytes > maxKeptBytes) this.settle();
  }

  /**
   * Returns flow-control credit to the client for `bytes` of the body that were forwarded. It never returns more than
   * was received, although a retry forwards bytes twice.
   */
  passed(bytes: number): void {
    const released = Math.min(bytes, this.#unacknowledgedBytes);
    this.#unacknowledgedBytes -= released;
    this.stream.consumed(released);
  }

  /**
   * Responds with the reason why the request was not forwarded: as a gRPC status for gRPC, and otherwise as an HTTP
   * status with plain text. Both have the mesh's error code in a header.
   */
  fail(failure: CallFailure): void {
    this.use(undefined);
    this.settle();
    const errorField = new Field(errorHeader, failure.code);
    const isEnd = true;
    if (this.isGrpc)
      this.stream.head([ok, grpcType, ...grpcStatus(failure.grpcStatus, failure.message), errorField], isEnd);
    else {
      const isHead = this.get(':method') === 'HEAD';
      this.stream.head([new Field(':status', String(failure.status)), plainText, errorField], isHead);
      if (!isHead) this.stream.data(Buffer.from(`${failure.message}\n`), isEnd);
    }
    // The rest of the request is not needed.
    this.stream.stopAfterEnd();
  }

  /**
   * Receives a part of the body, buffers it for a retry if one is still possible, and passes it to the current attempt.
   */
  onData(bytes: Buffer, isEnd: boolean): void {
    this.isWhole = isEnd;
    this.#unacknowledgedBytes += bytes.length;
    if (this.body && bytes.length > 0) {
      appendRetained(this.body, bytes);
      this.#retryBufferBytes += bytes.length;
      this.stream.keep(bytes.length);
    }
    this.#attempt?.requestData(bytes, isEnd);
  }

  onTrailers(fields: readonly Field[]): void {
    this.isWhole = true;
    this.trailers = fields;
    this.#attempt?.requestTrailers(fields);
  }

  onReset({ code }: Reset): void {
    this.#attempt?.requestGone(code);
  }

  onSent(bytes: number): void {
    this.#attempt?.answerSent(bytes);
  }
}

const ok = new Field(':status', '200', 'indexed');
const grpcType = new Field('content-type', 'application/grpc', 'indexed');
const plainText = new Field('content-type', 'text/plain; charset=utf-8', 'indexed');

/** Returns the fields that end a gRPC call (https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md). */
export function grpcStatus(status: number, message: string): Field[] {
  const encoded = encodeURIComponent(message).replaceAll('%20', ' ');
  return [new Field('grpc-status', String(status)), new Field('grpc-message', encoded)];
}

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
  #keptBytes = 0;
  /** The whole body has arrived. */
  isWhole: boolean;
  trailers: readonly Field[] | undefined;
  #try: Try | undefined;
  /** Received bytes that are not forwarded yet; bytes sent twice count twice. */
  #owedBytes = 0;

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
    this.#try = next;
  }

  /** Drops the body once a response has begun, as no retry follows. */
  settle(): void {
    this.body = undefined;
    this.stream.keep(-this.#keptBytes);
    this.#keptBytes = 0;
  }

  /**
   * Drops the body if it is too large. Call after the body so far was forwarded; before, the client's window limits it.
   */
  keepLess(): void {
    if (this.#keptBytes > maxKeptBytes) this.settle();
  }

  /** Notes that `bytes` of the body were forwarded. */
  passed(bytes: number): void {
    const released = Math.min(bytes, this.#owedBytes);
    this.#owedBytes -= released;
    this.stream.consumed(released);
  }

  /** Answers with the reason why the request was not forwarded. */
  fail(failure: CallFailure): void {
    this.use(undefined);
    this.settle();
    const own = new Field(errorHeader, failure.code);
    if (this.isGrpc) this.stream.head([ok, grpcType, ...grpcStatus(failure.grpcStatus, failure.message), own], true);
    else {
      const isHead = this.get(':method') === 'HEAD';
      this.stream.head([new Field(':status', String(failure.status)), plainText, own], isHead);
      if (!isHead) this.stream.data(Buffer.from(`${failure.message}\n`), true);
    }
    // The rest of the request is not needed.
    this.stream.stopAfterEnd();
  }

  onData(bytes: Buffer, isEnd: boolean): void {
    this.isWhole = isEnd;
    this.#owedBytes += bytes.length;
    if (this.body && bytes.length > 0) {
      appendRetained(this.body, bytes);
      this.#keptBytes += bytes.length;
      this.stream.keep(bytes.length);
    }
    this.#try?.requestData(bytes, isEnd);
  }

  onTrailers(fields: readonly Field[]): void {
    this.isWhole = true;
    this.trailers = fields;
    this.#try?.requestTrailers(fields);
  }

  onReset({ code }: Reset): void {
    this.#try?.requestGone(code);
  }

  onSent(bytes: number): void {
    this.#try?.answerSent(bytes);
  }
}

const ok = new Field(':status', '200', 'indexed');
const grpcType = new Field('content-type', 'application/grpc', 'indexed');
const plainText = new Field('content-type', 'text/plain; charset=utf-8', 'indexed');

/** Returns the fields that end a gRPC call (https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md). */
export function grpcStatus(status: number, message: string): Field[] {
  const coded = encodeURIComponent(message).replaceAll('%20', ' ');
  return [new Field('grpc-status', String(status)), new Field('grpc-message', coded)];
}

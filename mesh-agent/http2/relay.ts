// Forwards one HTTP/2 request and its response: gRPC and any other HTTP/2.
// Guarantees: fields, 1xx responses, trailers, resets and flow control pass at once in both directions, and either side
// may end first; a truncated response never looks complete; a request that the upstream has certainly not processed
// (RFC 9113 §8.7) is reported as `unsent` if its whole body is still available.
import { grpcFaults } from '#plan/explain/usage/error-rates.ts';
import { errorHeader } from '#client/failures.ts';
import { contain, endOwner } from '#platform/exceptions.ts';
import type { Clock } from '#platform/ports.ts';
import { type Field, knownField, valueOf } from '#http2/field.ts';
import { errors } from '#http2/frames.ts';
import type { Reset, Stream, StreamUser } from '#http2/stream.ts';
import { Alarm } from '#mesh-agent/io/resettable-timeout.ts';
import { CallFailure } from '#mesh-agent/io/call-failure.ts';
import type { ExchangeResult } from '#mesh-agent/http1/proxy-request.ts';
import { type Dropped, plainName } from '#mesh-agent/http1/headers.ts';
import { ownInRequests } from '#mesh-agent/http1/reserved-headers.ts';
import { grpcStatus, type Http2Request, type Try } from './request.ts';
import type { Sessions } from './sessions.ts';

export interface RelayOptions {
  request: Http2Request;
  /** The fields to send. */
  head: readonly Field[];
  /** Fields that a response must not contain. */
  dropFromAnswer: Dropped;
  sessions: Sessions;
  /**
   * Time for the head of the response after a complete request, and for each pause while the upstream accepts the
   * request.
   */
  headTimeoutMs: number;
  clock: Clock;
}

const unavailable = 14;
const maxRefusals = 5;

/** Forwards one HTTP/2 request to an upstream, streams the response to the client, and returns the outcome. */
export function relay(options: RelayOptions): Promise<ExchangeResult> {
  return new Promise((resolve) => new Relay(options, resolve).start());
}

class Relay implements StreamUser, Try {
  readonly #options: RelayOptions;
  readonly #resolve: (result: ExchangeResult) => void;
  readonly #downstream: Stream;
  #upstream: Stream | undefined;
  /** Not for gRPC, which has its own deadlines. */
  readonly #alarm: Alarm | undefined;
  #isTimeoutRunning = false;
  #waitStartedAtMs = 0;
  #headMs: number | undefined;
  #status = 0;
  #failureCode: string | undefined;
  /** The whole response has arrived. */
  #isAnswered = false;
  #refusals = 0;
  #isDone = false;

  constructor(options: RelayOptions, resolve: (result: ExchangeResult) => void) {
    this.#options = options;
    this.#resolve = resolve;
    this.#downstream = options.request.stream;
    if (!options.request.isGrpc)
      this.#alarm = new Alarm(options.clock, 'http2_stream', this.#downstream, () => this.#timedOut());
  }

  start(): void {
    this.#begin().catch((thrown: unknown) => endOwner('http2_stream', this, thrown));
  }

  /** Ends a request after a fault. */
  destroy(error: Error): void {
    const reset: Reset = { code: errors.internal, by: 'fault', isUnprocessed: false, message: error.message };
    this.#upstream?.reset(errors.internal);
    this.onReset(reset);
  }

  /** Opens a stream to the upstream, and sends the request, unless the client has cancelled it. */
  async #begin(): Promise<void> {
    const { request, sessions, head } = this.#options;
    // The request was cancelled while it waited for another attempt.
    if (this.#isDone) return;
    // The client may have disconnected while the target was looked up, and will not report it again.
    if (this.#downstream.isOver) return this.#finish({ end: 'cut', by: 'client', headMs: undefined });
    request.use(this);
    // Start the deadline now, as a busy app may take long to confirm HTTP/2.
    const isWaitingForUpstream = true;
    this.#updateHeadTimeout(isWaitingForUpstream);
    try {
      const upstream = await sessions.begin(request.caller, () => {
        const isEnd = request.isWhole && !request.trailers && request.body?.length === 0;
        return this.#isDone ? undefined : { fields: head, isEnd, user: this };
      });
      this.#upstream = upstream;
    } catch (thrown) {
      return this.#finish({ end: 'unsent', error: thrown instanceof Error ? thrown : new Error(String(thrown)) });
    }
    if (!this.#upstream) return;
    // The client may have cancelled during the same event, before there was a stream to reset.
    if (this.#isDone) this.#upstream.reset(errors.cancel);
    else this.#send(this.#upstream);
  }

  /** Sends upstream as much of the request's body and trailers as has arrived. */
  #send(upstream: Stream): void {
    const { body = [], isWhole, trailers } = this.#options.request;
    this.#waitStartedAtMs = this.#options.clock.monotonic();
    for (const [index, bytes] of body.entries()) {
      const isEnd = isWhole && !trailers && index === body.length - 1;
      upstream.data(bytes, isEnd);
    }
    if (trailers) upstream.trailers(withoutFields(trailers, ownInRequests));
    // The end may have arrived after the head was sent.
    else if (isWhole && body.length === 0 && !upstream.isSent) upstream.data(Buffer.alloc(0), true);
    this.#updateHeadTimeout();
  }

  // ---------------------------------------------------------------- calls from the client's side

  /**
   * Forwards a part of the request's body. If the upstream stream has closed, the bytes are dropped, but the client
   * still gets its flow-control credit back.
   */
  requestData(bytes: Buffer, isEnd: boolean): void {
    const { request } = this.#options;
    // Without a connection, the request itself keeps its body.
    if (!this.#upstream) return;
    if (this.#upstream.isOver) return request.passed(bytes.length);
    this.#upstream.data(bytes, isEnd);
    request.keepLess();
    this.#updateHeadTimeout();
  }

  requestTrailers(fields: readonly Field[]): void {
    this.#upstream?.trailers(withoutFields(fields, ownInRequests));
    this.#updateHeadTimeout();
  }

  /** Handles a client that has cancelled or disconnected: resets the upstream stream, always with an error code. */
  requestGone(code: number): void {
    this.#upstream?.reset(code === errors.none ? errors.cancel : code);
    this.#finish({ end: 'cut', by: 'client', headMs: this.#headMs });
  }

  /** Returns flow-control credit to the upstream for bytes of the response that were sent to the client. */
  answerSent(bytes: number): void {
    this.#upstream?.consumed(bytes);
  }

  /**
   * Starts or stops the timeout for the head of the response. It runs only while the relay waits for the upstream: by
   * default, if the whole request has arrived or the upstream accepts no more of it. A running timeout is not
   * restarted. gRPC calls have none.
   */
  #updateHeadTimeout(
    isWaitingForUpstream = this.#options.request.isWhole || (this.#upstream?.waitingBytes ?? 0) > 0,
  ): void {
    if (!this.#alarm || this.#headMs !== undefined || this.#isDone) return;
    if (isWaitingForUpstream === this.#isTimeoutRunning) return;
    this.#isTimeoutRunning = isWaitingForUpstream;
    if (!isWaitingForUpstream) return this.#alarm.clear();
    this.#waitStartedAtMs = this.#options.clock.monotonic();
    this.#alarm.set(this.#options.headTimeoutMs);
  }

  /** Ends the attempt because no response has begun in time. */
  #timedOut(): void {
    const { headTimeoutMs } = this.#options;
    const message = `no response within ${Math.round(headTimeoutMs)} ms`;
    // Nothing was sent, so another endpoint may get the request.
    if (!this.#upstream)
      return this.#finishWithoutResponse({
        end: 'unsent',
        error: new CallFailure('connect_failed', message),
        timedOut: true,
      });
    this.#upstream.reset(errors.cancel);
    this.#finishWithoutResponse({
      end: 'unanswered',
      error: new Error(message),
      reused: false,
      timedOut: true,
    });
  }

  // ---------------------------------------------------------------- calls from the upstream side

  /**
   * Passes the head of a response on to the client. A final one (not 1xx) stops the timeout and rules out a retry, so
   * the buffered request body is released.
   */
  onHead(fields: readonly Field[], isEnd: boolean): void {
    const status = Number(valueOf(fields, ':status'));
    const passed = withoutFields(fields, this.#options.dropFromAnswer);
    if (status < 200) return this.#downstream.head(passed);
    this.#alarm?.stop();
    this.#headMs = this.#options.clock.monotonic() - this.#waitStartedAtMs;
    this.#status = status;
    this.#failureCode = valueOf(passed, errorHeader);
    this.#options.request.settle();
    this.#downstream.head(passed, isEnd);
    if (isEnd) this.#finishAnswered(fields);
  }

  /**
   * Forwards a part of the response's body. If the client's stream has closed, the bytes are acknowledged and dropped.
   */
  onData(bytes: Buffer, isEnd: boolean): void {
    if (this.#downstream.isOver) this.#upstream?.consumed(bytes.length);
    else this.#downstream.data(bytes, isEnd);
    if (isEnd) this.#finishAnswered();
  }

  onTrailers(fields: readonly Field[]): void {
    this.#downstream.trailers(withoutFields(fields, this.#options.dropFromAnswer));
    this.#finishAnswered(fields);
  }

  /** Returns flow-control credit to the client for bytes of the request that were sent upstream. */
  onSent(bytes: number): void {
    this.#options.request.passed(bytes);
    // The upstream accepts more of the request: restart the deadline if it still must act.
    if (this.#isTimeoutRunning) this.#alarm?.clear();
    this.#isTimeoutRunning = false;
    this.#updateHeadTimeout();
  }

  /** Handles a reset of the upstream stream: before the response, in the middle of it, or after it. */
  onReset(reset: Reset): void {
    // After a complete response, a reset only says that the upstream does not need the rest of the request.
    if (this.#isAnswered) return this.#downstream.stopAfterEnd(reset.by === 'peer' ? reset.code : errors.none);
    if (this.#isDone) return;
    if (this.#headMs === undefined) this.#handleResetBeforeHead(reset);
    else this.#abortResponse(reset);
  }

  /** Reports a complete response. `lastFields`: the head or trailers that ended it, which have the gRPC status. */
  #finishAnswered(lastFields: readonly Field[] = []): void {
    const isGrpcFault = this.#options.request.isGrpc && grpcFaults.has(valueOf(lastFields, 'grpc-status'));
    // Report the result first: until then an exception belongs to the request.
    this.#finish({
      end: 'answered',
      status: this.#status,
      headMs: this.#headMs ?? 0,
      code: this.#failureCode,
      isGrpcFault,
    });
    this.#isAnswered = true;
  }

  /**
   * Handles a reset before any response. A request that the upstream has certainly not processed, and whose body is
   * still buffered, is sent again up to `maxRefusals` times, and then reported as `unsent`. Other resets by the
   * upstream are passed on to the client. Any other failure, such as a lost connection, is reported as `unanswered`.
   */
  #handleResetBeforeHead(reset: Reset): void {
    const { request } = this.#options;
    const canResend = reset.isUnprocessed && request.body !== undefined;
    // A closing session accepts no more requests: try the next session.
    if (canResend && this.#refusals++ < maxRefusals) {
      this.#upstream = undefined;
      return void setImmediate(contain('http2_stream', this, () => this.start()));
    }
    if (canResend) return this.#finishWithoutResponse({ end: 'unsent', error: new Error(reset.message) });
    // The client may still have the whole request, and retry it.
    if (reset.isUnprocessed) return this.#abortResponse({ ...reset, by: 'peer', code: errors.refused });
    if (reset.by === 'peer') return this.#abortResponse(reset);
    this.#finishWithoutResponse({ end: 'unanswered', error: new Error(reset.message), reused: false, timedOut: false });
  }

  /**
   * Ends the client's stream after the upstream has failed, so that the response can't look complete. A reset by the
   * upstream (`by: 'peer'`) is passed on. After any other failure, a gRPC client gets the status UNAVAILABLE with the
   * reason, and other clients get a reset.
   */
  #abortResponse({ by, code, message }: Reset): void {
    // Without an error code, some clients would take the reset for a normal end.
    if (by === 'peer') this.#downstream.resetAfterData(code === errors.none ? errors.internal : code);
    else if (this.#options.request.isGrpc) {
      this.#downstream.trailers(grpcStatus(unavailable, message));
      this.#downstream.stopAfterEnd();
      this.#downstream.dropIfStalled();
    } else if (by === 'connection') this.#downstream.resetAfterData(errors.internal);
    // A malformed response is not forwarded (RFC 9113 §8.1.1).
    else this.#downstream.reset(errors.internal);
    this.#finish({ end: 'cut', by: 'upstream', headMs: this.#headMs });
  }

  /** Detaches from the request and ends this attempt, so that the caller can retry it elsewhere or refuse it. */
  #finishWithoutResponse(result: ExchangeResult): void {
    this.#options.request.use(undefined);
    this.#finish(result);
  }

  #finish(result: ExchangeResult): void {
    if (this.#isDone) return;
    this.#isDone = true;
    this.#resolve(result);
    this.#alarm?.stop();
  }
}

/**
 * Returns the fields to forward: with a new authority, without reserved fields, and with the fields that the mesh adds.
 */
export function requestHead(fields: readonly Field[], authority: string, added: readonly Field[]): readonly Field[] {
  const forwarded = fields.filter(
    ({ name }) => name !== ':authority' && name !== 'host' && !isDropped(name, ownInRequests),
  );
  return [knownField(':authority', authority), ...forwarded, ...added];
}

const withoutFields = (fields: readonly Field[], dropped: Dropped): readonly Field[] =>
  dropped.size === 0 ? fields : fields.filter(({ name }) => !isDropped(name, dropped));

const isDropped = (name: string, dropped: Dropped): boolean => dropped.has(plainName(name));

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

export function relay(options: RelayOptions): Promise<ExchangeResult> {
  return new Promise((resolve) => new Relay(options, resolve).start());
}

class Relay implements StreamUser, Try {
  readonly #options: RelayOptions;
  readonly #resolve: (result: ExchangeResult) => void;
  readonly #near: Stream;
  #far: Stream | undefined;
  /** Not for gRPC, which has its own deadlines. */
  readonly #alarm: Alarm | undefined;
  #isAwaited = false;
  #waitsSince = 0;
  #headMs: number | undefined;
  #status = 0;
  #code: string | undefined;
  /** The whole response has arrived. */
  #isAnswered = false;
  #refusals = 0;
  #isDone = false;

  constructor(options: RelayOptions, resolve: (result: ExchangeResult) => void) {
    this.#options = options;
    this.#resolve = resolve;
    this.#near = options.request.stream;
    if (!options.request.isGrpc)
      this.#alarm = new Alarm(options.clock, 'http2_stream', this.#near, () => this.#timedOut());
  }

  start(): void {
    this.#begin().catch((thrown: unknown) => endOwner('http2_stream', this, thrown));
  }

  /** Ends a request after a fault. */
  destroy(error: Error): void {
    const reset: Reset = { code: errors.internal, by: 'fault', isUnprocessed: false, message: error.message };
    this.#far?.reset(errors.internal);
    this.onReset(reset);
  }

  /** Opens a stream to the upstream, and sends the request, unless the client has cancelled it. */
  async #begin(): Promise<void> {
    const { request, sessions, head } = this.#options;
    // The request was cancelled while it waited for another attempt.
    if (this.#isDone) return;
    // The client may have disconnected while the target was looked up, and will not report it again.
    if (this.#near.isOver) return this.#finish({ end: 'cut', by: 'client', headMs: undefined });
    request.use(this);
    // Start the deadline now, as a busy app may take long to confirm HTTP/2.
    this.#await(true);
    try {
      const far = await sessions.begin(request.caller, () => {
        const isEnd = request.isWhole && !request.trailers && request.body?.length === 0;
        return this.#isDone ? undefined : { fields: head, isEnd, user: this };
      });
      this.#far = far;
    } catch (thrown) {
      return this.#finish({ end: 'unsent', error: thrown instanceof Error ? thrown : new Error(String(thrown)) });
    }
    if (!this.#far) return;
    // The client may have cancelled during the same event, before there was a stream to reset.
    if (this.#isDone) this.#far.reset(errors.cancel);
    else this.#send(this.#far);
  }

  /** Sends upstream as much of the request's body and trailers as has arrived. */
  #send(far: Stream): void {
    const { body = [], isWhole, trailers } = this.#options.request;
    this.#waitsSince = this.#options.clock.monotonic();
    for (const [at, bytes] of body.entries()) far.data(bytes, isWhole && !trailers && at === body.length - 1);
    if (trailers) far.trailers(withoutFields(trailers, ownInRequests));
    // The end may have arrived after the head was sent.
    else if (isWhole && body.length === 0 && !far.isSent) far.data(Buffer.alloc(0), true);
    this.#await();
  }

  // ---------------------------------------------------------------- calls from the client's side

  requestData(bytes: Buffer, isEnd: boolean): void {
    const { request } = this.#options;
    // Without a connection, the request itself keeps its body.
    if (!this.#far) return;
    if (this.#far.isOver) return request.passed(bytes.length);
    this.#far.data(bytes, isEnd);
    request.keepLess();
    this.#await();
  }

  requestTrailers(fields: readonly Field[]): void {
    this.#far?.trailers(withoutFields(fields, ownInRequests));
    this.#await();
  }

  requestGone(code: number): void {
    this.#far?.reset(code === errors.none ? errors.cancel : code);
    this.#finish({ end: 'cut', by: 'client', headMs: this.#headMs });
  }

  answerSent(bytes: number): void {
    this.#far?.consumed(bytes);
  }

  /** Runs the deadline while the upstream must act: it has the whole request, or accepts no more of it. */
  #await(isItsTurn = this.#options.request.isWhole || (this.#far?.waitingBytes ?? 0) > 0): void {
    if (!this.#alarm || this.#headMs !== undefined || this.#isDone) return;
    if (isItsTurn === this.#isAwaited) return;
    this.#isAwaited = isItsTurn;
    if (!isItsTurn) return this.#alarm.clear();
    this.#waitsSince = this.#options.clock.monotonic();
    this.#alarm.set(this.#options.headTimeoutMs);
  }

  /** Ends the attempt because no response has begun in time. */
  #timedOut(): void {
    const { headTimeoutMs } = this.#options;
    const message = `no response within ${Math.round(headTimeoutMs)} ms`;
    // Nothing was sent, so another endpoint may get the request.
    if (!this.#far)
      return this.#giveUp({ end: 'unsent', error: new CallFailure('connect_failed', message), timedOut: true });
    this.#far.reset(errors.cancel);
    this.#giveUp({
      end: 'unanswered',
      error: new Error(message),
      reused: false,
      timedOut: true,
    });
  }

  // ---------------------------------------------------------------- calls from the upstream side

  /** Passes the head of a response on to the caller. */
  onHead(fields: readonly Field[], isEnd: boolean): void {
    const status = Number(valueOf(fields, ':status'));
    const passed = withoutFields(fields, this.#options.dropFromAnswer);
    if (status < 200) return this.#near.head(passed);
    this.#alarm?.stop();
    this.#headMs = this.#options.clock.monotonic() - this.#waitsSince;
    this.#status = status;
    this.#code = valueOf(passed, errorHeader);
    this.#options.request.settle();
    this.#near.head(passed, isEnd);
    if (isEnd) this.#answered(fields);
  }

  onData(bytes: Buffer, isEnd: boolean): void {
    if (this.#near.isOver) this.#far?.consumed(bytes.length);
    else this.#near.data(bytes, isEnd);
    if (isEnd) this.#answered();
  }

  onTrailers(fields: readonly Field[]): void {
    this.#near.trailers(withoutFields(fields, this.#options.dropFromAnswer));
    this.#answered(fields);
  }

  onSent(bytes: number): void {
    this.#options.request.passed(bytes);
    // The upstream accepts more of the request: restart the deadline if it still must act.
    if (this.#isAwaited) this.#alarm?.clear();
    this.#isAwaited = false;
    this.#await();
  }

  onReset(reset: Reset): void {
    // The upstream does not need the rest of the request.
    if (this.#isAnswered) return this.#near.stopAfterEnd(reset.by === 'peer' ? reset.code : errors.none);
    if (this.#isDone) return;
    if (this.#headMs === undefined) this.#unanswered(reset);
    else this.#cut(reset);
  }

  /** Reports a complete response. `last`: the fields that ended it. */
  #answered(last: readonly Field[] = []): void {
    const isGrpcFault = this.#options.request.isGrpc && grpcFaults.has(valueOf(last, 'grpc-status'));
    // Report the result first: until then an exception belongs to the request.
    this.#finish({ end: 'answered', status: this.#status, headMs: this.#headMs ?? 0, code: this.#code, isGrpcFault });
    this.#isAnswered = true;
  }

  /** Handles a reset before any response: retries a request that was not processed, or passes the failure on. */
  #unanswered(reset: Reset): void {
    const { request } = this.#options;
    const isUnsent = reset.isUnprocessed && request.body !== undefined;
    // A closing session accepts no more requests: try the next session.
    if (isUnsent && this.#refusals++ < maxRefusals) {
      this.#far = undefined;
      return void setImmediate(contain('http2_stream', this, () => this.start()));
    }
    if (isUnsent) return this.#giveUp({ end: 'unsent', error: new Error(reset.message) });
    // The client may still have the whole request, and retry it.
    if (reset.isUnprocessed) return this.#cut({ ...reset, by: 'peer', code: errors.refused });
    if (reset.by === 'peer') return this.#cut(reset);
    this.#giveUp({ end: 'unanswered', error: new Error(reset.message), reused: false, timedOut: false });
  }

  /**
   * Ends a response that has begun, or that the upstream reset. gRPC clients get a status with the reason, except after
   * a reset.
   */
  #cut({ by, code, message }: Reset): void {
    // Without an error code, some clients would take the reset for a normal end.
    if (by === 'peer') this.#near.resetAfterData(code === errors.none ? errors.internal : code);
    else if (this.#options.request.isGrpc) {
      this.#near.trailers(grpcStatus(unavailable, message));
      this.#near.stopAfterEnd();
      this.#near.dropIfStalled();
    } else if (by === 'connection') this.#near.resetAfterData(errors.internal);
    // A malformed response is not forwarded (RFC 9113 §8.1.1).
    else this.#near.reset(errors.internal);
    this.#finish({ end: 'cut', by: 'upstream', headMs: this.#headMs });
  }

  /** Returns the request to the caller, which retries it elsewhere or refuses it. */
  #giveUp(result: ExchangeResult): void {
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
  const kept = fields.filter(({ name }) => name !== ':authority' && name !== 'host' && !isDropped(name, ownInRequests));
  return [knownField(':authority', authority), ...kept, ...added];
}

const withoutFields = (fields: readonly Field[], dropped: Dropped): readonly Field[] =>
  dropped.size === 0 ? fields : fields.filter(({ name }) => !isDropped(name, dropped));

const isDropped = (name: string, dropped: Dropped): boolean => dropped.has(plainName(name));

// Forwards one HTTP/1 request and its response.
// Guarantees: passes 1xx responses, trailers, upgrades, HEAD and `Expect: 100-continue`; a truncated response reaches
// the client truncated, in any framing; buffers no more than the streams do; a disconnected client or an exception ends
// the request. The result `unsent` means that the app has not received the request, `unanswered` that it may have, and
// has not responded: the caller decides about a retry.
import { errorHeader } from '#client/failures.ts';
import { contain, endOwner } from '#platform/exceptions.ts';
import type { Clock } from '#platform/ports.ts';
import { ownInRequests } from './reserved-headers.ts';
import { freeable } from '#mesh-agent/io/read-memory.ts';
import { type IdleLimits, resetStream, splice } from '#mesh-agent/io/splice.ts';
import { BadMessage, type Dropped, type Fields, passedTrailers } from './headers.ts';
import {
  type AnswerHead,
  type Framing,
  isRepeatable,
  readAnswerHead,
  type RequestHead,
  writeAnswerHead,
} from './message-head.ts';
import type { Downstream, RequestUser } from './downstream.ts';
import type { AnswerUser, Upstream } from './upstream.ts';
import type { Pool } from './pool.ts';
import type { Silence } from '#mesh-agent/io/silence.ts';
import type { Followed } from './parser.ts';

export interface ExchangeOptions {
  downstream: Downstream;
  request: RequestHead;
  /** The head to send, with its empty line. */
  head: string;
  pool: Pool;
  /** Fields that a response must not contain. */
  dropFromAnswer: Dropped;
  /** Further fields of the response, with CR LF. */
  addToAnswer?: string | undefined;
  /**
   * The error if a response's failure code means that the request never reached the app: the caller retries elsewhere,
   * and the client does not see this response.
   */
  unsentBy?: ((code: string) => Error | undefined) | undefined;
  /** Whether to close the client's connection after the response. */
  closeAfter: () => boolean;
  /**
   * Time for the head of the response after a complete request, and for each pause while the upstream accepts the
   * request.
   */
  headTimeoutMs: number;
  /** For calls to another mesh agent. */
  silence?: Silence;
  /**
   * Whether another endpoint would get the request. Otherwise it waits for a silent one, as the network may recover,
   * and the client gets the response in which a mesh agent reports that its app has failed.
   */
  mayMove?: (isSilent: boolean) => boolean;
  splice: IdleLimits;
  clock: Clock;
}

export type ExchangeResult =
  | { end: 'answered'; status: number; headMs: number; code: string | undefined; isGrpcFault?: boolean }
  /** `timedOut`: the time for the response passed before the upstream accepted requests. */
  | { end: 'unsent'; error: Error; timedOut?: boolean }
  /** `hasAppFailed`: the app itself closed the connection, so the same endpoint gets no retry. */
  | { end: 'unanswered'; error: Error; reused: boolean; timedOut: boolean; isSilent?: boolean; hasAppFailed?: boolean }
  /** The response had begun, and the client has seen it break. */
  | { end: 'cut'; by: 'client' | 'upstream'; headMs: number | undefined };

/**
 * Forwards one HTTP/1 request over a pooled connection, streams the response to the client, and returns the outcome.
 */
export function exchange(options: ExchangeOptions): Promise<ExchangeResult> {
  return new Promise((resolve) => new Exchange(options, resolve).start());
}

const switching = 101;
/** As much as Node.js reads at once. */
const maxGatheredBytes = 65_536;

class Exchange implements RequestUser, AnswerUser {
  readonly #options: ExchangeOptions;
  readonly #resolve: (result: ExchangeResult) => void;
  #upstream: Upstream | undefined;
  #waitStartedAtMs = 0;
  #headMs: number | undefined;
  #answer: AnswerHead | undefined;
  #failureCode: string | undefined;
  #answerFraming: Framing | Followed = 0;
  /** Whether the client's connection stays open after this response. */
  #keepsClientOpen = false;
  #timedOut = false;
  /** Whether parts of the response wait for the end of this turn of the event loop. */
  #isFlushScheduled = false;
  #done = false;

  constructor(options: ExchangeOptions, resolve: (result: ExchangeResult) => void) {
    this.#options = options;
    this.#resolve = resolve;
  }

  start(): void {
    this.#begin().catch((thrown: unknown) => endOwner('http1_request', this, thrown));
  }

  /** Takes an idle upstream connection or opens a new one, and sends the request on it. */
  async #begin(): Promise<void> {
    const { downstream, pool } = this.#options;
    // The client may have disconnected while the target was looked up, and will not report it again.
    if (downstream.isGone) return this.#finish({ end: 'cut', by: 'client', headMs: undefined });
    downstream.use(this);
    this.#upstream = pool.take() ?? (await this.#connect());
    if (this.#upstream) this.#send(this.#upstream);
  }

  /** Ends the request after an exception, and the connections in the middle of it. */
  destroy(error: Error): void {
    if (this.#done) return;
    this.#upstream?.reset();
    this.answerLost(error);
  }

  requestBody(bytes: Buffer): void {
    // A part of a read is not freed, as the rest may belong to another request.
    this.#upstream?.outbox.bytes(bytes, freeable(bytes));
  }

  /** Ends the request's body, with its trailers if it is chunked, and starts the timeout for the response. */
  requestEnd(trailers: Fields): void {
    if (this.#options.request.body === 'chunked')
      this.#upstream?.outbox.text(`${passedTrailers(trailers, ownInRequests)}\r\n`);
    this.#startHeadTimeout();
  }

  /**
   * Writes the buffered part of the request to the upstream. On backpressure, it pauses the client and starts the
   * timeout, so that an upstream that never reads fails the request.
   */
  requestFlush(): void {
    if (!this.#upstream || this.#upstream.flush()) return;
    this.#options.downstream.pause();
    this.#startHeadTimeout();
    this.#countUnread();
  }

  clientDrained(): void {
    this.#upstream?.stream.resume();
    this.#countUnread();
  }

  /** Resumes the client after backpressure. The timeout stops if the rest of the request is still to come. */
  upstreamDrained(): void {
    const { downstream } = this.#options;
    if (!downstream.requestIsWhole) this.#upstream?.alarm.clear();
    downstream.resume();
    this.#countUnread();
  }

  clientGone(): void {
    if (this.#done) return;
    this.#upstream?.reset();
    this.#finish({ end: 'cut', by: 'client', headMs: this.#headMs });
  }

  /**
   * Forwards the head of a response to the client, and returns how the parser must read on: the body's framing,
   * 'payload' to remove the chunk framing for an HTTP/1.0 client, 'again' after a 1xx response, or 'over' to stop. A
   * mesh agent's failure response that leads to a retry is not forwarded.
   */
  answerHead(text: string): Framing | Followed {
    const { downstream, request, addToAnswer = '', dropFromAnswer, closeAfter } = this.#options;
    const answer = readAnswerHead(text, request.method);
    const { status, fields } = answer;
    if (status === switching) return this.#forwardUpgrade(answer);
    if (status < 200) return this.#forwardInformational(answer);
    this.#noteHeadReceived();

    // The error header is dropped from an app's responses: only a mesh agent may report a failure with it.
    this.#failureCode = dropFromAnswer.has(errorHeader) ? undefined : fields.get(errorHeader);
    const retryResult = this.#failureCode === undefined ? undefined : this.#retryResultFor(this.#failureCode);
    if (retryResult) {
      this.#upstream?.reset();
      this.#finish(retryResult);
      return 'over';
    }

    this.#answer = answer;
    const unchunk = answer.body === 'chunked' && request.minor === 0;
    this.#answerFraming = unchunk ? 'payload' : answer.body;
    // A response that ends with its connection is forwarded as such: with new framing, a truncated one would look
    // complete.
    this.#keepsClientOpen = downstream.keepsAlive && answer.body !== 'close' && !unchunk && !closeAfter();
    const sent = unchunk ? { ...answer, stated: undefined } : answer;
    const dropped = unchunk ? new Set([...dropFromAnswer, 'trailer']) : dropFromAnswer;
    downstream.outbox.text(writeAnswerHead(sent, dropped, addToAnswer + this.#connectionField()));
    return this.#answerFraming;
  }

  /** Returns the result if a response with this failure code leads to a retry, so that the client must not see it. */
  #retryResultFor(code: string): ExchangeResult | undefined {
    const { mayMove, unsentBy } = this.#options;
    const isSilent = false;
    if (code === 'upstream_failed' && mayMove?.(isSilent))
      return { end: 'unanswered', error: new Error('its app sent no valid response'), reused: false, timedOut: false };
    const error = unsentBy?.(code);
    return error && { end: 'unsent', error };
  }

  answerBody(bytes: Buffer, spent: Buffer | undefined): void {
    this.#options.downstream.outbox.bytes(bytes, spent);
  }

  /**
   * Completes the response to the client, and returns the upstream connection to the pool if it can be reused. The
   * exchange is marked as done last, so that `destroy` still cleans up after an exception in an earlier step.
   */
  answerEnd(trailers: Fields): void {
    const { downstream, pool, dropFromAnswer } = this.#options;
    const upstream = this.#upstream;
    const answer = this.#answer;
    if (!upstream || !answer || this.#done) return;
    if (this.#answerFraming === 'chunked') downstream.outbox.text(`${passedTrailers(trailers, dropFromAnswer)}\r\n`);
    downstream.outbox.flush();
    // The upstream did not wait for the rest of the body, so it is not sent.
    if (!downstream.requestIsWhole) upstream.reset();
    else if (answer.keepAlive && answer.body !== 'close') pool.put(upstream);
    else {
      upstream.release();
      upstream.stream.destroy();
    }
    downstream.finish(this.#keepsClientOpen);
    this.#finish({ end: 'answered', status: answer.status, headMs: this.#headMs ?? 0, code: this.#failureCode });
  }

  /**
   * Writes the buffered part of the response to the client, and pauses the upstream on backpressure. If more data may
   * follow in this turn of the event loop (`mayContinue`), a small write is deferred to join them. After status 101, it
   * splices the two connections instead.
   */
  answerFlush(mayContinue = false): void {
    if (this.#answer?.status === switching) return this.#splice(this.#answer.status);
    if (this.#done) return;

    const { outbox } = this.#options.downstream;
    if (mayContinue && outbox.size < maxGatheredBytes) return this.#flushSoon();
    if (outbox.flush()) return;
    this.#upstream?.stream.pause();
    this.#countUnread();
  }

  /** Schedules one flush of the response for the end of this turn of the event loop. */
  #flushSoon(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    const flush = (): void => {
      this.#isFlushScheduled = false;
      // After a switch the streams are spliced. A second splice would write each read again, from freed memory.
      if (this.#answer?.status !== switching) this.answerFlush();
    };
    setImmediate(contain('http1_request', this, flush));
  }

  #countUnread(): void {
    if (this.#upstream) this.#options.downstream.countUnread(this.#upstream.stream);
  }

  /** Fails the request because the head of the response has timed out. */
  answerLate(): void {
    this.#timedOut = true;
    this.#upstream?.reset();
    this.answerLost(new Error(`no response within ${Math.round(this.#options.headTimeoutMs)} ms`));
  }

  /** Ends the attempt on an endpoint that does not respond, if the request may move to another one. */
  endpointSilent(): void {
    const isSilent = true;
    if (!this.#options.mayMove?.(isSilent)) return;
    this.#upstream?.reset();
    this.#options.downstream.use(undefined);
    this.#finish({
      end: 'unanswered',
      error: new Error('its machine does not respond'),
      reused: false,
      timedOut: true,
      isSilent: true,
    });
  }

  /**
   * Handles an upstream connection that fails before the response is complete. If the head has arrived, the client's
   * connection is reset, so that it sees the truncation. If a pooled connection turns out to have been closed already,
   * an idempotent request is sent again. Otherwise the result is `unanswered`, and the caller decides about a retry.
   */
  answerLost(error: Error): void {
    if (this.#done) return;
    const { downstream, pool, request } = this.#options;
    const hasHeadArrived = this.#headMs !== undefined;
    if (hasHeadArrived) {
      // Send what is buffered: Caddy repeats a request whose connection ends before the first byte of a response.
      if (error instanceof BadMessage || this.#isFlushScheduled) downstream.outbox.flush();
      resetStream(downstream.stream);
      this.#finish({ end: 'cut', by: 'upstream', headMs: this.#headMs });
      return;
    }
    const reused = (this.#upstream?.uses ?? 0) > 1;
    if (reused && (error as NodeJS.ErrnoException).code === 'EPIPE' && isRepeatable(request)) {
      // The app had closed the connection before the request, so this attempt does not count.
      this.#upstream = undefined;
      pool.dropIdle();
      return this.start();
    }
    downstream.use(undefined);
    this.#finish({ end: 'unanswered', error, reused, timedOut: this.#timedOut });
  }

  /** Opens an upstream connection. If that fails, it ends the exchange as `unsent` and returns undefined. */
  async #connect(): Promise<Upstream | undefined> {
    try {
      return await this.#options.pool.connect();
    } catch (thrown) {
      this.#finish({ end: 'unsent', error: thrown instanceof Error ? thrown : new Error(String(thrown)) });
      return undefined;
    }
  }

  /** Sends the head of the request on an upstream connection, and starts to pass its body on. */
  #send(upstream: Upstream): void {
    const { downstream, pool, head } = this.#options;
    // The client disconnected while the connection opened.
    if (this.#done) return pool.put(upstream);
    // The upstream closed the connection between its handshake and now.
    if (!upstream.isUsable)
      return this.#finish({ end: 'unsent', error: new Error('the connection closed before it was used') });
    upstream.use(this);
    this.#options.silence?.sent(this);
    this.#waitStartedAtMs = this.#options.clock.monotonic();
    upstream.outbox.text(head);
    downstream.read();
    this.requestFlush();
  }

  /**
   * Starts or restarts the timeout for the head of the response, unless that has arrived. Call only while waiting for
   * the upstream: a client may send as slowly as it wants.
   */
  #startHeadTimeout(): void {
    if (this.#headMs !== undefined) return;
    const { headTimeoutMs } = this.#options;
    this.#waitStartedAtMs = this.#options.clock.monotonic();
    this.#upstream?.alarm.set(headTimeoutMs);
  }

  /** Stops the timeouts for the head of the response, and records how long it took. */
  #noteHeadReceived(): void {
    this.#options.silence?.ended(this, true);
    this.#upstream?.alarm.clear();
    this.#headMs = this.#options.clock.monotonic() - this.#waitStartedAtMs;
  }

  #connectionField(): string {
    if (!this.#keepsClientOpen) return 'connection: close\r\n';
    return this.#options.request.minor === 0 ? 'connection: keep-alive\r\n' : '';
  }

  /** Forwards a 1xx response to an HTTP/1.1 client, and returns 'again', as another head follows. */
  #forwardInformational(answer: AnswerHead): 'again' {
    const { downstream, request, dropFromAnswer } = this.#options;
    // Only a client that asked for status 100 expects it.
    const isExpected =
      answer.status !== 100 || (request.fields.get('expect') ?? '').toLowerCase().includes('100-continue');
    if (isExpected && request.minor === 1) downstream.outbox.text(writeAnswerHead(answer, dropFromAnswer));
    return 'again';
  }

  /**
   * Forwards a 101 response, and returns 'over' to stop parsing HTTP. Throws BadMessage if the client asked for no
   * upgrade.
   */
  #forwardUpgrade(answer: AnswerHead): 'over' {
    const { downstream, request, addToAnswer = '', dropFromAnswer } = this.#options;
    if (request.upgrade === undefined) throw new BadMessage('the app switched protocols without a request to do so');
    this.#noteHeadReceived();
    this.#answer = answer;
    const upgrade = answer.fields.get('upgrade') ?? request.upgrade;
    downstream.outbox.text(
      writeAnswerHead(answer, dropFromAnswer, `${addToAnswer}connection: upgrade\r\nupgrade: ${upgrade}\r\n`),
    );
    return 'over';
  }

  /** Pipes the raw connections into each other after an upgrade, and ends the exchange when they close. */
  #splice(status: number): void {
    const upstream = this.#upstream;
    if (this.#done || !upstream) return;
    const { downstream, clock } = this.#options;
    downstream.outbox.flush();
    const clientStream = downstream.detach();
    const upstreamStream = upstream.detach();
    splice(clientStream, upstreamStream, { ...this.#options.splice, backlog: downstream.backlog, clock })
      .then(() => this.#finish({ end: 'answered', status, headMs: this.#headMs ?? 0, code: undefined }))
      .catch((thrown: unknown) => endOwner('http1_request', this, thrown));
  }

  #finish(result: ExchangeResult): void {
    if (this.#done) return;
    this.#done = true;
    // First: after an exception, nothing would end the call.
    this.#resolve(result);
    this.#options.silence?.ended(this, false);
    this.#options.downstream.countUnread();
  }
}

// The calls of one client, and the server memory that they use.
// Guarantees: memory is limited whatever a client sends or does not read: too many bytes in incomplete requests or
// unread responses close a connection of this client; while many responses are unread, complete requests wait and the
// server stops reading from the client. Other clients are answered between its requests, however many it sends at once.
import type { Socket } from 'node:net';
import PQueue from 'p-queue';
import { contain } from '#platform/exceptions.ts';
import { systemClock } from '#platform/time/clock.ts';
import { Connection } from '#http2/connection.ts';
import type { Field } from '#http2/field.ts';
import { errors } from '#http2/frames.ts';
import type { Http2Limits } from '#http2/limits.ts';
import type { Stream, StreamUser } from '#http2/stream.ts';
import type { Client } from './clients.ts';

/** The handler of a call. */
export interface CallUser {
  onData(bytes: Buffer): void;
  /** The request is complete. */
  onEnd(): void;
  /** The client canceled the call or disconnected. */
  onGone(): void;
  /** Everything written so far was sent. */
  onDrain?(): void;
  /** The server is stopping: long streams end here. */
  onStop?(): void;
}

const http2Limits: Omit<Http2Limits, 'backlog'> = {
  anyAuthority: true,
  maxStreams: 16_384,
  headerBytes: 16_384,
  firstWindowBytes: 1_048_576,
  windowBytes: 1_048_576,
  connectionWindowBytes: 16_777_216,
  unconsumedBytes: Number.POSITIVE_INFINITY,
  // Clients open and cancel thousands of watches at once.
  resets: { burst: 50_000, perS: 5000 },
  idleFrames: { burst: 10_000, perS: 1000 },
  prefaceMs: 10_000,
};

const limits = {
  /**
   * The limit for each value of a client's `load`. Above it, the server reads no more requests, and closes a connection
   * with incomplete ones.
   */
  loadBytes: 134_217_728,
  /** Bytes of responses that the client has not read: above this, its next requests wait. */
  waitingBytes: 67_108_864,
  /**
   * A client with waiting requests that reads nothing for so long is disconnected: it holds memory that others need.
   */
  maxStalledMs: 60_000,
  /** Long responses that are built at the same time for one client. */
  longAnswers: 4,
} as const;

/** One request and its response. Data written after the end is dropped. */
export class Call implements StreamUser {
  readonly #stream: Stream;
  readonly #client: ClientCalls;
  user: CallUser | undefined;
  /** Bytes of the request that are kept: of a unary call the whole request, of a stream only the incomplete message. */
  held = 0;
  isComplete = false;
  #isBlocked = false;
  #onDrained: (() => void) | undefined;

  constructor(stream: Stream, client: ClientCalls) {
    this.#stream = stream;
    this.#client = client;
    stream.user = this;
    // A client that still sends its request after the response may stop.
    stream.stopAfterEnd();
  }

  get waitingBytes(): number {
    return this.#stream.waitingBytes;
  }

  /** The client no longer reads a response. */
  get isOver(): boolean {
    return this.#stream.isOver;
  }

  /**
   * Resolves when everything written was sent or the call is over. The call is reset if the client reads nothing for
   * too long.
   */
  drained(): Promise<void> {
    if (!this.#isBlocked || this.isOver) return Promise.resolve();
    return new Promise((resolve) => {
      const cancelDeadline = systemClock.deadline(limits.maxStalledMs, () => {
        this.#stream.reset(errors.enhanceYourCalm);
        resolve();
      });
      this.#onDrained = () => {
        cancelDeadline();
        resolve();
      };
    });
  }

  /** Queues a response that is built while it is sent. */
  queueLong(answer: () => Promise<void>): void {
    this.#client.queueLong(answer);
  }

  headers(block: Buffer): void {
    this.#stream.head(block);
  }

  data(bytes: Buffer): void {
    this.#stream.data(bytes);
    this.#isBlocked = this.waitingBytes > 0;
  }

  /** Releases the received bytes of this call, except for this many. */
  keep(bytes: number): void {
    this.#client.release(this, this.held - bytes);
  }

  /** Ends the response after everything written before it was sent. */
  end(trailers: Buffer): void {
    this.#finish();
    this.#stream.trailers(trailers);
  }

  /** Ends the call with these bytes, and without trailers. */
  endWith(bytes: Buffer): void {
    this.#finish();
    this.#stream.data(bytes, true);
  }

  #finish(): void {
    this.keep(0);
    this.#client.forget(this);
  }

  onData(bytes: Buffer, isEnd: boolean): void {
    this.#stream.consumed(bytes.length);
    this.#client.hold(this, bytes.length);
    if (bytes.length > 0) this.user?.onData(bytes);
    if (isEnd) this.#client.requestComplete(this);
  }

  onTrailers(): void {
    this.#client.requestComplete(this);
  }

  /** Notes that the client has read more. Once nothing waits to be sent, wakes the code that waits for that. */
  onSent(): void {
    this.#client.onRead();
    if (!this.#isBlocked || this.waitingBytes > 0) return;
    this.#isBlocked = false;
    this.#onDrained?.();
    this.user?.onDrain?.();
  }

  onReset(): void {
    this.#finish();
    // Other requests may wait for the room that its unread response took.
    this.#client.answerInNextTurn();
    this.#onDrained?.();
    this.user?.onGone();
  }
}

/** The calls on one connection. */
export class ClientCalls {
  readonly #connection: Connection;
  readonly #client: Client;
  /** The connection's requests in `client.requests`. */
  #counted = 0;
  /** The calls that are not responded yet. */
  readonly #open = new Set<Call>();
  #isStopping = false;
  #longAnswers: PQueue | undefined;
  /**
   * Complete requests that wait until the client has read more of the previous responses, or for the next turn of the
   * event loop.
   */
  readonly #postponed = new Set<Call>();
  #isTurnDue = false;
  #isAnswering = false;
  #progress = 0;
  #progressTimer: NodeJS.Timeout | undefined;
  /** Runs while the server reads nothing from the client because of the load. */
  #loadTimer: NodeJS.Timeout | undefined;

  constructor(
    socket: Socket,
    client: Client,
    { onCall, onClose }: { onCall: (call: Call, fields: readonly Field[]) => void; onClose: () => void },
  ) {
    this.#client = client;
    socket.setNoDelay(true);
    this.#connection = new Connection(socket, { ...http2Limits, backlog: client.backlog }, systemClock, {
      onRequest: (stream, fields, isEnd) => {
        this.#count();
        const call = new Call(stream, this);
        this.#open.add(call);
        onCall(call, fields);
        if (this.#isStopping) call.user?.onStop?.();
        if (isEnd) this.requestComplete(call);
      },
      onOver: () => this.#count(),
      onClose: () => {
        clearTimeout(this.#progressTimer);
        clearTimeout(this.#loadTimer);
        onClose();
      },
    });
  }

  /** Updates the client's total of open requests with this connection's current number of streams. */
  #count(): void {
    const { openStreams } = this.#connection;
    this.#client.requests += openStreams - this.#counted;
    this.#counted = openStreams;
  }

  /** Accepts no more calls, and closes the connection when the open calls are answered. */
  leave(): void {
    this.#isStopping = true;
    this.#connection.leave();
    for (const call of this.#open) call.user?.onStop?.();
  }

  destroy(): void {
    this.#connection.socket.destroy();
  }

  queueLong(answer: () => Promise<void>): void {
    this.#longAnswers ??= new PQueue({ concurrency: limits.longAnswers });
    void this.#longAnswers.add(answer);
  }

  /** Counts received bytes of an incomplete request. Closes the connection if its client has too many such bytes. */
  hold(call: Call, bytes: number): void {
    call.held += bytes;
    const { load } = this.#client;
    load.incomplete += bytes;
    if (load.incomplete > limits.loadBytes)
      this.#connection.refuse(errors.enhanceYourCalm, 'too many bytes in incomplete requests');
  }

  /** Subtracts bytes of a request that are no longer in memory from the load of its client. */
  release(call: Call, bytes: number): void {
    call.held -= bytes;
    this.#client.load[call.isComplete ? 'complete' : 'incomplete'] -= bytes;
  }

  /**
   * Runs a request that has fully arrived. If the client has too many unread responses, or has used up its time in this
   * turn of the event loop, postpones the request and stops reading from the connection.
   */
  requestComplete(call: Call): void {
    call.isComplete = true;
    const { load } = this.#client;
    load.incomplete -= call.held;
    load.complete += call.held;
    if (load.complete > limits.loadBytes) this.#pauseForLoad();
    if (this.#mayAnswer) return this.#answer(call);
    this.#postponed.add(call);
    this.#connection.pauseReceiving(true);
    this.#progressTimer ??= this.#watchProgress(this.#progress);
    this.#awaitTurn();
  }

  get #mayAnswer(): boolean {
    return this.#connection.waitingBytes <= limits.waitingBytes && !this.#client.isTurnOver;
  }

  #answer({ user }: Call): void {
    this.#client.run(() => user?.onEnd());
  }

  #awaitTurn(): void {
    if (this.#client.isTurnOver) this.answerInNextTurn();
  }

  /** Schedules the postponed requests for the next turn of the event loop, unless that is done already. */
  answerInNextTurn(): void {
    if (this.#isTurnDue || this.#postponed.size === 0) return;
    this.#isTurnDue = true;
    setImmediate(() => {
      this.#isTurnDue = false;
      this.#answerPostponed();
    });
  }

  onRead(): void {
    this.#progress++;
    this.#answerPostponed();
  }

  /** Responds to postponed calls for as long as it may. Once none is left, it receives again. */
  #answerPostponed(): void {
    // A response that has to wait calls this method again.
    if (this.#postponed.size === 0 || this.#isAnswering) return;
    this.#isAnswering = true;
    for (const call of this.#postponed) {
      if (!this.#mayAnswer) break;
      this.#postponed.delete(call);
      this.#answer(call);
    }
    this.#isAnswering = false;
    if (this.#postponed.size > 0) return this.#awaitTurn();
    this.#resumeReceiving();
  }

  /** Reads from the connection again once no request waits, unless the client's load is still too high. */
  #resumeReceiving(): void {
    clearTimeout(this.#progressTimer);
    this.#progressTimer = undefined;
    this.#connection.pauseReceiving(this.#loadTimer !== undefined);
  }

  forget(call: Call): void {
    this.#open.delete(call);
    if (this.#postponed.delete(call) && this.#postponed.size === 0) this.#resumeReceiving();
  }

  /** Starts a timer that closes the connection unless the client has read more since the progress count `before`. */
  #watchProgress(before: number): NodeJS.Timeout {
    const look = (): void => {
      if (this.#progress === before) this.destroy();
      else this.#progressTimer = this.#watchProgress(this.#progress);
    };
    return setTimeout(contain('http2_connection', this, look), limits.maxStalledMs).unref();
  }

  /** Stops reading from this connection until the server has answered enough requests of its client. */
  #pauseForLoad(): void {
    this.#connection.pauseReceiving(true);
    this.#loadTimer ??= setTimeout(() => {
      this.#loadTimer = undefined;
      if (this.#client.load.complete > limits.loadBytes) this.#pauseForLoad();
      else this.#connection.pauseReceiving(this.#postponed.size > 0);
    }, 100);
  }
}

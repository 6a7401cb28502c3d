// One HTTP/2 connection (RFC 9113), as server or as client.
// Guarantees: memory is bounded whatever the peer sends; a stream error resets that stream, a connection error or an
// exceeded limit closes the connection; malformed messages never reach a user; a stream's user gets exactly one end.
// Callers must: leave the socket's data to this class, and call `consumed` for the bytes they received.
import type { Duplex } from 'node:stream';
import { contain, endOwner, retryOnce } from '#platform/exceptions.ts';
import type { Clock } from '#platform/ports.ts';
import { Budget } from './budget.ts';
import { Blocks, type HeaderBlock } from './header-blocks.ts';
import { type Field, sizeOf, valueOf } from './field.ts';
import {
  Http2Error,
  defaultWindow,
  errorName,
  errors,
  flags,
  frame,
  FrameReader,
  frameTypes,
  goawayFrame,
  maxWindowBytes,
  maxFrame,
  numberFrame,
  pingFrame,
  preface,
  settings,
  settingsFrame,
  withoutPadding,
} from './frames.ts';
import type { Fields } from './hpack.ts';
import type { Http2Limits } from './limits.ts';
import { checkAnswer, checkRequest, checkTrailers } from './message.ts';
import { Sender } from './sender.ts';
import { type Carrier, type Reset, type Section, Stream, type StreamUser } from './stream.ts';

export interface ConnectionUser {
  /** A request began: sets the stream's user. Its presence makes this the server side. */
  onRequest?: (stream: Stream, fields: readonly Field[], isEnd: boolean) => void;
  /** A request began whose fields are over the size limit. */
  onTooLarge?: (stream: Stream) => void;
  /** The peer's settings arrived: a client may send requests. */
  onReady?: () => void;
  /** A stream ended. */
  onOver?: () => void;
  onClose: () => void;
}

/**
 * How many reset streams to remember, for frames that the peer sent before it saw the reset. Above `maxStreams`, as
 * resets may follow each other quickly.
 */
const maxRememberedResets = 10_000;
/** How long to read on after the last frame: closing a socket with unread bytes discards what was written. */
const lingerMs = 1000;
const slowReaderMs = 60_000;
/**
 * A busy client answers late. Meanwhile it may send requests, and some clients repeat a refused one only once, or
 * never.
 */
const pongMs = 10_000;
/** A client's stream ids end at 2^31. Long before that it opens another connection. */
const lastId = 2 ** 30;
const minGrant = 4096;
const what = 'http2_connection';

export class Connection implements Carrier {
  readonly socket: Duplex;
  readonly #user: ConnectionUser;
  readonly limits: Http2Limits;
  readonly #clock: Clock;
  readonly #isServer: boolean;
  readonly #sender: Sender;
  readonly #frames = new FrameReader();
  readonly #blocks: Blocks;
  readonly #streams = new Map<number, Stream>();
  readonly #resetIds = new Set<number>();
  readonly #resets: Budget;
  readonly #idleFrames: Budget;
  readonly #pings: (() => void)[] = [];
  /** Bytes of the client's preface that have not arrived yet. */
  #prefaceLeft: number;
  #isReady = false;
  /** The peer's settings also allow requests. */
  #isUsable = false;
  #lastPeerId = 0;
  #nextId = 1;
  /** The peer's limit of open streams. */
  #maxStreams = Number.POSITIVE_INFINITY;
  /** No stream has more `sendCredit`. */
  #maxCredit = 0;
  /** Bytes that the peer may still send over all streams. */
  #receiveWindow: number;
  #isPaused = false;
  /** Bytes that users have not consumed yet. */
  #unconsumedBytes = 0;
  /** This side or the peer announced the end: no new streams. */
  #isLeaving = false;
  /** Server side: streams with a higher id are refused. */
  #lastAcceptedId = Number.POSITIVE_INFINITY;
  #isClosing = false;
  /** Monotonic ms of the peer's last frame, and of the last part of a response. */
  lastReceivedAt: number;
  lastResponseAt: number;
  /** Streams that this side has reset. */
  resetsSent = 0;
  /** The peer refuses requests, or reports too many of them. */
  isRefusing = false;
  /** Why the connection was closed, if a rule was broken. */
  violation: string | undefined;

  constructor(socket: Duplex, limits: Http2Limits, clock: Clock, user: ConnectionUser) {
    this.socket = socket;
    this.limits = limits;
    this.#clock = clock;
    this.#user = user;
    this.lastReceivedAt = clock.monotonic();
    this.lastResponseAt = this.lastReceivedAt;
    this.#isServer = user.onRequest !== undefined;
    this.#prefaceLeft = this.#isServer ? preface.length : 0;
    this.#receiveWindow = limits.connectionWindowBytes;
    this.#blocks = new Blocks(limits.headerBytes);
    this.#resets = new Budget(limits.resets, clock);
    this.#idleFrames = new Budget(limits.idleFrames, clock);
    this.#sender = new Sender({
      socket,
      backlog: limits.backlog,
      clock,
      owner: this,
      onEnd: (stream) => this.#sentAll(stream),
    });
    this.#greet();
    this.#listen();
  }

  /** Sends the start of the connection: a client's preface, the settings, and the connection's window. */
  #greet(): void {
    const { maxStreams, firstWindowBytes, headerBytes, connectionWindowBytes } = this.limits;
    if (!this.#isServer) this.#sender.send(preface);
    this.#sender.send(
      settingsFrame([
        this.#isServer ? [settings.maxStreams, maxStreams] : [settings.push, 0],
        [settings.window, firstWindowBytes],
        [settings.maxHeaders, headerBytes],
      ]),
    );
    this.#sender.send(numberFrame(frameTypes.window, 0, connectionWindowBytes - defaultWindow));
  }

  /** Starts to read from the socket, and handles its end. A server also sets a deadline for the peer's settings. */
  #listen(): void {
    const { socket } = this;
    const failIfNoSettings = (): void => {
      if (!this.#isReady) this.#fail(new Http2Error(errors.protocol, 'the peer sent no settings in time'));
    };
    // On the client side the user sets the deadline.
    const cancelDeadline = this.#isServer
      ? this.#after(this.limits.prefaceMs, failIfNoSettings)
      : (): void => undefined;
    const end = (): void => void socket.destroy();
    const notifyClosed = (): void => {
      cancelDeadline();
      this.#endAllStreams({
        code: errors.cancel,
        by: 'connection',
        isUnprocessed: false,
        message: 'the connection closed',
      });
      this.#user.onClose();
    };
    // The event comes only once, and a user who misses it would wait for ever.
    const closed = contain(what, this, () => retryOnce(what, notifyClosed));
    socket.on('error', end);
    socket.on('end', end);
    socket.once('close', closed);
    socket.on(
      'data',
      contain(what, this, (bytes: Buffer) => this.#read(bytes)),
    );
    if (socket.destroyed) setImmediate(closed);
  }

  #after(ms: number, run: () => void): () => void {
    return this.#clock.deadline(ms, contain(what, this, run));
  }

  // ---------------------------------------------------------------- lifecycle

  get openStreams(): number {
    return this.#streams.size;
  }

  /** The peer's settings have arrived. */
  get isReady(): boolean {
    return this.#isReady;
  }

  get isLeaving(): boolean {
    return this.#isLeaving;
  }

  /** How many more requests may begin. */
  get room(): number {
    const isOpen = this.#isReady && !this.#isLeaving && !this.#isClosing && !this.socket.destroyed;
    return isOpen ? this.#maxStreams - this.#streams.size : 0;
  }

  /** Bytes of DATA that are not sent yet. */
  get waitingBytes(): number {
    return this.#sender.waitingBytes;
  }

  /** Received bytes that the users of streams have not consumed. */
  get unconsumedBytes(): number {
    return this.#unconsumedBytes;
  }

  /**
   * Opens a stream, and sends the head of a request. Call it only on the client side, and only if `room` is above 0.
   */
  request(fields: readonly Field[], isEnd: boolean, user: StreamUser): Stream {
    const stream = this.#open(this.#nextId);
    this.#nextId += 2;
    if (this.#nextId > lastId) this.#isLeaving = true;
    try {
      stream.user = user;
      stream.isHead = valueOf(fields, ':method') === 'HEAD';
      this.#sendOrClose(() => this.#sender.headers(stream, fields, isEnd));
      return stream;
    } catch (thrown) {
      this.#streams.delete(stream.id);
      throw thrown;
    }
  }

  /** Calls `onPong` when the peer has answered. */
  ping(onPong: () => void): void {
    this.#pings.push(onPong);
    this.#sender.send(pingFrame(Buffer.alloc(8), false));
  }

  /** Refuses new streams, and closes when the open ones have ended. */
  leave(): void {
    if (this.#isLeaving) return this.#closeIfDone();
    this.#isLeaving = true;
    if (!this.#isServer) return this.#closeIfDone();
    // Requests that are already on their way are served (RFC 9113 §6.8): after the answer to the ping, none can follow.
    this.#sender.send(goawayFrame(maxWindowBytes, errors.none, ''));
    const refuseNewStreams = (): void => {
      cancelDeadline();
      if (this.#lastAcceptedId < Number.POSITIVE_INFINITY || this.#isClosing) return;
      // Announce the last id before refusing anything above it.
      this.#sender.send(goawayFrame(this.#lastPeerId, errors.none, ''));
      this.#lastAcceptedId = this.#lastPeerId;
      this.#closeIfDone();
    };
    const cancelDeadline = this.#after(pongMs, refuseNewStreams);
    this.ping(refuseNewStreams);
  }

  /** Ends the connection because the peer broke a rule or a limit, and sends it the reason. */
  refuse(code: number, message: string): void {
    this.#fail(new Http2Error(code, message));
  }

  /** Closes after a fault on this side. */
  destroy(error?: Error): void {
    const reason = new Http2Error(errors.internal, error ? 'internal error' : 'connection cancelled');
    retryOnce(what, () => this.#fail(reason));
  }

  /** Closes a connection that is shutting down, once it has no streams and, as a server, accepts no new ones. */
  #closeIfDone(): void {
    const isServing = this.#isServer && this.#lastAcceptedId === Number.POSITIVE_INFINITY;
    if (!this.#isLeaving || isServing || this.#streams.size > 0 || this.#isClosing) return;
    this.#close(slowReaderMs);
  }

  /** Sends GOAWAY with the error, closes the connection, and resets all streams for their users. */
  #fail({ code, message }: Http2Error): void {
    if (this.#isClosing) return void this.socket.destroy();
    this.violation = message;
    this.#sender.send(goawayFrame(this.#lastPeerId, code, message));
    this.#close(lingerMs);
    this.#endAllStreams({ code, by: 'connection', isUnprocessed: false, message: `the connection closed: ${message}` });
  }

  /** Gives the peer `withinMs` to read what is left. */
  #close(withinMs: number): void {
    this.#isClosing = true;
    this.#sender.flush();
    const destroy = (): void => void this.socket.destroy();
    this.socket.once('close', this.#after(withinMs, destroy));
    this.socket.end(() => this.#after(lingerMs, destroy));
  }

  #endAllStreams(reset: Reset): void {
    for (const stream of this.#streams.values()) this.#endStream(stream, reset);
  }

  // ---------------------------------------------------------------- calls from streams

  sendHead(stream: Stream, section: Section, isEnd: boolean): void {
    this.#sendOrClose(() => this.#sender.headers(stream, section, isEnd));
  }

  sendData(stream: Stream, bytes: Buffer, isEnd: boolean): void {
    this.#sendOrClose(() => this.#sender.data(stream, bytes, isEnd));
  }

  sendTrailers(stream: Stream, section: Section): void {
    this.#sendOrClose(() => this.#sender.trailers(stream, section));
  }

  /**
   * Runs `send`, and closes the connection if it throws: the peer may then lack part of a message or of the header
   * table.
   */
  #sendOrClose(send: () => void): void {
    try {
      send();
    } catch (thrown) {
      this.destroy();
      throw thrown;
    }
  }

  consumed(stream: Stream, bytes: number): void {
    const count = Math.min(bytes, stream.held);
    stream.held -= count;
    this.#unconsumedBytes -= count;
    this.#grantWindow(stream);
  }

  /** Adds to the bytes that are kept for a request until its stream ends; `bytes` may be negative. */
  keep(stream: Stream, bytes: number): void {
    if (stream.isOver) return;
    stream.keptBytes += bytes;
    this.#sender.keep(bytes);
  }

  /** Pauses or resumes receiving. While it is paused, the peer gets no more of the connection's window. */
  pauseReceiving(isPaused: boolean): void {
    this.#isPaused = isPaused;
    this.#openWindow();
  }

  /** Refills the connection's receive window once half of it is used, unless receiving is paused. */
  #openWindow(): void {
    const { connectionWindowBytes } = this.limits;
    if (this.#receiveWindow > connectionWindowBytes / 2 || this.#isPaused) return;
    this.#sender.send(numberFrame(frameTypes.window, 0, connectionWindowBytes - this.#receiveWindow));
    this.#receiveWindow = connectionWindowBytes;
  }

  /**
   * Sends WINDOW_UPDATE to refill a stream's receive window, less the bytes that its user has not consumed (`held`).
   * Under memory pressure it grants less or nothing. Runs whenever bytes are received or consumed.
   */
  #grantWindow(stream: Stream): void {
    if (stream.isReceived || stream.isOver) return;
    const { firstWindowBytes, windowBytes, unconsumedBytes, backlog } = this.limits;
    if (backlog.isHigh && stream.held > 0) return;
    const targetWindow = this.#unconsumedBytes > unconsumedBytes ? firstWindowBytes : windowBytes;
    const more = targetWindow - stream.held - stream.receiveWindow;
    // Extend the window before the peer has used it up, but never for a few bytes.
    if (more < Math.max(minGrant, Math.min(stream.receiveWindow, targetWindow / 2))) return;
    this.#sender.send(numberFrame(frameTypes.window, stream.id, more));
    stream.receiveWindow += more;
  }

  reset(stream: Stream, code: number): void {
    this.resetsSent++;
    this.#resetIds.add(stream.id);
    if (this.#resetIds.size > maxRememberedResets) this.#resetIds.delete(this.#resetIds.values().next().value ?? 0);
    this.#sender.send(numberFrame(frameTypes.reset, stream.id, code));
    this.#dropUnconsumed(stream);
    this.#endStream(stream, undefined);
  }

  /** Discards the waiting data if the peer accepts none of it for a while, then sends what follows. */
  dropIfStalled(stream: Stream): void {
    const before = stream.waitingBytes;
    this.#after(lingerMs, () => {
      if (stream.waitingBytes === 0) return;
      if (stream.waitingBytes < before) return this.dropIfStalled(stream);
      this.#sender.forget(stream);
      stream.next?.();
    });
  }

  fault(stream: Stream, error: Error | undefined): void {
    this.reset(stream, errors.internal);
    stream.giveReset({
      code: errors.internal,
      by: 'fault',
      isUnprocessed: false,
      message: error?.message ?? 'cancelled',
    });
  }

  /** Resets a stream whose rule the peer broke, and gives the message to the stream's user. */
  #refuseStream(stream: Stream, { code, message }: Http2Error): void {
    this.reset(stream, code);
    stream.giveReset({ code, by: 'fault', isUnprocessed: false, message });
    if (this.#isServer) this.#countCancelled();
  }

  // ---------------------------------------------------------------- lifecycle of streams

  #open(id: number): Stream {
    const stream = new Stream(this, id, this.limits.firstWindowBytes);
    this.#streams.set(id, stream);
    return stream;
  }

  #sentAll(stream: Stream): void {
    stream.isSent = true;
    if (stream.isReceived) this.#endStream(stream, undefined);
    // The response is complete: the peer may stop sending its request.
    else if (stream.stopCode !== undefined) this.reset(stream, stream.stopCode);
  }

  #receivedAll(stream: Stream): void {
    if (stream.isSent) this.#endStream(stream, undefined);
  }

  /**
   * Ends a stream, and frees what it holds. `reset` is what to report to its user. A stream that has completed normally
   * refunds the peer's rate limits.
   */
  #endStream(stream: Stream, reset: Reset | undefined): void {
    if (stream.isOver) return;
    stream.isOver = true;
    this.#streams.delete(stream.id);
    // First, so that an exception below cannot leave the user waiting.
    if (reset) stream.giveReset(reset);
    this.#sender.forget(stream);
    if (stream.keptBytes > 0) this.#sender.keep(-stream.keptBytes);
    if (reset || stream.stopCode !== undefined) this.#dropUnconsumed(stream);
    if (!reset && stream.isSent && stream.isReceived) {
      this.#resets.earn(1);
      // A client may extend the window of each call at once, even if the response has no data.
      this.#idleFrames.earn(2);
    }
    this.#user.onOver?.();
    this.#closeIfDone();
  }

  #dropUnconsumed(stream: Stream): void {
    this.#unconsumedBytes -= stream.held;
    stream.held = 0;
  }

  // ---------------------------------------------------------------- received frames

  /** Parses received bytes into frames, and then sends what they have allowed. A protocol error ends the connection. */
  #read(bytes: Buffer): void {
    this.lastReceivedAt = this.#clock.monotonic();
    if (this.#isClosing) return;
    try {
      const rest = this.#prefaceLeft > 0 ? this.#readPreface(bytes) : bytes;
      if (rest.length > 0) this.#frames.read(rest, this.#frame);
      // Once for all window updates: if each were used by itself, frames would become ever smaller (silly window
      // syndrome).
      if (!this.#isClosing) this.#sender.pump();
    } catch (thrown) {
      if (!(thrown instanceof Http2Error)) throw thrown;
      this.#fail(this.#isReady || this.#isServer ? thrown : explainNotHttp2(bytes, thrown));
    }
  }

  #readPreface(bytes: Buffer): Buffer {
    const from = preface.length - this.#prefaceLeft;
    const length = Math.min(this.#prefaceLeft, bytes.length);
    if (bytes.compare(preface, from, from + length, 0, length) !== 0)
      throw new Http2Error(errors.protocol, 'this port speaks HTTP/2 only');
    this.#prefaceLeft -= length;
    return bytes.subarray(length);
  }

  /** Hands a frame to the handler of its type. Throws Http2Error if it is not allowed now. */
  #frame = (type: number, flagged: number, id: number, payload: Buffer): void => {
    if (this.#isClosing) return;
    if (!this.#isReady && type !== frameTypes.settings)
      throw new Http2Error(errors.protocol, 'the first frame must be SETTINGS');
    if (this.#blocks.isOpen && type !== frameTypes.continuation)
      throw new Http2Error(errors.protocol, 'a header block was interrupted by another frame');
    switch (type) {
      case frameTypes.data:
        return this.#onData(flagged, id, payload);
      case frameTypes.headers:
        return this.#onBlock(this.#blocks.begin(flagged, id, payload));
      case frameTypes.continuation:
        return this.#onBlock(this.#blocks.proceed(flagged, id, payload));
      case frameTypes.reset:
        return this.#onReset(id, payload);
      case frameTypes.settings:
        return this.#onSettings(flagged, id, payload);
      case frameTypes.ping:
        return this.#onPing(flagged, id, payload);
      case frameTypes.goaway:
        return this.#onGoaway(id, payload);
      case frameTypes.window:
        return this.#onWindow(id, payload);
      case frameTypes.push:
        throw new Http2Error(errors.protocol, 'PUSH_PROMISE is not allowed');
      case frameTypes.priority:
        this.#countIdleFrame();
        return this.#onPriority(id, payload);
      default:
        // Unknown frame types belong to extensions, which end at this hop.
        this.#countIdleFrame();
    }
  };

  /**
   * Counts a frame without effect, and throws if there are too many: they cost processor time. It counts as `cost`
   * frames.
   */
  #countIdleFrame(cost = 1): void {
    if (this.#idleFrames.spend(cost)) return;
    this.#idleFrames.earn(this.#sender.takeUseful());
    if (!this.#idleFrames.spend(cost)) throw new Http2Error(errors.enhanceYourCalm, 'too many frames without effect');
  }

  /** Returns the stream of a frame, or undefined if it ended before the peer could know. */
  #streamOf(id: number): Stream | undefined {
    const begun = this.#isServer ? this.#lastPeerId : this.#nextId - 2;
    if (id % 2 === 0 || id > begun) throw new Http2Error(errors.protocol, `stream ${id} does not exist`);
    return this.#streams.get(id);
  }

  /** Handles a DATA frame: charges the connection's window, and passes the body to its stream. */
  #onData(flagged: number, id: number, payload: Buffer): void {
    const stream = this.#streamOf(id);
    this.#receiveWindow -= payload.length;
    if (this.#receiveWindow < 0) throw new Http2Error(errors.flowControl, "the peer exceeded the connection's window");
    this.#openWindow();
    const body = withoutPadding(flagged, payload);
    const isEnd = (flagged & flags.endStream) !== 0;
    if (body.length > 0 || isEnd) this.#idleFrames.earn(1);
    else this.#countIdleFrame();
    if (stream) this.#takeData(stream, body, payload.length - body.length, isEnd);
    else if (!this.#resetIds.has(id)) this.#onLate(id);
  }

  /** Gives received data to a stream and charges its window. Data that the stream must not get resets it. */
  #takeData(stream: Stream, body: Buffer, padding: number, isEnd: boolean): void {
    this.lastResponseAt = this.lastReceivedAt;
    stream.receiveWindow -= body.length + padding;
    const wrong = stream.take(body.length, isEnd);
    if (wrong) return this.#refuseStream(stream, wrong);
    stream.held += body.length + padding;
    this.#unconsumedBytes += body.length + padding;
    if (padding > 0) this.consumed(stream, padding);
    if (body.length > 0 || isEnd) stream.giveData(body, isEnd);
    if (isEnd) this.#receivedAll(stream);
    else this.#grantWindow(stream);
  }

  /** Answers a frame for a stream that had ended in both directions with a reset. */
  #onLate(id: number): void {
    this.#countIdleFrame();
    this.#sender.send(numberFrame(frameTypes.reset, id, errors.streamClosed));
  }

  /**
   * Hands on a complete header block as a request, a response or trailers. `block` is undefined while it is incomplete.
   */
  #onBlock(block: HeaderBlock | undefined): void {
    if (!block) return;
    const { id, fields, isEnd } = block;
    if (this.#isServer && !this.#streams.has(id)) return this.#onRequest(block);
    const stream = this.#streamOf(id);
    if (!stream) return;
    this.lastResponseAt = this.lastReceivedAt;
    if (!fields) return this.#refuseStream(stream, tooLarge(this.limits.headerBytes));
    if (stream.hasHead) this.#onTrailers(stream, fields, isEnd);
    else this.#onAnswer(stream, fields, isEnd);
  }

  /**
   * Opens a stream for the head of a new request, and passes it on, unless it is invalid or beyond the limits. `fields`
   * is undefined if the head is too large; the user then gets `onTooLarge`.
   */
  #onRequest({ id, fields, isEnd }: HeaderBlock): void {
    if (id % 2 === 0) throw new Http2Error(errors.protocol, `a client cannot open stream ${id}`);
    if (id <= this.#lastPeerId) {
      if (this.#resetIds.has(id)) return this.#countIdleFrame();
      throw new Http2Error(errors.streamClosed, `stream ${id} continues after its end`);
    }
    this.#lastPeerId = id;
    const stream = this.#open(id);
    if (id > this.#lastAcceptedId || this.#streams.size > this.limits.maxStreams) {
      this.reset(stream, errors.refused);
      return this.#countCancelled();
    }
    if (!fields) this.#countCancelled();
    const head = checkRequest(fields ?? [], this.limits.anyAuthority);
    stream.hasHead = true;
    stream.missing = head.length;
    const fault = fields && (head.fault ?? stream.take(0, isEnd)?.message);
    if (fault !== undefined) return this.#refuseStream(stream, new Http2Error(errors.protocol, fault));
    stream.isReceived = isEnd;
    this.keep(stream, sizeOf(fields ?? []));
    // The data exceeded the length, and the stream was reset.
    if (stream.isOver) return;
    this.#giveRequest(stream, fields, isEnd);
    if (isEnd) this.#receivedAll(stream);
  }

  #giveRequest(stream: Stream, fields: Fields, isEnd: boolean): void {
    try {
      if (fields) this.#user.onRequest?.(stream, fields, isEnd);
      else this.#user.onTooLarge?.(stream);
    } catch (thrown) {
      endOwner('http2_stream', stream, thrown);
    }
  }

  /** Validates the head of a response, and passes it to the stream's user. */
  #onAnswer(stream: Stream, fields: readonly Field[], isEnd: boolean): void {
    const { fault, length, status } = checkAnswer(fields);
    const isFinal = status >= 200;
    if (fault !== undefined) return this.#refuseStream(stream, new Http2Error(errors.protocol, fault));
    if (!isFinal && isEnd)
      return this.#refuseStream(stream, new Http2Error(errors.protocol, `the response ends with status ${status}`));
    stream.hasHead = isFinal;
    stream.missing = stream.isHead || status === 204 || status === 304 ? undefined : length;
    const wrong = isFinal ? stream.take(0, isEnd) : undefined;
    if (wrong) return this.#refuseStream(stream, wrong);
    stream.giveHead(fields, isEnd);
    if (isEnd) this.#receivedAll(stream);
  }

  /** Validates trailers, passes them to the stream's user, and ends the receiving side. */
  #onTrailers(stream: Stream, fields: readonly Field[], isEnd: boolean): void {
    const fault = checkTrailers(fields) ?? (isEnd ? undefined : 'trailers must end the stream');
    const wrong = stream.take(0, true) ?? (fault === undefined ? undefined : new Http2Error(errors.protocol, fault));
    if (wrong) return this.#refuseStream(stream, wrong);
    if (this.#isServer) this.keep(stream, sizeOf(fields));
    if (stream.isOver) return;
    stream.giveTrailers(fields);
    this.#receivedAll(stream);
  }

  /** Handles RST_STREAM: ends the stream, and reports whether the peer has left the request unprocessed. */
  #onReset(id: number, payload: Buffer): void {
    if (payload.length !== 4) throw new Http2Error(errors.frameSize, 'RST_STREAM must have 4 bytes');
    const stream = this.#streamOf(id);
    if (!stream) return this.#countIdleFrame();
    if (this.#isServer) this.#countCancelled();
    const code = payload.readUInt32BE(0);
    if (code === errors.refused || code === errors.enhanceYourCalm) this.isRefusing = true;
    // The whole body has arrived, and only END_STREAM is missing: node's server does this if a window is used up.
    if (code === errors.none && stream.missing === 0 && !stream.isReceived) {
      stream.isReceived = true;
      stream.giveData(Buffer.alloc(0), true);
    }
    this.#endStream(stream, {
      code,
      by: 'peer',
      isUnprocessed: code === errors.refused,
      message: `the peer reset the stream: ${errorName(code)}`,
    });
  }

  /** Counts a cancelled request, and throws if there are too many: they cost as much as others. */
  #countCancelled(): void {
    if (!this.#resets.spend()) throw new Http2Error(errors.enhanceYourCalm, 'too many cancelled requests');
  }

  /** Applies and acknowledges the peer's settings. The first ones make the connection ready. */
  #onSettings(flagged: number, id: number, payload: Buffer): void {
    const isAck = (flagged & flags.ack) !== 0;
    if (id !== 0 || (isAck && !this.#isReady))
      throw new Http2Error(errors.protocol, 'SETTINGS must come first, on stream 0');
    if (payload.length % 6 !== 0 || (isAck && payload.length > 0))
      throw new Http2Error(errors.frameSize, 'SETTINGS is truncated');
    this.#countIdleFrame();
    if (isAck) return;
    for (let at = 0; at < payload.length; at += 6) {
      if (at > 0) this.#countIdleFrame();
      this.#applySetting(payload.readUInt16BE(at), payload.readUInt32BE(at + 2));
    }
    this.#sender.send(frame(frameTypes.settings, flags.ack, 0, 0));
    // After the acknowledgement, as the peer applies its new windows only then.
    this.#sender.pump();
    this.#isReady = true;
    // A server that allows no streams at first sends SETTINGS again when it does.
    if (this.#isUsable || this.#maxStreams === 0) return;
    this.#isUsable = true;
    this.#user.onReady?.();
  }

  /** Applies one setting of the peer, and ignores an unknown one. Throws Http2Error for an invalid value. */
  #applySetting(setting: number, value: number): void {
    switch (setting) {
      case settings.headerTable:
        return this.#sender.resizeTable(value);
      case settings.push:
        if (value > (this.#isServer ? 1 : 0)) throw new Http2Error(errors.protocol, 'SETTINGS_ENABLE_PUSH is invalid');
        return;
      case settings.maxStreams:
        this.#maxStreams = value;
        return;
      case settings.window:
        return this.#resizeWindows(value);
      case settings.maxFrame:
        if (value < maxFrame || value >= 2 ** 24)
          throw new Http2Error(errors.protocol, 'SETTINGS_MAX_FRAME_SIZE is invalid');
        return;
      default:
    }
  }

  /** Applies the peer's new initial window to all streams. Throws Http2Error if the window of one would overflow. */
  #resizeWindows(initial: number): void {
    if (initial + this.#maxCredit > maxWindowBytes) {
      // The stream with the most credit may have ended.
      this.#countIdleFrame(this.#streams.size);
      this.#maxCredit = 0;
      for (const { sendCredit } of this.#streams.values()) this.#maxCredit = Math.max(this.#maxCredit, sendCredit);
    }
    if (initial + this.#maxCredit > maxWindowBytes)
      throw new Http2Error(errors.flowControl, 'a flow-control window is too large');
    this.#countIdleFrame(this.#sender.resizeWindows(initial));
  }

  #onPing(flagged: number, id: number, payload: Buffer): void {
    if (id !== 0) throw new Http2Error(errors.protocol, 'PING must be on stream 0');
    if (payload.length !== 8) throw new Http2Error(errors.frameSize, 'PING must have 8 bytes');
    this.#countIdleFrame();
    if ((flagged & flags.ack) !== 0) return this.#pings.shift()?.();
    this.#sender.send(pingFrame(payload, true));
  }

  /** Handles GOAWAY. A client then opens no more streams, and ends those that the server has not processed. */
  #onGoaway(id: number, payload: Buffer): void {
    if (id !== 0) throw new Http2Error(errors.protocol, 'GOAWAY must be on stream 0');
    if (payload.length < 8) throw new Http2Error(errors.frameSize, 'GOAWAY is truncated');
    const code = payload.readUInt32BE(4);
    if (this.#isServer && code !== errors.none)
      throw new Http2Error(errors.none, `the client closed the connection: ${errorName(code)}`);
    this.#countIdleFrame();
    // A client's GOAWAY limits pushes only, and there are none: its requests may still be on their way.
    if (this.#isServer) return;
    this.#isLeaving = true;
    this.#endUnprocessed(payload.readUInt32BE(0) & 0x7fffffff, code);
    this.#closeIfDone();
  }

  #endUnprocessed(last: number, code: number): void {
    const reset: Reset = {
      code,
      by: 'connection',
      isUnprocessed: true,
      message: `the server refused further requests: ${errorName(code)}`,
    };
    for (const stream of this.#streams.values()) if (stream.id > last) this.#endStream(stream, reset);
  }

  /** Handles WINDOW_UPDATE: extends the window of the connection or of a stream for sending. */
  #onWindow(id: number, payload: Buffer): void {
    if (payload.length !== 4) throw new Http2Error(errors.frameSize, 'WINDOW_UPDATE must have 4 bytes');
    this.#countIdleFrame();
    const more = payload.readUInt32BE(0) & 0x7fffffff;
    const stream = id === 0 ? undefined : this.#streamOf(id);
    if (id !== 0 && !stream) return;
    if (stream) this.#maxCredit = Math.max(this.#maxCredit, (stream.sendCredit += more));
    else this.#sender.window += more;
    const wrong = faultOfWindow(more, stream ? this.#sender.windowOf(stream) : this.#sender.window);
    if (!wrong) return stream && this.#sender.queue(stream);
    if (!stream) throw wrong;
    this.#refuseStream(stream, wrong);
  }

  /** Checks the form of a PRIORITY frame, which has no effect (RFC 9113 §5.3.2). */
  #onPriority(id: number, payload: Buffer): void {
    if (id === 0) throw new Http2Error(errors.protocol, 'PRIORITY must name a stream');
    if (payload.length === 5) return;
    const wrong = new Http2Error(errors.frameSize, 'PRIORITY must have 5 bytes');
    const stream = this.#streams.get(id);
    if (!stream) throw wrong;
    this.#refuseStream(stream, wrong);
  }
}

function faultOfWindow(more: number, window: number): Http2Error | undefined {
  if (more === 0) return new Http2Error(errors.protocol, 'WINDOW_UPDATE must not be 0');
  return window > maxWindowBytes ? new Http2Error(errors.flowControl, 'a flow-control window is too large') : undefined;
}

/** Names the likely cause for the operator instead of a frame error. */
function explainNotHttp2(bytes: Buffer, { code, message }: Http2Error): Http2Error {
  const isHttp1 = bytes.toString('latin1', 0, 5) === 'HTTP/';
  return new Http2Error(
    code,
    isHttp1 ? 'the server responds in HTTP/1, not in HTTP/2' : `the server does not speak HTTP/2: ${message}`,
  );
}

const tooLarge = (bytes: number): Http2Error =>
  new Http2Error(errors.cancel, `the header fields are larger than ${bytes} bytes`);

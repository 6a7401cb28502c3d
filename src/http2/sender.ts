// The sending side of one HTTP/2 connection.
// Guarantees: frames of one event-loop turn leave together, in the order of the calls; DATA stays within the peer's
// windows; waiting streams alternate, one frame each; a peer that keeps asking without reading is disconnected.
import type { Duplex } from 'node:stream';
import { contain } from '#platform/exceptions.ts';
import type { Clock } from '#platform/ports.ts';
import type { Backlog } from './backlog.ts';
import { sizeOf } from './field.ts';
import { defaultWindow, errors, flags, frame, frameHead, frameTypes, headLength, maxFrame } from './frames.ts';
import { HeaderWriter } from './hpack.ts';
import { appendRetained } from './retained-bytes.ts';
import type { Section, Stream } from './stream.ts';

/** Bytes of a long body to write at once. */
const pieceBytes = 262_144;
/**
 * Unread bytes above which the peer is disconnected. HEADERS, RST_STREAM, PING and SETTINGS have no window; hundreds of
 * gRPC errors with long details must fit.
 */
const unreadControlBytes = 33_554_432;
const usefulBytes = 1024;
/** Readers of small pieces send two window updates for each. */
const bytesPerUpdate = 256;
/** Up to this size, one copied buffer is cheaper than several writes. */
const copiedBytes = 16_384;

export interface SenderOptions {
  socket: Duplex;
  backlog: Backlog;
  clock: Clock;
  owner: { destroy(error?: Error): void; refuse(code: number, message: string): void };
  /** The last frame of a stream's message was sent. */
  onEnd: (stream: Stream) => void;
}

export class Sender {
  readonly #options: SenderOptions;
  readonly #socket: Duplex;
  readonly #flushSoon: () => void;
  readonly #writer = new HeaderWriter();
  /** Streams with waiting data, in the order to send. */
  readonly #due = new Set<Stream>();
  /** Streams with waiting data that have used up their window. */
  readonly #blocked = new Set<Stream>();
  /**
   * The initial window of all streams. Streams count from it, so that a change costs the same with any number of
   * streams.
   */
  #initialWindow = defaultWindow;
  #out: Buffer[] = [];
  #outBytes = 0;
  #isFlushDue = false;
  #earnedCredit = 0;
  /** Written bytes that the socket has buffered, while it asks to wait. */
  #unreadBytes = 0;
  /** Send window of the connection. */
  window = defaultWindow;
  /** Waiting DATA of all streams. */
  waitingBytes = 0;
  /** Waiting DATA, buffered bytes, and the fields kept for open streams. */
  keptBytes = 0;
  movedAt: number;

  constructor(options: SenderOptions) {
    const { socket, clock, owner } = options;
    this.#options = options;
    this.#socket = socket;
    this.movedAt = clock.monotonic();
    this.#flushSoon = contain('http2_connection', owner, () => this.flush());
    socket.on(
      'drain',
      contain('http2_connection', owner, () => {
        this.movedAt = clock.monotonic();
        this.#noteUnread();
        this.pump();
      }),
    );
    socket.on(
      'close',
      contain('http2_connection', owner, () => this.#noteUnread()),
    );
  }

  tooSlow(): void {
    this.#options.owner.refuse(errors.enhanceYourCalm, 'the peer reads too slowly');
  }

  resizeTable(size: number): void {
    this.#writer.resize(size);
  }

  /** Sends a frame, whose payload may be a separate buffer. */
  send(bytes: Buffer, payload?: Buffer): void {
    this.#out.push(bytes);
    this.#outBytes += bytes.length;
    if (payload) this.#out.push(payload);
    if (payload) this.#outBytes += payload.length;
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    setImmediate(this.#flushSoon);
  }

  /** Writes the queued frames to the socket. Closes it if the peer leaves too much unread. */
  flush(): void {
    this.#isFlushDue = false;
    const out = this.#out;
    const [first] = out;
    if (!first || this.#socket.destroyed || this.#socket.writableEnded) return;
    this.#out = [];
    if (out.length === 1) this.#socket.write(first);
    else if (this.#outBytes < copiedBytes) this.#socket.write(Buffer.concat(out, this.#outBytes));
    else {
      this.#socket.cork();
      for (const bytes of out) this.#socket.write(bytes);
      this.#socket.uncork();
    }
    this.#outBytes = 0;
    if (this.#socket.writableLength > unreadControlBytes) this.#socket.destroy();
    this.#noteUnread();
  }

  /** Updates the backlog with the bytes in the socket's buffer: header blocks and resets wait nowhere else. */
  #noteUnread(): void {
    const { destroyed, writableNeedDrain, writableLength } = this.#socket;
    const more = (writableNeedDrain && !destroyed ? writableLength : 0) - this.#unreadBytes;
    if (more === 0) return;
    this.#unreadBytes += more;
    this.keep(more);
  }

  /** Sends a header section as a HEADERS frame, with CONTINUATION frames if it is large. */
  headers(stream: Stream, section: Section, isEnd: boolean): void {
    const block = Buffer.isBuffer(section) ? section : this.#writer.write(section);
    const ended = isEnd ? flags.endStream : 0;
    let at = Math.min(block.length, maxFrame);
    this.#sendBlock(
      frameTypes.headers,
      ended | (at === block.length ? flags.endHeaders : 0),
      stream.id,
      block.subarray(0, at),
    );
    while (at < block.length) {
      const part = block.subarray(at, at + maxFrame);
      at += part.length;
      this.#sendBlock(frameTypes.continuation, at === block.length ? flags.endHeaders : 0, stream.id, part);
    }
    if (isEnd) this.#options.onEnd(stream);
  }

  #sendBlock(type: number, flagged: number, id: number, part: Buffer): void {
    const bytes = frame(type, flagged, id, part.length);
    part.copy(bytes, headLength);
    this.send(bytes);
  }

  /** Sends data at once if the windows and the socket allow it, and queues it otherwise. */
  data(stream: Stream, bytes: Buffer, isEnd: boolean): void {
    const fits =
      bytes.length <= Math.min(maxFrame, this.windowOf(stream), this.window) && !this.#socket.writableNeedDrain;
    if (stream.waitingBytes === 0 && (fits || bytes.length === 0)) return this.#sendPiece(stream, bytes, isEnd);
    stream.endsWithData = isEnd;
    if (bytes.length === 0) return;
    appendRetained(stream.waiting, bytes);
    this.#addWaitingBytes(stream, bytes.length);
    if (stream.isOver) return;
    this.queue(stream);
    this.pump();
  }

  /** Sends trailers, which end the message: at once, or after the stream's queued data. */
  trailers(stream: Stream, section: Section): void {
    if (stream.waitingBytes === 0) return this.headers(stream, section, true);
    stream.next = () => this.headers(stream, section, true);
    const bytes = Buffer.isBuffer(section) ? section.length : sizeOf(section);
    stream.keptBytes += bytes;
    this.keep(bytes);
  }

  /**
   * Returns and resets the credit for the DATA frames sent since the last call, except those cut short by a tiny
   * window.
   */
  takeUseful(): number {
    const useful = this.#earnedCredit;
    this.#earnedCredit = 0;
    return useful;
  }

  /** Returns the bytes that the peer accepts on a stream. May be negative (RFC 9113 §6.9.2). */
  windowOf(stream: Stream): number {
    return this.#initialWindow + stream.sendCredit;
  }

  /** Changes the window of every stream. Returns how many waiting streams may continue: call `pump`. */
  resizeWindows(initial: number): number {
    const woken = initial > this.#initialWindow ? this.#blocked.size : 0;
    this.#initialWindow = initial;
    if (woken === 0) return 0;
    for (const stream of this.#blocked) this.#due.add(stream);
    this.#blocked.clear();
    return woken;
  }

  /** Lets the next `pump` send the stream's waiting data, if its window is open. */
  queue(stream: Stream): void {
    if (stream.waitingBytes === 0) return;
    const isBlocked = this.windowOf(stream) <= 0;
    (isBlocked ? this.#due : this.#blocked).delete(stream);
    (isBlocked ? this.#blocked : this.#due).add(stream);
  }

  /** Sends waiting data, as far as the socket and the connection's window allow. */
  pump(): void {
    for (const stream of this.#due) {
      if (this.#outBytes >= pieceBytes) this.flush();
      if (this.window <= 0 || this.#socket.writableNeedDrain) return;
      this.#due.delete(stream);
      // The peer may have shrunk the window since.
      if (this.windowOf(stream) > 0) this.#sendWaiting(stream);
      // To the end of the queue.
      this.queue(stream);
    }
  }

  /** Discards the stream's waiting data. */
  forget(stream: Stream): void {
    this.#due.delete(stream);
    this.#blocked.delete(stream);
    if (stream.waitingBytes > 0) this.#addWaitingBytes(stream, -stream.waitingBytes);
    stream.waiting.length = 0;
  }

  /** Adds to the bytes that are kept for open streams; `bytes` may be negative. */
  keep(bytes: number): void {
    this.keptBytes += bytes;
    this.#options.backlog.change(this, bytes);
  }

  #addWaitingBytes(stream: Stream, bytes: number): void {
    stream.waitingBytes += bytes;
    this.waitingBytes += bytes;
    this.keep(bytes);
  }

  /**
   * Sends one frame of a stream's queued data, as large as the windows allow. After the last one, calls `stream.next`.
   */
  #sendWaiting(stream: Stream): void {
    const [first] = stream.waiting;
    if (!first) return;
    const length = Math.min(first.length, maxFrame, this.windowOf(stream), this.window);
    if (length === first.length) stream.waiting.shift();
    else stream.waiting[0] = first.subarray(length);
    this.#addWaitingBytes(stream, -length);
    const isLast = stream.waitingBytes === 0;
    this.#sendPiece(stream, length === first.length ? first : first.subarray(0, length), isLast && stream.endsWithData);
    if (isLast && !stream.isOver) stream.next?.();
  }

  /**
   * Sends one DATA frame, and charges both windows. It also earns the peer credit for the window updates that follow.
   */
  #sendPiece(stream: Stream, bytes: Buffer, isEnd: boolean): void {
    if (bytes.length > 0) this.movedAt = this.#options.clock.monotonic();
    stream.sendCredit -= bytes.length;
    this.window -= bytes.length;
    if (stream.waitingBytes === 0 || bytes.length >= usefulBytes)
      this.#earnedCredit += 2 + bytes.length / bytesPerUpdate;
    this.send(frameHead(frameTypes.data, isEnd ? flags.endStream : 0, stream.id, bytes.length), bytes);
    if (bytes.length > 0) stream.giveSent(bytes.length);
    if (isEnd) this.#options.onEnd(stream);
  }
}

// The downstream side of an HTTP/1 connection: reads one request after another, each after the response to the previous
// one.
// Guarantees: refuses an ambiguous request and closes the connection, so that nothing after it is read as another
// request; closes slow clients; answers clients that closed their side; limits pipelined bytes; closes so that the last
// response still arrives; resets the connection after an exception.
import type { Duplex } from 'node:stream';
import type { Backlog } from '#http2/backlog.ts';
import { contain } from '#platform/exceptions.ts';
import type { Clock, Timer } from '#platform/ports.ts';
import { Alarm } from '#mesh-agent/io/resettable-timeout.ts';
import { CallFailure, failureAnswer } from '#mesh-agent/io/call-failure.ts';
import type { Limits } from '#mesh-agent/io/limits.ts';
import { resetStream } from '#mesh-agent/io/splice.ts';
import { UnreadBytes } from '#mesh-agent/io/unread-bytes.ts';
import { BadMessage, type Fields, noFields } from './headers.ts';
import { readRequestHead, type RequestHead } from './message-head.ts';
import { Outbox } from './write-buffer.ts';
import { type Followed, MessageReader, type MessageSink } from './parser.ts';

/** The handler of a request. */
export interface RequestUser {
  requestBody(bytes: Buffer): void;
  /** The request is complete. */
  requestEnd(trailers: Fields): void;
  /** All bytes of one event were passed on. */
  requestFlush(): void;
  /** The client disconnected, or closed its side in the middle of the request. */
  clientGone(): void;
  /** The client reads again. */
  clientDrained(): void;
}

export interface DownstreamOwner {
  /** A request has arrived; its body waits for `read`. */
  request(downstream: Downstream, head: RequestHead): void;
  closed(downstream: Downstream): void;
}

export interface DownstreamOptions {
  clock: Clock;
  limits: Limits;
  keepAliveMs: number;
  /** Of the client that opened the connection. */
  backlog: Backlog;
}

const lingerMs = 2000;
/** Bytes of a body that `keepBody` keeps. */
const maxKeptBytes = 65_536;
/** Each part of a body counts with at least this size, as it takes memory beyond its bytes. */
const minPartBytes = 1024;
const what = 'http1_connection';

export class Downstream implements MessageSink {
  readonly stream: Duplex;
  readonly outbox: Outbox;
  readonly backlog: Backlog;
  readonly #unread: UnreadBytes;
  readonly #owner: DownstreamOwner;
  readonly #clock: Clock;
  readonly #limits: Limits;
  readonly #keepAliveMs: number;
  readonly #reader: MessageReader;
  #state: 'idle' | 'busy' | 'closing' | 'gone' = 'idle';
  #head: RequestHead | undefined;
  /** Arrived during the current event; the owner does not know it yet. */
  #arrived: RequestHead | undefined;
  #handler: RequestUser | undefined;
  #reading = false;
  /** Parts of a body that no handler reads yet. */
  #unreadBody: Buffer[] = [];
  /** Copies of the parts that the handler has read; undefined unless they are kept. */
  #kept: Buffer[] | undefined;
  /** The size of the body so far, for `maxKeptBytes`. */
  #bodyBytes = 0;
  /** Set once the request is complete. */
  #trailers: Fields | undefined;
  /** Pipelined bytes, sent before the current response. */
  #pipelined: Buffer | undefined;
  #ended = false;
  readonly #alarm: Alarm;
  /** Runs while the connection closes. */
  #timer: Timer | undefined;

  constructor(stream: Duplex, owner: DownstreamOwner, { clock, limits, keepAliveMs, backlog }: DownstreamOptions) {
    this.stream = stream;
    this.outbox = new Outbox(stream);
    this.backlog = backlog;
    this.#unread = new UnreadBytes(backlog, clock, this);
    this.#alarm = new Alarm(clock, what, this, () => this.#onTimeout());
    this.#owner = owner;
    this.#clock = clock;
    this.#limits = limits;
    this.#keepAliveMs = keepAliveMs;
    this.#reader = new MessageReader(this, limits.maxHeadBytes, 'requests');
    stream.on('data', this.#onData);
    stream.on('drain', this.#onDrain);
    stream.on('end', this.#onEnd);
    stream.on('error', ignoreError);
    stream.on('close', this.#onClose);
    this.#alarm.set(limits.requestHeadMs);
    stream.resume();
  }

  /** Checks whether it waits for a request and has received no part of one. */
  get isIdle(): boolean {
    return this.#state === 'idle' && !this.#reader.begun && !this.#pipelined;
  }

  /** Checks whether no client waits for a response. */
  get isGone(): boolean {
    return this.#state !== 'busy' || this.stream.destroyed;
  }

  /** Checks whether the client is gone, or has closed its side, with which a proxy cancels a request. */
  get hasLeft(): boolean {
    return this.isGone || this.#ended;
  }

  /** Checks whether the current request is complete. */
  get requestIsWhole(): boolean {
    return this.#trailers !== undefined;
  }

  /** Checks whether the client allows another request on this connection. */
  get keepsAlive(): boolean {
    const head = this.#head;
    // After a request to leave HTTP, the next bytes may not be HTTP, whatever the response.
    const stays = head !== undefined && head.upgrade === undefined && head.method !== 'CONNECT';
    return stays && head.keepAlive && this.requestIsWhole && !this.#ended;
  }

  /** Sets the handler, which receives the request from its beginning. */
  use(user: RequestUser | undefined): void {
    this.#handler = user;
    this.#reading = false;
  }

  /**
   * Keeps a small body for `rewind`. Also reads it before a handler does, as the end of the connection arrives only
   * after it. Call before `read`.
   */
  keepBody(): void {
    if (this.#bodyBytes > maxKeptBytes) return;
    this.#kept = [];
    this.resume();
  }

  /** Takes the request from its handler, so that the next one gets the whole body. False if that was not kept. */
  rewind(): boolean {
    if (!this.#kept) return false;
    this.use(undefined);
    this.#unreadBody = [...this.#kept, ...this.#unreadBody];
    this.#kept = [];
    return true;
  }

  /** Passes on the body: the part that has arrived, and the rest. */
  read(): void {
    const user = this.#handler;
    if (!user || this.#reading) return;
    this.#reading = true;
    for (const bytes of this.#unreadBody) this.#pass(bytes);
    this.#unreadBody = [];
    if (this.#trailers !== undefined) user.requestEnd(this.#trailers);
    this.resume();
  }

  /**
   * Counts what client and upstream have not read. Call this last in an event, after one of them asked to wait or
   * continued.
   */
  countUnread(...upstream: readonly Duplex[]): void {
    if (this.#state !== 'gone') this.#unread.count(this.stream, ...upstream);
  }

  /** Pauses reading, for a handler that cannot accept more. */
  pause(): void {
    this.stream.pause();
  }

  resume(): void {
    if (!this.#pipelined) this.stream.resume();
  }

  /** Continues with the next request, or closes, once the response is written. */
  finish(keep: boolean): void {
    if (this.#state !== 'busy') return;
    const another = keep && this.keepsAlive;
    this.#handler = undefined;
    this.#head = undefined;
    this.#reading = false;
    this.#unreadBody = [];
    this.#kept = undefined;
    this.#bodyBytes = 0;
    this.#trailers = undefined;
    if (!another) return this.#close();
    this.#state = 'idle';
    this.#reader.next();
    if (this.stream.writableNeedDrain) this.#alarm.set(this.#keepAliveMs);
    else this.#readNext();
  }

  /** Answers with the reason why a request was not forwarded, unless it already has a response. */
  fail(failure: CallFailure, request = this.#head): void {
    // After HTTP has ended, no response is possible.
    if (this.#state === 'gone') return this.destroy();
    if (this.isGone || request !== this.#head) return;
    const keep = this.keepsAlive;
    this.outbox.text(failureAnswer(failure, { keep, bodiless: this.#head?.method === 'HEAD' }));
    this.outbox.flush();
    this.finish(keep);
  }

  /** Resets the connection in any state. */
  destroy(): void {
    resetStream(this.stream);
    this.#release();
  }

  /** Leaves HTTP: returns the stream, with pipelined bytes put back. */
  detach(): Duplex {
    const { stream } = this;
    // From now on this class writes no responses.
    this.#state = 'gone';
    this.#unread.count();
    this.#alarm.stop();
    stream.pause();
    stream.off('data', this.#onData);
    stream.off('drain', this.#onDrain);
    stream.off('end', this.#onEnd);
    this.#handler = undefined;
    if (this.#pipelined) stream.unshift(this.#pipelined);
    this.#pipelined = undefined;
    return stream;
  }

  /** Closes the connection if it waits for a request. */
  closeIdle(): void {
    if (this.isIdle) this.#close();
  }

  /**
   * Parses the head of a request for the reader, and returns how its body is framed; `over` if HTTP may end after it.
   */
  head(text: string): RequestHead['body'] | Followed {
    this.#alarm.clear();
    const head = readRequestHead(text);
    this.#head = head;
    this.#arrived = head;
    this.#state = 'busy';
    if (head.upgrade === undefined && head.method !== 'CONNECT') return head.body;
    this.#trailers = noFields;
    return 'over';
  }

  body(bytes: Buffer): void {
    this.#bodyBytes += Math.max(bytes.length, minPartBytes);
    if (this.#bodyBytes > maxKeptBytes) this.#kept = undefined;
    if (this.#reading) return this.#pass(bytes);
    this.#unreadBody.push(bytes);
    if (!this.#kept) this.stream.pause();
  }

  #pass(bytes: Buffer): void {
    // The handler may free the bytes.
    this.#kept?.push(Buffer.from(bytes));
    this.#handler?.requestBody(bytes);
  }

  end(trailers: Fields): void {
    this.#trailers = trailers;
    if (this.#reading) this.#handler?.requestEnd(trailers);
  }

  #onData = contain(what, this, (bytes: Buffer): void => {
    if (this.#state === 'closing' || this.#state === 'gone') return;
    if (this.#pipelined || (this.#state === 'busy' && this.requestIsWhole)) {
      this.#pipelined = this.#pipelined ? Buffer.concat([this.#pipelined, bytes]) : bytes;
      this.stream.pause();
      return;
    }
    this.#take(bytes);
  });

  /** Parses bytes from the client, and hands a request whose head has arrived to the owner. Pipelined requests wait. */
  #take(bytes: Buffer): void {
    const waited = this.#state === 'idle' && !this.#reader.begun;
    try {
      this.#pipelined = this.#reader.push(bytes);
    } catch (thrown) {
      return this.#refuse(thrown);
    }
    if (this.#pipelined) this.stream.pause();
    if (this.#reading) this.#handler?.requestFlush();
    const arrived = this.#arrived;
    this.#arrived = undefined;
    if (arrived) this.#owner.request(this, arrived);
    else if (waited && this.#reader.begun) this.#alarm.set(this.#limits.requestHeadMs);
  }

  /**
   * Answers an invalid request with an error. During a response it resets instead: the error would be read as a part of
   * that.
   */
  #refuse(thrown: unknown): void {
    if (!(thrown instanceof BadMessage)) throw thrown;
    this.#arrived = undefined;
    if (this.#handler) return resetStream(this.stream);
    this.#state = 'busy';
    this.#trailers = undefined;
    this.fail(new CallFailure(thrown.tooLarge ? 'head_too_large' : 'bad_request', thrown.message, { cause: thrown }));
  }

  /** Starts the next request. Called at the end of the previous response, which its exceptions must not reach. */
  #readNext = contain(what, this, (): void => {
    this.#alarm.set(this.#keepAliveMs);
    const bytes = this.#pipelined;
    this.#pipelined = undefined;
    if (bytes) this.#take(bytes);
    if (!this.#pipelined && this.#state === 'idle') this.stream.resume();
  });

  #onDrain = contain(what, this, (): void => {
    if (this.#handler) return this.#handler.clientDrained();
    this.countUnread();
    if (this.#state === 'idle') this.#readNext();
  });

  #onEnd = contain(what, this, (): void => {
    this.#ended = true;
    if (this.#state === 'idle') this.#close();
    else if (this.#state === 'busy' && !this.requestIsWhole) this.destroy();
  });

  #onClose = contain(what, this, () => this.#release());

  #giveUp = contain(what, this, () => resetStream(this.stream));

  /** Releases the connection. May run again, even after an exception. */
  #release(): void {
    this.#state = 'gone';
    this.#unread.count();
    this.#alarm.stop();
    this.#timer?.cancel();
    this.#owner.closed(this);
    this.#handler?.clientGone();
    this.#handler = undefined;
  }

  /** Closes an idle connection, or responds with an error if a request has begun but its head is incomplete. */
  #onTimeout(): void {
    if (!this.#reader.begun) return this.#close();
    this.#state = 'busy';
    this.fail(new CallFailure('bad_request', 'the request did not arrive in time'));
  }

  /**
   * Reads and drops what the client still sends for a moment: closing with unread bytes resets the connection and loses
   * the response.
   */
  #close(): void {
    this.#alarm.stop();
    this.#state = 'closing';
    this.#pipelined = undefined;
    const { stream } = this;
    if (stream.destroyed) return;
    const finished = (): void => {
      this.#timer?.cancel();
      // The kernel still delivers what a slow reader has not read yet; a reset would discard it.
      this.#timer = this.#clock.after(lingerMs, () => stream.destroy());
    };
    stream.once('finish', contain(what, this, finished));
    stream.end();
    stream.resume();
    this.#timer = this.#clock.after(this.#limits.halfClosedIdleMs, this.#giveUp);
  }
}

/** Ignores an error: the stream's owner is notified when it closes. */
function ignoreError(): void {}

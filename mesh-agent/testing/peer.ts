// One end of an HTTP/2 connection, for tests: sends any frames, valid or not, and records everything that it receives.
// Guarantees: every violation of RFC 9113 by the other end is in `faults`; settings and pings are acknowledged.
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import type { Duplex } from 'node:stream';
import { patienceMs } from '#testing/scratch.ts';
import {
  ack,
  type Code,
  codes,
  data,
  endHeaders,
  endStream,
  firstFrame,
  type Frame,
  frame,
  frameHeadBytes,
  kinds,
  magic,
  padded,
  prioritized,
  setting,
  windowUpdate,
} from './frames.ts';
import { type Field, FieldReader } from './hpack.ts';

/** The message on one stream: a request or a response. */
export interface Message {
  interim: Field[][];
  fields: Field[] | undefined;
  body: Buffer[];
  trailers: Field[] | undefined;
  ended: boolean;
  reset: Code | undefined;
}

export const valueOf = (fields: readonly Field[] | undefined, name: string): string | undefined =>
  fields?.find((field) => field.name === name)?.value;

/** How much one side may send: on each stream, and as stream 0 on all of them (§6.9.1). */
class Windows {
  /** The initial window of a stream; a change applies to open streams too (§6.9.2). */
  initial = 65_535;
  readonly #moved = new Map([[0, 65_535]]);

  left(stream: number): number {
    return (this.#moved.get(stream) ?? 0) + (stream === 0 ? 0 : this.initial);
  }

  move(stream: number, bytes: number): void {
    this.#moved.set(stream, (this.#moved.get(stream) ?? 0) + bytes);
  }

  take(stream: number, bytes: number): void {
    this.move(0, -bytes);
    this.move(stream, -bytes);
  }
}

export class Peer {
  readonly heard: Frame[] = [];
  readonly messages = new Map<number, Message>();
  readonly faults: string[] = [];
  /** Values of the other end's settings. */
  readonly theirs = new Map<number, number>();
  /** How much this end may send. */
  readonly credit = new Windows();
  /** Streams whose windows are not renewed when data arrives; with 0, the connection's is not either. */
  readonly unread = new Set<number>();
  closed = false;
  /** Called for each request when its head is complete. */
  onRequest: ((stream: number, request: Message) => void) | undefined;
  readonly #stream: Duplex;
  readonly #isServer: boolean;
  readonly #news = new EventEmitter().setMaxListeners(0);
  readonly #reader = new FieldReader();
  /** How much the other end may send. */
  readonly #granted = new Windows();
  /** Settings of this end that are not acknowledged, the oldest first. */
  readonly #announced: [identifier: number, value: number][][] = [];
  readonly #own = new Map<number, number>();
  /** Streams that this end has ended or reset. */
  readonly #left = new Set<number>();
  #bytes: Buffer = Buffer.alloc(0);
  /** An incomplete field block, and the frame that began it. */
  #block: { head: Frame; parts: Buffer[] } | undefined;
  #lastStream = -1;

  constructor(stream: Duplex, role: 'client' | 'server') {
    this.#stream = stream;
    this.#isServer = role === 'server';
    stream.on('data', (bytes: Buffer) => this.#take(bytes));
    stream.on('error', () => undefined);
    for (const event of ['end', 'close']) {
      stream.on(event, () => {
        this.closed = true;
        this.#news.emit('news');
      });
    }
  }

  send(...parts: readonly Buffer[]): void {
    for (const part of parts) this.#noteSent(part);
    if (this.#stream.writable) this.#stream.write(Buffer.concat(parts));
  }

  /** The next stream that a client may open. */
  get next(): number {
    return this.#lastStream + 2;
  }

  /** Sends a body as far as the other end's windows allow. */
  async sendBody(stream: number, body: Buffer, flags = endStream): Promise<void> {
    for (let at = 0; at < body.length;) {
      const room = await this.hears('room for a body', () => {
        if (this.closed || this.messages.get(stream)?.reset !== undefined) return 'none';
        const left = Math.min(this.credit.left(0), this.credit.left(stream), 16_384);
        return left > 0 && left;
      });
      if (room === 'none') return;
      const part = body.subarray(at, at + room);
      at += part.length;
      this.send(data(stream, part, at === body.length ? flags : 0));
    }
  }

  /** Waits until `find` succeeds; fails if the connection ends first. */
  async hears<T>(what: string, find: () => T | undefined | false, limitMs = patienceMs): Promise<T> {
    const late = new AbortController();
    const timer = setTimeout(() => late.abort(), limitMs);
    try {
      for (;;) {
        const found = find();
        if (found !== undefined && found !== false) return found;
        if (late.signal.aborted || this.closed) assert.fail(`waited for ${what}; came: ${this.story}`);
        await once(this.#news, 'news', late).catch(() => undefined);
      }
    } finally {
      clearTimeout(timer);
    }
  }

  /** Resolves when the message on a stream has ended or was reset, or the connection has closed. */
  async whole(stream: number, limitMs?: number): Promise<Message> {
    const find = (): Message | false => {
      const message = this.messages.get(stream);
      if (message?.ended || message?.reset !== undefined) return message;
      return this.closed && (message ?? noMessage());
    };
    return this.hears(`the end of stream ${stream}`, find, limitMs);
  }

  /** Resolves when the other end has read everything sent so far. */
  async inStep(): Promise<void> {
    const token = Buffer.from(`step ${String(this.heard.length % 1000).padStart(3, '0')}`);
    const before = this.heard.length;
    this.send(frame(kinds.ping, 0, 0, token));
    await this.hears('a response to a ping', () =>
      this.heard
        .slice(before)
        .some(({ kind, flags, payload }) => kind === kinds.ping && flags === ack && payload.equals(token)),
    );
  }

  /** The received frames, for users. */
  get story(): string {
    const names = Object.keys(kinds);
    const frames = this.heard.map(({ kind, flags, stream, payload }) => {
      const code =
        kind === kinds.reset || kind === kinds.goaway
          ? ` ${codes[payload.readUInt32BE(kind === kinds.goaway ? 4 : 0)]}`
          : '';
      return `${names[kind] ?? kind} ${stream}${flags === 0 ? '' : ` flags ${flags}`}${code}`;
    });
    return [...frames, ...(this.closed ? ['the end'] : [])].join(', ');
  }

  close(): void {
    this.#stream.destroy();
  }

  #take(bytes: Buffer): void {
    this.#bytes = Buffer.concat([this.#bytes, bytes]);
    if (this.#isServer && this.heard.length === 0 && magic.equals(this.#bytes.subarray(0, magic.length))) {
      this.#bytes = this.#bytes.subarray(magic.length);
    }
    for (let next = firstFrame(this.#bytes); next; next = firstFrame(this.#bytes)) {
      this.#bytes = this.#bytes.subarray(frameHeadBytes + next.payload.length);
      const fault = faultOf(next, this.#own) ?? this.#outOfPlace(next);
      if (fault !== undefined) this.#blame(next, fault);
      this.heard.push(next);
      try {
        this.#act(next);
      } catch (thrown) {
        this.#blame(next, String(thrown));
      }
    }
    this.#news.emit('news');
  }

  #blame({ kind, stream }: Frame, fault: string): void {
    this.faults.push(`${Object.keys(kinds)[kind] ?? kind} on stream ${stream}: ${fault}`);
  }

  #outOfPlace({ kind, stream, flags, payload }: Frame): string | undefined {
    const isContinued = kind === kinds.continuation && this.#block?.head.stream === stream;
    if ((this.#block !== undefined || kind === kinds.continuation) && !isContinued)
      return 'within or without a field block';
    if (this.heard.length === 0 && (kind !== kinds.settings || flags !== 0)) return 'before the settings';
    const message = this.messages.get(stream);
    if (message?.reset !== undefined && kind !== kinds.priority) return 'after a reset';
    if (kind !== kinds.data) return message?.ended && kind === kinds.headers ? 'after the end' : undefined;
    if (!message?.fields) return 'before the head';
    if (message.ended) return 'after the end';
    const left = Math.min(this.#granted.left(0), this.#granted.left(stream));
    return payload.length > Math.max(left, 0) ? `${payload.length} bytes, but only ${left} are allowed` : undefined;
  }

  #act(next: Frame): void {
    const { kind, flags, stream, payload } = next;
    if (kind === kinds.settings) this.#settings(flags === ack, payload);
    else if (kind === kinds.ping && flags !== ack) this.send(frame(kinds.ping, ack, 0, payload));
    else if (kind === kinds.windowUpdate) this.credit.move(stream, payload.readUInt32BE());
    else if (kind === kinds.reset) this.#message(stream).reset ??= codes[payload.readUInt32BE()] ?? 'INTERNAL_ERROR';
    else if (kind === kinds.data) this.#body(next);
    else if (kind === kinds.headers) this.#begun({ head: next, parts: [unpadded(next)] });
    else if (kind === kinds.continuation && this.#block)
      this.#begun({ ...this.#block, parts: [...this.#block.parts, payload] }, flags);
  }

  #settings(isAcknowledgement: boolean, payload: Buffer): void {
    if (isAcknowledgement) return this.#acknowledged(this.#announced.shift() ?? assert.fail('nothing to acknowledge'));
    for (let at = 0; at < payload.length; at += 6)
      this.theirs.set(payload.readUInt16BE(at), payload.readUInt32BE(at + 2));
    this.credit.initial = this.theirs.get(setting.initialWindowSize) ?? this.credit.initial;
    this.send(frame(kinds.settings, ack, 0));
  }

  #acknowledged(values: readonly [number, number][]): void {
    for (const [identifier, value] of values) {
      this.#own.set(identifier, value);
      if (identifier === setting.initialWindowSize) this.#granted.initial = value;
      if (identifier === setting.headerTableSize) this.#reader.allow(value);
    }
  }

  #body(next: Frame): void {
    const { flags, stream, payload } = next;
    const message = this.#message(stream);
    this.#granted.take(stream, payload.length);
    message.body.push(unpadded(next));
    message.ended ||= (flags & endStream) !== 0;
    if (payload.length === 0 || this.unread.has(0)) return;
    this.send(windowUpdate(0, payload.length));
    if (!message.ended && !this.unread.has(stream)) this.send(windowUpdate(stream, payload.length));
  }

  #begun(block: { head: Frame; parts: Buffer[] }, flags = block.head.flags): void {
    this.#block = (flags & endHeaders) === 0 ? block : undefined;
    if (this.#block) return;
    const { stream, flags: first } = block.head;
    if (this.#isServer && !this.messages.has(stream)) this.#opened(stream);
    const read = this.#reader.read(Buffer.concat(block.parts));
    const message = this.#message(stream);
    const isTrailers = message.fields !== undefined;
    const fault = malformed(read, isTrailers ? 'trailers' : this.#isServer ? 'request' : 'answer');
    if (fault !== undefined) this.#blame(block.head, fault);
    if (isTrailers) message.trailers = read;
    else if (valueOf(read, ':status')?.startsWith('1')) message.interim.push(read);
    else message.fields = read;
    message.ended ||= (first & endStream) !== 0;
    if (this.#isServer && !isTrailers) this.onRequest?.(stream, message);
  }

  #opened(stream: number): void {
    assert.ok(stream % 2 === 1 && stream > this.#lastStream, `it comes after stream ${this.#lastStream}`);
    this.#lastStream = stream;
    const open = [...this.messages].filter(
      ([id, { ended, reset }]) => reset === undefined && !(ended && this.#left.has(id)),
    );
    assert.ok(
      open.length < (this.#own.get(setting.maxConcurrentStreams) ?? Infinity),
      `${open.length} streams are open`,
    );
  }

  #message(stream: number): Message {
    const message = this.messages.get(stream) ?? noMessage();
    this.messages.set(stream, message);
    return message;
  }

  /** Tracks windows and settings; skips invalid frames. */
  #noteSent(bytes: Buffer): void {
    let rest = bytes;
    for (let next = firstFrame(rest); next; next = firstFrame(rest)) {
      rest = rest.subarray(frameHeadBytes + next.payload.length);
      const { kind, flags, payload } = next;
      const stream = next.stream % 2 ** 31;
      if (kind === kinds.headers && !this.#isServer) this.#lastStream = Math.max(this.#lastStream, stream);
      if (kind === kinds.settings && (flags & ack) === 0 && payload.length % 6 === 0) {
        const at = Array.from({ length: payload.length / 6 }, (_, index) => index * 6);
        this.#announced.push(at.map((offset) => [payload.readUInt16BE(offset), payload.readUInt32BE(offset + 2)]));
      }
      if (kind === kinds.windowUpdate && payload.length === 4) this.#granted.move(stream, payload.readUInt32BE());
      if (kind === kinds.data) this.credit.take(stream, payload.length);
      const ends = (kind === kinds.data || kind === kinds.headers) && (flags & endStream) !== 0;
      if (ends || kind === kinds.reset) this.#left.add(stream);
    }
  }
}

function noMessage(): Message {
  return { interim: [], fields: undefined, body: [], trailers: undefined, ended: false, reset: undefined };
}

function unpadded({ flags, kind, payload }: Frame): Buffer {
  const isPadded = (flags & padded) !== 0;
  const from = (isPadded ? 1 : 0) + (kind === kinds.headers && (flags & prioritized) !== 0 ? 5 : 0);
  return payload.subarray(from, payload.length - (isPadded ? payload.readUInt8() : 0));
}

/** For each kind: its flags, and the length of its payload if that is fixed. PUSH_PROMISE is always a fault. */
const forms: readonly (readonly [flags: number, length?: number])[] = [
  [endStream | padded],
  [endStream | endHeaders | padded | prioritized],
  [0, 5],
  [0, 4],
  [ack],
  [0, -1],
  [ack, 8],
  [0],
  [0, 4],
  [endHeaders],
];
const ofConnection: readonly number[] = [kinds.settings, kinds.ping, kinds.goaway];

/** Returns what is wrong with a frame by itself. */
function faultOf({ kind, flags, stream, payload }: Frame, own: ReadonlyMap<number, number>): string | undefined {
  const [known = 0, length = payload.length] = forms[kind] ?? [];
  if (!forms[kind]) return 'an unknown kind';
  if ((flags & ~known) !== 0) return `flags ${flags}`;
  if (payload.length !== length) return `${payload.length} bytes`;
  if (payload.length > (own.get(setting.maxFrameSize) ?? 16_384)) return `${payload.length} bytes are too many`;
  if (stream >= 2 ** 31) return 'the reserved bit is set';
  if (kind !== kinds.windowUpdate && (stream === 0) !== ofConnection.includes(kind)) return 'the wrong stream';
  return kind === kinds.windowUpdate && payload.readUInt32BE() === 0 ? 'a window that does not grow' : undefined;
}

const pseudo = { request: [':method', ':scheme', ':path', ':authority'], answer: [':status'], trailers: [] } as const;
const ofOneHop = ['connection', 'proxy-connection', 'keep-alive', 'transfer-encoding', 'upgrade'];

/** Returns what is wrong with the fields of a message (§8.2, §8.3). */
function malformed(fields: readonly Field[], kind: keyof typeof pseudo): string | undefined {
  const names = fields.map(({ name }) => name);
  const own = names.filter((name) => name.startsWith(':'));
  const known: readonly string[] = pseudo[kind];
  if (own.some((name, at) => !known.includes(name) || own.indexOf(name) !== at || names[at] !== name))
    return `fields ${names.join(' ')}`;
  if (known.slice(0, 3).some((name) => !own.includes(name))) return `only ${own.join(' ')}`;
  const wrong = names.find((name) => ofOneHop.includes(name) || !/^:?[!#-'*+\-.0-9^-z|~]+$/.test(name));
  return wrong ?? fields.find(({ value }) => /[\0\r\n]/.test(value))?.name;
}

// Splits a stream of bytes into HTTP/1 messages.
// Guarantees: passes bodies on at once and unchanged, including chunk framing; holds trailers back until they are
// complete; parses chunk framing strictly (no bare LF, only extensions after a size).
import { BadMessage, Fields, noFields } from './headers.ts';
import type { Framing } from './message-head.ts';

/** What follows a head: chunks of which only the payload is passed on, another head, or nothing. */
export type Followed = 'payload' | 'again' | 'over';

export interface MessageSink {
  /** Takes a head, each line with CR LF. Throws BadMessage. */
  head(text: string): Framing | Followed;
  body(bytes: Buffer): void;
  /** The message is complete. */
  end(trailers: Fields): void;
}

const emptyLine = Buffer.from('\r\n\r\n', 'latin1');
const cr = 0x0d;
const lf = 0x0a;
const semicolon = 0x3b;
const extension = /^(?:;[!#$%&'*+\-.^_`|~0-9A-Za-z]+(?:=(?:[!#$%&'*+\-.^_`|~0-9A-Za-z]+|"[ !#-[\]-~]*"))?)+$/;
const maxExtension = 1024;

const framing = ['content-length', 'transfer-encoding'] as const;

export class MessageReader {
  readonly #sink: MessageSink;
  readonly #maxHead: number;
  /** The first part of an incomplete head. */
  #held: Buffer | undefined;
  #framing: Framing | 'head' | 'payload' | 'over' = 'head';
  #left = 0;
  #chunks: ChunkScanner | undefined;

  constructor(sink: MessageSink, maxHeadBytes: number) {
    this.#sink = sink;
    this.#maxHead = maxHeadBytes;
  }

  /** Checks whether a part of a head has arrived. */
  get begun(): boolean {
    return this.#held !== undefined;
  }

  /** Checks whether the message ends with the connection. */
  get endsWithConnection(): boolean {
    return this.#framing === 'close';
  }

  /** Continues with the next message. */
  next(): void {
    this.#framing = 'head';
  }

  /** Parses bytes; returns those after this message, or undefined. Throws BadMessage. */
  push(bytes: Buffer): Buffer | undefined {
    let rest: Buffer | undefined = bytes;
    if (this.#framing === 'head') rest = this.#readHead(bytes);
    return rest && this.#readBody(rest);
  }

  /** Collects bytes until a head is complete, hands that to the sink, and returns the bytes after it. */
  #readHead(came: Buffer): Buffer | undefined {
    let bytes = came;
    let scanned = 0;
    if (this.#held) {
      scanned = Math.max(0, this.#held.length - 3);
      bytes = Buffer.concat([this.#held, came]);
      this.#held = undefined;
    }
    for (;;) {
      // A client may send an empty line after a body (RFC 9112 §2.2).
      while (bytes[0] === cr && bytes[1] === lf) {
        bytes = bytes.subarray(2);
        scanned = 0;
      }
      const end = bytes.indexOf(emptyLine, scanned);
      if ((end < 0 ? bytes.length : end) > this.#maxHead)
        throw new BadMessage(`the header section is larger than ${this.#maxHead} bytes`, true);
      if (end < 0) {
        // A client that ends lines with LF alone may never send the empty line that is expected.
        if (hasBareLf(bytes, scanned)) throw new BadMessage('a header line does not end with CR LF');
        if (bytes.length > 0) this.#held = bytes;
        return undefined;
      }
      const framing = this.#sink.head(bytes.toString('latin1', 0, end + 2));
      bytes = bytes.subarray(end + 4);
      scanned = 0;
      if (framing === 'again') continue;
      this.#begin(framing);
      return bytes;
    }
  }

  #begin(framing: Framing | 'payload' | 'over'): void {
    this.#framing = framing;
    if (framing === 'chunked' || framing === 'payload') this.#chunks = new ChunkScanner();
    else if (typeof framing === 'number') {
      this.#left = framing;
      if (framing === 0) this.#finish(noFields);
    }
  }

  #finish(trailers: Fields): void {
    // Another parser could use it to find the end of the message.
    if (framing.some((name) => trailers.count(name) > 0))
      throw new BadMessage("a trailer field must not define the message's length");
    this.#framing = 'over';
    this.#chunks = undefined;
    this.#sink.end(trailers);
  }

  #readBody(bytes: Buffer): Buffer | undefined {
    if (bytes.length === 0) return undefined;
    if (this.#framing === 'over') return bytes;
    if (this.#framing === 'close') {
      this.#sink.body(bytes);
      return undefined;
    }
    return this.#chunks ? this.#readChunks(bytes, this.#chunks) : this.#readSized(bytes);
  }

  #readSized(bytes: Buffer): Buffer | undefined {
    const count = Math.min(this.#left, bytes.length);
    this.#left -= count;
    this.#sink.body(count === bytes.length ? bytes : bytes.subarray(0, count));
    if (this.#left > 0) return undefined;
    this.#finish(noFields);
    return count === bytes.length ? undefined : bytes.subarray(count);
  }

  /** Passes on a part of a chunked body. At its end, returns the bytes after it, if there are any. */
  #readChunks(bytes: Buffer, chunks: ChunkScanner): Buffer | undefined {
    const payload = this.#framing === 'payload' ? (part: Buffer) => this.#sink.body(part) : undefined;
    const passed = chunks.scan(bytes, payload);
    if (passed > 0 && !payload) this.#sink.body(passed === bytes.length ? bytes : bytes.subarray(0, passed));
    if (chunks.trailers === undefined) return undefined;
    const at = chunks.at;
    this.#finish(chunks.trailers === '' ? noFields : new Fields(chunks.trailers, 0));
    return at === bytes.length ? undefined : bytes.subarray(at);
  }
}

function hasBareLf(bytes: Buffer, from: number): boolean {
  let at = bytes.indexOf(lf, from);
  while (at >= 0 && bytes[at - 1] === cr) at = bytes.indexOf(lf, at + 1);
  return at >= 0;
}

/** Finds the end of a chunked body (RFC 9112 §7.1). */
export class ChunkScanner {
  /** Position of the body's end in the last scanned bytes. */
  at = 0;
  /** Set once the body is complete. */
  trailers: string | undefined;
  #state: 'size' | 'extension' | 'size_lf' | 'data' | 'data_cr' | 'data_lf' | 'trailers' = 'size';
  #size = 0;
  /** Number of digits of the size so far. */
  #digits = 0;
  #extension = '';
  #trailer = '';

  /**
   * Returns how many of the bytes belong to chunks, including the line of the last one. The trailer section follows.
   */
  scan(bytes: Buffer, payload?: (bytes: Buffer) => void): number {
    let at = 0;
    while (at < bytes.length) {
      if (this.#state === 'data') {
        const end = Math.min(bytes.length, at + this.#size);
        payload?.(bytes.subarray(at, end));
        this.#size -= end - at;
        at = end;
        if (this.#size === 0) this.#state = 'data_cr';
      } else if (this.#state === 'trailers') {
        this.#readTrailers(bytes, at);
        return at;
      } else {
        this.#step(bytes[at] ?? 0);
        at++;
      }
    }
    return at;
  }

  /** Reads one byte of the framing around a chunk. Throws BadMessage if it is not the expected one. */
  #step(byte: number): void {
    switch (this.#state) {
      case 'size':
        return this.#readSize(byte);
      case 'extension':
        if (byte !== cr) {
          this.#extension += String.fromCharCode(byte);
          if (this.#extension.length > maxExtension) throw new BadMessage('a chunk extension is too long');
        } else if (extension.test(this.#extension)) this.#state = 'size_lf';
        else throw new BadMessage('a chunk extension is invalid');
        return;
      case 'size_lf':
        this.#expect(byte, lf);
        this.#digits = 0;
        this.#state = this.#size > 0 ? 'data' : 'trailers';
        return;
      case 'data_cr':
        this.#expect(byte, cr);
        this.#state = 'data_lf';
        return;
      default:
        this.#expect(byte, lf);
        this.#state = 'size';
    }
  }

  /** Reads one byte of a chunk's size line. */
  #readSize(byte: number): void {
    const digit = hexOf(byte);
    if (digit >= 0) {
      if (++this.#digits > 13) throw new BadMessage('a chunk is too large');
      this.#size = this.#size * 16 + digit;
      return;
    }
    if (this.#digits === 0) throw new BadMessage('a chunk has no size');
    if (byte === cr) this.#state = 'size_lf';
    else if (byte === semicolon) {
      this.#extension = ';';
      this.#state = 'extension';
    } else throw new BadMessage('the size of a chunk is not a number');
  }

  #expect(byte: number, expected: number): void {
    if (byte !== expected) throw new BadMessage('a chunk does not end after its size');
  }

  /** Collects the trailers of a chunked body up to their empty line, which may arrive in a later call. */
  #readTrailers(bytes: Buffer, from: number): void {
    const before = this.#trailer.length;
    const text = this.#trailer + bytes.toString('latin1', from, Math.min(bytes.length, from + maxTrailers));
    const lines = text.startsWith('\r\n') ? 0 : text.indexOf('\r\n\r\n') + 2;
    // Not found: the empty line has not arrived yet.
    if (lines === 1) {
      if (text.length >= maxTrailers) throw new BadMessage('the trailers are too large', true);
      this.#trailer = text;
      this.at = bytes.length;
      return;
    }
    this.trailers = text.slice(0, lines);
    this.at = from + lines + 2 - before;
  }
}

const maxTrailers = 16_384;

function hexOf(byte: number): number {
  if (byte >= 0x30 && byte <= 0x39) return byte - 0x30;
  const letter = byte | 0x20;
  return letter >= 0x61 && letter <= 0x66 ? letter - 0x57 : -1;
}

// Splits a stream of bytes into HTTP/1 messages.
// Guarantees: passes bodies on at once and unchanged, including chunk framing; holds trailers back until they are
// complete; parses chunk framing strictly (no bare LF, only extensions after a size). Only the head of a response may
// have lines that end with a bare LF (RFC 9112 §2.2); the sink gets them with CR LF.
import { BadMessage, Fields, noFields } from './headers.ts';
import type { Framing } from './message-head.ts';

/**
 * What follows a head, apart from a body that is passed on as it is. `payload`: a chunked body whose chunk framing is
 * removed. `again`: another head, as after a 1xx response. `over`: nothing.
 */
export type Followed = 'payload' | 'again' | 'over';

export interface MessageSink {
  /** Takes a head, each line with CR LF. Throws BadMessage. */
  head(text: string): Framing | Followed;
  body(bytes: Buffer): void;
  /** The message is complete. */
  end(trailers: Fields): void;
}

const bareLf = /(?<!\r)\n/;
const cr = 0x0d;
const lf = 0x0a;
const semicolon = 0x3b;
const extension = /^(?:;[!#$%&'*+\-.^_`|~0-9A-Za-z]+(?:=(?:[!#$%&'*+\-.^_`|~0-9A-Za-z]+|"[ !#-[\]-~]*"))?)+$/;
const maxExtension = 1024;

const framing = ['content-length', 'transfer-encoding'] as const;

export class MessageReader {
  /** Set after a head with a bare LF. Its sender may have meant that as a part of a value, and so another end. */
  hasReadBareLf = false;
  readonly #sink: MessageSink;
  readonly #maxHead: number;
  readonly #reads: 'requests' | 'responses';
  /** The first part of an incomplete head. */
  #partialHead: Buffer | undefined;
  #framing: Framing | 'head' | 'payload' | 'over' = 'head';
  #bodyBytesLeft = 0;
  #chunks: ChunkScanner | undefined;

  constructor(sink: MessageSink, maxHeadBytes: number, reads: 'requests' | 'responses') {
    this.#sink = sink;
    this.#maxHead = maxHeadBytes;
    this.#reads = reads;
  }

  /** Checks whether a part of a head has arrived. */
  get begun(): boolean {
    return this.#partialHead !== undefined;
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

  /**
   * Collects bytes until a head is complete, hands that to the sink, and returns the bytes after it; undefined while it
   * is incomplete. If the sink returns 'again', as for a 1xx response, the next head is read too.
   */
  #readHead(received: Buffer): Buffer | undefined {
    let bytes = received;
    let scanned = 0;
    if (this.#partialHead) {
      // The four bytes that end a head may be split between two reads.
      scanned = Math.max(0, this.#partialHead.length - 3);
      bytes = Buffer.concat([this.#partialHead, received]);
      this.#partialHead = undefined;
    }
    for (;;) {
      // A client may send an empty line after a body (RFC 9112 §2.2).
      while (bytes[0] === cr && bytes[1] === lf) {
        bytes = bytes.subarray(2);
        scanned = 0;
      }
      const end = endOfHead(bytes, scanned);
      if ((end < 0 ? bytes.length : end - 4) > this.#maxHead)
        throw new BadMessage(`the header section is larger than ${this.#maxHead} bytes`, true);
      if (end < 0) {
        // A client that ends lines with LF alone may never send the empty line that is expected.
        if (hasBareLf(bytes, scanned)) this.#noteBareLf();
        if (bytes.length > 0) this.#partialHead = bytes;
        return undefined;
      }
      const head = this.#withCrLf(bytes.toString('latin1', 0, end));
      const framing = this.#sink.head(head.slice(0, -2));
      bytes = bytes.subarray(end);
      scanned = 0;
      if (framing === 'again') continue;
      this.#beginBody(framing);
      return bytes;
    }
  }

  /** Returns a head in which each line ends with CR LF. Throws as `#noteBareLf`. */
  #withCrLf(head: string): string {
    if (!bareLf.test(head)) return head;
    this.#noteBareLf();
    return head.replaceAll(/\r?\n/g, '\r\n');
  }

  /** Notes a bare LF in a response. Throws BadMessage in a request: an earlier proxy may have read it otherwise. */
  #noteBareLf(): void {
    if (this.#reads === 'requests') throw new BadMessage('a header line does not end with CR LF');
    this.hasReadBareLf = true;
  }

  /** Prepares to read a body with this framing. A number is its length in bytes; 0 completes the message at once. */
  #beginBody(framing: Framing | 'payload' | 'over'): void {
    this.#framing = framing;
    if (framing === 'chunked' || framing === 'payload') this.#chunks = new ChunkScanner();
    else if (typeof framing === 'number') {
      this.#bodyBytesLeft = framing;
      if (framing === 0) this.#finish(noFields);
    }
  }

  /** Completes the message and notifies the sink. Throws BadMessage if a trailer is a framing field. */
  #finish(trailers: Fields): void {
    // Another parser could use it to find the end of the message.
    if (framing.some((name) => trailers.count(name) > 0))
      throw new BadMessage("a trailer field must not define the message's length");
    this.#framing = 'over';
    this.#chunks = undefined;
    this.#sink.end(trailers);
  }

  /** Passes the bytes of the body to the sink, and returns those after the message; undefined if there are none. */
  #readBody(bytes: Buffer): Buffer | undefined {
    if (bytes.length === 0) return undefined;
    if (this.#framing === 'over') return bytes;
    if (this.#framing === 'close') {
      this.#sink.body(bytes);
      return undefined;
    }
    return this.#chunks ? this.#readChunks(bytes, this.#chunks) : this.#readSized(bytes);
  }

  /** Passes on a part of a body of known length. At its end, returns the bytes after it, if there are any. */
  #readSized(bytes: Buffer): Buffer | undefined {
    const count = Math.min(this.#bodyBytesLeft, bytes.length);
    this.#bodyBytesLeft -= count;
    this.#sink.body(count === bytes.length ? bytes : bytes.subarray(0, count));
    if (this.#bodyBytesLeft > 0) return undefined;
    this.#finish(noFields);
    return count === bytes.length ? undefined : bytes.subarray(count);
  }

  /**
   * Passes on a part of a chunked body: with its chunk framing, or only the data if the framing is 'payload'. At the
   * body's end, returns the bytes after it, if there are any.
   */
  #readChunks(bytes: Buffer, chunks: ChunkScanner): Buffer | undefined {
    const onPayload = this.#framing === 'payload' ? (part: Buffer) => this.#sink.body(part) : undefined;
    const scanned = chunks.scan(bytes, onPayload);
    if (scanned > 0 && !onPayload) this.#sink.body(scanned === bytes.length ? bytes : bytes.subarray(0, scanned));
    if (chunks.trailers === undefined) return undefined;

    const bodyEnd = chunks.at;
    this.#finish(chunks.trailers === '' ? noFields : new Fields(chunks.trailers, 0));
    return bodyEnd === bytes.length ? undefined : bytes.subarray(bodyEnd);
  }
}

/** Returns the position after the first empty line, or -1. A line ends with LF, or with CR LF. */
function endOfHead(bytes: Buffer, from: number): number {
  for (let at = bytes.indexOf(lf, from); at >= 0; at = bytes.indexOf(lf, at + 1)) {
    const next = bytes[at + 1] === cr ? at + 2 : at + 1;
    if (bytes[next] === lf) return next + 1;
  }
  return -1;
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
  #partialTrailers = '';

  /**
   * Scans the next bytes of a chunked body, and returns how many of them belong to chunks, including the size line of
   * the last one. The trailers that follow are not counted, but collected in `trailers`. `onPayload` gets the data of
   * the chunks without their framing.
   */
  scan(bytes: Buffer, onPayload?: (bytes: Buffer) => void): number {
    let at = 0;
    while (at < bytes.length) {
      if (this.#state === 'data') {
        const end = Math.min(bytes.length, at + this.#size);
        onPayload?.(bytes.subarray(at, end));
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

  /**
   * Collects the trailers of a chunked body up to their empty line, which may arrive in a later call. Sets `trailers`
   * once they are complete, and `at` to the position in `bytes` up to which it has consumed them.
   */
  #readTrailers(bytes: Buffer, from: number): void {
    const bufferedLength = this.#partialTrailers.length;
    const text = this.#partialTrailers + bytes.toString('latin1', from, Math.min(bytes.length, from + maxTrailers));
    const hasNoTrailers = text.startsWith('\r\n');
    const terminatorAt = hasNoTrailers ? 0 : text.indexOf('\r\n\r\n');
    if (terminatorAt < 0) {
      if (text.length >= maxTrailers) throw new BadMessage('the trailers are too large', true);
      this.#partialTrailers = text;
      this.at = bytes.length;
      return;
    }

    // The trailers include the CR LF of their last line, but not the empty line.
    const trailersLength = hasNoTrailers ? 0 : terminatorAt + 2;
    this.trailers = text.slice(0, trailersLength);
    this.at = from + trailersLength + 2 - bufferedLength;
  }
}

const maxTrailers = 16_384;

/** Returns the value of an ASCII hex digit, or -1 for any other byte. */
function hexOf(byte: number): number {
  if (byte >= 0x30 && byte <= 0x39) return byte - 0x30;
  const lowerCase = byte | 0x20;
  return lowerCase >= 0x61 && lowerCase <= 0x66 ? lowerCase - 0x57 : -1;
}

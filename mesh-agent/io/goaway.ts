// Announces the end of an HTTP/2 connection whose bytes pass unchanged.
// Guarantees: the client gets one GOAWAY frame between two frames of the server, which excludes no request: those on
// their way are still served, and the client closes the connection after the last one. A server that does not speak
// HTTP/2 is left alone.
import {
  beginsWithSettings,
  errors,
  flags,
  frameTypes,
  goawayFrame,
  headLength,
  maxWindowBytes,
} from '#http2/frames.ts';

const withFields: readonly number[] = [frameTypes.headers, frameTypes.push, frameTypes.continuation];

export class Goaway {
  /** The current frame: its head so far, and the bytes of its payload that have not passed. */
  readonly #head = Buffer.alloc(headLength);
  #headBytes = 0;
  #payloadLeft = 0;
  /** No other frame may interrupt a header block (RFC 9113 §4.3). */
  #isInHeaderBlock = false;
  #server: 'unknown' | 'http2' | 'other' = 'unknown';
  #isDue = false;
  /** The client knows of the end, from this class or from the server itself. */
  #isSent = false;

  get isHttp2(): boolean {
    return this.#server === 'http2';
  }

  /** Requests a GOAWAY, and returns the frame if it can be sent now. Otherwise `pass` inserts it later. */
  begin(): Buffer | undefined {
    this.#isDue = true;
    return this.#takeFrameIfDue();
  }

  /**
   * Tracks the frame boundaries in the server's bytes, and returns the bytes for the client: unchanged, or with a
   * requested GOAWAY frame inserted at the first boundary that allows it.
   */
  pass(bytes: Buffer): Buffer {
    for (let at = 0; at < bytes.length && !this.#isSent && this.#server !== 'other';) {
      at += this.#read(bytes, at);
      const goaway = this.#takeFrameIfDue();
      if (goaway) return Buffer.concat([bytes.subarray(0, at), goaway, bytes.subarray(at)]);
    }
    return bytes;
  }

  /** Returns the GOAWAY frame, once, if it is requested and the server is between frames and outside a header block. */
  #takeFrameIfDue(): Buffer | undefined {
    const isBetweenFrames = this.isHttp2 && this.#headBytes + this.#payloadLeft === 0 && !this.#isInHeaderBlock;
    if (!this.#isDue || !isBetweenFrames || this.#isSent) return undefined;
    this.#isSent = true;
    // The highest possible stream id (2^31 - 1) excludes no request.
    const lastStreamId = maxWindowBytes;
    return goawayFrame(lastStreamId, errors.none, '');
  }

  /** Consumes bytes of the current frame's head or payload, starting at `at`, and returns how many. */
  #read(bytes: Buffer, at: number): number {
    if (this.#payloadLeft > 0) {
      const length = Math.min(this.#payloadLeft, bytes.length - at);
      this.#payloadLeft -= length;
      return length;
    }
    const length = bytes.copy(this.#head, this.#headBytes, at);
    this.#headBytes += length;
    if (this.#headBytes === headLength) this.#parseFrameHead();
    return length;
  }

  /** Evaluates a complete frame head. The first one shows whether the server speaks HTTP/2. */
  #parseFrameHead(): void {
    if (this.#server === 'unknown') this.#server = beginsWithSettings(this.#head) ? 'http2' : 'other';
    const [type = 0, frameFlags = 0] = this.#head.subarray(3);
    if (type === frameTypes.goaway) this.#isSent = true;
    if (withFields.includes(type)) this.#isInHeaderBlock = (frameFlags & flags.endHeaders) === 0;
    this.#headBytes = 0;
    this.#payloadLeft = this.#head.readUIntBE(0, 3);
  }
}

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
  #isInBlock = false;
  #server: 'unknown' | 'http2' | 'other' = 'unknown';
  #isDue = false;
  /** The client knows of the end, from this class or from the server itself. */
  #isSent = false;

  get isHttp2(): boolean {
    return this.#server === 'http2';
  }

  /** Returns the frame if it can be sent now. Otherwise `pass` adds it. */
  begin(): Buffer | undefined {
    this.#isDue = true;
    return this.#take();
  }

  /** Returns the server's bytes, with the frame if it is due. */
  pass(bytes: Buffer): Buffer {
    for (let at = 0; at < bytes.length && !this.#isSent && this.#server !== 'other'; ) {
      at += this.#read(bytes, at);
      const added = this.#take();
      if (added) return Buffer.concat([bytes.subarray(0, at), added, bytes.subarray(at)]);
    }
    return bytes;
  }

  #take(): Buffer | undefined {
    const isBetweenFrames = this.isHttp2 && this.#headBytes + this.#payloadLeft === 0 && !this.#isInBlock;
    if (!this.#isDue || !isBetweenFrames || this.#isSent) return undefined;
    this.#isSent = true;
    return goawayFrame(maxWindowBytes, errors.none, '');
  }

  /** Reads a part of one frame, and returns its length. */
  #read(bytes: Buffer, at: number): number {
    if (this.#payloadLeft > 0) {
      const length = Math.min(this.#payloadLeft, bytes.length - at);
      this.#payloadLeft -= length;
      return length;
    }
    const length = bytes.copy(this.#head, this.#headBytes, at);
    this.#headBytes += length;
    if (this.#headBytes === headLength) this.#begun();
    return length;
  }

  #begun(): void {
    if (this.#server === 'unknown') this.#server = beginsWithSettings(this.#head) ? 'http2' : 'other';
    const [type = 0, flagged = 0] = this.#head.subarray(3);
    if (type === frameTypes.goaway) this.#isSent = true;
    if (withFields.includes(type)) this.#isInBlock = (flagged & flags.endHeaders) === 0;
    this.#headBytes = 0;
    this.#payloadLeft = this.#head.readUIntBE(0, 3);
  }
}

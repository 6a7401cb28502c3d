// Assembles header blocks from HEADERS and CONTINUATION frames.
import { Http2Error, errors, flags, withoutPadding } from './frames.ts';
import { type Fields, HeaderReader } from './hpack.ts';

export interface HeaderBlock {
  id: number;
  /** The block ends the stream in this direction. */
  isEnd: boolean;
  fields: Fields;
}

/** No honest sender needs more frames for one block. */
const maxFrames = 128;

export class Blocks {
  readonly #maxBytes: number;
  readonly #reader: HeaderReader;
  #id = 0;
  #isEnd = false;
  #parts: Buffer[] = [];
  #bytes = 0;

  /** `maxBytes` limits one block, and its fields. */
  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
    this.#reader = new HeaderReader(maxBytes);
  }

  /** The block continues in the next frame. */
  get isOpen(): boolean {
    return this.#parts.length > 0;
  }

  /** Reads a HEADERS frame. Undefined if the block continues. Throws Http2Error. */
  begin(flagged: number, id: number, payload: Buffer): HeaderBlock | undefined {
    if (id === 0) throw new Http2Error(errors.protocol, 'HEADERS must name a stream');
    const body = withoutPadding(flagged, payload);
    const hasPriority = (flagged & flags.priority) !== 0;
    if (hasPriority && body.length < 5) throw new Http2Error(errors.frameSize, 'the priority in HEADERS is truncated');
    this.#id = id;
    this.#isEnd = (flagged & flags.endStream) !== 0;
    return this.#add(hasPriority ? body.subarray(5) : body, flagged);
  }

  /** Reads a CONTINUATION frame. */
  proceed(flagged: number, id: number, payload: Buffer): HeaderBlock | undefined {
    if (!this.isOpen || id !== this.#id) throw new Http2Error(errors.protocol, 'CONTINUATION without a header block');
    return this.#add(payload, flagged);
  }

  /** Adds a frame to the current header block. Returns the decoded block after its last frame. */
  #add(part: Buffer, flagged: number): HeaderBlock | undefined {
    this.#parts.push(part);
    this.#bytes += part.length;
    if (this.#bytes > this.#maxBytes || this.#parts.length > maxFrames) {
      throw new Http2Error(errors.enhanceYourCalm, 'a header block has too many frames');
    }
    if ((flagged & flags.endHeaders) === 0) return undefined;
    const block = this.#parts.length === 1 ? part : Buffer.concat(this.#parts);
    this.#parts = [];
    this.#bytes = 0;
    return { id: this.#id, isEnd: this.#isEnd, fields: this.#reader.read(block) };
  }
}

// Lists of byte strings that bypass protobufjs, which builds a whole message in one buffer, from several objects for
// each element.
// Guarantees: a large list is never copied into its message, so a response of any length takes little memory.
import protobuf from 'protobufjs/light.js';

/** Larger lists are sent as parts of their own. */
const copiedBytes = 8_388_608;

/** A repeated field whose elements are encoded already, each with its length and a tag of one byte. */
export abstract class EncodedList {
  /** The number of elements. */
  length = 0;
  /** The size of all elements. */
  bytes = 0;

  /** Whether `pieces` costs little. If not, it is called only while the message is sent. */
  abstract get isInMemory(): boolean;

  /** The elements, in buffers of at most a few MiB. May be called once. */
  abstract pieces(): IterableIterator<Buffer, void>;
}

/** A part of an encoded message. */
export type Part = Buffer | EncodedList;

/** The method with which protobufjs's own writers queue a write of `length` bytes. Its declarations lack it. */
interface Queue {
  _push(write: (list: EncodedList, buffer: Buffer, at: number) => void, length: number, list: EncodedList): unknown;
}

/**
 * Accepts an EncodedList as the only element of a repeated field. The list replaces the tag that protobufjs wrote for
 * that element.
 */
export class ListWriter extends protobuf.BufferWriter {
  readonly #gaps: { at: number; list: EncodedList }[] = [];
  #gapBytes = 0;

  /**
   * Writes a field of bytes. An EncodedList is copied if it is small; otherwise a gap marks its place for
   * `finishParts`. Its size counts one byte less, because the list overwrites the tag that protobufjs has written.
   */
  override bytes(value: Uint8Array | string | EncodedList): protobuf.Writer {
    if (!(value instanceof EncodedList)) return super.bytes(value);
    const isCopied = value.isInMemory && value.bytes <= copiedBytes;
    const addGap = (list: EncodedList, _: Buffer, at: number): void => void this.#gaps.push({ at, list });
    // oxlint-disable-next-line no-underscore-dangle
    (this as unknown as Queue)._push(isCopied ? copyPieces : addGap, isCopied ? value.bytes - 1 : 0, value);
    if (isCopied) return this;
    // The lengths of the enclosing messages must include the list.
    this.len += value.bytes - 1;
    this.#gapBytes += value.bytes - 1;
    return this;
  }

  /** Returns the encoded message as `finish` does, but in parts, so that the lists between them are not copied. */
  finishParts(): Part[] {
    this.len -= this.#gapBytes;
    const written = this.finish() as Buffer;
    let from = 0;
    const parts = this.#gaps.flatMap(({ at, list }) => {
      const before = written.subarray(from, at - 1);
      from = at;
      return [before, list];
    });
    return [...parts, from === 0 ? written : written.subarray(from)];
  }
}

function copyPieces(list: EncodedList, buffer: Buffer, afterTag: number): void {
  let at = afterTag - 1;
  for (const piece of list.pieces()) at += piece.copy(buffer, at);
}

/** Returns the size of an element of `length` bytes, with its tag and length. */
export function elementBytes(length: number): number {
  let head = 2;
  for (let rest = length; rest >= 0x80; rest >>>= 7) head++;
  return head + length;
}

/** Collects elements in a few large buffers. */
export class Elements extends EncodedList {
  readonly isInMemory = true;
  readonly #tag: number;
  readonly #full: Buffer[] = [];
  #last: Buffer | undefined;
  /** Bytes used in the last buffer. */
  #at = 0;

  /** `field`: the list's field in its message, with a number below 16. */
  constructor(field: { id: number }) {
    super();
    this.#tag = field.id * 8 + protobuf.types.basic.bytes;
  }

  /** Appends one element: its tag, its length as a varint, and the bytes of `source` from `start` on. */
  add(source: Buffer, start: number): void {
    const length = source.length - start;
    const last = this.#withRoom(length + 6);
    let at = this.#at;
    last[at++] = this.#tag;
    let rest = length;
    for (; rest >= 0x80; rest >>>= 7) last[at++] = (rest & 0x7f) | 0x80;
    last[at++] = rest;
    // `copy` needs the explicit end: a buffer of the database is longer than its contents.
    at += source.copy(last, at, start, source.length);
    this.bytes += at - this.#at;
    this.#at = at;
    this.length++;
  }

  /**
   * Returns the current buffer if it has room, or else starts a new one: four times as large up to 1 MiB, or as needed.
   */
  #withRoom(needed: number): Buffer {
    const last = this.#last;
    if (last && last.length - this.#at >= needed) return last;
    if (last) this.#full.push(last.subarray(0, this.#at));
    this.#at = 0;
    return (this.#last = Buffer.allocUnsafe(Math.max(needed, Math.min(1 << 20, 4 * (last?.length ?? 256)))));
  }

  pieces(): IterableIterator<Buffer, void> {
    return [...this.#full, ...(this.#last ? [this.#last.subarray(0, this.#at)] : [])].values();
  }
}

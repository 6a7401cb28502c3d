// Header blocks of HTTP/2 (RFC 7541): one reader and one writer per connection, each with its table.
// Guarantees: the cost of a block is bounded, even if it repeats a large entry; an invalid block throws Http2Error,
// after which the connection cannot be read further; a secret field enters no table.
import { Field } from './field.ts';
import { errors, Http2Error } from './frames.ts';
import { huffmanDecoded } from './huffman.ts';

/**
 * Returns the error for an invalid block. After that the table is unknown, so the connection cannot be read further.
 */
const broken = (message: string): Http2Error => new Http2Error(errors.compression, message);

const staticTable: readonly Field[] = [
  [':authority', ''],
  [':method', 'GET'],
  [':method', 'POST'],
  [':path', '/'],
  [':path', '/index.html'],
  [':scheme', 'http'],
  [':scheme', 'https'],
  ...['200', '204', '206', '304', '400', '404', '500'].map((status) => [':status', status]),
  ['accept-charset'],
  ['accept-encoding', 'gzip, deflate'],
  ...[
    [
      'accept-language',
      'accept-ranges',
      'accept',
      'access-control-allow-origin',
      'age',
      'allow',
      'authorization',
      'cache-control',
    ],
    [
      'content-disposition',
      'content-encoding',
      'content-language',
      'content-length',
      'content-location',
      'content-range',
      'content-type',
    ],
    [
      'cookie',
      'date',
      'etag',
      'expect',
      'expires',
      'from',
      'host',
      'if-match',
      'if-modified-since',
      'if-none-match',
      'if-range',
    ],
    [
      'if-unmodified-since',
      'last-modified',
      'link',
      'location',
      'max-forwards',
      'proxy-authenticate',
      'proxy-authorization',
      'range',
    ],
    [
      'referer',
      'refresh',
      'retry-after',
      'server',
      'set-cookie',
      'strict-transport-security',
      'transfer-encoding',
      'user-agent',
    ],
    ['vary', 'via', 'www-authenticate'],
  ]
    .flat()
    .map((name) => [name]),
].map(([name = '', value = '']) => new Field(name, value, 'indexed'));

/** Fields up to this many times the size limit cost only the stream; above it, the connection. */
const maxExcess = 4;
/** The table size of RFC 7541, and the largest that this side agrees to. */
const tableBytes = 4096;
/** Size above which the writer's buffer is not kept. */
const maxKeptBytes = 65_536;
const nothing = Buffer.alloc(0);

/** Entries by age, the newest last. Their total size stays within the limit. */
class Table {
  readonly entries: Field[] = [];
  limit = tableBytes;
  #size = 0;

  /** Calls `dropped` for each entry that it evicts. An entry larger than the table empties it. */
  add(field: Field, dropped?: (oldest: Field) => void): void {
    this.#shrink(this.limit - field.size, dropped);
    if (field.size > this.limit) return;
    this.entries.push(field);
    this.#size += field.size;
  }

  resize(limit: number, dropped?: (oldest: Field) => void): void {
    this.limit = limit;
    this.#shrink(limit, dropped);
  }

  #shrink(size: number, dropped?: (oldest: Field) => void): void {
    while (this.#size > size) {
      const oldest = this.entries.shift();
      if (!oldest) return;
      this.#size -= oldest.size;
      dropped?.(oldest);
    }
  }
}

/** The fields of a block, or undefined if their total size is over the limit. */
export type Fields = readonly Field[] | undefined;

export class HeaderReader {
  readonly #maxBytes: number;
  readonly #table = new Table();
  #block: Buffer = Buffer.alloc(0);
  #at = 0;

  /** `maxBytes` limits all fields of a block, as SETTINGS_MAX_HEADER_LIST_SIZE counts them. */
  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** Decodes a header block. Returns undefined if its fields are too large. Throws Http2Error. */
  read(block: Buffer): Fields {
    this.#block = block;
    this.#at = 0;
    const fields: Field[] = [];
    let size = 0;
    while (this.#at < block.length) {
      const first = block[this.#at] ?? 0;
      // The bits 001 begin a table size update.
      if (first >= 0x20 && first < 0x40) {
        if (size > 0) throw broken('a table size update must come first in a header block');
        this.#resize(this.#integer(0x1f));
        continue;
      }
      const field = this.#field(first);
      size += field.size;
      // Read an oversized block to its end, as the table depends on it, unless it repeats entries to waste processor
      // time.
      if (size <= this.#maxBytes) fields.push(field);
      else if (size > this.#maxBytes * maxExcess)
        throw new Http2Error(errors.enhanceYourCalm, 'the fields of a header block are far too large');
    }
    this.#block = nothing;
    return size <= this.#maxBytes ? fields : undefined;
  }

  /** Decodes one field, whose first byte says whether it is an index or which kind of literal (RFC 7541 §6). */
  #field(first: number): Field {
    if (first >= 0x80) return this.#entry(this.#integer(0x7f));
    if (first < 0x40) return this.#literal(0x0f, first < 0x10 ? 'literal' : 'secret');
    const field = this.#literal(0x3f, 'indexed');
    this.#table.add(field);
    return field;
  }

  #resize(limit: number): void {
    if (limit > tableBytes) throw broken('the header table is larger than agreed');
    this.#table.resize(limit);
  }

  /** Returns the field at an index, which counts from 1: first the static table, then the dynamic one, newest first. */
  #entry(index: number): Field {
    const { entries } = this.#table;
    const field =
      index <= staticTable.length ? staticTable[index - 1] : entries[entries.length - (index - staticTable.length)];
    if (!field) throw broken(`header field ${index} does not exist`);
    return field;
  }

  #literal(mask: number, indexing: Field['indexing']): Field {
    const index = this.#integer(mask);
    const name = index === 0 ? this.#text() : this.#entry(index).name;
    return new Field(name, this.#text(), indexing);
  }

  /** Reads an integer that begins in the bits `mask` of the current byte (RFC 7541 §5.1). */
  #integer(mask: number): number {
    let value = (this.#block[this.#at++] ?? 0) & mask;
    if (value < mask) return value;
    for (let unit = 1; unit <= 0x80 ** 3; unit *= 0x80) {
      const byte = this.#block[this.#at++];
      if (byte === undefined) break;
      value += (byte & 0x7f) * unit;
      if (byte < 0x80) return value;
    }
    throw broken('a number in a header block is truncated or too large');
  }

  /** Reads a string of HPACK, which may have a Huffman code. */
  #text(): string {
    const isHuffman = (this.#block[this.#at] ?? 0) >= 0x80;
    const length = this.#integer(0x7f);
    if (length > this.#block.length - this.#at) throw broken('a header field is truncated');
    const begin = this.#at;
    this.#at += length;
    const text = isHuffman
      ? huffmanDecoded(this.#block.subarray(begin, this.#at))
      : this.#block.toString('latin1', begin, this.#at);
    if (text === undefined) throw broken('a header field has an invalid Huffman code');
    return text;
  }
}

const fixedIndex = new Map(staticTable.map((field, at) => [field, at + 1]));
const fixedNames = new Map(staticTable.map(({ name }, at) => [name, at + 1] as const).reverse());

/** Writes blocks into one buffer: the result of `write` is valid until the next call. */
export class HeaderWriter {
  readonly #table = new Table();
  /** The serial number of each entry, by object identity: a relay passes on the same objects. */
  readonly #serials = new Map<Field, number>();
  #added = 0;
  /** Table sizes to announce: the smallest since the last block, and the current one. */
  #resized: { smallest: number; last: number } | undefined;
  #bytes = Buffer.allocUnsafe(4096);
  #length = 0;

  /** Applies the peer's SETTINGS_HEADER_TABLE_SIZE. */
  resize(size: number): void {
    const last = Math.min(size, tableBytes);
    if (last === (this.#resized?.last ?? this.#table.limit)) return;
    this.#resized = { smallest: Math.min(last, this.#resized?.smallest ?? last), last };
  }

  /** Encodes a header block. The next call overwrites the returned bytes. */
  write(fields: readonly Field[]): Buffer {
    this.#length = 0;
    if (this.#resized) this.#writeSizes(this.#resized);
    for (const field of fields) this.#field(field);
    const block = this.#bytes.subarray(0, this.#length);
    // The buffer of one large block would stay as long as the connection.
    if (this.#bytes.length > maxKeptBytes) this.#bytes = Buffer.allocUnsafe(4096);
    return block;
  }

  #writeSizes({ smallest, last }: { smallest: number; last: number }): void {
    this.#resized = undefined;
    for (const size of smallest < last ? [smallest, last] : [last]) {
      this.#table.resize(size, this.#drop);
      this.#integer(0x20, 0x1f, size);
    }
  }

  /** Encodes one field: as its index if a table has it, or else as a literal, which may enter the dynamic table. */
  #field(field: Field): void {
    const serial = this.#serials.get(field);
    const index = serial === undefined ? fixedIndex.get(field) : staticTable.length + this.#added - serial;
    if (index !== undefined) return this.#integer(0x80, 0x7f, index);
    const { name, value, indexing, size } = field;
    const nameIndex = fixedNames.get(name) ?? 0;
    // A large field would evict many that repeat.
    const isKept = indexing === 'indexed' && size <= this.#table.limit / 2;
    if (isKept) this.#integer(0x40, 0x3f, nameIndex);
    else this.#integer(indexing === 'secret' ? 0x10 : 0, 0x0f, nameIndex);
    if (nameIndex === 0) this.#text(name);
    this.#text(value);
    if (!isKept) return;
    this.#table.add(field, this.#drop);
    this.#serials.set(field, this.#added++);
  }

  #drop = (oldest: Field): void => void this.#serials.delete(oldest);

  /** Writes an integer that begins in the bits `mask` of a byte whose other bits are `pattern` (RFC 7541 §5.1). */
  #integer(pattern: number, mask: number, value: number): void {
    this.#makeRoom(6);
    if (value < mask) {
      this.#bytes[this.#length++] = pattern | value;
      return;
    }
    this.#bytes[this.#length++] = pattern | mask;
    let rest = value - mask;
    for (; rest >= 0x80; rest >>>= 7) this.#bytes[this.#length++] = (rest & 0x7f) | 0x80;
    this.#bytes[this.#length++] = rest;
  }

  #text(text: string): void {
    this.#integer(0, 0x7f, text.length);
    this.#makeRoom(text.length);
    this.#length += this.#bytes.write(text, this.#length, 'latin1');
  }

  #makeRoom(bytes: number): void {
    if (this.#length + bytes <= this.#bytes.length) return;
    const larger = Buffer.allocUnsafe((this.#length + bytes) * 2);
    this.#bytes.copy(larger, 0, 0, this.#length);
    this.#bytes = larger;
  }
}

/** Returns a block that neither changes nor needs the peer's table, so it is valid on any connection. */
export function headerBlock(fields: Record<string, string>): Buffer {
  const lines = Object.entries(fields).map(([name, value]) => new Field(name, value));
  return Buffer.from(new HeaderWriter().write(lines));
}

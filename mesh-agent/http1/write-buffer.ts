// Joins everything that is written during one event into one write: one TLS record, one packet, one system call.
import type { Duplex } from 'node:stream';
import { freeAfterWrite } from '#mesh-agent/io/read-memory.ts';

/** Up to this size a copy is cheaper than another write. */
const joinedBytes = 16_384;

export class Outbox {
  readonly #stream: Duplex;
  #leadingText = '';
  #chunks: Buffer[] = [];
  #bytes = 0;
  /** The reads to free after the write. */
  #readsToFree: Buffer[] = [];

  constructor(stream: Duplex) {
    this.#stream = stream;
  }

  /** Returns the number of buffered bytes, not counting text that was added before the first of them. */
  get size(): number {
    return this.#bytes;
  }

  /** Adds a text, as Latin-1. */
  text(text: string): void {
    if (this.#chunks.length === 0) this.#leadingText += text;
    else this.bytes(Buffer.from(text, 'latin1'));
  }

  /** Adds bytes. `spent`: the read that they are from, to free it after the write (see read-memory.ts). */
  bytes(bytes: Buffer, spent?: Buffer): void {
    if (spent) this.#readsToFree.push(spent);
    this.#chunks.push(bytes);
    this.#bytes += bytes.length;
  }

  /**
   * Writes the buffered text and bytes in as few writes as possible, and empties the buffer. Returns whether the stream
   * accepts more now; if not, it emits `drain` later. If the stream is closed, the data is dropped.
   */
  flush(): boolean {
    const text = this.#leadingText;
    const chunks = this.#chunks;
    const size = this.#bytes;
    const spent = this.#readsToFree;
    const stream = this.#stream;
    if (text === '' && size === 0) return !stream.writableNeedDrain;
    this.#leadingText = '';
    this.#chunks = [];
    this.#bytes = 0;
    this.#readsToFree = [];
    if (!stream.writable) return true;
    const [first] = chunks;
    if (!first) return stream.write(text, 'latin1');

    const onWritten = freeAfterWrite(stream, spent);
    if (text === '' && chunks.length === 1) return stream.write(first, onWritten);
    if (text.length + size <= joinedBytes) return stream.write(join(text, chunks, size), onWritten);
    stream.cork();
    if (text !== '') stream.write(text, 'latin1');
    for (const [at, chunk] of chunks.entries()) stream.write(chunk, at === chunks.length - 1 ? onWritten : undefined);
    stream.uncork();
    return !stream.writableNeedDrain;
  }
}

function join(text: string, chunks: readonly Buffer[], size: number): Buffer {
  const joined = Buffer.allocUnsafe(text.length + size);
  let at = joined.write(text, 0, 'latin1');
  for (const chunk of chunks) at += chunk.copy(joined, at);
  return joined;
}

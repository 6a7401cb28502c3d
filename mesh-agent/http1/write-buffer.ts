// Joins everything that is written during one event into one write: one TLS record, one packet, one system call.
import type { Duplex } from 'node:stream';

/** Up to this size a copy is cheaper than another write. */
const joinedBytes = 16_384;

export class Outbox {
  readonly #stream: Duplex;
  #text = '';
  #chunks: Buffer[] = [];
  #bytes = 0;

  constructor(stream: Duplex) {
    this.#stream = stream;
  }

  /** Adds a text, as Latin-1. */
  text(text: string): void {
    if (this.#chunks.length === 0) this.#text += text;
    else this.bytes(Buffer.from(text, 'latin1'));
  }

  bytes(bytes: Buffer): void {
    this.#chunks.push(bytes);
    this.#bytes += bytes.length;
  }

  /** Returns whether the stream accepts more now; if not, it emits `drain` later. */
  flush(): boolean {
    const [text, chunks, size] = [this.#text, this.#chunks, this.#bytes];
    const stream = this.#stream;
    if (text === '' && size === 0) return !stream.writableNeedDrain;
    this.#text = '';
    this.#chunks = [];
    this.#bytes = 0;
    if (!stream.writable) return true;
    const [first] = chunks;
    if (!first) return stream.write(text, 'latin1');
    if (text === '' && chunks.length === 1) return stream.write(first);
    if (text.length + size <= joinedBytes) return stream.write(join(text, chunks, size));
    stream.cork();
    if (text !== '') stream.write(text, 'latin1');
    for (const chunk of chunks) stream.write(chunk);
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

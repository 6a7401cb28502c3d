// Cuts a stream into parts of known sizes.

export class PartReader {
  readonly #source: AsyncIterator<Buffer>;
  readonly #endsEarly: () => Error;
  #rest: Buffer = Buffer.alloc(0);

  /** `endsEarly` returns the error for a stream that ends within a part. */
  constructor(source: AsyncIterator<Buffer>, endsEarly: () => Error) {
    this.#source = source;
    this.#endsEarly = endsEarly;
  }

  /** Yields exactly the next `size` bytes. Throws if the source ends before. */
  async *chunks(size: number): AsyncGenerator<Buffer> {
    for (let remainingBytes = size; remainingBytes > 0;) {
      if (this.#rest.length === 0) {
        const next = await this.#source.next();
        if (next.done) throw this.#endsEarly();
        this.#rest = next.value;
      }
      const chunk = this.#rest.subarray(0, remainingBytes);
      this.#rest = this.#rest.subarray(chunk.length);
      remainingBytes -= chunk.length;
      yield chunk;
    }
  }

  async whole(size: number): Promise<Buffer> {
    const all = Buffer.alloc(size);
    let at = 0;
    for await (const chunk of this.chunks(size)) at += chunk.copy(all, at);
    return all;
  }
}

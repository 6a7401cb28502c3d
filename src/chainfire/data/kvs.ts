// The KeyValues of a response.
// Guarantees: a small list is kept in memory; of a large one only the places are kept and the entries are read again
// while they are sent, so no response takes more than a few MiB.
// Callers must: prevent compaction of these revisions until the response is sent.
import { refused } from './errors.ts';
import { elementBytes, Elements, EncodedList } from '#chainfire/wire/encoded-list.ts';
import { encoded, noBytes } from '#chainfire/wire/protobuf.ts';
import { KeyValue } from '#chainfire/wire/etcd.ts';
import type { Pace } from './sliced-work.ts';
import type { History } from './history.ts';
import { kvStart, placeLength } from './records.ts';

const pieceBytes = 262_144;

export class Kvs extends EncodedList {
  readonly #history: History;
  readonly #isKeysOnly: boolean;
  readonly #pace: Pace;
  /** The field of the response that contains them. */
  readonly #field: { id: number };
  #gathered: Elements | undefined;
  #places = Buffer.allocUnsafe(8 * placeLength);

  constructor(history: History, field: { id: number }, pace: Pace, isKeysOnly = false) {
    super();
    this.#history = history;
    this.#field = field;
    this.#gathered = new Elements(field);
    this.#isKeysOnly = isKeysOnly;
    this.#pace = pace;
  }

  /**
   * Adds the history entry at `place`. Once the response is too large for memory, only the places are kept, and the
   * entries are read again later. Returns whether the current step has used up its budget.
   */
  add(place: Buffer): boolean {
    const at = this.length++ * placeLength;
    if (at === this.#places.length) this.#places = Buffer.concat([this.#places], 2 * at);
    place.copy(this.#places, at);
    const bytes = this.#copy(place, this.#gathered);
    this.bytes += bytes;
    if (this.#gathered && !this.#pace.gather(bytes)) this.#gathered = undefined;
    return this.#pace.spend(1, bytes);
  }

  /** Copies an entry's KeyValue to `to`, if given; with `keys_only`, without its value. Returns its encoded size. */
  #copy(place: Buffer, to: Elements | undefined): number {
    const entry = this.#history.entry(place);
    if (!entry) throw refused('compacted');
    const start = kvStart(entry);
    if (this.#isKeysOnly) {
      // `subarray` needs the explicit end: a buffer of the database is longer than its contents.
      const kv = encoded(KeyValue, { ...KeyValue.decode(entry.subarray(start, entry.length)), value: noBytes });
      to?.add(kv, 0);
      return elementBytes(kv.length);
    }
    to?.add(entry, start);
    return elementBytes(entry.length - start);
  }

  get isInMemory(): boolean {
    return this.#gathered !== undefined;
  }

  pieces(): IterableIterator<Buffer, void> {
    return this.#gathered?.pieces() ?? this.#readAgain();
  }

  /** Reads the entries from the history again, and yields them in buffers of about `pieceBytes`. */
  *#readAgain(): Generator<Buffer, void, void> {
    let piece = new Elements(this.#field);
    for (let at = 0; at < this.length; at++) {
      this.#copy(this.#places.subarray(at * placeLength, (at + 1) * placeLength), piece);
      if (piece.bytes < pieceBytes && at < this.length - 1) continue;
      yield Buffer.concat([...piece.pieces()]);
      piece = new Elements(this.#field);
    }
  }
}

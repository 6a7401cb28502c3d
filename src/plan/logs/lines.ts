// Splits the output of an app into lines. Pure.
// Guarantees: holds at most one line of limited length, whatever the app writes. Invalid UTF-8 is replaced.

/** Of a longer line, only the beginning is kept, in bytes. */
export const maxLineLength = 65_536;

/** One line, with its position in bytes. */
export interface SplitLine {
  text: string;
  /** Position after the line. */
  end: number;
  /** The rest of the line is left out. */
  cut?: true;
}

const newline = 0x0a;
const nothing = Buffer.alloc(0);

/** Splits bytes into lines, across chunks of any size. Cuts lines that are too long. */
export class LineSplitter {
  #at: number;
  #skips: boolean;
  #held = nothing;

  /**
   * Starts at the position `at`. `skips`: drops everything up to the first newline, as it belongs to an earlier line.
   */
  constructor(at: number, skips: boolean) {
    this.#at = at;
    this.#skips = skips;
  }

  /** Takes the next bytes and returns the lines that they complete. */
  push(chunk: Buffer): SplitLine[] {
    const lines: SplitLine[] = [];
    for (let from = 0; from < chunk.length; ) {
      const found = chunk.indexOf(newline, from);
      const to = found < 0 ? chunk.length : found;
      if (!this.#skips) this.#add(chunk.subarray(from, to), found >= 0, lines);
      this.#at += to - from;
      if (found < 0) break;
      this.#at++;
      this.#skips = false;
      from = to + 1;
    }
    return lines;
  }

  /** Returns the last line, if it has no newline. */
  end(): SplitLine[] {
    return this.#held.length === 0 ? [] : [{ text: this.#take(nothing), end: this.#at }];
  }

  #add(part: Buffer, isEnd: boolean, lines: SplitLine[]): void {
    const room = maxLineLength - this.#held.length;
    if (part.length > room) {
      lines.push({ text: this.#take(part.subarray(0, room)), end: this.#at + room, cut: true });
      this.#skips = true;
    } else if (isEnd) lines.push({ text: this.#take(part), end: this.#at + part.length + 1 });
    // Copied: a part of a chunk would keep the whole chunk in memory.
    else this.#held = Buffer.concat([this.#held, part]);
  }

  #take(part: Buffer): string {
    const text = (this.#held.length === 0 ? part : Buffer.concat([this.#held, part])).toString('utf8');
    this.#held = nothing;
    return text.endsWith('\r') ? text.slice(0, -1) : text;
  }
}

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
  #position: number;
  #isSkippingLine: boolean;
  #partialLine = nothing;

  /**
   * Starts at the byte offset `position`. With `startsMidLine`, drops everything up to the first newline, as it belongs
   * to an earlier line.
   */
  constructor(position: number, startsMidLine: boolean) {
    this.#position = position;
    this.#isSkippingLine = startsMidLine;
  }

  /** Takes the next bytes and returns the lines that they complete. */
  push(chunk: Buffer): SplitLine[] {
    const lines: SplitLine[] = [];
    for (let from = 0; from < chunk.length;) {
      const newlineAt = chunk.indexOf(newline, from);
      const endsLine = newlineAt >= 0;
      const to = endsLine ? newlineAt : chunk.length;
      if (!this.#isSkippingLine) this.#add(chunk.subarray(from, to), endsLine, lines);
      this.#position += to - from;
      if (!endsLine) break;

      this.#position++;
      this.#isSkippingLine = false;
      from = to + 1;
    }
    return lines;
  }

  /** Returns the last line, if it has no newline. */
  end(): SplitLine[] {
    return this.#partialLine.length === 0 ? [] : [{ text: this.#finishLine(nothing), end: this.#position }];
  }

  /**
   * Adds `part` to the current line, and appends that line to `lines` if it is complete. A line that becomes too long
   * is appended at once, cut, and its rest is skipped.
   */
  #add(part: Buffer, endsLine: boolean, lines: SplitLine[]): void {
    const room = maxLineLength - this.#partialLine.length;
    if (part.length > room) {
      lines.push({ text: this.#finishLine(part.subarray(0, room)), end: this.#position + room, cut: true });
      this.#isSkippingLine = true;
    } else if (endsLine) lines.push({ text: this.#finishLine(part), end: this.#position + part.length + 1 });
    // Copied: a part of a chunk would keep the whole chunk in memory.
    else this.#partialLine = Buffer.concat([this.#partialLine, part]);
  }

  /** Returns the buffered bytes followed by `part` as text, without a trailing `\r`, and empties the buffer. */
  #finishLine(part: Buffer): string {
    const text = (this.#partialLine.length === 0 ? part : Buffer.concat([this.#partialLine, part])).toString('utf8');
    this.#partialLine = nothing;
    return text.endsWith('\r') ? text.slice(0, -1) : text;
  }
}

// Translates the stack trace of a built program to our source files and lines, with the source map beside the program.
// Guarantees: reads a map only while it translates a new position, and keeps only the results. Node's own
// --enable-source-maps would keep the whole map in memory from the start. Without a map, the trace stays as it is.
import { readFileSync } from 'node:fs';
import { unlessThrown } from '#model/core/unless-thrown.ts';

interface SourceMap {
  sources: string[];
  mappings: string;
}

/** From this column of a line of the program on, the code is that of `source`, as `FILE:LINE`. */
interface Segment {
  column: number;
  source: string;
}

const builtPosition = /(?<=[ (])(?:file:\/\/)?(\/[^\s()]*\/photoncloud-[a-z-]+(?:\.js)?):(\d+):(\d+)/g;

/** By the position in the built program. An error that recurs reads no file again. */
const translated = new Map<string, string>();

/**
 * Returns the stack trace of an error, with each position in a built program replaced by its `FILE:LINE` in our
 * sources. Translations are cached. A position stays as it is if the program has no source map.
 */
export function sourceStack({ message, stack = '' }: Error): string {
  // The message may quote a caller, who must not choose the files to read.
  const framesAt = Math.max(0, stack.indexOf(message)) + message.length;
  const frames = stack.slice(framesAt);

  const untranslated = [...frames.matchAll(builtPosition)]
    .map(([text, program = '', line, column]) => ({ text, program, line: Number(line), column: Number(column) }))
    .filter(({ text }) => !translated.has(text));
  for (const [program, positions] of Map.groupBy(untranslated, ({ program }) => program)) {
    const lines = positions.map(({ line }) => line);
    const segments = unlessThrown(() => readSegments(`${program}.map`, lines));
    for (const { text, line, column } of positions)
      translated.set(text, segments?.get(line)?.findLast((segment) => segment.column <= column)?.source ?? text);
  }

  return stack.slice(0, framesAt) + frames.replaceAll(builtPosition, (text) => translated.get(text) ?? text);
}

/**
 * Reads the segments of some lines from a source map (ECMA-426). Lines and columns count from 1, as in a stack trace.
 *
 * A `;` ends a line, and a `,` a segment. A segment has the differences from the previous one: of the column in the
 * program, of the index of the source file, and of the line in that file. So all earlier lines must be read too.
 */
function readSegments(file: string, lines: readonly number[]): Map<number, Segment[]> {
  const { mappings, sources } = JSON.parse(readFileSync(file, 'utf8')) as SourceMap;
  const reader = new MappingsReader(mappings);
  const segments = new Map(lines.map((line): [number, Segment[]] => [line, []]));
  const lastLine = Math.max(...lines);
  let sourceIndex = 0;
  let sourceLine = 1;

  for (let line = 1; line <= lastLine; line++) {
    const requested = segments.get(line);
    let column = 1;
    while (reader.hasNumber()) {
      column += reader.readNumber();
      sourceIndex += reader.readNumber();
      sourceLine += reader.readNumber();
      requested?.push({ column, source: `${sources[sourceIndex]}:${sourceLine}` });

      // The column in the source, and the name.
      while (reader.hasNumber()) reader.readNumber();
      reader.skip(',');
    }
    reader.skip(';');
  }
  return segments;
}

/** The value of each digit of base64, by its character code; -1 for other characters. */
const digits = Int8Array.from({ length: 128 }, (_, code) =>
  'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/'.indexOf(String.fromCharCode(code)),
);

/** Reads the millions of numbers in a map without allocating memory. */
class MappingsReader {
  readonly #text: string;
  #at = 0;

  constructor(text: string) {
    this.#text = text;
  }

  hasNumber(): boolean {
    return this.#digit() >= 0;
  }

  /**
   * Reads one base64 VLQ number; 0 at the end of a segment. Each digit has five bits, and a sixth if more follow. The
   * lowest bit of the result is its sign.
   */
  readNumber(): number {
    let value = 0;
    for (let shift = 0; this.hasNumber(); shift += 5) {
      const digit = this.#digit();
      this.#at++;
      value += (digit & 31) << shift;
      if (digit < 32) break;
    }
    return value & 1 ? -(value >> 1) : value >> 1;
  }

  skip(separator: string): void {
    if (this.#text[this.#at] === separator) this.#at++;
  }

  #digit(): number {
    return digits[this.#text.charCodeAt(this.#at)] ?? -1;
  }
}

// Separates the streams of a container without a terminal, and reads a container's lines from Docker's stream with
// timestamps. Pure.
// Guarantees: joins the pieces in which Docker stores a long line, and keeps stdout and stderr apart. Keeps at most one
// frame.
import { timestamp, parseTimestamp } from '#model/core/time.ts';
import { LineSplitter, type SplitLine } from './lines.ts';

/** One line of a container's output. */
export interface DockerLine {
  time: string;
  text: string;
  cut?: true;
  /** Seconds and nanoseconds since 1970, as Docker's `since`. Greater than that of the line before. */
  at: string;
}

/** Each frame has the number of its stream, three zeros, and its length. */
const headBytes = 8;
/** Docker stores at most 16 KiB together. */
const maxFrameBytes = 2 ** 20;

/** Has the engine's own errors, without a time. */
const engineStream = 3;

/** A piece of stdout (1) or stderr (2). */
interface Frame {
  stream: number;
  bytes: Buffer;
}

/** Splits Docker's multiplexed stream into frames, across chunks of any size. */
export class FrameSplitter {
  #rest = Buffer.alloc(0);

  /**
   * Takes the next bytes and returns the frames that they complete; keeps the rest for the next call. A frame has a
   * header of 8 bytes: the stream's number in the first, the payload's length in the last four. Throws if a length is
   * too large for one of Docker's frames.
   */
  push(chunk: Buffer): Frame[] {
    const bytes = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    const frames: Frame[] = [];
    let from = 0;
    while (bytes.length - from >= headBytes) {
      const size = bytes.readUInt32BE(from + 4);
      if (size > maxFrameBytes) throw new RangeError('this is no output of a container without a terminal');
      const end = from + headBytes + size;
      if (end > bytes.length) break;
      frames.push({ stream: bytes[from] ?? 0, bytes: bytes.subarray(from + headBytes, end) });
      from = end;
    }
    this.#rest = Buffer.from(bytes.subarray(from));
    return frames;
  }
}

function newLineSplitter(): LineSplitter {
  const startsMidLine = false;
  return new LineSplitter(0, startsMidLine);
}

/** Splits Docker's stream into lines with their times. */
export class DockerFrames {
  readonly #frames = new FrameSplitter();
  readonly #streams = new Map<number, LineSplitter>();
  /** Set if the container has a terminal. */
  #terminal: LineSplitter | undefined;
  #isAtStart = true;
  #lastPosition = '';

  /** Takes the next bytes and returns the lines that they complete. Throws like FrameSplitter. */
  push(chunk: Buffer): DockerLine[] {
    // The stream of a terminal has no frames: it starts with the year of its first line, or with an error of the
    // engine.
    const hasTerminal = this.#isAtStart && /^[\dE]/.test(chunk.toString('latin1', 0, 1));
    if (hasTerminal) this.#terminal = newLineSplitter();
    if (chunk.length > 0) this.#isAtStart = false;

    // The engine's own errors are dropped: lines without a time, or the frames of `engineStream`.
    if (this.#terminal)
      return this.#terminal.push(chunk).flatMap((line) => (/^\d/.test(line.text) ? this.#terminalLine(line) : []));
    return this.#frames
      .push(chunk)
      .flatMap(({ bytes, stream }) => (stream === engineStream ? [] : this.#linesOf(stream, bytes)));
  }

  /** Parses a line of a terminal and removes its time, with which each piece of a long line starts. */
  #terminalLine(line: SplitLine): DockerLine {
    const [time = ''] = line.text.split(' ', 1);
    return this.#lineAt(time, { ...line, text: line.text.replaceAll(`${time} `, '') });
  }

  /** Returns the lines that a frame of stdout or stderr completes. A frame is a timestamp, a space, and output. */
  #linesOf(stream: number, frame: Buffer): DockerLine[] {
    const space = frame.indexOf(0x20);
    const time = frame.toString('latin1', 0, Math.max(0, space));
    const splitter = this.#streams.get(stream) ?? newLineSplitter();
    this.#streams.set(stream, splitter);
    return splitter.push(frame.subarray(space + 1)).map((line) => this.#lineAt(time, line));
  }

  /**
   * Builds a line from Docker's timestamp and its text, and gives it the next position. An invalid time counts as 0.
   */
  #lineAt(time: string, { cut, text }: SplitLine): DockerLine {
    const timeMs = parseTimestamp(time) ?? 0;
    const fractionDigits = /\.(\d+)/.exec(time)?.[1];
    const at = this.#advance(positionOf(timeMs, fractionDigits));
    return { time: timestamp(timeMs), text, ...(cut && { cut }), at };
  }

  /**
   * Records and returns the position of the next line: `at`, or one nanosecond after the last position if `at` is not
   * later. Docker timestamps stdout and stderr in separate threads, so times can go backwards.
   */
  #advance(at: string): string {
    this.#lastPosition = at > this.#lastPosition ? at : nanosecondAfter(this.#lastPosition);
    return this.#lastPosition;
  }
}

/** Adds one nanosecond to a position of the form `SECONDS.NANOSECONDS`. */
function nanosecondAfter(at: string): string {
  const digits = String(BigInt(at.replace('.', '')) + 1n).padStart(10, '0');
  return `${digits.slice(0, -9)}.${digits.slice(-9)}`;
}

/** Checks whether `at` is earlier than `other`. False unless both have the form `SECONDS.NANOSECONDS`. */
export function isBefore(at: string, other: string): boolean {
  return at < other && [at, other].every((time) => /^\d+\.\d{9}$/.test(time));
}

/**
 * Returns Docker's `since` for the lines after a position: a second earlier, as Docker would omit later lines with an
 * earlier time.
 */
export function sinceFor(at: string): string {
  return at.replace(/^\d+/, (seconds) => String(Math.max(0, Number(seconds) - 1)));
}

/**
 * Formats a time as a log position, `SECONDS.NANOSECONDS`. `fraction` has the digits after the point; by default, the
 * milliseconds of `ms`.
 */
export function positionOf(ms: number, fraction = String(ms % 1000).padStart(3, '0')): string {
  return `${Math.floor(ms / 1000)}.${fraction.padEnd(9, '0')}`;
}

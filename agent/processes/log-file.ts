// The output of processes, in files with a size limit, and the times of its lines.
// Guarantees: a position counts all bytes since the first one, even after a file was shortened. Readers get all lines
// in order, and learn where lines are missing. A reader that is slow, or has stopped reading, affects neither the
// process nor other readers.
// The caller must: call `look` about once a second while a process runs, and `forget` when its files are removed.
import { createReadStream, createWriteStream, statSync, truncateSync } from 'node:fs';
import { appendFile, type FileHandle, open, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { KeyedMutex } from '#platform/keyed-mutex.ts';
import type { Clock } from '#platform/ports.ts';
import { timestamp } from '#model/core/time.ts';
import type { LogItem, LogQuery } from '#api/agent-protocol.ts';
import { LineSplitter, type SplitLine } from '#plan/logs/lines.ts';
import { unlessMissing } from '#platform/system/files.ts';

const maxBytes = 16 * 2 ** 20;
const chunkBytes = 65_536;
const copyBytes = 2 ** 20;
/** How often a reader looks for new output. */
const readEveryMs = 200;
/** Of the file with the times; beyond it, every second time is dropped. */
const maxTimesBytes = 262_144;
/** A process that writes faster than its output is copied loses some of it. */
const maxCopies = 1000;
const newline = 0x0a;

/** Up to this position, the output was written by this time. */
type Mark = readonly [end: number, ms: number];

/** Readers keep it while files are shortened. */
interface Extent {
  /** Positions of the first byte of the previous and of the current file. */
  previousSize: number;
  from: number;
  timesBytes: number;
  /** Size and time of the current file at the last look. */
  seen: string;
}

interface Start {
  at: number;
  /** The first byte belongs to an earlier line. */
  skips: boolean;
  /** Requested lines before it were deleted. */
  isAfterGap?: boolean;
}

interface Chunk {
  bytes: Buffer;
  at: number;
}

/** The log files of detached processes, by the name of the process. */
export class LogFiles {
  readonly #dir: string;
  readonly #clock: Clock;
  readonly #mutex = new KeyedMutex();
  readonly #extents = new Map<string, Extent>();

  constructor(dir: string, clock: Clock) {
    this.#dir = dir;
    this.#clock = clock;
  }

  /**
   * Appends the log's current end and modification time to its file of times, if they have changed. Rotates a log that
   * is too long, or else drops every second entry from a file of times that is too long.
   */
  look(name: string): Promise<void> {
    return this.#mutex.take(name, async () => {
      const found = statSync(this.#path(name, 'log'), { throwIfNoEntry: false });
      if (!found) return;
      const extent = await this.#extent(name);
      const seen = `${found.size} ${found.mtimeMs}`;
      if (extent.seen === seen) return;
      extent.seen = seen;
      const mark = `${extent.from + found.size} ${Math.round(found.mtimeMs)}\n`;
      if (extent.timesBytes === 0) await this.#writeTimes(name, extent, []);
      await appendFile(this.#path(name, 'times'), mark);
      extent.timesBytes += mark.length;
      if (found.size > maxBytes) await this.#rotate(name, extent);
      else if (extent.timesBytes > maxTimesBytes)
        await this.#writeTimes(
          name,
          extent,
          (await this.#readMarks(name)).filter((_, at) => at % 2 === 1),
        );
    });
  }

  async names(): Promise<string[]> {
    const files = await readdir(this.#dir).catch(() => []);
    return files.filter((file) => file.endsWith('.log')).map((file) => file.slice(0, -'.log'.length));
  }

  forget(name: string): void {
    this.#extents.delete(name);
  }

  /**
   * Returns the output, if there is any. It ends after the current lines, or with `follow` when the file is removed.
   */
  async read(name: string, query: LogQuery, signal: AbortSignal): Promise<AsyncGenerator<LogItem[]> | undefined> {
    const file = await unlessMissing(open(this.#path(name, 'log'), 'r'), undefined);
    return (
      file && this.#items({ name, file, extent: await this.#mutex.take(name, () => this.#extent(name)) }, query, signal)
    );
  }

  /**
   * Yields the lines of a process's log file that a query selects, with their times, and a `dropped` marker where
   * rotation has removed lines. With `follow`, it yields a `live` marker at the end, and polls for more.
   */
  async *#items(source: Source, query: LogQuery, signal: AbortSignal): AsyncGenerator<LogItem[]> {
    const { file, name } = source;
    try {
      const { ino, size } = await file.stat();
      const currentEnd = source.extent.from + size;
      // A process may write faster than its output is read.
      const readLimit = query.follow ? Number.POSITIVE_INFINITY : currentEnd;
      const marks = await this.#mutex.take(name, () => this.#readMarks(name));
      const start = await this.#findStart(source, marks, query, { ino: `${ino}`, now: currentEnd });
      if (start.isAfterGap) yield [{ dropped: true }];

      let { at } = start;
      let splitter = new LineSplitter(at, start.skips);
      const itemsOf = (lines: readonly SplitLine[], writtenMs: number): LogItem[] =>
        lines.flatMap(({ end, ...line }) => {
          // A line gets the time of the first mark at or after its end.
          while (marks[0] && marks[0][0] < end) marks.shift();
          const ms = marks[0]?.[1] ?? writtenMs;
          return ms < (query.sinceMs ?? 0) ? [] : [{ time: timestamp(ms), ...line, at: `${ino}-${end}` }];
        });
      for (let isLive = false; !signal.aborted;) {
        // Asked first: a removed file gets no more output.
        const isRemoved = await this.#isRemoved(name, ino);
        const chunk = await this.#chunk(source, at);
        if (chunk.at > at) {
          yield [{ dropped: true }];
          splitter = new LineSplitter(chunk.at, true);
        }
        const bytes = chunk.bytes.subarray(0, Math.max(0, readLimit - chunk.at));
        at = chunk.at + bytes.length;
        const isEnd = bytes.length === 0 && (!query.follow || isRemoved);
        const items = itemsOf(isEnd ? splitter.end() : splitter.push(bytes), Math.round((await file.stat()).mtimeMs));
        if (items.length > 0) yield items;
        if (isEnd) return;
        if (bytes.length > 0) continue;
        if (!isLive) yield [{ live: true }];
        isLive = true;
        await this.#clock.sleep(readEveryMs, signal).catch(() => undefined);
      }
    } finally {
      await file.close();
    }
  }

  /**
   * Returns the position at which a query begins: after its cursor, or else as `sinceMs` and `tail` select. `now` is
   * the position of the log's end. With `skips`, the reader drops all bytes up to the first newline, so the position is
   * one byte before the first line.
   */
  async #findStart(
    source: Source,
    marks: readonly Mark[],
    { after, sinceMs, tail }: LogQuery,
    { ino, now }: { ino: string; now: number },
  ): Promise<Start> {
    const { extent } = source;
    const [cursorIno, position] = (after ?? '').split('-');
    if (cursorIno === ino && Number(position) > 0) return { at: Number(position) - 1, skips: true };
    const lastOlderMark = marks.findLast(([end, ms]) => ms < (sinceMs ?? 0) && end > extent.previousSize);
    const first = lastOlderMark
      ? { at: lastOlderMark[0] - 1, skips: true }
      : { at: extent.previousSize, skips: extent.previousSize > 0 };
    // Even the oldest line is from the requested time, so the deleted ones before it were too.
    const isAfterGap = sinceMs !== undefined && !lastOlderMark && extent.previousSize > 0;
    if (tail === undefined) return { ...first, isAfterGap };
    // Count newlines backwards from the end, chunk by chunk. No chunk spans the rotated and the current file.
    let remainingLines = tail + 1;
    for (let at = now; at > first.at;) {
      const start = Math.max(first.at, at - chunkBytes, at > extent.from ? extent.from : 0);
      const part = (await this.#chunk(source, start)).bytes.subarray(0, at - start);
      // The last line has no newline yet.
      if (at === now && part.at(-1) !== newline) remainingLines = Math.max(1, tail);
      for (let to = part.length; to > 0;) {
        to = part.lastIndexOf(newline, to - 1);
        if (to >= 0 && --remainingLines === 0) return { at: start + to, skips: true };
      }
      at = start;
    }
    return first;
  }

  /** Returns the next bytes from a position on, or from the first later one that still exists. */
  #chunk({ extent, file, name }: Source, position: number): Promise<Chunk> {
    return this.#mutex.take(name, async () => {
      const { previousSize, from } = extent;
      const read = async (file: FileHandle, start: number, at: number, maxLength = chunkBytes): Promise<Chunk> => {
        const { buffer, bytesRead } = await file.read({
          buffer: Buffer.allocUnsafe(Math.min(maxLength, chunkBytes)),
          position: at - start,
        });
        return { bytes: buffer.subarray(0, bytesRead), at };
      };
      if (position >= from) return read(file, from, position);
      await using previous = await open(this.#path(name, 'log.1'), 'r').catch(() => undefined);
      if (!previous) return read(file, from, from);
      const at = Math.max(previousSize, position);
      return await read(previous, previousSize, at, from - at);
    });
  }

  async #isRemoved(name: string, ino: number): Promise<boolean> {
    const found = await stat(this.#path(name, 'log')).catch(() => undefined);
    return found?.ino !== ino;
  }

  /** Rotates a log by copying and emptying it: the process keeps the file open, so it can't be renamed. */
  async #rotate(name: string, extent: Extent): Promise<void> {
    const path = this.#path(name, 'log');
    const previous = this.#path(name, 'log.1');
    let size: number;
    try {
      // `copyFile` would keep the mode, which the process can make setuid.
      const content = createReadStream(path, { end: statSync(path).size, highWaterMark: copyBytes });
      await pipeline(content, createWriteStream(previous, { mode: 0o600 }));
      size = await moveRest(path, previous);
      extent.previousSize = extent.from;
    } catch {
      // Without space for a copy, delete the old one: free space matters more.
      await rm(previous, { force: true });
      ({ size } = statSync(path));
      truncateSync(path);
      extent.previousSize = extent.from + size;
    }
    extent.from += size;
    await this.#writeTimes(name, extent, await this.#readMarks(name));
  }

  /**
   * Returns the positions at which a process's rotated log (`previousSize`) and its current log (`from`) begin in its
   * whole output. Uses the cache, or else the first line of the file of times.
   */
  async #extent(name: string): Promise<Extent> {
    const cached = this.#extents.get(name);
    if (cached) return cached;
    const text = await this.#readTimes(name);
    const [previousSize, from] = (text.split('\n', 1)[0] ?? '').split(' ').map(Number);
    const hasValidHeader = text !== '' && Number.isSafeInteger(previousSize) && Number.isSafeInteger(from);
    // The file of times may be lost or damaged.
    const rotatedSize = hasValidHeader
      ? 0
      : (statSync(this.#path(name, 'log.1'), { throwIfNoEntry: false })?.size ?? 0);
    const extent = {
      previousSize: hasValidHeader ? (previousSize ?? 0) : 0,
      from: hasValidHeader ? (from ?? 0) : rotatedSize,
      timesBytes: hasValidHeader ? text.length : 0,
      seen: '',
    };
    this.#extents.set(name, extent);
    return extent;
  }

  /** Reads the file of times: each line after the header says up to which position the log was written by when. */
  async #readMarks(name: string): Promise<Mark[]> {
    const [, ...lines] = (await this.#readTimes(name)).split('\n');
    return lines.flatMap((line) => {
      const [end, ms] = line.split(' ').map(Number);
      return line !== '' && Number.isSafeInteger(end) && Number.isSafeInteger(ms) ? [[end ?? 0, ms ?? 0] as const] : [];
    });
  }

  #readTimes(name: string): Promise<string> {
    return readFile(this.#path(name, 'times'), 'utf8').catch(() => '');
  }

  /** Replaces the file that says when each part of a log was written. */
  async #writeTimes(name: string, extent: Extent, marks: readonly Mark[]): Promise<void> {
    const { previousSize, from } = extent;
    const text = [[previousSize, from], ...marks.filter(([end]) => end > previousSize)]
      .map((mark) => `${mark.join(' ')}\n`)
      .join('');
    const path = this.#path(name, 'times');
    // A crash may have left it, and a repair of the disk may have changed its type.
    await rm(`${path}.tmp`, { force: true, recursive: true });
    await writeFile(`${path}.tmp`, text, { mode: 0o600 });
    await rename(`${path}.tmp`, path);
    extent.timesBytes = text.length;
  }

  #path(name: string, ending: string): string {
    return join(this.#dir, `${name}.${ending}`);
  }
}

interface Source {
  name: string;
  file: FileHandle;
  extent: Extent;
}

/** Copies what was written since the last copy, and empties the file. Returns the number of all copied bytes. */
async function moveRest(path: string, previous: string): Promise<number> {
  await using from = await open(path, 'r');
  await using to = await open(previous, 'a');
  for (let copies = 0; ; copies++) {
    const { size } = await to.stat();
    if (statSync(path).size <= size || copies === maxCopies) {
      truncateSync(path);
      return size;
    }
    const { buffer, bytesRead } = await from.read({ buffer: Buffer.allocUnsafe(chunkBytes), position: size });
    await to.write(buffer.subarray(0, bytesRead));
  }
}

// Reads a container's output from Podman's file, and sends it as Docker does. Podman's API has times only to the
// second, so a reader could not continue after a line.
// Guarantees: a line has the same time for each reader, which no other line has. Keeps at most one chunk of the file in
// memory.
import { type FileHandle, open, stat } from 'node:fs/promises';
import { addAbortSignal, Readable } from 'node:stream';
import { positionOf } from '#plan/logs/docker-frames.ts';
import { systemClock } from '#platform/time/clock.ts';
import { unlessMissing } from '#platform/system/files.ts';

export interface LogsQuery {
  follow: boolean;
  since?: string;
  tail?: number;
  timestamps?: boolean;
}

const chunkBytes = 65_536;
/** Lines that Podman has read together have the same time. They take less room than this, even if all are empty. */
const batchBytes = 524_288;
const againMs = 100;
const newline = 0x0a;
/** `P`: a piece of a line. After a power cut, null bytes may precede it. */
const head = /^\0*(\d{4}-[\d-]+T[\d:]+)\.(\d{9})(\S+) (stdout|stderr) ([FP]) /;

/** Streams a log file in Docker's format. A follower ends when the file is deleted. */
export function openLogFile(path: string, isTerminal: boolean, query: LogsQuery, signal?: AbortSignal): Readable {
  const stream: Readable = Readable.from(
    framesOf(path, { ...query, isRaw: isTerminal && !query.timestamps }, () => stream.destroyed),
    { objectMode: false },
  );
  return signal ? addAbortSignal(signal, stream) : stream;
}

type Format = LogsQuery & { isRaw: boolean };

/**
 * Reads Podman's log file, and yields its lines as frames of Docker's API. With `follow`, it continues in a replaced
 * file.
 */
async function* framesOf(path: string, format: Format, isClosed: () => boolean): AsyncGenerator<Buffer> {
  for (let { tail } = format; ; tail = undefined) {
    const file = await unlessMissing(open(path), undefined);
    if (!file) return;
    try {
      const first = tail === undefined ? 0 : await startOfLast(file, tail);
      const lines = new LogLines(Math.max(0, first - batchBytes), first, format);
      // At its limit, Podman replaces the file.
      for (let isReplaced = false; ; await systemClock.sleep(againMs)) {
        const openFile = await file.stat();
        const fileAtPath = await stat(path).catch(() => undefined);
        isReplaced = fileAtPath?.ino !== openFile.ino || openFile.size < lines.end;
        while (lines.end < openFile.size) {
          const chunk = await readAt(file, lines.end, chunkBytes);
          if (chunk.length === 0) break;
          yield lines.push(chunk);
        }
        if (!format.follow || isClosed()) return;
        if (isReplaced) break;
      }
    } finally {
      await file.close();
    }
  }
}

async function readAt(file: FileHandle, position: number, length: number): Promise<Buffer> {
  const { buffer, bytesRead } = await file.read({ buffer: Buffer.allocUnsafe(length), position });
  return buffer.subarray(0, bytesRead);
}

/** Returns the offset of the last `count` lines. */
async function startOfLast(file: FileHandle, count: number): Promise<number> {
  let remainingLines = count;
  for (let end = (await file.stat()).size; end > 0; end -= chunkBytes) {
    const start = Math.max(0, end - chunkBytes);
    const chunk = await readAt(file, start, end - start);
    for (let at = chunk.lastIndexOf(newline); at >= 0; at = chunk.subarray(0, at).lastIndexOf(newline))
      if (remainingLines-- === 0) return start + at + 1;
  }
  return 0;
}

/** Converts the chunks of a file, from the offset `end` on. Lines before the offset `first` are only counted. */
class LogLines {
  end: number;
  readonly #first: number;
  readonly #format: Format;
  #rest = '';
  #batch = { time: '', ms: 0, lines: 0 };

  constructor(end: number, first: number, format: Format) {
    this.end = end;
    this.#first = first;
    this.#format = format;
  }

  /** Takes the next bytes of a log file, and returns its complete lines as Docker's frames. */
  push(chunk: Buffer): Buffer {
    let offset = this.end - this.#rest.length;
    const lines = (this.#rest + chunk.toString('latin1')).split('\n');
    this.#rest = lines.pop() ?? '';
    this.end += chunk.length;
    const frames: Buffer[] = [];
    for (const line of lines) {
      const frame = this.#frameOf(line, offset >= this.#first);
      if (frame) frames.push(frame);
      offset += line.length + 1;
    }
    return Buffer.concat(frames);
  }

  /**
   * Converts a line of Podman's log file to a frame of Docker's API. Lines with the same time get distinct nanoseconds.
   */
  #frameOf(line: string, isRequested: boolean): Buffer | undefined {
    const [prefix, second, nanos, zone, stream, kind] = head.exec(line) ?? [];
    if (prefix === undefined) return undefined;
    const time = `${second}.${nanos}`;
    if (time !== this.#batch.time) this.#batch = { time, ms: Date.parse(`${second}${zone}`), lines: 0 };
    const fraction = String(Math.min(Number(nanos) + this.#batch.lines++, 999_999_999)).padStart(9, '0');
    const { isRaw, since = '', timestamps } = this.#format;
    if (!isRequested || positionOf(this.#batch.ms, fraction) < since) return undefined;
    const stamp = timestamps ? `${new Date(this.#batch.ms).toISOString().slice(0, -4)}${fraction}Z ` : '';
    // A frame starts with 8 bytes: the number of the stream, and at offset 4 the length.
    const frame = Buffer.from(
      `${'\0'.repeat(8)}${stamp}${line.slice(prefix.length)}${kind === 'F' ? '\n' : ''}`,
      'latin1',
    );
    frame[0] = stream === 'stdout' ? 1 : 2;
    frame.writeUInt32BE(frame.length - 8, 4);
    return isRaw ? frame.subarray(8) : frame;
  }
}

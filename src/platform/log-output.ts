// Writes log lines to a file descriptor without ever waiting for it: a disk may hang, and a journal may stop reading.
// Guarantees: lines keep their order, and take a limited amount of memory. A line that finds no room, or whose write
// fails, is dropped and counted. When the process exits, the waiting lines are written, unless the output hangs.
import { write, writeSync } from 'node:fs';
import { unlessThrown } from '#model/core/unless-thrown.ts';

const maxWaitingBytes = 2 ** 20;
/** A write that has taken this long is not waited for at the exit. */
const hangsAfterMs = 1000;
/** For a full pipe that another process has made non-blocking. */
const retryMs = 50;

const outputs = new Set<LogOutput>();
let allDropped = 0;

/** Returns the number of lines that this process has dropped. */
export function droppedLogLines(): number {
  return allDropped;
}

/** Writes the waiting lines of all outputs now, and may block. Only for the end of the process. */
export function flushLogs(): void {
  for (const output of outputs) output.flush();
}

export class LogOutput {
  readonly #descriptor: number;
  readonly #onDropped: (lines: number) => void;
  #waiting: string[] = [];
  #waitingBytes = 0;
  #writingSinceMs: number | undefined;
  #unreportedDrops = 0;

  /** `onDropped` is called when the output works again. */
  constructor(descriptor: number, onDropped: (lines: number) => void) {
    this.#descriptor = descriptor;
    this.#onDropped = onDropped;
    if (outputs.size === 0) process.once('exit', flushLogs);
    outputs.add(this);
  }

  /** Queues a line without waiting for the output. Drops it if too many bytes are queued. */
  write(line: string): void {
    if (this.#waitingBytes >= maxWaitingBytes) return this.#drop(1);
    this.#waiting.push(line);
    this.#waitingBytes += Buffer.byteLength(line);
    if (this.#writingSinceMs === undefined) this.#writeWaiting();
  }

  /** Writes the queued lines synchronously, unless a running write seems to hang. Errors are ignored. */
  flush(): void {
    const hangs = this.#writingSinceMs !== undefined && performance.now() - this.#writingSinceMs > hangsAfterMs;
    if (!hangs && this.#waiting.length > 0) unlessThrown(() => writeSync(this.#descriptor, this.#take().join('')));
  }

  #take(): string[] {
    this.#waitingBytes = 0;
    return this.#waiting.splice(0);
  }

  /** Starts to write all queued lines, or marks the output as idle if there are none. */
  #writeWaiting(): void {
    const lines = this.#take();
    this.#writingSinceMs = lines.length > 0 ? performance.now() : undefined;
    if (lines.length > 0) this.#send(Buffer.from(lines.join('')), lines.length);
  }

  /**
   * Writes these bytes, and then the lines that wait. Only one write runs at a time, so that an output that hangs
   * occupies only one thread of the pool.
   */
  #send(bytes: Buffer, lines: number): void {
    write(this.#descriptor, bytes, (error, written) => {
      if (error?.code === 'EAGAIN') return void setTimeout(() => this.#send(bytes, lines), retryMs);
      if (!error && written < bytes.length) return this.#send(bytes.subarray(written), lines);
      if (error) this.#drop(lines);
      this.#writeWaiting();
      if (!error) this.#reportDrops();
    });
  }

  #drop(lines: number): void {
    this.#unreportedDrops += lines;
    allDropped += lines;
  }

  #reportDrops(): void {
    const lines = this.#unreportedDrops;
    this.#unreportedDrops = 0;
    if (lines > 0) this.#onDropped(lines);
  }
}

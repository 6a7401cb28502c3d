// Keeps the output of instances that are gone, as compressed files, limited by age and size.
// Guarantees: never delays the removal of an instance for long, and never fills the disk. The positions of lines stay
// the same, so that a follower continues in the archive. Output of an incomplete write is ignored.
// The caller must: call `keep` before the output is deleted.
import { createReadStream, createWriteStream } from 'node:fs';
import { readdir, rename, rm, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { pipeline } from 'node:stream/promises';
import { constants, createGunzip, createGzip } from 'node:zlib';
import PQueue from 'p-queue';
import type { Clock, Log } from '#platform/ports.ts';
import { makeDirectory } from '#platform/system/files.ts';
import { Slices } from '#platform/time/time-slices.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { type GoneInstance, goneNamesOf, type LogItem, type LogQuery } from '#api/agent-protocol.ts';
import { isBefore, positionOf } from '#plan/logs/docker-frames.ts';
import { type ArchivedFile, filesToDelete } from '#plan/logs/retention.ts';

export interface LogArchiveOptions {
  dir: string;
  keepMs: number;
  keepBytes: number;
  clock: Clock;
  log: Log;
}

/** An instance in the archive. A reader that names a stack gets only the output that was archived with it. */
export type Archived = Pick<ArchivedFile, 'instanceId' | 'service' | 'stack'>;

/** Reads the current output of an instance; undefined if there is none. */
type Reader = (query: LogQuery, signal: AbortSignal) => Promise<AsyncIterable<LogItem[]> | undefined>;

const patienceMs = 30_000;
const batchLines = 200;
/**
 * `SERVICE~INSTANCE~STACK~STARTED~ENDED.gz`, with the time of the earliest line and the end in ms since 1970. The stack
 * may be empty.
 */
const namePattern = /^([a-z0-9-]+)~([a-z0-9-]+)~([a-z0-9-]+)?~(\d+)~(\d+)\.gz$/;
const incompletePattern = /~(\d+)\.gz\.tmp$/;

export class LogArchive {
  readonly #options: LogArchiveOptions;
  /** Many instances may end at once, and compression needs processor time. */
  readonly #turns = new PQueue({ concurrency: 2 });
  readonly #slices = new Slices();

  constructor(options: LogArchiveOptions) {
    this.#options = options;
  }

  /** Archives the output of an instance. Never rejects. Without space or time, the output is lost. */
  async keep({ instanceId, service, stack = '' }: Archived, reader: Reader): Promise<void> {
    const { clock, dir, keepBytes, log } = this.#options;
    if (keepBytes === 0) return;
    const late = new AbortController();
    const timer = clock.after(patienceMs, () => late.abort());
    const endedMs = clock.now();
    const pathOf = (startedMs: number): string =>
      join(dir, `${service}~${instanceId}~${stack}~${startedMs}~${endedMs}.gz`);
    try {
      await this.#turns.add(() => this.#write(pathOf, endedMs, reader, late.signal), { signal: late.signal });
    } catch (thrown) {
      log.warn({ err: thrown, instance: instanceId }, 'could not keep the output of a removed instance');
      await rm(`${pathOf(endedMs)}.tmp`, { force: true }).catch(() => undefined);
    } finally {
      timer.cancel();
    }
  }

  /** Returns the archived output of an instance; undefined if there is none. */
  async read(instance: Archived, query: LogQuery, signal: AbortSignal): Promise<AsyncGenerator<LogItem[]> | undefined> {
    const files = await this.#filesOf(instance);
    return files.length === 0 ? undefined : this.#items(files, query, signal);
  }

  /** Checks whether a query begins in the archived output of an instance. */
  async begins(instance: Archived, { after, sinceMs = 0 }: LogQuery, signal: AbortSignal): Promise<boolean> {
    const isInRange = ({ endedMs }: ArchivedFile): boolean =>
      endedMs >= sinceMs && !isBefore(positionOf(endedMs + 1), after ?? '');
    const files = (await this.#filesOf(instance)).filter(isInRange);
    if (after === undefined) return files.length > 0;
    for await (const items of this.#read(files, signal))
      if (items.some((item) => 'at' in item && item.at === after)) return true;
    return false;
  }

  /** Returns the output of the last container or process of an instance. */
  async readLast(instance: Archived, signal: AbortSignal): Promise<AsyncGenerator<LogItem[]>> {
    return this.#read((await this.#filesOf(instance)).slice(-1), signal);
  }

  /** Returns the instances in the archive that have one of these names, as in `goneNamesOf`. */
  async list(names: readonly string[]): Promise<GoneInstance[]> {
    const files = await this.#files((archived) =>
      goneNamesOf(identityOf(archived)).some((name) => names.includes(name)),
    );
    const found = new Map<string, GoneInstance>();
    for (const file of files) {
      const { endedMs, instanceId, startedMs } = file;
      const startedAt = found.get(instanceId)?.started_at ?? timestamp(startedMs);
      found.set(instanceId, { ...identityOf(file), started_at: startedAt, ended_at: timestamp(endedMs) });
    }
    return [...found.values()];
  }

  /** Deletes what is too old, or too much for the settings or the disk. */
  async prune(): Promise<void> {
    const { clock, dir, keepBytes, keepMs } = this.#options;
    await this.#removeAbandoned();
    const files = await this.#files();
    if (files.length === 0) return;
    const { bavail, blocks, bsize } = await statfs(dir);
    const disk = { freeBytes: bavail * bsize, bytes: blocks * bsize };
    for (const { path } of filesToDelete(files, { nowMs: clock.trustedNow(), keepMs, keepBytes, disk }))
      await rm(path, { force: true });
  }

  /** Removes the incomplete files of an agent that has exited. */
  async #removeAbandoned(): Promise<void> {
    const { clock, dir } = this.#options;
    for (const name of await readdir(dir).catch(() => [])) {
      const [, began] = incompletePattern.exec(name) ?? [];
      if (began !== undefined && clock.now() - Number(began) > 2 * patienceMs)
        await rm(join(dir, name), { force: true });
    }
  }

  /** Writes the output of an instance to a compressed file that is named by its first time, then prunes the archive. */
  async #write(
    pathOf: (startedMs: number) => string,
    endedMs: number,
    read: Reader,
    signal: AbortSignal,
  ): Promise<void> {
    const output = await read({ follow: false }, signal);
    if (!output) return;
    const slices = this.#slices;
    const incomplete = `${pathOf(endedMs)}.tmp`;
    let startedMs = endedMs;
    const lineOf = (item: LogItem): string => {
      if ('time' in item) startedMs = Math.min(startedMs, parseTimestamp(item.time) ?? 0);
      return `${JSON.stringify(item)}\n`;
    };
    const lines = async function* (): AsyncGenerator<string> {
      for await (const items of output) yield await slices.run(() => items.map(lineOf).join(''));
    };
    makeDirectory(this.#options.dir);
    await pipeline(
      lines,
      createGzip({ level: constants.Z_BEST_SPEED }),
      createWriteStream(incomplete, { mode: 0o600, flush: true }),
      {
        signal,
      },
    );
    await rename(incomplete, pathOf(startedMs));
    await this.prune();
  }

  /**
   * Yields the archived lines that a query selects. For a position or a tail, it reads the files twice: first to count
   * the lines to skip. If the archive begins after the position, it first reports dropped lines.
   */
  async *#items(
    files: readonly ArchivedFile[],
    { after, sinceMs = 0, tail }: LogQuery,
    signal: AbortSignal,
  ): AsyncGenerator<LogItem[]> {
    const matches = (item: LogItem): boolean => !('time' in item) || (parseTimestamp(item.time) ?? 0) >= sinceMs;
    let toSkip = 0;
    if (after !== undefined || tail !== undefined) {
      let count = 0;
      let countBefore = 0;
      let countAtPosition: number | undefined;
      for await (const items of this.#read(files, signal))
        for (const item of items) {
          if (matches(item)) count++;
          if (after === undefined || !('at' in item)) continue;
          if (item.at === after) countAtPosition = count;
          else if (isBefore(item.at, after)) countBefore = count;
        }
      if (after !== undefined && countAtPosition === undefined && countBefore === 0 && count > 0)
        yield [{ dropped: true }];
      // A container's line can have another position if the reader began in the middle of the output.
      toSkip = Math.max(countAtPosition ?? countBefore, tail === undefined ? 0 : count - tail);
    }
    for await (const items of this.#read(files, signal)) {
      const selected = items.filter(matches);
      const shown = selected.slice(toSkip);
      toSkip = Math.max(0, toSkip - selected.length);
      if (shown.length > 0) yield shown;
    }
  }

  /** Yields the lines of archived files in batches. A damaged file ends with an item that marks dropped lines. */
  async *#read(files: readonly ArchivedFile[], signal: AbortSignal): AsyncGenerator<LogItem[]> {
    for (const { path } of files) {
      const source = createReadStream(path);
      const text = source.pipe(createGunzip());
      source.on('error', (error) => text.destroy(error));
      let batch: LogItem[] = [];
      try {
        for await (const line of createInterface({ input: text, crlfDelay: Number.POSITIVE_INFINITY })) {
          batch.push(JSON.parse(line) as LogItem);
          if (batch.length < batchLines) continue;
          if (signal.aborted) return;
          yield batch;
          batch = [];
        }
        yield batch;
      } catch (thrown) {
        this.#options.log.warn({ err: thrown, path }, 'could not read all archived output');
        yield [...batch, { dropped: true }];
      } finally {
        source.destroy();
        text.destroy();
      }
    }
  }

  #filesOf({ instanceId, service, stack }: Archived): Promise<ArchivedFile[]> {
    return this.#files(
      (archived) =>
        archived.service === service &&
        archived.instanceId === instanceId &&
        (stack === undefined || archived.stack === stack),
    );
  }

  /** Lists files, the oldest first. */
  async #files(isRequested = (_: Archived) => true): Promise<ArchivedFile[]> {
    const names = await readdir(this.#options.dir).catch(() => []);
    const found = names.map(async (name) => {
      const [, service, instanceId, stack, started, ended] = namePattern.exec(name) ?? [];
      if (service === undefined || instanceId === undefined || !isRequested({ service, instanceId, stack })) return [];
      const path = join(this.#options.dir, name);
      const size = (await stat(path).catch(() => undefined))?.size;
      return size === undefined
        ? []
        : [{ path, service, instanceId, stack, startedMs: Number(started), endedMs: Number(ended), bytes: size }];
    });
    return (await Promise.all(found)).flat().sort((a, b) => a.endedMs - b.endedMs);
  }
}

function identityOf({ instanceId, service, stack }: Archived): Pick<GoneInstance, 'instance_id' | 'service' | 'stack'> {
  return { service, instance_id: instanceId, ...(stack !== undefined && { stack }) };
}

// The sizes of directories, which may have millions of files.
// Guarantees: measures only when asked, one directory at a time, with the lowest priority for processor and disk, and
// the longer a measurement takes, the less often. Never rejects.
import { constants } from 'node:fs';
import { access } from 'node:fs/promises';
import PQueue from 'p-queue';
import { withHostPath } from '#agent/grants/host-paths.ts';
import { isOutdated } from '#plan/volumes/report.ts';
import type { Clock } from '#platform/ports.ts';
import { followTool } from '#platform/system/exec.ts';

export interface DirectorySize {
  /** Undefined if it could not be measured. */
  bytes: number | undefined;
  /** By the monotonic clock. */
  atMs: number;
  tookMs: number;
}

const maxMs = 3_600_000;
const kibibyte = 1024;

export class DirectorySizes {
  readonly #clock: Clock;
  readonly #measure: typeof measureDirectory;
  readonly #turns = new PQueue({ concurrency: 1 });
  readonly #sizes = new Map<string, DirectorySize>();
  readonly #measuring = new Map<string, Promise<void>>();

  constructor(clock: Clock, measure = measureDirectory) {
    this.#clock = clock;
    this.#measure = measure;
  }

  /**
   * Measures the directories whose size is unknown or outdated, waits up to `patienceMs` for that, and returns the
   * known sizes. Forgets all other directories.
   */
  async read(paths: readonly string[], patienceMs: number): Promise<ReadonlyMap<string, DirectorySize>> {
    for (const known of this.#sizes.keys()) if (!paths.includes(known)) this.#sizes.delete(known);
    const pending = paths.flatMap((path) => this.#measureIfOutdated(path) ?? []);
    if (pending.length > 0) {
      const isDone = new AbortController();
      const late = this.#clock.sleep(patienceMs, isDone.signal).catch(() => undefined);
      await Promise.race([late, Promise.all(pending)]);
      isDone.abort();
    }
    return this.#sizes;
  }

  #measureIfOutdated(path: string): Promise<void> | undefined {
    const known = this.#sizes.get(path);
    if (known && !isOutdated(known, this.#clock.monotonic())) return undefined;
    const pending =
      this.#measuring.get(path) ??
      this.#turns.add(() => this.#measureAndCache(path)).finally(() => this.#measuring.delete(path));
    this.#measuring.set(path, pending);
    return pending;
  }

  async #measureAndCache(path: string): Promise<void> {
    const startMs = this.#clock.monotonic();
    const bytes = await this.#measure(path).catch(() => undefined);
    const atMs = this.#clock.monotonic();
    this.#sizes.set(path, { bytes, atMs, tookMs: atMs - startMs });
  }
}

/** Returns the space that a directory takes, without other file systems below it; undefined if it can't be read. */
async function measureDirectory(path: string): Promise<number | undefined> {
  const printed: string[] = [];
  await withHostPath({ kind: 'read', path, field: 'volumes' }, undefined, async ({ held }) => {
    await access(held, constants.R_OK | constants.X_OK);
    // -H follows only the link to the open directory.
    const command = ['-c', '3', 'nice', '-n', '19', 'du', '-Hskx', '--', held];
    await followTool('ionice', command, AbortSignal.timeout(maxMs), async (lines) => void printed.push(...lines));
  });
  const [, size] = /^(\d+)\s/.exec(printed[0] ?? '') ?? [];
  return size === undefined ? undefined : Number(size) * kibibyte;
}

// Keeps the files of a builder: for each stack its cache and the records of its last builds, and the files of the running build.
// Guarantees: only root can enter the directory. Between builds, all caches together fit into the limit. No path that a build has written
// leads the agent out of that build's directory.
// The caller must: call `use` for one build at a time.
import { chown, mkdir, readdir, readFile, realpath, rename, stat, statfs, utimes, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { BuiltImages } from '#api/build-protocol.ts';
import { contentOf, type SavedImage } from '#api/saved-image.ts';
import { bytesText } from '#model/core/bytes.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import { parseJsonObject } from '#model/core/json.ts';
import { isWithin } from '#model/core/path.ts';
import { cachesToRemove, diskShortage, type FreeSpace } from '#plan/images/stack-builds.ts';
import type { Clock, Timer } from '#platform/ports.ts';
import { runProgram } from '#platform/system/exec.ts';
import { repeat } from '#platform/time/periodic.ts';
import { builderUid } from '#agent/core/driver.ts';

/** What stays of the build of one commit. */
export interface BuildRecord {
  /** The hash of its request. */
  key: string;
  lines: string[];
  /** Absent if it has failed. */
  built?: BuiltImages;
}

/** An image with the text of its configuration. */
export type BuiltImage = SavedImage & { config: string };

/** No stack has this name. */
const workName = '_work';
const keptRecords = 20;
const watchEveryMs = 250;
const largestJson = 4 * 1024 ** 2;

/** Node.js fails at a path that is longer than PATH_MAX, and a build can create one. */
const remove = (path: string): Promise<unknown> => runProgram('rm', ['-rf', '--', path]);
const list = (path: string): Promise<string[]> => readdir(path).catch(() => []);

/** Returns the bytes of directories together; Infinity if `du` can't run. Files may vanish meanwhile. */
function measure(paths: readonly string[]): Promise<number> {
  const printed = runProgram('sh', ['-c', 'du -scxB1 "$@" 2>/dev/null | tail -n 1', 'sh', ...paths]);
  return printed.then((total) => Number(/^\d+/.exec(total)?.[0] ?? Infinity)).catch(() => Infinity);
}

export class BuildFiles {
  readonly #root: string;
  readonly #limitBytes: number;
  readonly #clock: Clock;
  /** Of the caches, by stack. */
  readonly #sizes = new Map<string, number>();

  constructor(root: string, limitBytes: number, clock: Clock) {
    this.#root = root;
    this.#limitBytes = limitBytes;
    this.#clock = clock;
  }

  /** Removes what the stack has built from another repository: an earlier stack with its name may have been that of other users. */
  async claim(stack: string, url: string): Promise<void> {
    const [path, hash] = [join(this.#root, stack, 'repository'), sha256Hex(url)];
    if ((await readFile(path, 'utf8').catch(() => undefined)) === hash) return;
    await this.forget(stack);
    await mkdir(join(this.#root, stack, 'records'), { recursive: true, mode: 0o700 });
    await writeFile(path, hash);
  }

  async forget(stack: string): Promise<void> {
    this.#sizes.delete(stack);
    await remove(join(this.#root, stack));
  }

  /** Returns the newest record whose commit begins with this text. */
  async read(stack: string, commit = ''): Promise<BuildRecord | undefined> {
    const [path] = await this.#records(stack, commit);
    return path === undefined ? undefined : (parseJsonObject(await readFile(path, 'utf8')) as BuildRecord | undefined);
  }

  async write(stack: string, commit: string, record: BuildRecord): Promise<void> {
    const partial = join(this.#root, stack, 'partial');
    await writeFile(partial, JSON.stringify(record));
    await rename(partial, join(this.#root, stack, 'records', commit));
    for (const path of (await this.#records(stack, '')).slice(keptRecords)) await remove(path);
  }

  /** Lists paths, the newest first. */
  async #records(stack: string, prefix: string): Promise<string[]> {
    const directory = join(this.#root, stack, 'records');
    const paths = (await list(directory)).filter((name) => name.startsWith(prefix)).map((name) => join(directory, name));
    const dated = await Promise.all(paths.map(async (path) => ({ path, atMs: (await stat(path)).mtimeMs })));
    return dated.sort((a, b) => b.atMs - a.atMs).map(({ path }) => path);
  }

  /**
   * Calls `build` with the stack's cache, an empty directory, and a signal that also fires at the limit of the disk. Then it throws
   * `process_failed`. Calls `take` with the result. Throws `disk_full` if other programs leave it no room.
   */
  async use<R>(
    stack: string,
    stop: AbortSignal,
    build: (places: { cache: string; work: string }, signal: AbortSignal) => Promise<void>,
    take: (image: BuiltImage) => Promise<R>,
  ): Promise<R> {
    const places = { cache: this.#cacheOf(stack), work: join(this.#root, workName) };
    await remove(places.work);
    await this.#makeRoom();
    for (const path of Object.values(places)) await mkdir(path, { recursive: true }).then(() => chown(path, builderUid, builderUid));
    const full = new AbortController();
    const keptBytes = this.#sizes.get(stack) ?? (await measure([places.cache]));
    const watch = await this.#watch(keptBytes, Object.values(places), (problem) => full.abort(new PhotonError('process_failed', problem)));
    try {
      await build(places, AbortSignal.any([stop, full.signal])).finally(() => watch.cancel());
      return await take(await readBuiltImage(places.work));
    } catch (thrown) {
      // A damaged cache may be why the daemon did not start.
      if (full.signal.aborted || (thrown as PhotonError).code === 'engine_failed') await remove(places.cache);
      if (!full.signal.aborted) throw thrown;
      // The commit is at fault only if the disk has room without what this build has added.
      await remove(places.work);
      await this.#checkRoom(keptBytes);
      throw full.signal.reason;
    } finally {
      await remove(places.work);
      this.#sizes.delete(stack);
      await utimes(dirname(places.cache), new Date(this.#clock.now()), new Date(this.#clock.now()));
      await this.#shrink(this.#limitBytes);
    }
  }

  #cacheOf(stack: string): string {
    return join(this.#root, stack, 'cache');
  }

  async #free(): Promise<FreeSpace> {
    const { bavail, bsize, ffree, files } = await statfs(this.#root);
    return { bytes: bavail * bsize, inodes: files === 0 ? 1 : ffree / files };
  }

  /** Removes all caches if the disk is almost full. */
  async #makeRoom(): Promise<void> {
    if (diskShortage(await this.#free(), 'begins') !== undefined) await this.#shrink(0);
    await this.#checkRoom(0);
  }

  /** Throws `disk_full` if no build could begin with this much less space. */
  async #checkRoom(lessBytes: number): Promise<void> {
    const { bytes, inodes } = await this.#free();
    const shortage = diskShortage({ bytes: bytes - lessBytes, inodes }, 'begins');
    if (shortage !== undefined) throw new PhotonError('disk_full', shortage, { next: `Free space on the disk of ${this.#root}` });
  }

  /** Watches the disk of a running build. Measuring its files is slow, so that waits until the whole disk has lost enough space. */
  async #watch(keptBytes: number, paths: readonly string[], onFull: (problem: string) => void): Promise<Timer> {
    const mostBytes = keptBytes + this.#limitBytes;
    let measureBelow = (await this.#free()).bytes - this.#limitBytes;
    const check = async (freeBytes: number): Promise<void> => {
      const left = mostBytes - (await measure(paths));
      if (left > 0) measureBelow = freeBytes - left;
      else onFull(`it has reached its limit of ${bytesText(this.#limitBytes)} of disk (builds.disk_mb)`);
    };
    return repeat(this.#clock, watchEveryMs, 'build_disk', async () => {
      const free = await this.#free();
      const shortage = diskShortage(free, 'runs');
      if (shortage !== undefined) onFull(shortage);
      if (free.bytes >= measureBelow) return;
      measureBelow = -Infinity;
      void check(free.bytes);
    });
  }

  async #shrink(limitBytes: number): Promise<void> {
    const caches: { stack: string; bytes: number; usedAtMs: number }[] = [];
    for (const stack of await list(this.#root)) {
      const found = await stat(join(this.#root, stack)).catch(() => undefined);
      if (!found || !(await list(join(this.#root, stack))).includes('cache')) continue;
      const bytes = this.#sizes.get(stack) ?? (await measure([this.#cacheOf(stack)]));
      this.#sizes.set(stack, bytes);
      caches.push({ stack, bytes, usedAtMs: found.mtimeMs });
    }
    for (const stack of cachesToRemove(caches, limitBytes)) await remove(this.#cacheOf(stack)).then(() => this.#sizes.delete(stack));
  }
}

/** Reads the image that an ended build has left in its directory. Throws `process_failed`. */
async function readBuiltImage(work: string): Promise<BuiltImage> {
  const root = await realpath(work);
  const find = async (name: unknown, largest = Infinity): Promise<string> => {
    const path = await realpath(join(root, 'image', String(name))).catch(() => '/');
    const found = isWithin(path, root) ? await stat(path) : undefined;
    if (found?.isFile() && found.size <= largest) return path;
    throw new PhotonError('process_failed', 'the build has left no valid image');
  };
  const manifest = await readFile(await find('manifest.json', largestJson), 'utf8');
  const [{ Config: config, Layers: layers }] = JSON.parse(manifest) as [{ Config: unknown; Layers: unknown[] | null }];
  const path = await find(config, largestJson);
  const paths = await Promise.all((layers ?? []).map((layer) => find(layer)));
  return { ...(await contentOf(path, paths)), config: await readFile(path, 'utf8') };
}

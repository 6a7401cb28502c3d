// Keeps the files of a builder: for each stack its cache and the records of its last builds and last failures, and the
// files of the running build.
// Guarantees: only root can enter the directory. Between builds, all caches together fit into the limit. No path that a
// build has written leads the agent out of that build's directory.
// The caller must: call `use` for one build at a time.
import { chown, mkdir, readdir, readFile, realpath, rename, stat, utimes, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { BuiltImages } from '#api/build-protocol.ts';
import { contentOf, type SavedImage } from '#api/saved-image.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { parseJsonObject } from '#model/core/json.ts';
import { isWithin } from '#model/core/path.ts';
import { type BuildStart, cachesToRemove, hasFilledDisk } from '#plan/images/stack-builds.ts';
import type { Clock } from '#platform/ports.ts';
import { runProgram } from '#platform/system/exec.ts';
import { withRoom } from '#agent/core/disk-room.ts';
import { builderUid } from '#agent/core/driver.ts';

/** What stays of the build of one commit. */
export interface BuildRecord {
  /** The hash of its request. */
  key: string;
  lines: string[];
  /** Absent if it has failed. */
  built?: BuiltImages;
  /** Docker has failed it, for which the cache may be the cause. */
  isFailed?: boolean;
}

/** `failures` has a copy of each failed build, which a later build of the same commit does not replace. */
export type RecordList = 'records' | 'failures';

/** An image with the text of its configuration. */
export type BuiltImage = SavedImage & { config: string };

/** No stack has this name. */
const workName = '_work';
const keptRecords = 20;
const maxJsonBytes = 4 * 1024 ** 2;

/** Removes a path with `rm`: Node.js fails at a path that is longer than PATH_MAX, and a build can create one. */
const remove = (path: string): Promise<unknown> => runProgram('rm', ['-rf', '--', path]);
const list = (path: string): Promise<string[]> => readdir(path).catch(() => []);

/** Returns the bytes of these directories; undefined if `du` fails. */
function measure(...paths: string[]): Promise<number | undefined> {
  return runProgram('du', ['-csxB1', ...paths]).then(
    (lines) => Number.parseInt(lines.trimEnd().split('\n').at(-1) ?? ''),
    () => undefined,
  );
}

export class BuildFiles {
  readonly #root: string;
  readonly #limitBytes: number;
  readonly #clock: Clock;
  /** Of the caches, by stack. */
  readonly #sizes = new Map<string, number>();
  /** The stack whose cache is in use. */
  #building: string | undefined;

  constructor(root: string, limitBytes: number, clock: Clock) {
    this.#root = root;
    this.#limitBytes = limitBytes;
    this.#clock = clock;
  }

  /**
   * Assigns a stack's build directory to the repository at `url`. It first deletes what was built from another one: an
   * earlier stack with this name may have been that of other users.
   */
  async claim(stack: string, url: string): Promise<void> {
    const path = join(this.#root, stack, 'repository');
    const hash = sha256Hex(url);
    if ((await readFile(path, 'utf8').catch(() => undefined)) === hash) return;
    await this.forget(stack);
    await mkdir(join(this.#root, stack), { recursive: true, mode: 0o700 });
    await writeFile(path, hash);
  }

  async forget(stack: string): Promise<void> {
    this.#sizes.delete(stack);
    await remove(join(this.#root, stack));
  }

  async removeCache(stack: string): Promise<void> {
    await remove(this.#cacheOf(stack));
    this.#sizes.delete(stack);
  }

  /** Removes all caches that no build uses. */
  removeIdleCaches(): Promise<void> {
    return this.#shrink(0);
  }

  /** Returns the newest record whose commit begins with this text. */
  async read(stack: string, commit: string, from: RecordList = 'records'): Promise<BuildRecord | undefined> {
    const [path] = await this.#records(join(this.#root, stack, from), commit);
    return path === undefined ? undefined : (parseJsonObject(await readFile(path, 'utf8')) as BuildRecord | undefined);
  }

  async write(stack: string, commit: string, record: BuildRecord, to: RecordList): Promise<void> {
    const directory = join(this.#root, stack, to);
    const partial = join(this.#root, stack, 'partial');
    await writeFile(partial, JSON.stringify(record));
    await mkdir(directory, { recursive: true });
    await rename(partial, join(directory, commit));
    for (const path of (await this.#records(directory, '')).slice(keptRecords)) await remove(path);
  }

  /** Lists paths, the newest first. */
  async #records(directory: string, prefix: string): Promise<string[]> {
    const paths = (await list(directory))
      .filter((name) => name.startsWith(prefix))
      .map((name) => join(directory, name));
    const dated = await Promise.all(paths.map(async (path) => ({ path, atMs: (await stat(path)).mtimeMs })));
    return dated.sort((a, b) => b.atMs - a.atMs).map(({ path }) => path);
  }

  /**
   * Calls `build` with the stack's cache, an empty work directory, and a signal that also fires at the limit of the
   * disk. Then returns what `take` does with the built image, and shrinks the caches. Throws `process_failed` if the
   * build's own files have used the room, and `disk_full` for any other lack of room.
   */
  async use<R>(
    stack: string,
    stop: AbortSignal,
    build: (places: { cache: string; work: string }, signal: AbortSignal) => Promise<void>,
    take: (image: BuiltImage) => Promise<R>,
  ): Promise<R> {
    const places = { cache: this.#cacheOf(stack), work: join(this.#root, workName) };
    await remove(places.work);
    const room = {
      clock: this.#clock,
      path: this.#root,
      limitBytes: this.#limitBytes,
      shrink: () => this.removeIdleCaches(),
    };
    let start: BuildStart | undefined;
    try {
      await withRoom(room, async (full, roomBytes) => {
        this.#building = stack;
        for (const path of Object.values(places))
          await mkdir(path, { recursive: true }).then(() => chown(path, builderUid, builderUid));
        start = { roomBytes, cacheBytes: this.#sizes.get(stack) ?? (await measure(places.cache)) };
        await build(places, AbortSignal.any([stop, full]));
      }).catch(async (thrown: unknown) => {
        const { code, message } = asPhotonError(thrown);
        const hasBuildFilledDisk =
          code === 'disk_full' && start && hasFilledDisk(start, await measure(places.cache, places.work));
        // A damaged cache may be why the daemon did not start.
        if (code === 'disk_full' || code === 'engine_failed') await remove(places.cache);
        throw hasBuildFilledDisk ? new PhotonError('process_failed', message) : thrown;
      });
      return await take(await readBuiltImage(places.work));
    } finally {
      this.#building = undefined;
      await remove(places.work);
      this.#sizes.delete(stack);
      await utimes(dirname(places.cache), new Date(this.#clock.now()), new Date(this.#clock.now()));
      await this.#shrink(this.#limitBytes);
    }
  }

  #cacheOf(stack: string): string {
    return join(this.#root, stack, 'cache');
  }

  /** Removes build caches of stacks until the rest fits into `limitBytes`. That of a running build stays. */
  async #shrink(limitBytes: number): Promise<void> {
    const caches: { stack: string; bytes: number; usedAtMs: number }[] = [];
    for (const stack of await list(this.#root)) {
      const found = await stat(join(this.#root, stack)).catch(() => undefined);
      if (!found || stack === this.#building || !(await list(join(this.#root, stack))).includes('cache')) continue;
      const bytes = this.#sizes.get(stack) ?? (await measure(this.#cacheOf(stack))) ?? Infinity;
      this.#sizes.set(stack, bytes);
      caches.push({ stack, bytes, usedAtMs: found.mtimeMs });
    }
    for (const stack of cachesToRemove(caches, limitBytes)) if (stack !== this.#building) await this.removeCache(stack);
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
  const manifest = await readFile(await find('manifest.json', maxJsonBytes), 'utf8');
  const [{ Config: config, Layers: layers }] = JSON.parse(manifest) as [{ Config: unknown; Layers: unknown[] | null }];
  const path = await find(config, maxJsonBytes);
  const paths = await Promise.all((layers ?? []).map((layer) => find(layer)));
  return { ...(await contentOf(path, paths)), config: await readFile(path, 'utf8') };
}

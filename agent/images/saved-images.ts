// Unpacks an image of the engine, to send it or to find its id.
// Guarantees: one image at a time, and only if its disk keeps room. The files are deleted afterwards.
import { mkdir, rm, statfs } from 'node:fs/promises';
import PQueue from 'p-queue';
import { readSavedImage, type SavedImage } from '#api/saved-image.ts';
import { roomProblem } from '#plan/images/pushes.ts';
import { runProgram } from '#platform/system/exec.ts';
import type { PushStore } from '#agent/core/driver.ts';

export class SavedImages {
  readonly #store: Pick<PushStore, 'save' | 'sizeOf'>;
  readonly #directory: string;
  readonly #queue = new PQueue({ concurrency: 1 });

  constructor(store: Pick<PushStore, 'save' | 'sizeOf'>, directory: string) {
    this.#store = store;
    this.#directory = directory;
  }

  /** Calls `use` with the content of an image. Throws `conflict` without room, `process_failed`, and engine_*. */
  open<R>(image: string, signal: AbortSignal, use: (saved: SavedImage) => Promise<R> | R): Promise<R> {
    const path = this.#directory;
    const clear = (): Promise<void> => rm(path, { recursive: true, force: true });
    return this.#queue.add(async () => {
      signal.throwIfAborted();
      await clear();
      try {
        await mkdir(path, { recursive: true, mode: 0o700 });
        const { bavail, bsize } = await statfs(path);
        const problem = roomProblem(await this.#store.sizeOf(image), { path, free_bytes: bavail * bsize });
        if (problem) throw problem;
        const input = await this.#store.save(image);
        await runProgram('tar', ['--extract', '--no-same-owner', '--no-overwrite-dir', '--directory', path], {
          input,
          signal,
        });
        return await use(await readSavedImage(path));
      } finally {
        await clear();
      }
    });
  }
}

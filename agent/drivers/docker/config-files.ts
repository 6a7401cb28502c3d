// The content of `run.files` on this machine, for containers to mount.
// Guarantees: the files of a container stay as long as the container, over restarts of the agent and of the machine,
// and nothing changes them. Other users of the machine can't read them.
import { randomUUID } from 'node:crypto';
import { chown } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import type { ContainerOptions } from '#model/apps/run.ts';
import type { FileMount } from '#plan/core/unit.ts';
import type { IdRemap } from '#plan/volumes/id-remap.ts';
import { diskFiles } from '#platform/system/files.ts';

export class ConfigFiles {
  readonly #directory: string;
  /** Subdirectories whose container may not exist yet. */
  readonly #fresh = new Set<string>();

  constructor(directory: string) {
    this.#directory = directory;
  }

  /**
   * Writes the files into a new subdirectory, and calls `create` with their mounts. Until that ends, `written` does not
   * list the subdirectory, so that it is not pruned. `owner`: root of the container, if that is not the machine's.
   */
  async provide<T>(
    files: NonNullable<ContainerOptions['files']>,
    owner: IdRemap | undefined,
    create: (mounts: FileMount[]) => Promise<T>,
  ): Promise<T> {
    const name = randomUUID();
    this.#fresh.add(name);
    try {
      const mounts: FileMount[] = [];
      for (const [at, { content, mode, path }] of files.entries()) {
        const source = join(this.#directory, name, String(at));
        await diskFiles.write(source, content, Number.parseInt(mode, 8));
        if (owner) await chown(source, owner.uid, owner.gid);
        mounts.push({ source, target: path });
      }
      return await create(mounts);
    } finally {
      this.#fresh.delete(name);
    }
  }

  /**
   * Lists the subdirectories whose containers exist or existed; none if the disk fails. Call it before you list the
   * containers.
   */
  async written(): Promise<string[]> {
    const names = await diskFiles.list(this.#directory).catch(() => []);
    return names.filter((name) => !this.#fresh.has(name));
  }

  /** Removes those of the `written` subdirectories that no container has. `mounted`: the sources of all mounts. */
  async prune(written: readonly string[], mounted: readonly string[]): Promise<void> {
    const used = new Set(mounted.map((source) => basename(dirname(source))));
    for (const name of written) if (!used.has(name)) await diskFiles.remove(join(this.#directory, name));
  }
}

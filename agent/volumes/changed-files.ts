// Gives a writable volume the changed files of its repository or template (ADR 63).
// Guarantees: a file that the app has written stays. An interrupted update can be repeated or undone. A volume that has
// received no such change keeps its files. The archives are beside the volume's directory, where no container sees
// them, and the engine deletes them with the volume.
import { createWriteStream } from 'node:fs';
import { copyFile, mkdir, readdir, readFile, rename, rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { maxConflicts } from '#api/agent-protocol.ts';
import { PhotonError } from '#model/core/errors.ts';
import {
  changedPaths,
  changesMode,
  directoryId,
  type FileVersions,
  hasArchive,
  type KeptArchives,
  planFileUpdate,
  type StartingMount,
  stepBeforeStart,
  unappliedPaths,
  withArrival,
  withFirst,
} from '#plan/stacks/changed-files.ts';
import { KeyedMutex } from '#platform/keyed-mutex.ts';
import { diskFiles, syncPath } from '#platform/system/files.ts';
import { listArchive, readArchive } from './sent-archive.ts';
import { type FoundEntry, otherId, type Staged, VolumeFiles } from './volume-files.ts';

/** The API and the driver each have their own instance for a volume. */
const turns = new KeyedMutex();

export class ChangedFiles {
  readonly #beside: string;
  readonly #files: VolumeFiles;

  /** `directory`: that of a named volume. */
  constructor(directory: string) {
    this.#beside = join(directory, '../photoncloud-sent');
    this.#files = new VolumeFiles(directory, join(this.#beside, 'replaced'));
  }

  /**
   * Keeps an archive for the volume. `isPrevious`: the volume got its files from that one. Calls `receive` for its file
   * only if it is new. Throws as `listArchive`.
   */
  async keep(sha256: string, isPrevious: boolean, receive: () => Promise<string>): Promise<void> {
    // A slow sender must not delay the start of a container.
    const file = hasArchive(await this.#read(), sha256) ? this.#pathOf(sha256) : await receive();
    await listArchive(file);

    await turns.take(this.#beside, async () => {
      await mkdir(join(this.#beside, 'replaced'), { recursive: true, mode: 0o700 });
      const before = await this.#read();
      if (!hasArchive(before, sha256)) {
        const partial = this.#pathOf('partial');
        await copyFile(file, partial);
        await syncPath(partial);
        await rename(partial, this.#pathOf(sha256));
      }
      await this.#write(withArrival(before, sha256, isPrevious));
    });
  }

  /** Returns the paths that a kept archive changes, and that the app has changed too. */
  conflicts(sha256: string): Promise<string[]> {
    return turns.take(this.#beside, async () => (await this.#plan(await this.#read(), sha256)).update.kept);
  }

  /** Returns the paths that the update to an archive has not changed; undefined if there was no such update. */
  async unapplied(sha256: string): Promise<string[] | undefined> {
    return unappliedPaths(await turns.take(this.#beside, () => this.#read()), sha256);
  }

  /** Records that the volume was just filled from an archive. */
  noteFilled(sha256: string): Promise<void> {
    return this.#change(() => ({ current: [], recent: [], filled: sha256 }));
  }

  /**
   * Updates the volume for a new container, if its service has other files than before. Returns as `apply`. Throws
   * `files_missing` if the node has missed that change.
   */
  async prepare(mount: StartingMount): Promise<string[]> {
    const { content, service } = mount;
    const step = stepBeforeStart(await this.#read(), mount);
    if (step === 'unchanged') return [];
    if (step === 'wait')
      throw new PhotonError('files_missing', `this node has not received the changed files of ${service}`);

    const noteStarted = (sha256: string) =>
      this.#change((archives) => ({ ...archives, started: { ...archives.started, [service]: sha256 } }));
    // After an interruption, the next container then completes or undoes the update.
    if (step === 'update') await noteStarted('');
    const kept = step === 'update' ? await this.apply(content) : [];
    await noteStarted(content);
    return kept;
  }

  /**
   * Gives the volume the files of an archive, if that is kept. Returns the paths that stay as they are because the app
   * has changed them.
   */
  apply(sha256: string): Promise<string[]> {
    return turns.take(this.#beside, async () => {
      const archives = await this.#read();
      if (!hasArchive(archives, sha256) || archives.current.join() === sha256) return [];

      const { found, update, versions } = await this.#plan(archives, sha256);
      const staged = await this.#stage(sha256, versions, update.write, found);
      await this.#files.deleteReplaced();
      // Without a previous archive, this would say that the update is complete.
      if (archives.current.length > 0) await this.#write({ ...archives, current: withFirst(sha256, archives.current) });

      const kept = [...update.kept];
      for (const path of update.remove) await this.#files.replace(path, found.get(path));
      for (const [path, entry] of staged)
        if (!(await this.#files.replace(path, found.get(path), entry))) kept.push(path);

      await rm(join(this.#beside, 'staged'), { recursive: true });
      await this.#write({ ...archives, current: [sha256], conflicts: kept.slice(0, maxConflicts) });
      return kept;
    });
  }

  /** Compares the volume with its archives. */
  async #plan({ current }: KeptArchives, sha256: string) {
    const previous = await Promise.all(current.map((archive) => listArchive(this.#pathOf(archive))));
    const desired = await listArchive(this.#pathOf(sha256));
    const versions = { previous, desired };

    const found = new Map<string, FoundEntry>();
    for (const path of changedPaths(versions)) {
      const sizes = [desired, ...previous].map((files) => files.get(path)?.size ?? 0);
      const entry = await this.#files.find(path, Math.max(...sizes));
      if (!entry) continue;
      const isChanged = entry.id !== desired.get(path)?.id && (await this.#hasLoggedChanges(path, previous));
      found.set(path, isChanged ? { ...entry, id: otherId } : entry);
    }

    const ids = new Map(found.entries().map(([path, { id }]) => [path, id]));
    return { versions, found, update: planFileUpdate(versions, ids) };
  }

  /** Checks whether an app has written to the write-ahead log of a SQLite database, whose own file may be unchanged. */
  async #hasLoggedChanges(path: string, previous: FileVersions['previous']): Promise<boolean> {
    const sentLogs = previous.flatMap((files) => files.get(`${path}-wal`) ?? []);
    const log = await this.#files.find(`${path}-wal`, Math.max(0, ...sentLogs.map(({ size }) => size)));
    return log?.stats.isFile() === true && log.stats.size > 0 && !sentLogs.some(({ id }) => id === log.id);
  }

  /** Unpacks these entries of an archive beside the volume, and returns them in the same order. */
  async #stage(
    sha256: string,
    versions: FileVersions,
    paths: readonly string[],
    found: ReadonlyMap<string, FoundEntry>,
  ): Promise<Map<string, Staged>> {
    const directory = join(this.#beside, 'staged');
    await rm(directory, { recursive: true, force: true });
    await mkdir(directory);

    const staged = new Map<string, Staged>();
    for (const [at, path] of paths.entries()) {
      const { id, mode } = versions.desired.get(path) ?? {};
      const keepsMode = id !== directoryId && found.get(path)?.stats.isFile() === true && !changesMode(versions, path);
      const entry = { path: join(directory, String(at)), mode: keepsMode ? undefined : mode };
      if (id === directoryId) await mkdir(entry.path);
      staged.set(path, entry);
    }

    for await (const { content, isDirectory, path, target } of readArchive(this.#pathOf(sha256))) {
      const place = staged.get(path)?.path;
      if (place === undefined || isDirectory) continue;
      // With `wx`, a second entry of this name can't write through a symlink.
      if (target === undefined) await pipeline(content, createWriteStream(place, { flags: 'wx', flush: true }));
      else await symlink(target, place);
    }
    return staged;
  }

  #pathOf(sha256: string): string {
    return join(this.#beside, `${sha256}.tar`);
  }

  async #read(): Promise<KeptArchives> {
    const text = await readFile(join(this.#beside, 'archives.json'), 'utf8').catch((error: NodeJS.ErrnoException) =>
      error.code === 'ENOENT' ? undefined : Promise.reject(error),
    );
    return text === undefined ? { current: [], recent: [] } : JSON.parse(text);
  }

  #change(change: (archives: KeptArchives) => KeptArchives): Promise<void> {
    return turns.take(this.#beside, async () => {
      await mkdir(this.#beside, { recursive: true, mode: 0o700 });
      await this.#write(change(await this.#read()));
    });
  }

  /** Saves the list of archives, and deletes all others. */
  async #write(archives: KeptArchives): Promise<void> {
    await diskFiles.write(join(this.#beside, 'archives.json'), JSON.stringify(archives), 0o600);
    for (const name of await readdir(this.#beside))
      if (name.endsWith('.tar') && !hasArchive(archives, name.replace('.tar', ''))) await rm(join(this.#beside, name));
  }
}

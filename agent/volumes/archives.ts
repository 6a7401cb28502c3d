// The archives that `stack deploy` has sent for new volumes.
// Guarantees: an archive has the hash in its name, and is a plain tar file. Only its own volume gets it. Together they
// have a limited size.
import { createHash, randomUUID } from 'node:crypto';
import { mkdir, open, readdir, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { archiveRoot, maxArchiveBytes, type VolumeArchive } from '#api/agent-protocol.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';

type Named = Pick<VolumeArchive, 'volume' | 'sha256'>;

const maxBytes = 4 * maxArchiveBytes;
const maxArchives = 1000;

export class Archives {
  readonly #directory: string;
  /** The size of each archive that is arriving, by the name of its file. */
  readonly #arriving = new Map<string, number>();

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Returns the file of an archive; undefined if this node does not have it. */
  async find(named: Named): Promise<string | undefined> {
    const path = this.#pathOf(named);
    return (await stat(path).catch(() => undefined)) && path;
  }

  remove(named: Named): Promise<void> {
    return rm(this.#pathOf(named), { force: true });
  }

  /**
   * Stores an uploaded archive, after it has deleted old ones to make room, and returns its file. Throws
   * `invalid_argument` if `chunks` do not have its size and hash, and `conflict` if too many others are arriving.
   */
  async add(archive: VolumeArchive, chunks: AsyncIterable<Buffer>): Promise<string> {
    const reserved = [...this.#arriving.values()].reduce((sum, bytes) => sum + bytes, archive.bytes);
    if (reserved > maxBytes / 2)
      throw new PhotonError('conflict', 'other directories are arriving at the moment; try again later');
    const name = randomUUID();
    const partial = join(this.#directory, name);
    this.#arriving.set(name, archive.bytes);
    try {
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
      await this.#makeRoom(maxBytes - reserved);
      await receive(partial, archive, chunks);
      await rename(partial, this.#pathOf(archive));
      return this.#pathOf(archive);
    } finally {
      this.#arriving.delete(name);
      await rm(partial, { force: true });
    }
  }

  #pathOf({ sha256, volume }: Named): string {
    return join(this.#directory, `${sha256Hex(`${volume} ${sha256}`)}.tar`);
  }

  /**
   * Removes the oldest archives until the rest fit in `allowedBytes` and `maxArchives`. A client can send them again.
   */
  async #makeRoom(allowedBytes: number): Promise<void> {
    const paths = (await readdir(this.#directory))
      .filter((name) => !this.#arriving.has(name))
      .map((name) => join(this.#directory, name));
    const files = await Promise.all(
      paths.map(async (path) => {
        const { mtimeMs, size } = await stat(path).catch(() => ({ size: 0, mtimeMs: 0 }));
        return { path, mtimeMs, size };
      }),
    );
    let bytes = 0;
    for (const [at, { path, size }] of files.sort((a, b) => b.mtimeMs - a.mtimeMs).entries())
      if ((bytes += size) > allowedBytes || at >= maxArchives) await rm(path, { force: true });
  }
}

/** Writes an uploaded archive to a new file, and checks its size, its hash, and that it is a plain tar file. */
async function receive(path: string, { bytes, sha256 }: VolumeArchive, chunks: AsyncIterable<Buffer>): Promise<void> {
  const hash = createHash('sha256');
  await using file = await open(path, 'wx+', 0o600);
  let remainingBytes = bytes;
  for await (const chunk of chunks) {
    hash.update(chunk);
    await file.appendFile(chunk);
    if ((remainingBytes -= chunk.length) <= 0 || chunk.length === 0) break;
  }
  if (remainingBytes !== 0 || hash.digest('hex') !== sha256)
    throw new PhotonError('invalid_argument', 'the files changed while they were sent');
  // For a compressed archive, Docker would run a program to unpack it.
  const first = Buffer.from(`${archiveRoot}/`);
  const { buffer } = await file.read(Buffer.alloc(first.length), 0, first.length, 0);
  if (!buffer.equals(first))
    throw new PhotonError('invalid_argument', `the archive is not a plain tar file of ${archiveRoot}/`);
  await file.sync();
}

// Writes the archive of a hostile container to this machine.
// Guarantees: changes nothing outside of the target. Follows no link below it, and creates none that leads out of it,
// so that a later copy is safe too. Creates no device and no setuid program. Needs limited memory. A file is replaced
// only by a complete one.
import { randomBytes } from 'node:crypto';
import { chmod, link, lstat, mkdir, open, rename, rm, symlink, utimes } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import tar, { type ExtractEvents, type Header } from 'tar-stream';
import { PhotonError } from '#model/core/errors.ts';

/**
 * `targetOf`: the path for the first entry, below which all others are. `skip` gets each entry that is left out, and
 * why.
 */
export interface UnpackOptions {
  targetOf: (isDirectory: boolean) => Promise<string>;
  skip: (name: string, why: string) => void;
  /** Chooses the entries that are unpacked. Default: all. */
  filter?: (header: Header) => boolean;
}

/** Characters of the paths of all directories, which stay in memory: enough for about a million. */
const maxPathsLength = 100_000_000;

/**
 * Unpacks `archive`, but does not destroy it on failure. Throws `process_failed` if it is unsafe or incomplete, and
 * file system errors.
 */
export async function unpack(archive: Readable, options: UnpackOptions): Promise<void> {
  const over = new AbortController();
  const tree = new Tree(options, over.signal);
  const entries = tar.extract();
  let adding = Promise.resolve();
  try {
    await new Promise<void>((resolve, reject) => {
      entries.on('entry', (header, content, proceed) => {
        adding = tree.add(header, content).then(() => proceed(), reject);
      });
      entries.on('error', ({ message }) => reject(refused(message)));
      // Without the closing blocks, an archive ends while its last entry is being written.
      entries.on('finish', () => void adding.then(resolve));
      archive.pipe(entries);
    });
  } finally {
    archive.unpipe(entries);
    over.abort();
    entries.destroy();
    await adding;
  }
  await tree.finish();
}

function refused(why: string): PhotonError {
  return new PhotonError('process_failed', `the container sent an invalid archive: ${why}`);
}

const partsOf = (name: string): string[] => name.split('/').filter((part) => part !== '' && part !== '.');

type Content = ExtractEvents['entry'][1];
type Attributes = Pick<Header, 'mode' | 'mtime'>;

class Tree {
  readonly #options: UnpackOptions;
  readonly #signal: AbortSignal;
  #root: { parts: string[]; path: string } | undefined;
  /** Real directories, which no entry can replace. */
  readonly #directories = new Set<string>();
  readonly #created: [path: string, attributes: Attributes][] = [];
  #pathsLength = 0;

  constructor(options: UnpackOptions, signal: AbortSignal) {
    this.#signal = signal;
    this.#options = options;
  }

  /**
   * Writes one entry of a tar archive below the target. It skips special files, and symlinks that lead out of the copy.
   */
  async add(header: Header, content: Content): Promise<void> {
    const { name, size, type } = header;
    // The library would never end the content of such an entry.
    if (!Number.isSafeInteger(size)) throw refused(`${JSON.stringify(name)} has no valid size`);
    if (this.#options.filter?.(header) === false) return void content.resume();
    const isFirst = !this.#root;
    this.#root ??= { parts: partsOf(name), path: await this.#options.targetOf(type === 'directory') };
    const path = isFirst ? this.#root.path : this.#pathOf(name);
    if (type === 'file') return replace(path, (temporary) => writeFile(temporary, header, content, this.#signal));
    content.resume();
    const target = header.linkname ?? '';
    if (type === 'directory') return this.#addDirectory(path, header);
    if (type === 'link') return this.#addHardLink(path, this.#pathOf(target), name);
    if (type !== 'symlink') return this.#options.skip(name, 'it is not a file, directory or symlink');
    if (staysInside(target, partsOf(name).length - this.#root.parts.length - 1))
      return replace(path, (temporary) => symlink(target, temporary));
    this.#options.skip(
      name,
      `it is a symlink to ${target}, outside of the copy${isFirst ? '; to copy that, add -L' : ''}`,
    );
  }

  /** Sets the attributes of the directories. That comes last, because one may be read-only. */
  async finish(): Promise<void> {
    if (!this.#root) throw refused('it is empty');
    for (const [path, attributes] of this.#created.toReversed()) await setAttributes(path, attributes);
  }

  /**
   * Returns the local path of an archive entry. Throws unless it is below the first entry, in a directory of the
   * archive.
   */
  #pathOf(name: string): string {
    const { parts: rootParts = [], path: root = '' } = this.#root ?? {};
    const parts = partsOf(name);
    const path = join(root, ...parts.slice(rootParts.length));
    const isBelow =
      parts.length > rootParts.length && rootParts.every((part, at) => part === parts[at]) && !parts.includes('..');
    if (isBelow && this.#directories.has(dirname(path))) return path;
    throw refused(`${JSON.stringify(name)} is in none of its directories`);
  }

  /** Creates a directory unless it exists, and allows entries in it. `finish` sets the mode and time of new ones. */
  async #addDirectory(path: string, { mode, mtime }: Attributes): Promise<void> {
    if ((this.#pathsLength += path.length) > maxPathsLength) throw refused('it has too many directories');
    if (!(await lstat(path).catch(() => undefined))?.isDirectory()) {
      await mkdir(path, { mode: 0o700 });
      this.#created.push([path, { mode, mtime }]);
    }
    this.#directories.add(path);
  }

  /** Adds a hard link, but only to a regular file: a symlink would lead elsewhere from another directory. */
  async #addHardLink(path: string, existing: string, name: string): Promise<void> {
    if ((await lstat(existing).catch(() => undefined))?.isFile())
      return replace(path, (temporary) => link(existing, temporary));
    this.#options.skip(name, 'it is a hard link to no regular file');
  }
}

/**
 * Checks whether a link at `depth` below the target stays inside. A `..` after a name counts as outside: that name may
 * be a link.
 */
function staysInside(target: string, depth: number): boolean {
  const parts = partsOf(target);
  const levelsUp = parts.lastIndexOf('..') + 1;
  return !target.startsWith('/') && levelsUp <= depth && parts.slice(0, levelsUp).every((part) => part === '..');
}

/** Creates a file under a temporary name and renames it: a rename follows no link, and fails for a directory. */
async function replace(path: string, create: (temporary: string) => Promise<void>): Promise<void> {
  const temporary = join(dirname(path), `.photoncloud-${randomBytes(6).toString('hex')}`);
  try {
    await create(temporary);
    await rename(temporary, path);
  } finally {
    await rm(temporary, { force: true });
  }
}

async function writeFile(path: string, header: Header, content: Content, signal: AbortSignal): Promise<void> {
  const file = await open(path, 'wx', 0o600);
  await pipeline(content as AsyncIterable<Buffer>, file.createWriteStream(), { signal });
  await setAttributes(path, header);
}

/** Sets time and mode, without write access for other users of this machine. */
async function setAttributes(path: string, { mode, mtime }: Attributes): Promise<void> {
  await utimes(path, mtime, mtime);
  await chmod(path, mode & 0o775);
}

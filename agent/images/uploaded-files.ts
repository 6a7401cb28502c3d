// Reads the directory that a user has sent for a build.
// Guarantees: the archive is never unpacked here. What the build gets has only files, directories and symlinks, each
// once and in a directory of the archive, so that unpacking it writes nowhere else.
import { createReadStream } from 'node:fs';
import { posix } from 'node:path';
import { buffer } from 'node:stream/consumers';
import tar, { type Header } from 'tar-stream';
import { headerOf } from '#agent/git/commit-files.ts';
import type { Archives } from '#agent/volumes/archives.ts';
import { archiveRoot } from '#api/agent-protocol.ts';
import { uploadVolume } from '#api/build-protocol.ts';
import { PhotonError } from '#model/core/errors.ts';
import { repositoryRoot } from '#model/stacks/git.ts';

const block = 512;
const maxEntries = 100_000;
const maxReadBytes = 2 ** 20;

const invalid = (why: string): PhotonError =>
  new PhotonError('invalid_argument', `could not use the directory: ${why}`);

/** Returns the directory that was sent for a stack. Throws `conflict` if other archives have needed its room. */
export async function findUpload(
  archives: Pick<Archives, 'find'>,
  stack: string,
  sha256: string,
): Promise<UploadedFiles> {
  const file = await archives.find({ volume: uploadVolume(stack), sha256 });
  if (file !== undefined) return new UploadedFiles(file);
  throw new PhotonError('conflict', 'the builder no longer has the directory', { next: 'Deploy it again' });
}

/** The directory is at `repositoryRoot`, as a commit is. Each method throws `invalid_argument` for its content. */
class UploadedFiles {
  readonly #file: string;

  /** `file`: a tar file whose names begin with `archiveRoot`. */
  constructor(file: string) {
    this.#file = file;
  }

  /** Returns a file of up to 1 MiB; undefined if the path is none. Follows no symlink. */
  async read(path: string): Promise<Buffer | undefined> {
    for await (const { content, header } of this.#entries()) {
      if (header.type !== 'file' || posix.join(repositoryRoot, header.name) !== path) continue;
      if (header.size > maxReadBytes) throw invalid(`${header.name} has more than 1 MiB`);
      return buffer(content);
    }
    return undefined;
  }

  /** Yields the whole directory as a tar file. */
  async *archive(path: string): AsyncGenerator<Buffer> {
    if (path !== repositoryRoot) throw invalid('a build can only have all of it as its context');
    for await (const { content, header } of this.#entries()) {
      yield await headerOf(header);
      if (header.type !== 'file') continue;
      yield* content;
      yield Buffer.alloc((block - (header.size % block)) % block);
    }
    yield Buffer.alloc(2 * block);
  }

  /** Yields the checked entries, with names that begin with a dot, and the modes that the files of a commit have. */
  async *#entries(): AsyncGenerator<{ header: Header; content: AsyncIterable<Buffer> }> {
    const entries = tar.extract();
    const source = createReadStream(this.#file).on('error', (error) => entries.destroy(error));
    source.pipe(entries);

    const types = new Map<string, Header['type']>();
    try {
      for await (const entry of entries) {
        const { linkname, mode, size, type } = entry.header;
        const name = nameOf(entry.header, types);
        if (types.set(name, type).size > maxEntries) throw invalid(`it has more than ${maxEntries} files`);

        const isPlain = type === 'file' && (mode & 0o100) === 0;
        const header = { name, type, linkname, size, mode: isPlain ? 0o644 : 0o755, mtime: new Date(0) };
        yield { header: header as Header, content: entry as AsyncIterable<Buffer> };
        entry.resume();
      }
    } finally {
      source.destroy();
    }
  }
}

/** Returns the name of an entry below `.`, and throws unless it is allowed. `types`: those of the earlier entries. */
function nameOf({ name, size, type }: Header, types: ReadonlyMap<string, Header['type']>): string {
  const [root, ...parts] = name.replace(/\/$/, '').split('/');
  const result = ['.', ...parts].join('/');

  const isPlainName = root === archiveRoot && parts.every((part) => !['', '.', '..'].includes(part));
  const isPlaced = parts.length === 0 ? type === 'directory' : types.get(posix.dirname(result)) === 'directory';
  const isAllowedType = type === 'file' || (size === 0 && (type === 'directory' || type === 'symlink'));
  if (isPlainName && isPlaced && isAllowedType && !types.has(result)) return result;
  throw invalid(`the archive has the invalid entry ${JSON.stringify(name.slice(0, 200))}`);
}

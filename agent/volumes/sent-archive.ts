// Reads the archive of a repository's or a template's files. Any deployer may have written it.
// Guarantees: yields only files, symlinks and directories below its top, and limits the memory for their names.
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import tar from 'tar-stream';
import { archiveRoot } from '#api/agent-protocol.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import { directoryId, parentOf, type SentEntry, type SentFiles } from '#plan/stacks/changed-files.ts';

/** A file or a symlink has the size of its content, and a symlink a `target`. */
interface ArchiveEntry extends Omit<SentEntry, 'id'> {
  path: string;
  isDirectory: boolean;
  target: string | undefined;
  content: AsyncIterable<Buffer>;
}

const maxEntries = 200_000;
const maxNameBytes = 2 ** 25;

/** Returns the `SentEntry.id` of a file. */
export async function fileId(content: AsyncIterable<Buffer>): Promise<string> {
  const hash = createHash('sha256');
  for await (const chunk of content) hash.update(chunk);
  return `file-${hash.digest('hex')}`;
}

/** Returns the `SentEntry.id` of a symlink. */
export const symlinkId = (target: string): string => `symlink-${sha256Hex(target)}`;

/** Yields the entries of an archive, with their relative paths. Throws `invalid_argument`. */
export async function* readArchive(file: string): AsyncGenerator<ArchiveEntry> {
  const entries = tar.extract();
  await using input = createReadStream(file);
  input.on('error', (error) => entries.destroy(error)).pipe(entries);

  for await (const entry of entries) {
    const { linkname, mode, name, size, type } = entry.header;
    const [top, ...names] = name.replace(/\/$/, '').split('/');
    const isBelowTop = top === archiveRoot && names.every((part) => !['', '.', '..'].includes(part));
    if (!isBelowTop || (type !== 'file' && type !== 'directory' && type !== 'symlink'))
      throw new PhotonError(
        'invalid_argument',
        `the archive has the invalid entry ${JSON.stringify(name.slice(0, 200))}`,
      );

    const target = type === 'symlink' ? (linkname ?? '') : undefined;
    const path = names.join('/');
    const content = entry as AsyncIterable<Buffer>;
    if (path !== '') yield { path, isDirectory: type === 'directory', target, mode: mode & 0o777, size, content };
    entry.resume();
  }
}

/** Lists the entries of an archive. Throws `invalid_argument` and `too_large`. */
export async function listArchive(file: string): Promise<SentFiles> {
  const files = new Map<string, SentEntry>();
  let nameBytes = 0;
  const add = (path: string, entry: SentEntry): void => {
    if (files.size >= maxEntries || (nameBytes += path.length) > maxNameBytes)
      throw new PhotonError('too_large', 'the archive has too many files');
    files.set(path, entry);
  };
  const directory = { id: directoryId, mode: 0o755, size: 0 };

  for await (const { content, isDirectory, mode, path, size, target } of readArchive(file)) {
    for (let parent = parentOf(path); parent !== '' && !files.has(parent); parent = parentOf(parent))
      add(parent, directory);
    if (isDirectory) add(path, directory);
    else add(path, { id: target === undefined ? await fileId(content) : symlinkId(target), mode, size });
  }
  return files;
}

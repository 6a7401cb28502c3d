// Reads the files of a commit from git's objects.
// Guarantees: nothing is checked out, so no hook, filter or attribute of the repository has an effect, and no symlink
// leads to the machine.
import { isUtf8 } from 'node:buffer';
import { buffer } from 'node:stream/consumers';
import tar, { type Header } from 'tar-stream';
import { PartReader } from '#agent/core/part-reader.ts';
import { archiveRoot, singleFile } from '#api/agent-protocol.ts';
import { maxContent } from '#api/git-protocol.ts';
import { bytesText } from '#model/core/bytes.ts';
import { PhotonError } from '#model/core/errors.ts';
import { isWithin, normalizePath } from '#model/core/path.ts';
import { maxSecretBytes } from '#model/secrets/secrets.ts';
import { type RepositoryFile, repositoryRoot, submoduleError } from '#model/stacks/git.ts';
import {
  checkLink,
  findEntry,
  type GitTree,
  matchesPattern,
  parseTree,
  type TreeEntry,
} from '#plan/stacks/git-tree.ts';
import { type GitRun, runGit, startGit } from './program.ts';

type Place = Pick<GitRun, 'directory' | 'signal'>;

const block = 512;
const maxReadBytes = 2 ** 20;
const lacksFile = () => new PhotonError('invalid_argument', 'the commit lacks a file');
const tooLarge = (what: string, bytes: number) => new PhotonError('too_large', `${what} more than ${bytesText(bytes)}`);

/**
 * Returns a modification time that follows from the content of a file, as web servers tell versions apart by that time.
 */
const timeOf = ({ id }: TreeEntry): Date => new Date(Date.UTC(2025, 0) + Number.parseInt(id.slice(0, 6), 16) * 1000);

/** Reads objects, one after another, with one run of git. */
class Blobs {
  readonly #git: ReturnType<typeof startGit>;
  readonly #reader: PartReader;
  readonly #targets = new Map<string, string>();
  #left = maxContent;

  constructor(place: Place) {
    this.#git = startGit({ ...place, script: "git cat-file --batch='%(objectname)'" });
    this.#reader = new PartReader(this.#git.output, lacksFile);
  }

  async *chunks({ id, size }: TreeEntry): AsyncGenerator<Buffer> {
    this.#git.input.write(`${id}\n`);
    await this.#expect(`${id}\n`);
    yield* this.#reader.chunks(size);
    await this.#expect('\n');
  }

  async #expect(text: string): Promise<void> {
    if (String(await this.#reader.whole(text.length)) !== text) throw lacksFile();
  }

  /** Reads the whole content of a file. Throws `too_large` if all calls together read more than one answer may have. */
  async whole(entry: TreeEntry): Promise<Buffer> {
    if ((this.#left -= entry.size) < 0) throw tooLarge('the files have', maxContent);
    return buffer(this.chunks(entry));
  }

  readonly targetOf = async (link: TreeEntry): Promise<string> => {
    const target = this.#targets.get(link.id) ?? String(await this.whole(link));
    this.#targets.set(link.id, target);
    return target;
  };

  [Symbol.dispose](): void {
    this.#git.stop();
  }
}

/**
 * Paths are absolute, and begin with `repositoryRoot`. Each method throws `invalid_argument` and `too_large` for the
 * content.
 */
export class CommitFiles {
  readonly #place: Place;
  readonly #commit: string;
  readonly #tree: GitTree;

  private constructor(place: Place, commit: string, tree: GitTree) {
    this.#place = place;
    this.#commit = commit;
    this.#tree = tree;
  }

  static async open(place: Place, commit: string): Promise<CommitFiles> {
    const listing = await runGit({ ...place, script: 'git ls-tree -r -t -l -z "$1^{commit}"', args: [commit] });
    return new CommitFiles(place, commit, parseTree(listing));
  }

  async describe(): Promise<{ author: string; subject: string }> {
    const said = await runGit({ ...this.#place, script: 'git log -1 --format=%an%n%s "$1" --', args: [this.#commit] });
    const [author = '', subject = ''] = said.split('\n', 2).map((line) => line.slice(0, 200));
    return { author, subject };
  }

  /** Returns the kind of each of these paths that exists, and the content of files up to the size of a secret. */
  async find(paths: readonly string[]): Promise<Record<string, RepositoryFile>> {
    using blobs = new Blobs(this.#place);
    const found: Record<string, RepositoryFile> = {};
    for (const path of paths) {
      // Thousands of paths through long symlinks must not block the agent.
      await new Promise(setImmediate);
      const entry = await this.#find(path, blobs);
      if (!entry || entry.kind === 'symlink') continue;
      const content = entry.kind === 'file' && entry.size <= maxSecretBytes && (await blobs.whole(entry));
      found[path] = {
        kind: entry.kind,
        is_executable: entry.isExecutable,
        ...(content && { base64: content.toString('base64') }),
      };
    }
    return found;
  }

  /** Returns a file of up to 1 MiB; undefined if the path leads to none. */
  async read(path: string): Promise<Buffer | undefined> {
    using blobs = new Blobs(this.#place);
    const entry = await this.#find(path, blobs);
    if (entry?.kind === 'submodule') throw submoduleError(path);
    if (entry && entry.size > maxReadBytes) throw tooLarge(`${path} has`, maxReadBytes);
    return entry?.kind === 'file' ? await blobs.whole(entry) : undefined;
  }

  /** Returns the text files of up to 1 MiB that match, by relative path. */
  async texts(patterns: readonly string[]): Promise<Record<string, string>> {
    using blobs = new Blobs(this.#place);
    const found: [string, string][] = [];
    for (const [at, entry] of [...this.#tree.values()].entries()) {
      if (at % 1000 === 0) await new Promise(setImmediate);
      const name = entry.path.slice(repositoryRoot.length + 1);
      if (
        entry.kind !== 'file' ||
        entry.size > maxReadBytes ||
        !patterns.some((pattern) => matchesPattern(name, pattern))
      )
        continue;
      const content = await blobs.whole(entry);
      if (isUtf8(content)) found.push([name, content.toString()]);
    }
    return Object.fromEntries(found);
  }

  /**
   * Yields a directory of the commit as a tar file, with its names below `root`. If that is `archiveRoot`, `path` may
   * also be a single file. The same files give the same bytes in every commit, so that their service is not updated.
   * Throws for submodules and unsafe symlinks.
   */
  async *archive(path: string, root: '.' | typeof archiveRoot = '.'): AsyncGenerator<Buffer> {
    using blobs = new Blobs(this.#place);
    const top = await this.#find(path, blobs);
    if (!top || (top.kind === 'file' && root !== archiveRoot))
      throw new PhotonError('invalid_argument', `${JSON.stringify(path)} is no directory of the repository`);
    const entries = [...this.#tree.values()].filter((entry) => isWithin(entry.path, top.path));
    const submodule = entries.find(({ kind }) => kind === 'submodule');
    if (submodule) throw submoduleError(submodule.path);
    for (const link of entries.filter(({ kind }) => kind === 'symlink'))
      checkLink(link.path, await blobs.targetOf(link), root === archiveRoot ? top.path : undefined);
    for (const entry of entries) {
      const { isExecutable, kind, size } = entry;
      const pathBelowRoot =
        top.kind === 'file'
          ? `/${singleFile}`
          : `${entry.path.slice(top.path.length)}${kind === 'directory' ? '/' : ''}`;
      const linkname = kind === 'symlink' ? await blobs.targetOf(entry) : '';
      if (top.kind === 'file')
        yield await headerOf({ name: `${root}/`, type: 'directory', mode: 0o755, mtime: timeOf(entry) });
      const mode = kind === 'file' && !isExecutable ? 0o644 : 0o755;
      yield await headerOf({
        name: root + pathBelowRoot,
        type: kind as Header['type'],
        mode,
        mtime: timeOf(entry),
        size,
        linkname,
      });
      if (kind !== 'file') continue;
      yield* blobs.chunks(entry);
      yield Buffer.alloc((block - (size % block)) % block);
    }
    yield Buffer.alloc(2 * block);
  }

  #find(path: string, blobs: Blobs): Promise<TreeEntry | undefined> {
    return findEntry(this.#tree, normalizePath(path), blobs.targetOf);
  }
}

/**
 * Returns only the header of an entry: the library's stream can end early without an error, and buffers entries without
 * content.
 */
async function headerOf(header: Partial<Header> & Pick<Header, 'name'>): Promise<Buffer> {
  const archive = tar.pack();
  archive.entry(header);
  await new Promise<void>((resolve, reject) => archive.once('readable', resolve).once('error', reject));

  // The header of a long name has several chunks, which the library adds at once.
  const chunks: Buffer[] = [];
  for (let chunk = archive.read(); chunk; chunk = archive.read()) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks);
}

// Reads the files of a commit from git's objects.
// Guarantees: nothing is checked out, so no hook, filter or attribute of the repository has an effect, and no symlink
// leads to the machine. A submodule is fetched only if one of its files is used.
import { isUtf8 } from 'node:buffer';
import { buffer } from 'node:stream/consumers';
import tar, { type Header } from 'tar-stream';
import { PartReader } from '#agent/core/part-reader.ts';
import { archiveRoot, singleFile } from '#api/agent-protocol.ts';
import { maxContent } from '#api/git-protocol.ts';
import { bytesText } from '#model/core/bytes.ts';
import { compareTexts } from '#model/core/compare.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { isWithin, normalizePath } from '#model/core/path.ts';
import { maxSecretBytes } from '#model/secrets/secrets.ts';
import { type GitRemote, type RepositoryFile, repositoryRoot } from '#model/stacks/git.ts';
import { addListing, checkLink, findEntry, matchesPattern, type TreeEntry } from '#plan/stacks/git-tree.ts';
import { logoUrlOf, maxLogoBytes } from '#plan/stacks/logos.ts';
import { parseSubmodules, submoduleRemote, urlWithCredentials } from '#plan/stacks/submodules.ts';
import { succeeds } from '#platform/promises.ts';
import { type GitRun, runGit, startGit } from './program.ts';

/** A commit that is on the builder's disk. */
export interface FetchedCommit extends Pick<GitRun, 'directory' | 'signal'> {
  remote: GitRemote;
  commit: string;
}

export type FetchSubmodule = (remote: GitRemote, commit: string) => Promise<FetchedCommit>;

const block = 512;
const maxReadBytes = 2 ** 20;
/** Nested ones count too. */
const maxSubmodules = 64;
const lacksFile = () => new PhotonError('invalid_argument', 'the commit lacks a file');
const tooLarge = (what: string, bytes: number) => new PhotonError('too_large', `${what} more than ${bytesText(bytes)}`);

/**
 * Returns a modification time that follows from the content of a file, as web servers tell versions apart by that time.
 */
const timeOf = ({ id }: TreeEntry): Date => new Date(Date.UTC(2025, 0) + Number.parseInt(id.slice(0, 6), 16) * 1000);

/** Reads objects, one after another. It runs one git at a time, for the repository of the last object. */
class Blobs {
  readonly #commitAt: (root: string) => FetchedCommit;
  readonly #targets = new Map<string, string>();
  #running: { root: string; git: ReturnType<typeof startGit>; reader: PartReader } | undefined;
  #left = maxContent;
  #starts = 0;

  constructor(commitAt: (root: string) => FetchedCommit) {
    this.#commitAt = commitAt;
  }

  async *chunks({ id, root, size }: TreeEntry): AsyncGenerator<Buffer> {
    const { git, reader } = this.#running?.root === root ? this.#running : this.#start(root);
    const expect = async (text: string): Promise<void> => {
      if (String(await reader.whole(text.length)) !== text) throw lacksFile();
    };
    git.input.write(`${id}\n`);
    await expect(`${id}\n`);
    yield* reader.chunks(size);
    await expect('\n');
  }

  #start(root: string) {
    // A chain of symlinks can alternate between two repositories, and each start of git takes time.
    if (++this.#starts > 4 * maxSubmodules)
      throw new PhotonError('too_large', 'too many paths lead from one submodule to another');
    this.#running?.git.stop();
    const git = startGit({ ...this.#commitAt(root), script: "git cat-file --batch='%(objectname)'" });
    return (this.#running = { root, git, reader: new PartReader(git.output, lacksFile) });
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
    this.#running?.git.stop();
  }
}

/**
 * Paths are absolute, and begin with `repositoryRoot`. Each method throws `invalid_argument` and `too_large` for the
 * content, and as `fetchCommit` for a submodule. The caller must call one method at a time.
 */
export class CommitFiles {
  readonly #fetchSubmodule: FetchSubmodule;
  readonly #tree = new Map<string, TreeEntry>();
  /** By the `root` of their entries. */
  readonly #commits = new Map<string, FetchedCommit>();
  #submodules = 0;

  private constructor(fetchSubmodule: FetchSubmodule) {
    this.#fetchSubmodule = fetchSubmodule;
  }

  static async open(fetched: FetchedCommit, fetchSubmodule: FetchSubmodule): Promise<CommitFiles> {
    const files = new CommitFiles(fetchSubmodule);
    await files.#add(repositoryRoot, fetched);
    return files;
  }

  async describe(): Promise<{ author: string; subject: string }> {
    const fetched = this.#commitAt(repositoryRoot);
    const said = await runGit({ ...fetched, script: 'git log -1 --format=%an%n%s "$1" --', args: [fetched.commit] });
    const [author = '', subject = ''] = said.split('\n', 2).map((line) => line.slice(0, 200));
    return { author, subject };
  }

  /** Returns the kind of each of these paths that exists, and the content of files up to the size of a secret. */
  async find(paths: readonly string[]): Promise<Record<string, RepositoryFile>> {
    using blobs = new Blobs(this.#commitAt);
    const found: Record<string, RepositoryFile> = {};
    for (const path of paths) {
      // Thousands of paths through long symlinks must not block the agent.
      await new Promise(setImmediate);
      const entry = await this.#find(path, blobs);
      if (entry?.kind !== 'file' && entry?.kind !== 'directory') continue;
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
    using blobs = new Blobs(this.#commitAt);
    const entry = await this.#find(path, blobs);
    if (entry && entry.size > maxReadBytes)
      throw tooLarge(`${path.slice(repositoryRoot.length + 1)} has`, maxReadBytes);
    return entry?.kind === 'file' ? await blobs.whole(entry) : undefined;
  }

  /** Returns the text files of up to 1 MiB that match, by relative path. Fetches no submodule. */
  async texts(patterns: readonly string[]): Promise<Record<string, string>> {
    using blobs = new Blobs(this.#commitAt);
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

  /** Returns a data URL for each of these relative paths that is a logo. Follows no symlink and no submodule. */
  async logos(paths: readonly string[]): Promise<Record<string, string>> {
    using blobs = new Blobs(this.#commitAt);
    const found: [string, string][] = [];
    for (const path of paths) {
      const entry = this.#tree.get(`${repositoryRoot}/${path}`);
      const url = entry?.kind === 'file' && entry.size <= maxLogoBytes && logoUrlOf(await blobs.whole(entry));
      if (url) found.push([path, url]);
    }
    return Object.fromEntries(found);
  }

  /**
   * Yields a directory of the commit as a tar file, with its names below `root`. If that is `archiveRoot`, `path` may
   * also be a single file. The same files give the same bytes in every commit, so that their service is not updated.
   * Throws for unsafe symlinks.
   */
  async *archive(path: string, root: '.' | typeof archiveRoot = '.'): AsyncGenerator<Buffer> {
    using blobs = new Blobs(this.#commitAt);
    const top = await this.#find(path, blobs);
    if (!top || (top.kind === 'file' && root !== archiveRoot))
      throw new PhotonError('invalid_argument', `${JSON.stringify(path)} is no directory of the repository`);
    // The loop also visits the entries that it adds, and so the nested submodules.
    for (const entry of this.#tree.values())
      if (entry.kind === 'submodule' && isWithin(entry.path, top.path)) await this.#addSubmodule(entry);
    const entries = this.#entriesWithin(top.path);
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

  /**
   * Checks whether the commit has a submodule, also a nested one, that gets the credentials for this URL. It fetches
   * submodules only as deep as needed, and skips those that it can't read.
   */
  async usesCredentialsFor(url: string): Promise<boolean> {
    // The loop also visits the commits that it adds.
    for (const [root, { remote }] of this.#commits) {
      const urls = await this.#submoduleUrls(root);
      if (urls.values().some((text) => urlWithCredentials(remote, text) === url)) return true;

      const submodules = [...this.#tree.values()].filter((entry) => entry.kind === 'submodule' && entry.root === root);
      for (const submodule of submodules) await succeeds(this.#addSubmodule(submodule));
    }
    return false;
  }

  /** Returns the entry that a path leads to, and fetches the submodules on its way. */
  async #find(path: string, blobs: Blobs): Promise<TreeEntry | undefined> {
    const entry = await findEntry(this.#tree, normalizePath(path), blobs.targetOf);
    if (entry?.kind !== 'submodule') return entry;
    await this.#addSubmodule(entry);
    return this.#find(path, blobs);
  }

  /** Returns the entries of a directory, in an order that does not depend on when its submodules were added. */
  #entriesWithin(path: string): TreeEntry[] {
    const entries = [...this.#tree.values()].filter((entry) => isWithin(entry.path, path));
    return entries.sort((a, b) => compareTexts(a.root, b.root));
  }

  async #add(root: string, fetched: FetchedCommit): Promise<void> {
    const script = 'git ls-tree -r -t -l -z "$1^{commit}"';
    addListing(this.#tree, root, await runGit({ ...fetched, script, args: [fetched.commit] }));
    this.#commits.set(root, fetched);
  }

  /** Replaces a submodule with its files. As with git, one without a URL in .gitmodules is an empty directory. */
  async #addSubmodule({ id, path, root }: TreeEntry): Promise<void> {
    if (++this.#submodules > maxSubmodules)
      throw new PhotonError('too_large', `the commit uses more than ${maxSubmodules} submodules`);
    try {
      const url = (await this.#submoduleUrls(root)).get(path.slice(root.length + 1));
      if (url === undefined) return addListing(this.#tree, path, '');
      const remote = submoduleRemote(this.#commitAt(root).remote, url);
      await this.#add(path, await this.#fetchSubmodule(remote, id));
    } catch (thrown) {
      const { code, message, next } = asPhotonError(thrown);
      const name = JSON.stringify(path.slice(repositoryRoot.length + 1).slice(0, 100));
      const advice =
        code === 'git_denied'
          ? "Let the stack's token or deploy key read it. Only a submodule on the repository's own host gets these"
          : next;
      throw new PhotonError(code, `submodule ${name}: ${message}`, { next: advice });
    }
  }

  /** Reads the .gitmodules of the repository at `root`. As git does, it follows no symlink and no include. */
  async #submoduleUrls(root: string): Promise<Map<string, string>> {
    const file = this.#tree.get(`${root}/.gitmodules`);
    if (file?.kind !== 'file') return new Map();
    if (file.size > maxReadBytes) throw tooLarge('.gitmodules has', maxReadBytes);
    const script = 'git config --no-includes --list -z --blob "$1"';
    return parseSubmodules(await runGit({ ...this.#commitAt(root), script, args: [file.id] }));
  }

  readonly #commitAt = (root: string): FetchedCommit => {
    const fetched = this.#commits.get(root);
    if (!fetched) throw lacksFile();
    return fetched;
  };
}

/**
 * Returns only the header of an entry: the library's stream can end early without an error, and buffers entries without
 * content.
 */
export async function headerOf(header: Partial<Header> & Pick<Header, 'name'>): Promise<Buffer> {
  const archive = tar.pack();
  archive.entry(header);
  await new Promise<void>((resolve, reject) => archive.once('readable', resolve).once('error', reject));

  // The header of a long name has several chunks, which the library adds at once.
  const chunks: Buffer[] = [];
  for (let chunk = archive.read(); chunk; chunk = archive.read()) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks);
}

// Reads a git repository through a builder.
// Guarantees: each answer is checked, and limited in size and time. Compose files are parsed here, so a builder gets no
// variables. Archives only pass through.
import { createHash } from 'node:crypto';
import { maxArchiveBytes, plainText } from '#api/agent-protocol.ts';
import { type GitQuestion, maxContent } from '#api/git-protocol.ts';
import type { ImageBuild } from '#compose/build.ts';
import type { ComposeBundle } from '#compose/bundle.ts';
import type { GeneratedApp } from '#compose/generate/app.ts';
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { GitSource } from '#model/core/generated.ts';
import { isObject, ownField } from '#model/core/json.ts';
import { isWithin, normalizePath } from '#model/core/path.ts';
import { composeFileNames, decidingFiles, djangoSettingsPathOf } from '#model/stacks/app-files.ts';
import {
  checkRef,
  type CommitStatus,
  type GitRemote,
  isCommitId,
  isHostKey,
  isPullRequest,
  isRef,
  parseGitUrl,
  type PullRequest,
  type RepositoryFile,
  repositoryRoot,
} from '#model/stacks/git.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import { parse } from '#ops/write/parsers.ts';
import { isLogoUrl } from '#plan/stacks/logos.ts';
import { type Builders, findBuilders, type Question } from './builders.ts';
import type { LocalDirectories } from './directories.ts';

/** The compose files of a commit. All their paths begin with `repositoryRoot`. */
export interface GitProject {
  commit: string;
  author: string;
  subject: string;
  bundle: ComposeBundle;
  builds: ImageBuild[];
  /** Set if its compose file was generated. */
  app?: GeneratedApp;
}

export interface ProjectQuery {
  commit: string;
  /** The directory in the repository at which `names` and `env_files` start. */
  path?: string | undefined;
  names?: readonly string[] | undefined;
  env_files?: readonly string[] | undefined;
  profiles?: readonly string[] | undefined;
  /** Whether a commit without a compose file gets a generated one. */
  generates?: boolean | undefined;
  /** The bundle keeps those that the files use. */
  variables?: Record<string, string> | undefined;
}

/** Without `stack`, the repository is a catalog. */
interface RepositorySource {
  stack?: string | undefined;
  remote: GitRemote;
}

/** Longer than a builder lets git fetch. */
const answerMs = 900_000;
/** Each level of `include` and `extends` takes one round. */
const maxRounds = 20;
const maxImages = 100;

/** Asks no builder yet. Throws `invalid_argument` for the URL, and as `findBuilders`. */
export async function openRepository(context: AgentsContext, source: RepositorySource): Promise<Repository> {
  parseGitUrl(source.remote.url);
  return new Repository(context, source, await findBuilders(context, source.stack));
}

/**
 * Each method throws:
 * - `git_unreachable` if the server does not respond or responds with 404, and `api_unreachable` if the builder does
 *   not;
 * - `git_denied` if the server refuses the credentials, and `host_key_changed`;
 * - `not_found` for an unknown ref or commit, and `too_large` or `invalid_argument` for its content;
 * - `policy_refused` for the server's address, and `unsupported` or `disk_full` for the builder's machine.
 */
export class Repository {
  readonly #builders: Builders;
  readonly #context: AgentsContext;
  readonly #source: RepositorySource;

  constructor(context: AgentsContext, source: RepositorySource, builders: Builders) {
    this.#context = context;
    this.#source = source;
    this.#builders = builders;
  }

  /** Returns the key that the SSH server presents now, and its fingerprint as ssh shows it. */
  async scanHostKey(): Promise<{ host_key: string; fingerprint: string }> {
    const { host_key: key } = await this.#ask({ type: 'host_key' });
    if (!isHostKey(key)) return this.#builders.refuse();
    const digest = createHash('sha256').update(key.split(' ')[1] ?? '', 'base64');
    return { host_key: key, fingerprint: `SHA256:${digest.digest('base64').replaceAll('=', '')}` };
  }

  /**
   * Returns the commit of a branch, or else of a tag; by default that of the default branch. A commit id resolves to
   * itself.
   */
  async resolve(name?: string): Promise<{ ref: string; commit: string }> {
    if (name !== undefined) checkRef(name);
    const { commit, ref } = await this.#ask({ type: 'resolve', ref: name });
    if (!isCommitId(commit) || !isRef(ref)) return this.#builders.refuse();
    return { ref: name ?? ref, commit };
  }

  /** Throws `invalid_argument` unless a commit has a directory at this relative path. */
  async checkDirectory(commit: string, path: string): Promise<void> {
    const directory = directoryOf(path);
    const found = ownField(await this.#ask({ type: 'files', commit, paths: [directory] }), directory);
    if (!isFile(found) || found.kind !== 'directory')
      throw new PhotonError('invalid_argument', `the repository has no directory ${path}; nothing was written`, {
        next: 'Name the directory of the compose file with --path, and the file itself with -f',
      });
  }

  /**
   * Throws `invalid_argument` unless a commit has the compose files and the files with variables that a source names.
   */
  async checkFiles(
    commit: string,
    { env_files = [], files = [], path = '.' }: Pick<GitSource, 'env_files' | 'files' | 'path'>,
  ): Promise<void> {
    const directory = directoryOf(path);
    for (const name of [...files, ...env_files]) {
      const file = normalizePath(name.startsWith('/') ? name : `${directory}/${name}`);
      const found =
        isWithin(file, repositoryRoot) && ownField(await this.#ask({ type: 'files', commit, paths: [file] }), file);
      if (isFile(found) && found.kind === 'file') continue;
      throw new PhotonError('invalid_argument', `the repository has no file ${name}; nothing was written`, {
        next: files.includes(name)
          ? 'With --from, -f names a file in the repository. Commit and push it, or name another one'
          : advise`With --from, --env-file names a file in the repository. Use --no-env-file, and store each value with: ${commandFor('setStackVariable', { stack: this.#source.stack ?? 'STACK', name: 'NAME' })}`,
      });
    }
  }

  /**
   * Returns the app of a commit that has no compose file, with a generated one; undefined if it has its own. One for
   * development does not count, unless the stack `hasComposeFile` or `profiles`. Throws `invalid_argument` if it needs
   * a Dockerfile.
   */
  async readApp(query: ProjectQuery & { hasComposeFile?: boolean }) {
    const { commit, env_files = [], generates = false, hasComposeFile, names = [], path = '.', variables = {} } = query;
    const directory = directoryOf(path);
    const read = async (relativePaths: readonly string[]): Promise<[string, RepositoryFile][]> => {
      const pathOf = (name: string): string => normalizePath(name.startsWith('/') ? name : `${directory}/${name}`);
      const files = await this.#ask({ type: 'files', commit, paths: relativePaths.map(pathOf) });
      return relativePaths.flatMap((name) => {
        const file = ownField(files, pathOf(name));
        return isFile(file) && file.kind === 'file' ? [[name, file] as const] : [];
      });
    };
    const needsComposeFile = hasComposeFile || (query.profiles ?? []).length > 0;
    if (names.length > 0 || (needsComposeFile && (await read(composeFileNames)).length > 0)) return undefined;

    const files = Object.fromEntries(await read(decidingFiles));
    if (await parse(this.#context, 'composeFile', files, { isGenerated: generates })) return undefined;

    const settingsPath = djangoSettingsPathOf(Buffer.from(files['manage.py']?.base64 ?? '', 'base64').toString());
    if (settingsPath) Object.assign(files, Object.fromEntries(await read([settingsPath])));
    if (env_files.length > 0) {
      const texts = (await read(env_files)).map(([, { base64 = '' }]) => Buffer.from(base64, 'base64').toString());
      files['.env'] = { kind: 'file', base64: Buffer.from(texts.join('\n')).toString('base64') };
    }
    return parse(this.#context, 'app', { stack: this.#source.stack, directory, files, variables });
  }

  /** Collects the bundle of a commit. As with local files, its conversion reports the problems of the compose files. */
  async readProject(query: ProjectQuery): Promise<GitProject> {
    const { commit, env_files = [], generates, names, path = '.', profiles = [], variables = {} } = query;
    const directory = directoryOf(path);
    const { author, subject } = await this.#ask({ type: 'describe', commit });
    const sanitize = (text: unknown): string =>
      plainText(typeof text === 'string' ? text.slice(0, 200) : '').toWellFormed();
    const described = { commit, author: sanitize(author), subject: sanitize(subject) };
    const generated = generates ? await this.readApp(query) : undefined;
    if (generated) return { ...described, ...generated };

    const project = {
      commit,
      directory,
      names: names?.length ? names : undefined,
      env_files,
      profiles,
      variables,
      stack: this.#source.stack,
    };
    // Each round parses with the files so far, and fetches those that the parser still lacks.
    const fetchedFiles = new Map<string, RepositoryFile | undefined>();
    for (let [round, size] = [0, 0]; round < maxRounds && size <= maxContent; round++) {
      const packed = await parse(this.#context, 'repository', project, fetchedFiles);
      if ('bundle' in packed) {
        const { builds, bundle, images } = packed;
        const volumes = await this.imageVolumes(
          images.filter((image) => !builds.some((build) => build.image === image)),
        );
        return { ...described, bundle: { ...bundle, image_volumes: volumes }, builds };
      }
      const files = await this.#ask({ type: 'files', commit, paths: packed.missing });
      for (const missingPath of packed.missing) {
        const file = ownField(files, missingPath);
        if (file !== undefined && !isFile(file)) return this.#builders.refuse();
        fetchedFiles.set(missingPath, file);
        size += missingPath.length + (file?.base64?.length ?? 0);
      }
    }
    throw new PhotonError(
      'too_large',
      'the compose files use too many or too large files, or include each other too deeply',
    );
  }

  /** Returns the directories of a commit, for `deployStack`. */
  directories(commit: string): LocalDirectories {
    const read = (path: string) =>
      this.#builders.stream(this.#question({ type: 'archive', commit, path }), maxArchiveBytes);
    const measure = async (path: string) => {
      const hash = createHash('sha256');
      let bytes = 0;
      for await (const chunk of read(path)) {
        hash.update(chunk);
        bytes += chunk.length;
      }
      return { sha256: hash.digest('hex'), bytes };
    };
    return { read, measure, isMissing: () => Promise.resolve(false), writers: () => Promise.resolve([]) };
  }

  /**
   * Returns the text files of up to 1 MiB that match, by relative path. Each part of a pattern may have one `*`.
   * Follows no symlink.
   */
  async readTexts(commit: string, patterns: readonly string[]): Promise<Record<string, string>> {
    const texts = await this.#ask({ type: 'texts', commit, patterns });
    if (!Object.values(texts).every((text) => typeof text === 'string')) return this.#builders.refuse();
    return texts as Record<string, string>;
  }

  /** Returns a data URL for each of these relative paths that is a logo. The images only pass through. */
  async readLogos(commit: string, paths: readonly string[]): Promise<Record<string, string>> {
    const logos = await this.#ask({ type: 'logos', commit, paths });
    if (!Object.entries(logos).every(([path, url]) => paths.includes(path) && isLogoUrl(url)))
      return this.#builders.refuse();
    return logos as Record<string, string>;
  }

  /**
   * Returns the `image_volumes` of a bundle. An image that the builder can't read has no entry, so its service keeps
   * every `VOLUME`.
   */
  async imageVolumes(images: readonly string[]): Promise<Record<string, string[]>> {
    if (images.length === 0) return {};
    const found = await this.#ask({ type: 'volumes', images: images.slice(0, maxImages) });
    const isPaths = (value: unknown): value is string[] =>
      Array.isArray(value) && value.every((value) => typeof value === 'string');
    return Object.fromEntries(images.flatMap((image) => (isPaths(found[image]) ? [[image, found[image]]] : [])));
  }

  /** Posts the status of a commit to GitHub or Gitea. Throws `git_denied` if the server refuses it. */
  async postStatus(commit: string, status: CommitStatus): Promise<void> {
    await this.#ask({ type: 'status', commit, status });
  }

  /** Lists the open pull requests at GitHub or Gitea, except those of forks. */
  async listPullRequests(): Promise<PullRequest[]> {
    const { pull_requests: listed } = await this.#ask({ type: 'pull_requests' });
    return Array.isArray(listed) && listed.every(isPullRequest) ? listed : this.#builders.refuse();
  }

  #ask(question: GitQuestion): Promise<Record<string, unknown>> {
    return this.#builders.answer(this.#question(question));
  }

  #question(question: GitQuestion): Question {
    const { remote, stack } = this.#source;
    return {
      ask: (agents, node, signal) => agents.git(node, stack, { ...question, remote }, signal),
      limitMs: answerMs,
    };
  }
}

function directoryOf(path: string): string {
  const directory = normalizePath(`${repositoryRoot}/${path}`);
  if (!isWithin(directory, repositoryRoot))
    throw new PhotonError('invalid_argument', 'the path leads out of the repository');
  return directory;
}

function isFile(value: unknown): value is RepositoryFile {
  const { base64 = '', kind } = isObject(value) ? value : {};
  return (kind === 'file' || kind === 'directory') && typeof base64 === 'string';
}

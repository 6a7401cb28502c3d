// Reads a git repository through a builder.
// Guarantees: each answer is checked, and limited in size and time. Compose files are parsed here, so a builder gets no variables. Archives
// only pass through.
import { createHash } from 'node:crypto';
import { largestArchive, plainText } from '#api/agent-protocol.ts';
import { type GitQuestion, mostContent } from '#api/git-protocol.ts';
import type { ImageBuild } from '#compose/build.ts';
import type { ComposeBundle } from '#compose/bundle.ts';
import { bytesText } from '#model/core/bytes.ts';
import { editCommand } from '#model/core/commands.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import { isObject, ownField, parseJsonObject } from '#model/core/json.ts';
import { isWithin, normalizePath } from '#model/core/path.ts';
import {
  builderRole,
  checkRef,
  type GitRemote,
  isCommitId,
  isHostKey,
  isRef,
  parseGitUrl,
  type RepositoryFile,
  repositoryRoot,
} from '#model/stacks/git.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import type { OpContext } from '#ops/core/context.ts';
import { takesPushes } from '#ops/images/push.ts';
import { readEntries, readRecords } from '#ops/store/read.ts';
import { parse } from '#ops/write/parsers.ts';
import type { LocalDirectories } from './directories.ts';

/** The compose files of a commit. All their paths begin with `repositoryRoot`. */
export interface GitProject {
  commit: string;
  author: string;
  subject: string;
  bundle: ComposeBundle;
  builds: ImageBuild[];
}

export interface ProjectQuery {
  commit: string;
  /** The directory in the repository at which `names` and `env_files` start. */
  path?: string | undefined;
  names?: readonly string[] | undefined;
  env_files?: readonly string[] | undefined;
  profiles?: readonly string[] | undefined;
  /** The bundle keeps those that the files use. */
  variables?: Record<string, string> | undefined;
}

/** Without `stack`, the repository is a catalogue. */
interface RepositorySource {
  stack?: string | undefined;
  remote: GitRemote;
}

/** Longer than a builder lets git fetch. */
const answerMs = 900_000;
/** Each level of `include` and `extends` takes one round. */
const mostRounds = 20;
const mostImages = 100;
/** An agent fills its messages. Each costs memory, however short it is. */
const mostMessages = 64;

/**
 * Returns the builder for a stack, or for catalogues: the same one while it lives, so that its caches are used, and one that can build
 * before one that only fetches. Throws `unsupported` if the cluster has none, and `api_unreachable` if none is running.
 */
export async function chooseBuilder(context: OpContext, stack = ''): Promise<string> {
  const [nodes, sessions] = await Promise.all([readRecords(context, 'node'), readEntries(context, 'liveness')]);
  const builders = nodes.filter(({ policy, roles }) => roles?.includes(builderRole) && policy?.git !== false).map((one) => one.node_id);
  if (builders.length === 0)
    throw new PhotonError(
      'unsupported',
      `could not read the repository: no node has the role ${builderRole} and a policy that allows git`,
      {
        next: `An operator adds ${builderRole} to the roles of a node: ${editCommand('node', nodes[0]?.node_id ?? 'NODE')}`,
      },
    );
  const able = nodes.filter((node) => takesPushes(node) && node.container_engine === undefined).map((one) => one.node_id);
  const rankOf = (id: string): string => `${able.includes(id) ? 0 : 1}${sha256Hex(`${stack} ${id}`)}`;
  const isAlive = (id: string): boolean => sessions.some(({ key }) => key.endsWith(`/${id}`));
  const [chosen] = builders.filter(isAlive).sort((a, b) => (rankOf(a) < rankOf(b) ? -1 : 1));
  if (chosen !== undefined) return chosen;
  throw new PhotonError('api_unreachable', `could not read the repository: no builder is running (${builders.join(', ')})`, {
    next: `Start one, or give another node the role ${builderRole}`,
  });
}

/** Chooses the builder for a repository, and asks it nothing yet. Throws `invalid_argument` for the URL, and as `chooseBuilder`. */
export async function openRepository(context: AgentsContext, source: RepositorySource): Promise<Repository> {
  parseGitUrl(source.remote.url);
  return new Repository(context, source, await chooseBuilder(context, source.stack));
}

/**
 * A repository on one builder. Each method throws:
 * - `git_unreachable` if the server does not answer, and `api_unreachable` if the builder does not;
 * - `git_denied` if the server refuses the credentials or has no such repository, and `host_key_changed`;
 * - `not_found` for an unknown ref or commit, and `too_large` or `invalid_argument` for its content;
 * - `policy_refused` for the server's address, and `unsupported` or `disk_full` for the builder's machine.
 */
export class Repository {
  readonly node: string;
  readonly #context: AgentsContext;
  readonly #source: RepositorySource;

  constructor(context: AgentsContext, source: RepositorySource, node: string) {
    this.#context = context;
    this.#source = source;
    this.node = node;
  }

  /** Returns the key that the SSH server presents now, and its fingerprint as ssh shows it. */
  async scanHostKey(): Promise<{ host_key: string; fingerprint: string }> {
    const { host_key: key } = await this.#ask({ type: 'host_key' });
    if (!isHostKey(key)) throw this.#invalid();
    const digest = createHash('sha256').update(key.split(' ')[1] ?? '', 'base64');
    return { host_key: key, fingerprint: `SHA256:${digest.digest('base64').replace(/=+$/, '')}` };
  }

  /** Returns the commit of a branch, or else of a tag; by default that of the default branch. A commit id resolves to itself. */
  async resolve(name?: string): Promise<{ ref: string; commit: string }> {
    if (name !== undefined) checkRef(name);
    const { commit, ref } = await this.#ask({ type: 'resolve', ref: name });
    if (!isCommitId(commit) || !isRef(ref)) throw this.#invalid();
    return { ref: name ?? ref, commit };
  }

  /** Collects the bundle of a commit. As with local files, its conversion reports the problems of the compose files. */
  async readProject({ commit, env_files = [], names, path = '.', profiles = [], variables = {} }: ProjectQuery): Promise<GitProject> {
    const directory = normalizePath(`${repositoryRoot}/${path}`);
    if (!isWithin(directory, repositoryRoot)) throw new PhotonError('invalid_argument', 'the path leads out of the repository');
    const { author, subject } = await this.#ask({ type: 'describe', commit });
    const line = (text: unknown): string => plainText(typeof text === 'string' ? text.slice(0, 200) : '').toWellFormed();
    const project = { directory, names: names?.length ? names : undefined, env_files, profiles, variables, stack: this.#source.stack };
    const known = new Map<string, RepositoryFile | undefined>();
    for (let [round, size] = [0, 0]; round < mostRounds && size <= mostContent; round++) {
      const packed = await parse(this.#context, 'repository', project, known);
      if ('bundle' in packed) {
        const { builds, bundle, images } = packed;
        const volumes = await this.imageVolumes(images.filter((image) => !builds.some((one) => one.image === image)));
        return { commit, author: line(author), subject: line(subject), bundle: { ...bundle, image_volumes: volumes }, builds };
      }
      const files = await this.#ask({ type: 'files', commit, paths: packed.missing });
      for (const one of packed.missing) {
        const file = ownField(files, one);
        if (file !== undefined && !isFile(file)) throw this.#invalid();
        known.set(one, file);
        size += one.length + (file?.base64?.length ?? 0);
      }
    }
    throw new PhotonError('too_large', 'the compose files use too many or too large files, or include each other too deeply');
  }

  /** Returns the directories of a commit, for `deployStack`. */
  directories(commit: string): LocalDirectories {
    const read = (path: string) => this.#stream({ type: 'archive', commit, path }, largestArchive);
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

  /** Returns the text files of up to 1 MiB that match, by relative path. Each part of a pattern may have one `*`. Follows no symlink. */
  async readTexts(commit: string, patterns: readonly string[]): Promise<Record<string, string>> {
    const texts = await this.#ask({ type: 'texts', commit, patterns });
    if (!Object.values(texts).every((text) => typeof text === 'string')) throw this.#invalid();
    return texts as Record<string, string>;
  }

  /** Returns the `image_volumes` of a bundle: an image that the builder can't read in its registry has no entry. */
  async imageVolumes(images: readonly string[]): Promise<Record<string, string[]>> {
    if (images.length === 0) return {};
    const found = await this.#ask({ type: 'volumes', images: images.slice(0, mostImages) });
    const isPaths = (value: unknown): value is string[] => Array.isArray(value) && value.every((one) => typeof one === 'string');
    return Object.fromEntries(images.flatMap((image) => (isPaths(found[image]) ? [[image, found[image]]] : [])));
  }

  async #ask(question: GitQuestion): Promise<Record<string, unknown>> {
    const chunks: Uint8Array[] = [];
    for await (const chunk of this.#stream(question, 2 * mostContent)) if (chunks.push(chunk) > mostMessages) throw this.#invalid();
    const answer = parseJsonObject(Buffer.concat(chunks).toString());
    if (!answer) throw this.#invalid();
    return answer;
  }

  async *#stream(question: GitQuestion, mostBytes: number): AsyncGenerator<Uint8Array> {
    const { clock, openAgents, signal } = this.#context;
    const { remote, stack } = this.#source;
    const [agents, late] = [await openAgents(), new AbortController()];
    const timer = clock.after(answerMs, () => late.abort());
    let bytes = 0;
    try {
      for await (const chunk of agents.git(this.node, stack, { ...question, remote }, AbortSignal.any([signal, late.signal]))) {
        if ((bytes += chunk.length) > mostBytes) throw new PhotonError('too_large', `the files have more than ${bytesText(mostBytes)}`);
        yield chunk;
      }
    } finally {
      timer.cancel();
      await agents.close();
    }
  }

  #invalid(): PhotonError {
    return new PhotonError('api_unreachable', `the agent of ${this.node} sent no valid answer`);
  }
}

function isFile(value: unknown): value is RepositoryFile {
  const { base64 = '', kind } = isObject(value) ? value : {};
  return (kind === 'file' || kind === 'directory' || kind === 'submodule') && typeof base64 === 'string';
}

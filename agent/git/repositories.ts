// The commits that a builder has fetched, each in a bare repository of its own.
// Guarantees: a commit is only shown to callers with the stack, the URL and the credentials that have fetched it. A
// stack fetches one commit at a time. Commits are removed after a day without use, if they exceed their limit together
// or are damaged, and at each start.
import { chown, lstat, mkdir, mkdtemp, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import PQueue from 'p-queue';
import { withRoom } from '#agent/core/disk-room.ts';
import { bytesText } from '#model/core/bytes.ts';
import { canonicalJson, sha256Hex } from '#model/core/digest.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { NodePolicy } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { builderRole, type GitRemote, isCommitId } from '#model/stacks/git.ts';
import { parseRecord } from '#model/validation/parse-entry.ts';
import { functionRefusal } from '#plan/grants/node-policy.ts';
import { gitLimits } from '#plan/stacks/git-failures.ts';
import { hasCredentials } from '#plan/stacks/submodules.ts';
import { KeyedMutex } from '#platform/keyed-mutex.ts';
import type { NodePorts } from '#platform/ports.ts';
import { succeeds } from '#platform/promises.ts';
import { CommitFiles, type FetchedCommit, type FetchSubmodule } from './commit-files.ts';
import { gitUid, runGit } from './program.ts';
import { fetchCommit, fetchSubmodule, resolveRef } from './server.ts';

export interface RepositoriesOptions extends Pick<NodePorts, 'clock' | 'clusterId' | 'nodeId' | 'store'> {
  directory: string;
  policy: () => NodePolicy;
  /** Removes the other caches of this disk. */
  makeRoom?: () => Promise<void>;
}

interface Cached {
  directory: string;
  bytes: number;
  users: number;
  cancelExpiry?: () => void;
}

/** Without `stack`, the repository is a catalog. */
interface Source {
  stack: string | undefined;
  remote: GitRemote;
  commit: string;
}

/** A commit that one request uses. */
interface Held {
  key: string;
  commit: string;
  cached: Cached;
  wasCached: boolean;
}

const keepMs = 24 * 3_600_000;
const maxBytes = 2 ** 30;
const maxCommits = 200;

/** Removes a directory, and ignores a failure: the next start removes what is left. */
const remove = (directory: string): Promise<void> =>
  rm(directory, { recursive: true, force: true }).catch(() => undefined);

/** Checks what was fetched against its checksums. */
const verify = 'git log -1 --format= "$1" --; git verify-pack objects/pack/*.idx';

/** Returns a `fetch` for the submodules of a pull request. It sends credentials only where its base branch does. */
function limitedToBase(fetch: FetchSubmodule, openBase: () => Promise<CommitFiles>): FetchSubmodule {
  let base: CommitFiles | undefined;
  return async (remote, commit) => {
    if (!hasCredentials(remote)) return fetch(remote, commit);
    base ??= await openBase();
    if (await base.usesCredentialsFor(remote.url)) return fetch(remote, commit);

    return fetch({ url: remote.url }, commit).catch((thrown: unknown) => {
      if (asPhotonError(thrown).code !== 'git_denied') throw thrown;
      const problem = "it is not public, and a preview gets the token only for the submodules of the stack's branch";
      throw new PhotonError('invalid_argument', problem, { next: 'Add the submodule to that branch first' });
    });
  };
}

export class Repositories {
  readonly #options: RepositoriesOptions;
  /** The least recently used one is first. */
  readonly #cached = new Map<string, Cached>();
  readonly #owners = new KeyedMutex();
  readonly #fetches = new PQueue({ concurrency: 4 });
  readonly #emptied: Promise<void>;

  constructor(options: RepositoriesOptions) {
    this.#options = options;
    // A power cut may have damaged them.
    this.#emptied = remove(options.directory);
  }

  /** Throws `policy_refused` unless this node is a builder now, and its policy allows that. */
  async admit(): Promise<void> {
    const { clusterId, nodeId, policy, store } = this.#options;
    const node = parseRecord(clusterId, 'node', (await store.get(keyOf(clusterId, 'node', nodeId))).kv);
    const refusal = node?.roles?.includes(builderRole)
      ? functionRefusal('git', policy())
      : `this node lacks the role ${builderRole}`;
    if (refusal !== undefined) throw new PhotonError('policy_refused', refusal);
  }

  /**
   * Calls `use` with the files of a commit. It fetches that one, and those of the submodules that `use` reads, unless
   * they are cached. If `use` fails and a cached repository turns out to be damaged, it drops that and throws
   * `git_unreachable`. Otherwise throws as `Repository` of src/ops/stacks.
   */
  async withCommit<T>(
    { commit, remote: { base_ref: baseRef, ...remote }, stack }: Source,
    signal: AbortSignal,
    use: (files: CommitFiles) => Promise<T>,
  ): Promise<T> {
    const held: Held[] = [];
    const open = async (source: Source, fetch: typeof fetchCommit): Promise<FetchedCommit> => {
      // The cache can't drop commits that are in use.
      if (held.reduce((sum, { cached }) => sum + cached.bytes, 0) > maxBytes)
        throw new PhotonError('too_large', `the commit and its submodules exceed ${bytesText(maxBytes)}`);
      const found = await this.#hold(source, fetch, signal);
      held.push(found);
      return { remote: source.remote, commit: source.commit, directory: found.cached.directory, signal };
    };

    const openSubmodule: FetchSubmodule = (remote, commit) => open({ stack, remote, commit }, fetchSubmodule);
    const openFiles = async (commit: string, fetch: FetchSubmodule): Promise<CommitFiles> =>
      CommitFiles.open(await open({ stack, remote, commit }, fetchCommit), fetch);
    const openBase = async () => openFiles((await resolveRef(remote, signal, baseRef)).commit, openSubmodule);

    try {
      const fetch = baseRef === undefined ? openSubmodule : limitedToBase(openSubmodule, openBase);
      return await use(await openFiles(commit, fetch));
    } catch (thrown) {
      for (const found of held) await this.#refuseDamaged(found, signal);
      throw thrown;
    } finally {
      for (const { cached, key } of held)
        if (--cached.users === 0)
          cached.cancelExpiry = this.#options.clock.deadline(keepMs, () => void this.#drop(key, cached));
    }
  }

  /** Returns a commit from the cache, or else fetches it. The caller counts as one of its users. */
  async #hold(source: Source, fetch: typeof fetchCommit, signal: AbortSignal): Promise<Held> {
    const { commit, remote, stack } = source;
    if (!isCommitId(commit)) throw new PhotonError('invalid_argument', 'the id of the commit is invalid');
    const key = sha256Hex(canonicalJson(source));
    const known = this.#acquire(key);
    if (known) return { key, commit, cached: known, wasCached: true };

    const download = () =>
      this.#fetch(key, (directory, full) => fetch(remote, commit, directory, AbortSignal.any([signal, full])));
    const cached = await this.#owners.take(
      stack ?? remote.url,
      async () => this.#acquire(key) ?? this.#inTurn(download),
    );
    return { key, commit, cached, wasCached: false };
  }

  /** Throws `git_unreachable` if a commit from the cache is damaged, and drops it. */
  async #refuseDamaged({ cached, commit, key, wasCached }: Held, signal: AbortSignal): Promise<void> {
    const check = { directory: cached.directory, signal, script: verify, args: [commit] };
    if (!wasCached || (await succeeds(runGit(check))) || signal.aborted) return;
    await this.#drop(key, cached);
    throw new PhotonError('git_unreachable', "the builder's copy of the commit was damaged", {
      next: 'Retry: it fetches a new one',
    });
  }

  /** Queues a fetch. If it takes too long, the queue starts the next one, and this one continues. */
  #inTurn(fetch: () => Promise<Cached>): Promise<Cached> {
    const { promise, reject, resolve } = Promise.withResolvers<Cached>();
    void succeeds(this.#fetches.add(() => fetch().then(resolve, reject), { timeout: gitLimits.turnMs }));
    return promise;
  }

  /** Returns a cached commit, counts the caller as one of its users, and makes it the most recently used one. */
  #acquire(key: string): Cached | undefined {
    const cached = this.#cached.get(key);
    if (!cached) return undefined;
    cached.users++;
    cached.cancelExpiry?.();
    this.#cached.delete(key);
    this.#cached.set(key, cached);
    return cached;
  }

  /** Fetches a commit into a new directory and adds it to the cache, which it then shrinks to its limit. */
  async #fetch(key: string, fetch: (directory: string, diskFull: AbortSignal) => Promise<void>): Promise<Cached> {
    await this.#emptied;
    const { clock, directory: path } = this.#options;
    await mkdir(path, { recursive: true, mode: 0o700 });
    const directory = await mkdtemp(`${path}/`);
    const cached = { directory, bytes: 0, users: 1 };
    try {
      if (process.getuid?.() === 0) await chown(directory, gitUid, gitUid);
      const shrink = () => Promise.all([this.#shrink(0), this.#options.makeRoom?.()]);
      await withRoom({ clock, path, shrink }, (full) => fetch(directory, full));
      const packs = join(directory, 'objects/pack');
      for (const name of await readdir(packs)) cached.bytes += (await lstat(join(packs, name))).size;
    } catch (thrown) {
      await remove(directory);
      throw thrown;
    }
    this.#cached.set(key, cached);
    await this.#shrink(maxBytes);
    return cached;
  }

  /** Drops the unused commits that exceed the limit, the least recently used first. */
  async #shrink(limitBytes: number): Promise<void> {
    let bytes = 0;
    const beyond = [...this.#cached]
      .reverse()
      .filter(([, cached], at) => (bytes += cached.bytes) > limitBytes || at >= maxCommits);
    await Promise.all(beyond.filter(([, { users }]) => users === 0).map(([key, cached]) => this.#drop(key, cached)));
  }

  #drop(key: string, cached: Cached): Promise<void> {
    cached.cancelExpiry?.();
    if (this.#cached.get(key) === cached) this.#cached.delete(key);
    return remove(cached.directory);
  }
}

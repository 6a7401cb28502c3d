// Git repositories in memory, as the agent of a builder shows them. They have no symlinks and no submodules.
import { hash } from 'node:crypto';
import tar from 'tar-stream';
import { archiveRoot, singleFile } from '#api/agent-protocol.ts';
import { type GitRequest, parseGitRequest } from '#api/git-protocol.ts';
import { PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { builderRole, isCommitId, type PullRequest, type RepositoryFile, repositoryRoot } from '#model/stacks/git.ts';
import type { OpContext } from '#ops/core/context.ts';
import { matchesPattern } from '#plan/stacks/git-tree.ts';
import { logoUrlOf } from '#plan/stacks/logos.ts';
import { putAlive } from './agents.ts';
import { putAs } from './context.ts';

export const memoryHostKey = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIBERERERERERERERERERERERERERERERERERERERERER';

export class MemoryGit {
  /** While it is set, each request throws it. */
  failure: PhotonError | undefined;
  /** While it is set, each post of a status throws it. */
  statusFailure: PhotonError | undefined;
  /** The volumes that images declare. Other images can't be read. */
  imageVolumes: Record<string, string[]> = {};
  /** The open pull requests of each repository, without those of forks. */
  pullRequests: PullRequest[] = [];
  readonly requests: (GitRequest & { stack: string | undefined })[] = [];
  /** By URL. The first branch is the default one. */
  readonly #branches = new Map<string, Map<string, string>>();
  readonly #commits = new Map<string, { url: string; subject: string; files: Record<string, string> }>();

  /** Moves a branch to a new commit with exactly these files, by relative path. Returns its id. */
  push(url: string, files: Record<string, string>, { branch = 'main', subject = 'Change the app' } = {}): string {
    const commit = hash('sha1', String(this.#commits.size));
    this.#commits.set(commit, { url, subject, files });
    this.#branches.set(url, (this.#branches.get(url) ?? new Map<string, string>()).set(branch, commit));
    return commit;
  }

  async *answer(stack: string | undefined, given: GitRequest): AsyncGenerator<Uint8Array> {
    const request = parseGitRequest(JSON.stringify(given));
    this.requests.push({ ...request, stack });
    if (this.failure) throw this.failure;
    if (this.statusFailure && request.type === 'status') throw this.statusFailure;
    if (request.type !== 'archive') return yield Buffer.from(JSON.stringify(this.#valueOf(request)));
    const archive = tar.pack();
    const header = { mode: 0o755, mtime: new Date(0) };
    archive.entry({ ...header, name: `${archiveRoot}/`, type: 'directory' });
    for (const [name, text] of Object.entries(this.#commitOf(request).files)) {
      const path = `${repositoryRoot}/${name}`;
      const rest =
        path === request.path ? singleFile : path.startsWith(`${request.path}/`) && path.slice(request.path.length + 1);
      if (rest) archive.entry({ ...header, name: `${archiveRoot}/${rest}`, type: 'file' }, Buffer.from(text));
    }
    archive.finalize();
    yield* archive as AsyncIterable<Buffer>;
  }

  #valueOf(request: Exclude<GitRequest, { type: 'archive' }>): object {
    if (request.type === 'host_key') return { host_key: memoryHostKey };
    if (request.type === 'volumes') return this.imageVolumes;
    if (request.type === 'status') return {};
    if (request.type === 'pull_requests') return { pull_requests: this.pullRequests };
    if (request.type === 'resolve') {
      const branches = this.#branches.get(request.remote.url);
      if (!branches) throw new PhotonError('git_denied', 'the server has no such repository');
      const ref = request.ref ?? [...branches.keys()][0] ?? '';
      const branch = ref.replace('refs/heads/', '');
      const commit = isCommitId(ref) ? ref : branches.get(branch);
      if (commit === undefined) throw new PhotonError('not_found', `the repository has no branch or tag ${ref}`);
      return { ref, commit };
    }
    const { files, subject } = this.#commitOf(request);
    if (request.type === 'describe') return { author: 'Anna', subject };
    const all = Object.entries(files);
    if (request.type === 'texts')
      return Object.fromEntries(
        all.filter(([name]) => request.patterns.some((pattern) => matchesPattern(name, pattern))),
      );
    if (request.type === 'logos')
      return Object.fromEntries(
        request.paths.map((path) => [path, logoUrlOf(Buffer.from(files[path] ?? '', 'latin1'))]),
      );
    const fileAt = (path: string): RepositoryFile | undefined => {
      const text = files[path.slice(repositoryRoot.length + 1)];
      if (text !== undefined) return { kind: 'file', base64: Buffer.from(text).toString('base64') };
      return all.some(([name]) => `${repositoryRoot}/${name}`.startsWith(`${path}/`))
        ? { kind: 'directory' }
        : undefined;
    };
    return Object.fromEntries(request.paths.map((path) => [path, fileAt(path)]));
  }

  #commitOf({ commit, remote }: { commit: string; remote: { url: string } }) {
    const found = this.#commits.get(commit);
    if (found?.url !== remote.url) throw new PhotonError('not_found', 'the server has no such commit');
    return found;
  }
}

/** Writes a running node with the role `builder`. */
export async function putBuilder(context: OpContext, nodeId: string): Promise<void> {
  await putAs(context, keyOf('demo', 'node', nodeId), {
    node_id: nodeId,
    ip: '10.0.0.1',
    api_port: 9102,
    roles: [builderRole],
  });
  await putAlive(context, nodeId);
}

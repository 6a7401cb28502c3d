// Asks a git server for refs, commits and its host key.
// Guarantees: no connection goes to loopback, a link-local address or a cloud's metadata, whatever DNS or a redirect
// says. A token is only sent over HTTPS, and SSH needs a pinned host key.
import { lookup } from 'node:dns/promises';
import PQueue from 'p-queue';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { type GitRemote, isCommitId, isHostKey, isRef, parseGitUrl } from '#model/stacks/git.ts';
import { isLocalAddress, isLoopbackRegistry } from '#plan/images/registry-addresses.ts';
import { type GitRun, runGit, type Server } from './program.ts';

/** A name server that never answers must leave a thread for the agent's other lookups. */
const lookups = new PQueue({ concurrency: 1 });

/** Resolves the host of a Git remote. Refuses a host with only loopback, link-local or metadata addresses. */
export async function findServer(remote: GitRemote): Promise<Server> {
  const url = parseGitUrl(remote.url);
  const { host, scheme } = url;
  if (scheme === 'http' && remote.token) throw new PhotonError('invalid_argument', 'a token needs a URL with https');
  // curl takes these names for loopback, without a lookup.
  const found = isLoopbackRegistry(host)
    ? []
    : await lookups
        .add(() => lookup(host, { all: true }))
        .catch(({ code }: NodeJS.ErrnoException) => {
          throw new PhotonError(
            'git_unreachable',
            `could not fetch from ${url.url}: the builder can't resolve ${host} (${code})`,
          );
        });
  const addresses = found.map(({ address }) => address).filter((address) => !isLocalAddress(address));
  if (addresses.length > 0) return { ...remote, ...url, addresses };
  throw new PhotonError(
    'policy_refused',
    `could not fetch from ${url.url}: it leads to a loopback, link-local or metadata address`,
    {
      next: 'Use an address at which other machines reach the server',
    },
  );
}

/**
 * Runs a git script against a remote, with the URL as `$1`, and returns its output. After a refusal, it tries the URL
 * with `.git`.
 */
async function askServer(remote: GitRemote, run: Omit<GitRun, 'server'>): Promise<string> {
  const server = await findServer(remote);
  if (server.scheme === 'ssh' && !(server.host_key && server.private_key))
    throw new PhotonError('invalid_argument', 'a URL with SSH needs a deploy key and a pinned host key', {
      next: 'Use a URL with https',
    });
  const runWithUrl = (url: string): Promise<string> => runGit({ ...run, server, args: [url, ...(run.args ?? [])] });
  return runWithUrl(server.url).catch((thrown: unknown) => {
    // GitLab redirects the URL of a project's page to this one.
    if (asPhotonError(thrown).code !== 'policy_refused' || server.url.endsWith('.git')) throw thrown;
    return runWithUrl(`${server.url.replace(/\/$/, '')}.git`);
  });
}

/** Returns the best host key that an SSH server presents. Throws `git_unreachable` if there is none. */
export async function scanHostKey(remote: GitRemote, signal: AbortSignal): Promise<string> {
  const server = await findServer(remote);
  const { host, port, scheme } = server;
  if (scheme !== 'ssh') throw new PhotonError('invalid_argument', 'only a URL with SSH has a host key');
  // One connection at a time: a server may penalize those that do not log in. The last command fails if ssh is missing.
  const script =
    'for type in ed25519 ecdsa rsa; do ssh-keyscan -T 10 -t $type -p "$2" "$1" | grep -v "^#" && exit; done; ssh -V';
  const key = (await runGit({ script, args: [host, String(port)], server, signal })).split(/\s/).slice(1, 3).join(' ');
  if (isHostKey(key)) return key;
  throw new PhotonError(
    'git_unreachable',
    `could not read the host key of ${host}: no SSH server responds at port ${port}`,
  );
}

/**
 * Returns the commit of a branch or a tag; a branch has precedence. By default it returns the server's HEAD, with the
 * name of its branch. A commit id is returned as it is, once the server has responded. Throws `not_found`.
 */
export async function resolveRef(
  remote: GitRemote,
  signal: AbortSignal,
  ref = 'HEAD',
): Promise<{ ref: string; commit: string }> {
  const isNamed = ref !== 'HEAD' && !isCommitId(ref);
  const short = ref.replace(/^refs\/(heads|tags)\//, '');
  const candidates = [`refs/heads/${short}`, `refs/tags/${short}^{}`, `refs/tags/${short}`];
  const names = isNamed ? candidates.filter((name) => short === ref || name.startsWith(ref)) : ['HEAD'];
  const script = `git ls-remote ${isNamed ? '--heads --tags' : '--symref'} -- "$@"`;
  const listed = await askServer(remote, { script, args: names, signal });
  if (isCommitId(ref)) return { ref, commit: ref };
  const rows = listed.split('\n').map((line) => line.split('\t'));
  const commit = names.flatMap((name) => rows.filter((row) => row[1] === name).map(([id]) => id)).find(isCommitId);
  const head = /^ref: refs\/heads\/(.+)\tHEAD$/m.exec(listed)?.[1];
  if (commit !== undefined) return { ref: isRef(head) ? head : ref, commit };
  const next = 'Check the name; for the default branch, use --ref HEAD';
  if (isNamed) throw new PhotonError('not_found', `the repository has no branch or tag ${short}`, { next });
  throw new PhotonError('not_found', 'the repository has no default branch', {
    next: 'Push a commit, or name a branch with --ref',
  });
}

/** Fetches one commit, without its history, into an empty directory. */
export async function fetchCommit(
  remote: GitRemote,
  commit: string,
  directory: string,
  signal: AbortSignal,
): Promise<void> {
  const script = `git init --quiet --bare --template= --object-format=${commit.length === 64 ? 'sha256' : 'sha1'}
    git fetch --quiet --depth=1 --no-tags --no-recurse-submodules -- "$@"`;
  const fetch = (id: string) => askServer(remote, { script, args: [id], directory, signal });
  await fetch(commit).catch(async (thrown: unknown) => {
    if (asPhotonError(thrown).code !== 'not_found') throw thrown;
    // With protocol 0, as behind an sshd with default settings, a server gives the commit of an annotated tag only
    // through that tag.
    const tags = await askServer(remote, { script: 'git ls-remote --tags -- "$1"', signal });
    const tag = new RegExp(`^(\\w+)\\t.*\\n${commit}\\t.*\\^\\{\\}$`, 'm').exec(tags)?.[1];
    if (!isCommitId(tag)) throw thrown;
    await fetch(tag);
  });
}

/**
 * Fetches the commit of a submodule into an empty directory. That is often the end of no branch, which a server with
 * protocol 0 gives only as part of the history.
 */
export async function fetchSubmodule(
  remote: GitRemote,
  commit: string,
  directory: string,
  signal: AbortSignal,
): Promise<void> {
  await fetchCommit(remote, commit, directory, signal).catch(async (thrown: unknown) => {
    if (asPhotonError(thrown).code !== 'not_found') throw thrown;
    const script = `git fetch --quiet --no-tags --no-recurse-submodules -- "$1" 'refs/heads/*:refs/heads/*'
      git rev-parse --quiet --verify "$2^{commit}" || true`;
    if ((await askServer(remote, { script, args: [commit], directory, signal })) === '') throw thrown;
  });
}

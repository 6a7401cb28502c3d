// Git repositories as the source of stacks and catalogs: their URLs, refs and commits.
// Guarantees: what passes a check here is no option of git or ssh, names no transport helper, and means the same host
// to both.
import { PhotonError } from '#model/core/errors.ts';
import type { PostedStatus } from '#model/core/generated.ts';
import { isObject } from '#model/core/json.ts';

/** The role of the nodes that fetch and build. */
export const builderRole = 'builder';

/** The directory at which compose files see the files of a commit. */
export const repositoryRoot = '/repository';

/** Returns the path to which a git server sends the webhooks for a stack. */
export const webhookPath = (stack: string): string => `/v1/webhooks/${stack}`;

/** A repository, and the credentials for it. */
export interface GitRemote {
  url: string;
  /** For HTTPS. */
  token?: string | undefined;
  /** For SSH, in a format that `ssh -i` reads. */
  private_key?: string | undefined;
  /** For SSH: the server's type and key, such as `ssh-ed25519 AAAA…`. */
  host_key?: string | undefined;
  /** For a pull request, the ref into which it is to be merged. Only the submodules of that get the credentials. */
  base_ref?: string | undefined;
}

export interface GitUrl {
  scheme: 'https' | 'http' | 'ssh';
  user: string | undefined;
  /** A name or an IP address, without brackets. */
  host: string;
  port: number;
  path: string;
  /** The spelling that git gets. Only for SSH it has the user. */
  url: string;
}

const defaultPorts = { https: 443, http: 80, ssh: 22 };
const login = String.raw`(?:(?<user>\w[\w.+-]*)@)?(?<host>[a-z0-9][a-z0-9.-]*|\[[0-9a-f:.]+\])`;
const withScheme = new RegExp(
  String.raw`^(?<scheme>https?|ssh)://${login}(?::(?<port>\d{1,5}))?(?<path>/[\w.~/+@%-]*)$`,
  'i',
);
const likeScp = new RegExp(String.raw`^${login}:(?!//)(?<path>[\w.~/][\w.~/+@-]*)$`, 'i');
/** Records and messages show a URL. Tokens of GitHub, GitLab and Gitea also work in place of the user. */
const withCredential = /^\w+:\/\/([^/@:]*:[^/@]*|(gh[pousr]_|github_pat_|glpat-)[^/@]*|[0-9a-f]{40})@/;
const maxUrlLength = 1024;

/** Parses the URL of a repository. Throws `invalid_argument`, without the text: it may have a password. */
export function parseGitUrl(text: string): GitUrl {
  if (withCredential.test(text.slice(0, maxUrlLength)))
    throw new PhotonError('invalid_argument', 'the URL of the repository has a password or a token', {
      next: 'Remove it from the URL, and give it as the token',
    });
  const parts = text.length <= maxUrlLength ? (withScheme.exec(text) ?? likeScp.exec(text))?.groups : undefined;
  const { host: hostText = '', path = '', port: explicitPort, scheme: explicitScheme, user } = parts ?? {};
  const scheme = (explicitScheme?.toLowerCase() ?? 'ssh') as GitUrl['scheme'];
  // The URL parser normalizes addresses such as `127.1` and `0x7f000001`.
  const hostname = URL.parse(`http://${hostText}`)?.hostname.replace(/\.$/, '');
  const port = Number(explicitPort ?? defaultPorts[scheme]);
  // Git decodes an SSH URL before it looks for the host.
  if (!hostname || port < 1 || port > 65_535 || (scheme === 'ssh' && path.includes('%')))
    throw new PhotonError('invalid_argument', 'the URL of the repository is invalid', {
      expected: 'https://HOST/PATH, ssh://USER@HOST[:PORT]/PATH or USER@HOST:PATH',
    });
  const userAndHost = `${scheme === 'ssh' && user ? `${user}@` : ''}${hostname}`;
  const url = explicitScheme
    ? `${scheme}://${userAndHost}${explicitPort ? `:${port}` : ''}${path}`
    : `${userAndHost}:${path}`;
  return { scheme, user, host: hostname.replace(/^\[|\]$/g, ''), port, path, url };
}

/** Checks whether a text is the name of a branch or a tag. */
export function isRef(text: unknown): text is string {
  return typeof text === 'string' && /^[\p{L}\p{N}_][\p{L}\p{N}_./+@#=,-]{0,254}$/u.test(text) && !text.includes('..');
}

/** Throws `invalid_argument` unless a text is the name of a branch or a tag, or a commit. */
export function checkRef(ref: string): void {
  if (!isRef(ref))
    throw new PhotonError('invalid_argument', 'the ref is invalid', {
      expected: 'a branch, a tag, or a whole commit id',
    });
}

export function isCommitId(text: unknown): text is string {
  return typeof text === 'string' && /^([0-9a-f]{40}|[0-9a-f]{64})$/.test(text);
}

export function isHostKey(text: unknown): text is string {
  return (
    typeof text === 'string' && /^(ssh-ed25519|ecdsa-sha2-nistp\d{3}|ssh-rsa) [A-Za-z0-9+/]{40,3000}={0,2}$/.test(text)
  );
}

/** The build argument, and the variable of compose files, that has the id of the commit. */
export const commitVariable = 'SOURCE_COMMIT';

/** What a path of a commit leads to. */
export interface RepositoryFile {
  kind: 'file' | 'directory';
  is_executable?: boolean;
  /** Absent if the file is larger than a secret may be. */
  base64?: string;
}

/** How many previews of pull requests a stack has at most, unless a user has chosen another number. */
export const defaultPreviewLimit = 3;

/** An open pull request from a branch of the repository itself. */
export interface PullRequest {
  number: number;
  /** The branch with its changes. */
  head: string;
  /** The branch into which it is to be merged. */
  base: string;
}

export function isPullRequest(value: unknown): value is PullRequest {
  const { base, head, number } = isObject(value) ? value : {};
  const isNumber = typeof number === 'number' && Number.isInteger(number) && number > 0 && number < 1_000_000;
  return isNumber && isRef(head) && isRef(`refs/heads/${head}`) && isRef(base);
}

/** The status of a commit, as the APIs of GitHub and Gitea take it. */
export interface CommitStatus {
  /** Its name. A later status with the same one replaces it. */
  context: string;
  state: PostedStatus['state'];
  description: string;
  target_url?: string | undefined;
}

// Decides from where a builder fetches a submodule, and with which credentials. Pure.
// Guarantees: a submodule gets only the credentials of the repository that names it, and only at the same scheme, host
// and port. Its URL passes the checks of a URL that a user gives. Of .gitmodules, only `path`, `url` and
// `update = none` have an effect.
import { PhotonError } from '#model/core/errors.ts';
import { type GitRemote, type GitUrl, parseGitUrl } from '#model/stacks/git.ts';

/**
 * Returns the URL of each submodule by its relative path, from the output of `git config --list -z` for .gitmodules.
 * As with `git clone --recurse-submodules`, those with `update = none` are left out.
 */
export function parseSubmodules(listing: string): Map<string, string> {
  const settings = new Map<string, string>();
  for (const line of listing.split('\0')) {
    const end = line.indexOf('\n');
    if (end >= 0) settings.set(line.slice(0, end), line.slice(end + 1));
  }

  const urls = new Map<string, string>();
  for (const [key, path] of settings) {
    if (!key.startsWith('submodule.') || !key.endsWith('.path')) continue;
    const section = key.slice(0, -'.path'.length);
    const url = settings.get(`${section}.url`);
    if (url !== undefined && settings.get(`${section}.update`) !== 'none') urls.set(path, url);
  }
  return urls;
}

/** Returns the remote of a submodule of `parent`. Throws `invalid_argument`, without the URL: it may have a token. */
export function submoduleRemote(parent: GitRemote, text: string): GitRemote {
  const own = parseGitUrl(parent.url);
  const named = parseGitUrl(/^\.\.?\//.test(text) ? resolveRelative(own, text) : text);
  const isOwnServer = named.scheme === own.scheme && named.host === own.host && named.port === own.port;
  if (isOwnServer && own.scheme === 'ssh') return { ...parent, url: named.url };
  if (!isOwnServer && named.scheme !== 'ssh') return { url: named.url };

  // SSH needs a key and a pinned host key, which the stack lacks for this server. Servers have the same path for HTTPS.
  const path = named.path.startsWith('/') ? named.path : `/${named.path}`;
  if (named.host !== own.host || own.scheme === 'ssh')
    return { url: `https://${named.host.includes(':') ? `[${named.host}]` : named.host}${path}` };

  const login = own.user === undefined ? '' : `${own.user}@`;
  return { ...parent, url: serverOf(own).replace('://', `://${login}`) + path };
}

export function hasCredentials({ private_key: key, token }: GitRemote): boolean {
  return token !== undefined || key !== undefined;
}

/** Returns the URL of a submodule of `parent`; undefined if it is invalid, or gets no credentials. */
export function urlWithCredentials(parent: GitRemote, text: string): string | undefined {
  try {
    const remote = submoduleRemote(parent, text);
    return hasCredentials(remote) ? remote.url : undefined;
  } catch {
    return undefined;
  }
}

/** Returns a URL up to its path. */
function serverOf({ path, url }: GitUrl): string {
  return url.slice(0, -path.length);
}

/** Resolves a URL such as `../lib.git`. Unlike git, it never replaces the host. */
function resolveRelative(base: GitUrl, relative: string): string {
  const names = base.path.split('/').filter((name) => name !== '');
  for (const name of relative.split('/')) {
    if (name === '' || name === '.') continue;
    if (name !== '..') names.push(name);
    else if (names.pop() === undefined)
      throw new PhotonError('invalid_argument', 'its relative URL leads out of the server', {
        next: 'Correct it in .gitmodules',
      });
  }
  return serverOf(base) + (base.path.startsWith('/') ? '/' : '') + names.join('/');
}
